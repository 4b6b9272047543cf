//! Tests of sessions without a connection.

use proptest::prelude::*;

use super::*;
use crate::agent::AgentInfo;
use crate::base::{AgentSet, LogIndex, Millis, Selector, ShortText};
use crate::command::CommandKind;
use crate::enrollment::{ApproveEnrollment, EnrollAgents};
use crate::log::Change;
use crate::session::{CloseCause, SessionOutcome};
use crate::state_diff::ObjectChange;
use crate::testing::{Script, enrollment};

/// Returns a script with one node at the level of these sessions.
fn script() -> Script {
    let mut script = Script::new();
    script.node(1);
    script
}

/// Records a request one second later.
fn poll(script: &mut Script, agent: AgentId, kind: PollKind) -> Result<(), Refusal> {
    script.pass(1_000);
    script.poll(agent, kind)
}

fn status(script: &Script, agent: AgentId) -> (Status, StatusCode) {
    let agent = script.agent(agent);
    (agent.status, agent.status_code)
}

#[test]
fn an_agent_without_a_connection_belongs_to_no_node() {
    let mut script = script();
    let agent = script.enroll();
    for (kind, expected) in [
        (PollKind::Startup, (Status::Pending, StatusCode::None)),
        (PollKind::Notify, (Status::Active, StatusCode::None)),
        (PollKind::Startup, (Status::Pending, StatusCode::None)),
        (PollKind::Notify, (Status::Active, StatusCode::None)),
        (PollKind::Shutdown, (Status::Disconnected, StatusCode::Shutdown)),
        (PollKind::Startup, (Status::Pending, StatusCode::None)),
    ] {
        assert_eq!(poll(&mut script, agent, kind), Ok(()));
        assert_eq!(status(&script, agent), expected, "{kind:?}");
        let record = script.agent(agent);
        assert!(record.owner.is_none() && record.session.is_none() && record.polling.is_some(), "{record:?}");
    }
    assert_eq!(script.agent(agent).epoch.get(), 2, "the shutdown ended the first session");
    script.restart_node(1);
    assert!(script.agent(agent).is_polling(), "no lease ends the session");
}

#[test]
fn polling_session_changes_are_reported_to_clients() {
    let mut script = script();
    let agent = script.enroll();
    for (kind, expected) in [
        (PollKind::Notify, &[Some(1)][..]),
        (PollKind::Notify, &[]),
        (PollKind::Startup, &[]),
        (PollKind::Shutdown, &[None]),
        (PollKind::Startup, &[Some(2)]),
    ] {
        let before = script.control.clone();
        poll(&mut script, agent, kind).expect("it is new");
        let changed = script.control.diff_since(&before);
        let sessions: Vec<Option<u64>> = changed
            .iter()
            .filter_map(|changed| match changed {
                ObjectChange::Session(agent) => Some(agent.after.as_ref()?.open_epoch().map(|epoch| epoch.get())),
                _ => None,
            })
            .collect();
        assert_eq!(sessions, expected, "{kind:?}");
    }
}

#[test]
fn repeated_or_older_poll_changes_nothing() {
    let mut script = script();
    let agent = script.enroll();
    let at = script.control.clock();
    let request = |kind, after| Poll {
        agent,
        kind,
        at: at.plus(Millis::new(after)),
        read_at: LogIndex::default(),
        info: None,
        started_at: None,
    };
    script.pass(10_000);
    assert_eq!(script.polled(request(PollKind::Notify, 5_000)), Ok(()));
    for late in [request(PollKind::Shutdown, 4_000), request(PollKind::Notify, 5_000)] {
        assert_eq!(script.polled(late), Err(Refusal::StaleEpoch));
        assert_eq!(status(&script, agent), (Status::Active, StatusCode::None));
    }
    assert_eq!(script.polled(request(PollKind::Shutdown, 60_000)), Ok(()), "the clock of this node is fast");
    assert_eq!(script.agent(agent).last_keepalive, Some(script.control.clock()));
}

#[test]
fn polling_agent_disconnects_15_minutes_after_its_last_poll() {
    let mut script = script();
    let [agent, other] = [script.enroll(), script.enroll()];
    poll(&mut script, agent, PollKind::Notify).expect("it is new");
    poll(&mut script, other, PollKind::Notify).expect("it is new");
    script.keep_leases(600_000);
    poll(&mut script, agent, PollKind::Notify).expect("it is new");
    script.keep_leases(SILENT_AFTER.get() - 1);
    assert_eq!([agent, other].map(|agent| script.agent(agent).status), [Status::Active, Status::Disconnected]);
    script.keep_leases(1);
    assert_eq!(status(&script, agent), (Status::Disconnected, StatusCode::Silent));
    assert_eq!(script.control.next_poll_timeout(), None);
}

#[test]
fn agents_have_time_to_return_after_a_cluster_outage() {
    for (level, allowance) in [(FeatureLevel::V0_7, SILENT_AFTER), (FeatureLevel::NEWEST, RECONNECT_WITHIN)] {
        let mut script = Script::at_level(level);
        script.node(1);
        let agent = script.enroll();
        poll(&mut script, agent, PollKind::Notify).expect("it is new");
        script.pass(2 * SILENT_AFTER.get());
        assert_eq!(script.control.next_due(), None, "no node can receive a request");
        script.node(1);
        script.keep_leases(allowance.get() - 1);
        assert_eq!(status(&script, agent), (Status::Active, StatusCode::None));
        script.keep_leases(1);
        assert_eq!(status(&script, agent), (Status::Disconnected, StatusCode::Silent));
    }
}

#[test]
fn new_leases_do_not_keep_a_stopped_agent_active() {
    // The nodes restart one by one, or an overload lets all their leases expire.
    let interruptions: [fn(&mut Script); 2] = [
        |script| (1..=3).for_each(|node| script.restart_node(node)),
        |script| {
            script.pass(script.lease.get());
            (1..=3).for_each(|node| script.node(node));
        },
    ];
    for interrupt in interruptions {
        let mut script = Script::new();
        (1..=3).for_each(|node| script.node(node));
        let agent = script.enroll();
        poll(&mut script, agent, PollKind::Notify).expect("it is new");
        for _ in 0..5 {
            script.keep_leases(600_000);
            interrupt(&mut script);
        }
        let record = script.agent(agent);
        let silence = record.disconnected_at().zip(record.last_keepalive).map(|(end, last)| end.since(last).get());
        assert_eq!((record.status, silence.map(|millis| millis / 60_000)), (Status::Disconnected, Some(15)));
    }
}

#[test]
fn startup_of_an_upgraded_agent_replaces_its_v4_session() {
    let mut script = script();
    let (agent, epoch) = script.connected(1);
    assert_eq!(poll(&mut script, agent, PollKind::Notify), Err(Refusal::StaleEpoch), "another machine with its key");
    assert_eq!(poll(&mut script, agent, PollKind::Startup), Ok(()));
    let node = crate::testing::node(1);
    let ended = Event::SessionEnded { agent, node, epoch, cause: EndCause::Superseded };
    assert!(script.events.contains(&ended), "{:?}", script.events);
    assert_eq!(script.keepalive(agent, epoch), Err(Refusal::StaleEpoch));
    assert_eq!(script.close(agent, epoch, CloseCause::Silent), Err(Refusal::StaleEpoch));
    assert_eq!(poll(&mut script, agent, PollKind::Notify), Ok(()));
    assert_eq!(status(&script, agent), (Status::Active, StatusCode::None));
}

#[test]
fn late_startup_does_not_replace_a_polling_session() {
    let mut script = script();
    let agent = script.enroll();
    let late = script.open_under(agent, 1, 1);
    poll(&mut script, agent, PollKind::Notify).expect("it is new");
    let refused = Outcome::Sessions(vec![SessionOutcome::Refused(Refusal::StaleEpoch)]);
    assert_eq!(script.apply(late), refused);
    assert!(script.agent(agent).is_polling());
    let epoch = script.connect(agent, 1);
    let record = script.agent(agent);
    assert!(record.holds(epoch) && record.polling.is_none(), "{record:?}");
}

#[test]
fn poll_with_a_previous_key_opens_no_session() {
    let mut script = script();
    let agent = script.enroll();
    poll(&mut script, agent, PollKind::Notify).expect("it is new");
    let valid_for = Millis::from_secs(3_600);
    let approve = ApproveEnrollment { agents: AgentSet::Only(vec![agent]), valid_for, from: None };
    script.apply(Change::ApproveEnrollment(approve));
    script.pass(60_000); // until then, the key is in use
    let before = script.control.index();
    script.apply(Change::EnrollAgents(EnrollAgents { enrollments: vec![enrollment("agent-1")] }));
    assert!(script.agent(agent).awaits_new_key() && !script.agent(agent).is_connected());
    script.pass(1_000);
    let at = script.control.clock();
    let request = |read_at| Poll { agent, kind: PollKind::Notify, at, read_at, info: None, started_at: None };
    assert_eq!(script.polled(request(before)), Err(Refusal::StaleEpoch));
    let index = script.control.index();
    assert_eq!(script.polled(request(index)), Ok(()));
    assert!(!script.agent(agent).awaits_new_key());
}

#[test]
fn agent_info_is_stored_with_the_poll() {
    let mut script = script();
    let agent = script.enroll();
    let version = Some(ShortText::truncated("Wazuh v5.0.0"));
    let info = Some(AgentInfo { version: version.clone(), ..AgentInfo::default() });
    let (at, read_at) = (script.control.clock(), script.control.index());
    script.polled(Poll { agent, kind: PollKind::Notify, at, read_at, info, started_at: None }).expect("it is new");
    assert_eq!(script.agent(agent).info.version, version);
}

#[test]
fn an_agent_without_a_connection_can_get_every_command() {
    let mut script = script();
    let agent = script.enroll();
    poll(&mut script, agent, PollKind::Notify).expect("it is new");
    for kind in [CommandKind::Restart, CommandKind::Reconnect] {
        let issued = script.issue(kind, Selector::Agents(vec![agent])).expect("it names agents");
        assert_eq!(issued.targets, [agent], "{kind:?}");
    }
    assert_eq!(script.respond("!block-ip", Selector::Agents(vec![agent])).targets, [agent]);
}

proptest! {
    /// The nodes report late, so the log has the requests in any order.
    #[test]
    fn newest_poll_wins_in_any_order(
        requests in proptest::collection::vec((0..3_usize, 1..50_u64), 1..6)
            .prop_map(|requests| requests.into_iter().map(|(kind, at)| (at, kind)).collect::<std::collections::BTreeMap<_, _>>())
            .prop_flat_map(|requests| Just(requests.into_iter().collect::<Vec<_>>()).prop_shuffle()),
    ) {
        let kinds = [PollKind::Startup, PollKind::Notify, PollKind::Shutdown];
        let statuses = [Status::Pending, Status::Active, Status::Disconnected];
        let mut script = script();
        let agent = script.enroll();
        let (began, read_at) = (script.control.clock(), script.control.index());
        script.pass(100);
        for (at, kind) in &requests {
            let at = began.plus(Millis::new(*at));
            _ = script.polled(Poll { agent, kind: kinds[*kind], at, read_at, info: None, started_at: None });
        }
        let (at, kind) = requests.iter().max().expect("there is at least one request");
        let record = script.agent(agent);
        prop_assert_eq!(record.status, statuses[*kind]);
        prop_assert_eq!(record.last_keepalive, Some(began.plus(Millis::new(*at))));
    }
}
