//! Tests of staged versions of group files: who receives them, and which evidence reaches the log.

use muster_control::{ChangeGroupFiles, FileContent, FileEdit, GroupName, NewFiles, StagingPlan};

use super::file_pushes::pushes;
use super::*;

/// Two agents that have the current version, and a staged version whose canary has just got its push.
struct Staged {
    scenario: Scenario,
    command: CommandId,
    canary: (AgentId, Arc<Recorder>),
    other: (AgentId, Arc<Recorder>),
    /// Checksums of the current and of the staged version.
    checksums: [String; 2],
}

/// Records the baseline of the daemons, for which a staged push waits, and starts the pushes.
fn push_after_baseline(scenario: &mut Scenario) {
    scenario.check_group_files();
    scenario.manager.check_daemons(&scenario.control, scenario.now);
    scenario.settle();
    scenario.check_group_files();
}

fn staged() -> Staged {
    let mut scenario = Scenario::new();
    scenario.put("<agent_config/>");
    let (canary, other) = (scenario.connected(), scenario.connected());
    let current = scenario.checksum(canary.0);
    for agent in [canary.0, other.0] {
        // This version is too old for the queries that `daemon_checks` tests.
        let [version, merged_sum] = ["Wazuh v3.6.1", &current].map(|text| Some(ShortText::truncated(text)));
        let info = Some(Box::new(AgentInfo { version, merged_sum, ..AgentInfo::default() }));
        scenario.say(agent, SessionMessage::Keepalive { at: scenario.timestamp, info });
    }
    for agent in [canary.0, other.0, canary.0, other.0] {
        scenario.report_checksum(agent, &current);
    }
    scenario.end_interval();
    let content = Some(FileContent::new(&b"<agent_config></agent_config>"[..]));
    let outcome = scenario.apply(Change::ChangeGroupFiles(ChangeGroupFiles {
        group: GroupName::default_group(),
        files: NewFiles::Edits(vec![FileEdit { path: "agent.conf".parse().unwrap(), content }]),
        message: None,
        staging: Some(StagingPlan::DEFAULT.into()),
        based_on: None,
    }));
    let Outcome::Version(version) = outcome else { panic!("{outcome:?}") };
    push_after_baseline(&mut scenario);
    assert_eq!((pushes(&canary.1), pushes(&other.1)), (1, 0), "the push waits for no keepalive");
    scenario.pushed(canary.0);
    let checksums = [current, scenario.checksum(canary.0)];
    Staged { scenario, command: version.command.unwrap(), canary, other, checksums }
}

#[test]
fn next_agent_gets_its_push_after_the_soak() {
    let Staged { mut scenario, command, canary, other, checksums: [current, staged] } = staged();
    scenario.report_checksum(canary.0, &staged);
    scenario.report_checksum(other.0, &current);
    assert_eq!((scenario.stage(canary.0, command), pushes(&other.1)), (Stage::Acknowledged, 0));
    scenario.pass_with_leases(65);
    scenario.keepalive(canary.0, None);
    assert_eq!(scenario.end_interval(), [], "the log needs this keepalive");
    scenario.settle();
    push_after_baseline(&mut scenario);
    assert_eq!((scenario.stage(canary.0, command), pushes(&other.1)), (Stage::Confirmed, 1));
}

#[test]
fn staged_push_goes_before_other_waiting_pushes() {
    let Staged { mut scenario, canary, other, checksums: [_, staged], .. } = staged();
    let use_up_pushes = |scenario: &mut Scenario| {
        let has_push = |_: &usize| {
            let (agent, sink) = scenario.connected();
            scenario.report_checksum(agent, "x");
            scenario.pushed(agent);
            pushes(&sink) > 0
        };
        (0..settings().pushes_per_second).filter(has_push).count()
    };
    scenario.report_checksum(canary.0, &staged);
    scenario.pass_with_leases(65);
    use_up_pushes(&mut scenario);
    scenario.keepalive(canary.0, None);
    scenario.end_interval();
    scenario.settle();
    push_after_baseline(&mut scenario);
    assert_eq!(pushes(&other.1), 0, "the limit also applies to staged versions");
    scenario.now += Duration::from_secs(1);
    assert_eq!((use_up_pushes(&mut scenario), pushes(&other.1)), (2, 1));
}

#[test]
fn refusal_restores_the_previous_files_at_once() {
    for part in ["localfile", muster_wazuh::refused_files::BUNDLE].map(ShortText::truncated) {
        let Staged { mut scenario, command, canary, other, checksums: [current, _] } = staged();
        scenario.say(canary.0, SessionMessage::FilesRefused(part.clone()));
        scenario.settle();
        scenario.check_group_files();
        assert_eq!(scenario.delivery(canary.0, command).reason, Some(Reason::FilesRejected(part)));
        assert_eq!((scenario.checksum(canary.0), pushes(&canary.1), pushes(&other.1)), (current, 2, 0));
    }
}

#[test]
fn refusal_that_waits_for_a_leader_survives_a_keepalive() {
    let Staged { mut scenario, command, canary, checksums: [_, staged], .. } = staged();
    scenario.say(canary.0, SessionMessage::FilesRefused(ShortText::truncated("localfile")));
    let (version, merged_sum) = (Some(ShortText::truncated("Wazuh v4.14.7")), Some(ShortText::truncated(&staged)));
    let info = Some(Box::new(AgentInfo { version, merged_sum, ..AgentInfo::default() }));
    scenario.say(canary.0, SessionMessage::Keepalive { at: scenario.timestamp, info });
    scenario.settle();
    assert_eq!(scenario.stage(canary.0, command), Stage::Failed);
}

#[test]
fn push_is_repeated_if_its_refusal_may_be_lost() {
    // Whether the log has the checksum from the first connection, and whether the agent has restarted.
    for (is_logged, has_restarted, expected) in [(false, false, 1), (true, false, 0), (false, true, 0)] {
        let Staged { mut scenario, canary: (agent, _), checksums: [_, staged], .. } = staged();
        if is_logged {
            scenario.report_checksum(agent, &staged);
        }
        scenario.disconnect(agent);
        let sink = scenario.connect(agent);
        if has_restarted {
            scenario.say(agent, STARTED);
        }
        for _ in 0..3 {
            scenario.report_checksum(agent, &staged);
            scenario.pushed(agent);
        }
        assert_eq!(pushes(&sink), expected, "logged: {is_logged}, restarted: {has_restarted}");
    }
}
