//! The keepalives for the watchdog of systemd.

use std::process::Stdio;
use std::time::Duration;

use muster_tests::{Cluster, Nodes, Settings};
use tokio::net::UnixDatagram;
use tokio::process::Command;
use tokio::time::timeout;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

/// Time without a message after which the keepalives have ended. The node sends ten per second.
const SILENCE: Duration = Duration::from_secs(3);

#[tokio::test(flavor = "multi_thread")]
async fn watchdog_is_fed_without_a_quorum_until_raft_freezes() {
    let cluster = Cluster::prepare(PROGRAM, Settings::new());
    let socket = cluster.directory().join("notify");
    let systemd = UnixDatagram::bind(&socket).expect("the directory is writable");
    let mut command = Command::new(PROGRAM);
    command.args(["serve", "--config"]).arg(cluster.node(0).layout().config()).stdout(Stdio::null());
    command
        .env("NOTIFY_SOCKET", socket)
        .env("WATCHDOG_USEC", "400000")
        .env("FAILPOINTS", "replica::tick=40*off->pause");
    let mut node = command.kill_on_drop(true).spawn().expect("the program starts");
    let mut message = [0; 256];
    for _ in 0..15 {
        let length = timeout(DEADLINE, systemd.recv(&mut message)).await.expect("a keepalive").expect("a message");
        assert_eq!(&message[..length], b"WATCHDOG=1");
    }
    let silence = async { while timeout(SILENCE, systemd.recv(&mut message)).await.is_ok() {} };
    timeout(DEADLINE, silence).await.expect("the keepalives end");
    assert!(node.try_wait().expect("the process exists").is_none(), "the node must still run");
    node.kill().await.expect("the process ends");
}
