//! Streams of the audit log to a file, and of all events to a syslog receiver.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use muster_tests::{Cluster, Ports, Settings, until};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::TcpListener;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(30);

/// Records that the syslog receiver got.
type Received = Arc<Mutex<Vec<Value>>>;

/// Stores the content of all messages. The length of a message precedes it (RFC 6587, octet counting).
async fn receive(listener: TcpListener, received: Received) {
    loop {
        let (socket, _) = listener.accept().await.expect("the listener is open");
        let mut socket = BufReader::new(socket);
        let mut length = Vec::new();
        while socket.read_until(b' ', &mut length).await.is_ok_and(|bytes| bytes > 0) {
            let text = String::from_utf8_lossy(&length).into_owned();
            let mut message = vec![0; text.trim().parse().unwrap_or_else(|_| panic!("not a length: {text:?}"))];
            socket.read_exact(&mut message).await.expect("the message is complete");
            let message = String::from_utf8(message).expect("the message is text");
            assert!(message.starts_with("<30>1 20"), "{message}");
            let record = &message[message.find('{').expect("the message contains a record")..];
            let record = serde_json::from_str(record).expect("the record is JSON");
            received.lock().expect("no thread panicked with the lock").push(record);
            length.clear();
        }
    }
}

/// Returns the audit records in a file, without a record that is being written.
fn records(path: &Path) -> Vec<Value> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let complete = text.rfind('\n').map_or("", |end| &text[..end]);
    complete.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("not JSON: {line:?}"))).collect()
}

/// Creates a group, and waits until both targets have it.
async fn create(cluster: &Cluster, group: &str, audit: &Path, received: &Received) {
    cluster.api(0).post("/groups", json!({"group_id": group})).await.expect("the node responds").success();
    until("the new group is in both streams", DEADLINE, async || {
        let is_audited = records(audit).iter().any(|record| record["data"]["target"] == group);
        let events = received.lock().expect("no thread panicked with the lock").clone();
        let is_received = events.iter().any(|record| record["data"]["name"] == group);
        if is_audited && is_received { Ok(()) } else { Err(format!("{group}: {is_audited} {is_received}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_have_no_gap_or_duplicate_after_restart_or_rotation() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let address = listener.local_addr().expect("the listener has an address");
    let settings =
        Settings::new().single().with("stream.audit", "audit.json").with("stream.events", format!("tcp://{address}"));
    let received = Received::default();
    let receiving = tokio::spawn(receive(listener, Arc::clone(&received)));
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    let audit = cluster.node(0).layout().dir.join("audit.json");
    let rotated = audit.with_extension("json.1");
    create(&cluster, "first", &audit, &received).await;

    fs::rename(&audit, &rotated).expect("the file exists");
    let hangup = Command::new("sh").args(["-c", &format!("kill -HUP {}", cluster.node(0).pid())]).status();
    assert!(hangup.expect("the shell starts").success());
    until("the node has created a new file", DEADLINE, async || {
        if audit.exists() { Ok(()) } else { Err("it is missing".to_owned()) }
    })
    .await;
    create(&cluster, "second", &audit, &received).await;

    cluster.node_mut(0).stop().await;
    cluster.node_mut(0).start();
    cluster.ready().await;
    create(&cluster, "third", &audit, &received).await;
    cluster.node_mut(0).kill().await;
    cluster.node_mut(0).start();
    cluster.ready().await;
    create(&cluster, "fourth", &audit, &received).await;

    let response = cluster.api(0).get("/v1/audit").await.expect("the node responds").success();
    let mut listed = response["deeds"].as_array().expect("the response contains a list").clone();
    listed.reverse();
    let written: Vec<Value> =
        [&rotated, &audit].into_iter().flat_map(|path| records(path)).map(|record| record["data"].clone()).collect();
    assert_eq!(written, listed);

    // The node has read all changes from its log again, so it knows all events.
    let mut watch = cluster.api(0).watch("from=1", None).await.expect("the node responds");
    assert_eq!(watch.next().await.expect("there is an event").name, "start");
    let mut events = received.lock().expect("no thread panicked with the lock").clone();
    // If the node is killed before it saves its position, the receiver gets the last records twice.
    let mut ids = BTreeSet::new();
    events.retain(|record| ids.insert(record["id"].to_string()));
    for record in &events {
        let event = watch.next().await.expect("there is an event");
        let index = |id: &str| id.split('.').next().map(str::to_owned);
        let id = record["id"].as_str().expect("a record has an id");
        assert_eq!((index(id), record["event"].as_str()), (index(&event.id), Some(&*event.name)), "{events:?}");
    }
    receiving.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_records_are_sent_again_after_a_restart() {
    // No other connection takes this port while the receiver is away.
    let ports = Ports::take();
    let address = ports.address(0);
    let listener = TcpListener::bind(address).await.expect("the port is free");
    let settings = Settings::new().single().with("stream.events", format!("tcp://{address}"));
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    cluster.api(0).post("/groups", json!({"group_id": "unread"})).await.expect("the node responds").success();
    let (socket, _) = listener.accept().await.expect("the listener is open");
    let mut waiting = vec![0; 1 << 20];
    until("the node has sent the new group", DEADLINE, async || {
        let length = socket.peek(&mut waiting).await.map_err(|error| error.to_string())?;
        let text = String::from_utf8_lossy(&waiting[..length]);
        if text.contains(r#""name":"unread""#) { Ok(()) } else { Err(format!("{length} bytes")) }
    })
    .await;
    drop((socket, listener));
    cluster.node_mut(0).stop().await;

    let listener = TcpListener::bind(address).await.expect("the port is free again");
    let received = Received::default();
    let receiving = tokio::spawn(receive(listener, Arc::clone(&received)));
    cluster.node_mut(0).start();
    until("the receiver has the new group", DEADLINE, async || {
        let events = received.lock().expect("no thread panicked with the lock").clone();
        if events.iter().any(|record| record["data"]["name"] == "unread") { Ok(()) } else { Err(format!("{events:?}")) }
    })
    .await;
    receiving.abort();
}
