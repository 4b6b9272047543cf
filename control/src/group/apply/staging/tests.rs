//! Rollouts of staged versions.

use super::testing::{PLAN, bytes, edit, fleet, name, put, restore, web};
use super::*;
use crate::base::{Action, CommitImport, IdempotencyKey, Selector, Shared, VersionNumber};
use crate::command::{CommandKind, ControlRollout, DELIVERIES_LIMIT, FailureThreshold, RolloutAction};
use crate::group::{FilePath, RemoveGroupFile, RemoveGroups};
use crate::group_version::ChangeGroupFiles;
use crate::import::{ImportPart, StageImport};
use crate::log::Change;
use crate::security::SigningKey;
use crate::testing::Script;

const STAGED: Outcome = Outcome::Refused(Refusal::Version(VersionRefusal::Staged));

fn reached<const N: usize>(script: &Script, agents: [AgentId; N]) -> [bool; N] {
    agents.map(|agent| script.gets_new_conf(agent))
}

fn confirmed(script: &Script) -> Option<u32> {
    script.control.group_versions(&web())[0].rollout.map(|rollout| rollout.confirmed)
}

#[test]
fn version_reaches_the_canary_then_waves_then_is_current() {
    let (mut script, agents @ [a, b, c, d]) = fleet();
    let command = script.stage_conf("web", PLAN);
    assert_eq!(reached(&script, agents), [true, false, false, false]);
    assert!(script.events.contains(&Event::FilesChanged { agent: a }));
    assert!(script.control.delivery_queue(a).is_none(), "nodes push no files to an agent with a queue");
    script.soak(&[a]);
    assert_eq!(script.ending(command, a), (Stage::Confirmed, Some(Reason::Soaked)));
    assert_eq!(reached(&script, agents), [true, true, true, false]);
    script.soak(&[b, c]);
    assert_eq!((reached(&script, agents), script.newest_state("web")), ([true; 4], VersionState::Staged));
    let staged = script.bundle_checksum(a);
    script.soak(&[d]);
    assert_eq!((script.newest_state("web"), confirmed(&script)), (VersionState::Current, Some(4)));
    assert_eq!((script.bundle_checksum(a), script.control.synced()), (staged, 4), "no agent gets files again");
    assert_eq!(script.control.group_versions(&web())[1].state, VersionState::Replaced);
}

#[test]
fn rejection_by_the_canary_rolls_back_in_the_same_entry() {
    let (mut script, agents @ [a, b]) = fleet();
    let before = script.bundle_checksum(a);
    let command = script.stage_conf("web", PLAN);
    script.reject_files(a);
    assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::Canary));
    assert_eq!((reached(&script, agents), script.bundle_checksum(a)), ([false; 2], before));
    assert!(script.events.contains(&Event::FilesChanged { agent: a }));
    assert_eq!(script.ending(command, b), (Stage::Cancelled, Some(Reason::Stopped(StopCause::Canary))));
    assert_eq!(script.delivery(command, b).sent_at, None);
}

#[test]
fn failure_of_the_only_member_rolls_back() {
    let (mut script, [a]) = fleet();
    script.stage_conf("web", PLAN);
    script.reject_files(a);
    assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::Canary));
}

#[test]
fn failed_agent_keeps_the_version_until_the_threshold() {
    let (mut script, agents @ [a, b, c, d]) = fleet();
    let command = script.stage_conf("web", PLAN);
    script.soak(&[a]);
    script.reject_files(b);
    assert_eq!(reached(&script, agents), [true; 4]);
    script.reject_files(c);
    assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::Failures));
    assert_eq!(reached(&script, agents), [false; 4]);
    assert_eq!(script.ending(command, d), (Stage::Cancelled, Some(Reason::Stopped(StopCause::Failures))));
}

#[test]
fn offline_agents_do_not_dilute_a_percentage() {
    let (mut script, agents) = fleet::<10>();
    agents[2..].iter().for_each(|agent| script.shut_down(*agent));
    script.stage_conf("web", StagingPlan { stop_after: FailureThreshold::Percent(50), ..PLAN });
    script.soak(&agents[..1]);
    script.reject_files(agents[1]);
    assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::Failures));
}

#[test]
fn pause_keeps_releases_and_cancel_rolls_back() {
    let (mut script, agents @ [a, ..]) = fleet::<4>();
    let command = script.stage_conf("web", PLAN);
    assert_eq!(script.control_rollout(command, RolloutAction::Pause), Outcome::Done);
    script.soak(&[a]);
    assert_eq!(reached(&script, agents), [true, false, false, false]);
    assert_eq!(script.control_rollout(command, RolloutAction::Resume), Outcome::Done);
    assert_eq!(reached(&script, agents), [true, true, true, false]);
    assert_eq!(script.control_rollout(command, RolloutAction::Cancel), Outcome::Done);
    assert_eq!(reached(&script, agents), [false; 4]);
    assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::Cancelled));
}

#[test]
fn offline_and_new_members_get_the_version_when_current() {
    let (mut script, [offline, a, b]) = fleet();
    script.shut_down(offline);
    let command = script.stage_conf("web", PLAN);
    let (new, _) = script.connected(1);
    script.join(new, "web", true);
    assert_eq!(reached(&script, [offline, a, new]), [false, true, false]);
    script.soak(&[a]);
    script.soak(&[b]);
    assert_eq!(script.ending(command, offline), (Stage::Cancelled, Some(Reason::NotConnected)));
    assert_eq!((script.newest_state("web"), reached(&script, [offline, a, new])), (VersionState::Current, [true; 3]));
}

#[test]
fn version_for_offline_members_waits_for_one_of_them() {
    let (mut script, agents @ [_, b]) = fleet();
    agents.into_iter().for_each(|agent| script.shut_down(agent));
    script.stage_conf("web", PLAN);
    let mut deserted = script.clone();
    script.keep_leases(100_000);
    script.connect(b, 1);
    script.soak(&[b]);
    assert_eq!((script.newest_state("web"), confirmed(&script)), (VersionState::Current, Some(1)));
    deserted.keep_leases(PLAN.finish_within.get());
    assert_eq!(deserted.newest_state("web"), VersionState::RolledBack(StopCause::Unproven));
}

#[test]
fn no_entry_is_quick_while_a_version_waits_for_offline_members() {
    let (mut script, [agent]) = fleet();
    script.shut_down(agent);
    let is_quick = |script: &Script| {
        let (index, change_id) = (script.control.index().next(), crate::base::ChangeId::new([7; 16]));
        let change = Change::CreateGroup(name("other"));
        script.control.is_quick(&crate::log::Entry { index, timestamp: script.now, change_id, fingerprint: 0, change })
    };
    assert!(is_quick(&script));
    script.stage_conf("web", PLAN);
    assert!(!is_quick(&script), "the return of the member releases the version");
}

#[test]
fn group_without_members_shows_that_nothing_was_proven() {
    let (mut script, []) = fleet();
    script.stage_conf("web", PLAN);
    assert_eq!((script.newest_state("web"), confirmed(&script)), (VersionState::Current, Some(0)));
}

#[test]
fn held_agent_that_lost_its_node_is_waited_for() {
    let (mut script, [a, b]) = fleet();
    script.connect(a, 2);
    script.stage_conf("web", PLAN);
    script.restart_node(1);
    script.soak(&[a]);
    assert_eq!((script.newest_state("web"), script.gets_new_conf(b)), (VersionState::Staged, false));
    script.connect(b, 2);
    script.soak(&[b]);
    assert_eq!(confirmed(&script), Some(2));
}

#[test]
fn deadline_rolls_back_if_connected_agents_still_wait() {
    let (mut script, [a, _]) = fleet();
    let command = script.stage_conf("web", PLAN);
    script.control_rollout(command, RolloutAction::Pause);
    script.soak(&[a]);
    script.keep_leases(PLAN.finish_within.get());
    assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::Deadline));
}

#[test]
fn deliveries_in_flight_may_end_after_the_deadline() {
    let (mut script, [a]) = fleet();
    script.stage_conf("web", StagingPlan { finish_within: Millis::from_secs(5), ..PLAN });
    script.soak(&[a]);
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn canary_that_leaves_or_is_removed_is_replaced() {
    let (mut script, [a, b, c, d]) = fleet();
    let command = script.stage_conf("web", PLAN);
    script.join(a, "db", true);
    script.join(b, "db", true);
    script.report_files(a);
    let left = (Stage::Cancelled, Some(Reason::LeftGroup));
    assert_eq!([script.ending(command, a), script.ending(command, b)], [left.clone(), left]);
    assert_eq!(reached(&script, [a, b, c, d]), [false, false, true, false]);
    script.remove(c);
    script.reject_files(d);
    assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::Canary));
}

#[test]
fn agent_whose_bundle_stays_the_same_is_no_canary() {
    let (mut script, [a, b]) = fleet();
    script.join(a, "db", false);
    script.change_files(edit("db", &[("list", Some("db"))])).expect("a valid change");
    let change = ChangeGroupFiles { staging: Some(PLAN.into()), ..edit("web", &[("list", Some("web"))]) };
    let command = script.change_files(change).expect("a valid change").command.expect("it is staged");
    assert_eq!(script.ending(command, a), (Stage::Cancelled, Some(Reason::Unaffected)));
    assert_eq!(script.delivery(command, b).stage, Stage::Sent);
    script.change_files(edit("db", &[("list", None)])).expect("a valid change");
    let parts = script.control.configuration_of(&script.agent(a));
    assert!(parts.iter().all(|part| part.path.is_agent_conf()), "it gets the version when it is current");
}

#[test]
fn agent_confirms_one_staged_version_at_a_time() {
    let (mut script, [a, b]) = fleet();
    script.join(a, "db", false);
    let (first, second) = (script.stage_conf("web", PLAN), script.stage_conf("db", PLAN));
    assert_eq!(script.control.released_commands(&script.agent(a)), [first]);
    script.control = script.control.restored();
    script.soak(&[a]);
    assert_eq!(script.control.released_commands(&script.agent(a)), [first, second]);
    script.reject_files(a);
    assert_eq!(script.newest_state("db"), VersionState::RolledBack(StopCause::Canary));
    script.soak(&[b]);
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn sync_status_follows_the_bundle_of_each_agent() {
    let (mut script, [a, b]) = fleet();
    script.stage_conf("web", PLAN);
    let synced =
        |script: &Script| ([a, b].map(|it| script.control.is_synced(&script.agent(it))), script.control.synced());
    assert_eq!(synced(&script), ([false, true], 1));
    assert_eq!(script.control.files_outstanding_since(&script.agent(a)), Some(script.now));
    script.report_files(a);
    assert_eq!((synced(&script), script.control.unsummed_bytes()), (([true, true], 2), 0));
    let bundle = script.control.bundle_for(&script.agent(a)).expect("each group has files");
    assert!(bundle.cached_checksum().is_some(), "bundles with the same staged files share a cache");
}

#[test]
fn other_changes_are_refused_while_a_version_is_staged() {
    let (mut script, [_]) = fleet();
    script.apply(Change::PutGroupFile(put("web", "list", "1")));
    let command = script.stage_conf("web", PLAN);
    let remove = RemoveGroupFile { group: web(), path: "list".parse().expect("a path") };
    assert_eq!(script.apply(Change::PutGroupFile(put("web", "list", "2"))), STAGED);
    assert_eq!(script.apply(Change::RemoveGroupFile(remove)), STAGED);
    assert_eq!(script.apply(Change::ChangeGroupFiles(restore(2))), STAGED);
    assert_eq!(script.apply(Change::PutGroupFile(put("web", "agent.conf", "<new/>"))), Outcome::Done);
    let again = script.change_files(edit("web", &[("agent.conf", Some("<new/>"))])).expect("the same files");
    assert_eq!((again.number.get(), again.is_new, again.command), (3, false, Some(command)));
}

#[test]
fn required_staging_makes_every_change_a_rollout() {
    let (mut script, [a]) = fleet();
    script.apply(Change::PutGroupFile(put("web", "list", "1")));
    script.apply(Change::PutGroupFile(put("web", "list", "2")));
    let undo = Change::UndoGroupChange(script.control.index());
    assert_eq!(script.require_plan("web", Some(PLAN)), Outcome::Done);
    let before = script.bundle_checksum(a);
    for change in [
        Change::PutGroupFile(put("web", "agent.conf", "<new/>")),
        Change::RemoveGroupFile(RemoveGroupFile { group: web(), path: "list".parse().expect("a path") }),
        undo,
        Change::ChangeGroupFiles(restore(1)),
    ] {
        let change = change.with_author(script.author("wazuh"));
        assert!(script.control.without_effect(&change).is_none(), "{change:?}");
        script.apply(change);
        let command = CommandId::new(script.control.index().get());
        assert_eq!(script.control.staged_version(&web()).and_then(GroupVersion::command), Some(command));
        assert_ne!(script.bundle_checksum(a), before);
        script.control_rollout(command, RolloutAction::Cancel);
        assert_eq!(script.bundle_checksum(a), before);
    }
    script.require_plan("web", None);
    script.apply(Change::PutGroupFile(put("web", "agent.conf", "<new/>")));
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn staged_change_can_be_undone_by_its_own_entry() {
    let (mut script, [a]) = fleet();
    script.stage_conf("web", PLAN);
    let change = script.control.index();
    script.soak(&[a]);
    assert_eq!(script.apply(Change::UndoGroupChange(change)), Outcome::Done);
    assert!(!script.gets_new_conf(a));
}

#[test]
fn required_plan_cannot_be_weakened_by_a_request() {
    let (mut script, [_]) = fleet();
    let invalid = StagingPlan { max_in_flight: 0, ..PLAN };
    assert_eq!(script.require_plan("web", Some(invalid)), Outcome::Refused(VersionRefusal::InvalidPlan.into()));
    script.require_plan("web", Some(PLAN));
    for plan in [
        StagingPlan { canaries: 0, ..PLAN },
        StagingPlan { canaries: 2, ..PLAN },
        StagingPlan { max_in_flight: 3, ..PLAN },
        StagingPlan { stop_after: FailureThreshold::Count(3), ..PLAN },
        StagingPlan { soak: Millis::from_secs(29), ..PLAN },
    ] {
        let change = ChangeGroupFiles { staging: Some(plan.into()), ..edit("web", &[("list", Some("1"))]) };
        assert_eq!(script.change_files(change), Err(VersionRefusal::WeakPlan.into()), "{plan:?}");
    }
    script.stage_conf("web", StagingPlan { max_in_flight: 1, ..PLAN });
}

#[test]
fn import_stages_one_version_and_one_command_per_group() {
    let (mut script, [a, b]) = fleet();
    script.join(b, "db", true);
    script.require_plan("db", Some(PLAN));
    script.require_plan("web", Some(PLAN));
    let import = IdempotencyKey::of("moving");
    let files = [put("web", "agent.conf", "<new/>"), put("web", "list", "1"), put("db", "agent.conf", "<new/>")];
    for (number, file) in (0..).zip(files) {
        script.apply(Change::StageImport(StageImport { import, number, part: Shared::new(ImportPart::File(file)) }));
    }
    script.apply(Change::CommitImport(CommitImport { import, parts: 3 }));
    assert_eq!(reached(&script, [a, b]), [false, true]);
    assert_eq!(script.control.version_diff(&web(), VersionNumber::new(2)).map(|diff| diff.len()), Some(2));
    script.control = script.control.restored();
    assert_eq!(script.control.next_due(), Some(script.now.plus(Millis::new(1))));
    script.pass(1);
    assert_eq!((reached(&script, [a, b]), script.control.commands().count()), ([true; 2], 2));
}

#[test]
fn versions_of_one_entry_share_the_limit_of_deliveries() {
    let (mut script, [_, b]) = fleet();
    script.join(b, "db", true);
    script.control.commands.pretend(DELIVERIES_LIMIT - 1);
    let import = IdempotencyKey::of("moving");
    for (number, group) in (0..).zip(["web", "db"]) {
        script.require_plan(group, Some(PLAN));
        let part = Shared::new(ImportPart::File(put(group, "list", "1")));
        script.apply(Change::StageImport(StageImport { import, number, part }));
    }
    let outcome = script.apply(Change::CommitImport(CommitImport { import, parts: 2 }));
    let Outcome::Imported(result) = outcome else { panic!("{outcome:?}") };
    assert_eq!((result.stopped_by, result.file), (Some(1), Some(Refusal::TooManyDeliveries)));
    assert!(!script.control.has_staged_versions());
}

#[test]
fn removal_of_the_group_cancels_its_rollout() {
    let (mut script, [a]) = fleet();
    let command = script.stage_conf("web", PLAN);
    script.apply(Change::RemoveGroups(RemoveGroups { groups: Some(vec![web()]) }));
    assert_eq!(script.ending(command, a), (Stage::Cancelled, Some(Reason::Stopped(StopCause::Cancelled))));
    script.join(a, "web", true);
    assert_eq!((script.gets_new_conf(a), script.control.group_versions(&web()).len()), (false, 1));
}

#[test]
fn backup_seeds_a_cluster_without_staged_versions() {
    let (mut script, [_]) = fleet();
    script.stage_conf("web", PLAN);
    let seed = script.control.into_new_cluster(SigningKey { pkcs8: vec![2] });
    assert_eq!(seed.group_versions(&web())[0].state, VersionState::RolledBack(StopCause::Cancelled));
}

#[test]
fn restored_replica_continues_the_rollout() {
    let (mut script, [a, b]) = fleet();
    script.stage_conf("web", PLAN);
    script.report_files(a);
    let mut other = script.clone();
    other.control = script.control.restored();
    for script in [&mut script, &mut other] {
        assert_eq!(reached(script, [a, b]), [true, false]);
        script.soak(&[a]);
        script.keep_leases(PLAN.report_within.get());
        assert_eq!(script.newest_state("web"), VersionState::Current, "one failure is below the threshold");
    }
    assert_eq!(bytes(&other.control), bytes(&script.control));
}

#[test]
fn rollout_needs_the_permission_for_its_group() {
    let (mut script, [_]) = fleet();
    script.user_with("reader", &[("allow", &["group:read"], &["group:id:web"])]);
    script.user_with("other", &[("allow", &["group:update_config"], &["group:id:db"])]);
    script.user_with("owner", &[("allow", &["group:update_config"], &["group:id:web"])]);
    let denied = Outcome::Refused(Refusal::Denied(Action::GroupUpdateConfig));
    assert_eq!(script.apply_by("other", Change::ChangeGroupFiles(restore(1))), denied);
    assert_eq!(script.apply_by("other", Change::RequireStaging(RequireStaging { group: web(), plan: None })), denied);
    let command = script.stage_conf("web", PLAN);
    let cancel = || Change::ControlRollout(ControlRollout { command, action: RolloutAction::Cancel });
    assert_eq!(script.apply_by("reader", cancel()), denied);
    assert_eq!(script.apply_by("other", cancel()), Outcome::Refused(Refusal::UnknownCommand));
    assert_eq!(script.apply_by("owner", cancel()), Outcome::Done);
    assert_eq!(script.issue(CommandKind::Configuration, Selector::All), Err(Refusal::Incomplete));
}

#[test]
fn configuration_names_the_group_and_version_of_each_part() {
    let (mut script, [a]) = fleet();
    script.join(a, "db", false);
    script.change_files(edit("web", &[("list", Some("web"))])).expect("a valid change");
    script.change_files(edit("db", &[("list", Some("db"))])).expect("a valid change");
    script.stage_conf("web", PLAN);
    let parts = script.control.configuration_of(&script.agent(a));
    let parts = parts.into_iter().map(|it| (it.path, it.group, it.version.get(), it.is_staged, it.is_used));
    let (conf, list) = (FilePath::agent_conf(), "list".parse::<FilePath>().expect("a path"));
    let expected = [
        (conf.clone(), web(), 3, true, true),
        (conf, name("db"), 2, false, true),
        (list.clone(), web(), 3, true, false),
        (list, name("db"), 2, false, true),
    ];
    assert_eq!(parts.collect::<Vec<_>>(), expected);
}
