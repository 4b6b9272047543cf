use super::*;
use crate::agent::AgentInfo;
use crate::agent::{PerAgent, RECONNECT_WITHIN, RETURN_WITHIN, RefusedAgent};
use crate::base::{LogIndex, MessageCounter, ShortText, Timestamp};
use crate::cluster::DrainNode;
use crate::log::Change;
use crate::testing::{Script, node};

fn info(version: Option<&str>) -> AgentInfo {
    AgentInfo { version: version.map(ShortText::truncated), ..AgentInfo::default() }
}

fn send_keepalive(script: &mut Script, agent: AgentId, epoch: Epoch, info: AgentInfo) {
    let keepalive_at = Some(script.control.clock());
    let liveness = LivenessUpdate { agent, epoch, keepalive_at, info: Some(info), withholds: None };
    assert_eq!(script.record_liveness(liveness), Ok(()));
}

#[test]
fn an_agent_is_active_from_its_first_message_after_the_ack() {
    let mut script = Script::new();
    script.node(1);
    let agent = script.enroll();
    let epoch = script.opened(agent, 1);
    assert_eq!(script.agent(agent).status, Status::Pending);
    let liveness = LivenessUpdate { agent, epoch, keepalive_at: None, info: None, withholds: None };
    assert_eq!(script.record_liveness(liveness), Ok(()));
    assert_eq!(script.agent(agent).status, Status::Active);
    assert_eq!(script.agent(agent).info.version, None);
}

#[test]
fn refused_startup_records_its_reason_and_keeps_the_session() {
    let mut script = Script::new();
    script.node(1);
    let agent = script.enroll();
    let refuse = |script: &mut Script, code| {
        let refused = Some(vec![RefusedStartup { agent, code, conflict_address: None }]);
        script.apply(Change::RecordLiveness(RecordLiveness { updates: Vec::new(), refused }));
        let record = script.agent(agent);
        (record.status, record.status_code)
    };
    for code in [StatusCode::TooNew, StatusCode::NoVersion] {
        assert_eq!(refuse(&mut script, code), (Status::NeverConnected, code));
    }
    assert_eq!(
        refuse(&mut script, StatusCode::Shutdown).1,
        StatusCode::NoVersion,
        "this code is no reason for a refused startup"
    );
    script.opened(agent, 1);
    assert_eq!(refuse(&mut script, StatusCode::TooNew), (Status::Pending, StatusCode::None));
}

#[test]
fn key_conflict_is_recorded_until_it_expires() {
    let mut script = Script::new();
    script.node(1);
    let (agent, epoch) = script.connected(1);
    let refuse = |script: &mut Script, conflict_address: &str| {
        let conflict_address = Some(ShortText::truncated(conflict_address));
        let refused = Some(vec![RefusedStartup { agent, code: StatusCode::None, conflict_address }]);
        script.apply(Change::RecordLiveness(RecordLiveness { updates: Vec::new(), refused }));
        let record = script.agent(agent);
        assert_eq!((record.epoch, record.status, record.revision), (epoch, Status::Active, script.control.index()));
        record.key_conflict.clone().expect("the conflict was reported")
    };
    let first = refuse(&mut script, "10.0.0.2:1");
    script.keep_leases(599_000);
    let second = refuse(&mut script, "10.0.0.2:2");
    assert_eq!((second.since, second.peer.as_str()), (first.since, "10.0.0.2:2"));
    script.keepalive(agent, epoch).expect("the session is open");
    assert!(script.agent(agent).key_conflict.is_some());
    script.keep_leases(600_000);
    script.keepalive(agent, epoch).expect("the session is open");
    assert_eq!(script.agent(agent).key_conflict, None);
    assert!(refuse(&mut script, "10.0.0.2:3").since > second.last_at, "a new conflict begins");
}

#[test]
fn highest_startup_number_never_decreases() {
    let mut script = Script::new();
    script.node(1);
    let agent = script.enroll();
    assert_eq!(script.agent(agent).counter, None);
    for (counter, kept) in [(Some(70), 70), (Some(3), 70), (None, 70), (Some(71), 71)] {
        let Change::OpenSessions(mut open) = script.open_under(agent, 1, script.generation(1).get()) else {
            unreachable!("`open_under` returns this variant")
        };
        open.sessions[0].counter = counter.map(MessageCounter::new);
        script.apply(Change::OpenSessions(open));
        assert_eq!(script.agent(agent).counter, Some(MessageCounter::new(kept)));
    }
}

#[test]
fn older_startup_does_not_replace_the_session() {
    let mut script = Script::at_level(FeatureLevel::FIRST);
    script.node(1);
    script.node(2);
    let agent = script.enroll();
    let open = |script: &mut Script, node: u64, counter: Option<u64>, startup_at: LogIndex| {
        let Change::OpenSessions(mut open) = script.open_under(agent, node, script.generation(node).get()) else {
            unreachable!("`open_under` returns this variant")
        };
        (open.sessions[0].counter, open.sessions[0].startup_at) = (counter.map(MessageCounter::new), Some(startup_at));
        match script.apply(Change::OpenSessions(open)) {
            Outcome::Sessions(results) => results[0].clone(),
            other => panic!("{other:?}"),
        }
    };
    let moved = |script: &mut Script| {
        let before = script.control.index();
        let next = script.agent(agent).counter.map_or(0, MessageCounter::get) + 10;
        assert!(matches!(open(script, 2, Some(next), before), SessionOutcome::Opened(_)));
        before
    };
    let old = moved(&mut script);
    assert!(
        matches!(open(&mut script, 1, Some(5), old), SessionOutcome::Opened(_)),
        "below the level, the last request wins"
    );
    script.upgrade(FeatureLevel::NEWEST);
    let old = moved(&mut script);
    let before = script.agent(agent);
    assert_eq!(open(&mut script, 1, Some(15), old), SessionOutcome::Refused(Refusal::StaleEpoch));
    assert_eq!(script.agent(agent), before);
    script.close(agent, before.epoch, CloseCause::Shutdown).expect("the session is open");
    assert_eq!(open(&mut script, 1, Some(15), old), SessionOutcome::Refused(Refusal::StaleEpoch));
    // The agent proved its key to a node that knows its newest session, so its counters were reset.
    let now = script.control.index();
    assert!(matches!(open(&mut script, 1, Some(15), now), SessionOutcome::Opened(_)));
    let old = moved(&mut script);
    assert!(matches!(open(&mut script, 1, None, old), SessionOutcome::Opened(_)), "the startup has no number");
}

#[test]
fn late_update_of_the_previous_owner_changes_nothing() {
    let mut script = Script::new();
    script.node(1);
    script.node(2);
    let (agent, old) = script.connected(1);
    let new = script.connect(agent, 2);
    let before = script.agent(agent);
    for cause in [CloseCause::Shutdown, CloseCause::Silent, CloseCause::ConnectionLost] {
        let close = CloseSession { agent, epoch: old, cause, keepalive_at: None };
        let outcome = script.apply(Change::CloseSessions(CloseSessions { closes: vec![close] }));
        let refusal = Refusal::StaleEpoch;
        let expected = PerAgent { refused: vec![RefusedAgent { agent, refusal }], ..PerAgent::default() };
        assert_eq!(outcome, Outcome::Agents(expected));
    }
    assert_eq!(script.keepalive(agent, old), Err(Refusal::StaleEpoch));
    let after = script.agent(agent);
    assert_eq!((after.status, after.owner, after.epoch), (Status::Active, Some(node(2)), new));
    assert_eq!(after.revision, before.revision);
}

#[test]
fn stale_update_does_not_affect_its_batch() {
    let mut script = Script::new();
    script.node(1);
    let (moved, old) = script.connected(1);
    script.connect(moved, 1);
    let fresh = script.enroll();
    let epoch = script.opened(fresh, 1);
    let updates = [(moved, old), (fresh, epoch)]
        .map(|(agent, epoch)| LivenessUpdate { agent, epoch, keepalive_at: None, info: None, withholds: None })
        .to_vec();
    script.apply(Change::RecordLiveness(RecordLiveness { updates, refused: None }));
    assert_eq!(script.agent(fresh).status, Status::Active);
}

#[test]
fn agent_info_without_a_version_keeps_the_known_one() {
    let mut script = Script::new();
    script.node(1);
    let (agent, epoch) = script.connected(1);
    send_keepalive(&mut script, agent, epoch, info(Some("Wazuh v4.14.7")));
    send_keepalive(&mut script, agent, epoch, info(None));
    assert_eq!(script.agent(agent).info.version, Some(ShortText::truncated("Wazuh v4.14.7")));
}

#[test]
fn a_session_is_resumed_only_if_there_was_no_other_since() {
    let mut script = Script::new();
    script.node(1);
    script.node(2);
    let (stayed, first) = script.connected(1);
    let (moved, old) = script.connected(1);
    script.pass(script.lease.get());
    script.node(1);
    script.node(2);
    let new = script.connect(moved, 2);
    assert_eq!(script.resume(moved, 1, old), SessionOutcome::Refused(Refusal::StaleEpoch));
    assert_eq!(script.resume(stayed, 1, first), SessionOutcome::Opened(first.next()));
    assert_eq!(script.agent(stayed).status, Status::Active);
    assert_eq!((script.agent(moved).owner, script.agent(moved).epoch), (Some(node(2)), new));
}

#[test]
fn session_that_ended_with_a_shutdown_is_not_resumed() {
    let mut script = Script::new();
    script.node(1);
    let (agent, epoch) = script.connected(1);
    script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");
    assert_eq!(script.resume(agent, 1, epoch), SessionOutcome::Refused(Refusal::StaleEpoch));
}

fn reasons(agent: &Agent) -> Vec<(Status, Option<StatusCode>)> {
    agent.history.iter().map(|transition| (transition.status, transition.reason)).collect()
}

#[test]
fn the_history_has_the_reason_why_an_agent_is_disconnected() {
    let mut script = Script::at_level(FeatureLevel::FIRST);
    script.node(1);
    let (agent, epoch) = script.connected(1);
    script.close(agent, epoch, CloseCause::Silent).expect("the session is open");
    script.upgrade(FeatureLevel::NEWEST);
    let epoch = script.connect(agent, 1);
    script.close(agent, epoch, CloseCause::ConnectionLost).expect("the session is open");
    let record = script.agent(agent);
    assert_eq!((record.status, record.status_code), (Status::Disconnected, StatusCode::ConnectionLost));
    assert_eq!(record.disconnected_at(), Some(script.control.clock()));
    let connected = [(Status::Pending, None), (Status::Active, None)];
    let before = (Status::Disconnected, None); // earlier versions cannot store the reason
    let after = (Status::Disconnected, Some(StatusCode::ConnectionLost));
    assert_eq!(reasons(&record), [&connected[..], &[before], &connected, &[after]].concat());
}

#[test]
fn agents_of_a_lost_node_are_pending_until_a_timeout() {
    let mut script = Script::new();
    script.node(1);
    script.node(2);
    let [(returns, _), (is_gone, _), (is_removed, _)] = [1; 3].map(|node| script.connected(node));
    let silent = script.enroll();
    script.opened(silent, 1);
    script.restart_node(1);
    for agent in [returns, is_gone, is_removed, silent] {
        let record = script.agent(agent);
        assert_eq!((record.status, record.status_code), (Status::Pending, StatusCode::NodeLost));
        assert_eq!((record.session.is_some(), record.disconnected_at()), (false, None));
    }
    let restored = script.control.restored();
    assert_eq!(restored.agents().first_missing(), script.control.agents().first_missing());

    script.connect(returns, 2);
    script.remove(is_removed);
    script.keep_leases(RETURN_WITHIN.get() - 1);
    let statuses = |script: &Script| [returns, is_gone, silent].map(|agent| script.agent(agent).status);
    assert_eq!(statuses(&script), [Status::Active, Status::Pending, Status::Pending]);
    script.pass(1);
    assert_eq!(statuses(&script), [Status::Active, Status::Disconnected, Status::Disconnected]);
    let gone = |agent| Event::AgentGone { agent, reporter: NodeId::new(2), has_stopped: false };
    assert_eq!(script.events, [is_gone, silent].map(gone), "the node with an agent reports them");
    assert_eq!(script.control.agents().first_missing(), None);
    let is_disconnected =
        |agent| reasons(&script.agent(agent)).iter().any(|(status, _)| *status == Status::Disconnected);
    assert_eq!([returns, is_gone].map(is_disconnected), [false, true]);
    assert_eq!(script.agent(is_gone).status_code, StatusCode::NodeLost);
}

#[test]
fn closed_connection_is_recorded_until_the_next_session() {
    let mut script = Script::new();
    script.node(1);
    let (agent, epoch) = script.connected(1);
    let state = |control: &Control| {
        let record = control.agents().get(agent).expect("enrolled above");
        (record.status, record.has_lost_connection(), control.agents().connection_count(node(1)))
    };
    script.close(agent, epoch, CloseCause::ConnectionClosed).expect("the session is open");
    assert_eq!([&script.control, &script.control.restored()].map(state), [(Status::Active, true, 0); 2]);
    script.connect(agent, 1);
    assert_eq!(script.close(agent, epoch, CloseCause::ConnectionClosed), Err(Refusal::StaleEpoch));
    assert_eq!(state(&script.control), (Status::Active, false, 1));
}

#[test]
fn agent_that_was_lost_before_its_node_keeps_that_reason() {
    let mut script = Script::new();
    [1, 2].into_iter().for_each(|number| script.node(number));
    let (agent, epoch) = script.connected(1);
    script.close(agent, epoch, CloseCause::ConnectionClosed).expect("the session is open");
    script.restart_node(1);
    assert_eq!(script.control.returning_agents(), 0, "maintenance does not wait for it");
    script.keep_leases(RECONNECT_WITHIN.get() - 1);
    assert_eq!(script.agent(agent).status, Status::Pending);
    script.pass(1);
    let ends = [Status::Pending, Status::Disconnected].map(|status| (status, Some(StatusCode::ConnectionLost)));
    assert!(reasons(&script.agent(agent)).ends_with(&ends), "{:?}", script.agent(agent).history);
    assert_eq!(script.agent(agent).status_code, StatusCode::ConnectionLost);
}

#[test]
fn agent_that_leaves_a_draining_node_is_expected_elsewhere() {
    let mut script = Script::new();
    [1, 2].into_iter().for_each(|number| script.node(number));
    let (agent, epoch) = script.connected(1);
    script.apply(Change::DrainNode(DrainNode { node: node(1), drains: true }));
    script.close(agent, epoch, CloseCause::ConnectionClosed).expect("the session is open");
    assert_eq!(script.control.agents().connection_count(node(1)), 1, "the drain waits for it");
    script.close(agent, epoch, CloseCause::Drained).expect("the session is open");
    assert_eq!(reasons(&script.agent(agent)).last(), Some(&(Status::Pending, Some(StatusCode::NodeLost))));
    assert!(script.control.node(node(1)).is_some_and(|node| node.lease_until.is_some()));
}

#[test]
fn the_history_of_an_agent_is_bounded() {
    let mut script = Script::new();
    script.node(1);
    script.node(2);
    let agent = script.enroll();
    for turn in 0..20 {
        script.connect(agent, 1 + turn % 2);
    }
    let history: Vec<_> = script.agent(agent).history.iter().collect();
    assert_eq!(history.len(), crate::agent::History::LIMIT);
    assert!(history.is_sorted_by_key(|transition| transition.index));
    assert_eq!(history.last().expect("the history is full").owner, Some(node(2)));
}

#[test]
fn late_keepalive_does_not_decrease_last_seen() {
    let mut script = Script::new();
    script.node(1);
    let (agent, epoch) = script.connected(1);
    let before = script.agent(agent).last_keepalive;
    let late =
        LivenessUpdate { agent, epoch, keepalive_at: Some(Timestamp::from_millis(1)), info: None, withholds: None };
    assert_eq!(script.record_liveness(late), Ok(()));
    assert_eq!(script.agent(agent).last_keepalive, before);
}
