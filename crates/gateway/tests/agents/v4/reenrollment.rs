//! Tests of agents that were registered before: renamed ones, and those that enroll again.

use muster_control::{AgentSet, ApproveEnrollment, Change, EnrollAgent, Millis, Outcome, RenameAgent, Status};
use muster_wazuh::v4::enrollment::{EnrollmentResponse, RequestLine};
use muster_wazuh::v4::{Cipher, FromAgent, Startup};

use crate::support::v4::{Agent, Dialect, Site};

/// Returns the agent `web-01`, which was connected and has stopped.
async fn disconnected(site: &Site) -> Agent {
    let mut agent = site.active("web-01").await;
    agent.shutdown().await;
    site.until_agent(agent.id(), "the agent is disconnected", |agent| agent.status == Status::Disconnected).await;
    agent
}

#[tokio::test(flavor = "multi_thread")]
async fn reenrollment_with_the_previous_key_keeps_the_id() {
    let site = Site::start_with(1, 1, |config| config.enrollment.reenroll_with_key = true).await;
    let agent = disconnected(&site).await;
    let hash = agent.identity.hash();
    let line = RequestLine { name: "web-01", key_hash: Some(&hash), ..RequestLine::default() }.to_string();
    let Some(EnrollmentResponse::Enrolled(identity)) = site.request(1, &line).await else { panic!("refused") };
    assert_eq!(identity.id, agent.identity.id);
    assert_ne!(identity.key, agent.identity.key);

    let mut previous = site.reconnect(agent).await;
    previous.say(&FromAgent::Shutdown).await;
    previous.expect_close().await;
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    agent.startup().await;
    agent.keepalive().await;
    site.until_agent(agent.id(), "the agent is active", |agent| agent.status == Status::Active).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn open_connection_cannot_start_with_a_replaced_key() {
    let site = Site::start().await;
    let identity = site.enroll("web-01").await;
    let mut old = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    old.say(&FromAgent::Shutdown).await; // it selects the key, and opens no session
    site.until_count("muster_agent_messages_total{kind=\"shutdown\"}", 1).await;

    site.remove(old.id()).await;
    let again = EnrollAgent::new("web-01".parse().unwrap(), "ab".repeat(32).parse().unwrap());
    site.propose(Change::EnrollAgent(EnrollAgent { id: Some(old.id()), ..again })).await;
    site.until_agent(old.id(), "the agent is inserted again", |agent| agent.key != identity.key).await;
    old.say(&FromAgent::Startup(Startup::Silent)).await;
    old.expect_close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn approved_machine_without_a_key_keeps_the_registration() {
    let site = Site::start().await;
    let agent = disconnected(&site).await;
    let refused = site.request(1, "OSSEC A:'web-01'\n").await;
    assert!(matches!(refused, Some(EnrollmentResponse::Refused(_))), "{refused:?}");

    let (agents, valid_for) = (AgentSet::Only(vec![agent.id()]), Millis::from_secs(3_600));
    site.propose(Change::ApproveEnrollment(ApproveEnrollment { agents, valid_for, from: None })).await;
    assert_eq!(site.enroll("web-01").await.id, agent.identity.id);
    assert_eq!(site.replica().view().control.agents().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renamed_agent_connects_with_the_name_in_its_key_file() {
    let site = Site::start().await;
    // The key of Blowfish depends on the name.
    for (number, method) in [Cipher::Aes, Cipher::Blowfish].into_iter().enumerate() {
        let agent = site.active_as(&format!("web-{number}"), Dialect { method, ..Dialect::default() }).await;
        let name = format!("shop-{number}").parse().unwrap();
        let renamed = site.propose(Change::RenameAgent(RenameAgent { agent: agent.id(), name })).await;
        assert_eq!(renamed, Outcome::Done);
        let mut agent = site.reconnect(agent).await;
        agent.startup().await;
        agent.keepalive().await;
    }
}
