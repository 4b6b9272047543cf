//! Tests of two machines with one key (`docs/internals/agent-protocol.md`, sections 6.3 and 6.4).

use muster_control::{CommandKind, Status};
use muster_wazuh::v4::FromAgent;
use tokio::time::Instant;

use crate::support::TIMEOUT;
use crate::support::v4::{Agent, Dialect, Site, Transport};

const KEY_CONFLICTS: &str = "muster_agent_key_contests_total";

/// Returns another machine with the same key. Its counters are higher than those of the first machine.
async fn clone_of(site: &Site, number: usize, agent: &Agent, transport: Transport) -> Agent {
    let dialect = Dialect { transport, from: "127.0.0.9".parse().unwrap(), ..agent.dialect };
    Agent::dial(site.address_from(number, dialect.from), &agent.identity, dialect).await
}

fn is_from(agent: &muster_control::Agent, address: &str) -> bool {
    agent.session.as_ref().is_some_and(|session| session.peer.as_str().starts_with(address))
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_6_3_key_conflict_is_reported_and_keeps_the_owner() {
    let site = Site::start_with(1, 1, |config| config.channel.listen = "0.0.0.0:0".parse().unwrap()).await;
    let mut first = site.active("web-01").await;
    let mut second = clone_of(&site, 1, &first, Transport::Tcp).await;
    second.startup().await;
    first.expect_close().await;
    // The log refuses a startup that arrives before the node has applied the session of the other machine.
    site.until_agent(first.id(), "the other machine owns the key", |agent| is_from(agent, "127.0.0.9")).await;
    let mut first = site.reconnect(first).await;
    first.startup().await;
    first.pass_challenge().await;
    second.expect_close().await;
    // One machine cannot cause this many takeovers. The node sends no ack, and refuses the agent longer each time.
    let mut waited = Vec::new();
    for refused in 1..=3 {
        second = site.reconnect(second).await;
        let began = Instant::now();
        second.say(&FromAgent::Startup(second.dialect.release.startup())).await;
        second.expect_close().await;
        waited.push(began.elapsed());
        assert_eq!(site.count(1, KEY_CONFLICTS), refused);
    }
    // The first refusal finds the conflict. Only the next ones are delayed.
    assert!(waited.iter().zip([0, 1, 2]).all(|(waited, least)| waited.as_secs() >= least), "{waited:?}");
    site.until_count("muster_agent_connections_closed_total{cause=\"in_use\"}", 3).await;
    first.keepalive().await;
    let record = site.until_agent(first.id(), "the log knows the conflict", |agent| agent.key_conflict.is_some()).await;
    assert!(is_from(&record, "127.0.0.1"));
    assert!(record.key_conflict.as_ref().unwrap().peer.as_str().starts_with("127.0.0.9:"));
    // If the key owner leaves, the other machine can connect.
    first.shutdown().await;
    first.expect_close().await;
    site.until_agent(first.id(), "the agent is disconnected", |agent| agent.status == Status::Disconnected).await;
    let mut second = site.reconnect(second).await;
    second.startup().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn key_conflict_over_udp_is_reported_and_keeps_the_owner() {
    let site = Site::start_with(1, 1, |config| {
        config.channel.listen = "0.0.0.0:0".parse().unwrap();
        // With the check, the machine with lower counters can connect only once a minute, and the test takes minutes.
        config.channel.verify_msg_id = false;
    })
    .await;
    let mut first = site.active_as("web-01", Dialect::udp()).await;
    let mut second = clone_of(&site, 1, &first, Transport::Udp).await;
    second.startup().await;
    site.until_agent(first.id(), "the other machine owns the key", |agent| is_from(agent, "127.0.0.9")).await;
    first.startup().await;
    second.say(&FromAgent::Startup(second.dialect.release.startup())).await;
    site.until_count("muster_agent_datagrams_dropped_total{cause=\"in_use\"}", 1).await;
    second.wire.expect_quiet().await;
    assert_eq!(site.count(1, KEY_CONFLICTS), 1);
    first.keepalive().await;
    let is_active = |agent: &muster_control::Agent| is_from(agent, "127.0.0.1") && agent.status == Status::Active;
    site.until_agent(first.id(), "the first machine is active again", is_active).await;
    site.issue(CommandKind::Restart, first.id()).await;
    first.expect_restart().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn key_conflict_between_nodes_pins_the_session() {
    let site = Site::start_with(3, 2, |config| config.channel.listen = "0.0.0.0:0".parse().unwrap()).await;
    let mut first = site.active("web-01").await;
    let mut second = clone_of(&site, 2, &first, Transport::Tcp).await;
    let mut openings = 0;
    for round in 0..8 {
        let (agent, number) = if round % 2 == 0 { (&mut second, 2) } else { (&mut first, 1) };
        let before = site.replica().view();
        site.replicas.node(number).view_at(before.index, Instant::now() + TIMEOUT).await.unwrap();
        *agent = Agent::dial(site.address_from(number, agent.dialect.from), &agent.identity, agent.dialect).await;
        agent.say(&FromAgent::Startup(agent.dialect.release.startup())).await;
        if agent.receive().await.is_none() {
            break;
        }
        openings += 1;
        let epoch = before.control.agents().get(agent.id()).unwrap().epoch;
        let is_here = |agent: &muster_control::Agent| agent.epoch > epoch && agent.session.is_some();
        site.until_agent(agent.id(), "this node owns the session", is_here).await;
    }
    assert_eq!(openings, 3, "each opened session is a log entry");
    assert_eq!(site.count(1, KEY_CONFLICTS) + site.count(2, KEY_CONFLICTS), 1);
}

/// Both machines are behind one address, and the second one has the higher numbers. So it looks like the first one.
#[tokio::test(flavor = "multi_thread")]
async fn first_clone_behind_one_address_keeps_the_key() {
    let site = Site::start().await;
    let mut first = site.active("web-01").await;
    let before = site.replica().view().control.agents().get(first.id()).unwrap().epoch;
    let mut second = Agent::connect(site.gateway(1).channel_address(), &first.identity).await;
    second.startup().await;
    first.expect_close().await;
    site.until_agent(first.id(), "the second machine has a session", |agent| agent.epoch > before).await;
    let mut first = site.reconnect(first).await;
    first.startup().await;
    first.pass_challenge().await;
    second.expect_close().await;
    let mut second = site.reconnect(second).await;
    second.say(&FromAgent::Startup(second.dialect.release.startup())).await;
    second.expect_close().await;
    first.keepalive().await;
    assert_eq!(site.count(1, KEY_CONFLICTS), 1);
}

/// The machines continue their own numbers, as real ones do.
#[tokio::test(flavor = "multi_thread")]
async fn first_clone_on_two_nodes_keeps_the_key_while_connected() {
    let site = Site::start_with(3, 2, |_| {}).await;
    let mut first = site.active("web-01").await;
    let mut second = Agent::connect(site.gateway(2).channel_address(), &first.identity).await;
    let is_on = |number: usize| {
        let node = site.replicas.node(number).node_id();
        move |agent: &muster_control::Agent| agent.session_node() == Some(node)
    };
    second.startup().await;
    first.expect_close().await;
    let moved = site.until_agent(first.id(), "the second machine is on node 2", is_on(2)).await;
    first = site.reconnect(first).await;
    first.startup().await;
    first.pass_challenge().await;
    first.keepalive().await;
    second.expect_close().await;
    let returned = |agent: &muster_control::Agent| agent.epoch > moved.epoch && is_on(1)(agent);
    let record = site.until_agent(first.id(), "the first machine is back on node 1", returned).await;
    for _ in 0..2 {
        site.replicas.node(2).view_at(record.revision, Instant::now() + TIMEOUT).await.unwrap();
        second = second.dial_again(site.gateway(2).channel_address()).await;
        second.say(&FromAgent::Startup(second.dialect.release.startup())).await;
        second.expect_close().await;
    }
    let after = site.until_agent(first.id(), "the log knows the conflict", |agent| agent.key_conflict.is_some()).await;
    assert_eq!(after.epoch, record.epoch);
    first.keepalive().await;
}
