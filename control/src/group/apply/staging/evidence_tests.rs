//! Evidence for staged versions.

use super::testing::{PLAN, edit, fleet};
use super::*;
use crate::agent::AgentInfo;
use crate::base::ShortText;
use crate::session::{Poll, PollKind};
use crate::testing::Script;

const DISAPPEARED: (Stage, Option<Reason>) = (Stage::Failed, Some(Reason::Disappeared));

/// Returns a rollout whose canary has the staged version.
fn released() -> (Script, CommandId, AgentId) {
    let (mut script, [canary, _]) = fleet();
    let command = script.stage_conf("web", PLAN);
    (script, command, canary)
}

/// Returns a rollout whose canary has just reported the staged version.
fn soaking() -> (Script, CommandId, AgentId) {
    let (mut script, command, canary) = released();
    script.report_files(canary);
    (script, command, canary)
}

#[test]
fn only_a_keepalive_after_the_soak_time_confirms() {
    let (mut script, command, agent) = released();
    assert!(script.control.needs_keepalive(agent, script.now));
    script.report_files(agent);
    script.keep_leases(PLAN.soak.get() - 1);
    script.report_files(agent);
    assert!(!script.control.needs_keepalive(agent, script.now));
    script.keep_leases(1);
    assert_eq!(script.delivery(command, agent).stage, Stage::Acknowledged);
    assert!(script.control.needs_keepalive(agent, script.now));
    script.keepalive(agent, script.agent(agent).epoch).expect("the agent is connected");
    assert_eq!(script.delivery(command, agent).stage, Stage::Confirmed);
    assert!(!script.control.needs_keepalive(agent, script.now));
}

#[test]
fn rejection_after_the_checksum_wins() {
    let (mut script, command, agent) = soaking();
    script.keep_leases(PLAN.soak.get());
    script.reject_files(agent);
    let rejected = Reason::FilesRejected(ShortText::truncated("localfile"));
    assert_eq!(script.ending(command, agent), (Stage::Failed, Some(rejected)));
}

#[test]
fn rejection_of_other_files_is_no_failure() {
    let (mut script, [agent]) = fleet();
    script.reject_files(agent);
    script.stage_conf("web", PLAN);
    script.soak(&[agent]);
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn rejected_files_can_be_tried_again() {
    let (mut script, _, agent) = released();
    script.reject_files(agent);
    let again = script.stage_conf("web", PLAN);
    script.soak(&[agent]);
    assert_eq!(script.delivery(again, agent).stage, Stage::Confirmed);
}

#[test]
fn agent_that_never_reports_the_checksum_is_unproven() {
    let (mut script, command, agent) = released();
    script.keep_leases(PLAN.report_within.get() - 1);
    assert_eq!(script.delivery(command, agent).stage, Stage::Sent);
    script.keep_leases(1);
    assert_eq!(script.ending(command, agent), (Stage::Unproven, Some(Reason::NoEvidence)));
    assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::Canary));
}

#[test]
fn agent_that_stops_or_falls_silent_has_disappeared() {
    for stops in [true, false] {
        let (mut script, command, agent) = soaking();
        if stops {
            script.shut_down(agent);
        }
        script.keep_leases(PLAN.soak.get() + PLAN.report_within.get());
        assert_eq!(script.ending(command, agent), DISAPPEARED);
    }
}

#[test]
fn restart_begins_the_soak_time_again() {
    let (mut script, command, agent) = soaking();
    script.keep_leases(20_000);
    script.shut_down(agent);
    assert!(script.gets_new_conf(agent));
    script.connect(agent, 2);
    script.keep_leases(20_000);
    script.report_files(agent);
    assert_eq!(script.delivery(command, agent).stage, Stage::Acknowledged);
    script.keep_leases(10_000);
    script.report_files(agent);
    assert_eq!(script.delivery(command, agent).stage, Stage::Confirmed);
}

#[test]
fn agent_that_keeps_reconnecting_fails() {
    let (mut script, command, agent) = soaking();
    for _ in 0..3 {
        script.connect(agent, 1);
    }
    assert_eq!(script.delivery(command, agent).stage, Stage::Acknowledged);
    script.connect(agent, 1);
    assert_eq!(script.ending(command, agent), DISAPPEARED);
}

#[test]
fn other_checksum_ends_the_soak_time() {
    let (mut script, command, agent) = soaking();
    script.keep_leases(PLAN.soak.get());
    script.report_info(agent, AgentInfo { merged_sum: Some(ShortText::truncated("x")), ..AgentInfo::default() });
    assert_eq!(script.delivery(command, agent).stage, Stage::Sent);
}

#[test]
fn losses_of_nodes_are_no_failure() {
    let (mut script, command, agent) = soaking();
    for _ in 0..5 {
        script.restart_node(1);
        script.keep_leases(100_000);
        script.connect(agent, 1);
        assert_eq!(script.delivery(command, agent).stage, Stage::Acknowledged);
    }
    script.soak(&[agent]);
    assert_eq!(script.delivery(command, agent).stage, Stage::Confirmed);
}

#[test]
fn outage_during_a_restart_is_no_failure() {
    let (mut script, command, agent) = released();
    script.shut_down(agent);
    script.pass(200_000);
    script.node(1);
    script.keep_leases(50_000);
    script.connect(agent, 1);
    script.soak(&[agent]);
    assert_eq!(script.delivery(command, agent).stage, Stage::Confirmed);
}

#[test]
fn changes_of_other_groups_are_no_failure() {
    let (mut script, [agent]) = fleet();
    script.join(agent, "db", false);
    let command = script.stage_conf("web", PLAN);
    for round in 0..6 {
        script.report_files(agent);
        script.keep_leases(1_000);
        script.change_files(edit("db", &[("list", Some(&round.to_string()))])).expect("a valid change");
        script.keepalive(agent, script.agent(agent).epoch).expect("the agent is connected");
        assert_eq!(script.delivery(command, agent).stage, Stage::Sent);
    }
    script.soak(&[agent]);
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn timeout_waits_for_other_commands_of_the_agent() {
    let (mut script, command, agent) = released();
    script.restart(agent);
    script.keep_leases(PLAN.report_within.get());
    assert_eq!(script.delivery(command, agent).stage, Stage::Sent);
}

#[test]
fn agent_without_a_connection_confirms_by_its_requests() {
    let (mut script, [agent]) = fleet();
    let poll = |script: &mut Script, kind, after| {
        script.keep_leases(after);
        let info = Some(AgentInfo { merged_sum: Some(script.bundle_checksum(agent)), ..AgentInfo::default() });
        let poll = Poll { agent, kind, at: script.now, read_at: script.control.index(), info, started_at: None };
        script.polled(poll).expect("the newest request");
    };
    poll(&mut script, PollKind::Startup, 1);
    let command = script.stage_conf("web", PLAN);
    for (kind, after, stage) in [
        (PollKind::Notify, 1, Stage::Acknowledged),
        (PollKind::Startup, 1, Stage::Sent),
        (PollKind::Notify, 1, Stage::Acknowledged),
        (PollKind::Notify, PLAN.soak.get(), Stage::Confirmed),
    ] {
        poll(&mut script, kind, after);
        assert_eq!(script.delivery(command, agent).stage, stage);
    }
}
