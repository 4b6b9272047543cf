//! Invalid configurations, data directories, ports and connections.

use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use muster_node::Authority;
use muster_simulator::{Count, Fleet};
use muster_tests::{Cluster, QUICK, Settings, enroll, fleet_config, until, until_counted};
use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpSocket, TcpStream};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(30);

/// Exit codes from the program's help text.
const USAGE: i32 = 64;
const DATA: i32 = 65;
const PORT: i32 = 69;

/// Concurrent connections with invalid data.
const GARBAGE_SENDERS: usize = 500;

/// Half-open connections to each port.
const HALF_OPEN: usize = 1_000;

/// Starts the node and returns the last line of its log. The node must end with this exit code.
async fn last_log_line(cluster: &mut Cluster, code: i32) -> String {
    let node = cluster.node_mut(0);
    node.start();
    let status = node.ended(DEADLINE).await;
    let log = node.log();
    assert_eq!(status.code(), Some(code), "{log}");
    log.lines().last().expect("the log is not empty").to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_configuration_key_is_refused_by_name() {
    let mut cluster = Cluster::prepare(PROGRAM, Settings::new().single().with("raft.heartbeet", "100ms"));
    let message = last_log_line(&mut cluster, USAGE).await;
    assert!(message.starts_with("muster: ") && message.contains("heartbeet"), "{message}");
    assert!(!cluster.node(0).layout().data_dir.exists(), "the data directory must not exist");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_of_another_cluster_is_refused() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    cluster.node_mut(0).stop().await;
    let other = Authority::create("other".parse().expect("the cluster id is valid")).expect("the authority is valid");
    cluster.node(0).layout().certify(&other);
    cluster.configure(0, Some("other"), |settings| settings);
    let message = last_log_line(&mut cluster, DATA).await;
    assert!(message.contains("the data directory belongs to cluster tests, not to other"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn port_in_use_is_reported_with_its_configuration_key() {
    let mut cluster = Cluster::prepare(PROGRAM, Settings::new().single());
    let layout = cluster.node(0).layout().clone();
    for (key, address) in [
        ("peers.listen", layout.peers),
        ("enrollment.listen", layout.enrollment),
        ("channel.listen", layout.channel),
        ("api.listen", layout.api),
    ] {
        let taken = TcpListener::bind(address).expect("the port is free");
        let message = last_log_line(&mut cluster, PORT).await;
        assert!(message.contains(&format!("{key} = {address}: cannot listen: ")), "{message}");
        drop(taken);
    }
    let taken = UdpSocket::bind(layout.channel).expect("the port is free");
    let message = last_log_line(&mut cluster, PORT).await;
    assert!(message.contains(&format!("channel.listen = {}: cannot listen on UDP: ", layout.channel)), "{message}");
    drop(taken);
    assert!(!layout.data_dir.exists(), "the data directory must not exist");
}

/// Connects and sends nothing. The local address differs from that of the other clients, which have their own limits.
async fn half_open(to: SocketAddr) -> std::io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from(([127, 0, 0, 2], 0)))?;
    socket.connect(to).await
}

/// Data that no protocol of the node starts with.
const GARBAGE: &[u8] = b"GET / HTTP/1.1\r\n\r\n";

/// A message for the agent channel from an unknown agent.
const OF_UNKNOWN_AGENT: &[u8] = b"!999!#AES:0123456789abcdef";

/// Connects and sends data. Returns when the node has closed the connection.
async fn send_garbage(to: SocketAddr, message: &[u8]) -> std::io::Result<()> {
    let mut connection = TcpStream::connect(to).await?;
    // Both calls may fail if the node closes the connection first. That is the expected result.
    connection.write_all(message).await.ok();
    tokio::io::copy(&mut connection, &mut tokio::io::sink()).await.ok();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn garbage_at_the_peer_port_is_harmless_and_rarely_logged() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let began = Instant::now();
    try_join_all((0..GARBAGE_SENDERS).map(|_| send_garbage(cluster.node(0).layout().peers, GARBAGE)))
        .await
        .expect("the node accepts connections");
    let created = cluster.api(0).post("/groups", json!({ "group_id": "undisturbed" })).await;
    created.expect("the node responds").success();
    let refusals = || {
        let log = cluster.node(0).log();
        log.lines().filter(|line| line.contains("connection to the peer port refused")).count() as u64
    };
    // The output of the node is in the log file a moment later.
    until(
        "the log contains a refusal",
        DEADLINE,
        async || if refusals() > 0 { Ok(()) } else { Err("none".to_owned()) },
    )
    .await;
    let lines = refusals();
    let allowed = 1 + began.elapsed().as_secs() / 10;
    assert!(lines <= allowed, "{lines} log lines, at most {allowed} expected: {}", cluster.node(0).log());
}

#[tokio::test(flavor = "multi_thread")]
async fn garbage_at_the_agent_ports_is_harmless_and_rarely_logged() {
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    cluster.at_newest_level().await;
    let layout = cluster.node(0).layout().clone();
    let (before, began) = (cluster.node(0).log().lines().count(), Instant::now());
    let framed = [&(OF_UNKNOWN_AGENT.len() as u32).to_le_bytes(), OF_UNKNOWN_AGENT].concat();
    for (port, message) in [(layout.enrollment, GARBAGE), (layout.channel, GARBAGE), (layout.channel, &framed)] {
        try_join_all((0..GARBAGE_SENDERS).map(|_| send_garbage(port, message)))
            .await
            .expect("the node accepts connections");
    }
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a UDP port is free");
    for _ in 0..GARBAGE_SENDERS {
        for message in [GARBAGE, OF_UNKNOWN_AGENT] {
            socket.send_to(message, layout.channel).expect("the datagram is sent");
        }
    }
    assert_eq!(enroll(&cluster, "undisturbed", 3).await.len(), 3);
    let log = cluster.node(0).log();
    let lines: Vec<&str> = log.lines().skip(before).collect();
    // The node repeats a message after 10 s.
    let allowed = 5 * (1 + began.elapsed().as_secs() as usize / 10);
    assert!(
        lines.len() <= allowed,
        "{} log lines for {GARBAGE_SENDERS} connections of each kind: {lines:#?}",
        lines.len()
    );
}

/// Returns whether the node keeps the connection open.
fn is_held(connection: &TcpStream) -> bool {
    let mut byte = [0];
    matches!(connection.try_read(&mut byte), Err(error) if error.kind() == std::io::ErrorKind::WouldBlock)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn half_open_connections_do_not_block_other_clients() {
    // The node must not close the connections before the requests of the others have ended.
    let limits = ["channel.startup_within", "enrollment.request_within", "api.handshake_timeout"];
    let settings = limits.into_iter().fold(Settings::new(), |settings, limit| settings.with(limit, "20s"));
    let cluster = Cluster::start(PROGRAM, settings).await;
    let layout = cluster.node(0).layout().clone();
    let mut held = Vec::new();
    for port in [layout.channel, layout.enrollment, layout.api, layout.peers] {
        let open = try_join_all((0..HALF_OPEN).map(|_| half_open(port))).await;
        held.push(open.expect("the node accepts connections"));
    }

    // All requests go to the node with the half-open connections.
    let identities = enroll(&cluster, "undisturbed", 3).await;
    let fleet = Fleet::launch(fleet_config(&cluster, QUICK), identities);
    let api = cluster.api(0);
    until("all agents are active", DEADLINE, async || {
        let response = api.get("/agents?status=active&select=id").await.map_err(|error| format!("{error:?}"))?;
        let active = response.body["data"]["total_affected_items"].as_u64();
        if active == Some(4) { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    api.post("/groups", json!({ "group_id": "undisturbed" })).await.expect("the node responds").success();
    let response = api.put("/agents/restart").await.expect("the node responds");
    let command = response.command.expect("the response has a command id");
    response.success();
    let open: Vec<usize> =
        held.iter().map(|open| open.iter().filter(|connection| is_held(connection)).count()).collect();

    until("all restarts are confirmed", DEADLINE, async || {
        let deliveries = api.deliveries(command).await;
        let is_done = deliveries.len() == 3 && deliveries.iter().all(|delivery| delivery.stage == "confirmed");
        if is_done { Ok(()) } else { Err(format!("{deliveries:?}")) }
    })
    .await;
    until_counted(fleet.stats(), Count::RestartsDone, 3).await;
    assert_eq!(fleet.stats().get(Count::RestartsDone), 3);
    // The enrollment port and the API limit the connections from one address, and close those above the limit. The port
    // for nodes closes a connection that sends nothing within 2 s.
    assert!(
        open[0] == HALF_OPEN && open[1] >= 400 && open[2] >= 300,
        "not enough open connections, so the run proves nothing: {open:?}"
    );
    until("the node closes silent connections", Duration::from_secs(60), async || {
        let open: Vec<usize> =
            held.iter().map(|open| open.iter().filter(|connection| is_held(connection)).count()).collect();
        if open == [0, 0, 0, 0] { Ok(()) } else { Err(format!("open connections: {open:?}")) }
    })
    .await;
}
