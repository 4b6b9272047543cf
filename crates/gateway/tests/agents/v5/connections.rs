//! Tests of TLS, limits and timeouts.

use std::sync::Arc;
use std::time::Duration;

use muster_control::{Change, DrainNode, Generation, Millis, NodeId, Outcome, RenewLease, ShortText};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::rustls::version::{TLS12, TLS13};

use crate::support::v5::{Request, Site, Tls};
use crate::support::{TIMEOUT, free_address, until};

#[tokio::test(flavor = "multi_thread")]
async fn trap_2_agents_connect_with_tls_1_3_and_nothing_older() {
    let site = Site::start().await;
    assert!(site.tls.connect_with(site.address(), &[&TLS13]).await.is_ok());
    assert!(site.tls.connect_with(site.address(), &[&TLS12]).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_refuses_the_certificate_is_counted() {
    let site = Site::start().await;
    let other = Tls::new();
    assert!(other.connect_with(site.address(), &[&TLS13]).await.is_err());
    site.until_counted("muster_https_agent_connections_closed_total{cause=\"certificate_refused\"}").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_19_hundreds_of_new_connections_are_served_at_once() {
    let site = Site::start().await;
    let mut agents = Vec::new();
    for number in 0..30 {
        agents.push(site.register(&format!("web-{number}")).await);
    }
    let (site, mut requests) = (Arc::new(site), JoinSet::new());
    for agent in agents.into_iter().cycle().take(300) {
        let site = Arc::clone(&site);
        requests.spawn(async move { site.post(&agent, "control", r#"{"type":"notify"}"#).await.status });
    }
    assert_eq!(requests.join_all().await, [200; 300]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_can_be_used_again_and_closes_when_it_is_idle() {
    let site = Site::start_with(1, |config| config.request_within = Duration::from_secs(5)).await;
    let mut stream = site.tls.connect(site.address()).await;
    let request = b"GET /wazuh-manager/cacerts HTTP/1.1\r\nhost: localhost\r\n\r\n";
    for _ in 0..2 {
        stream.write_all(request).await.unwrap();
        let mut response = Vec::new();
        while !response.ends_with(site.tls.authority.as_bytes()) {
            assert_ne!(timeout(TIMEOUT, stream.read_buf(&mut response)).await.unwrap().unwrap(), 0, "closed");
        }
        assert!(response.starts_with(b"HTTP/1.1 200 "));
    }
    let mut rest = Vec::new();
    // The connection may end without a TLS goodbye.
    _ = timeout(TIMEOUT, stream.read_to_end(&mut rest)).await.expect("the idle connection is closed");
    assert!(!rest.starts_with(b"HTTP/1.1 200 "));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_at_the_limit_replaces_an_idle_one() {
    let site = Site::start_with(1, |config| config.max_connections = 1).await;
    let mut idle = site.tls.connect(site.address()).await;
    assert_eq!(site.send(&Request::get("/wazuh-manager/cacerts")).await.status, 200);
    assert_eq!(timeout(TIMEOUT, idle.read(&mut [0])).await.unwrap().unwrap_or(0), 0);
    site.until_counted("muster_https_agent_connections_closed_total{cause=\"too_many\"}").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_17_a_stopping_node_closes_its_port_and_idle_connections() {
    let site = Site::start_with(1, |config| config.listen = free_address()).await;
    let (address, mut idle) = (site.address(), site.tls.connect(site.address()).await);
    site.stop().await;
    let mut rest = Vec::new();
    _ = timeout(TIMEOUT, idle.read_to_end(&mut rest)).await.expect("the connection is closed");
    assert!(rest.is_empty());
    assert!(TcpStream::connect(address).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_drains_closes_its_port_until_the_drain_ends() {
    let site = Site::start_with(1, |config| config.listen = free_address()).await;
    for number in [1, 2] {
        let renewal = RenewLease {
            node: NodeId::new(number),
            name: format!("node-{number}").parse().unwrap(),
            generation: Generation::new(1),
            lease: Millis::from_secs(3_600),
            address: ShortText::truncated("127.0.0.1"),
            version: ShortText::truncated("0.1.0"),
            system: None,
            responses: None,
            events: None,
        };
        assert_eq!(site.propose(Change::RenewLease(renewal)).await, Outcome::Done);
    }
    for drains in [true, false] {
        let drain = DrainNode { node: NodeId::new(1), drains };
        assert_eq!(site.propose(Change::DrainNode(drain)).await, Outcome::Done);
        let has_changed = || async { (TcpStream::connect(site.address()).await.is_err() == drains).then_some(()) };
        until("the port is closed while the node drains", has_changed).await;
    }
}
