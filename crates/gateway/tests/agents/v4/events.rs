//! Tests of events from agents to the analysis daemon, and of its replies (`docs/internals/agent-protocol.md`, section 4.9).

use std::path::Path;
use std::time::Duration;

use muster_control::Status;
use muster_wazuh::v4::ToAgent;
use tokio::net::UnixDatagram;
use tokio::time::timeout;

use crate::support::v4::{Agent, Dialect, Site};
use crate::support::{TIMEOUT, until};

async fn site(socket: &Path) -> Site {
    Site::start_with(1, 1, |config| config.events.socket = Some(socket.to_owned())).await
}

async fn read(analysis: &UnixDatagram) -> String {
    let mut bytes = [0; 1024];
    let length = timeout(TIMEOUT, analysis.recv(&mut bytes)).await.expect("an event before the timeout").unwrap();
    String::from_utf8(bytes[..length].to_vec()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn events_are_forwarded_in_order_over_tcp_and_udp() {
    let directory = tempfile::tempdir().unwrap();
    let analysis = UnixDatagram::bind(directory.path().join("queue")).unwrap();
    let site = site(&directory.path().join("queue")).await;
    for (name, id, dialect) in [("web-01", "001", Dialect::default()), ("web-02", "002", Dialect::udp())] {
        let mut agent = site.active_as(name, dialect).await;
        agent.event(b"/var/log/a:first").await;
        agent.event(b"/var/log/a:second").await;
        for text in ["first", "second"] {
            assert_eq!(read(&analysis).await, format!("1:[{id}] ({name}) any->/var/log/a:{text}"));
        }
        agent.started().await;
        assert!(read(&analysis).await.contains("->wazuh-agent:ossec: Agent started: "));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_analysis_daemon_delays_no_control_message() {
    let directory = tempfile::tempdir().unwrap();
    let _analysis = UnixDatagram::bind(directory.path().join("queue")).unwrap();
    let adapt = |config: &mut muster_gateway::v4::GatewayConfig| {
        config.events.socket = Some(directory.path().join("queue"));
        config.events.backlog = 64 << 10;
    };
    let site = Site::start_with(1, 1, adapt).await;
    let mut agent = site.active("web-01").await;
    for _ in 0..5_000 {
        agent.event(b"/var/log/a:a line that nobody reads").await;
    }
    agent.keepalive().await;
    assert!(site.count(1, "muster_agent_events_dropped_total{cause=\"busy\"}") > 0);
}

/// Returns a node with a socket for replies in this folder, and the socket with which the analysis daemon writes.
async fn with_reply_socket(
    directory: &Path,
    adapt: impl Fn(&mut muster_gateway::v4::GatewayConfig),
) -> (Site, UnixDatagram) {
    let path = directory.join("ar");
    let site = Site::start_with(1, 1, |config| {
        config.events.answers = Some(path.clone());
        adapt(config);
    })
    .await;
    let analysis = UnixDatagram::unbound().unwrap();
    analysis.connect(path).unwrap();
    (site, analysis)
}

fn dropped(cause: &str) -> String {
    format!("muster_analysis_answers_dropped_total{{cause=\"{cause}\"}}")
}

const REPLIES_SENT: &str = "muster_analysis_answers_carried_total";

#[tokio::test(flavor = "multi_thread")]
async fn analysis_replies_reach_agents_over_tcp_and_udp() {
    let directory = tempfile::tempdir().unwrap();
    let (mut site, analysis) = with_reply_socket(directory.path(), |_| {}).await;
    for (name, id, dialect) in [("web-01", "001", Dialect::default()), ("web-02", "002", Dialect::udp())] {
        let mut agent = site.active_as(name, dialect).await;
        for text in ["fim_file dbsync checksum_fail {\"id\":1}", "syscollector_packages dbsync no_data {}"] {
            analysis.send(format!("(msg_to_agent) [] N!S {id} {text}").as_bytes()).await.unwrap();
            agent.expect(&ToAgent::Other(format!("#!-{text}").as_bytes())).await;
        }
        agent.keepalive().await;
    }
    site.until_count(REPLIES_SENT, 4).await;
    site.stop_gateway(1).await;
    assert!(!directory.path().join("ar").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_analysis_replies_are_counted_by_cause() {
    let directory = tempfile::tempdir().unwrap();
    let (site, analysis) = with_reply_socket(directory.path(), |_| {}).await;
    let mut agent = site.active("web-01").await;
    site.enroll("web-02").await;
    let long = format!("(msg_to_agent) [] N!S 001 fim_file dbsync {}", "x".repeat(70_000));
    for (text, cause) in [
        ("(local_source) [] NNN 001 restart-wazuh0", "not_understood"),
        ("(msg_to_agent) [] N!S 001 execd restart-ossec0 - null x y", "reserved"),
        ("(msg_to_agent) [] N!S 999 fim_file dbsync x", "unknown_agent"),
        ("(msg_to_agent) [] N!S 1 fim_file dbsync x", "unknown_agent"),
        ("(msg_to_agent) [] N!S 002 fim_file dbsync x", "elsewhere"),
        (&long, "too_long"),
    ] {
        let before = site.count(1, &dropped(cause));
        analysis.send(text.as_bytes()).await.unwrap();
        site.until_count(&dropped(cause), before + 1).await;
    }
    agent.keepalive().await;
    assert_eq!(site.count(1, REPLIES_SENT), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn analysis_reply_never_precedes_the_ack() {
    let directory = tempfile::tempdir().unwrap();
    let (site, analysis) = with_reply_socket(directory.path(), |_| {}).await;
    let identity = site.enroll("web-01").await;
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    analysis.send(b"(msg_to_agent) [] N!S 001 fim_file dbsync early").await.unwrap();
    site.until_count(&dropped("elsewhere"), 1).await;
    agent.startup().await;
    agent.keepalive().await;
    site.until_agent(agent.id(), "the agent is active", |agent| agent.status == Status::Active).await;
    analysis.send(b"(msg_to_agent) [] N!S 001 fim_file dbsync late").await.unwrap();
    agent.expect(&ToAgent::Other(b"#!-fim_file dbsync late")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn flood_of_replies_for_a_blocked_agent_delays_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let (site, analysis) = with_reply_socket(directory.path(), |_| {}).await;
    let _deaf = site.active("deaf").await;
    let mut bystander = site.active("bystander").await;
    // Bytes that do not compress, so that they fill the buffers of the kernel.
    let noise: String = (0..40_000u64).map(|n| char::from(b'!' + (n.wrapping_mul(n) % 94) as u8)).collect();
    let reply = format!("(msg_to_agent) [] N!S 001 fim_file dbsync {noise}");
    while site.count(1, &dropped("busy")) < 10 {
        timeout(TIMEOUT, analysis.send(reply.as_bytes())).await.expect("the socket is read").unwrap();
    }
    bystander.keepalive().await;
    analysis.send(b"(msg_to_agent) [] N!S 002 fim_file dbsync x").await.unwrap();
    bystander.expect(&ToAgent::Other(b"#!-fim_file dbsync x")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_agent_causes_the_same_event_as_in_wazuh() {
    let directory = tempfile::tempdir().unwrap();
    let analysis = UnixDatagram::bind(directory.path().join("queue")).unwrap();
    let site = site(&directory.path().join("queue")).await;
    for (name, id, dialect) in [("web-01", "001", Dialect::default()), ("web-02", "002", Dialect::udp())] {
        site.active_as(name, dialect).await.shutdown().await;
        let stopped = format!("1:[{id}] ({name}) any->wazuh-remoted:ossec: Agent stopped: '{name}->any'.");
        assert_eq!(read(&analysis).await, stopped);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn timed_out_agent_causes_the_same_event_as_in_wazuh() {
    let directory = tempfile::tempdir().unwrap();
    let analysis = UnixDatagram::bind(directory.path().join("queue")).unwrap();
    let site = Site::start_with(1, 1, |config| {
        config.events.socket = Some(directory.path().join("queue"));
        config.agents.disconnection_time = Duration::from_millis(500);
    })
    .await;
    let identity = site.enroll("web-01").await;
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    agent.startup().await;
    let disconnected = "1:[001] (web-01) any->wazuh-monitord:ossec: Agent disconnected: 'web-01-any'.";
    assert_eq!(read(&analysis).await, disconnected);
    site.until_agent(agent.id(), "the agent is disconnected", |agent| agent.status == Status::Disconnected).await;
}

#[tokio::test]
async fn delayed_alert_is_raised_only_if_the_agent_stays_away() {
    const DELAY: Duration = Duration::from_secs(3);
    let directory = tempfile::tempdir().unwrap();
    let analysis = UnixDatagram::bind(directory.path().join("queue")).unwrap();
    let site = Site::start_with(1, 1, |config| {
        config.events.socket = Some(directory.path().join("queue"));
        config.agents.disconnection_time = Duration::from_millis(500);
        config.agents.disconnection_alert_time = DELAY;
    })
    .await;
    let (returning, away) = (site.enroll("web-01").await, site.enroll("web-02").await);
    let mut first = Agent::connect(site.gateway(1).channel_address(), &returning).await;
    first.startup().await;
    site.until_agent(first.id(), "the agent is disconnected", |agent| agent.status == Status::Disconnected).await;
    let start = std::time::Instant::now();
    let mut returned = Agent::connect(site.gateway(1).channel_address(), &returning).await;
    returned.startup().await;
    let mut second = Agent::connect(site.gateway(1).channel_address(), &away).await;
    second.startup().await;

    // Each agent has one alert, for its last disconnection. The first disconnection of web-01 would come before both.
    let alerts = [read(&analysis).await, read(&analysis).await];
    assert!(alerts.iter().any(|alert| alert.ends_with("Agent disconnected: 'web-01-any'.")), "{alerts:?}");
    assert!(alerts.iter().any(|alert| alert.ends_with("Agent disconnected: 'web-02-any'.")), "{alerts:?}");
    assert!(start.elapsed() >= DELAY, "{:?}", start.elapsed());
}

#[tokio::test]
async fn alert_outlasts_a_kill_of_its_node() {
    for delay in [Duration::ZERO, Duration::from_secs(3_600)] {
        let directory = tempfile::tempdir().unwrap();
        let (state, file) = (directory.path().to_owned(), directory.path().join("pending-alerts"));
        let mut site = Site::start_with(1, 1, |config| {
            config.state_dir = Some(state.clone());
            config.agents.disconnection_time = Duration::from_millis(500);
            config.agents.disconnection_alert_time = delay;
        })
        .await;
        // The node is killed before it writes the file again, and before any analysis daemon has the alert.
        let left_by_a_kill = until("the period is stored", || async { std::fs::read(&file).ok() }).await;
        let identity = site.enroll("web-01").await;
        let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
        agent.startup().await;
        site.until_agent(agent.id(), "the agent is disconnected", |agent| agent.status == Status::Disconnected).await;
        site.stop_gateway(1).await;
        assert!(!file.exists(), "a stop misses no alert");

        std::fs::write(&file, left_by_a_kill).unwrap();
        let analysis = UnixDatagram::bind(state.join("queue")).unwrap();
        site.start_gateway(1, |config| {
            (config.state_dir, config.events.socket) = (Some(state.clone()), Some(state.join("queue")));
            config.agents.disconnection_alert_time = delay.min(Duration::from_secs(1));
        })
        .await;
        assert!(read(&analysis).await.ends_with("Agent disconnected: 'web-01-any'."));
    }
}
