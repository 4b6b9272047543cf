//! Tests of events that arrive before their sender has proved its key: they are kept, and recordings are not.

use std::net::Ipv4Addr;
use std::time::Duration;

use muster_control::{Status, StatusCode};
use muster_gateway::v4::GatewayConfig;
use muster_wazuh::v4::{Event, FromAgent, RequestNumber, ToAgent};
use tempfile::TempDir;
use tokio::net::UnixDatagram;
use tokio::time::{Instant, timeout};

use crate::support::v4::{Agent, Dialect, Site, Transport, Wire};
use crate::support::{TIMEOUT, free_address, until};

/// The analysis daemon of all nodes.
struct Analysis {
    directory: TempDir,
    socket: UnixDatagram,
}

impl Analysis {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self { socket: UnixDatagram::bind(directory.path().join("queue")).unwrap(), directory }
    }

    fn configure(&self, config: &mut GatewayConfig) {
        config.events.socket = Some(self.directory.path().join("queue"));
    }

    /// Checks that the next events have these lines.
    async fn expect(&self, lines: &[&str]) {
        for line in lines {
            let mut bytes = [0; 1024];
            let length = timeout(TIMEOUT, self.socket.recv(&mut bytes)).await.expect(line).unwrap();
            assert_eq!(String::from_utf8_lossy(&bytes[..length]), format!("1:[001] (web-01) any->log:{line}"));
        }
    }
}

/// Sends a line, and returns the recording of its datagram.
async fn log(agent: &mut Agent, line: &str) -> Vec<u8> {
    let envelope = agent.envelope(&FromAgent::Event(Event { queue: b'1', text: format!("log:{line}").as_bytes() }));
    agent.wire.send(&envelope).await;
    envelope
}

/// Lets the agent's datagrams reach another node, as a floating address does.
async fn move_address(site: &Site, agent: &mut Agent, node: usize) {
    let applied = site.replica().view().index;
    site.replicas.node(node).view_at(applied, Instant::now() + TIMEOUT).await.unwrap();
    let Wire::Udp(socket) = &agent.wire else { panic!("the agent uses TCP") };
    socket.connect(site.gateway(node).channel_address()).await.unwrap();
    agent.last_received = None;
}

/// Sends recordings from another address, which gets a challenge.
async fn replay(site: &Site, node: usize, recorded: &[Vec<u8>]) {
    let from = Ipv4Addr::new(127, 0, 0, 2).into();
    let mut thief = Wire::connect(Transport::Udp, from, site.gateway(node).channel_address()).await;
    for envelope in recorded {
        thief.send(envelope).await;
    }
    thief.receive().await.expect("a challenge");
}

fn unverified(site: &Site, node: usize) -> u64 {
    site.count(node, "muster_agent_events_dropped_total{cause=\"unverified\"}")
}

#[tokio::test(flavor = "multi_thread")]
async fn move_of_the_address_loses_and_repeats_no_udp_event() {
    let analysis = Analysis::new();
    let site = Site::start_with(3, 2, |config| analysis.configure(config)).await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let old = log(&mut agent, "old").await;
    agent.skip_numbers(200);
    let recent = log(&mut agent, "recent").await;
    analysis.expect(&["old", "recent"]).await;

    move_address(&site, &mut agent, 2).await;
    replay(&site, 2, &[old.clone(), recent.clone()]).await;
    agent.wire.send(&old).await; // with a forged source
    let first = log(&mut agent, "first").await;
    agent.wire.send(&first).await;
    log(&mut agent, "second").await;
    agent.expect_request("agent", "getstate").await;
    agent.expect(&ToAgent::ForceReconnect).await;
    for recorded in [&old, &recent, &first] {
        agent.wire.send(recorded).await;
    }
    log(&mut agent, "third").await;
    let delayed = agent.envelope(&FromAgent::Event(Event { queue: b'1', text: b"log:delayed" }));
    let mut agent = agent.dial_again(site.gateway(2).channel_address()).await;
    agent.startup().await;
    for datagram in [&delayed, &delayed, &recent, &first] {
        agent.wire.send(datagram).await;
    }
    log(&mut agent, "last").await;
    analysis.expect(&["first", "second", "third", "delayed", "last"]).await;
    assert_eq!(unverified(&site, 2), 1, "only the recent recording with a forged source looks like a late event");
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_keeps_udp_events_and_refuses_replays() {
    let analysis = Analysis::new();
    let address = free_address();
    let configure = |config: &mut GatewayConfig| {
        analysis.configure(config);
        config.channel.listen = address;
    };
    let mut site = Site::start_with(1, 1, configure).await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let recorded = log(&mut agent, "before").await;
    analysis.expect(&["before"]).await;
    site.stop_gateway(1).await;
    site.renew_lease(1, Duration::from_millis(50)).await;
    site.until_agent(agent.id(), "the lease has expired", |agent| agent.status_code == StatusCode::NodeLost).await;
    site.start_gateway(1, configure).await;

    agent.last_received = None;
    replay(&site, 1, std::slice::from_ref(&recorded)).await;
    log(&mut agent, "first").await;
    log(&mut agent, "second").await;
    agent.pass_challenge().await;
    agent.wire.send(&recorded).await;
    log(&mut agent, "third").await;
    analysis.expect(&["first", "second", "third"]).await;
    site.until_agent(agent.id(), "the session resumed", |agent| agent.status == Status::Active).await;
    assert_eq!(unverified(&site, 1), 1, "only the recent recording with a forged source looks like a late event");
}

#[tokio::test(flavor = "multi_thread")]
async fn events_of_an_agent_from_a_snapshot_wait_for_its_reply() {
    for dialect in [Dialect::udp(), Dialect::default()] {
        let analysis = Analysis::new();
        let site = Site::start_with(1, 1, |config| analysis.configure(config)).await;
        let mut agent = site.active_as("web-01", dialect).await;
        for _boot in 0..2 {
            agent = site.reconnect(agent).await;
            agent.lose_counters();
            agent.startup().await;
            let lines = Vec::from_iter((0..100).map(|number| format!("{number} {}", "x".repeat(800))));
            for line in &lines {
                log(&mut agent, line).await;
            }
            agent.pass_challenge().await;
            analysis.expect(&Vec::from_iter(lines.iter().map(String::as_str))).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn session_replayed_with_a_forged_source_has_no_effect() {
    let analysis = Analysis::new();
    let site = Site::start_with(1, 1, |config| analysis.configure(config)).await;
    let identity = site.enroll("web-01").await;
    let mut agent = Agent::dial(site.gateway(1).channel_address(), &identity, Dialect::udp()).await;
    let startup = agent.envelope(&FromAgent::Startup(agent.dialect.release.startup()));
    agent.wire.send(&startup).await;
    agent.expect_ack().await;
    let recorded = log(&mut agent, "first").await;
    agent.wire.send(&startup).await;
    agent.wire.send(&recorded).await;
    agent.expect_ack().await;
    log(&mut agent, "second").await;
    analysis.expect(&["first", "second"]).await;
    agent.pass_challenge().await;
    agent.wire.send(&recorded).await;
    log(&mut agent, "third").await;
    analysis.expect(&["third"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn startup_replayed_during_a_move_opens_no_session() {
    let site = Site::start_with(3, 2, |_| {}).await;
    let identity = site.enroll("web-01").await;
    let mut agent = Agent::dial(site.gateway(1).channel_address(), &identity, Dialect::udp()).await;
    let startup = agent.envelope(&FromAgent::Startup(agent.dialect.release.startup()));
    agent.wire.send(&startup).await;
    agent.expect_ack().await;
    agent.keepalive().await;
    site.until_reported(agent.id()).await;
    move_address(&site, &mut agent, 2).await;
    agent.wire.send(&startup).await; // with a forged source
    agent.expect_ack().await;
    agent.expect_request("agent", "getstate").await;
    agent.expect(&ToAgent::ForceReconnect).await;
    assert_eq!(site.count(2, "muster_agent_udp_sessions"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_without_a_reply_to_the_challenge_count_as_lost() {
    let analysis = Analysis::new();
    let site = Site::start_with(3, 2, |config| analysis.configure(config)).await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    move_address(&site, &mut agent, 2).await;
    log(&mut agent, "first").await;
    log(&mut agent, "second").await;
    agent.receive().await.expect("a challenge");
    let mut agent = agent.dial_again(site.gateway(2).channel_address()).await;
    agent.startup().await;
    until("both events are counted", || async { (unverified(&site, 2) == 2).then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn event_that_overtakes_a_tcp_startup_is_kept() {
    let analysis = Analysis::new();
    let site = Site::start_with(1, 1, |config| analysis.configure(config)).await;
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &site.enroll("web-01").await).await;
    log(&mut agent, "first").await;
    agent.startup().await;
    log(&mut agent, "second").await;
    analysis.expect(&["first", "second"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ack_of_a_udp_startup_comes_before_that_of_a_reply() {
    let site = Site::start().await;
    let agent = site.active_as("web-01", Dialect::udp()).await;
    let mut agent = site.reconnect(agent).await;
    let number = RequestNumber::new("5f3a9c01").unwrap();
    agent.say(&FromAgent::Reply { number, body: b"ok " }).await;
    agent.startup().await;

    // After two takeovers, the next startup waits for a probe of the previous socket.
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    let mut agent = site.reconnect(agent).await;
    agent.say(&FromAgent::Startup(agent.dialect.release.startup())).await;
    for _ in 0..2 {
        agent.say(&FromAgent::Reply { number, body: b"ok " }).await;
    }
    agent.expect_ack().await;
    agent.expect(&ToAgent::RequestAck(number)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn event_on_the_next_socket_may_overtake_the_startup() {
    let analysis = Analysis::new();
    let site = Site::start_with(3, 2, |config| analysis.configure(config)).await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    move_address(&site, &mut agent, 2).await;
    log(&mut agent, "first").await;
    agent.expect_request("agent", "getstate").await;
    agent.expect(&ToAgent::ForceReconnect).await;
    let mut agent = agent.dial_again(site.gateway(2).channel_address()).await;
    log(&mut agent, "early").await;
    agent.startup().await;
    analysis.expect(&["first", "early"]).await;
}

/// The other node may have forwarded it, so it is dropped, but not silently.
#[tokio::test(flavor = "multi_thread")]
async fn event_that_arrives_after_the_startup_on_a_new_node_is_counted() {
    let analysis = Analysis::new();
    let site = Site::start_with(3, 2, |config| analysis.configure(config)).await;
    let agent = site.active_as("web-01", Dialect::udp()).await;
    let late = agent.envelope(&FromAgent::Event(Event { queue: b'1', text: b"log:late" }));
    let applied = site.replica().view().index;
    site.replicas.node(2).view_at(applied, Instant::now() + TIMEOUT).await.unwrap();
    let mut agent = agent.dial_again(site.gateway(2).channel_address()).await;
    agent.startup().await;
    agent.wire.send(&late).await;
    log(&mut agent, "next").await;
    analysis.expect(&["next"]).await;
    assert_eq!(unverified(&site, 2), 1);
}
