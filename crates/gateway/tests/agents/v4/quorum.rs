//! Tests of a node without a quorum: it acknowledges agents, and commits nothing until the quorum is back.

use std::time::Duration;

use muster_control::{Status, StatusCode};
use muster_gateway::v4::GatewayConfig;
use muster_wazuh::v4::enrollment::EnrollmentResponse;
use muster_wazuh::v4::{FromAgent, Startup};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout};

use crate::support::until;
use crate::support::v4::{Agent, Site};

#[tokio::test(flavor = "multi_thread")]
async fn trap_15_without_quorum_startups_are_acked_and_requests_fail() {
    let mut site = Site::start_with(3, 1, |config| {
        config.agents.commit_within = Duration::from_millis(500);
        config.enrollment.commit_within = Duration::from_secs(5);
        config.channel.identify_within = Duration::from_secs(3);
    })
    .await;
    let mut connected = site.active("web-01").await;
    let identity = site.enroll("web-02").await;
    // Without a quorum, the node could not learn of this agent any more.
    site.until_agent(identity.id.parse().unwrap(), "the node knows the agent", |_| true).await;
    site.replicas.stop(2).await;
    site.replicas.stop(3).await;

    connected.keepalive().await;
    let mut late = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    late.startup().await;
    late.keepalive().await;
    let started = Instant::now();
    let response = site.request(1, "OSSEC A:'web-03'\n").await;
    assert!(matches!(response, Some(EnrollmentResponse::Refused(_))), "{response:?}");
    // The timeout for proposals is longer than this limit.
    assert!(started.elapsed() < Duration::from_secs(20), "{:?}", started.elapsed());
    let mut unknown = identity.clone();
    unknown.id = "999".into();
    let mut unknown = Agent::connect(site.gateway(1).channel_address(), &unknown).await;
    unknown.say(&FromAgent::Startup(Startup::Silent)).await;
    unknown.expect_close().await;
    site.until_count("muster_agent_connections_closed_total{cause=\"cannot_tell\"}", 1).await;
    let record = site.replica().view().control.agents().get(late.id()).unwrap().clone();
    assert_eq!((record.status, record.status_code), (Status::NeverConnected, StatusCode::None));

    site.replicas.restart(2).await;
    site.until_agent(late.id(), "the session is open", |agent| agent.status == Status::Active).await;
    late.keepalive().await;
    connected.keepalive().await;
}

/// Requests a key like an agent that waits 1 s for the response. Returns `None` if the agent gave up.
async fn request_with_timeout(site: &Site, name: &str) -> Option<EnrollmentResponse> {
    let mut stream = site.enrollment(1).await;
    stream.write_all(format!("OSSEC A:'{name}'\n").as_bytes()).await.unwrap();
    let mut response = Vec::new();
    timeout(Duration::from_secs(1), stream.read_to_end(&mut response)).await.ok()?.unwrap();
    EnrollmentResponse::parse(&response).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_18_enrollment_without_quorum_fails_within_a_second() {
    let mut site = Site::start_with(3, 1, |config| {
        let default = GatewayConfig::new(config.node_name.clone(), config.enrollment.listen, config.channel.listen);
        config.enrollment.commit_within = default.enrollment.commit_within;
    })
    .await;
    site.replicas.stop(2).await;
    site.replicas.stop(3).await;
    // The first attempts wait for an election, and the agent gives them up. They must not block its name later.
    let refused = || async {
        request_with_timeout(&site, "web-01")
            .await
            .filter(|response| matches!(response, EnrollmentResponse::Refused(_)))
    };
    until("the refusal arrives before the agent gives up", refused).await;

    site.replicas.restart(2).await;
    let enrolled = || async {
        match request_with_timeout(&site, "web-01").await? {
            EnrollmentResponse::Enrolled(identity) => Some(identity),
            EnrollmentResponse::Refused(_) => None,
        }
    };
    let identity = until("the agent enrolls", enrolled).await;
    let control = site.replica().read().await.unwrap().control;
    let agent = control.agents().named(&identity.name).expect("the agent is registered");
    assert_eq!((agent.id.to_string(), &agent.key), (identity.id, &identity.key));
}
