//! Tests of active responses that rules trigger: from the socket of the analysis daemon to agents on any node
//! (`docs/internals/agent-protocol.md`, section 4.9).

use std::path::Path;
use std::time::Duration;

use muster_control::{Change, CommandKind, Poll, PollKind, RecordPolls, Stage, Status};
use muster_gateway::v4::GatewayConfig;
use muster_wazuh::v4::ToAgent;
use tokio::net::UnixDatagram;
use tokio::time::timeout;

use super::group_files::put;
use crate::support::v4::{Agent, Dialect, Release, Site};
use crate::support::{TIMEOUT, until};

const JSON: &str = r#"{"version":1,"origin":{"name":"node-1","module":"wazuh-analysisd"},"command":"firewall-drop600","parameters":{"extra_args":[],"alert":{"data":{"srcip":"10.0.0.9"}}}}"#;

const TEXT: &str = "firewall-drop600 - 10.0.0.9 1577.42 5712";

/// Returns a cluster with gateways on all nodes, and the socket with which the analysis daemon of the first node writes.
/// Agents get no group files, unless `pushes` is 1.
async fn triggering(directory: &Path, nodes: u64, pushes: usize) -> (Site, UnixDatagram) {
    let socket = |name: &str| directory.join(name);
    let site = Site::start_with(nodes, nodes as usize, |config| {
        config.events.answers = Some(socket(config.node_name.as_str()));
        config.agents.lost_after = Duration::from_secs(16); // swept each second
        config.agents.pushes_at_once = pushes;
        config.agents.push_settle = Duration::from_secs(5);
    })
    .await;
    let analysis = UnixDatagram::unbound().unwrap();
    analysis.connect(socket("node-1")).unwrap();
    (site, analysis)
}

async fn write(analysis: &UnixDatagram, text: &str) {
    timeout(TIMEOUT, analysis.send(text.as_bytes())).await.expect("the socket is read").unwrap();
}

/// Returns an agent that is active on this node.
async fn active_on(site: &Site, node: usize, name: &str, dialect: Dialect) -> Agent {
    let identity = site.enroll(name).await;
    let mut agent = Agent::dial(site.address_from(node, dialect.from), &identity, dialect).await;
    agent.startup().await;
    agent.keepalive().await;
    site.until_reported(agent.id()).await;
    agent
}

fn responses(site: &Site, name: &str) -> u64 {
    site.count(1, &format!("muster_analysis_responses_{name}"))
}

async fn expect_text(agent: &mut Agent, expected: &str) {
    assert_eq!(String::from_utf8(agent.receive().await.expect("a message")).unwrap(), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn triggered_response_reaches_agents_on_any_node_unchanged() {
    let directory = tempfile::tempdir().unwrap();
    let (site, analysis) = triggering(directory.path(), 2, 0).await;
    let old = Dialect { release: Release::ALL[1], ..Dialect::default() };
    let mut here = active_on(&site, 1, "here", Dialect::default()).await;
    let mut there = active_on(&site, 2, "there", Dialect::default()).await;
    let mut by_udp = active_on(&site, 2, "by-udp", Dialect::udp()).await;
    let mut old = active_on(&site, 2, "old", old).await;
    for (agent, text) in [(&mut here, JSON), (&mut there, JSON), (&mut by_udp, JSON), (&mut old, TEXT)] {
        for flags in ["NRN", "NNS"] {
            write(&analysis, &format!("(local_source) [] {flags} {} {text}\0", agent.identity.id)).await;
            expect_text(agent, &format!("#!-execd {text}")).await;
        }
        write(&analysis, &format!("(local_source) [] N!S {} syscheck restart", agent.identity.id)).await;
        expect_text(agent, "#!-syscheck restart").await;
    }
    // One command reaches all agents that can read it.
    write(&analysis, &format!("(local_source) [] ANN (null) {JSON}")).await;
    for agent in [&mut here, &mut there, &mut by_udp] {
        expect_text(agent, &format!("#!-execd {JSON}")).await;
        agent.keepalive().await;
    }
    old.keepalive().await;
    let check = || async {
        let control = site.replica().view().control;
        let last = control.commands().next_back()?.clone();
        (last.count(Stage::Written) == 3).then_some(last)
    };
    let command = until("all three deliveries are written", check).await;
    assert_eq!((command.head.issuer.as_ref().unwrap().as_str(), command.deliveries.len()), ("analysis@node-1", 3));
    site.until_count("muster_analysis_responses_committed_total", 13).await;
    let is_settled =
        || responses(&site, "waiting") == 0 && responses(&site, "sent_total") == responses(&site, "received_total");
    until("all responses count as sent", || async { is_settled().then_some(()) }).await;
    assert_eq!((responses(&site, "sent_total"), site.gateway(1).response_ledger().recent_losses()), (13, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn flood_of_responses_arrives_once_despite_an_open_restart() {
    const COUNT: usize = 3_000;
    let directory = tempfile::tempdir().unwrap();
    let (site, analysis) = triggering(directory.path(), 1, 0).await;
    let mut agent = active_on(&site, 1, "web-01", Dialect::default()).await;
    site.issue(CommandKind::Restart, agent.id()).await;
    let restart = agent.receive().await.expect("the restart");
    assert!(matches!(ToAgent::decode(&restart), ToAgent::Request { .. }));
    let writing = async {
        for number in 0..COUNT {
            write(&analysis, &format!("(local_source) [] NRN 001 firewall-drop0 - 10.0.0.9 {number}")).await;
        }
    };
    let reading = async {
        let mut numbers = Vec::new();
        while numbers.len() < COUNT {
            let payload = agent.receive().await.expect("a message");
            let ToAgent::Execd(command) = ToAgent::decode(&payload) else { continue };
            let text = str::from_utf8(command).unwrap();
            numbers.push(text.rsplit(' ').next().unwrap().parse::<usize>().unwrap());
        }
        numbers
    };
    let (numbers, ()) = tokio::join!(timeout(TIMEOUT, reading), writing);
    let mut numbers = numbers.expect("all responses arrive");
    numbers.sort_unstable();
    assert_eq!(numbers, (0..COUNT).collect::<Vec<_>>());
    agent.keepalive().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn triggered_response_waits_for_an_agent_that_changes_nodes() {
    let directory = tempfile::tempdir().unwrap();
    let (site, analysis) = triggering(directory.path(), 2, 0).await;
    let mut agent = active_on(&site, 1, "web-01", Dialect::default()).await;
    agent.shutdown().await;
    site.until_agent("001".parse().unwrap(), "the agent is gone", |agent| agent.status == Status::Disconnected).await;
    write(&analysis, &format!("(local_source) [] NRN 001 {JSON}")).await;
    site.until_count("muster_analysis_responses_committed_total", 1).await;
    let mut agent = agent.dial_again(site.gateway(2).channel_address()).await;
    agent.startup().await;
    expect_text(&mut agent, &format!("#!-execd {JSON}")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn triggered_response_outlasts_the_move_of_a_stock_agent() {
    let directory = tempfile::tempdir().unwrap();
    let (site, analysis) = triggering(directory.path(), 1, 0).await;
    let agent = site.enroll("web-01").await.id.parse().unwrap();
    write(&analysis, &format!("(local_source) [] NRN 001 {JSON}")).await;
    site.until_count("muster_analysis_responses_committed_total", 1).await;
    let control = site.replica().view().control;
    let command = control.commands().find(|command| command.deliveries.contains_key(&agent)).unwrap();
    let lifetime = Duration::from(command.head.send_before.since(command.head.issued_at));
    assert!(
        lifetime > Duration::from_secs(2 * 50 + 15),
        "two refusing nodes and a reload take longer than {lifetime:?}"
    );
    assert_eq!(responses(&site, "waiting"), 1);
    site.remove(agent).await;
    site.until_count("muster_analysis_responses_lost_total{cause=\"cancelled\"}", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn triggered_response_waits_for_the_reload_after_a_push() {
    let directory = tempfile::tempdir().unwrap();
    let (site, analysis) = triggering(directory.path(), 1, 1).await;
    put(&site, "default", "agent.conf", *b"<agent_config/>").await;
    let mut agent = active_on(&site, 1, "web-01", Dialect::default()).await;
    let pushed = agent.take_push().await;
    write(&analysis, &format!("(local_source) [] NRN 001 {JSON}")).await;
    // The node reads the socket in order, so it then has the response.
    write(&analysis, "no message").await;
    site.until_count("muster_analysis_answers_dropped_total{cause=\"not_understood\"}", 1).await;
    agent.report_checksum(&pushed.checksum).await;
    agent.expect_ack().await; // and not the command, which would be lost
    expect_text(&mut agent, &format!("#!-execd {JSON}")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn triggered_responses_that_cannot_be_delivered_are_counted_by_cause() {
    let directory = tempfile::tempdir().unwrap();
    let (site, analysis) = triggering(directory.path(), 1, 0).await;
    let long = format!("(local_source) [] NRN 001 firewall-drop0 {}", "x".repeat(70_000));
    for (text, cause) in [
        ("(local_source) [] NNN 001 firewall-drop0", "not_understood"),
        ("(local_source) [] N!S 001 execd restart-ossec0 - null x y", "reserved"),
        ("(local_source) [] NRN 999 firewall-drop0", "unknown_agent"),
        ("(local_source) [] NRN 000 firewall-drop0", "unknown_agent"),
        ("(local_source) [] ANN (null) firewall-drop0", "no_agents"),
        (&long, "too_long"),
    ] {
        let metric = format!("muster_analysis_answers_dropped_total{{cause=\"{cause}\"}}");
        let before = site.count(1, &metric);
        write(&analysis, text).await;
        site.until_count(&metric, before + 1).await;
    }
    assert_eq!(site.count(1, "muster_analysis_responses_committed_total"), 0);
    assert_eq!(["received_total", "sent_total", "waiting"].map(|name| responses(&site, name)), [6, 0, 0]);
    let losses = site.gateway(1).response_ledger().recent_losses().unwrap();
    assert!(losses.contains("999"), "{losses}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_of_wazuh_5_gets_no_response_that_it_cannot_run() {
    let directory = tempfile::tempdir().unwrap();
    let (site, analysis) = triggering(directory.path(), 1, 0).await;
    let agent = site.enroll("web-01").await.id.parse().unwrap();
    let (at, read_at) = (site.replica().now(), site.replica().view().index);
    let poll = Poll { agent, kind: PollKind::Notify, at, read_at, info: None, started_at: None };
    site.propose(Change::RecordPolls(RecordPolls { polls: vec![poll] })).await;
    write(&analysis, "(local_source) [] NRN 001 kaspersky0 - 10.0.0.9").await;
    site.until_count("muster_analysis_answers_dropped_total{cause=\"no_program\"}", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn record_without_a_quorum_outlasts_a_stop_or_a_kill() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let adapt = |config: &mut GatewayConfig| {
        (config.state_dir, config.events.answers) = (Some(directory.path().to_owned()), Some(path("ar")));
    };
    let mut site = Site::start_with(3, 1, adapt).await;
    let mut agent = active_on(&site, 1, "here", Dialect::default()).await;
    site.replicas.stop(2).await;
    site.replicas.stop(3).await;
    let analysis = UnixDatagram::unbound().unwrap();
    analysis.connect(path("ar")).unwrap();
    write(&analysis, &format!("(local_source) [] NRN {} {JSON}", agent.identity.id)).await;
    expect_text(&mut agent, &format!("#!-execd {JSON}")).await;
    let file = path("pending-response-records");
    let left_by_a_kill = until("the record is stored", || async { std::fs::read(&file).ok() }).await;
    drop(agent);
    site.stop_gateway(1).await;
    assert_eq!(std::fs::read(&file).unwrap(), left_by_a_kill);

    site.start_gateway_without_lease(1, adapt);
    site.replicas.restart(2).await;
    site.until_count("muster_analysis_responses_committed_total", 1).await;
    until("the file is removed", || async { (!file.exists()).then_some(()) }).await;
    let control = site.replica().view().control;
    assert_eq!(control.audit_log().iter().filter(|record| record.action() == "active_response").count(), 1);
}
