//! Tests that a node loses no event when it ends a TCP connection.

use std::net::SocketAddr;
use std::time::Duration;

use muster_control::{Change, CommandKind, DrainNode};
use muster_wazuh::v4::{Event, FromAgent, ToAgent};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream, UnixDatagram};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::support::v4::{Agent, Dialect, Site};
use crate::support::{TIMEOUT, until};

const LATENCY: Duration = Duration::from_millis(25);

/// A node with an analysis daemon.
struct Host {
    site: Site,
    lines: mpsc::UnboundedReceiver<String>,
    _directory: TempDir,
}

impl Host {
    async fn start() -> Self {
        Self::among(1).await
    }

    async fn among(nodes: u8) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("queue");
        let (analysis, (sender, lines)) = (UnixDatagram::bind(&socket).unwrap(), mpsc::unbounded_channel());
        tokio::spawn(async move {
            let mut bytes = [0; 1024];
            while let Ok(length) = analysis.recv(&mut bytes).await {
                _ = sender.send(String::from_utf8_lossy(&bytes[..length]).into_owned());
            }
        });
        let site =
            Site::start_with(nodes.into(), nodes.into(), |config| config.events.socket = Some(socket.clone())).await;
        Self { site, lines, _directory: directory }
    }

    /// Returns an active agent on a line with latency.
    async fn distant_agent(&self, passes_half_close: bool) -> Agent {
        let identity = self.site.enroll("web-01").await;
        let line = delayed(self.site.gateway(1).channel_address(), passes_half_close).await;
        let mut agent = Agent::connect(line, &identity).await;
        agent.startup().await;
        agent.keepalive().await;
        self.site.until_reported(agent.id()).await;
        agent
    }

    async fn expect_lines(&mut self, numbers: std::ops::Range<usize>) {
        for number in numbers.clone() {
            let line = timeout(TIMEOUT, self.lines.recv()).await;
            let line = line.unwrap_or_else(|_| panic!("line {number} of {numbers:?} is lost")).unwrap();
            assert!(line.ends_with(&format!("/var/log/a:{number}")), "{line} instead of line {number}");
        }
    }
}

/// Forwards one connection with latency in both directions. Unless it `passes_half_close`, the first end closes both
/// directions, as in nginx.
async fn delayed(node: SocketAddr, passes_half_close: bool) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let agent = listener.accept().await.unwrap().0.into_split();
        let node = TcpStream::connect(node).await.unwrap().into_split();
        let (up, down) = (forward(agent.0, node.1), forward(node.0, agent.1));
        if passes_half_close {
            tokio::join!(up, down);
        } else {
            tokio::select! { () = up => {}, () = down => {} }
        }
    });
    address
}

async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
    let (sender, mut chunks) = mpsc::unbounded_channel();
    let read = async move {
        loop {
            let mut chunk = Vec::new();
            let is_end = from.read_buf(&mut chunk).await.unwrap_or(0) == 0;
            if sender.send((Instant::now() + LATENCY, chunk)).is_err() || is_end {
                return;
            }
        }
    };
    let write = async move {
        while let Some((due, chunk)) = chunks.recv().await {
            sleep_until(due).await;
            _ = to.write_all(&chunk).await;
        }
    };
    tokio::join!(read, write);
}

/// Sends numbered lines until the node ends the connection, and then closes it. Returns their number.
fn log(mut agent: Agent, obeys_reconnect: bool) -> JoinHandle<usize> {
    tokio::spawn(async move {
        let mut sent = 0;
        loop {
            let frame =
                agent.frame(&FromAgent::Event(Event { queue: b'1', text: format!("/var/log/a:{sent}").as_bytes() }));
            sent += usize::from(agent.stream().write_all(&frame).await.is_ok());
            tokio::select! {
                payload = agent.receive() => match payload.as_deref().map(ToAgent::decode) {
                    Some(ToAgent::ForceReconnect) if !obeys_reconnect => {}
                    Some(ToAgent::ForceReconnect) | None => return sent,
                    Some(other) => panic!("{other:?}"),
                },
                () = sleep(Duration::from_millis(5)) => {}
            }
        }
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_loses_no_event_on_a_line_with_latency() {
    // An agent behind nginx, and an agent before 4.2.
    for (passes_half_close, obeys_reconnect) in [(false, true), (true, false)] {
        let mut host = Host::start().await;
        let logging = log(host.distant_agent(passes_half_close).await, obeys_reconnect);
        host.expect_lines(0..1).await;
        host.site.stop_gateway(1).await;
        host.expect_lines(1..logging.await.unwrap()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_connection_loses_no_event() {
    let mut host = Host::start().await;
    let old = host.distant_agent(true).await;
    let mut new = Agent::connect(host.site.gateway(1).channel_address(), &old.identity).await;
    new.skip_numbers(100_000);
    let logging = log(old, true);
    host.expect_lines(0..1).await;
    new.startup().await;
    host.expect_lines(1..logging.await.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_message_loses_no_event_behind_it() {
    let mut host = Host::start().await;
    let mut agent = host.distant_agent(true).await;
    agent.wire.send(b"#AES:damaged").await;
    let sent = log(agent, true).await.unwrap();
    host.expect_lines(0..sent).await;
}

/// An agent that closes with unread bytes resets the connection, and its kernel discards the events that wait there.
#[tokio::test(flavor = "multi_thread")]
async fn node_writes_nothing_after_a_reconnect_request() {
    let host = Host::start().await;
    let mut agent = host.site.active("web-01").await;
    host.site.issue(CommandKind::Reconnect, agent.id()).await;
    agent.answer_probe().await;
    agent.expect(&ToAgent::ForceReconnect).await;
    agent.report_checksum("x").await;
    agent.expect_close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_agent_cannot_use_the_rest_of_its_connection() {
    let mut host = Host::start().await;
    let mut agent = host.site.active("web-01").await;
    host.site.remove(agent.id()).await;
    assert_eq!(agent.receive().await, None);
    agent.event(b"/var/log/a:revoked").await;
    host.site.until_count("muster_agent_connections_closed_total{cause=\"session_over\"}", 1).await;
    host.site.active("web-02").await.event(b"/var/log/a:0").await;
    host.expect_lines(0..1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_waits_for_the_answer_to_a_challenge() {
    let mut host = Host::start().await;
    let (address, mut agent) = (host.site.gateway(1).channel_address(), host.site.active("web-01").await);
    agent = host.site.reconnect(agent).await;
    agent.lose_counters();
    agent.startup().await;
    agent.event(b"/var/log/a:0").await;
    let number = agent.expect_request("agent", "getstate").await;
    let answer = async move {
        until("the port is closed", || async { TcpStream::connect(address).await.err() }).await;
        sleep(LATENCY).await;
        agent.reply_with_state(&number, true).await;
        agent.expect(&ToAgent::ForceReconnect).await;
    };
    tokio::join!(host.site.stop_gateway(1), answer);
    host.expect_lines(0..1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn udp_is_read_while_tcp_agents_leave() {
    let mut host = Host::start().await;
    let (mut tcp, mut udp) = (host.site.active("web-01").await, host.site.active_as("web-02", Dialect::udp()).await);
    let agents = async move {
        tcp.expect(&ToAgent::ForceReconnect).await;
        udp.event(b"/var/log/a:0").await;
        drop(tcp);
    };
    tokio::join!(host.site.stop_gateway(1), agents);
    host.expect_lines(0..1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_that_is_refused_after_its_ack_loses_no_event() {
    let mut host = Host::among(2).await;
    let mut agent = host.site.reconnect(host.site.active("web-01").await).await;
    agent.lose_counters();
    agent.startup().await;
    let number = agent.expect_request("agent", "getstate").await;
    agent.event(b"/var/log/a:0").await;
    let node = host.site.replica().node_id();
    host.site.propose(Change::DrainNode(DrainNode { node, drains: true })).await;
    host.site.replica().read().await.unwrap();
    agent.reply_with_state(&number, true).await;
    agent.expect(&ToAgent::refused_as_draining()).await;
    agent.event(b"/var/log/a:1").await;
    host.expect_lines(0..2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_agent_that_keeps_writing_counts_as_cut_off() {
    let mut host = Host::start().await;
    let (mut deaf, _dead) = (host.site.active("web-01").await, host.site.active("web-02").await);
    let writes = async {
        deaf.expect(&ToAgent::ForceReconnect).await;
        assert_eq!(deaf.receive().await, None);
        deaf.event(b"/var/log/a:0").await;
    };
    let cut_off = host.site.stop_and_count("muster_agent_events_dropped_total{cause=\"cut_off\"}");
    assert_eq!(tokio::join!(cut_off, writes).0, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_reads_a_slow_agent_longer_than_a_dead_one() {
    let mut host = Host::start().await;
    let (mut slow, _dead) = (host.site.active("web-01").await, host.site.active("web-02").await);
    let writes = async move {
        // The agent reads nothing for 5 s, as behind a download.
        let mut ticks = tokio::time::interval(Duration::from_millis(100));
        for number in 0..50 {
            ticks.tick().await;
            slow.event(format!("/var/log/a:{number}").as_bytes()).await;
        }
        slow.expect(&ToAgent::ForceReconnect).await;
    };
    tokio::join!(host.site.stop_gateway(1), writes);
    host.expect_lines(0..50).await;
}
