//! Tests of agents whose connection closes.

use muster_control::{DrainNode, PackageFile, Shared, StatusCode, Upgrade};

use super::*;
use crate::v4::session::package_transfer::TransferResult;

/// More than the time that a test takes. It passes between the events too.
const MARGIN: Duration = Duration::from_secs(30);

/// Returns a story whose log can contain lost agents.
fn story() -> Story {
    let mut story = Story::new();
    story.apply(Change::RaiseLevel(FeatureLevel::FLEET_MAINTENANCE));
    story
}

#[test]
fn agents_that_stay_away_after_their_connection_closed_are_disconnected_in_one_change() {
    let mut story = story();
    let agents: Vec<_> = (0..50).map(|_| story.connected().0).collect();
    agents.iter().for_each(|agent| story.disconnect(*agent));
    let [returned, moved] = [agents[0], agents[1]];
    story.connect(returned);
    story.say(returned, SessionMessage::Spoke);
    story.open_elsewhere(moved);
    assert_eq!(story.settle(), ["open_sessions"]);
    story.sweep(story.now + LOST_AFTER - MARGIN);
    assert!(story.settle().is_empty());
    story.sweep(story.now + LOST_AFTER + MARGIN);
    assert_eq!(story.settle(), ["close_sessions"]);
    for agent in agents {
        let record = story.agent(agent);
        let expected = if agent == returned || agent == moved {
            (Status::Active, StatusCode::None)
        } else {
            (Status::Disconnected, StatusCode::ConnectionLost)
        };
        assert_eq!((record.status, record.status_code), expected, "{agent}");
    }
    story.sweep(story.now + LOST_AFTER + MARGIN * 2);
    assert!(story.settle().is_empty());
}

#[test]
fn an_agent_is_lost_too_if_its_node_closed_the_connection() {
    let mut story = story();
    let (agent, sink) = story.connected();
    sink.close(); // so it accepts no command, and the session manager gives the connection up
    let command = story.issue(CommandKind::Restart, agent);
    story.settle();
    assert_eq!(story.stage(agent, command), Stage::Queued);
    story.disconnect(agent);
    story.sweep(story.now + LOST_AFTER + MARGIN);
    assert_eq!(story.settle(), ["close_sessions"]);
    assert_eq!(story.agent(agent).status_code, StatusCode::ConnectionLost);
}

#[test]
fn a_lost_agent_stays_until_it_is_silent_if_this_is_off_or_a_node_may_have_an_earlier_version() {
    let mut off = story();
    off.manager.config.lost_after = Duration::ZERO;
    for mut story in [off, Story::new()] {
        let (agent, _) = story.connected();
        story.disconnect(agent);
        story.sweep(story.now + DISCONNECTION_TIME - MARGIN);
        assert!(story.settle().is_empty());
        story.sweep(story.now + DISCONNECTION_TIME + MARGIN);
        assert_eq!(story.settle(), ["close_sessions"]);
        assert_eq!(story.agent(agent).status_code, StatusCode::Silent);
    }
}

#[test]
fn agents_of_a_node_that_drains_have_their_time_after_the_drain() {
    let mut story = story();
    let (agent, _) = story.connected();
    let drain = |drains| Change::DrainNode(DrainNode { node: HERE, drains });
    assert_eq!(story.apply(drain(true)), Outcome::Done);
    story.disconnect(agent);
    let end = story.now + LOST_AFTER * 2;
    story.sweep(end);
    assert!(story.settle().is_empty());
    assert_eq!(story.apply(drain(false)), Outcome::Done);
    story.sweep(end + LOST_AFTER - MARGIN);
    assert!(story.settle().is_empty());
    story.sweep(end + LOST_AFTER);
    assert_eq!(story.settle(), ["close_sessions"]);
}

#[test]
fn agents_of_a_node_that_stops_are_not_lost() {
    let mut story = story();
    let (agent, _) = story.connected();
    let connection = story.connections[&agent].0;
    story.manager.input(Input::Disconnected { agent, connection, unwritten: Vec::new(), is_lost: false });
    story.sweep(story.now + LOST_AFTER * 2);
    assert!(story.settle().is_empty());
}

#[test]
fn agents_that_leave_a_node_before_it_stops_are_not_lost() {
    let mut story = story();
    let (agent, _) = story.connected();
    story.manager.input(Input::Stopping);
    story.disconnect(agent);
    story.sweep(story.now + LOST_AFTER * 2);
    assert!(story.settle().is_empty());
}

#[test]
fn agents_that_install_a_package_are_not_lost_before_the_time_for_it_ends() {
    let mut story = story();
    let (agent, _) = story.connected();
    story.keepalive(agent, Some("Wazuh v4.14.7"));
    story.settle();
    let file = PackageFile { name: ShortText::truncated("a.wpk"), installer: None };
    let issue = IssueCommand::new(CommandKind::Upgrade, Selector::All, None, Millis::from_secs(600));
    story.apply(Change::IssueCommand(IssueCommand { upgrade: Some(Shared::new(Upgrade::File(file))), ..issue }));
    let transfer = story.manager.next_transfer(&story.control).unwrap();
    story.manager.transferred(&transfer.dispatch, TransferResult::Whole);
    story.settle();
    assert!(story.control.is_installing(agent));
    story.disconnect(agent);
    let late = story.now + DISCONNECTION_TIME + MARGIN;
    story.sweep(late);
    assert!(story.settle().is_empty());
    story.pass_with_leases(900);
    story.sweep(late);
    assert_eq!(story.settle(), ["close_sessions"]);
}
