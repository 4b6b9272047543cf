//! Tests of group files: they are pushed once, between other messages, and not to agents that cannot accept them
//! (`docs/internals/agent-protocol.md`, section 4.8).

use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_control::{
    AgentId, AgentSet, AssignGroup, Change, CommandKind, EMPTY_AGENT_CONF, FileContent, GroupName, LOST_AGENT_CONF,
    Outcome, PutGroupFile, Stage,
};
use muster_gateway::v4::{AgentsConfig, GatewayConfig};
use muster_wazuh::v4::{FromAgent, ToAgent};

use crate::support::v4::{Agent, Dialect, Pushed, Site, Transport};
use crate::support::{TIMEOUT, until};

const PUSHED: &str = "muster_agent_bundles_pushed_total";
const NOT_TAKEN: &str = "muster_agent_bundles_not_taken_total";
const REQUESTS: &str = "muster_agent_messages_sent_total{kind=\"request\"}";

/// Size of a part of a push over TCP.
const PART: usize = 32 << 10;

/// Much larger than the window of a push, so the push cannot end before the agent has read most of it.
const LARGE: usize = 16 * PART;

/// Returns bytes that do not compress.
fn noise(length: usize) -> Vec<u8> {
    let mut state = 1_u64;
    let mut byte = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as u8 | 1
    };
    (0..length).map(|_| byte()).collect()
}

/// Turns pushes on, and sets the waiting times after them to zero.
fn push_without_delay(config: &mut GatewayConfig) {
    config.agents.pushes_at_once = AgentsConfig::default().pushes_at_once;
    config.agents.push_settle = Duration::ZERO;
    config.agents.push_again_after = Duration::ZERO;
}

pub(crate) async fn put(site: &Site, group: &str, path: &str, content: impl Into<Arc<[u8]>>) {
    let (group, path, content) = (group.parse().unwrap(), path.parse().unwrap(), FileContent::new(content));
    let put = PutGroupFile { group, path, content, keep: false };
    assert_eq!(site.propose(Change::PutGroupFile(put)).await, Outcome::Done);
}

fn checksum(site: &Site, agent: AgentId) -> String {
    let control = site.replica().view().control;
    control.bundle(&control.agents().get(agent).unwrap().groups).unwrap().checksum().to_string()
}

/// Checks that the node sends nothing except replies to the agent.
async fn expect_no_push(agent: &mut Agent, checksum: &str) {
    for _ in 0..3 {
        agent.keepalive_with(checksum).await;
    }
    agent.wire.expect_quiet().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_gets_the_files_of_its_groups_once_and_reports_them() {
    let site = Site::start_with(1, 1, push_without_delay).await;
    let web: GroupName = "web".parse().unwrap();
    site.propose(Change::CreateGroup(web.clone())).await;
    put(&site, "default", "agent.conf", *b"<agent_config>default</agent_config>\n").await;
    put(&site, "web", "agent.conf", *b"<agent_config>web</agent_config>\n").await;
    put(&site, "web", "own rules/larga (é)", b"#!-".repeat(40_000)).await;
    let mut agent = site.active("web-01").await;
    assert_eq!(agent.take_push().await.checksum, checksum(&site, agent.id()));
    let agents = AgentSet::Only(vec![agent.id()]);
    site.propose(Change::AssignGroup(AssignGroup { agents, group: web, replace: false })).await;
    let first = "0123456789abcdef0123456789abcdef";
    agent.keepalive_with(first).await;
    agent.keepalive_with(first).await;
    let Pushed { checksum: pushed, content, chunks, .. } = agent.take_push().await;
    assert_eq!(pushed, checksum(&site, agent.id()));
    assert!(chunks > 130, "{chunks}");
    let text = String::from_utf8(content).unwrap();
    let both = "<!-- Source file: default/agent.conf -->\n<agent_config>default</agent_config>\n\
                <!-- Source file: web/agent.conf -->\n<agent_config>web</agent_config>\n!120000 own rules/larga (é)\n#!-#!-";
    assert!(text.contains(both), "{}", &text[..600]);
    expect_no_push(&mut agent, &pushed).await;
    let control = site.replica().view().control;
    until("the agent is synced", || async {
        let control = site.replica().view().control;
        control.is_synced(control.agents().get(agent.id()).unwrap()).then_some(())
    })
    .await;
    assert_eq!((site.count(1, PUSHED), control.files().len()), (2, 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_that_refuses_its_files_is_not_synced() {
    let site = Site::start_with(1, 1, push_without_delay).await;
    put(&site, "default", "agent.conf", *b"<agent_config><localfile/></agent_config>\n").await;
    let mut agent = site.active("web-01").await;
    let refused = agent.take_push().await.checksum;
    let event = b"1:wazuh-agent:wazuh: Invalid remote configuration: 'localfile'. ";
    agent.say(&FromAgent::decode(event)).await;
    agent.keepalive_with(&refused).await;
    let is_refused = |agent: &muster_control::Agent| agent.info.refused().is_some();
    let record = site.until_agent(agent.id(), "the refusal is known", is_refused).await;
    assert_eq!(record.info.refused().unwrap().part.as_str(), "localfile");
    assert!(!site.replica().view().control.is_synced(&record));

    put(&site, "default", "agent.conf", *b"<agent_config/>\n").await;
    agent.keepalive_with(&refused).await;
    let accepted = agent.take_push().await.checksum;
    agent.keepalive_with(&accepted).await;
    until("the agent is synced", || async {
        let control = site.replica().view().control;
        control.is_synced(control.agents().get(agent.id()).unwrap()).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_without_files_pushes_an_empty_configuration_once() {
    let site = Site::start_with(1, 1, push_without_delay).await;
    let mut agent = site.active("web-01").await;
    let pushed = agent.take_push().await;
    let text = String::from_utf8(pushed.content).unwrap();
    assert!(text.contains("\nrestart-wazuh0 - ") && text.ends_with(EMPTY_AGENT_CONF), "{text}");
    expect_no_push(&mut agent, &pushed.checksum).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_with_lost_files_pushes_nothing() {
    let site = Site::start_with(1, 1, push_without_delay).await;
    put(&site, "default", "agent.conf", LOST_AGENT_CONF.as_bytes()).await;
    let mut agent = site.active("web-01").await;
    let own = "0123456789abcdef0123456789abcdef";
    expect_no_push(&mut agent, own).await;
    put(&site, "default", "agent.conf", *b"<agent_config/>\n").await;
    agent.keepalive_with(own).await;
    assert_eq!(agent.take_push().await.checksum, checksum(&site, agent.id()));
    site.until_count(PUSHED, 1).await;
    assert_eq!(site.count(1, PUSHED), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_push_delays_no_ack_over_tcp() {
    let site = Site::start_with(1, 1, push_without_delay).await;
    put(&site, "default", "large", noise(LARGE)).await;
    let mut agent = site.active("web-01").await;
    let mut pushed = Pushed::default();
    pushed.take(&agent.receive().await.unwrap());
    // The agent continues to read only after the reply arrives. If the reply came after the files, it would arrive
    // last.
    for _ in 0..3 {
        agent.report_checksum("x").await;
        let acks = pushed.acks;
        while pushed.acks == acks {
            assert!(!pushed.take(&agent.receive().await.unwrap()), "the ack arrives before the end of the files");
        }
    }
    while !pushed.take(&agent.receive().await.unwrap()) {}
    assert!(pushed.content.len() > LARGE && pushed.checksum == checksum(&site, agent.id()));
}

#[tokio::test(flavor = "multi_thread")]
async fn command_waits_behind_at_most_the_window_of_a_push() {
    let site = Site::start_with(1, 1, push_without_delay).await;
    put(&site, "default", "large", noise(LARGE)).await;
    let began = Instant::now();
    let mut agent = site.active("web-01").await;
    // The agent reads nothing until the requests of two parts, and then the first one of the command, are written.
    site.until_count(REQUESTS, 2).await;
    site.issue(CommandKind::Restart, agent.id()).await;
    site.until_count(REQUESTS, 3).await;
    let (mut pushed, mut unanswered) = (Pushed::default(), Vec::new());
    loop {
        let payload = agent.receive_opened().await.unwrap().payload;
        match Pushed::end_of_part(&payload) {
            Some(number) => unanswered.push(number.to_string()),
            None if payload.starts_with(b"#!-req ") => break,
            None => assert!(!pushed.take(&payload), "the command arrives before the end of the files"),
        }
    }
    let parts = 2 + began.elapsed().as_secs() as usize / 8; // a busy machine may reach the timeout for a reply
    assert!(pushed.content.len() <= parts * PART, "{} bytes before the command", pushed.content.len());

    agent.reply(unanswered.last().unwrap(), b"err").await;
    loop {
        let payload = agent.receive().await.unwrap();
        if !payload.starts_with(b"#!-req ") && pushed.take(&payload) {
            break;
        }
    }
    assert!(pushed.content.len() > LARGE && pushed.checksum == checksum(&site, agent.id()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn agent_that_never_replies_gets_its_files() {
    let site = Site::start_with(1, 1, push_without_delay).await;
    put(&site, "default", "large", noise(2 * PART + PART / 4)).await;
    let mut agent = site.active("web-01").await;
    let (mut pushed, mut requests) = (Pushed::default(), 0);
    loop {
        let payload = agent.receive_opened().await.unwrap().payload;
        if Pushed::end_of_part(&payload).is_some() {
            requests += 1;
        } else if pushed.take(&payload) {
            break;
        }
    }
    assert_eq!((requests, pushed.checksum), (2, checksum(&site, agent.id())));
}

#[tokio::test(flavor = "multi_thread")]
async fn analysis_reply_is_not_sent_during_a_push() {
    let directory = tempfile::tempdir().unwrap();
    let site = Site::start_with(1, 1, |config| {
        push_without_delay(config);
        config.events.answers = Some(directory.path().join("ar"));
    })
    .await;
    let analysis = tokio::net::UnixDatagram::unbound().unwrap();
    analysis.connect(directory.path().join("ar")).unwrap();
    for (name, id, dialect, length) in
        [("web-01", "001", Dialect::default(), LARGE), ("web-02", "002", Dialect::udp(), 120_000)]
    {
        put(&site, "default", "large", noise(length)).await;
        let mut agent = site.active_as(name, dialect).await;
        let mut pushed = Pushed::default();
        pushed.take(&agent.receive().await.unwrap());
        analysis.send(format!("(msg_to_agent) [] N!S {id} fim_file dbsync x").as_bytes()).await.unwrap();
        if dialect.transport == Transport::Udp {
            // Over UDP, no such message waits. The push takes some seconds.
            site.until_count("muster_analysis_answers_dropped_total{cause=\"busy\"}", 1).await;
        }
        while !pushed.take(&agent.receive().await.unwrap()) {}
        assert_eq!(pushed.checksum, checksum(&site, agent.id()));
        if dialect.transport == Transport::Tcp {
            agent.expect(&ToAgent::Other(b"#!-fim_file dbsync x")).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn udp_push_is_paced_and_complete() {
    let site = Site::start_with(1, 1, push_without_delay).await;
    put(&site, "default", "agent.conf", vec![b'x'; 40_000]).await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    let pushed = agent.take_push().await;
    assert_eq!((pushed.checksum.as_str(), pushed.chunks), (checksum(&site, agent.id()).as_str(), 45));
    expect_no_push(&mut agent, &pushed.checksum).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_udp_push_is_repeated_in_smaller_bursts() {
    let site = Site::start_with(1, 1, push_without_delay).await;
    put(&site, "default", "agent.conf", vec![b'x'; 4_000]).await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    assert_eq!(agent.take_push().await.chunks, 5);
    for _ in 0..2 {
        agent.keepalive().await;
    }
    site.until_count(NOT_TAKEN, 1).await;
    let began = Instant::now();
    agent.report_checksum("x").await;
    assert_eq!(agent.take_push().await.chunks, 5);
    assert!(began.elapsed() >= Duration::from_secs(1), "seven messages need two bursts");
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_11_agent_that_ignores_pushes_is_reported_and_skipped() {
    let long = Duration::from_secs(3600);
    let site = Site::start_with(1, 1, |config| {
        push_without_delay(config);
        config.agents.lost_after = Duration::from_secs(16); // swept each second
        config.agents.push_again_after = long;
        config.agents.push_again_after_max = long;
    })
    .await;
    put(&site, "default", "agent.conf", *b"<agent_config/>").await;
    let mut agent = site.active("web-01").await;
    agent.take_push().await;
    expect_no_push(&mut agent, "x").await;
    // The agent restarts because of the files. The new process does not accept them either.
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    expect_no_push(&mut agent, "x").await;
    // The acks arrive before the session manager has checked the keepalives.
    site.until_count(NOT_TAKEN, 1).await;
    site.until_count("muster_agents_without_bundle", 1).await;
    assert_eq!((site.count(1, PUSHED), site.count(1, NOT_TAKEN)), (1, 1));
    let control = site.replica().view().control;
    assert!(!control.is_synced(control.agents().get(agent.id()).unwrap()));
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_23_checksum_of_a_partial_file_starts_no_second_push() {
    let site = Site::start_with(1, 1, push_without_delay).await;
    put(&site, "default", "large", noise(LARGE)).await; // otherwise the push could end before the agent replies
    let mut agent = site.active("web-01").await;
    let mut pushed = Pushed::default();
    let empty = "d41d8cd98f00b204e9800998ecf8427e";
    while pushed.chunks < 3 {
        pushed.take(&agent.receive().await.unwrap());
    }
    agent.report_checksum(empty).await;
    while !pushed.take(&agent.receive().await.unwrap()) {}
    // The first keepalive after the push may still contain the checksum of a partly written file.
    agent.report_checksum(empty).await;
    while pushed.acks < 2 {
        pushed.take(&agent.receive().await.unwrap());
    }
    expect_no_push(&mut agent, &pushed.checksum).await;
    assert_eq!(site.count(1, PUSHED), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_11_push_waits_until_the_restart_has_ended() {
    let site = Site::start_with(1, 1, push_without_delay).await;
    let mut agent = site.active("web-01").await;
    agent.take_push().await; // the empty configuration
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    let number = agent.expect_restart().await;
    put(&site, "default", "agent.conf", *b"<agent_config/>").await;
    agent.reply(&number, b"ok ").await;
    site.until_stage(id, command, Stage::Acknowledged).await;
    expect_no_push(&mut agent, "x").await;
    agent.shutdown().await;
    agent.expect_close().await;
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    agent.started().await;
    site.until_stage(id, command, Stage::Confirmed).await;
    agent.report_checksum("x").await;
    let pushed = agent.take_push().await;
    site.until_count(PUSHED, 2).await;
    assert_eq!((pushed.checksum, site.count(1, PUSHED)), (checksum(&site, id), 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn next_owner_repeats_an_interrupted_push() {
    let site = Site::start_with(3, 2, push_without_delay).await;
    put(&site, "default", "large", vec![b'x'; 2 << 20]).await;
    let mut agent = site.active("web-01").await;
    let mut pushed = Pushed::default();
    while pushed.chunks < 3 {
        assert!(!pushed.take(&agent.receive().await.unwrap()));
    }
    let here = site.replica().view().index;
    site.replicas.node(2).view_at(here, tokio::time::Instant::now() + TIMEOUT).await.unwrap();
    let mut agent = agent.dial_again(site.gateway(2).channel_address()).await;
    agent.startup().await;
    // The agent may send the first keepalive while it still applies a push of the previous node.
    agent.keepalive_with("d41d8cd98f00b204e9800998ecf8427e").await;
    agent.wire.expect_quiet().await;
    agent.report_checksum("d41d8cd98f00b204e9800998ecf8427e").await;
    let again = agent.take_push().await;
    assert_eq!((again.checksum.as_str(), again.acks), (pushed.checksum.as_str(), 1));
    assert!(again.content.len() > 2 << 20);
}
