//! Tests of requests to agents, between connections, sessions and deliveries.

use muster_wazuh::v4::{AgentQuery, Component, ToAgent};
use tokio::sync::oneshot;
use tokio::sync::oneshot::Receiver;
use tokio::sync::oneshot::error::TryRecvError;

use super::*;
use crate::v4::session::agent_request::{AgentRequest, AgentRequestError, QueryNumber};

type Reply = Receiver<Result<Vec<u8>, AgentRequestError>>;

const WAITS: Result<Result<Vec<u8>, AgentRequestError>, TryRecvError> = Err(TryRecvError::Empty);

fn request(story: &mut Story, agent: AgentId) -> Reply {
    let (reply, receiver) = oneshot::channel();
    let (query, deadline) = (AgentQuery::state(Component::Agent), story.now + Duration::from_secs(60));
    story.manager.input(Input::AgentRequest(AgentRequest { agent, body: query.into(), deadline, reply }));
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

fn reply_to(story: &mut Story, agent: AgentId, number: QueryNumber) {
    assert!(story.manager.expected().take(agent, number), "the reply is pending");
    story.say(agent, SessionMessage::Reply(number, b"{}".to_vec()));
}

#[test]
fn an_agent_without_a_session_here_is_not_asked() {
    let mut story = Story::new();
    let agent = story.enroll();
    assert_eq!(request(&mut story, agent).try_recv(), Ok(Err(AgentRequestError::NotHere)));
    story.open_elsewhere(agent);
    assert_eq!(request(&mut story, agent).try_recv(), Ok(Err(AgentRequestError::NotHere)));
}

#[test]
fn a_question_waits_until_the_session_of_the_connection_is_in_the_log() {
    let mut story = Story::new();
    let agent = story.enroll();
    let sink = story.connect(agent);
    let mut reply = request(&mut story, agent);
    assert_eq!(sent(&sink), [""; 0]);
    story.settle();
    let [number] = request_numbers(&sink)[..] else { panic!("{:?}", sent(&sink)) };
    reply_to(&mut story, agent, number);
    assert_eq!(reply.try_recv(), Ok(Ok(b"{}".to_vec())));
}

#[test]
fn a_delivery_goes_before_a_question_that_came_after_it() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    story.issue(CommandKind::Restart, agent);
    let _reply = request(&mut story, agent);
    assert_eq!(sent(&sink), [""; 0], "the send permit is in flight");
    story.settle();
    story.manager.tick_requests(story.now);
    let sent = sent(&sink);
    assert!(
        matches!(&sent[..], [first, second] if first.ends_with(" restart") && second.ends_with(" getstate")),
        "{sent:?}"
    );
}

#[test]
fn questions_outlive_a_lapsed_lease_with_the_connection() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let (mut in_flight, mut waiting) = (request(&mut story, agent), request(&mut story, agent));
    let [first] = request_numbers(&sink)[..] else { panic!("{:?}", sent(&sink)) };
    story.pass(LEASE);
    assert!(story.agent(agent).session.is_none());
    assert_eq!((in_flight.try_recv(), waiting.try_recv()), (WAITS, WAITS));
    story.renew(HERE);
    story.settle();
    reply_to(&mut story, agent, first);
    let [_, second] = request_numbers(&sink)[..] else { panic!("{:?}", sent(&sink)) };
    reply_to(&mut story, agent, second);
    assert!(matches!((in_flight.try_recv(), waiting.try_recv()), (Ok(Ok(_)), Ok(Ok(_)))));
}

#[test]
fn a_lapsed_lease_ends_the_questions_of_an_agent_that_is_gone() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let mut in_flight = request(&mut story, agent);
    story.disconnect(agent);
    assert_eq!(in_flight.try_recv(), WAITS, "the agent may come back");
    story.pass(LEASE);
    assert_eq!(in_flight.try_recv(), Ok(Err(AgentRequestError::NotActive)));
}

#[test]
fn a_new_connection_here_ends_no_question_and_one_elsewhere_ends_all() {
    let mut story = Story::new();
    let (agent, first) = story.connected();
    let (mut in_flight, mut waiting) = (request(&mut story, agent), request(&mut story, agent));
    let second = story.connect(agent);
    story.settle();
    assert_eq!((request_numbers(&first).len(), request_numbers(&second).len()), (1, 1));
    assert_eq!((in_flight.try_recv(), waiting.try_recv()), (WAITS, WAITS));
    let mut third = request(&mut story, agent);
    story.open_elsewhere(agent);
    let moved = Ok(Err(AgentRequestError::Moved));
    assert_eq!((in_flight.try_recv(), waiting.try_recv()), (moved.clone(), moved));
    assert_eq!(third.try_recv(), Ok(Err(AgentRequestError::NotHere)), "another node may send the request");
}

#[test]
fn silence_and_removal_end_questions() {
    let mut story = Story::new();
    let (silent, _) = story.connected();
    let (removed, _) = story.connected();
    let mut replies = [silent, removed].map(|agent| request(&mut story, agent));
    let agents = AgentSet::Only(vec![removed]);
    story.apply(Change::RemoveAgents(RemoveAgents { agents, statuses: None, older_than: Millis::new(0) }));
    assert_eq!(replies[1].try_recv(), Ok(Err(AgentRequestError::NotActive)));
    story.now += DISCONNECTION_TIME + Duration::from_secs(30); // the agents sent messages after the start of the test
    story.sweep(story.now);
    story.settle();
    assert_eq!(replies[0].try_recv(), Ok(Err(AgentRequestError::NotActive)));
}
