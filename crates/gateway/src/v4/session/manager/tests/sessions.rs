//! Tests of sessions: how they open, resume and end, and which messages count for them.

use super::*;

#[test]
fn concurrent_startups_share_one_batch() {
    let mut scenario = Scenario::new();
    let agents: Vec<_> = (0..50).map(|_| scenario.enroll()).collect();
    for agent in &agents {
        scenario.connect(*agent);
        scenario.say(*agent, SessionMessage::Active);
    }
    assert_eq!(scenario.settle(), ["open_sessions"]);
    assert!(agents.iter().all(|agent| scenario.agent(*agent).status == Status::Active));
}

#[test]
fn first_message_of_a_session_is_proposed_at_once() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    scenario.connect(agent);
    scenario.settle();
    assert_eq!(scenario.agent(agent).status, Status::Pending);
    scenario.say(agent, SessionMessage::Active);
    assert_eq!(scenario.settle(), ["seen"]);
    assert_eq!(scenario.agent(agent).status, Status::Active);
}

#[test]
fn repeated_startup_keeps_its_connection() {
    for events_first in [false, true] {
        let mut scenario = Scenario::new();
        let agent = scenario.enroll();
        let sink = scenario.connect(agent);
        let first = scenario.take(UpdateKind::Open).unwrap();
        let startup = FirstMessage::Startup { version: None, at: scenario.control.index(), counter: None };
        scenario.begin_session(agent, startup);
        scenario.commit(first, events_first);
        let second = scenario.take(UpdateKind::Open).unwrap();
        scenario.commit(second, events_first);
        assert!(!is_closed(&sink), "events first: {events_first}");

        scenario.open_elsewhere(agent);
        assert!(is_closed(&sink), "the connection belongs to the second session");
    }
}

#[test]
fn keepalives_wait_for_the_interval_but_changes_do_not() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    scenario.keepalive(agent, Some("Wazuh v4.14.7"));
    assert_eq!(scenario.settle(), ["seen"]);
    assert_eq!(scenario.agent(agent).info.version, Some(ShortText::truncated("Wazuh v4.14.7")));
    scenario.pass(Millis::from_secs(1));
    scenario.keepalive(agent, None);
    scenario.keepalive(agent, None);
    assert!(scenario.settle().is_empty());
    let withheld = scenario.end_interval();
    assert_eq!((withheld, scenario.settle().len()), (vec![(agent, scenario.timestamp)], 0));
    assert_eq!(scenario.agent(agent).info.version, Some(ShortText::truncated("Wazuh v4.14.7")));
}

#[test]
fn shutdown_after_a_startup_is_reported_after_the_close() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    scenario.connect(agent);
    scenario.say(agent, SessionMessage::Shutdown);
    assert_eq!(scenario.settle(), ["open_sessions", "close_sessions"]);
    assert_eq!(scenario.agent(agent).status, Status::Disconnected);
}

#[test]
fn stale_startup_closes_only_its_own_connection() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    let before = scenario.control.index();
    let Change::OpenSessions(mut open) = elsewhere(agent, before) else { panic!("`elsewhere` opens a session") };
    open.sessions[0].counter = Some(MessageCounter::new(70));
    scenario.apply(Change::OpenSessions(open));
    let there = scenario.agent(agent).epoch;
    for (counter, at, is_taken) in [(60, before, false), (80, before, true)] {
        let sink = scenario.connect_with(
            agent,
            FirstMessage::Startup { version: None, at, counter: Some(MessageCounter::new(counter)) },
        );
        scenario.settle();
        assert_eq!((is_closed(&sink), scenario.agent(agent).epoch == there), (!is_taken, !is_taken), "{counter}");
    }
}

#[test]
fn session_on_another_node_closes_the_local_connection() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    scenario.open_elsewhere(agent);
    assert!(is_closed(&sink));
    scenario.say(agent, SessionMessage::Shutdown);
    scenario.settle();
    assert_eq!((scenario.agent(agent).owner, scenario.agent(agent).status), (Some(ELSEWHERE), Status::Active));
}

#[test]
fn a_session_superseded_before_its_outcome_arrived_is_noticed() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    let sink = scenario.connect(agent);
    let open = scenario.take(UpdateKind::Open).unwrap();
    let applied = scenario.apply_unseen(open.change.clone());
    scenario.manager.applied(&applied.events, &scenario.control);
    scenario.open_elsewhere(agent);
    assert!(!is_closed(&sink));
    scenario.manager.settled(open, applied.index, applied.outcome, &scenario.control);
    assert!(is_closed(&sink));
}

#[test]
fn closed_connection_gets_no_session() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    scenario.connect(agent);
    scenario.disconnect(agent);
    assert!(scenario.settle().is_empty());
    assert_eq!(scenario.agent(agent).status, Status::NeverConnected);
}

#[test]
fn sessions_resume_when_the_lease_is_renewed() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let old = scenario.agent(agent).epoch;
    scenario.pass(LEASE);
    assert_eq!((scenario.agent(agent).status, scenario.agent(agent).is_connected()), (Status::Pending, false));
    let batch = scenario.take(UpdateKind::Open).unwrap();
    let applied = scenario.apply_unseen(batch.change.clone());
    let next = scenario.manager.settled(batch, applied.index, applied.outcome, &scenario.control);
    assert_eq!(next, super::super::Next::Wait);
    scenario.renew(HERE);
    scenario.settle();
    let record = scenario.agent(agent);
    assert_eq!((record.status, record.epoch > old, is_closed(&sink)), (Status::Active, true, false));
}

#[test]
fn resumed_session_without_messages_stays_pending() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    let sink = scenario.connect(agent);
    scenario.settle();
    scenario.pass(LEASE);
    scenario.renew(HERE);
    assert_eq!(scenario.settle(), ["open_sessions"]);
    assert_eq!((scenario.agent(agent).status, is_closed(&sink)), (Status::Pending, false));
    scenario.say(agent, SessionMessage::Active);
    scenario.settle();
    assert_eq!(scenario.agent(agent).status, Status::Active);
}

#[test]
fn updates_during_lease_expiry_are_sent_after_the_resume() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.say(agent, SessionMessage::Shutdown);
    let late = scenario.take(UpdateKind::Close).unwrap();
    scenario.pass(LEASE);
    scenario.renew(HERE);
    scenario.commit(late, false);
    scenario.connect(agent);
    scenario.settle();
    assert_eq!(scenario.proof(agent, command), Some(Reason::ShutdownThenStartup));
}

#[test]
fn late_update_does_not_close_the_next_connection() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.say(agent, SessionMessage::Replied(command, 1));
    scenario.settle();
    scenario.keepalive(agent, Some("Wazuh v4.14.7"));
    let late = scenario.take(UpdateKind::Liveness).unwrap();
    scenario.open_elsewhere(agent);
    let sink = scenario.connect(agent);
    scenario.say(agent, STARTED);
    scenario.commit(late, false);
    scenario.settle();
    let record = scenario.agent(agent);
    assert_eq!((record.owner, record.status, is_closed(&sink)), (Some(HERE), Status::Active, false));
    assert_eq!(
        scenario.proof(agent, command),
        Some(Reason::Started),
        "messages on the closed connection are committed"
    );
}

#[test]
fn late_shutdown_does_not_close_the_next_connection() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.say(agent, SessionMessage::Shutdown);
    let sink = scenario.connect(agent);
    scenario.say(agent, STARTED);
    scenario.pass(LEASE);
    scenario.renew(HERE);
    assert_eq!(scenario.settle(), ["open_sessions", "close_sessions", "open_sessions"]);
    assert_eq!((scenario.agent(agent).status, is_closed(&sink)), (Status::Active, false));
    assert_eq!(scenario.proof(agent, command), Some(Reason::ShutdownThenStartup));
}

#[test]
fn updates_of_an_unopened_session_count_after_a_reconnect() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.disconnect(agent);
    scenario.connect(agent);
    scenario.say(agent, STARTED);
    scenario.disconnect(agent);
    let sink = scenario.connect(agent);
    scenario.settle();
    assert_eq!(scenario.proof(agent, command), Some(Reason::Started));
    assert!(!is_closed(&sink));
}

#[test]
fn evidence_survives_lease_expiry_and_a_reconnect() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.say(agent, SessionMessage::Replied(command, 1));
    let late = scenario.take(UpdateKind::Receipt).unwrap();
    scenario.connect(agent);
    scenario.pass(LEASE);
    scenario.renew(HERE);
    scenario.commit(late, false);
    scenario.settle();
    assert_eq!(scenario.stage(agent, command), Stage::Acknowledged);
}

#[test]
fn late_update_does_not_change_the_owner() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    scenario.say(agent, SessionMessage::Shutdown);
    let late = scenario.take(UpdateKind::Close).unwrap();
    scenario.open_elsewhere(agent);
    scenario.commit(late, false);
    scenario.settle();
    assert_eq!((scenario.agent(agent).owner, scenario.agent(agent).status), (Some(ELSEWHERE), Status::Active));
}

#[test]
fn idle_agent_is_disconnected_and_removed_locally() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    scenario.sweep(scenario.now);
    assert!(scenario.settle().is_empty());
    scenario.sweep(scenario.now + DISCONNECTION_TIME + Duration::from_secs(1));
    assert!(is_closed(&sink));
    assert_eq!(scenario.settle(), ["close_sessions"]);
    assert_eq!(scenario.agent(agent).status, Status::Disconnected);
    scenario.sweep(scenario.now + DISCONNECTION_TIME + Duration::from_secs(2));
    assert!(scenario.manager.agents.is_empty() && scenario.settle().is_empty());
}

#[test]
fn removed_agent_is_disconnected_at_once() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let agents = AgentSet::Only(vec![agent]);
    scenario.apply(Change::RemoveAgents(RemoveAgents {
        agents,
        statuses: None,
        older_than: Millis::new(0),
        idle: None,
    }));
    assert!(is_closed(&sink));
    let again = scenario.connect(agent);
    scenario.settle();
    assert!(is_closed(&again), "the session is refused");
}

#[test]
fn missed_events_are_reconciled_from_the_state() {
    let mut scenario = Scenario::new();
    let (restarted, sink) = scenario.connected();
    let (moved, gone) = scenario.connected();
    let issue = IssueCommand::new(CommandKind::Restart, Selector::Agents(vec![restarted]), None, Millis::from_secs(60));
    scenario.apply_unseen(Change::IssueCommand(issue));
    scenario.apply_unseen(elsewhere(moved, scenario.control.index()));
    scenario.manager.jumped(&scenario.control);
    assert!(is_closed(&gone));
    let batch = scenario.take(UpdateKind::Send).unwrap();
    let applied = scenario.apply_unseen(batch.change.clone());
    assert!(applied.events.iter().any(|event| matches!(event, Event::DeliverySent(_))));
    scenario.manager.jumped(&scenario.control);
    assert_eq!(sent(&sink).len(), 1, "the state contains the committed send permit");
    scenario.manager.settled(batch, applied.index, applied.outcome, &scenario.control);
    scenario.settle();
    assert_eq!(sent(&sink).len(), 1);
}

#[test]
fn uncommitted_updates_are_retried() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    scenario.connect(agent);
    for _ in 0..3 {
        let batch = scenario.take(UpdateKind::Open).unwrap();
        scenario.manager.failed(batch);
    }
    scenario.say(agent, SessionMessage::Active);
    assert_eq!(scenario.settle(), ["open_sessions"]);
    assert_eq!(scenario.agent(agent).status, Status::Active);
}

#[test]
fn idle_connection_gets_no_session_when_the_quorum_returns() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    let sink = scenario.connect(agent);
    let batch = scenario.take(UpdateKind::Open).unwrap();
    scenario.manager.failed(batch);
    scenario.now += Duration::from_secs(121);
    assert!(scenario.settle().is_empty());
    assert!(is_closed(&sink));
}

#[test]
fn oversized_batch_shrinks_until_it_is_accepted() {
    let mut scenario = Scenario::new();
    let agents: Vec<_> = (0..600).map(|_| scenario.connected().0).collect();
    let long = "x".repeat(1024);
    for agent in &agents {
        scenario.keepalive(*agent, Some(&long));
        let (labels, uname) = (Some(long.as_str().into()), Some(ShortText::truncated(&long)));
        let info = Some(Box::new(AgentInfo { labels, uname, ..AgentInfo::default() }));
        scenario.say(*agent, SessionMessage::Keepalive { at: scenario.timestamp, info });
    }
    let mut sizes = Vec::new();
    while let Some(batch) = scenario.take(UpdateKind::Liveness) {
        let size = batch.change.to_bytes().len();
        sizes.push(size);
        if size > 64 << 10 {
            scenario.manager.too_large(batch);
        } else {
            scenario.commit(batch, true);
        }
        assert!(sizes.len() < 100, "{sizes:?}");
    }
    assert!(sizes[0] > 900 << 10 && sizes[0] <= 1 << 20, "{sizes:?}");
    assert!(sizes.iter().filter(|size| **size > 64 << 10).count() <= 5, "{sizes:?}");
    assert!(agents.iter().all(|agent| scenario.agent(*agent).info.uname().is_some()));
}

#[test]
fn oversized_update_does_not_block_others() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    scenario.keepalive(agent, Some("Wazuh v4.14.7"));
    let batch = scenario.take(UpdateKind::Liveness).unwrap();
    scenario.manager.too_large(batch);
    scenario.say(agent, SessionMessage::Shutdown);
    assert_eq!(scenario.settle(), ["close_sessions"]);
}

#[test]
fn session_without_a_local_agent_ends_as_lost() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    scenario.connect(agent);
    let given_up = scenario.take(UpdateKind::Open).unwrap();
    scenario.apply_unseen(given_up.change.clone());
    scenario.manager.failed(given_up);
    scenario.disconnect(agent);
    assert!(scenario.settle().is_empty(), "the connection is closed");
    scenario.sweep(scenario.now);
    scenario.settle();
    assert!(scenario.agent(agent).has_lost_connection());
    scenario.sweep(scenario.now + DISCONNECTION_TIME + Duration::from_secs(1));
    assert_eq!(scenario.settle(), ["close_sessions"]);
    assert_eq!(scenario.agent(agent).session, None);
}

#[test]
fn changing_keepalives_wait_for_the_interval() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    for round in 0..2 {
        let mut entries = 0;
        for number in 0..100 {
            scenario.keepalive(agent, Some(&format!("Wazuh v4.{round}.{number}")));
            scenario.say(agent, SessionMessage::FilesRefused(ShortText::truncated(&number.to_string())));
            entries += scenario.settle().len();
        }
        assert!((1..=3).contains(&entries), "{entries} entries");
        scenario.end_interval();
        assert_eq!(scenario.settle(), ["seen"]);
        assert_eq!(scenario.agent(agent).info.version, Some(ShortText::truncated(&format!("Wazuh v4.{round}.99"))));
    }
}
