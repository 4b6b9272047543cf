use std::time::Duration;

use muster_wazuh::v4::{AgentQuery, Component, ToAgent};
use tokio::sync::oneshot;
use tokio::sync::oneshot::Receiver;
use tokio::sync::oneshot::error::TryRecvError;

use super::*;

const AGENT: AgentId = AgentId::new(1);
const OTHER: AgentId = AgentId::new(2);
const CONNECTION: ConnectionId = ConnectionId(1);
const NEXT_CONNECTION: ConnectionId = ConnectionId(2);

type Reply = Receiver<Result<Vec<u8>, AgentRequestError>>;

fn request_within(requests: &mut AgentRequestQueue, agent: AgentId, section: &str, within: Duration) -> Reply {
    let (reply, receiver) = oneshot::channel();
    let query = AgentQuery::config(Component::Agent, section).unwrap();
    requests.add(AgentRequest { agent, body: query.into(), deadline: Instant::now() + within, reply });
    receiver
}

fn request(requests: &mut AgentRequestQueue, section: &str) -> Reply {
    request_within(requests, AGENT, section, Duration::from_secs(60))
}

/// Returns the number and the command of a request.
fn read(payload: &[u8]) -> (QueryNumber, String) {
    match ToAgent::decode(payload) {
        ToAgent::Request { number, component: "agent", command } => {
            (number.as_str().parse().unwrap(), String::from_utf8(command.to_vec()).unwrap())
        }
        other => panic!("{other:?}"),
    }
}

fn sent(requests: &mut AgentRequestQueue, connection: ConnectionId) -> QueryNumber {
    read(&requests.next(AGENT, connection, false).expect("a request is waiting")).0
}

/// Handles a reply in the same way as a connection.
fn reply_to(requests: &mut AgentRequestQueue, agent: AgentId, number: QueryNumber, body: &[u8]) -> bool {
    let is_expected = requests.expected().take(agent, number);
    if is_expected {
        requests.replied(agent, number, body.to_vec());
    }
    is_expected
}

fn ticks(requests: &mut AgentRequestQueue, count: u32) {
    (0..count).for_each(|_| _ = requests.tick(Instant::now()));
}

#[test]
fn reply_is_matched_by_agent_and_number() {
    let mut requests = AgentRequestQueue::default();
    let mut reply = request(&mut requests, "client");
    let number = sent(&mut requests, CONNECTION);
    assert!(!reply_to(&mut requests, OTHER, number, b"ok {}"), "the reply of another agent does not count");
    assert!(!reply_to(&mut requests, AGENT, QueryNumber::new(1), b"ok {}"), "the random part of the number counts too");
    assert_eq!(reply.try_recv(), Err(TryRecvError::Empty));
    assert!(reply_to(&mut requests, AGENT, number, b"ok {}"));
    assert_eq!(reply.try_recv(), Ok(Ok(b"ok {}".to_vec())));
    assert!(requests.is_empty() && requests.expected().len() == 0);
}

#[test]
fn only_the_first_reply_to_a_number_counts() {
    let mut requests = AgentRequestQueue::default();
    let mut reply = request(&mut requests, "client");
    let number = sent(&mut requests, CONNECTION);
    assert!(reply_to(&mut requests, AGENT, number, b"first"));
    assert!(!reply_to(&mut requests, AGENT, number, b"second"));
    assert_eq!(reply.try_recv(), Ok(Ok(b"first".to_vec())));
}

#[test]
fn requests_to_an_agent_are_sent_singly_in_order() {
    let mut requests = AgentRequestQueue::default();
    let mut replies = ["client", "buffer"].map(|section| request(&mut requests, section));
    let (first, command) = read(&requests.next(AGENT, CONNECTION, false).unwrap());
    assert_eq!(command, "getconfig client");
    assert_eq!(requests.next(AGENT, CONNECTION, false), None);
    reply_to(&mut requests, AGENT, first, b"1");
    let (second, command) = read(&requests.next(AGENT, CONNECTION, false).unwrap());
    assert_eq!(command, "getconfig buffer");
    reply_to(&mut requests, AGENT, second, b"2");
    let replies = replies.each_mut().map(|reply| reply.try_recv().unwrap().unwrap());
    assert_eq!(replies, [b"1".to_vec(), b"2".to_vec()]);
}

#[test]
fn request_on_a_closed_connection_blocks_no_other() {
    let mut requests = AgentRequestQueue::default();
    let (mut lost, mut next) = (request(&mut requests, "client"), request(&mut requests, "buffer"));
    let first = sent(&mut requests, CONNECTION);
    let second = sent(&mut requests, NEXT_CONNECTION);
    assert!(reply_to(&mut requests, AGENT, second, b"2") && reply_to(&mut requests, AGENT, first, b"1"));
    assert_eq!((lost.try_recv(), next.try_recv()), (Ok(Ok(b"1".to_vec())), Ok(Ok(b"2".to_vec()))));
}

#[test]
fn rejected_request_waits_for_the_next_connection() {
    let mut requests = AgentRequestQueue::default();
    let mut reply = request(&mut requests, "client");
    let number = sent(&mut requests, CONNECTION);
    requests.not_written(AGENT, CONNECTION);
    assert!(!reply_to(&mut requests, AGENT, number, b"nobody asked this"));
    let number = sent(&mut requests, NEXT_CONNECTION);
    reply_to(&mut requests, AGENT, number, b"ok");
    assert_eq!(reply.try_recv(), Ok(Ok(b"ok".to_vec())));
}

#[test]
fn trap_21_a_number_is_never_used_twice() {
    let mut requests = AgentRequestQueue::default();
    let _reply = request(&mut requests, "client");
    let mut numbers = std::collections::HashSet::new();
    for _ in 0..MAX_ATTEMPTS {
        numbers.insert(read(&requests.next(AGENT, CONNECTION, true).expect("the request may be lost")).0);
        assert_eq!(requests.next(AGENT, CONNECTION, true), None, "the interval has not passed yet");
        ticks(&mut requests, RESEND_TICKS);
    }
    assert_eq!(numbers.len(), MAX_ATTEMPTS);
    assert_eq!(requests.next(AGENT, CONNECTION, true), None, "at most {MAX_ATTEMPTS} attempts");
}

#[test]
fn unconfirmed_request_is_repeated_only_over_udp() {
    let mut requests = AgentRequestQueue::default();
    let _reply = request(&mut requests, "client");
    let number = sent(&mut requests, CONNECTION);
    ticks(&mut requests, RESEND_TICKS);
    assert_eq!(requests.next(AGENT, CONNECTION, false), None, "a TCP connection loses no messages");
    requests.taken(AGENT, number);
    assert_eq!(requests.next(AGENT, CONNECTION, true), None, "the agent has received the request");
}

#[test]
fn reply_to_any_attempt_completes_the_request() {
    let mut requests = AgentRequestQueue::default();
    let mut reply = request(&mut requests, "client");
    let first = read(&requests.next(AGENT, CONNECTION, true).unwrap()).0;
    ticks(&mut requests, RESEND_TICKS);
    let second = read(&requests.next(AGENT, CONNECTION, true).unwrap()).0;
    assert!(reply_to(&mut requests, AGENT, first, b"to the first"));
    assert!(!reply_to(&mut requests, AGENT, second, b"to the second"));
    assert_eq!(reply.try_recv(), Ok(Ok(b"to the first".to_vec())));
}

#[test]
fn request_ends_at_its_deadline_or_on_cancellation() {
    let mut requests = AgentRequestQueue::default();
    let mut late = request_within(&mut requests, AGENT, "client", Duration::ZERO);
    drop(request(&mut requests, "buffer"));
    let mut third = request(&mut requests, "labels");
    sent(&mut requests, CONNECTION);
    ticks(&mut requests, 1);
    assert_eq!(late.try_recv(), Ok(Err(AgentRequestError::NoReply)));
    let (number, command) = read(&requests.next(AGENT, CONNECTION, false).unwrap());
    assert_eq!(command, "getconfig labels");
    reply_to(&mut requests, AGENT, number, b"3");
    assert_eq!(third.try_recv(), Ok(Ok(b"3".to_vec())));
    assert!(requests.is_empty() && requests.expected().len() == 0);
}

#[test]
fn only_an_unsent_request_may_move_to_another_node() {
    let mut requests = AgentRequestQueue::default();
    let (mut in_flight, mut waiting) = (request(&mut requests, "client"), request(&mut requests, "buffer"));
    let number = sent(&mut requests, CONNECTION);
    requests.end(AGENT, AgentRequestError::Moved);
    assert_eq!(in_flight.try_recv(), Ok(Err(AgentRequestError::Moved)));
    assert_eq!(waiting.try_recv(), Ok(Err(AgentRequestError::NotHere)));
    assert!(!reply_to(&mut requests, AGENT, number, b"too late"));
    assert!(requests.is_empty());
}

#[test]
fn requests_for_one_agent_are_limited() {
    let mut requests = AgentRequestQueue::default();
    let _waiting: Vec<_> = (0..PER_AGENT).map(|_| request(&mut requests, "client")).collect();
    assert_eq!(request(&mut requests, "client").try_recv(), Ok(Err(AgentRequestError::Busy)));
    let mut other = request_within(&mut requests, OTHER, "client", Duration::from_secs(60));
    assert_eq!(other.try_recv(), Err(TryRecvError::Empty));
}
