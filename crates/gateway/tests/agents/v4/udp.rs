//! Tests of UDP: associations instead of connections, and protection against other senders.

use std::net::Ipv4Addr;
use std::time::Duration;

use muster_control::{Change, CommandKind, EnrollAgent, Epoch, Outcome, Stage, Status, StatusCode};
use muster_gateway::v4::Protocol;
use muster_wazuh::v4::envelope::{PING, PONG};
use muster_wazuh::v4::{Event, FromAgent, RequestNumber, Startup, ToAgent};
use tokio::net::UdpSocket;

use crate::support::v4::{Agent, Dialect, Release, Site, Transport, Wire};
use crate::support::{free_address, until};

fn dropped(cause: &str) -> String {
    format!("muster_agent_datagrams_dropped_total{{cause=\"{cause}\"}}")
}

/// Returns another sender, with another address.
async fn other(site: &Site) -> Wire {
    Wire::connect(Transport::Udp, Ipv4Addr::new(127, 0, 0, 2).into(), site.gateway(1).channel_address()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_datagram_is_dropped_and_counted() {
    let site = Site::start().await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let keepalive = agent.envelope(&FromAgent::Keepalive(b"x\n"));
    agent.wire.send(&keepalive).await;
    agent.expect_ack().await;
    agent.wire.send(&keepalive).await;
    site.until_count(&dropped("repeated"), 1).await;
    let mut thief = other(&site).await;
    thief.send(&keepalive).await;
    site.until_count(&dropped("repeated"), 2).await;
    agent.wire.expect_quiet().await;
    thief.expect_quiet().await;
    agent.keepalive().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replayed_startup_does_not_replace_the_session() {
    let site = Site::start().await;
    let identity = site.enroll("web-01").await;
    let mut agent = Agent::dial(site.gateway(1).channel_address(), &identity, Dialect::udp()).await;
    let startup = agent.envelope(&FromAgent::Startup(agent.dialect.release.startup()));
    agent.wire.send(&startup).await;
    agent.expect_ack().await;
    agent.keepalive().await;
    let before = site.until_agent(agent.id(), "the agent is active", |agent| agent.status == Status::Active).await;
    let mut thief = other(&site).await;
    for _ in 0..2 {
        thief.send(&startup).await;
    }
    site.until_count(&dropped("repeated"), 2).await;
    // The node replied as it would reply to the agent, but the other sender cannot use the reply.
    thief.receive().await.unwrap();
    thief.receive().await.unwrap();
    thief.expect_quiet().await; // the node sends at most one challenge per second
    let command = site.issue(CommandKind::Restart, agent.id()).await;
    agent.expect_restart().await;
    site.until_stage(agent.id(), command, Stage::Sent).await;
    assert_eq!(site.replica().view().control.agents().get(agent.id()).unwrap().epoch, before.epoch);
    thief.expect_quiet().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn counter_reset_is_accepted_after_the_challenge() {
    let site = Site::start().await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    for _ in 0..5 {
        agent.keepalive().await;
    }
    let before = site.until_agent(agent.id(), "the agent is active", |agent| agent.status == Status::Active).await;
    let mut restored = site.reconnect(agent).await;
    restored.lose_counters();
    restored.startup().await;
    restored.pass_challenge().await;
    site.until_agent(restored.id(), "the agent has a new session", |agent| agent.epoch > before.epoch).await;
    restored.keepalive().await;
    site.until_agent(restored.id(), "the agent is active", |agent| agent.status == Status::Active).await;
    site.issue(CommandKind::Restart, restored.id()).await;
    restored.expect_restart().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn datagrams_from_before_a_counter_reset_are_ignored() {
    let site = Site::start().await;
    let agent = site.active_as("web-01", Dialect::udp()).await;
    let far = agent.envelope(&FromAgent::Shutdown);
    let mut agent = site.reconnect(agent).await;
    agent.lose_counters();
    let near = [(); 50].map(|()| agent.envelope(&FromAgent::Shutdown));
    agent.lose_counters();
    agent.startup().await;
    agent.pass_challenge().await;
    agent.keepalive().await;
    let is_back = |agent: &muster_control::Agent| agent.status == Status::Active && agent.epoch == Epoch::new(2);
    site.until_agent(agent.id(), "the agent is active again", is_back).await;
    let before = site.count(1, &dropped("repeated"));
    other(&site).await.send(&near[49]).await;
    site.until_count(&dropped("repeated"), before + 1).await;
    // Not even with the source address of the agent.
    agent.wire.send(&far).await;
    site.until_count(&dropped("repeated"), before + 2).await;
    agent.keepalive().await;
    site.issue(CommandKind::Restart, agent.id()).await;
    agent.expect_restart().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replayed_startup_does_not_block_the_challenge() {
    let site = Site::start().await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let recorded = agent.envelope(&FromAgent::Startup(agent.dialect.release.startup()));
    agent.keepalive().await;
    let mut agent = site.reconnect(agent).await;
    agent.lose_counters();
    let mut thief = other(&site).await;
    thief.send(&recorded).await;
    for _ in 0..2 {
        thief.receive().await.expect("an ack and a challenge");
    }
    agent.startup().await;
    thief.send(&recorded).await;
    site.until_count(&dropped("repeated"), 3).await; // the startup of the agent is one of them
    agent.pass_challenge().await;
    agent.keepalive().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_control_messages_change_the_reply_address() {
    let site = Site::start().await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let event = agent.envelope(&FromAgent::Event(Event { queue: b'1', text: b"a:b" }));
    let events = "muster_agent_messages_total{kind=\"event\"}";
    let before = site.count(1, events);
    other(&site).await.send(&event).await;
    site.until_count(events, before + 1).await;
    site.issue(CommandKind::Reconnect, agent.id()).await;
    agent.answer_probe().await;
    agent.expect(&ToAgent::ForceReconnect).await;
    agent = site.reconnect(agent).await;
    agent.startup().await;
    agent.keepalive().await;
    let is_back = |agent: &muster_control::Agent| agent.status == Status::Active && agent.epoch == Epoch::new(2);
    site.until_agent(agent.id(), "the agent is active again", is_back).await;
    // The agent's public address has changed. The agent does not know this and sends no startup.
    let mut agent = site.reconnect(agent).await;
    agent.keepalive().await;
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    let number = agent.expect_restart().await;
    agent.reply(&number, b"ok ").await;
    site.until_stage(id, command, Stage::Acknowledged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_reply_is_acked_each_time() {
    let site = Site::start().await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    let number = agent.expect_restart().await;
    for _ in 0..3 {
        agent.reply(&number, b"ok ").await;
    }
    assert_eq!(site.until_stage(id, command, Stage::Acknowledged).await.attempts, 1);
    // The node acknowledges unexpected replies too. Without the ack, the agent sends no other reply.
    agent.reply("5f3a9c01", b"ok ").await;
    agent.keepalive().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn late_shutdown_of_the_previous_process_is_ignored() {
    let site = Site::start().await;
    let agent = site.active_as("web-01", Dialect::udp()).await;
    let shutdown = agent.envelope(&FromAgent::Shutdown);
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    other(&site).await.send(&shutdown).await;
    site.until_count(&dropped("outdated"), 1).await;
    agent.keepalive().await;
    site.until_agent(agent.id(), "the agent is active", |agent| agent.status == Status::Active).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_resumes_only_agents_that_send_to_it() {
    // The next gateway must listen on the same port.
    let mut site = Site::start_with(1, 1, |config| config.channel.listen = free_address()).await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let before = site.replica().view().control.agents().get(agent.id()).unwrap().epoch;
    let address = site.gateway(1).channel_address();
    let recorded = agent.envelope(&FromAgent::Keepalive(b"x\n"));
    site.stop_gateway(1).await;
    site.renew_lease(1, Duration::from_millis(50)).await;
    site.until_agent(agent.id(), "the lease has expired", |agent| agent.status_code == StatusCode::NodeLost).await;
    site.start_gateway(1, |config| config.channel.listen = address).await;
    let mut thief = other(&site).await;
    thief.send(&recorded).await;
    thief.receive().await.expect("a request");
    thief.expect_quiet().await;
    agent.report_checksum("x").await;
    let number = agent.expect_request("agent", "getstate").await;
    agent.expect_ack().await;
    agent.reply_with_state(&number, true).await;
    site.until_agent(agent.id(), "the session resumed", |agent| agent.epoch > before && agent.status == Status::Active)
        .await;
    site.issue(CommandKind::Restart, agent.id()).await;
    agent.expect_restart().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn timed_out_agent_gets_a_reconnect_if_it_supports_one() {
    let site = Site::start_with(1, 1, |config| config.agents.disconnection_time = Duration::from_secs(3)).await;
    let old = Dialect { release: Release::ALL[1], ..Dialect::udp() };
    for (name, dialect) in [("new", Dialect::udp()), ("old", old)] {
        let mut agent = site.active_as(name, dialect).await;
        let gone = site
            .until_agent(agent.id(), "the agent is disconnected", |agent| agent.status == Status::Disconnected)
            .await;
        assert_eq!(gone.status_code, StatusCode::Silent);
        let before = site.count(1, &dropped("no_session"));
        agent.say(&FromAgent::Keepalive(&dialect.release.keepalive())).await;
        site.until_count(&dropped("no_session"), before + 1).await;
        if dialect.release.obeys_reconnect() {
            agent.expect_request("agent", "getstate").await;
            agent.expect(&ToAgent::ForceReconnect).await;
        } else {
            agent.wire.expect_quiet().await; // any message would prevent the agent from reconnecting
        }
        let mut agent = site.reconnect(agent).await;
        agent.startup().await;
        agent.keepalive().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn late_datagram_does_not_move_an_agent_back() {
    let site = Site::start_with(3, 2, |_| {}).await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let late = agent.envelope(&FromAgent::Keepalive(b"x\n"));
    let there = site.gateway(2).channel_address();
    let elsewhere = Wire::connect(Transport::Udp, agent.dialect.from, there).await;
    let mut previous = std::mem::replace(&mut agent.wire, elsewhere);
    agent.last_received = None; // the other node has its own counters
    agent.startup().await;
    agent.keepalive().await;
    let node = site.replicas.node(2).node_id();
    let moved =
        site.until_agent(agent.id(), "the agent is on node 2", |agent| agent.session_node() == Some(node)).await;
    let sessions = || async { (site.count(1, "muster_agent_udp_sessions") == 0).then_some(()) };
    until("node 1 has no session", sessions).await;

    previous.send(&late).await;
    (agent.wire, agent.last_received) = (previous, None);
    // The node requests a reconnect only if the agent replies.
    agent.expect_request("agent", "getstate").await;
    agent.expect(&ToAgent::ForceReconnect).await;
    let record = site.replica().view().control.agents().get(agent.id()).cloned().unwrap();
    assert_eq!(record.epoch, moved.epoch);
}

#[tokio::test(flavor = "multi_thread")]
async fn unauthenticated_datagrams_are_only_counted() {
    let site = Site::start().await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let mut socket = other(&site).await;
    // The length of undecryptable data is not a multiple of the block size: with one key in 256, random data would
    // start with `!`.
    for (datagram, cause) in [
        (&b""[..], "unknown_method"),
        (b"GET / HTTP/1.1", "unknown_method"),
        (b"!1a!#AES:0123456789abcdef", "malformed_id"),
        (b"!999!#AES:0123456789abcdef", "unknown_agent"),
        (b"!1!#AES:0123456789abcdef", "unknown_agent"),
        (b"#AES:0123456789abcdef", "unknown_agent"),
        (b"!001!#AES:0123456789abcde", "undecryptable"),
        (b"!001!:0123456", "undecryptable"),
        (&[&b"!001!#AES:"[..], &[7; 60_001]].concat(), "undecryptable"),
        (&[&b"!999!#AES:"[..], &[7; 60_000]].concat(), "unknown_agent"),
    ] {
        let before = site.count(1, &dropped(cause));
        socket.send(datagram).await;
        site.until_count(&dropped(cause), before + 1).await;
    }
    let mut thief = agent.identity.clone();
    thief.key = "ab".repeat(32).parse().unwrap();
    let mut thief = Agent::dial(site.gateway(1).channel_address(), &thief, Dialect::udp()).await;
    let before = site.count(1, &dropped("undecryptable"));
    thief.say(&FromAgent::Startup(Release::LATEST.startup())).await;
    site.until_count(&dropped("undecryptable"), before + 1).await;
    socket.expect_quiet().await;
    thief.wire.expect_quiet().await;
    site.issue(CommandKind::Restart, agent.id()).await;
    agent.expect_restart().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn datagram_backlog_is_limited() {
    let site = Site::start_with(1, 1, |config| config.channel.udp_backlog = 1_000).await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let event = agent.envelope(&FromAgent::Other(&noise(2_000)));
    agent.wire.send(&event).await;
    site.until_count(&dropped("busy"), 1).await;
    agent.keepalive().await;
}

/// Returns bytes that do not compress.
fn noise(count: u64) -> Vec<u8> {
    (0..count).map(|number| (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn udp_probe_needs_no_key() {
    let site = Site::start().await;
    let mut probe = other(&site).await;
    for _ in 0..2 {
        probe.send(PING).await;
        assert_eq!(probe.receive().await.unwrap(), PONG);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_may_change_between_tcp_and_udp() {
    let site = Site::start().await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    for transport in [Transport::Tcp, Transport::Udp, Transport::Tcp] {
        let before = site.replica().view().control.agents().get(agent.id()).unwrap().epoch;
        agent.dialect.transport = transport;
        agent = site.reconnect(agent).await;
        agent.startup().await;
        agent.keepalive().await;
        let is_new = |agent: &muster_control::Agent| agent.epoch > before && agent.status == Status::Active;
        site.until_agent(agent.id(), "the new session is active", is_new).await;
    }
    site.issue(CommandKind::Restart, agent.id()).await;
    agent.expect_restart().await;
    let sessions = || async { (site.count(1, "muster_agent_udp_sessions") == 0).then_some(()) };
    until("the node has no session over UDP", sessions).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tcp_or_udp_can_be_disabled() {
    // No other process uses these addresses.
    let site = Site::start_with(1, 1, |config| {
        (config.channel.protocol, config.channel.listen) = (vec![Protocol::Udp], free_address());
    })
    .await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    agent.keepalive().await;
    assert!(tokio::net::TcpStream::connect(site.gateway(1).channel_address()).await.is_err());

    let site = Site::start_with(1, 1, |config| {
        (config.channel.protocol, config.channel.listen) = (vec![Protocol::Tcp], free_address());
    })
    .await;
    let mut agent = site.active("web-01").await;
    agent.keepalive().await;
    UdpSocket::bind(site.gateway(1).channel_address()).await.expect("the UDP port is free");
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_agent_is_looked_up_with_a_linearizable_read() {
    // Node 1 misses the registration, and restarts while no other node can send it.
    let mut site = Site::start_with(3, 0, |_| {}).await;
    site.replicas.stop(1).await;
    let key = "0f".repeat(32);
    let enroll = EnrollAgent::new("web-01".parse().unwrap(), key.parse().unwrap());
    let Outcome::Enrolled(enrolled) = site.propose(Change::EnrollAgent(enroll)).await else { panic!("not enrolled") };
    site.replicas.stop(2).await;
    site.replicas.stop(3).await;
    site.replicas.restart(1).await;
    site.start_gateway_without_lease(1, |_| {});

    let identity = format!("{} web-01 any {key}", enrolled.agent).parse().unwrap();
    let mut agent = Agent::dial(site.gateway(1).channel_address(), &identity, Dialect::udp()).await;
    agent.say(&FromAgent::Startup(agent.dialect.release.startup())).await;
    // The node reads datagrams in order. If it has replied to the probe, it has searched its own state for the agent.
    let mut probe = other(&site).await;
    probe.send(PING).await;
    assert_eq!(probe.receive().await.as_deref(), Some(PONG));
    assert!(site.replica().view().control.agents().get(enrolled.agent).is_none());

    site.replicas.restart(2).await;
    site.replicas.restart(3).await;
    agent.expect_ack().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn constant_counters_are_accepted_without_verify_msg_id() {
    let site = Site::start_with(1, 1, |config| config.channel.verify_msg_id = false).await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let event = Event { queue: b'1', text: b"a:b" };
    let constant = agent.envelope(&FromAgent::Event(event));
    agent.wire.send(&constant).await;
    let keepalive = agent.envelope(&FromAgent::Keepalive(b"x\n"));
    for _ in 0..3 {
        agent.wire.send(&keepalive).await;
        agent.expect_ack().await;
    }
    let number = RequestNumber::new("1").unwrap();
    let reply = agent.envelope(&FromAgent::Reply { number, body: b"ok " });
    for _ in 0..2 {
        agent.wire.send(&reply).await;
        agent.expect(&ToAgent::RequestAck(number)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn newer_agent_version_is_refused_over_udp_each_time() {
    let site = Site::start().await;
    let identity = site.enroll("web-01").await;
    let mut agent = Agent::dial(site.gateway(1).channel_address(), &identity, Dialect::udp()).await;
    let startup = agent.envelope(&FromAgent::Startup(Startup::Version("v4.15.0".into())));
    for _ in 0..2 {
        agent.wire.send(&startup).await;
        agent.expect(&ToAgent::refused_as_too_new()).await;
    }
    site.until_count(&dropped("version_refused"), 2).await;
    agent.wire.expect_quiet().await;
    let record = site
        .until_agent(agent.id(), "the status code gives the reason", |agent| agent.status_code == StatusCode::TooNew)
        .await;
    assert_eq!(record.status, Status::NeverConnected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_number_is_never_used_twice() {
    let site = Site::start().await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    agent.answer_probe().await;
    // Without a confirmation and a reply, the command may have been lost. It is not sent again.
    let payload = agent.receive().await.unwrap();
    let ToAgent::Request { number, .. } = ToAgent::decode(&payload) else { panic!("{payload:?}") };
    let first = number.to_string();
    agent.keepalive().await;
    agent.wire.expect_quiet().await;
    agent.reply(&first, b"err Connection refused").await;
    site.until_stage(id, command, Stage::Queued).await;
    let second = agent.expect_restart().await;
    assert_ne!(first, second);
    agent.reply(&second, b"ok ").await;
    assert_eq!(site.until_stage(id, command, Stage::Acknowledged).await.attempts, 2);
}
