//! Tests of sessions: how they open, resume and end, and which messages count for them.

use super::*;

#[test]
fn agents_that_connect_at_the_same_moment_travel_in_one_change() {
    let mut story = Story::new();
    let agents: Vec<_> = (0..50).map(|_| story.enroll()).collect();
    for agent in &agents {
        story.connect(*agent);
        story.say(*agent, SessionMessage::Spoke);
    }
    assert_eq!(story.settle(), ["open_sessions"]);
    assert!(agents.iter().all(|agent| story.agent(*agent).status == Status::Active));
}

#[test]
fn the_first_message_after_the_session_opened_is_stated_at_once() {
    let mut story = Story::new();
    let agent = story.enroll();
    story.connect(agent);
    story.settle();
    assert_eq!(story.agent(agent).status, Status::Pending);
    story.say(agent, SessionMessage::Spoke);
    assert_eq!(story.settle(), ["seen"]);
    assert_eq!(story.agent(agent).status, Status::Active);
}

#[test]
fn keepalives_wait_for_their_interval_and_news_do_not() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    story.keepalive(agent, Some("Wazuh v4.14.7"));
    assert_eq!(story.settle(), ["seen"]);
    assert_eq!(story.agent(agent).report.version, Some(ShortText::truncated("Wazuh v4.14.7")));
    story.pass(Millis::from_secs(1));
    story.keepalive(agent, None);
    story.keepalive(agent, None);
    assert!(story.settle().is_empty());
    story.manager.end_interval();
    assert_eq!(story.settle(), ["seen"]);
    assert_eq!(story.agent(agent).last_keepalive, Some(story.timestamp));
    assert_eq!(story.agent(agent).report.version, Some(ShortText::truncated("Wazuh v4.14.7")));
}

#[test]
fn a_shutdown_right_after_a_startup_is_told_although_the_connection_is_gone() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    story.connect(agent);
    story.say(agent, SessionMessage::Shutdown);
    assert_eq!(story.settle(), ["open_sessions", "close_sessions"]);
    assert_eq!(story.agent(agent).status, Status::Disconnected);
}

#[test]
fn a_startup_that_a_paused_node_reads_late_closes_its_connection_and_no_other() {
    let mut story = Story::new();
    story.apply(Change::RaiseLevel(FeatureLevel::WAZUH_COMPATIBILITY));
    let agent = story.enroll();
    let before = story.control.index();
    let Change::OpenSessions(mut open) = elsewhere(agent, before) else { panic!("`elsewhere` opens a session") };
    open.sessions[0].counter = Some(MessageCounter::new(70));
    story.apply(Change::OpenSessions(open));
    let there = story.agent(agent).epoch;
    for (counter, at, is_taken) in [(60, before, false), (80, before, true)] {
        let sink = story
            .connect_with(agent, Beginning::Startup { version: None, at, counter: Some(MessageCounter::new(counter)) });
        story.settle();
        assert_eq!((is_closed(&sink), story.agent(agent).epoch == there), (!is_taken, !is_taken), "{counter}");
    }
}

#[test]
fn an_agent_that_is_elsewhere_loses_its_connection_here() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    story.open_elsewhere(agent);
    assert!(is_closed(&sink));
    story.say(agent, SessionMessage::Shutdown);
    story.settle();
    assert_eq!((story.agent(agent).owner, story.agent(agent).status), (Some(ELSEWHERE), Status::Active));
}

#[test]
fn a_session_superseded_before_its_outcome_arrived_is_noticed() {
    let mut story = Story::new();
    let agent = story.enroll();
    let sink = story.connect(agent);
    let open = story.take(UpdateKind::Open).unwrap();
    let applied = story.apply_unseen(open.change.clone());
    story.manager.applied(&applied.events, &story.control);
    story.open_elsewhere(agent);
    assert!(!is_closed(&sink));
    story.manager.settled(open, applied.index, applied.outcome, &story.control);
    assert!(is_closed(&sink));
}

#[test]
fn no_session_is_opened_for_a_connection_that_is_gone() {
    let mut story = Story::new();
    let agent = story.enroll();
    story.connect(agent);
    story.disconnect(agent);
    assert!(story.settle().is_empty());
    assert_eq!(story.agent(agent).status, Status::NeverConnected);
}

#[test]
fn sessions_that_ended_with_the_lease_are_resumed_when_there_is_one() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let old = story.agent(agent).epoch;
    story.pass(LEASE);
    assert_eq!(story.agent(agent).status, Status::Disconnected);
    let batch = story.take(UpdateKind::Open).unwrap();
    let applied = story.apply_unseen(batch.change.clone());
    let next = story.manager.settled(batch, applied.index, applied.outcome, &story.control);
    assert_eq!(next, super::super::Next::Wait);
    story.renew(HERE);
    story.settle();
    let record = story.agent(agent);
    assert_eq!((record.status, record.epoch > old, is_closed(&sink)), (Status::Active, true, false));
}

#[test]
fn a_resumed_session_in_which_nothing_was_heard_stays_pending() {
    let mut story = Story::new();
    let agent = story.enroll();
    let sink = story.connect(agent);
    story.settle();
    story.pass(LEASE);
    story.renew(HERE);
    assert_eq!(story.settle(), ["open_sessions"]);
    assert_eq!((story.agent(agent).status, is_closed(&sink)), (Status::Pending, false));
    story.say(agent, SessionMessage::Spoke);
    story.settle();
    assert_eq!(story.agent(agent).status, Status::Active);
}

#[test]
fn what_was_heard_while_the_lease_lapsed_is_stated_after_the_resumption() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = story.restart(agent);
    story.say(agent, SessionMessage::Shutdown);
    let late = story.take(UpdateKind::Close).unwrap();
    story.pass(LEASE);
    story.renew(HERE);
    story.commit(late, false);
    story.connect(agent);
    story.settle();
    assert_eq!(story.proof(agent, command), Some(Reason::ShutdownThenStartup));
}

#[test]
fn a_late_statement_of_the_session_before_does_not_cut_the_connection_that_came_after() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = story.restart(agent);
    story.say(agent, SessionMessage::Answered(command, 1));
    story.settle();
    story.keepalive(agent, Some("Wazuh v4.14.7"));
    let late = story.take(UpdateKind::Liveness).unwrap();
    story.open_elsewhere(agent);
    let sink = story.connect(agent);
    story.say(agent, SessionMessage::Started);
    story.commit(late, false);
    story.settle();
    let record = story.agent(agent);
    assert_eq!((record.owner, record.status, is_closed(&sink)), (Some(HERE), Status::Active, false));
    assert_eq!(story.proof(agent, command), Some(Reason::Started), "messages on the closed connection are committed");
}

#[test]
fn a_shutdown_stated_late_does_not_cut_the_connection_that_came_after() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = story.restart(agent);
    story.say(agent, SessionMessage::Shutdown);
    let sink = story.connect(agent);
    story.say(agent, SessionMessage::Started);
    story.pass(LEASE);
    story.renew(HERE);
    assert_eq!(story.settle(), ["open_sessions", "close_sessions", "open_sessions"]);
    assert_eq!((story.agent(agent).status, is_closed(&sink)), (Status::Active, false));
    assert_eq!(story.proof(agent, command), Some(Reason::ShutdownThenStartup));
}

#[test]
fn what_was_said_on_a_connection_that_broke_before_its_session_was_opened_counts_once_the_agent_is_back() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = story.restart(agent);
    story.disconnect(agent);
    story.connect(agent);
    story.say(agent, SessionMessage::Started);
    story.disconnect(agent);
    let sink = story.connect(agent);
    story.settle();
    assert_eq!(story.proof(agent, command), Some(Reason::Started));
    assert!(!is_closed(&sink));
}

#[test]
fn evidence_from_before_the_lease_lapsed_is_stated_although_the_agent_has_come_back_since() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = story.restart(agent);
    story.say(agent, SessionMessage::Answered(command, 1));
    let late = story.take(UpdateKind::Receipt).unwrap();
    story.connect(agent);
    story.pass(LEASE);
    story.renew(HERE);
    story.commit(late, false);
    story.settle();
    assert_eq!(story.stage(agent, command), Stage::Acknowledged);
}

#[test]
fn a_late_statement_does_not_take_an_agent_from_where_it_is() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    story.say(agent, SessionMessage::Shutdown);
    let late = story.take(UpdateKind::Close).unwrap();
    story.open_elsewhere(agent);
    story.commit(late, false);
    story.settle();
    assert_eq!((story.agent(agent).owner, story.agent(agent).status), (Some(ELSEWHERE), Status::Active));
}

#[test]
fn an_agent_not_heard_of_is_disconnected_and_forgotten() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    story.sweep(story.now);
    assert!(story.settle().is_empty());
    story.sweep(story.now + DISCONNECTION_TIME + Duration::from_secs(1));
    assert!(is_closed(&sink));
    assert_eq!(story.settle(), ["close_sessions"]);
    assert_eq!(story.agent(agent).status, Status::Disconnected);
    story.sweep(story.now + DISCONNECTION_TIME + Duration::from_secs(2));
    assert!(story.manager.agents.is_empty() && story.settle().is_empty());
}

#[test]
fn a_removed_agent_is_cut_off_at_once() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let agents = AgentSet::Only(vec![agent]);
    story.apply(Change::RemoveAgents(RemoveAgents { agents, statuses: None, older_than: Millis::new(0) }));
    assert!(is_closed(&sink));
    let again = story.connect(agent);
    story.settle();
    assert!(is_closed(&again), "the session is refused");
}

#[test]
fn missed_events_are_made_up_for_by_the_state() {
    let mut story = Story::new();
    let (restarted, sink) = story.connected();
    let (moved, gone) = story.connected();
    let issue = IssueCommand::new(CommandKind::Restart, Selector::Agents(vec![restarted]), None, Millis::from_secs(60));
    story.apply_unseen(Change::IssueCommand(issue));
    story.apply_unseen(elsewhere(moved, story.control.index()));
    story.manager.jumped(&story.control);
    assert!(is_closed(&gone));
    let batch = story.take(UpdateKind::Send).unwrap();
    let applied = story.apply_unseen(batch.change.clone());
    assert!(applied.events.iter().any(|event| matches!(event, Event::DeliverySent(_))));
    story.manager.jumped(&story.control);
    assert_eq!(sent(&sink).len(), 1, "the state contains the committed send permit");
    story.manager.settled(batch, applied.index, applied.outcome, &story.control);
    story.settle();
    assert_eq!(sent(&sink).len(), 1);
}

#[test]
fn statements_that_could_not_be_committed_are_taken_again() {
    let mut story = Story::new();
    let agent = story.enroll();
    story.connect(agent);
    for _ in 0..3 {
        let batch = story.take(UpdateKind::Open).unwrap();
        story.manager.failed(batch);
    }
    story.say(agent, SessionMessage::Spoke);
    assert_eq!(story.settle(), ["open_sessions"]);
    assert_eq!(story.agent(agent).status, Status::Active);
}

#[test]
fn a_connection_long_unheard_of_is_not_opened_when_the_quorum_returns() {
    let mut story = Story::new();
    let agent = story.enroll();
    let sink = story.connect(agent);
    let batch = story.take(UpdateKind::Open).unwrap();
    story.manager.failed(batch);
    story.now += Duration::from_secs(121);
    assert!(story.settle().is_empty());
    assert!(is_closed(&sink));
}

#[test]
fn a_batch_is_bounded_in_bytes_and_grows_smaller_until_the_cluster_takes_it() {
    let mut story = Story::new();
    let agents: Vec<_> = (0..600).map(|_| story.connected().0).collect();
    let long = "x".repeat(1024);
    for agent in &agents {
        story.keepalive(*agent, Some(&long));
        let [labels, uname] = [Some(ShortText::truncated(&long)), Some(ShortText::truncated(&long))];
        let report = Some(Box::new(AgentInfo { labels, uname, ..AgentInfo::default() }));
        story.say(*agent, SessionMessage::Keepalive { at: story.timestamp, report });
    }
    let mut sizes = Vec::new();
    while let Some(batch) = story.take(UpdateKind::Liveness) {
        let size = batch.change.to_bytes().len();
        sizes.push(size);
        if size > 64 << 10 {
            story.manager.too_large(batch);
        } else {
            story.commit(batch, true);
        }
        assert!(sizes.len() < 100, "{sizes:?}");
    }
    assert!(sizes[0] > 900 << 10 && sizes[0] <= 1 << 20, "{sizes:?}");
    assert!(sizes.iter().filter(|size| **size > 64 << 10).count() <= 5, "{sizes:?}");
    assert!(agents.iter().all(|agent| story.agent(*agent).report.uname.is_some()));
}

#[test]
fn a_statement_that_the_cluster_never_takes_keeps_no_other_waiting() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    story.keepalive(agent, Some("Wazuh v4.14.7"));
    let batch = story.take(UpdateKind::Liveness).unwrap();
    story.manager.too_large(batch);
    story.say(agent, SessionMessage::Shutdown);
    assert_eq!(story.settle(), ["close_sessions"]);
}

#[test]
fn a_session_that_nobody_here_knows_ends_like_one_that_lost_its_connection() {
    let mut story = Story::new();
    let agent = story.enroll();
    story.connect(agent);
    let given_up = story.take(UpdateKind::Open).unwrap();
    story.apply_unseen(given_up.change.clone());
    story.manager.failed(given_up);
    story.disconnect(agent);
    assert!(story.settle().is_empty(), "the connection is closed");
    story.sweep(story.now);
    assert!(story.agent(agent).session.is_some());
    story.sweep(story.now + DISCONNECTION_TIME + Duration::from_secs(1));
    assert_eq!(story.settle(), ["close_sessions"]);
    assert_eq!(story.agent(agent).session, None);
}

#[test]
fn changing_keepalives_wait_for_the_interval() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    for round in 0..2 {
        let mut entries = 0;
        for number in 0..100 {
            story.keepalive(agent, Some(&format!("Wazuh v4.{round}.{number}")));
            story.say(agent, SessionMessage::FilesRefused(ShortText::truncated(&number.to_string())));
            entries += story.settle().len();
        }
        assert!((1..=3).contains(&entries), "{entries} entries");
        story.manager.end_interval();
        assert_eq!(story.settle(), ["seen"]);
        assert_eq!(story.agent(agent).report.version, Some(ShortText::truncated(&format!("Wazuh v4.{round}.99"))));
    }
}
