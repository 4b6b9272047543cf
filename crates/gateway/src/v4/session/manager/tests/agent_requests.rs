//! Tests of requests to agents, between connections, sessions and deliveries.

use muster_wazuh::v4::{AgentQuery, Component, ToAgent};
use tokio::sync::oneshot;
use tokio::sync::oneshot::Receiver;
use tokio::sync::oneshot::error::TryRecvError;

use super::*;
use crate::v4::session::agent_request::{AgentRequest, AgentRequestError, QueryNumber};

type Reply = Receiver<Result<Vec<u8>, AgentRequestError>>;

const WAITS: Result<Result<Vec<u8>, AgentRequestError>, TryRecvError> = Err(TryRecvError::Empty);

fn request(scenario: &mut Scenario, agent: AgentId) -> Reply {
    let (reply, receiver) = oneshot::channel();
    let (query, deadline) = (AgentQuery::state(Component::Agent), scenario.now + Duration::from_secs(60));
    scenario.manager.input(Input::AgentRequest(AgentRequest { agent, body: query.into(), deadline, reply }));
    receiver
}

/// Returns the numbers of the requests that a connection received.
fn request_numbers(sink: &Recorder) -> Vec<QueryNumber> {
    let number = |payload: &String| match ToAgent::decode(payload.as_bytes()) {
        ToAgent::Request { number, component: "agent", .. } => number.as_str().parse().ok(),
        _ => None,
    };
    sent(sink).iter().filter_map(number).collect()
}

fn reply_to(scenario: &mut Scenario, agent: AgentId, number: QueryNumber) {
    assert!(scenario.manager.expected().take(agent, number), "the reply is pending");
    scenario.say(agent, SessionMessage::Reply(number, b"{}".to_vec()));
}

#[test]
fn request_without_a_local_session_is_refused() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    assert_eq!(request(&mut scenario, agent).try_recv(), Ok(Err(AgentRequestError::NotHere)));
    scenario.open_elsewhere(agent);
    assert_eq!(request(&mut scenario, agent).try_recv(), Ok(Err(AgentRequestError::NotHere)));
}

#[test]
fn request_waits_until_the_session_is_committed() {
    let mut scenario = Scenario::new();
    let agent = scenario.enroll();
    let sink = scenario.connect(agent);
    let mut reply = request(&mut scenario, agent);
    assert_eq!(sent(&sink), [""; 0]);
    scenario.settle();
    let [number] = request_numbers(&sink)[..] else { panic!("{:?}", sent(&sink)) };
    reply_to(&mut scenario, agent, number);
    assert_eq!(reply.try_recv(), Ok(Ok(b"{}".to_vec())));
}

#[test]
fn delivery_is_sent_before_a_later_request() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    scenario.issue(CommandKind::Restart, agent);
    let _reply = request(&mut scenario, agent);
    assert_eq!(sent(&sink), [""; 0], "the send permit is in flight");
    scenario.settle();
    scenario.manager.tick_requests(scenario.now);
    let sent = sent(&sink);
    assert!(
        matches!(&sent[..], [first, second] if first.ends_with(" restart") && second.ends_with(" getstate")),
        "{sent:?}"
    );
}

#[test]
fn requests_survive_lease_expiry_while_connected() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let (mut in_flight, mut waiting) = (request(&mut scenario, agent), request(&mut scenario, agent));
    let [first] = request_numbers(&sink)[..] else { panic!("{:?}", sent(&sink)) };
    scenario.pass(LEASE);
    assert!(scenario.agent(agent).session.is_none());
    assert_eq!((in_flight.try_recv(), waiting.try_recv()), (WAITS, WAITS));
    scenario.renew(HERE);
    scenario.settle();
    reply_to(&mut scenario, agent, first);
    let [_, second] = request_numbers(&sink)[..] else { panic!("{:?}", sent(&sink)) };
    reply_to(&mut scenario, agent, second);
    assert!(matches!((in_flight.try_recv(), waiting.try_recv()), (Ok(Ok(_)), Ok(Ok(_)))));
}

#[test]
fn lease_expiry_ends_requests_to_a_disconnected_agent() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let mut in_flight = request(&mut scenario, agent);
    scenario.disconnect(agent);
    assert_eq!(in_flight.try_recv(), WAITS, "the agent may come back");
    scenario.pass(LEASE);
    assert_eq!(in_flight.try_recv(), Ok(Err(AgentRequestError::NotActive)));
}

#[test]
fn reconnect_ends_requests_only_on_another_node() {
    let mut scenario = Scenario::new();
    let (agent, first) = scenario.connected();
    let (mut in_flight, mut waiting) = (request(&mut scenario, agent), request(&mut scenario, agent));
    let second = scenario.connect(agent);
    scenario.settle();
    assert_eq!((request_numbers(&first).len(), request_numbers(&second).len()), (1, 1));
    assert_eq!((in_flight.try_recv(), waiting.try_recv()), (WAITS, WAITS));
    let mut third = request(&mut scenario, agent);
    scenario.open_elsewhere(agent);
    let moved = Ok(Err(AgentRequestError::Moved));
    assert_eq!((in_flight.try_recv(), waiting.try_recv()), (moved.clone(), moved));
    assert_eq!(third.try_recv(), Ok(Err(AgentRequestError::NotHere)), "another node may send the request");
}

#[test]
fn timeout_and_removal_of_an_agent_end_its_requests() {
    let mut scenario = Scenario::new();
    let (silent, _) = scenario.connected();
    let (removed, _) = scenario.connected();
    let mut replies = [silent, removed].map(|agent| request(&mut scenario, agent));
    let agents = AgentSet::Only(vec![removed]);
    scenario.apply(Change::RemoveAgents(RemoveAgents {
        agents,
        statuses: None,
        older_than: Millis::new(0),
        idle: None,
    }));
    assert_eq!(replies[1].try_recv(), Ok(Err(AgentRequestError::NotActive)));
    scenario.now += DISCONNECTION_TIME + Duration::from_secs(30); // the agents sent messages after the start of the test
    scenario.sweep(scenario.now);
    scenario.settle();
    assert_eq!(replies[0].try_recv(), Ok(Err(AgentRequestError::NotActive)));
}
