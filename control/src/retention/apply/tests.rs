//! Tests of the retention policies.

use super::*;
use crate::base::{FeatureLevel, Selector, Shared, ShortText};
use crate::command::{CommandKind, IssueCommand, PackageFile, Upgrade};
use crate::enrollment::{ApproveEnrollment, EnrollAgents};
use crate::group::{AssignGroup, RemoveGroups};
use crate::retention::RetentionPolicy;
use crate::session::CloseCause;
use crate::testing::{Script, enrollment};

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;

/// Returns a script whose node keeps its lease for a year.
fn lasting() -> Script {
    lasting_at(FeatureLevel::NEWEST)
}

fn lasting_at(level: FeatureLevel) -> Script {
    let mut script = Script::at_level(level).with_first_user();
    script.lease = Millis::new(365 * DAY);
    script.node(1);
    script
}

/// Returns a policy with these limits, in days.
fn policy(group: Option<&str>, disconnected: Option<u64>, never_connected: Option<u64>) -> RetentionPolicy {
    let days = |days: Option<u64>| days.map(|days| Millis::new(days * DAY));
    RetentionPolicy {
        group: group.map(|name| name.parse().expect("a group name")),
        disconnected_for: days(disconnected),
        never_connected_for: days(never_connected),
        max_percent: 10,
    }
}

fn set(script: &mut Script, policy: RetentionPolicy) {
    assert_eq!(script.apply(Change::Retention(RetentionChange::Set(policy))), Outcome::Done);
}

fn registered(script: &Script) -> Vec<u32> {
    script.control.agents().iter().map(|agent| agent.id.get()).collect()
}

/// Registers agents that never connect.
fn enroll(script: &mut Script, from: usize, count: usize) {
    let enrollments = (from..from + count).map(|number| enrollment(&format!("spare-{number}"))).collect();
    script.apply(Change::EnrollAgents(EnrollAgents { enrollments }));
}

/// Returns the audit records of policies, the newest first: author, target and refusal.
fn records(script: &Script) -> Vec<(String, String, Option<Refusal>)> {
    let records =
        script.control.audit_log().into_iter().filter(|record| record.user.as_str().starts_with("retention@"));
    records.map(|record| (record.user.to_string(), record.target.to_string(), record.refusal)).collect()
}

#[test]
fn retention_removes_expired_agents_but_no_connected_ones() {
    let mut script = lasting();
    script.connected(1);
    let (gone, epoch) = script.connected(1);
    script.close(gone, epoch, CloseCause::Silent).expect("the session is open");
    script.enroll();
    set(&mut script, policy(None, Some(30), Some(7)));
    script.run(7 * DAY - 1);
    assert_eq!(registered(&script), [1, 2, 3]);
    script.run(HOUR);
    assert_eq!(registered(&script), [1, 2]);
    script.run(22 * DAY);
    assert_eq!(registered(&script), [1, 2]);
    script.run(DAY);
    assert_eq!(registered(&script), [1]);
    let record = |target: &str| ("retention@all".to_owned(), target.to_owned(), None);
    assert_eq!(records(&script), [record("002"), record("003")]);
    script.run(300 * DAY);
    assert_eq!(registered(&script), [1]);
}

#[test]
fn an_agent_that_installs_a_package_keeps_its_registration() {
    let mut script = lasting();
    let (agent, epoch) = script.connected_with(1, "Wazuh v4.14.7");
    let file = PackageFile { name: ShortText::truncated("custom.wpk"), installer: None };
    let issue = IssueCommand::new(CommandKind::Upgrade, Selector::Agents(vec![agent]), None, Millis::from_secs(3_600));
    let issue = IssueCommand { upgrade: Some(Shared::new(Upgrade::File(file))), ..issue };
    let command = script.issue_command(issue).expect("it names agents").command;
    script.send(agent, epoch, command).expect("it is queued for this session");
    script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");
    let disconnected_for = Some(Millis::from_secs(60));
    set(&mut script, RetentionPolicy { disconnected_for, ..policy(None, None, None) });
    script.pass(600_000);
    assert_eq!(registered(&script), [1]);
    script.pass(600_000); // the time for the installation ends
    script.pass(600_000);
    assert!(registered(&script).is_empty());
}

#[test]
fn retention_skips_old_agents_of_a_lost_node() {
    let mut script = lasting();
    let (agent, _) = script.connected(1);
    set(&mut script, policy(None, Some(1), Some(1)));
    script.run(30 * DAY);
    script.restart_node(1);
    let expiry = |script: &Script| {
        let record = script.agent(agent);
        script.control.retention().expiries(script.control.clock_jumps())(&record).map(|expiry| expiry.at)
    };
    assert_eq!(expiry(&script), None, "the agent is on its way to another node");
    script.pass(RETURN_WITHIN.get());
    assert_eq!(expiry(&script), Some(script.control.clock().plus(Millis::new(DAY))));
}

#[test]
fn group_policies_take_precedence_and_the_longest_wins() {
    let mut script = lasting();
    let groups = ["web", "db", "spare"].map(|name| name.parse::<GroupName>().expect("a group name"));
    groups.iter().for_each(|group| _ = script.apply(Change::CreateGroup(group.clone())));
    set(&mut script, policy(None, None, Some(5)));
    set(&mut script, policy(Some("web"), None, Some(10)));
    set(&mut script, policy(Some("db"), None, None));
    let mut days = |groups: &[&GroupName]| {
        let agent = script.enroll();
        for group in groups {
            let (agents, group) = (AgentSet::Only(vec![agent]), GroupName::clone(group));
            script.apply(Change::AssignGroup(AssignGroup { agents, group, replace: false }));
        }
        let record = script.agent(agent);
        let expiry = script.control.retention().expiries(script.control.clock_jumps())(&record);
        expiry.map(|expiry| expiry.at.since(record.registered_at).get() / DAY)
    };
    let [web, db, spare] = &groups;
    assert_eq!((days(&[]), days(&[spare]), days(&[web, spare])), (Some(5), Some(5), Some(10)));
    assert_eq!((days(&[db]), days(&[web, db])), (None, None), "the agents of one policy stay");
}

#[test]
fn mass_removal_pauses_retention_until_confirmed() {
    let mut script = lasting();
    enroll(&mut script, 0, 21);
    (0..100).for_each(|_| _ = script.connected(1));
    set(&mut script, policy(None, None, Some(1)));
    script.run(2 * DAY);
    assert_eq!(registered(&script).len(), 121);
    let target = "001 002 003 004 005 006 007 008 009 010 011 012 013 014 015 016 and 5 more";
    let record = |refusal| ("retention@all".to_owned(), target.to_owned(), refusal);
    assert_eq!(records(&script), [record(Some(Refusal::RetentionPaused))], "it pauses once");
    assert!(script.control.retention().get(None).is_some_and(|state| state.paused_since.is_some()));

    assert_eq!(script.apply(Change::Retention(RetentionChange::Confirm(None))), Outcome::Done);
    script.pass(BATCH_INTERVAL.get());
    assert_eq!(registered(&script).len(), 100);
    assert_eq!(records(&script)[0], record(None));
}

#[test]
fn clock_jump_does_not_count_as_absence() {
    let mut script = lasting();
    script.enroll();
    set(&mut script, policy(None, None, Some(1)));
    script.pass(20 * HOUR);
    script.run(23 * HOUR);
    assert_eq!(registered(&script), [1]);
    script.run(2 * HOUR);
    assert!(registered(&script).is_empty());
}

#[test]
fn long_outage_or_clock_jump_pauses_retention() {
    // Level 7 counts the skipped days as absence.
    for (level, days_left) in [(FeatureLevel::V0_3, 0), (FeatureLevel::NEWEST, 5)] {
        let mut script = lasting_at(level);
        script.apply(Change::CreateGroup("web".parse().expect("a group name")));
        script.enroll();
        set(&mut script, policy(None, None, Some(7)));
        set(&mut script, policy(Some("web"), None, Some(7)));
        script.run(DAY);
        script.pass(30 * DAY);
        script.run(DAY);
        assert_eq!(registered(&script), [1]);
        assert!(script.control.retention().states().all(|state| state.paused_since.is_some()));
        assert_eq!(script.apply(Change::Retention(RetentionChange::Confirm(None))), Outcome::Done);
        script.pass(BATCH_INTERVAL.get());
        assert_eq!(registered(&script).is_empty(), days_left == 0);
        script.run(days_left * DAY + HOUR);
        assert_eq!(registered(&script), []);
    }
}

#[test]
fn short_outage_delays_removals() {
    // Level 7 counts the outage as absence, and only gives the agents time to return.
    for (level, delay) in
        [(FeatureLevel::V0_3, RETURN_WITHIN.get()), (FeatureLevel::NEWEST, HOUR + RETURN_WITHIN.get())]
    {
        let mut script = Script::at_level(level).with_first_user();
        script.node(1);
        let agents = [(); 2].map(|()| script.connected(1));
        for (agent, epoch) in agents {
            script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");
        }
        let disconnected_for = Some(Millis::new(HOUR));
        set(&mut script, RetentionPolicy { disconnected_for, ..policy(None, None, None) });
        script.pass(6 * HOUR); // no node has renewed its lease
        assert_eq!(registered(&script), [1, 2]);
        script.node(1);
        script.connect(agents[0].0, 1);
        script.keep_leases(delay);
        assert_eq!(registered(&script), [1]);
    }
}

#[test]
fn outage_without_a_due_check_also_delays_removals() {
    let mut script = Script::initialized();
    script.node(1);
    let (agent, epoch) = script.connected(1);
    script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");
    script.keep_leases(HOUR - 100_000);
    let disconnected_for = Some(Millis::new(HOUR));
    set(&mut script, RetentionPolicy { disconnected_for, ..policy(None, None, None) });
    let until_check = script.control.retention().check_interval().get();
    script.pass_unnoticed(until_check - 10_000);
    script.node(1);
    script.keep_leases(20_000);
    assert_eq!(registered(&script), [1]);
    script.keep_leases(RETURN_WITHIN.get());
    assert_eq!(registered(&script), []);
}

#[test]
fn removal_limit_is_daily_and_confirmation_is_one_time() {
    let mut script = lasting();
    enroll(&mut script, 0, 15);
    script.run(2 * HOUR);
    enroll(&mut script, 15, 10);
    set(&mut script, policy(None, None, Some(1)));
    let confirm = || Change::Retention(RetentionChange::Confirm(None));
    assert_eq!(script.apply(confirm()), Outcome::Done, "nothing is paused, so nothing is confirmed");
    script.run(22 * HOUR);
    assert_eq!(registered(&script).len(), 10);
    script.run(2 * HOUR);
    assert_eq!(registered(&script).len(), 10, "the policy is paused");
    set(&mut script, policy(None, None, Some(1)));
    script.pass(HOUR);
    assert_eq!(registered(&script).len(), 10, "the same policy has the same limit");
    assert_eq!(script.apply(confirm()), Outcome::Done);
    script.pass(BATCH_INTERVAL.get());
    assert_eq!(registered(&script).len(), 0);
}

#[test]
fn many_agents_are_removed_in_several_entries() {
    let mut script = lasting();
    enroll(&mut script, 0, 2 * BATCH + 1);
    set(&mut script, RetentionPolicy { max_percent: 100, ..policy(None, None, Some(1)) });
    script.run(DAY);
    let mut left = vec![registered(&script).len()];
    for _ in 0..2 {
        script.pass(BATCH_INTERVAL.get());
        left.push(registered(&script).len());
    }
    assert_eq!(left, [BATCH + 1, 1, 0]);
}

#[test]
fn an_approved_agent_is_not_removed_before_it_enrolls() {
    let mut script = lasting();
    let agent = script.enroll();
    set(&mut script, policy(None, None, Some(1)));
    let (agents, valid_for) = (AgentSet::Only(vec![agent]), Millis::new(2 * DAY));
    script.apply(Change::ApproveEnrollment(ApproveEnrollment { agents, valid_for, from: None }));
    script.run(2 * DAY - 1);
    assert_eq!(registered(&script), [1]);
    script.run(HOUR);
    assert_eq!(registered(&script), []);
}

#[test]
fn a_policy_ends_with_its_group_and_its_timer_with_the_last_policy() {
    let mut script = lasting();
    let lease = script.control.next_due();
    let group: GroupName = "web".parse().expect("a group name");
    let unknown = Outcome::Refused(Refusal::UnknownGroup);
    assert_eq!(script.apply(Change::Retention(RetentionChange::Set(policy(Some("web"), Some(1), None)))), unknown);
    script.apply(Change::CreateGroup(group.clone()));
    set(&mut script, policy(Some("web"), Some(1), None));
    assert!(script.control.next_due() < lease);
    script.apply(Change::RemoveGroups(RemoveGroups { groups: Some(vec![group.clone()]) }));
    assert_eq!(script.control.retention().states().count(), 0);
    assert_eq!(script.control.next_due(), lease);
    for change in [RetentionChange::Remove(Some(group)), RetentionChange::Confirm(None)] {
        assert_eq!(script.apply(Change::Retention(change)), Outcome::Refused(Refusal::UnknownRetention));
    }
}

#[test]
fn a_group_whose_policy_protects_its_members_is_not_removed() {
    let mut script = lasting();
    let agent = script.enroll();
    let group: GroupName = "web".parse().expect("a group name");
    script.apply(Change::CreateGroup(group.clone()));
    set(&mut script, policy(None, Some(30), None));
    set(&mut script, policy(Some("web"), None, None));
    let remove = |script: &mut Script| match script.apply(Change::RemoveGroups(RemoveGroups { groups: None })) {
        Outcome::Groups(result) => result.refused.first().map(|refused| refused.refusal),
        other => panic!("{other:?}"),
    };
    let (agents, assigned) = (AgentSet::Only(vec![agent]), group.clone());
    let mut without_members = script.clone();
    script.apply(Change::AssignGroup(AssignGroup { agents, group: assigned, replace: false }));
    assert_eq!(remove(&mut script), Some(Refusal::GroupRetained), "the agent would be removed after 30 days");
    set(&mut script, policy(Some("web"), Some(7), None));
    assert_eq!(remove(&mut script), None, "the agent stays for longer without the group");
    assert_eq!(remove(&mut without_members), None);
}

#[test]
fn a_policy_protects_no_agent_that_no_other_policy_would_remove() {
    let mut script = lasting();
    let agent = script.enroll();
    let [db, web] = ["db", "web"].map(|name| name.parse::<GroupName>().expect("a group name"));
    let join = |script: &mut Script, group: &GroupName, replace| {
        let agents = AgentSet::Only(vec![agent]);
        script.apply(Change::AssignGroup(AssignGroup { agents, group: group.clone(), replace }));
    };
    for group in [&db, &web] {
        script.apply(Change::CreateGroup(group.clone()));
    }
    join(&mut script, &web, true);
    set(&mut script, policy(Some("db"), Some(30), None));
    set(&mut script, policy(Some("web"), Some(60), None));
    let is_removed = |script: &Script| {
        let remove = Change::RemoveGroups(RemoveGroups { groups: Some(vec![web.clone()]) });
        matches!(script.clone().apply(remove), Outcome::Groups(result) if result.refused.is_empty())
    };
    assert!(is_removed(&script), "without its group, the agent has no policy");
    set(&mut script, policy(Some("default"), Some(30), None));
    assert!(!is_removed(&script), "the agent would enter the default group");
    set(&mut script, policy(Some("default"), None, None));
    assert!(is_removed(&script));
    join(&mut script, &db, false);
    assert!(!is_removed(&script), "the policy of its other group removes the agent after 30 days");
}

#[test]
fn policy_change_requires_permission_to_remove_all_agents() {
    let mut script = lasting();
    script.user_with("ops", &[("allow", &["agent:delete"], &["agent:group:default"])]);
    let change = || Change::Retention(RetentionChange::Set(policy(Some("default"), Some(30), None)));
    assert_eq!(script.apply_by("ops", change()), Outcome::Refused(Refusal::Denied(Action::AgentDelete)));
    assert_eq!(script.apply_by("wazuh", change()), Outcome::Done);
    let target = script.control.audit_log()[0].target.to_string();
    assert_eq!(target, "default: disconnected 30d, never connected stay, at most 10 % a day");
}
