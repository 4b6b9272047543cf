//! Tests of the evidence that agents send about their commands, on its way into the log.

use muster_control::{MarkSent, Probe, Send};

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
    scenario.settle();
    scenario.connect(agent);
    let open = scenario.take(UpdateKind::Open).unwrap();
    scenario.say(agent, STARTED);
    scenario.commit(open, false);
    scenario.settle();
    assert_eq!(scenario.proof(agent, command), Some(Reason::Started));
}

#[test]
fn agent_started_is_not_reported_without_a_restart() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    scenario.connect(agent);
    scenario.say(agent, STARTED);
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
    for (messages_sent, proof) in [(150, None), (2, Some(Reason::NewProcess))] {
        scenario.disconnect(agent);
        let sink = scenario.connect(agent);
        scenario.settle();
        let [request] = &sent(&sink)[..] else { panic!("{:?}", sent(&sink)) };
        assert!(request.ends_with(" agent getstate"), "{request}");
        scenario.say(agent, SessionMessage::State(state(scenario.control.index(), 200, messages_sent)));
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
fn start_event_counts_although_its_session_is_refused() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.connect(agent);
    scenario.say(agent, STARTED);
    scenario.disconnect(agent);
    scenario.open_elsewhere(agent);
    scenario.settle();
    assert_eq!(scenario.proof(agent, command), Some(Reason::Started));
}

#[test]
fn unwritten_restart_of_the_previous_owner_is_sent_again() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    scenario.open_elsewhere(agent);
    let (command, epoch) = (scenario.issue(CommandKind::Restart, agent), scenario.agent(agent).epoch);
    let probe = Some(Probe::answered_at(scenario.control.index()));
    let send = Send { agent, epoch, command, attempt: Some(1), heard: None, probe };
    scenario.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
    let sink = scenario.connect(agent);
    scenario.settle();
    scenario.pass_with_leases(10); // the first request is lost
    for _ in 0..8 {
        scenario.say(agent, SessionMessage::State(state(scenario.control.index(), 200, 150)));
        scenario.settle();
        scenario.pass_with_leases(10);
    }
    assert_eq!(requests(&sink)[..10], [["agent getstate"; 9].as_slice(), &["com restart"]].concat());
    assert_eq!(scenario.delivery(agent, command).attempts, 2);
}

/// Returns the requests that were sent to an agent after its probes, without their numbers.
fn requests(sink: &Recorder) -> Vec<String> {
    sent(sink).iter().filter_map(|text| text.splitn(3, ' ').nth(2)).map(str::to_owned).collect()
}

/// Returns an agent with a restart whose probe has no reply yet, and the log index of that probe.
fn probed() -> (Scenario, AgentId, Arc<Recorder>, CommandId, LogIndex) {
    let mut scenario = Scenario { answers_probes: false, ..Scenario::new() };
    let (agent, sink) = scenario.connected();
    let command = scenario.issue(CommandKind::Restart, agent);
    scenario.settle();
    let asked_at = sink.0.lock().unwrap().probes[0];
    (scenario, agent, sink, command, asked_at)
}

#[test]
fn restart_waits_for_the_reply_to_its_own_probe() {
    let (mut scenario, agent, sink, command, asked_at) = probed();
    scenario.keepalive(agent, None);
    scenario.say(agent, SessionMessage::ProbeAnswered(state(LogIndex::new(asked_at.get() - 1), 99, 49)));
    scenario.sweep(scenario.now);
    scenario.settle();
    assert_eq!((scenario.stage(agent, command), requests(&sink).len()), (Stage::Queued, 0));
    scenario.say(agent, SessionMessage::ProbeAnswered(state(asked_at, 100, 50)));
    scenario.settle();
    assert_eq!(requests(&sink), ["com restart"]);
}

#[test]
fn probe_counts_only_on_its_connection() {
    let (mut scenario, agent, _, command, asked_at) = probed();
    scenario.say(agent, SessionMessage::ProbeAnswered(state(asked_at, 100, 50)));
    let sink = scenario.connect(agent);
    scenario.settle();
    assert_eq!((scenario.stage(agent, command), sink.0.lock().unwrap().probes.len()), (Stage::Queued, 1));
}

#[test]
fn request_for_the_state_never_overtakes_the_restart() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    scenario.issue(CommandKind::Restart, agent);
    let batch = scenario.take(UpdateKind::Send).unwrap();
    let granted = scenario.apply_unseen(batch.change);
    scenario.pass_with_leases(10);
    scenario.manager.applied(&granted.events, &scenario.control);
    scenario.pass_with_leases(10);
    assert_eq!(requests(&sink), ["com restart", "agent getstate"]);
}

#[tokio::test(start_paused = true)]
async fn only_an_active_agent_gets_a_restart_without_a_reply() {
    for (is_active, stage) in [(true, Stage::Sent), (false, Stage::Queued)] {
        let (mut scenario, agent, sink, command, _) = probed();
        for _ in 0..13 {
            tokio::time::advance(Duration::from_secs(10)).await;
            scenario.now = Instant::now();
            if is_active {
                scenario.manager.agents[&agent].last_seen.touch();
            }
            scenario.sweep(scenario.now);
            scenario.settle();
        }
        assert_eq!(scenario.stage(agent, command), stage);
        assert_eq!(sent(&sink).iter().filter(|text| text.starts_with("#!-execd ")).count(), usize::from(is_active));
    }
}
