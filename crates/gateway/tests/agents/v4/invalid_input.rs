//! Tests of invalid and hostile input. The node closes the connection and counts it, and other agents are not affected.

use std::net::{Ipv4Addr, SocketAddr};

use muster_control::{CommandKind, Stage, Status};
use muster_wazuh::v4::envelope::{PING, PONG};
use muster_wazuh::v4::{FromAgent, RequestNumber, Startup, frame};
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, timeout};

use crate::support::TIMEOUT;
use crate::support::v4::{Agent, Site, Transport, Wire};

fn closed(cause: &str) -> String {
    format!("muster_agent_connections_closed_total{{cause=\"{cause}\"}}")
}

/// Sends these bytes, and returns what the node sends until it closes the connection.
async fn reply(site: &Site, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(site.gateway(1).channel_address()).await.unwrap();
    stream.write_all(bytes).await.unwrap();
    let mut reply = Vec::new();
    _ = timeout(TIMEOUT, stream.read_to_end(&mut reply)).await.expect("the connection is closed");
    reply
}

fn framed(envelope: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame::put(envelope, &mut bytes);
    bytes
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_frames_close_their_connection_and_are_counted() {
    let site = Site::start().await;
    let mut bystander = site.active("bystander").await;
    // The length of undecryptable data is not a multiple of the block size: with one key in 256, random data would
    // start with `!`.
    for (bytes, cause) in [
        (u32::MAX.to_le_bytes().to_vec(), "frame_too_long"),
        (65_537u32.to_le_bytes().to_vec(), "frame_too_long"),
        (vec![0; 4], "close_frame"),
        (framed(b"GET / HTTP/1.1"), "unknown_method"),
        (framed(b"!1a!#AES:0123456789abcdef"), "malformed_id"),
        (framed(b"!999!#AES:0123456789abcdef"), "unknown_agent"),
        (framed(b"!1!#AES:0123456789abcdef"), "unknown_agent"),
        (framed(b"#AES:0123456789abcdef"), "unknown_agent"),
        (framed(b"!001!#AES:0123456789abcde"), "undecryptable"),
        (framed(b"!001!:0123456"), "undecryptable"),
    ] {
        let before = site.count(1, &closed(cause));
        assert_eq!(reply(&site, &bytes).await, b"", "{cause}");
        site.until_count(&closed(cause), before + 1).await;
    }
    bystander.keepalive().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_6_2_wrong_key_neither_opens_nor_replaces_a_session() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let mut thief = agent.identity.clone();
    thief.key = "ab".repeat(32).parse().unwrap();
    let mut thief = Agent::connect(site.gateway(1).channel_address(), &thief).await;
    thief.say(&FromAgent::Startup(Startup::Silent)).await;
    thief.expect_close().await;
    agent.keepalive().await;
}

const STARTUPS: &str = "muster_agent_messages_total{kind=\"startup\"}";

/// Replays recorded messages. The node sends an ack and a challenge, and the recording has no reply to the challenge.
async fn replay(site: &Site, number: usize, transport: Transport, recorded: &[Vec<u8>]) -> Wire {
    let mut thief = Wire::connect(transport, Ipv4Addr::LOCALHOST.into(), site.gateway(number).channel_address()).await;
    let before = site.count(number, STARTUPS);
    for envelope in recorded {
        thief.send(envelope).await;
    }
    for _ in 0..2 {
        thief.receive().await.expect("the agent would receive a reply");
    }
    thief.expect_quiet().await;
    assert_eq!(site.count(number, STARTUPS), before, "the node mistook the replay for the agent");
    thief
}

#[tokio::test(flavor = "multi_thread")]
async fn replayed_session_has_no_effect() {
    let site = Site::start_with(3, 2, |_| {}).await;
    let mut agent = site.active("web-01").await;
    let id = agent.id();
    agent = site.reconnect(agent).await;
    let started = agent.dialect.release.started("web-01", "any");
    let session = [
        FromAgent::Startup(agent.dialect.release.startup()),
        FromAgent::decode(&started),
        FromAgent::Keepalive(b"Linux - Wazuh v4.14.7\nx merged.mg\n"),
        FromAgent::Shutdown,
    ];
    let recorded = session.map(|message| agent.envelope(&message));
    for envelope in &recorded {
        agent.wire.send(envelope).await;
    }
    site.until_agent(id, "the agent is disconnected", |agent| agent.status == Status::Disconnected).await;

    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    agent.keepalive().await;
    let before = site.until_agent(id, "the agent is active again", |agent| agent.status == Status::Active).await;
    let command = site.issue(CommandKind::Restart, id).await;
    let number = agent.expect_restart().await;
    let here = site.replica().view().index;
    site.replicas.node(2).view_at(here, Instant::now() + TIMEOUT).await.unwrap();
    let mut thieves = Vec::new();
    for node in [1, 2] {
        thieves.push(replay(&site, node, Transport::Tcp, &recorded).await);
        thieves.push(replay(&site, node, Transport::Udp, &recorded[..1]).await);
    }
    // The updates of an agent are committed in order, so a wrong effect of the replay would be in the log by now.
    agent.reply(&number, b"ok ").await;
    site.until_stage(id, command, Stage::Acknowledged).await;
    agent.keepalive().await;
    let after = site.replica().view().control.agents().get(id).unwrap().clone();
    assert_eq!((after.epoch, after.status), (before.epoch, Status::Active));
}

#[tokio::test(flavor = "multi_thread")]
async fn replayed_reply_fails_the_challenge_which_times_out() {
    let within = std::time::Duration::from_secs(5);
    let site = Site::start_with(1, 1, |config| config.channel.startup_within = within).await;
    let agent = site.active("web-01").await;
    let mut agent = site.reconnect(agent).await;
    agent.lose_counters();
    let startup = agent.envelope(&FromAgent::Startup(agent.dialect.release.startup()));
    agent.wire.send(&startup).await;
    agent.expect_ack().await;
    let number = agent.expect_request("agent", "getstate").await;
    let reply = FromAgent::Reply { number: RequestNumber::new(&number).unwrap(), body: b"{}" };
    let reply = agent.envelope(&reply);
    agent.wire.send(&reply).await;
    agent.keepalive().await;
    let mut thief = replay(&site, 1, Transport::Tcp, &[startup, reply]).await;
    assert_eq!(thief.receive().await, None);
    site.until_count(&closed("repeated"), 1).await;
    agent.keepalive().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_accepts_messages_of_only_one_agent() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let other = site.enroll("web-02").await;
    let other = Agent::connect(site.gateway(1).channel_address(), &other).await;
    let frame = other.frame(&FromAgent::Startup(Startup::Silent));
    agent.stream().write_all(&frame).await.unwrap();
    agent.expect_close().await;
    site.until_count(&closed("other_agent"), 1).await;
}

/// Opens connections that never finish their first frame.
async fn half_open(site: &Site, count: usize) -> Vec<TcpStream> {
    let mut streams = Vec::new();
    for number in 0..count {
        let mut stream = TcpStream::connect(site.gateway(1).channel_address()).await.unwrap();
        // No data, half a length, or a length that is larger than the data.
        let beginning: &[u8] = [&b""[..], b"\x10\0", b"\0\0\x01\0", b"\x20\0\0\0!001!"][number % 4];
        stream.write_all(beginning).await.unwrap();
        streams.push(stream);
    }
    streams
}

#[tokio::test(flavor = "multi_thread")]
async fn half_open_connections_do_not_block_agents() {
    // The connections outlast the timeout of the agent, so it fails if it has to wait for them.
    let site = Site::start_with(1, 1, |config| config.channel.startup_within = TIMEOUT * 10).await;
    let streams = half_open(&site, 1000).await;
    site.active("web-01").await.keepalive().await;
    for stream in streams {
        assert_eq!(stream.try_read(&mut [0]).map_err(|error| error.kind()), Err(std::io::ErrorKind::WouldBlock));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn half_open_connections_time_out_but_agents_stay() {
    let site = Site::start_with(1, 1, |config| config.channel.startup_within = std::time::Duration::from_secs(2)).await;
    let mut agent = site.active("web-01").await;
    let _streams = half_open(&site, 100).await;
    site.until_count(&closed("no_startup"), 100).await;
    agent.keepalive().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_evicts_an_idle_unauthenticated_connection() {
    let site = Site::start_with(1, 1, |config| config.channel.max_unauthenticated = 2).await;
    let mut agent = site.active("web-01").await;
    let address = site.gateway(1).channel_address();
    let mut unauthenticated = [TcpStream::connect(address).await.unwrap(), TcpStream::connect(address).await.unwrap()];
    site.active("web-02").await;
    assert_eq!(timeout(TIMEOUT, unauthenticated[0].read(&mut [0; 1])).await.unwrap().unwrap_or(0), 0);
    site.until_count(&closed("too_many"), 1).await;
    agent.keepalive().await;
    drop(unauthenticated);
}

#[tokio::test(flavor = "multi_thread")]
async fn long_unauthenticated_frames_do_not_block_agents() {
    let site = Site::start_with(1, 1, |config| config.channel.unauthenticated_backlog = 128 * 1024).await;
    let address = site.gateway(1).channel_address();
    let mut unauthenticated = Vec::new();
    for _ in 0..3 {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"\0\0\x01\0!001!").await.unwrap(); // of a frame of 64 KiB
        unauthenticated.push(stream);
    }
    site.until_count(&closed("no_room"), 1).await;
    let mut agent = site.active("web-01").await;
    drop(unauthenticated);
    site.until_count(&closed("by_peer"), 2).await;
    let mut late = TcpStream::connect(address).await.unwrap();
    late.write_all(&[&65_536u32.to_le_bytes()[..], &[b'x'; 65_536]].concat()).await.unwrap();
    site.until_count(&closed("unknown_method"), 1).await;
    agent.keepalive().await;
    assert_eq!(site.count(1, &closed("no_room")), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn unverified_startup_does_not_use_the_unauthenticated_budget() {
    let site = Site::start_with(1, 1, |config| config.channel.unauthenticated_backlog = 0).await;
    let agent = site.active("web-01").await;
    let mut agent = site.reconnect(agent).await;
    agent.lose_counters();
    agent.startup().await;
    let number = agent.expect_request("agent", "getstate").await;
    agent.started().await;
    agent.wire.expect_quiet().await; // the node has read the message
    agent.reply_with_state(&number, true).await;
    agent.keepalive().await;
}

/// Opens a connection with small buffers, which are soon full if this side does not read.
///
/// It also sends in small pieces. A large piece can exceed the receive window, and the kernel retries it with
/// increasing delays.
async fn narrow(to: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(2048).unwrap();
    socket.set_send_buffer_size(2048).unwrap();
    // The kernel sizes the node's send buffer by the segment size. With that of the loopback device, it takes over 2 MB.
    SockRef::from(&socket).set_tcp_mss(536).unwrap();
    socket.connect(to).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_reads_no_probe_replies_is_throttled() {
    let site = Site::start_with(1, 1, |config| {
        config.channel.startup_within = std::time::Duration::from_secs(5);
        // One read returns up to 8 KiB, because the buffer doubles after a partial frame. The replies have the same size.
        config.channel.write_backlog = 16 * 1024;
    })
    .await;
    let mut deaf = narrow(site.gateway(1).channel_address()).await;
    let many = framed(PING).repeat(1_000);
    let probing = async { while deaf.write_all(&many).await.is_ok() {} };
    timeout(TIMEOUT, probing).await.expect("the connection is closed");
    site.until_count(&closed("no_startup"), 1).await;
    assert_eq!(site.count(1, &closed("stalled")), 0, "the buffer held more than the replies to one read");
}

#[tokio::test(flavor = "multi_thread")]
async fn tcp_probe_needs_no_key() {
    let site = Site::start().await;
    let mut stream = TcpStream::connect(site.gateway(1).channel_address()).await.unwrap();
    for _ in 0..2 {
        stream.write_all(&framed(PING)).await.unwrap();
        let mut pong = vec![0; framed(PONG).len()];
        timeout(TIMEOUT, stream.read_exact(&mut pong)).await.unwrap().unwrap();
        assert_eq!(pong, framed(PONG));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_that_does_not_read_is_disconnected() {
    let site = Site::start_with(1, 1, |config| config.channel.write_backlog = 4096).await;
    let mut other = site.active("other").await;
    let identity = site.enroll("deaf").await;
    let mut deaf = Agent::over(narrow(site.gateway(1).channel_address()).await, &identity);
    deaf.startup().await;
    let body = b"Linux - Wazuh v4.14.7\nx merged.mg\n";
    let keepalive = deaf.frame(&FromAgent::Keepalive(body));
    let writing = async { while deaf.stream().write_all(&keepalive).await.is_ok() {} };
    timeout(TIMEOUT, writing).await.expect("the connection is closed");
    other.keepalive().await;
    site.until_count(&closed("stalled"), 1).await;
    site.until_agent(deaf.id(), "the session waits for the agent", |agent| agent.status == Status::Active).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn probes_do_not_extend_the_startup_timeout() {
    let within = std::time::Duration::from_millis(500);
    let site = Site::start_with(1, 1, |config| config.channel.startup_within = within).await;
    let stream = TcpStream::connect(site.gateway(1).channel_address()).await.unwrap();
    let (mut replies, mut probes) = stream.into_split();
    let many = framed(PING).repeat(1_000);
    let probing = tokio::spawn(async move { while probes.write_all(&many).await.is_ok() {} });
    let reading =
        tokio::spawn(async move { while replies.read(&mut [0; 4096]).await.is_ok_and(|length| length > 0) {} });
    let ended = async { (probing.await.unwrap(), reading.await.unwrap()) };
    timeout(TIMEOUT, ended).await.expect("the connection is closed");
    site.until_count(&closed("no_startup"), 1).await;
}

/// Such an agent blocks until the rest arrives or the connection closes.
#[tokio::test(flavor = "multi_thread")]
async fn trap_20_partly_written_frame_closes_the_connection() {
    let site = Site::start_with(1, 1, |config| {
        config.channel.write_within = std::time::Duration::from_millis(500);
        config.channel.write_backlog = 64 << 20;
    })
    .await;
    let identity = site.enroll("web-01").await;
    let mut agent = Agent::over(narrow(site.gateway(1).channel_address()).await, &identity);
    agent.startup().await;
    let keepalive = agent.frame(&FromAgent::Keepalive(b"Linux - Wazuh v4.14.7\nx merged.mg\n"));
    let writing =
        async { while site.count(1, &closed("stalled")) == 0 && agent.stream().write_all(&keepalive).await.is_ok() {} };
    timeout(TIMEOUT, writing).await.expect("the connection is closed");
    let mut rest = Vec::new();
    _ = timeout(TIMEOUT, agent.stream().read_to_end(&mut rest)).await.expect("the connection is closed");
    site.until_count(&closed("stalled"), 1).await;
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_are_read_from_any_segmentation() {
    let site = Site::start().await;
    let identity = site.enroll("web-01").await;
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    agent.stream().set_nodelay(true).unwrap();
    for byte in agent.frame(&FromAgent::Startup(Startup::Silent)) {
        agent.stream().write_all(&[byte]).await.unwrap();
    }
    agent.expect_ack().await;
    let several = [agent.frame(&FromAgent::Keepalive(b"x\n")), agent.frame(&FromAgent::Keepalive(b"y\n"))].concat();
    agent.stream().write_all(&several).await.unwrap();
    agent.expect_ack().await;
    agent.expect_ack().await;
}
