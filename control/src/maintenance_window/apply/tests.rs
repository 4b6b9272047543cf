use super::*;
use crate::base::{AgentId, AgentSet, CommandId, FeatureLevel, Millis, Selector, Shared, Timestamp};
use crate::command::{Reason, RolloutAction, RolloutPlan, Stage};
use crate::group::{AssignGroup, FileContent, RemoveGroups, UnassignGroup};
use crate::group_version::{ChangeGroupFiles, FileEdit, NewFiles, StagingPlan, VersionState};
use crate::log::Change;
use crate::maintenance_window::schedule::tests::{berlin, schedule, sydney, utc};
use crate::maintenance_window::{Schedule, WindowMode};
use crate::session::CloseCause;
use crate::testing::Script;

fn name(text: &str) -> GroupName {
    text.parse().expect("a group name")
}

fn set(group: &str, schedule: Schedule) -> Change {
    Change::MaintenanceWindows(WindowChange::Set(GroupSchedule { group: name(group), schedule: Shared::new(schedule) }))
}

/// Noon of the Saturday before summer time starts in Berlin.
fn saturday() -> Timestamp {
    utc(3, 27, 12, 0)
}

/// Returns a cluster whose node needs no renewal of its lease, with the groups `web` and `db`.
fn cluster(now: Timestamp) -> Script {
    cluster_at(FeatureLevel::NEWEST, now)
}

fn cluster_at(level: FeatureLevel, now: Timestamp) -> Script {
    let mut script = Script::starting(level, now).with_first_user();
    script.lease = Millis::from_secs(400 * 86_400);
    script.node(1);
    for group in ["web", "db"] {
        assert_eq!(script.apply(Change::CreateGroup(name(group))), Outcome::Done);
    }
    script
}

impl Script {
    fn set_berlin_window(&mut self, group: &str, window: &str) {
        assert_eq!(self.apply(set(group, schedule(berlin(), &[window]))), Outcome::Done);
    }

    fn join_scheduled(&mut self, agent: AgentId, group: &str) {
        let agents = AgentSet::Only(vec![agent]);
        self.apply(Change::AssignGroup(AssignGroup { agents, group: name(group), replace: false }));
    }

    fn scheduled_agent(&mut self, groups: &[&str]) -> AgentId {
        let (agent, _) = self.connected(1);
        groups.iter().for_each(|group| self.join_scheduled(agent, group));
        agent
    }

    fn tick_at(&mut self, at: Timestamp) {
        self.now = at;
        self.apply(Change::Tick);
    }
}

fn extending(script: &Script) -> RolloutPlan {
    RolloutPlan { windows: Some(WindowMode::ExtendDeadline), ..script.plan() }
}

fn start(script: &mut Script, change: impl FnOnce(&mut RolloutPlan)) -> CommandId {
    let mut plan = extending(script);
    change(&mut plan);
    script.roll_out(Selector::All, plan).expect("a rollout").command
}

fn stages(script: &Script, id: CommandId) -> Vec<Stage> {
    script.control.command(id).expect("a command").deliveries.values().map(|delivery| delivery.stage).collect()
}

fn deadline(script: &Script, id: CommandId) -> Timestamp {
    script.control.command(id).expect("a command").head.send_before
}

fn restart(script: &mut Script, agent: AgentId, id: CommandId) {
    let epoch = script.agent(agent).epoch;
    script.send(agent, epoch, id).expect("a send permit");
    script.close(agent, epoch, CloseCause::Shutdown).expect("a session");
    script.connect(agent, 1);
}

#[test]
fn rollout_wakes_at_the_opening_across_summer_time() {
    for (zone, now, window, opens_at) in [
        (berlin(), saturday(), "Sun 04:00-06:00", utc(3, 28, 2, 0)),
        (berlin(), saturday(), "Sun 02:00-03:00", utc(4, 4, 0, 0)),
        (berlin(), utc(10, 30, 12, 0), "Sun 04:00-06:00", utc(10, 31, 3, 0)),
        (sydney(), utc(4, 3, 0, 0), "Sun 04:00-06:00", utc(4, 3, 18, 0)),
        (sydney(), utc(10, 2, 0, 0), "Sun 04:00-06:00", utc(10, 2, 17, 0)),
    ] {
        let mut script = cluster(now);
        script.apply(set("web", schedule(zone, &[window])));
        script.scheduled_agent(&["web"]);
        script.scheduled_agent(&[]);
        let id = start(&mut script, |_| ());
        assert_eq!(stages(&script, id), [Stage::Held, Stage::Queued], "the second agent does not wait for the first");
        assert_eq!(deadline(&script, id), opens_at.plus(Millis::from_secs(3_600)), "{window}");
        script.tick_at(Timestamp::from_millis(opens_at.as_millis() - 1));
        assert_eq!((stages(&script, id)[0], script.control.next_due()), (Stage::Held, Some(opens_at)), "{window}");
        script.tick_at(opens_at);
        assert_eq!((stages(&script, id)[0], script.offered().len()), (Stage::Queued, 1), "{window}");
    }
}

#[test]
fn agent_in_two_groups_needs_both_to_be_open() {
    let mut script = cluster(saturday());
    script.set_berlin_window("web", "daily 12-20");
    script.set_berlin_window("db", "Mon 19:30-23");
    script.scheduled_agent(&["web", "db"]);
    let id = start(&mut script, |_| ());
    assert_eq!(stages(&script, id), [Stage::Held]);
    assert_eq!(deadline(&script, id), utc(4, 5, 18, 0), "an hour of open time takes two Mondays");
    script.tick_at(utc(3, 29, 17, 30));
    assert_eq!(stages(&script, id), [Stage::Queued]);
}

#[test]
fn rollout_without_an_opening_is_refused() {
    let mut script = cluster(saturday());
    script.set_berlin_window("web", "Mon 1-2");
    let agent = script.scheduled_agent(&["web", "db"]);
    let (fixed, default) = (script.plan(), extending(&script));
    assert_eq!(script.roll_out(Selector::All, fixed).err(), Some(WindowRefusal::OpensTooLate(agent).into()));
    script.set_berlin_window("db", "Mon 2-3");
    assert_eq!(script.roll_out(Selector::All, default).err(), Some(WindowRefusal::NeverOpen(agent).into()));
    assert_eq!(script.control.commands().count(), 0);
}

#[test]
fn agent_with_disjoint_windows_is_skipped() {
    let mut script = cluster_at(FeatureLevel::V0_3, saturday());
    script.set_berlin_window("web", "Sat");
    script.set_berlin_window("db", "Mon");
    let other = script.scheduled_agent(&["web"]);
    assert_eq!(script.control.window_conflicts(saturday()), []);
    let agent = script.scheduled_agent(&["web", "db"]);
    let (db, web) = (name("db"), name("web"));
    assert_eq!(script.control.window_conflicts(saturday()), [Cohort { groups: vec![&db, &web], agents: vec![agent] }]);
    let refusal = WindowRefusal::NeverOpen(agent).into();
    assert_eq!(script.roll_out(Selector::All, extending(&script)).err(), Some(refusal), "the result at level 7");
    script.upgrade(FeatureLevel::NEWEST);
    let issued = script.roll_out(Selector::All, extending(&script)).expect("a rollout");
    assert_eq!((issued.targets, issued.refused), (vec![other], vec![crate::agent::RefusedAgent { agent, refusal }]));
}

#[test]
fn disjoint_windows_do_not_stop_a_staged_version() {
    let mut script = cluster(saturday());
    script.set_berlin_window("web", "Sat");
    script.set_berlin_window("db", "Mon");
    let [early, canary, late] = [&["web", "db"][..], &["web"], &["web"]].map(|groups| script.scheduled_agent(groups));
    let other = script.scheduled_agent(&["web"]);
    let (soak, finish_within) = (Millis::from_secs(1), Millis::from_secs(600));
    let id = script.stage_conf("web", StagingPlan { soak, finish_within, ..StagingPlan::DEFAULT });
    let skipped = (Stage::Cancelled, Some(Reason::WindowsConflict));
    assert_eq!(script.ending(id, early), skipped);
    script.join_scheduled(late, "db");
    script.soak(&[canary]);
    let mut outnumbered = script.clone();
    outnumbered.remove(other);
    outnumbered.tick_at(deadline(&script, id));
    assert_eq!(outnumbered.newest_state("web"), VersionState::RolledBack(crate::StopCause::TooFewConfirmed));
    script.soak(&[other]);
    assert_eq!(stages(&script, id), [Stage::Cancelled, Stage::Confirmed, Stage::Held, Stage::Confirmed]);
    script.tick_at(deadline(&script, id));
    assert_eq!((script.ending(id, late), script.newest_state("web")), (skipped, VersionState::Current));
}

#[test]
fn override_and_commands_without_a_plan_do_not_wait() {
    let mut script = cluster(saturday());
    script.set_berlin_window("web", "Mon 1-2");
    let agent = script.scheduled_agent(&["web"]);
    let waiting = start(&mut script, |_| ());
    let overriding = start(&mut script, |plan| plan.windows = Some(WindowMode::Override));
    let plain = script.restart(agent);
    let found = [waiting, overriding, plain].map(|id| stages(&script, id)[0]);
    assert_eq!(found, [Stage::Held, Stage::Queued, Stage::Queued]);
    assert_eq!(script.control_rollout(waiting, RolloutAction::OverrideWindows), Outcome::Done);
    assert_eq!(stages(&script, waiting), [Stage::Queued]);
}

#[test]
fn canary_goes_first_when_the_window_opens() {
    let mut script = cluster(saturday());
    script.set_berlin_window("web", "Sat 20-22");
    let agents = [(); 3].map(|()| script.scheduled_agent(&["web"]));
    let id = start(&mut script, |plan| plan.canaries = 1);
    script.tick_at(utc(3, 27, 19, 0));
    assert_eq!(stages(&script, id), [Stage::Queued, Stage::Held, Stage::Held]);
    restart(&mut script, agents[0], id);
    assert_eq!(stages(&script, id), [Stage::Confirmed, Stage::Queued, Stage::Queued]);
}

#[test]
fn unsent_delivery_is_held_again_at_the_close() {
    let mut script = cluster(saturday());
    script.set_berlin_window("web", "daily 13:00-13:01");
    let [sent, _, _] = [&["web"][..], &["web"], &[]].map(|groups| script.scheduled_agent(groups));
    let id = start(&mut script, |plan| plan.max_in_flight = Some(2));
    let epoch = script.agent(sent).epoch;
    script.send(sent, epoch, id).expect("a send permit");
    script.pass(60_000);
    assert_eq!(stages(&script, id), [Stage::Sent, Stage::Held, Stage::Queued], "the third agent takes the place");
    script.close(sent, epoch, CloseCause::Shutdown).expect("a session");
    script.connect(sent, 1);
    script.tick_at(utc(3, 28, 11, 0));
    assert_eq!(stages(&script, id), [Stage::Confirmed, Stage::Queued, Stage::Queued]);
}

#[test]
fn window_that_passed_without_an_entry_releases_nothing() {
    let mut script = cluster(saturday());
    script.set_berlin_window("web", "daily 20:00-20:10");
    script.scheduled_agent(&["web"]);
    let id = start(&mut script, |_| ());
    script.tick_at(utc(3, 27, 19, 10));
    assert_eq!((stages(&script, id), script.control.next_due()), (vec![Stage::Held], Some(utc(3, 28, 18, 0))));
}

#[test]
fn waiting_rollout_follows_windows_and_membership() {
    let mut waiting = cluster(saturday());
    waiting.set_berlin_window("web", "Sat 14-15");
    let agent = waiting.scheduled_agent(&["web"]);
    let id = start(&mut waiting, |_| ());
    let mut restored = waiting.clone();
    restored.control = waiting.control.restored();
    assert_eq!(restored.control.next_due(), Some(utc(3, 27, 13, 0)));
    let summer = ZoneOffsets { initial: 2 * 3_600, ..berlin() };
    for change in [
        set("web", schedule(berlin(), &["Sat"])),
        Change::MaintenanceWindows(WindowChange::Remove(name("web"))),
        Change::MaintenanceWindows(WindowChange::RefreshZone(summer)),
        Change::UnassignGroup(UnassignGroup { agents: AgentSet::Only(vec![agent]), group: name("web") }),
        Change::RemoveGroups(RemoveGroups { groups: Some(vec![name("web")]) }),
    ] {
        for mut script in [waiting.clone(), restored.clone()] {
            script.apply(change.clone());
            assert_eq!(stages(&script, id), [Stage::Queued], "{change:?}");
            script.set_berlin_window("db", "Mon");
            script.join_scheduled(agent, "db");
            assert_eq!(stages(&script, id), [Stage::Held], "{change:?}");
        }
    }
}

#[test]
fn windows_need_the_permission_for_their_group() {
    let mut script = cluster(saturday());
    script.user_with("ops", &[("allow", &["group:update_config"], &["group:id:web"])]);
    let monday = || schedule(berlin(), &["Mon"]);
    assert_eq!(script.apply_by("ops", set("web", monday())), Outcome::Done);
    for group in ["db", "unknown"] {
        let denied = Outcome::Refused(Refusal::Denied(Action::GroupUpdateConfig));
        assert_eq!(script.apply_by("ops", set(group, monday())), denied);
    }
    let refresh = Change::MaintenanceWindows(WindowChange::RefreshZone(berlin()));
    assert_eq!(script.apply_by("wazuh", refresh), Outcome::Refused(Refusal::NotForUsers));
}

#[test]
fn impossible_schedules_and_too_many_are_refused() {
    let mut script = cluster(saturday());
    let many: Vec<_> = (0..=Schedule::WINDOWS_LIMIT).map(|minute| format!("Mon 01:{minute:02}-02:00")).collect();
    let unsorted = berlin().transitions.into_iter().rev().collect();
    for wrong in [
        schedule(berlin(), &[]),
        schedule(berlin(), &many.iter().map(String::as_str).collect::<Vec<_>>()),
        schedule(ZoneOffsets { initial: i32::MIN, ..berlin() }, &["Mon"]),
        schedule(ZoneOffsets { transitions: unsorted, ..berlin() }, &["Mon"]),
    ] {
        assert_eq!(script.apply(set("web", wrong)), Outcome::Refused(WindowRefusal::Invalid.into()));
    }
    for number in 0..MaintenanceWindows::GROUPS_LIMIT {
        let group = format!("g{number}");
        script.apply(Change::CreateGroup(name(&group)));
        script.set_berlin_window(&group, "Mon");
    }
    let refused = script.apply(set("web", schedule(berlin(), &["Mon"])));
    assert_eq!(refused, Outcome::Refused(WindowRefusal::TooManyGroups.into()));
    script.set_berlin_window("g0", "Tue");
}

#[test]
fn staged_version_waits_and_its_rollback_does_not() {
    let mut script = cluster(saturday());
    script.set_berlin_window("web", "Sun 04:00-04:01");
    let agent = script.scheduled_agent(&["web"]);
    let checksum = |script: &Script| script.control.bundle_for(&script.agent(agent)).map(|bundle| bundle.checksum());
    let before = checksum(&script);
    let edit = FileEdit { path: "list.txt".parse().expect("a path"), content: Some(FileContent::new(&b"new"[..])) };
    let (files, staging) = (NewFiles::Edits(vec![edit]), Some(StagingPlan::DEFAULT.into()));
    let change = ChangeGroupFiles { group: name("web"), files, message: None, staging, based_on: None };
    let Outcome::Version(version) = script.apply(Change::ChangeGroupFiles(change)) else { panic!("no version") };
    let id = version.command.expect("the version is staged");
    assert_eq!((stages(&script, id), checksum(&script) == before), (vec![Stage::Held], true));
    script.tick_at(utc(3, 28, 2, 0));
    script.pass(60_000);
    assert_eq!((stages(&script, id), checksum(&script) == before), (vec![Stage::Sent], false));
    assert!(script.control.maintenance_windows().hold_back(None, &[name("web")]), "the window has closed");
    assert_eq!(script.control_rollout(id, RolloutAction::Cancel), Outcome::Done);
    assert!(checksum(&script) == before, "the agent has its former files at once");
}
