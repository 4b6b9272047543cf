//! Tests of agents whose connection closes.

use muster_control::{DrainNode, PackageFile, Shared, StatusCode, Upgrade};

use super::*;
use crate::v4::session::package_transfer::TransferResult;

/// More than the time that a test takes. It passes between the events too.
const MARGIN: Duration = Duration::from_secs(30);

#[test]
fn lost_agents_are_disconnected_in_one_batch() {
    let mut scenario = Scenario::new();
    let agents: Vec<_> = (0..50).map(|_| scenario.connected().0).collect();
    agents.iter().for_each(|agent| scenario.disconnect(*agent));
    let [returned, moved] = [agents[0], agents[1]];
    scenario.connect(returned);
    scenario.say(returned, SessionMessage::Active);
    scenario.open_elsewhere(moved);
    assert_eq!(scenario.settle(), ["close_sessions", "open_sessions"]);
    scenario.sweep(scenario.now + LOST_AFTER - MARGIN);
    assert!(scenario.settle().is_empty());
    scenario.sweep(scenario.now + LOST_AFTER + MARGIN);
    assert_eq!(scenario.settle(), ["close_sessions"]);
    for agent in agents {
        let record = scenario.agent(agent);
        let expected = if agent == returned || agent == moved {
            (Status::Active, StatusCode::None)
        } else {
            (Status::Disconnected, StatusCode::ConnectionLost)
        };
        assert_eq!((record.status, record.status_code), expected, "{agent}");
    }
    scenario.sweep(scenario.now + LOST_AFTER + MARGIN * 2);
    assert!(scenario.settle().is_empty());
}

#[test]
fn an_agent_is_lost_too_if_its_node_closed_the_connection() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    sink.close(); // so it accepts no command, and the session manager gives the connection up
    let command = scenario.issue(CommandKind::Restart, agent);
    scenario.settle();
    assert_eq!(scenario.stage(agent, command), Stage::Queued);
    scenario.disconnect(agent);
    scenario.settle();
    scenario.sweep(scenario.now + LOST_AFTER + MARGIN);
    assert_eq!(scenario.settle(), ["close_sessions"]);
    assert_eq!(scenario.agent(agent).status_code, StatusCode::ConnectionLost);
}

#[test]
fn early_disconnect_needs_its_setting() {
    let mut scenario = Scenario::new();
    scenario.manager.config.agents.lost_after = Duration::ZERO;
    let (agent, _) = scenario.connected();
    scenario.disconnect(agent);
    scenario.sweep(scenario.now + DISCONNECTION_TIME - MARGIN);
    assert!(scenario.settle().is_empty());
    scenario.sweep(scenario.now + DISCONNECTION_TIME + MARGIN);
    assert_eq!(scenario.settle(), ["close_sessions"]);
    assert_eq!(scenario.agent(agent).status_code, StatusCode::Silent);
}

#[test]
fn lost_timeout_starts_after_the_drain() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let drain = |drains| Change::DrainNode(DrainNode { node: HERE, drains });
    assert_eq!(scenario.apply(drain(true)), Outcome::Done);
    scenario.disconnect(agent);
    scenario.settle();
    let end = scenario.now + LOST_AFTER * 2;
    scenario.sweep(end);
    assert!(scenario.settle().is_empty());
    assert_eq!(scenario.apply(drain(false)), Outcome::Done);
    scenario.sweep(end + LOST_AFTER - MARGIN);
    assert!(scenario.settle().is_empty());
    scenario.sweep(end + LOST_AFTER);
    assert_eq!(scenario.settle(), ["close_sessions"]);
}

#[test]
fn drain_does_not_delay_an_agent_that_was_lost_before() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    scenario.disconnect(agent);
    assert_eq!(scenario.settle(), ["close_sessions"]);
    let record = scenario.agent(agent);
    assert_eq!((record.status, record.has_lost_connection()), (Status::Active, true));
    assert_eq!(scenario.apply(Change::DrainNode(DrainNode { node: HERE, drains: true })), Outcome::Done);
    scenario.sweep(scenario.now + LOST_AFTER - MARGIN);
    assert!(scenario.settle().is_empty());
    scenario.sweep(scenario.now + LOST_AFTER + MARGIN);
    assert_eq!(scenario.settle(), ["close_sessions"]);
    assert_eq!(scenario.agent(agent).status_code, StatusCode::ConnectionLost);
}

#[test]
fn agents_of_a_node_that_stops_are_not_lost() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let connection = scenario.connections[&agent].0;
    scenario.manager.input(Input::Disconnected { agent, connection, unwritten: Vec::new(), is_lost: false });
    scenario.sweep(scenario.now + LOST_AFTER * 2);
    assert!(scenario.settle().is_empty());
}

#[test]
fn agents_that_leave_a_node_before_it_stops_are_not_lost() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    scenario.manager.input(Input::Stopping);
    scenario.disconnect(agent);
    scenario.sweep(scenario.now + LOST_AFTER * 2);
    assert!(scenario.settle().is_empty());
}

#[test]
fn upgrading_agent_is_not_lost_before_the_install_timeout() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    scenario.keepalive(agent, Some("Wazuh v4.14.7"));
    scenario.settle();
    let file = PackageFile { name: ShortText::truncated("a.wpk"), installer: None };
    let issue = IssueCommand::new(CommandKind::Upgrade, Selector::All, None, Millis::from_secs(600));
    scenario.apply(Change::IssueCommand(IssueCommand { upgrade: Some(Shared::new(Upgrade::File(file))), ..issue }));
    let transfer = scenario.manager.next_transfer(&scenario.control).unwrap();
    scenario.manager.transferred(&transfer.dispatch, TransferResult::Whole);
    scenario.settle();
    assert!(scenario.control.is_installing(agent));
    scenario.disconnect(agent);
    assert_eq!(scenario.settle(), ["seen", "close_sessions"], "the node stops withholding the agent's keepalives");
    let late = scenario.now + DISCONNECTION_TIME + MARGIN;
    scenario.sweep(late);
    assert!(scenario.settle().is_empty());
    scenario.pass_with_leases(900);
    scenario.sweep(late);
    assert_eq!(scenario.settle(), ["close_sessions"]);
}
