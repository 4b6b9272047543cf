//! Tests of two machines with one key (`docs/internals/agent-protocol.md`, sections 6.3 and 6.4).

use std::sync::Arc;

use muster_control::{CommandKind, Status};
use muster_wazuh::v4::{FromAgent, ToAgent};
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

/// Replies to all requests, as an idle agent does, until the connection closes.
async fn idle(agent: &mut Agent) {
    while let Some(payload) = agent.receive().await {
        if let ToAgent::Request { number, .. } = ToAgent::decode(&payload) {
            agent.reply_with_state(number.as_str(), true).await;
        }
    }
}

/// Sends a startup while the key owner is idle. Returns whether the node closes the connection of the owner.
async fn takes_key(machine: &mut Agent, owner: &mut Agent) -> bool {
    machine.say(&FromAgent::Startup(machine.dialect.release.startup())).await;
    tokio::select! {
        () = idle(owner) => true,
        () = idle(machine) => false,
    }
}

/// Waits until an agent has its session with this number, and all nodes know it.
async fn until_session(site: &Site, nodes: usize, agent: &Agent, number: u64) -> Arc<muster_control::Agent> {
    let record = site.until_agent(agent.id(), "the session is open", |agent| agent.epoch.get() >= number).await;
    for node in 1..=nodes {
        site.replicas.node(node).view_at(record.revision, Instant::now() + TIMEOUT).await.unwrap();
    }
    record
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
    // The first machine replies to the probe. The node sends no ack, and refuses the agent longer each time.
    let mut waited = Vec::new();
    for refused in 1..=3 {
        second = site.reconnect(second).await;
        let began = Instant::now();
        assert!(!takes_key(&mut second, &mut first).await);
        waited.push(began.elapsed());
        assert_eq!(site.count(1, KEY_CONFLICTS), refused);
    }
    assert!(waited.iter().zip([1, 2, 4]).all(|(waited, least)| waited.as_secs() >= least), "{waited:?}");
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
    first.pass_challenge().await; // the probe
    site.until_count("muster_agent_datagrams_dropped_total{cause=\"in_use\"}", 1).await;
    second.wire.expect_quiet().await;
    assert_eq!(site.count(1, KEY_CONFLICTS), 1);
    first.keepalive().await;
    let is_active = |agent: &muster_control::Agent| is_from(agent, "127.0.0.1") && agent.status == Status::Active;
    site.until_agent(first.id(), "the first machine is active again", is_active).await;
    site.issue(CommandKind::Restart, first.id()).await;
    first.expect_restart().await;
}

/// Both machines have one address. The second one has sent `lead` messages more than the first one, or fewer.
#[tokio::test(flavor = "multi_thread")]
async fn first_idle_clone_keeps_the_key_on_any_nodes() {
    let site = Site::start_with(3, 3, |_| {}).await;
    let address = |node: usize| site.gateway(node).channel_address();
    let routes = [[1, 1, 1, 1, 1], [1, 2, 3, 1, 2], [1, 2, 1, 2, 3], [1, 2, 2, 3, 2]];
    let cases = [0_i32, 0, 1, 2, 1, -1, 400, -400].into_iter().zip(routes.into_iter().cycle());
    for (case, (lead, nodes)) in cases.enumerate() {
        let identity = site.enroll(&format!("web-{case}")).await;
        let mut first = Agent::connect(address(nodes[0]), &identity).await;
        let mut second = Agent::connect(address(nodes[1]), &identity).await;
        for (machine, sent) in [(&mut first, -lead), (&mut second, lead)] {
            machine.lose_counters();
            machine.skip_numbers(sent.try_into().unwrap_or(0));
        }
        first.startup().await;
        until_session(&site, 3, &first, 1).await;
        assert!(takes_key(&mut second, &mut first).await);
        until_session(&site, 3, &first, 2).await;
        first = first.dial_again(address(nodes[2])).await;
        assert!(takes_key(&mut first, &mut second).await);
        let record = until_session(&site, 3, &first, 3).await;
        for node in &nodes[3..] {
            second = second.dial_again(address(*node)).await;
            assert!(!takes_key(&mut second, &mut first).await, "{lead} {nodes:?}");
        }
        let after = site.until_agent(first.id(), "the conflict is known", |agent| agent.key_conflict.is_some()).await;
        assert_eq!(after.epoch, record.epoch, "{lead} {nodes:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn key_conflict_between_nodes_pins_the_session() {
    let site = Site::start_with(3, 2, |_| {}).await;
    let address = |node: usize| site.gateway(node).channel_address();
    let mut first = site.active("web-01").await;
    let mut second = Agent::connect(address(2), &first.identity).await;
    second.skip_numbers(100);
    assert!(takes_key(&mut second, &mut first).await);
    until_session(&site, 2, &first, 2).await;
    first = first.dial_again(address(1)).await;
    assert!(takes_key(&mut first, &mut second).await);
    until_session(&site, 2, &first, 3).await;
    // The owner is busy and does not reply to the probe, so the message numbers decide.
    second = second.dial_again(address(2)).await;
    second.say(&FromAgent::Startup(second.dialect.release.startup())).await;
    second.expect_close().await;
    let record = site.until_agent(first.id(), "the conflict is known", |agent| agent.key_conflict.is_some()).await;
    assert_eq!((record.epoch.get(), site.count(2, KEY_CONFLICTS)), (3, 1));
    // The owner has closed its connection, so it may change its node with any higher number.
    first.skip_numbers(300_000);
    first = first.dial_again(address(2)).await;
    first.startup().await;
    until_session(&site, 2, &first, 4).await;
}

/// The machine either closes each connection, or leaves it open and never uses it again.
#[tokio::test(flavor = "multi_thread")]
async fn machine_with_two_addresses_is_never_refused() {
    let site = Site::start_with(3, 2, |config| config.channel.listen = "0.0.0.0:0".parse().unwrap()).await;
    let cases = [(Transport::Tcp, true), (Transport::Tcp, false), (Transport::Udp, false)];
    for (case, (nodes, (transport, closes))) in
        [1, 2].into_iter().flat_map(|nodes| cases.map(|case| (nodes, case))).enumerate()
    {
        let mut laptop = site.active_as(&format!("laptop-{case}"), Dialect { transport, ..Dialect::default() }).await;
        let mut abandoned = Vec::new();
        for change in 1..=4 {
            let from = ["127.0.0.1", "127.0.0.9"][change % 2].parse().unwrap();
            let (address, dialect) = (site.address_from(change % nodes + 1, from), Dialect { from, ..laptop.dialect });
            let next = Agent::dial(address, &laptop.identity, dialect).await;
            abandoned.push(std::mem::replace(&mut laptop, next));
            if closes {
                abandoned.clear();
            }
            laptop.startup().await;
            assert_eq!(until_session(&site, 2, &laptop, change as u64 + 1).await.key_conflict, None);
        }
    }
    assert_eq!(site.count(1, KEY_CONFLICTS) + site.count(2, KEY_CONFLICTS), 0);
}
