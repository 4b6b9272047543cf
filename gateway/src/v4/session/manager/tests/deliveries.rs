//! Tests of deliveries from the log to the connection. Each is sent once.

use muster_control::WRITE_WITHIN;
use muster_wazuh::v4::ToAgent;

use super::*;

#[test]
fn a_delivery_is_written_once_its_right_is_committed_and_only_once() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let command = story.issue(CommandKind::Restart, agent);
    assert!(sent(&sink).is_empty());
    let batch = story.take(UpdateKind::Send).unwrap();
    assert!(sent(&sink).is_empty(), "the send permit is requested, but not committed");
    let applied = story.apply_unseen(batch.change.clone());
    story.manager.applied(&applied.events, &story.control);
    story.manager.applied(&applied.events, &story.control);
    story.manager.jumped(&story.control);
    story.manager.settled(batch, applied.index, applied.outcome, &story.control);
    let [message] = &sent(&sink)[..] else { panic!("{:?}", sent(&sink)) };
    let number = format!("#!-req d{:x}-", command.get());
    assert!(message.starts_with(&number) && message.ends_with(" com restart"), "{message}");
}

#[test]
fn a_delivery_expires_soon_after_its_permit_however_late_the_node_applies_it() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    story.issue(CommandKind::Restart, agent);
    let batch = story.take(UpdateKind::Send).unwrap();
    let (granted, permitted_at) = (story.apply_unseen(batch.change), story.timestamp);
    story.pass_with_leases(30);
    story.manager.applied(&granted.events, &story.control);
    let sent = &sink.0.lock().unwrap().sent;
    let may_be_sent = |now| sent.iter().map(|outgoing| outgoing.may_be_sent(now)).collect::<Vec<_>>();
    assert_eq!([permitted_at, permitted_at.plus(WRITE_WITHIN)].map(may_be_sent), [[true], [false]]);
}

#[test]
fn a_reconnect_is_an_order_without_a_number() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let command = story.issue(CommandKind::Reconnect, agent);
    story.settle();
    assert_eq!(sent(&sink), ["#!-force_reconnect"]);
    story.connect(agent);
    story.settle();
    assert_eq!(story.stage(agent, command), Stage::Confirmed);
}

#[test]
fn a_right_that_cannot_be_used_any_more_is_given_back() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let command = story.issue(CommandKind::Restart, agent);
    let batch = story.take(UpdateKind::Send).unwrap();
    story.disconnect(agent);
    story.commit(batch, true);
    story.settle();
    assert_eq!(story.stage(agent, command), Stage::Queued);
    let next = story.connect(agent);
    story.settle();
    assert_eq!((sent(&sink).len(), sent(&next).len()), (0, 1));
    assert_eq!(story.delivery(agent, command).attempts, 2);
}

#[test]
fn a_right_that_was_granted_to_an_attempt_of_which_nobody_heard_is_used_once() {
    for hears_of_it in [true, false] {
        let mut story = Story::new();
        let (agent, sink) = story.connected();
        let command = story.issue(CommandKind::Restart, agent);
        let lost = story.take(UpdateKind::Send).unwrap();
        let behind = story.control.clone();
        let granted = story.apply_unseen(lost.change.clone());
        story.manager.failed(lost);
        let again = story.manager.take(UpdateKind::Send, &behind, story.now).unwrap();
        let refused = story.apply_unseen(again.change.clone());
        story.manager.settled(again, refused.index, refused.outcome, &behind);
        assert_eq!(
            (story.stage(agent, command), sent(&sink).len()),
            (Stage::Sent, 0),
            "the manager does not know the send permit yet"
        );
        if hears_of_it {
            story.manager.applied(&granted.events, &story.control);
        }
        story.sweep(story.now);
        story.settle();
        assert_eq!(sent(&sink).len(), 1);
    }
}

#[test]
fn a_right_granted_for_the_connection_before_is_not_used_on_the_next() {
    let mut story = Story::new();
    let (agent, old) = story.connected();
    let command = story.issue(CommandKind::Restart, agent);
    let batch = story.take(UpdateKind::Send).unwrap();
    let new = story.connect(agent);
    story.commit(batch, true);
    assert_eq!((sent(&old).len(), sent(&new).len()), (0, 0));
    story.settle();
    // The manager does not request the process state: when the agent came back, the log knew already that nothing was
    // written.
    let [payload] = &sent(&new)[..] else { panic!("{:?}", sent(&new)) };
    assert!(payload.ends_with("com restart"), "{payload}");
    assert!(sent(&old).is_empty());
    assert_eq!(story.stage(agent, command), Stage::Sent);
}

#[test]
fn what_the_connection_gave_back_unwritten_is_sent_again() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = story.restart(agent);
    let (connection, epoch) = (story.connections[&agent].0, story.agent(agent).epoch);
    let unwritten = vec![crate::v4::session::sink::SendPermit { command, epoch, attempt: 1 }];
    story.manager.input(Input::Disconnected { agent, connection, unwritten, is_lost: true });
    let next = story.connect(agent);
    story.settle();
    assert_eq!(sent(&next).len(), 1);
}

#[test]
fn a_delivery_queued_before_the_outcome_arrived_is_sent() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let sink = story.connect(agent);
    let open = story.take(UpdateKind::Open).unwrap();
    let applied = story.apply_unseen(open.change.clone());
    story.manager.applied(&applied.events, &story.control);
    story.say(agent, SessionMessage::Spoke);
    let elsewhere = story.apply_unseen(Change::IssueCommand(IssueCommand::new(
        CommandKind::Reconnect,
        Selector::All,
        None,
        Millis::from_secs(60),
    )));
    // A pending agent receives no command. It receives the command when it is active.
    assert!(matches!(elsewhere.outcome, Outcome::Issued(ref issued) if issued.targets.is_empty()));
    story.manager.settled(open, applied.index, applied.outcome, &story.control);
    story.settle();
    story.issue(CommandKind::Reconnect, agent);
    story.settle();
    assert_eq!(sent(&sink), ["#!-force_reconnect"]);
}

#[test]
fn a_right_asked_for_under_the_session_before_does_not_take_back_the_one_of_the_next() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let command = story.issue(CommandKind::Restart, agent);
    story.pass(LEASE);
    story.renew(HERE);
    story.settle();
    assert_eq!((story.stage(agent, command), sent(&sink).len()), (Stage::Sent, 1));
}

#[test]
fn the_refusal_of_a_command_that_came_too_late_does_not_take_back_the_right_of_its_heir() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let late = story.issue(CommandKind::Restart, agent);
    let batch = story.take(UpdateKind::Send).unwrap();
    story.pass(Millis::from_secs(5));
    story.renew(HERE);
    let heir = story.issue(CommandKind::Restart, agent);
    for _ in 0..119 {
        story.pass(Millis::from_secs(5));
        story.renew(HERE);
    }
    assert_eq!((story.stage(agent, late), story.stage(agent, heir)), (Stage::Expired, Stage::Queued));
    story.commit(batch, true);
    story.settle();
    assert_eq!((story.stage(agent, heir), sent(&sink).len()), (Stage::Sent, 1));
}

#[test]
fn what_is_known_as_unwritten_is_stated_although_the_next_connection_is_gone_too() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = story.issue(CommandKind::Restart, agent);
    let batch = story.take(UpdateKind::Send).unwrap();
    story.connect(agent);
    story.disconnect(agent);
    story.commit(batch, true);
    story.settle();
    assert_eq!(story.stage(agent, command), Stage::Queued);
}

#[test]
fn a_right_not_asked_for_any_more_leaves_no_seat_behind() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    story.issue(CommandKind::Restart, agent);
    story.pass(LEASE);
    story.renew(HERE);
    story.renew(ELSEWHERE);
    story.open_elsewhere(agent);
    story.settle();
    story.sweep(story.now);
    assert!(story.manager.agents.is_empty());
}

#[test]
fn a_shutdown_before_the_right_to_restart_was_used_proves_nothing() {
    for events_first in [true, false] {
        let mut story = Story::new();
        let (agent, _) = story.connected();
        let command = story.issue(CommandKind::Restart, agent);
        let batch = story.take(UpdateKind::Send).unwrap();
        story.say(agent, SessionMessage::Shutdown);
        let applied = story.apply_unseen(batch.change.clone());
        if events_first {
            story.manager.applied(&applied.events, &story.control);
        }
        story.manager.settled(batch, applied.index, applied.outcome, &story.control);
        assert!(story.take(UpdateKind::Close).is_none(), "the unwritten delivery is committed first");
        story.manager.applied(&applied.events, &story.control);
        assert_eq!(story.settle(), ["receipts", "close_sessions"]);
        story.open_elsewhere(agent);
        assert_eq!(story.stage(agent, command), Stage::Queued);
    }
}

/// The agent refuses all restarts until a later format is sent. Returns all messages that it received.
fn refuse_for_long(story: &mut Story, agent: AgentId, sink: &Recorder, command: CommandId) -> Vec<String> {
    let mut attempt = 1;
    while sent(sink).iter().all(|message| message.starts_with("#!-req ")) {
        assert!(attempt < 20, "{:?}", sent(sink));
        story.say(agent, SessionMessage::Refused(command, attempt, ShortText::truncated("Connection refused")));
        story.settle();
        story.pass(Millis::from_secs(2));
        story.renew(HERE);
        story.settle();
        attempt += 1;
    }
    sent(sink)
}

#[test]
fn an_agent_that_refuses_for_long_is_told_by_execd_in_the_words_of_its_version() {
    for (version, last) in [("Wazuh v4.14.7", ToAgent::EXECD_RESTART), ("Wazuh v4.1.5", ToAgent::EXECD_RESTART_OLD)] {
        let mut story = Story::new();
        let (agent, sink) = story.connected();
        story.keepalive(agent, Some(version));
        story.settle();
        let command = story.restart(agent);
        let messages = refuse_for_long(&mut story, agent, &sink, command);
        assert_eq!(messages.last().unwrap().as_bytes(), last.encode());
        assert!(messages.len() > 7, "{messages:?}");
        assert!(story.delivery(agent, command).form.unwrap().is_execd());
        assert_eq!(story.stage(agent, command), Stage::Sent);
    }
}

#[test]
fn an_agent_that_lives_on_untouched_is_told_by_execd_once() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let command = story.restart(agent);
    story.say(agent, SessionMessage::Answered(command, 1));
    for _ in 0..13 * 4 {
        story.pass(Millis::from_secs(5));
        story.renew(HERE);
        story.keepalive(agent, None);
        story.manager.end_interval();
        story.manager.jumped(&story.control);
        story.settle();
    }
    let messages = sent(&sink);
    assert_eq!(messages.len(), 2, "{messages:?}");
    assert_eq!(messages[1].as_bytes(), ToAgent::EXECD_RESTART.encode());
    let delivery = story.delivery(agent, command);
    assert_eq!((delivery.stage, delivery.fallback_reason), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn the_right_to_another_message_is_not_taken_for_that_to_the_first() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    story.restart(agent);
    for _ in 0..23 {
        story.pass(Millis::from_secs(5));
        story.renew(HERE);
        story.keepalive(agent, None);
        story.manager.end_interval();
        let seen = story.take(UpdateKind::Liveness).unwrap();
        story.commit(seen, true);
    }
    story.pass(Millis::from_secs(5));
    // The send permit is requested, but not committed. The delivery is still in progress.
    let batch = story.take(UpdateKind::Send).unwrap();
    story.manager.jumped(&story.control);
    assert_eq!(sent(&sink).len(), 1, "{:?}", sent(&sink));
    story.commit(batch, true);
    assert_eq!(sent(&sink).len(), 2, "{:?}", sent(&sink));
}
