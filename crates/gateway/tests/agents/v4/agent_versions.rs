//! Tests of the complete life cycle of an agent, for each version, transport and cipher.

use muster_control::{
    AgentSet, Change, CommandKind, IssueCommand, Millis, Outcome, Reason, Refusal, RefusedAgent, RemoveAgents,
    Selector, Stage, Status,
};
use muster_wazuh::v4::{Cipher, Event, FromAgent, Startup, ToAgent};

use crate::support::v4::{Agent, Dialect, Release, Site, Transport};

#[tokio::test(flavor = "multi_thread")]
async fn all_agent_versions_work_over_tcp_with_aes() {
    check_all_versions(Transport::Tcp, Cipher::Aes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_agent_versions_work_over_tcp_with_blowfish() {
    check_all_versions(Transport::Tcp, Cipher::Blowfish).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_agent_versions_work_over_udp_with_aes() {
    check_all_versions(Transport::Udp, Cipher::Aes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_agent_versions_work_over_udp_with_blowfish() {
    check_all_versions(Transport::Udp, Cipher::Blowfish).await;
}

async fn check_all_versions(transport: Transport, method: Cipher) {
    let site = Site::start().await;
    for (number, release) in Release::ALL.into_iter().enumerate() {
        let dialect = Dialect { transport, method, release, ..Dialect::default() };
        let agent = connects(&site, &format!("agent-{number}"), dialect).await;
        let agent = restarts(&site, agent).await;
        let agent = reconnects(&site, agent).await;
        is_removed(&site, agent).await;
    }
}

async fn connects(site: &Site, name: &str, dialect: Dialect) -> Agent {
    let identity = site.enroll(name).await;
    let mut agent = Agent::dial(site.gateway(1).channel_address(), &identity, dialect).await;
    agent.startup().await;
    site.until_agent(agent.id(), "the agent is pending", |agent| agent.status == Status::Pending).await;
    agent.started().await;
    agent.keepalive().await;
    let record = site.until_agent(agent.id(), "the agent info is known", |agent| agent.info.os.name.is_some()).await;
    assert_eq!(record.status, Status::Active);
    assert_eq!(record.info.version.as_ref().unwrap().as_str(), dialect.release.product());
    agent
}

async fn restarts(site: &Site, mut agent: Agent) -> Agent {
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    let number = agent.expect_restart().await;
    site.until_stage(id, command, Stage::Sent).await;
    agent.reply(&number, b"ok ").await;
    site.until_stage(id, command, Stage::Acknowledged).await;
    let announces = agent.dialect.release.announces_shutdown();
    if announces {
        agent.shutdown().await;
        if !agent.is_udp() {
            agent.expect_close().await;
        }
        site.until_agent(id, "the session has ended", |agent| agent.session.is_none()).await;
    }
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    agent.started().await;
    if !announces {
        let number = agent.expect_request("agent", "getstate").await;
        agent.reply_with_state(&number, false).await;
    }
    let delivery = site.until_stage(id, command, Stage::Confirmed).await;
    let proof = if announces { Reason::ShutdownThenStartup } else { Reason::Started };
    assert_eq!((delivery.reason, delivery.attempts), (Some(proof), 1));
    is_active(site, agent).await
}

async fn reconnects(site: &Site, mut agent: Agent) -> Agent {
    let id = agent.id();
    if !agent.dialect.release.obeys_reconnect() {
        let selector = Selector::Agents(vec![id]);
        let issue = IssueCommand::new(CommandKind::Reconnect, selector, None, Millis::from_secs(600));
        let outcome = site.propose(Change::IssueCommand(issue)).await;
        let refused = [RefusedAgent { agent: id, refusal: Refusal::TooOldForCommand }];
        assert!(matches!(&outcome, Outcome::Issued(issued) if issued.refused == refused), "{outcome:?}");
        return agent;
    }
    let command = site.issue(CommandKind::Reconnect, id).await;
    agent.answer_probe().await;
    agent.expect(&ToAgent::ForceReconnect).await;
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    let delivery = site.until_stage(id, command, Stage::Confirmed).await;
    assert_eq!(delivery.reason, Some(Reason::Reconnected));
    is_active(site, agent).await
}

async fn is_active(site: &Site, mut agent: Agent) -> Agent {
    agent.keepalive().await;
    site.until_agent(agent.id(), "the agent is active again", |agent| agent.status == Status::Active).await;
    agent
}

async fn is_removed(site: &Site, mut agent: Agent) {
    let agents = AgentSet::Only(vec![agent.id()]);
    site.propose(Change::RemoveAgents(RemoveAgents { agents, statuses: None, older_than: Millis::new(0), idle: None }))
        .await;
    if agent.is_udp() {
        let unknown = "muster_agent_datagrams_dropped_total{cause=\"unknown_agent\"}";
        let before = site.count(1, unknown);
        agent.say(&FromAgent::Event(Event { queue: b'1', text: b"a:b" })).await;
        site.until_count(unknown, before + 1).await;
        agent.wire.expect_quiet().await;
    } else {
        agent.expect_close().await;
    }
}

/// These versions ignore a request with any other number.
#[tokio::test(flavor = "multi_thread")]
async fn recent_agents_get_short_hexadecimal_request_numbers() {
    let site = Site::start().await;
    for (name, version, dialect) in [("web-01", "v4.14.11", Dialect::default()), ("web-02", "v4.10.6", Dialect::udp())]
    {
        let mut agent = site.active_as(name, dialect).await;
        agent = site.reconnect(agent).await;
        agent.lose_counters();
        agent.say(&FromAgent::Startup(Startup::Version(version.into()))).await;
        agent.expect_ack().await;
        let challenge = agent.expect_request("agent", "getstate").await;
        agent.reply_with_state(&challenge, true).await;
        agent.event(b"log:line").await;
        let is_active = |record: &muster_control::Agent| record.epoch.get() == 2 && record.status == Status::Active;
        site.until_agent(agent.id(), "the second session is active", is_active).await;

        let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
        let restart = agent.expect_restart().await;
        agent.reply(&restart, b"ok ").await;
        site.until_stage(id, command, Stage::Acknowledged).await;
        for number in [challenge, restart] {
            assert!(number.len() <= 8 && number.bytes().all(|byte| byte.is_ascii_hexdigit()), "{version}: {number}");
        }
    }
}
