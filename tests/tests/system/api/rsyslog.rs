//! Streams to a real rsyslog.

use std::fs;
use std::path::Path;
use std::time::Duration;

use muster_tests::{Cluster, Ports, Settings, until};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(30);

/// Starts rsyslog with a Unix socket and a TCP port. It writes the fields that it has parsed to the file `parsed`.
async fn start_rsyslog(directory: &Path, tcp: std::net::SocketAddr) -> Child {
    let (path, host, port) = (directory.display(), tcp.ip(), tcp.port());
    let config = format!(
        r#"global(maxMessageSize="64k" workDirectory="{path}")
module(load="imuxsock" SysSock.Use="off")
module(load="imtcp")
input(type="imuxsock" socket="{path}/log")
input(type="imtcp" address="{host}" port="{port}")
template(name="fields" type="string" string="%inputname%|%programname%|%pri%|%procid%|%msg%\n")
action(type="omfile" file="{path}/parsed" template="fields")
"#
    );
    fs::write(directory.join("rsyslog.conf"), config).expect("the directory is writable");
    let mut command = Command::new("/usr/sbin/rsyslogd");
    command.args(["-n", "-iNONE", "-f"]).arg(directory.join("rsyslog.conf")).kill_on_drop(true);
    let child = command.spawn().expect("rsyslog is installed: see tools/install-prerequisites --faults");
    until("rsyslog listens", DEADLINE, async || {
        fs::metadata(directory.join("log")).map_err(|error| error.to_string())?;
        tokio::net::TcpStream::connect(tcp).await.map(drop).map_err(|error| error.to_string())
    })
    .await;
    child
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs rsyslog"]
async fn rsyslog_parses_local_and_network_messages() {
    let directory = tempfile::tempdir().expect("there is a temporary directory");
    let ports = Ports::take();
    let _rsyslog = start_rsyslog(directory.path(), ports.address(0)).await;
    let settings = Settings::new()
        .single()
        .with("stream.audit", format!("unix:{}/log", directory.path().display()))
        .with("stream.events", format!("tcp://{}", ports.address(0)));
    let cluster = Cluster::start(PROGRAM, settings).await;
    cluster.api(0).post("/groups", json!({"group_id": "parsed"})).await.expect("the node responds").success();

    let local = format!("imuxsock|muster|110|{}|", cluster.node(0).pid());
    for (fields, member) in [(&*local, "target"), ("imtcp|muster|30|-|", "name")] {
        until("rsyslog has the fields and the record of the new group", DEADLINE, async || {
            let text = fs::read_to_string(directory.path().join("parsed")).unwrap_or_default();
            let mut records =
                text.lines().filter_map(|line| serde_json::from_str::<Value>(line.strip_prefix(fields)?).ok());
            if records.any(|record| record["data"][member] == "parsed") { Ok(()) } else { Err(text.clone()) }
        })
        .await;
    }
}
