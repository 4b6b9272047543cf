//! Tests of agent queries and their replies (`docs/internals/agent-protocol.md`, section 4.6).

use std::time::Duration;

use muster_control::{
    AgentId, AgentSet, Change, CommandKind, Generation, Millis, NodeId, OpenSession, OpenSessions, Outcome,
    RemoveAgents, SessionOutcome, ShortText, Stage,
};
use muster_gateway::v4::{Relay, RelayError};
use muster_wazuh::v4::{AgentQuery, Component, FromAgent, RequestNumber, ToAgent};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::support::v4::{Agent, Dialect, Site};
use crate::support::{TIMEOUT, until};

type QueryResult = Result<Vec<u8>, RelayError>;

/// Deadline that is longer than any test. A query that ends earlier has ended for another reason.
const LONG: Duration = Duration::from_secs(55);

fn client() -> AgentQuery {
    AgentQuery::config(Component::Agent, "client").unwrap()
}

/// Sends a query through a node.
fn send_query_on(
    site: &Site,
    node: usize,
    agent: AgentId,
    query: AgentQuery,
    within: Duration,
) -> JoinHandle<QueryResult> {
    let relay = Relay::new(site.replicas.node(node).clone());
    tokio::spawn(async move { relay.query(agent, &query, Instant::now() + within).await })
}

fn send_query(site: &Site, agent: AgentId, query: AgentQuery) -> JoinHandle<QueryResult> {
    send_query_on(site, 1, agent, query, LONG)
}

async fn result_of(pending: JoinHandle<QueryResult>) -> QueryResult {
    tokio::time::timeout(TIMEOUT, pending).await.expect("long before the deadline").unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_query_returns_the_reply() {
    let site = Site::start().await;
    for (name, dialect) in [("tcp", Dialect::default()), ("udp", Dialect::udp())] {
        let mut agent = site.active_as(name, dialect).await;
        let pending = send_query(&site, agent.id(), client());
        let number = agent.expect_request("agent", "getconfig client").await;
        agent.reply(&number, br#"ok {"client":{}}"#).await;
        assert_eq!(result_of(pending).await, Ok(br#"{"client":{}}"#.to_vec()), "{name}");
        let pending = send_query(&site, agent.id(), AgentQuery::state(Component::Logcollector));
        let number = agent.expect_request("logcollector", "getstate").await;
        agent.reply(&number, br#"{"error":0,"data":{}}"#).await;
        assert_eq!(result_of(pending).await, Ok(br#"{"error":0,"data":{}}"#.to_vec()), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reply_may_follow_other_messages() {
    let site = Site::start().await;
    for (name, dialect) in [("tcp", Dialect::default()), ("udp", Dialect::udp())] {
        let mut agent = site.active_as(name, dialect).await;
        let pending = send_query(&site, agent.id(), client());
        let number = agent.expect_request("agent", "getconfig client").await;
        for _ in 0..3 {
            agent.keepalive().await;
        }
        agent.reply(&number, b"ok {}").await;
        assert_eq!(result_of(pending).await, Ok(b"{}".to_vec()), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_7_reply_counts_on_the_next_connection_before_its_ack() {
    let site = Site::start().await;
    for (name, dialect) in [("tcp", Dialect::default()), ("udp", Dialect::udp())] {
        for is_first in [false, true] {
            let mut agent = site.active_as(&format!("{name}-{is_first}"), dialect).await;
            let pending = send_query(&site, agent.id(), client());
            let number = agent.expect_request("agent", "getconfig client").await;
            let mut agent = site.reconnect(agent).await;
            if is_first {
                agent.say(&FromAgent::Reply { number: RequestNumber::new(&number).unwrap(), body: b"ok {}" }).await;
                agent.startup().await;
            } else {
                agent.startup().await;
                agent.reply(&number, b"ok {}").await;
            }
            assert_eq!(result_of(pending).await, Ok(b"{}".to_vec()), "{name}, {is_first}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn query_times_out_and_the_next_one_is_sent() {
    let site = Site::start().await;
    for (name, dialect) in [("tcp", Dialect::default()), ("udp", Dialect::udp())] {
        let mut agent = site.active_as(name, dialect).await;
        let pending = send_query_on(&site, 1, agent.id(), client(), Duration::from_secs(5));
        let late = agent.expect_request("agent", "getconfig client").await;
        assert_eq!(result_of(pending).await, Err(RelayError::NoReply), "{name}");
        let pending = send_query(&site, agent.id(), AgentQuery::config(Component::Agent, "buffer").unwrap());
        let number = agent.expect_request("agent", "getconfig buffer").await;
        agent.reply(&late, b"ok {\"late\":1}").await;
        agent.reply(&number, b"ok {}").await;
        assert_eq!(result_of(pending).await, Ok(b"{}".to_vec()), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reply_with_another_number_or_agent_is_ignored() {
    let site = Site::start().await;
    for (name, dialect) in [("tcp", Dialect::default()), ("udp", Dialect::udp())] {
        let mut agent = site.active_as(name, dialect).await;
        let mut other = site.active_as(&format!("{name}-other"), dialect).await;
        let pending = send_query(&site, agent.id(), client());
        let number = agent.expect_request("agent", "getconfig client").await;
        other.reply(&number, b"ok {\"of\":\"another\"}").await;
        other.keepalive().await;
        for wrong in ["q1-00000000", "5f3a9c01", "d1-00000001"] {
            agent.reply(wrong, b"ok {\"to\":\"another\"}").await;
        }
        agent.reply(&number, b"ok {}").await;
        assert_eq!(result_of(pending).await, Ok(b"{}".to_vec()), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_7_query_for_a_reconnecting_agent_follows_the_ack() {
    let site = Site::start().await;
    let agent = site.active("web-01").await;
    let (id, identity) = (agent.id(), agent.identity.clone());
    drop(agent);
    site.until_count("muster_agent_connections_closed_total{cause=\"by_peer\"}", 1).await;
    let requests = || site.replicas.node(1).counters().questions_asked.get();
    let (before, pending) = (requests(), send_query(&site, id, client()));
    // A query that begins after the startup would find a pending agent.
    until("the query has found its node", || async { (requests() > before).then_some(()) }).await;
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    agent.startup().await; // the ack must be the first frame
    let number = agent.expect_request("agent", "getconfig client").await;
    agent.reply(&number, b"ok {}").await;
    assert_eq!(result_of(pending).await, Ok(b"{}".to_vec()));
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_are_sent_singly_and_delay_no_restart() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let first = send_query(&site, agent.id(), client());
    let number = agent.expect_request("agent", "getconfig client").await;
    let second = send_query(&site, agent.id(), AgentQuery::state(Component::Agent));
    agent.keepalive().await;
    let command = site.issue(CommandKind::Restart, agent.id()).await;
    let restart = agent.expect_restart().await;
    agent.reply(&number, b"ok {}").await;
    agent.reply(&restart, b"ok ").await;
    assert_eq!(result_of(first).await, Ok(b"{}".to_vec()));
    let number = agent.expect_request("agent", "getstate").await;
    agent.reply_with_state(&number, true).await;
    assert!(result_of(second).await.is_ok());
    site.until_stage(agent.id(), command, Stage::Acknowledged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn end_of_a_session_fails_its_queries_at_once() {
    let site = Site::start().await;
    for (name, dialect) in [("tcp", Dialect::default()), ("udp", Dialect::udp())] {
        let mut agent = site.active_as(name, dialect).await;
        let pending = [client(), AgentQuery::state(Component::Agent)].map(|query| send_query(&site, agent.id(), query));
        agent.receive().await.expect("the first query");
        agent.shutdown().await;
        for pending in pending {
            assert_eq!(result_of(pending).await, Err(RelayError::NotActive), "{name}");
        }
    }
    let mut agent = site.active("removed").await;
    let pending = send_query(&site, agent.id(), client());
    agent.expect_request("agent", "getconfig client").await;
    let agents = AgentSet::Only(vec![agent.id()]);
    site.propose(Change::RemoveAgents(RemoveAgents { agents, statuses: None, older_than: Millis::new(0), idle: None }))
        .await;
    assert_eq!(result_of(pending).await, Err(RelayError::NotActive));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_relays_queries_to_the_owner() {
    let site = Site::start_with(3, 2, |_| {}).await;
    let mut agent = site.active("web-01").await;
    for owner in [1, 2] {
        for node in [1, 2, 3] {
            let pending = send_query_on(&site, node, agent.id(), client(), LONG);
            let number = agent.expect_request("agent", "getconfig client").await;
            agent.reply(&number, format!("ok {{\"node\":{node}}}").as_bytes()).await;
            let expected = format!("{{\"node\":{node}}}").into_bytes();
            assert_eq!(result_of(pending).await, Ok(expected), "query on node {node}, agent connected to node {owner}");
        }
        if owner == 1 {
            agent = agent.dial_again(site.gateway(2).channel_address()).await;
            agent.startup().await;
            agent.keepalive().await;
            let moved = |agent: &muster_control::Agent| agent.session_node() == Some(NodeId::new(2));
            site.until_agent(agent.id(), "the agent has moved", |agent| moved(agent) && is_active(agent)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn query_fails_as_moved_if_the_agent_changes_nodes() {
    let site = Site::start_with(3, 2, |_| {}).await;
    let mut agent = site.active("web-01").await;
    let pending = send_query_on(&site, 3, agent.id(), client(), LONG);
    agent.expect_request("agent", "getconfig client").await;
    let mut agent = agent.dial_again(site.gateway(2).channel_address()).await;
    agent.startup().await;
    assert_eq!(result_of(pending).await, Err(RelayError::Moved));
}

#[tokio::test(flavor = "multi_thread")]
async fn query_is_retried_if_the_owner_is_outdated() {
    let site = Site::start_with(3, 2, |_| {}).await;
    let identity = site.enroll("web-01").await;
    let id: AgentId = identity.id.parse().unwrap();
    open_on(&site, 1, id).await;
    let soon = result_of(send_query_on(&site, 3, id, client(), Duration::from_secs(3))).await;
    // After a while, the node adopts the session, and waits for the agent itself.
    assert!(matches!(soon, Err(RelayError::Moved | RelayError::NoReply)), "{soon:?}");
    let pending = send_query_on(&site, 3, id, client(), LONG);
    let mut agent = Agent::connect(site.gateway(2).channel_address(), &identity).await;
    agent.startup().await;
    let number = agent.expect_request("agent", "getconfig client").await;
    agent.reply(&number, b"ok {}").await;
    assert_eq!(result_of(pending).await, Ok(b"{}".to_vec()));
}

#[tokio::test(flavor = "multi_thread")]
async fn query_errors_distinguish_their_causes() {
    let site = Site::start_with(3, 2, |_| {}).await;
    site.renew_lease(3, LONG).await;
    let identity = site.enroll("web-01").await;
    let id: AgentId = identity.id.parse().unwrap();
    assert_eq!(result_of(send_query(&site, AgentId::new(999), client())).await, Err(RelayError::UnknownAgent));
    assert_eq!(result_of(send_query(&site, id, client())).await, Err(RelayError::NotActive));
    let mut agent = Agent::connect(site.gateway(2).channel_address(), &identity).await;
    agent.startup().await;
    agent.keepalive().await;
    site.until_agent(id, "the agent is active", is_active).await;
    for (body, expected) in [
        (
            "err Could not get requested section",
            RelayError::NotKnown(ShortText::truncated("Could not get requested section")),
        ),
        ("err Connection refused", RelayError::Component(ShortText::truncated("Connection refused"))),
    ] {
        let pending = send_query(&site, id, client());
        let number = agent.expect_request("agent", "getconfig client").await;
        agent.reply(&number, body.as_bytes()).await;
        assert_eq!(result_of(pending).await, Err(expected));
    }
    open_on(&site, 3, id).await; // on a node that does not run
    assert_eq!(result_of(send_query(&site, id, client())).await, Err(RelayError::NodeUnreachable(NodeId::new(3))));
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_21_lost_query_is_repeated_with_a_new_number() {
    let site = Site::start().await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let pending = send_query(&site, agent.id(), client());
    let mut numbers = Vec::new();
    for _ in 0..2 {
        // The agent does not confirm the query, so it may have been lost.
        let payload = agent.receive().await.unwrap();
        let ToAgent::Request { number, component: "agent", command: b"getconfig client" } = ToAgent::decode(&payload)
        else {
            panic!("{payload:?}")
        };
        numbers.push(number.to_string());
    }
    assert_ne!(numbers[0], numbers[1]);
    let third = agent.expect_request("agent", "getconfig client").await; // with confirmation
    agent.keepalive().await;
    agent.wire.expect_quiet().await;
    agent.reply(&third, b"ok {}").await;
    assert_eq!(result_of(pending).await, Ok(b"{}".to_vec()));
    // The agent repeats a reply whose ack was lost, and may have executed the other requests too. The node acknowledges
    // all replies, and none of them counts.
    for number in [&third, &numbers[0]] {
        agent.reply(number, b"ok {}").await;
    }
    agent.say(&FromAgent::RequestAck(RequestNumber::new(&third).unwrap())).await;
    agent.keepalive().await;
}

/// Opens a session in the log, as if the agent had just connected to this node.
async fn open_on(site: &Site, node: usize, agent: AgentId) {
    let replica = site.replicas.node(node);
    let peer = ShortText::truncated("127.0.0.1:40000");
    let session =
        OpenSession { agent, peer, version: None, was_heard: true, resume: None, startup_at: None, counter: None };
    let generation = Generation::new(replica.generation().get());
    let open = OpenSessions { node: replica.node_id(), generation, sessions: vec![session] };
    let outcome = site.propose(Change::OpenSessions(open)).await;
    let opened = |result: &SessionOutcome| matches!(result, SessionOutcome::Opened(_));
    assert!(matches!(&outcome, Outcome::Sessions(results) if results.iter().all(opened)), "{outcome:?}");
}

fn is_active(agent: &muster_control::Agent) -> bool {
    agent.status == muster_control::Status::Active
}
