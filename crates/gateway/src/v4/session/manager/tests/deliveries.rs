//! Tests of deliveries from the log to the connection. Each is sent once.

use muster_control::WRITE_WITHIN;
use muster_wazuh::v4::ToAgent;

use super::*;

#[test]
fn delivery_is_written_once_after_its_permit_commits() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let command = scenario.issue(CommandKind::Restart, agent);
    assert!(sent(&sink).is_empty());
    let batch = scenario.take(UpdateKind::Send).unwrap();
    assert!(sent(&sink).is_empty(), "the send permit is requested, but not committed");
    let applied = scenario.apply_unseen(batch.change.clone());
    scenario.manager.applied(&applied.events, &scenario.control);
    scenario.manager.applied(&applied.events, &scenario.control);
    scenario.manager.jumped(&scenario.control);
    scenario.manager.settled(batch, applied.index, applied.outcome, &scenario.control);
    let [message] = &sent(&sink)[..] else { panic!("{:?}", sent(&sink)) };
    let number = format!("#!-req d{:x}-", command.get());
    assert!(message.starts_with(&number) && message.ends_with(" com restart"), "{message}");
}

#[test]
fn write_deadline_counts_from_the_commit_of_the_permit() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    scenario.issue(CommandKind::Restart, agent);
    let batch = scenario.take(UpdateKind::Send).unwrap();
    let (granted, permitted_at) = (scenario.apply_unseen(batch.change), scenario.timestamp);
    scenario.pass_with_leases(30);
    scenario.manager.applied(&granted.events, &scenario.control);
    let sent = &sink.0.lock().unwrap().sent;
    let may_be_sent = |now| sent.iter().map(|outgoing| outgoing.may_be_sent(now)).collect::<Vec<_>>();
    assert_eq!([permitted_at, permitted_at.plus(WRITE_WITHIN)].map(may_be_sent), [[true], [false]]);
}

#[test]
fn reconnect_message_has_no_request_number() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let command = scenario.issue(CommandKind::Reconnect, agent);
    scenario.settle();
    assert_eq!(sent(&sink), ["#!-force_reconnect"]);
    scenario.connect(agent);
    scenario.settle();
    assert_eq!(scenario.stage(agent, command), Stage::Confirmed);
}

#[test]
fn unusable_permit_is_returned() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let command = scenario.issue(CommandKind::Restart, agent);
    let batch = scenario.take(UpdateKind::Send).unwrap();
    scenario.disconnect(agent);
    scenario.commit(batch, true);
    scenario.settle();
    assert_eq!(scenario.stage(agent, command), Stage::Queued);
    let next = scenario.connect(agent);
    scenario.say(agent, SessionMessage::Active);
    scenario.settle();
    assert_eq!((sent(&sink).len(), sent(&next).len()), (0, 1));
    assert_eq!(scenario.delivery(agent, command).attempts, 2);
}

#[test]
fn permit_with_an_unknown_outcome_is_used_once() {
    for hears_of_it in [true, false] {
        let mut scenario = Scenario::new();
        let (agent, sink) = scenario.connected();
        let command = scenario.issue(CommandKind::Restart, agent);
        let lost = scenario.take(UpdateKind::Send).unwrap();
        let behind = scenario.control.clone();
        let granted = scenario.apply_unseen(lost.change.clone());
        scenario.manager.failed(lost);
        let again = scenario.manager.take(UpdateKind::Send, &behind, scenario.now).unwrap();
        let refused = scenario.apply_unseen(again.change.clone());
        scenario.manager.settled(again, refused.index, refused.outcome, &behind);
        assert_eq!(
            (scenario.stage(agent, command), sent(&sink).len()),
            (Stage::Sent, 0),
            "the manager does not know the send permit yet"
        );
        if hears_of_it {
            scenario.manager.applied(&granted.events, &scenario.control);
        }
        scenario.sweep(scenario.now);
        scenario.settle();
        assert_eq!(sent(&sink).len(), 1);
    }
}

#[test]
fn permit_is_not_used_on_the_next_connection() {
    let mut scenario = Scenario::new();
    let (agent, old) = scenario.connected();
    let command = scenario.issue(CommandKind::Restart, agent);
    let batch = scenario.take(UpdateKind::Send).unwrap();
    let new = scenario.connect(agent);
    scenario.say(agent, SessionMessage::Active);
    scenario.commit(batch, true);
    assert_eq!((sent(&old).len(), sent(&new).len()), (0, 0));
    scenario.settle();
    // The manager does not request the process state: when the agent came back, the log knew already that nothing was
    // written.
    let [payload] = &sent(&new)[..] else { panic!("{:?}", sent(&new)) };
    assert!(payload.ends_with("com restart"), "{payload}");
    assert!(sent(&old).is_empty());
    assert_eq!(scenario.stage(agent, command), Stage::Sent);
}

#[test]
fn unwritten_delivery_is_sent_again() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.restart(agent);
    let (connection, epoch) = (scenario.connections[&agent].0, scenario.agent(agent).epoch);
    let unwritten = vec![crate::v4::session::sink::SendPermit { command, epoch, attempt: 1 }];
    scenario.manager.input(Input::Disconnected { agent, connection, unwritten, is_lost: true });
    let next = scenario.connect(agent);
    scenario.say(agent, SessionMessage::Active);
    scenario.settle();
    assert_eq!((sent(&next).len(), scenario.delivery(agent, command).attempts), (1, 2));
}

#[test]
fn a_delivery_queued_before_the_outcome_arrived_is_sent() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let sink = scenario.connect(agent);
    let open = scenario.take(UpdateKind::Open).unwrap();
    let applied = scenario.apply_unseen(open.change.clone());
    scenario.manager.applied(&applied.events, &scenario.control);
    scenario.say(agent, SessionMessage::Active);
    let elsewhere = scenario.apply_unseen(Change::IssueCommand(IssueCommand::new(
        CommandKind::Reconnect,
        Selector::All,
        None,
        Millis::from_secs(60),
    )));
    assert!(matches!(elsewhere.outcome, Outcome::Issued(ref issued) if issued.targets.len() == 1));
    scenario.manager.applied(&elsewhere.events, &scenario.control);
    scenario.manager.settled(open, applied.index, applied.outcome, &scenario.control);
    scenario.settle();
    assert_eq!(sent(&sink), ["#!-force_reconnect"]);
}

#[test]
fn stale_permit_request_does_not_cancel_the_new_permit() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let command = scenario.issue(CommandKind::Restart, agent);
    scenario.pass(LEASE);
    scenario.renew(HERE);
    scenario.settle();
    assert_eq!((scenario.stage(agent, command), sent(&sink).len()), (Stage::Sent, 1));
}

#[test]
fn late_refusal_keeps_the_permit_of_the_next_command() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let late = scenario.issue(CommandKind::Restart, agent);
    let batch = scenario.take(UpdateKind::Send).unwrap();
    scenario.pass(Millis::from_secs(5));
    scenario.renew(HERE);
    let heir = scenario.issue(CommandKind::Restart, agent);
    for _ in 0..119 {
        scenario.pass(Millis::from_secs(5));
        scenario.renew(HERE);
    }
    assert_eq!((scenario.stage(agent, late), scenario.stage(agent, heir)), (Stage::Expired, Stage::Queued));
    scenario.commit(batch, true);
    scenario.settle();
    assert_eq!((scenario.stage(agent, heir), sent(&sink).len()), (Stage::Sent, 1));
}

#[test]
fn unwritten_delivery_is_reported_after_two_disconnects() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.issue(CommandKind::Restart, agent);
    let batch = scenario.take(UpdateKind::Send).unwrap();
    scenario.connect(agent);
    scenario.disconnect(agent);
    scenario.commit(batch, true);
    scenario.settle();
    assert_eq!(scenario.stage(agent, command), Stage::Queued);
}

#[test]
fn cancelled_permit_request_leaves_no_local_agent() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    scenario.issue(CommandKind::Restart, agent);
    scenario.pass(LEASE);
    scenario.renew(HERE);
    scenario.renew(ELSEWHERE);
    scenario.open_elsewhere(agent);
    scenario.settle();
    scenario.sweep(scenario.now);
    assert!(scenario.manager.agents.is_empty());
}

#[test]
fn shutdown_before_the_send_does_not_confirm_a_restart() {
    for events_first in [true, false] {
        let mut scenario = Scenario::new();
        let (agent, _) = scenario.connected();
        let command = scenario.issue(CommandKind::Restart, agent);
        let batch = scenario.take(UpdateKind::Send).unwrap();
        scenario.say(agent, SessionMessage::Shutdown);
        let applied = scenario.apply_unseen(batch.change.clone());
        if events_first {
            scenario.manager.applied(&applied.events, &scenario.control);
        }
        scenario.manager.settled(batch, applied.index, applied.outcome, &scenario.control);
        assert!(scenario.take(UpdateKind::Close).is_none(), "the unwritten delivery is committed first");
        scenario.manager.applied(&applied.events, &scenario.control);
        assert_eq!(scenario.settle(), ["receipts", "close_sessions"]);
        scenario.open_elsewhere(agent);
        assert_eq!(scenario.stage(agent, command), Stage::Queued);
    }
}

/// The agent refuses all restarts until a later format is sent. Returns all messages that it received.
fn refuse_for_long(scenario: &mut Scenario, agent: AgentId, sink: &Recorder, command: CommandId) -> Vec<String> {
    let mut attempt = 1;
    while sent(sink).iter().all(|message| message.starts_with("#!-req ")) {
        assert!(attempt < 20, "{:?}", sent(sink));
        scenario.say(agent, SessionMessage::Refused(command, attempt, ShortText::truncated("Connection refused")));
        scenario.settle();
        scenario.pass(Millis::from_secs(2));
        scenario.renew(HERE);
        scenario.settle();
        attempt += 1;
    }
    sent(sink)
}

#[test]
fn refused_restart_falls_back_to_execd() {
    for (version, last) in [("Wazuh v4.14.7", ToAgent::EXECD_RESTART), ("Wazuh v4.1.5", ToAgent::EXECD_RESTART_OLD)] {
        let mut scenario = Scenario::new();
        let (agent, sink) = scenario.connected();
        scenario.keepalive(agent, Some(version));
        scenario.settle();
        let command = scenario.restart(agent);
        let messages = refuse_for_long(&mut scenario, agent, &sink, command);
        assert_eq!(messages.last().unwrap().as_bytes(), last.encode());
        assert!(messages.len() > 7, "{messages:?}");
        assert!(scenario.delivery(agent, command).format.unwrap().is_execd());
        assert_eq!(scenario.stage(agent, command), Stage::Sent);
    }
}

#[test]
fn accepted_restart_without_effect_is_sent_once() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.say(agent, SessionMessage::Replied(command, 1));
    for _ in 0..12 * 6 {
        scenario.pass(Millis::from_secs(5));
        scenario.renew(HERE);
        scenario.say(agent, SessionMessage::State(state(scenario.control.index(), 200, 150)));
        scenario.manager.jumped(&scenario.control);
        scenario.settle();
    }
    let messages = Vec::from_iter(sent(&sink).into_iter().filter(|text| !text.ends_with(" agent getstate")));
    assert_eq!(messages.len(), 1, "{messages:?}");
    let delivery = scenario.delivery(agent, command);
    assert_eq!((delivery.stage, delivery.reason), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn only_restarts_get_their_permits_in_small_batches() {
    for (kind, batches) in [(CommandKind::Restart, &[240, 300][..]), (CommandKind::Reconnect, &[300])] {
        let mut scenario = Scenario::new();
        let (agents, sinks): (Vec<_>, Vec<_>) = (0..300).map(|_| scenario.connected()).unzip();
        let issue = IssueCommand::new(kind, Selector::Agents(agents), None, Millis::from_secs(600));
        assert!(matches!(scenario.apply(Change::IssueCommand(issue)), Outcome::Issued(_)));
        for expected in batches {
            let batch = scenario.take(UpdateKind::Send).expect("send permits are requested");
            scenario.commit(batch, true);
            assert_eq!(sinks.iter().map(|sink| sent(sink).len()).sum::<usize>(), *expected, "{kind:?}");
        }
    }
}
