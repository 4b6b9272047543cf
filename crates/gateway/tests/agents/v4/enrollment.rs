//! Tests of enrollment over TLS.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_control::{Change, Millis, Status};
use muster_wazuh::v4::enrollment::{EnrollmentResponse, RequestLine};
use muster_wazuh::v4::{ClientKeyLine, key_hash};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::support::v4::{Agent, Dialect, Site};
use crate::support::{TIMEOUT, until};

fn refused(response: Option<EnrollmentResponse>) -> String {
    match response {
        Some(EnrollmentResponse::Refused(text)) => text,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_is_registered_before_it_gets_its_key() {
    let site = Site::start().await;
    site.propose(Change::CreateGroup("web".parse().unwrap())).await;
    let response = site.request(1, "OSSEC A:'web-01' V:'v4.14.7' G:'web' IP:'10.0.0.0/8'\n").await;
    let Some(EnrollmentResponse::Enrolled(identity)) = response else { panic!("{response:?}") };
    assert_eq!((identity.id.as_str(), identity.address.to_string().as_str()), ("001", "10.0.0.0/8"));
    let control = site.replica().read().await.unwrap().control;
    let agent = control.agents().get(identity.id.parse().unwrap()).unwrap();
    assert_eq!((&agent.key, agent.status), (&identity.key, Status::NeverConnected));
    assert_eq!(agent.registered_from.as_ref().unwrap().as_str(), "127.0.0.1");
    assert_eq!(agent.groups.iter().map(|group| group.as_str()).collect::<Vec<_>>(), ["web"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_have_the_texts_of_wazuh() {
    let site = Site::start_with(1, 1, |config| {
        config.host_name = "manager-1".into();
        config.enrollment.force.enabled = false;
    })
    .await;
    site.enroll("taken").await;
    for (line, text) in [
        ("OSSEC A:'taken'\n", "Duplicate agent name: taken"),
        ("OSSEC A:'manager-1'\n", "Invalid agent name: manager-1"),
        ("OSSEC A:'node-1'\n", "Invalid agent name: node-1"),
        ("OSSEC A:'web-01' G:'web'\n", "Invalid group: web"),
        ("OSSEC A:'web-01' V:'v4.15.0'\n", "Agent version must be lower or equal to manager version"),
        ("OSSEC A:'web-01' IP:'10.0.0.300'\n", "Invalid IP: 10.0.0.300"),
        ("OSSEC PASS: pw OSSEC A:'web-01'\n", "Invalid request for new agent"),
    ] {
        assert_eq!(refused(site.request(1, line).await), format!("{text}. Unable to add agent"), "{line}");
    }
    assert_eq!(site.replica().view().control.agents().len(), 1);
    site.until_count("muster_enrollments_total{result=\"rejected\"}", 7).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn configured_password_is_required() {
    let site = Site::start_with(1, 1, |config| config.enrollment.password = Some("open sesame".parse().unwrap())).await;
    for line in ["OSSEC A:'web-01'\n", "OSSEC PASS: open OSSEC A:'web-01'\n"] {
        assert_eq!(refused(site.request(1, line).await), "Invalid password. Unable to add agent");
    }
    let response = site.request(1, "OSSEC PASS: open sesame OSSEC A:'web-01'\n").await;
    assert!(matches!(response, Some(EnrollmentResponse::Enrolled(_))), "{response:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_that_enrolls_too_many_agents_is_refused_and_counted() {
    let site = Site::start_with(1, 1, |config| config.enrollment.enrollments_per_address = 3).await;
    for name in ["web-01", "web-02"] {
        site.enroll(name).await;
    }
    // A refusal for another reason does not count towards the limit.
    for _ in 0..3 {
        assert!(refused(site.request(1, "OSSEC A:'web-03' G:'web'\n").await).starts_with("Invalid group: web"));
    }
    site.enroll("web-03").await;
    for number in 4..9 {
        let text = refused(site.request(1, &format!("OSSEC A:'web-{number:02}'\n")).await);
        assert_eq!(text, "Too many new agents from this address, try again later. Unable to add agent");
    }
    assert_eq!(site.replica().view().control.agents().len(), 3);
    site.until_count("muster_enrollments_total{result=\"rate_limited\"}", 5).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn by_default_an_address_cannot_flood_the_cluster_with_agents() {
    const REFUSED: &str = "muster_enrollments_total{result=\"rate_limited\"}";
    let site = Arc::new(Site::start().await);
    let began = Instant::now();
    let mut requests = JoinSet::new();
    for client in 0..20 {
        let site = site.clone();
        requests.spawn(async move {
            // The limit grows with time, so a busy machine needs more requests to reach it.
            for number in (0..).take_while(|number| *number < 60 || site.count(1, REFUSED) == 0) {
                assert!(began.elapsed() < 10 * TIMEOUT, "the address is never limited");
                site.request(1, &format!("OSSEC A:'flood-{client}-{number}'\n")).await;
            }
        });
    }
    requests.join_all().await;
    let enrolled = site.replica().view().control.agents().len() as u64;
    let limit = 1_000 + began.elapsed().as_millis() as u64 / 300 + 1;
    assert!(enrolled <= limit, "{enrolled} agents enrolled, the limit is {limit}");
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_14_agent_enrolls_again_at_once_after_a_lost_response() {
    let site = Site::start().await;
    let lost = site.enroll("web-01").await;
    let found = site.enroll("web-01").await;
    assert_ne!(lost.id, found.id);
    assert_eq!(site.replica().view().control.agents().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_may_enroll_with_the_same_network() {
    let site = Site::start().await;
    for name in ["web-01", "web-02"] {
        let response = site.request(1, &format!("OSSEC A:'{name}' IP:'10.9.2.0/24'\n")).await;
        let Some(EnrollmentResponse::Enrolled(identity)) = response else { panic!("{response:?}") };
        assert_eq!(identity.address.to_string(), "10.9.2.0/24");
    }
    assert_eq!(site.replica().view().control.agents().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn enrollment_is_undone_if_the_response_cannot_be_sent() {
    let site = Site::start().await;
    let unanswered = "muster_enrollments_total{result=\"unanswered\"}";
    for number in 0..200 {
        let mut stream = site.enrollment(1).await;
        stream.write_all(format!("OSSEC A:'agent-{number}'\n").as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        // A reset: data in flight to the agent is lost.
        stream.get_ref().0.set_zero_linger().unwrap();
        drop(stream);
        if site.count(1, unanswered) > 0 {
            break;
        }
    }
    site.until_count(unanswered, 1).await;
    until("only agents that received a response are left", || async {
        let enrolled = site.count(1, "muster_enrollments_total{result=\"enrolled\"}");
        let idle = site.count(1, "muster_enrollments_in_flight") == 0;
        (idle && site.replica().view().control.agents().len() as u64 == enrolled).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_enrollments_get_distinct_ids() {
    let site = Arc::new(Site::start().await);
    let mut requests = JoinSet::new();
    for number in 0..60 {
        let site = site.clone();
        requests.spawn(async move { site.enroll(&format!("agent-{number}")).await.id });
    }
    let ids: BTreeSet<String> = requests.join_all().await.into_iter().collect();
    assert_eq!(ids.len(), 60);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_line_without_end_is_refused_and_closed() {
    let site = Site::start().await;
    let (mut reader, mut writer) = tokio::io::split(site.enrollment(1).await);
    let flood = tokio::spawn(async move {
        let piece = [b'a'; 8192];
        while writer.write_all(&piece).await.is_ok() {}
    });
    let mut response = Vec::new();
    // The connection may end with a reset, because the client sent more than the node read.
    _ = timeout(TIMEOUT, reader.read_to_end(&mut response)).await.expect("the connection is closed");
    flood.await.unwrap();
    site.until_count("muster_enrollments_total{result=\"rejected\"}", 1).await;
    assert_eq!(site.enroll("web-01").await.id, "001");
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_without_a_request_times_out() {
    let site = Site::start_with(1, 1, |config| {
        config.enrollment.request_within = std::time::Duration::from_secs(5);
    })
    .await;
    let mut half = site.enrollment(1).await;
    half.write_all(b"OSSEC A:'web-01'").await.unwrap();
    let mut silent = tokio::net::TcpStream::connect(site.gateway(1).enrollment_address()).await.unwrap();
    let mut rest = Vec::new();
    _ = timeout(TIMEOUT, half.read_to_end(&mut rest)).await.expect("the connection is closed");
    _ = timeout(TIMEOUT, silent.read_to_end(&mut rest)).await.expect("the connection is closed");
    site.until_count("muster_enrollments_total{result=\"no_request\"}", 1).await;
    site.until_count("muster_enrollments_total{result=\"no_handshake\"}", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_key_is_accepted_by_every_node_at_once() {
    let site = Site::start_with(3, 3, |_| {}).await;
    for number in 0..30 {
        let (here, there) = (number % 3 + 1, (number + 1) % 3 + 1);
        let identity = site.enroll_on(here, &format!("agent-{number}")).await;
        let mut agent = Agent::connect(site.gateway(there).channel_address(), &identity).await;
        agent.startup().await;
        agent.event(b"wazuh-agent:hello").await;
        site.until_agent(agent.id(), "the agent is active on this node", |agent| {
            agent.status == Status::Active && agent.session_node().is_some_and(|node| node.get() == there as u64)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reassigned_address_identifies_the_new_agent_on_all_nodes() {
    let site = Site::start_with(3, 3, |config| config.enrollment.force.registered_for = Millis::new(0)).await;
    for number in 0..24 {
        let (here, there) = (number % 3 + 1, (number + 1) % 3 + 1);
        let dialect = if number % 2 == 0 { Dialect::default() } else { Dialect::udp() };
        // The first agent has never connected, so the new one replaces it. A node with an older state still assigns its
        // key to the address.
        let mut identity = None;
        for name in ["first", "second"] {
            let line = format!("OSSEC A:'{name}-{number}' IP:'127.0.0.1'\n");
            match site.request(here, &line).await {
                Some(EnrollmentResponse::Enrolled(enrolled)) => identity = Some(enrolled),
                other => panic!("{other:?}"),
            }
        }
        let identity = identity.unwrap();
        let mut agent = Agent::dial(site.gateway(there).channel_address(), &identity, dialect).await;
        agent.startup().await;
        site.remove(agent.id()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_agent_enrolls_again_with_a_new_id() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    site.remove(agent.id()).await;
    agent.expect_close().await;
    let Some(EnrollmentResponse::Enrolled(identity)) = site.request(1, &again(&agent.identity)).await else {
        panic!("refused")
    };
    assert_eq!((agent.identity.id.as_str(), identity.id.as_str()), ("001", "002"));
    assert_ne!(agent.identity.key, identity.key);
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    agent.startup().await;
    agent.keepalive().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn enrollment_with_the_current_key_keeps_the_key() {
    let site = Site::start_with(1, 1, |config| {
        let force = &mut config.enrollment.force;
        (force.registered_for, force.disconnected_for) = (Millis::new(0), Some(Millis::new(0)));
    })
    .await;
    let mut agent = site.active("web-01").await;
    let duplicate = "Duplicate agent name: web-01. Unable to add agent";
    assert_eq!(refused(site.request(1, &again(&agent.identity)).await), duplicate);
    agent.shutdown().await;
    site.until_agent(agent.id(), "the agent is disconnected", |agent| agent.status == Status::Disconnected).await;
    assert_eq!(refused(site.request(1, &again(&agent.identity)).await), duplicate);
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
}

/// Returns the request of an agent that has a key but could not connect with it.
fn again(identity: &ClientKeyLine) -> String {
    let key_hash = key_hash(&identity.id, identity.name.as_str(), &identity.key.to_string());
    RequestLine { name: identity.name.as_str(), key_hash: Some(&key_hash), ..RequestLine::default() }.to_string()
}
