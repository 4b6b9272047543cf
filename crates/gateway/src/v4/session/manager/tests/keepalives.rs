//! Tests of which keepalives enter the log.

use super::*;

/// Returns an agent that has sent its first keepalive.
fn reporting(scenario: &mut Scenario) -> AgentId {
    let (agent, _) = scenario.connected();
    scenario.keepalive(agent, Some("Wazuh v4.14.7"));
    assert_eq!(scenario.settle(), ["seen"]);
    agent
}

/// Lets an agent send a keepalive after 10 s. Returns whether it was withheld.
fn is_next_withheld(scenario: &mut Scenario, agent: AgentId) -> bool {
    scenario.pass_with_leases(10);
    scenario.keepalive(agent, None);
    let withheld = scenario.end_interval();
    assert_eq!(scenario.settle().contains(&"seen"), withheld.is_empty());
    withheld == [(agent, scenario.timestamp)]
}

fn is_announced(scenario: &Scenario, agent: AgentId) -> bool {
    scenario.agent(agent).session.as_ref().is_some_and(|session| session.withholds.is_some())
}

#[test]
fn refreshes_are_rare_and_spread_evenly() {
    let mut scenario = Scenario::new();
    let agents: Vec<_> = (0..60).map(|_| reporting(&mut scenario)).collect();
    let mut refreshes = Vec::new();
    for _ in 0..60 {
        scenario.pass_with_leases(30);
        agents.iter().for_each(|agent| scenario.keepalive(*agent, None));
        refreshes.push(agents.len() - scenario.end_interval().len());
        scenario.settle();
    }
    assert_eq!(refreshes.iter().sum::<usize>(), agents.len(), "one for each agent in 30 minutes");
    assert!(refreshes.iter().all(|count| *count <= 3), "{refreshes:?}");
}

#[test]
fn keepalives_are_committed_while_a_delivery_waits() {
    let mut scenario = Scenario::new();
    let agent = reporting(&mut scenario);
    assert!(is_next_withheld(&mut scenario, agent));
    scenario.restart(agent);
    assert!(!is_next_withheld(&mut scenario, agent));
}

#[test]
fn overdue_agent_and_its_return_are_committed() {
    let mut scenario = Scenario::new();
    let agent = reporting(&mut scenario);
    assert!(is_next_withheld(&mut scenario, agent));
    let last = scenario.timestamp;
    scenario.pass_with_leases(55);
    scenario.end_interval();
    assert!(scenario.settle().is_empty());
    scenario.pass_with_leases(5);
    scenario.end_interval();
    let overdue = scenario.take(UpdateKind::Liveness).unwrap();

    // The next keepalive arrives while the state still says that keepalives are withheld.
    scenario.keepalive(agent, None);
    assert!(scenario.end_interval().is_empty());
    scenario.commit(overdue, true);
    assert_eq!((scenario.agent(agent).last_keepalive, is_announced(&scenario, agent)), (Some(last), false));
    scenario.settle();
    assert_eq!(scenario.agent(agent).last_keepalive, Some(scenario.timestamp));
    assert!(is_announced(&scenario, agent));
}

#[test]
fn last_keepalive_is_committed_before_any_end() {
    let ends: [fn(&mut Scenario, AgentId); 4] = [
        |scenario, agent| scenario.say(agent, SessionMessage::Shutdown),
        |scenario, agent| scenario.disconnect(agent),
        |scenario, _| scenario.sweep(Instant::now() + 2 * DISCONNECTION_TIME),
        |scenario, _| scenario.manager.flush_keepalives(),
    ];
    for (number, end) in ends.into_iter().enumerate() {
        let mut scenario = Scenario::new();
        let agent = reporting(&mut scenario);
        assert!(is_next_withheld(&mut scenario, agent));
        end(&mut scenario, agent);
        scenario.settle();
        assert_eq!(scenario.agent(agent).last_keepalive, Some(scenario.timestamp), "{number}");
        assert!(!is_announced(&scenario, agent), "{number}");
    }
}

#[test]
fn shutdown_takes_one_entry() {
    let mut scenario = Scenario::new();
    let agent = reporting(&mut scenario);
    assert!(is_next_withheld(&mut scenario, agent));
    let last = scenario.timestamp;
    scenario.pass_with_leases(5);
    scenario.say(agent, SessionMessage::Shutdown);
    assert_eq!(scenario.settle().len(), 1);
    assert_eq!(scenario.agent(agent).last_keepalive, Some(last));
}

#[test]
fn withheld_keepalive_does_not_count_for_the_next_session() {
    let mut scenario = Scenario::new();
    let agent = reporting(&mut scenario);
    assert!(is_next_withheld(&mut scenario, agent));
    scenario.connect(agent);
    scenario.settle();
    scenario.pass_with_leases(60);
    scenario.end_interval();
    assert!(scenario.settle().is_empty());
    assert!(!scenario.agent(agent).session.as_ref().unwrap().kept_alive);
}
