//! Tests of the evidence that agents send about their commands, on its way into the log.

use muster_control::{MarkSent, ProcessNumbers, Send};

use super::*;

#[test]
fn agent_started_before_the_epoch_confirms_the_restart() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.say(agent, SessionMessage::Replied(command, 1));
    scenario.settle();
    assert_eq!(scenario.stage(agent, command), Stage::Acknowledged);
    scenario.disconnect(agent);
    scenario.connect(agent);
    let open = scenario.take(UpdateKind::Open).unwrap();
    scenario.say(agent, SessionMessage::Started);
    scenario.commit(open, false);
    scenario.settle();
    assert_eq!(scenario.proof(agent, command), Some(Reason::Started));
}

#[test]
fn agent_started_is_not_reported_without_a_restart() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    scenario.connect(agent);
    scenario.say(agent, SessionMessage::Started);
    assert_eq!(scenario.settle(), ["open_sessions"]);
}

#[test]
fn a_shutdown_and_the_next_startup_confirm_the_restart() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.say(agent, SessionMessage::Replied(command, 1));
    scenario.say(agent, SessionMessage::Shutdown);
    assert!(is_closed(&sink));
    scenario.connect(agent);
    scenario.settle();
    assert_eq!(scenario.proof(agent, command), Some(Reason::ShutdownThenStartup));
}

#[test]
fn reconnect_triggers_a_query_of_the_agent_state() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    scenario.keepalive(agent, Some("Wazuh v4.14.7"));
    scenario.settle();
    let command = scenario.restart(agent);
    for (has_sent_keepalive, proof) in [(true, None), (false, Some(Reason::NewProcess))] {
        scenario.disconnect(agent);
        let sink = scenario.connect(agent);
        scenario.settle();
        let [request] = &sent(&sink)[..] else { panic!("{:?}", sent(&sink)) };
        assert!(request.ends_with(" agent getstate"), "{request}");
        scenario.say(agent, SessionMessage::State(command, ProcessState { has_sent_keepalive, numbers: None }));
        scenario.settle();
        assert_eq!(scenario.proof(agent, command), proof);
    }
}

#[test]
fn a_refused_restart_is_sent_again_two_seconds_later() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.say(agent, SessionMessage::Refused(command, 1, ShortText::truncated("Connection refused")));
    scenario.settle();
    assert_eq!((scenario.stage(agent, command), sent(&sink).len()), (Stage::Queued, 1));
    scenario.pass(Millis::from_secs(2));
    scenario.settle();
    assert_eq!((scenario.stage(agent, command), sent(&sink).len()), (Stage::Sent, 2));
}

#[test]
fn reply_on_the_next_connection_counts() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.disconnect(agent);
    scenario.connect(agent);
    scenario.say(agent, SessionMessage::Replied(command, 1));
    scenario.settle();
    assert_eq!(scenario.stage(agent, command), Stage::Acknowledged);
}

#[test]
fn reply_counts_after_a_move_to_another_node() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.say(agent, SessionMessage::Replied(command, 1));
    scenario.open_elsewhere(agent);
    scenario.settle();
    assert_eq!(scenario.stage(agent, command), Stage::Acknowledged);
}

#[test]
fn reply_behind_a_stale_update_counts() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.keepalive(agent, Some("Wazuh v4.14.7"));
    scenario.end_interval();
    let liveness = scenario.take(UpdateKind::Liveness).unwrap();
    scenario.say(agent, SessionMessage::Replied(command, 1));
    scenario.open_elsewhere(agent);
    scenario.commit(liveness, false);
    scenario.settle();
    assert_eq!(scenario.stage(agent, command), Stage::Acknowledged);
}

#[test]
fn unwritten_restart_of_the_previous_owner_is_sent_again() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    scenario.open_elsewhere(agent);
    let (command, epoch) = (scenario.issue(CommandKind::Restart, agent), scenario.agent(agent).epoch);
    let send = Send { agent, epoch, command, attempt: Some(1), heard: Some(MessageCounter::new(50)) };
    scenario.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
    let sink = scenario.connect(agent);
    scenario.settle();
    let numbers = Some(ProcessNumbers { first: MessageCounter::new(40), reply: MessageCounter::new(60) });
    let state = SessionMessage::State(command, ProcessState { has_sent_keepalive: true, numbers });
    scenario.say(agent, state.clone());
    scenario.settle();
    for _ in 0..2 {
        scenario.pass_with_leases(61);
        scenario.keepalive(agent, None);
        scenario.end_interval();
        scenario.settle();
    }
    scenario.say(agent, state);
    scenario.settle();
    assert_eq!(requests(&sink), ["agent getstate", "agent getstate", "com restart"]);
    assert_eq!(scenario.delivery(agent, command).attempts, 2);
}

/// Returns the requests that were sent to an agent, without their numbers.
fn requests(sink: &Recorder) -> Vec<String> {
    sent(sink).iter().filter_map(|text| text.splitn(3, ' ').nth(2)).map(str::to_owned).collect()
}

#[test]
fn a_restart_waits_for_the_first_message() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    scenario.disconnect(agent);
    let command = scenario.issue(CommandKind::Restart, agent);
    let sink = scenario.connect(agent);
    scenario.settle();
    for _ in 0..2 {
        scenario.sweep(scenario.now);
        scenario.settle();
    }
    assert_eq!((scenario.stage(agent, command), requests(&sink)), (Stage::Queued, vec!["agent getstate".to_owned()]));
    scenario.say(agent, SessionMessage::Active);
    scenario.settle();
    assert_eq!(requests(&sink), ["agent getstate", "com restart"]);
    // The reply and the shutdown are lost, so the start is the only evidence.
    scenario.connect(agent);
    scenario.say(agent, SessionMessage::Started);
    scenario.settle();
    assert_eq!(scenario.proof(agent, command), Some(Reason::Started));
}

#[test]
fn a_lost_request_for_the_state_is_repeated() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    scenario.open_elsewhere(agent);
    let (command, epoch) = (scenario.issue(CommandKind::Restart, agent), scenario.agent(agent).epoch);
    let send = Send { agent, epoch, command, attempt: Some(1), heard: Some(MessageCounter::new(50)) };
    scenario.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
    let sink = scenario.connect(agent);
    scenario.settle();
    for seconds in [20, 60, 20] {
        scenario.pass_with_leases(seconds);
        scenario.keepalive(agent, None);
        scenario.end_interval();
        scenario.settle();
    }
    let numbers = Some(ProcessNumbers { first: MessageCounter::new(40), reply: MessageCounter::new(60) });
    scenario.say(agent, SessionMessage::State(command, ProcessState { has_sent_keepalive: true, numbers }));
    scenario.settle();
    assert_eq!(requests(&sink), ["agent getstate", "agent getstate", "agent getstate", "com restart"]);
}
