//! Tests of the secure channel, from the startup to the end of a session.

use std::time::Duration;

use muster_control::{
    AgentSet, Change, CommandKind, Control, Millis, Reason, RemoveAgents, Stage, Status, StatusCode, Timestamp,
};
use muster_wazuh::v4::{Cipher, FromAgent, Numbering, SenderCounter, Startup, ToAgent};
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep, timeout};

use crate::support::v4::{Agent, Dialect, Site, Transport};
use crate::support::{TIMEOUT, free_address, until};

#[tokio::test(flavor = "multi_thread")]
async fn agent_is_pending_after_the_ack_and_active_after_a_message() {
    let site = Site::start().await;
    let identity = site.enroll("web-01").await;
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    agent.startup().await;
    let pending = site.until_agent(agent.id(), "the agent is pending", |agent| agent.status == Status::Pending).await;
    assert_eq!(pending.session_node(), Some(site.replica().node_id()));
    assert_eq!(pending.info.version.as_ref().unwrap().as_str(), "Wazuh v4.14.7");
    agent.event(b"wazuh-agent:whatever it is").await;
    site.until_agent(agent.id(), "the agent is active", |agent| agent.status == Status::Active).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn first_keepalive_commits_at_once_and_later_ones_count() {
    let site = Site::start_with(1, 1, |config| config.agents.seen_interval = Duration::from_millis(50)).await;
    let mut agent = site.active("web-01").await;
    let first =
        site.until_agent(agent.id(), "the operating system is known", |agent| agent.info.os.name.is_some()).await;
    assert_eq!(first.info.os.platform.as_ref().unwrap().as_str(), "debian");
    let (id, control) = (agent.id(), || site.replica().view().control);
    let latest = |control: &Control| control.latest_keepalive(control.agents().get(id).unwrap());
    let sending = async {
        while latest(&control()) <= first.last_keepalive {
            agent.keepalive().await; // several, because the first ones may have the same time
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, sending).await.expect("a later keepalive counts");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_disconnects_at_once_and_a_broken_connection_does_not() {
    let site = Site::start().await;
    let agent = site.active("web-01").await;
    let mut agent = site.reconnect(agent).await;
    assert_eq!(site.replica().view().control.agents().get(agent.id()).unwrap().status, Status::Active);
    agent.startup().await;
    agent.shutdown().await;
    let gone =
        site.until_agent(agent.id(), "the agent is disconnected", |agent| agent.status == Status::Disconnected).await;
    assert_eq!(gone.status_code, StatusCode::Shutdown);
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_13_new_connection_replaces_the_old_one() {
    let site = Site::start().await;
    let mut old = site.active("web-01").await;
    let before = site.replica().view().control.agents().get(old.id()).unwrap().epoch;
    let mut new = Agent::connect(site.gateway(1).channel_address(), &old.identity).await;
    new.startup().await;
    old.expect_close().await;
    site.until_agent(new.id(), "the new session exists", |agent| agent.session.is_some() && agent.epoch > before).await;
    new.keepalive().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_before_a_reconnect_are_not_lost() {
    const EVENTS: usize = 100;
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    // Small in the network and slow to unpack, so the node still reads them when the agent returns.
    let text = format!("1:/var/log/a:{}", "x".repeat(60_000));
    let frames: Vec<u8> = (0..EVENTS).flat_map(|_| agent.frame(&FromAgent::decode(text.as_bytes()))).collect();
    agent.stream().write_all(&frames).await.unwrap();
    site.reconnect(agent).await.startup().await;
    site.until_count("muster_agent_messages_total{kind=\"event\"}", EVENTS as u64).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_6_4_moved_agent_is_owned_by_its_new_node() {
    let site = Site::start_with(3, 2, |_| {}).await;
    let identity = site.enroll("web-01").await;
    let mut agents = Vec::new();
    for round in 0..6 {
        let number = round % 2 + 1;
        let here = site.replica().view().index;
        site.replicas.node(number).view_at(here, Instant::now() + TIMEOUT).await.unwrap();
        let mut agent = Agent::connect(site.gateway(number).channel_address(), &identity).await;
        agent.startup().await;
        agent.keepalive().await;
        site.until_agent(agent.id(), "the agent is active on this node", |agent| {
            agent.status == Status::Active && agent.session_node().is_some_and(|node| node.get() == number as u64)
        })
        .await;
        agents.push(agent);
    }
    for agent in &mut agents[..5] {
        // After two quick moves, a node first asks whether the old connection is still in use.
        while let Some(payload) = agent.receive().await {
            assert!(payload.ends_with(b" agent getstate"), "{}", String::from_utf8_lossy(&payload));
        }
    }
    agents[5].keepalive().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn counters_of_all_nodes_follow_the_cluster_time() {
    let site = Site::start_with(3, 2, |_| {}).await;
    let identity = site.enroll("web-01").await;
    let (here, mut last_received) = (site.replica().view().index, None);
    for number in [1, 2, 1] {
        let replica = site.replicas.node(number);
        replica.view_at(here, Instant::now() + TIMEOUT).await.unwrap();
        // Between two entries, each node estimates the cluster time. Only the time in the log is the same for all nodes.
        until("the time in the log has passed the last counter", || async move {
            let time = replica.view().control.clock().since(Timestamp::default());
            let lowest = Numbering { noise: 0, ..SenderCounter::at_time(time.into()).next() };
            (last_received < Some(lowest)).then_some(())
        })
        .await;
        let mut agent = Agent::connect(site.gateway(number).channel_address(), &identity).await;
        agent.last_received = last_received; // each message must have a higher counter
        agent.startup().await;
        last_received = agent.last_received;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_6_1_removed_agent_is_disconnected_and_refused() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let agents = AgentSet::Only(vec![agent.id()]);
    site.propose(Change::RemoveAgents(RemoveAgents { agents, statuses: None, older_than: Millis::new(0), idle: None }))
        .await;
    agent.expect_close().await;
    let mut again = site.reconnect(agent).await;
    again.say(&FromAgent::Startup(Startup::Silent)).await;
    again.expect_close().await;
    site.until_count("muster_agent_connections_closed_total{cause=\"unknown_agent\"}", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_without_messages_is_disconnected() {
    let site = Site::start_with(1, 1, |config| config.agents.disconnection_time = Duration::from_secs(3)).await;
    let mut agent = site.active("web-01").await;
    agent.expect_close().await;
    let gone =
        site.until_agent(agent.id(), "the agent is disconnected", |agent| agent.status == Status::Disconnected).await;
    assert_eq!(gone.status_code, StatusCode::Silent);
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_that_does_not_reconnect_is_disconnected_early() {
    let site = Site::start_with(1, 1, |config| config.agents.lost_after = Duration::from_millis(400)).await;
    let agent = site.active("web-01").await;
    let id = agent.id();
    drop(agent);
    let gone = site.until_agent(id, "the agent is disconnected", |agent| agent.status == Status::Disconnected).await;
    assert_eq!(gone.status_code, StatusCode::ConnectionLost);
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_continue_with_the_next_lease() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let before = site.replica().view().control.agents().get(agent.id()).unwrap().epoch;
    site.renew_lease(1, Duration::from_millis(50)).await;
    site.until_agent(agent.id(), "the lease has expired", |agent| agent.status_code == StatusCode::NodeLost).await;
    site.renew_lease(1, Duration::from_secs(3600)).await;
    site.until_agent(agent.id(), "it is active again", |agent| agent.status == Status::Active && agent.epoch > before)
        .await;
    agent.keepalive().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn newer_agent_version_gets_an_error_and_no_ack() {
    let site = Site::start().await;
    let identity = site.enroll("web-01").await;
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    agent.say(&FromAgent::Startup(Startup::Version("v4.15.0".into()))).await;
    let payload = agent.receive().await.unwrap();
    assert_eq!(ToAgent::decode(&payload), ToAgent::refused_as_too_new());
    agent.expect_close().await;
    site.until_agent(agent.id(), "the code is set", |agent| agent.status_code == StatusCode::TooNew).await;
    let mut agent = site.reconnect(agent).await;
    agent.say(&FromAgent::Startup(Startup::Unreadable)).await;
    agent.expect(&ToAgent::refused_as_unreadable()).await;
    agent.expect_close().await;
    site.until_agent(agent.id(), "the code is set", |agent| agent.status_code == StatusCode::NoVersion).await;
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    site.until_agent(agent.id(), "the status code is cleared", |agent| agent.status_code == StatusCode::None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn newer_agent_version_is_accepted_if_configured() {
    let site = Site::start_with(1, 1, |config| config.agents.allow_higher_versions = true).await;
    let identity = site.enroll("web-01").await;
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    agent.say(&FromAgent::Startup(Startup::Version("v4.15.0".into()))).await;
    agent.expect_ack().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_with_a_fixed_address_needs_no_id() {
    let site = Site::start().await;
    let response = site.request(1, "OSSEC A:'web-01' IP:'src'\n").await;
    let Some(muster_wazuh::v4::enrollment::EnrollmentResponse::Enrolled(identity)) = response else {
        panic!("{response:?}")
    };
    assert_eq!(identity.address.to_string(), "127.0.0.1");
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    agent.startup().await;
    agent.keepalive().await;
    site.until_agent(agent.id(), "the agent is active", |agent| agent.status == Status::Active).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_6_5_stop_closes_ports_first_and_commits_updates() {
    let mut site = Site::start_with(1, 1, |config| config.channel.listen = free_address()).await;
    let mut agent = site.active("web-01").await;
    let address = site.gateway(1).channel_address();
    let half_open = site.enrollment(1).await;
    agent.shutdown().await;
    agent.stream().shutdown().await.unwrap();
    let started = Instant::now();
    site.stop_gateway(1).await;
    assert!(
        started.elapsed() < Duration::from_secs(9),
        "the shutdown did not wait for the enrollment request: {:?}",
        started.elapsed()
    );
    drop(half_open);
    assert!(tokio::net::TcpStream::connect(address).await.is_err());
    let record = site.replica().read().await.unwrap().control.agents().get(agent.id()).unwrap().clone();
    assert_eq!(record.status, Status::Disconnected);
}

/// Returns the state of agents that sent many messages and a shutdown immediately before their node stopped.
async fn statuses_after_shutdown(transport: Transport) -> Vec<(Status, StatusCode)> {
    let mut site = Site::start().await;
    let mut agents = Vec::new();
    for number in 0..8 {
        let dialect = Dialect { transport, ..Dialect::default() };
        agents.push(site.active_as(&format!("web-{number}"), dialect).await);
    }
    let ids: Vec<_> = agents.iter().map(Agent::id).collect();
    for agent in &mut agents {
        if transport == Transport::Tcp {
            agent.stream().set_nodelay(true).unwrap(); // the messages have arrived at the node's socket
        }
        for _ in 0..20 {
            agent.event(&[b'x'; 500]).await;
        }
        agent.shutdown().await;
        if transport == Transport::Tcp {
            agent.stream().shutdown().await.unwrap();
        }
    }
    site.stop_gateway(1).await;
    let control = site.replica().read().await.unwrap().control;
    ids.into_iter().filter_map(|id| control.agents().get(id)).map(|agent| (agent.status, agent.status_code)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_before_the_stop_of_a_node_are_processed() {
    for transport in [Transport::Tcp, Transport::Udp] {
        let known = statuses_after_shutdown(transport).await;
        assert_eq!(known, [(Status::Disconnected, StatusCode::Shutdown); 8], "over {transport:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_counts_if_the_connection_then_breaks() {
    let site = Site::start().await;
    let mut ids = Vec::new();
    for number in 0..8 {
        let mut agent = site.active(&format!("web-{number}")).await;
        let mut bytes = Vec::new();
        for message in [FromAgent::Keepalive(b"x\n"), FromAgent::Keepalive(b"y\n"), FromAgent::Shutdown] {
            bytes.extend(agent.frame(&message));
        }
        ids.push(agent.id());
        agent.stream().set_nodelay(true).unwrap(); // otherwise the bytes may wait, and the reset would discard them
        // A reset follows at once, so the node cannot deliver its replies.
        socket2::SockRef::from(&*agent.stream()).set_linger(Some(Duration::ZERO)).unwrap();
        agent.stream().write_all(&bytes).await.unwrap();
        drop(agent);
    }
    for id in ids {
        site.until_agent(id, "the shutdown is committed", |agent| agent.status_code == StatusCode::Shutdown).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_8_ack_uses_the_cipher_of_the_latest_message() {
    let site = Site::start().await;
    for (name, transport) in [("tcp", Transport::Tcp), ("udp", Transport::Udp)] {
        let mut agent = site.active_as(name, Dialect { transport, ..Dialect::default() }).await;
        for method in [Cipher::Blowfish, Cipher::Aes, Cipher::Blowfish] {
            agent.dialect.method = method;
            agent.keepalive().await;
        }
        site.issue(CommandKind::Restart, agent.id()).await;
        agent.expect_restart().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_12_tcp_accepts_equal_and_falling_counters() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let keepalive = agent.frame(&FromAgent::Keepalive(b"x\n"));
    for _ in 0..3 {
        agent.stream().write_all(&keepalive).await.unwrap();
        agent.expect_ack().await;
    }
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    agent.expect_restart().await;
    site.until_stage(id, command, Stage::Sent).await;
    // The agent has to pass the challenge. Messages that it sent before the challenge count too.
    let mut agent = site.reconnect(agent).await;
    agent.lose_counters();
    agent.startup().await;
    agent.started().await;
    agent.report_checksum("x").await;
    agent.pass_challenge().await;
    agent.expect_ack().await;
    // The number of "Agent started" is below that of the probe's reply, so only the state shows the new process.
    let number = agent.expect_request("agent", "getstate").await;
    agent.reply_with_state(&number, false).await;
    let delivery = site.until_stage(id, command, Stage::Confirmed).await;
    assert_eq!(delivery.reason, Some(Reason::NewProcess));
}
