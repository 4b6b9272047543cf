//! Tests of load balancers that report the addresses of agents with the PROXY protocol.

use std::io;
use std::net::SocketAddr;

use muster_gateway::v4::GatewayConfig;
use muster_wazuh::v4::enrollment::EnrollmentResponse;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::support::v4::{Agent, Site};

/// Starts a gateway that trusts the address of this test as a balancer.
async fn start(adapt: impl Fn(&mut GatewayConfig)) -> Site {
    Site::start_with(1, 1, |config| {
        config.channel.balancers = vec!["127.0.0.1".parse().unwrap()];
        config.enrollment.balancers = config.channel.balancers.clone();
        adapt(config);
    })
    .await
}

/// Returns a header of version 1 for the client 192.0.2.`host`.
fn version_1(host: u8) -> Vec<u8> {
    format!("PROXY TCP4 192.0.2.{host} 192.0.2.1 40000 1514\r\n").into_bytes()
}

/// Returns the same header in version 2.
fn version_2(host: u8) -> Vec<u8> {
    [&b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c"[..], &[192, 0, 2, host, 192, 0, 2, 1, 0x9c, 0x40, 0x05, 0xea]].concat()
}

async fn connect(address: SocketAddr, header: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(header).await.unwrap();
    stream
}

async fn shake_hands(site: &Site, header: &[u8]) -> io::Result<TlsStream<TcpStream>> {
    let stream = connect(site.gateway(1).enrollment_address(), header).await;
    TlsConnector::from(site.tls.client()).connect("localhost".try_into().unwrap(), stream).await
}

async fn enroll(site: &Site, header: &[u8], line: &str) -> io::Result<EnrollmentResponse> {
    let mut stream = shake_hands(site, header).await?;
    stream.write_all(line.as_bytes()).await?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await?;
    Ok(EnrollmentResponse::parse(&response).unwrap().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_is_bound_to_the_reported_address() {
    let site = start(|config| config.enrollment.use_source_ip = true).await;
    let channel = site.gateway(1).channel_address();
    for (host, header) in [(7, version_1 as fn(u8) -> Vec<u8>), (8, version_2)] {
        let response = enroll(&site, &header(host), &format!("OSSEC A:'web-{host}'\n")).await.unwrap();
        let EnrollmentResponse::Enrolled(mut identity) = response else { panic!("{response:?}") };
        assert_eq!(identity.address.to_string(), format!("192.0.2.{host}"));
        let mut agent = Agent::over(connect(channel, &header(host)).await, &identity);
        agent.startup().await;
        agent.keepalive().await;
        let peer = format!("192.0.2.{host}:40000");
        let has_peer =
            |agent: &muster_control::Agent| agent.session.as_ref().is_some_and(|open| open.peer.as_str() == peer);
        site.until_agent(agent.id(), "the session has the reported address", has_peer).await;

        identity.address = "any".parse().unwrap(); // the agent then sends its id
        let mut elsewhere = Agent::over(connect(channel, &header(99)).await, &identity);
        elsewhere.event(b"1:test:text").await;
        elsewhere.expect_close().await;
    }
    site.until_count("muster_agent_connections_closed_total{cause=\"foreign_address\"}", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_of_enrollment_count_the_reported_address() {
    let site = start(|config| {
        config.enrollment.password = Some("open sesame".parse().unwrap());
        (config.enrollment.failed_passwords, config.enrollment.enrollments_per_address) = (1, 1);
        config.enrollment.max_per_peer = 1;
    })
    .await;
    let line = |name: &str| format!("OSSEC PASS: open sesame OSSEC A:'{name}'\n");
    // The address of the balancer itself is blocked too.
    for (count, header) in [(1, version_1(2)), (2, Vec::new())] {
        assert!(matches!(enroll(&site, &header, "OSSEC A:'guess'\n").await, Ok(EnrollmentResponse::Refused(_))));
        site.until_count("muster_enrollments_total{result=\"wrong_password\"}", count).await;
        assert!(shake_hands(&site, &header).await.is_err());
    }
    let _open = shake_hands(&site, &version_1(3)).await.unwrap();
    assert!(shake_hands(&site, &version_2(3)).await.is_err());
    for host in [4, 5] {
        let response = enroll(&site, &version_1(host), &line(&format!("web-{host}"))).await;
        assert!(matches!(response, Ok(EnrollmentResponse::Enrolled(_))), "{response:?}");
    }
    site.until_count("muster_enrollments_total{result=\"enrolled\"}", 2).await;
    assert!(matches!(enroll(&site, &version_1(4), &line("web-6")).await, Ok(EnrollmentResponse::Refused(_))));
    site.until_count("muster_enrollments_total{result=\"rate_limited\"}", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_header_of_an_unlisted_sender_is_refused() {
    let site = Site::start_with(1, 1, |config| config.channel.balancers = vec!["192.0.2.0/24".parse().unwrap()]).await;
    let identity = site.enroll("web-01").await;
    for header in [version_1(7), version_2(7)] {
        assert!(shake_hands(&site, &header).await.is_err());
        let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
        agent.stream().write_all(&header).await.unwrap();
        agent.expect_close().await;
    }
    site.until_count("muster_agent_connections_closed_total{cause=\"proxy_header\"}", 2).await;
}
