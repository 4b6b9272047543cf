//! Tests of the evidence that agents send about their commands, on its way into the log.

use muster_control::{MarkSent, ProcessNumbers, Send};

use super::*;

#[test]
fn agent_started_heard_before_the_epoch_is_known_confirms_the_restart() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = story.restart(agent);
    story.say(agent, SessionMessage::Answered(command, 1));
    story.settle();
    assert_eq!(story.stage(agent, command), Stage::Acknowledged);
    story.disconnect(agent);
    story.connect(agent);
    let open = story.take(UpdateKind::Open).unwrap();
    story.say(agent, SessionMessage::Started);
    story.commit(open, false);
    story.settle();
    assert_eq!(story.proof(agent, command), Some(Reason::Started));
}

#[test]
fn agent_started_is_not_stated_when_no_restart_is_under_way() {
    let mut story = Story::new();
    let agent = story.enroll();
    story.connect(agent);
    story.say(agent, SessionMessage::Started);
    assert_eq!(story.settle(), ["open_sessions"]);
}

#[test]
fn a_shutdown_and_the_next_startup_confirm_the_restart() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let command = story.restart(agent);
    story.say(agent, SessionMessage::Answered(command, 1));
    story.say(agent, SessionMessage::Shutdown);
    assert!(is_closed(&sink));
    story.connect(agent);
    story.settle();
    assert_eq!(story.proof(agent, command), Some(Reason::ShutdownThenStartup));
}

#[test]
fn a_mere_reconnect_makes_the_agent_be_asked_for_its_state() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    story.keepalive(agent, Some("Wazuh v4.14.7"));
    story.settle();
    let command = story.restart(agent);
    for (has_sent_keepalive, proof) in [(true, None), (false, Some(Reason::NewProcess))] {
        story.disconnect(agent);
        let sink = story.connect(agent);
        story.settle();
        let [request] = &sent(&sink)[..] else { panic!("{:?}", sent(&sink)) };
        assert!(request.ends_with(" agent getstate"), "{request}");
        story.say(agent, SessionMessage::State(command, ProcessState { has_sent_keepalive, numbers: None }));
        story.settle();
        assert_eq!(story.proof(agent, command), proof);
    }
}

#[test]
fn a_refused_restart_is_sent_again_two_seconds_later() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let command = story.restart(agent);
    story.say(agent, SessionMessage::Refused(command, 1, ShortText::truncated("Connection refused")));
    story.settle();
    assert_eq!((story.stage(agent, command), sent(&sink).len()), (Stage::Queued, 1));
    story.pass(Millis::from_secs(2));
    story.settle();
    assert_eq!((story.stage(agent, command), sent(&sink).len()), (Stage::Sent, 2));
}

#[test]
fn an_answer_counts_from_the_connection_after() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = story.restart(agent);
    story.disconnect(agent);
    story.connect(agent);
    story.say(agent, SessionMessage::Answered(command, 1));
    story.settle();
    assert_eq!(story.stage(agent, command), Stage::Acknowledged);
}

#[test]
fn a_restart_that_the_former_owner_never_wrote_is_sent_again_here() {
    let mut story = Story::new();
    story.apply(Change::RaiseLevel(FeatureLevel::WAZUH_COMPATIBILITY));
    let agent = story.enroll();
    story.open_elsewhere(agent);
    let (command, epoch) = (story.issue(CommandKind::Restart, agent), story.agent(agent).epoch);
    let send = Send { agent, epoch, command, attempt: Some(1), heard: Some(MessageCounter::new(50)) };
    story.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
    let sink = story.connect(agent);
    story.settle();
    let numbers = Some(ProcessNumbers { first: MessageCounter::new(40), reply: MessageCounter::new(60) });
    let state = SessionMessage::State(command, ProcessState { has_sent_keepalive: true, numbers });
    story.say(agent, state.clone());
    story.settle();
    for _ in 0..2 {
        story.pass_with_leases(61);
        story.keepalive(agent, None);
        story.manager.end_interval();
        story.settle();
    }
    story.say(agent, state);
    story.settle();
    assert_eq!(requests(&sink), ["agent getstate", "agent getstate", "com restart"]);
    assert_eq!(story.delivery(agent, command).attempts, 2);
}

/// Returns the requests that were sent to an agent, without their numbers.
fn requests(sink: &Recorder) -> Vec<String> {
    sent(sink).iter().filter_map(|text| text.splitn(3, ' ').nth(2)).map(str::to_owned).collect()
}

#[test]
fn a_restart_waits_for_the_first_message() {
    let mut story = Story::new();
    story.apply(Change::RaiseLevel(FeatureLevel::LIMITS_AND_AUDIT));
    let (agent, _) = story.connected();
    story.disconnect(agent);
    let command = story.issue(CommandKind::Restart, agent);
    let sink = story.connect(agent);
    story.settle();
    for _ in 0..2 {
        story.sweep(story.now);
        story.settle();
    }
    assert_eq!((story.stage(agent, command), requests(&sink)), (Stage::Queued, vec!["agent getstate".to_owned()]));
    story.say(agent, SessionMessage::Spoke);
    story.settle();
    assert_eq!(requests(&sink), ["agent getstate", "com restart"]);
    // The reply and the shutdown are lost, so the start is the only evidence.
    story.connect(agent);
    story.say(agent, SessionMessage::Started);
    story.settle();
    assert_eq!(story.proof(agent, command), Some(Reason::Started));
}

#[test]
fn a_lost_request_for_the_state_is_repeated() {
    let mut story = Story::new();
    story.apply(Change::RaiseLevel(FeatureLevel::LIMITS_AND_AUDIT));
    let agent = story.enroll();
    story.open_elsewhere(agent);
    let (command, epoch) = (story.issue(CommandKind::Restart, agent), story.agent(agent).epoch);
    let send = Send { agent, epoch, command, attempt: Some(1), heard: Some(MessageCounter::new(50)) };
    story.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
    let sink = story.connect(agent);
    story.settle();
    for seconds in [20, 60, 20] {
        story.pass_with_leases(seconds);
        story.keepalive(agent, None);
        story.manager.end_interval();
        story.settle();
    }
    let numbers = Some(ProcessNumbers { first: MessageCounter::new(40), reply: MessageCounter::new(60) });
    story.say(agent, SessionMessage::State(command, ProcessState { has_sent_keepalive: true, numbers }));
    story.settle();
    assert_eq!(requests(&sink), ["agent getstate", "agent getstate", "agent getstate", "com restart"]);
}
