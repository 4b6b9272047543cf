//! Full disks and write errors.

use std::fs;
use std::time::Duration;

use muster_tests::{Cluster, Node, Settings, Tmpfs, limit_file_size, until};
use rand::distr::{Alphanumeric, SampleString};
use serde_json::json;

use crate::PROGRAM;
use crate::load::Writers;

const DEADLINE: Duration = Duration::from_secs(60);

/// Exit code of a node whose disk is full or has failed.
const DISK: i32 = 74;

/// Waits until this number of further changes is acknowledged.
async fn until_acknowledged(writers: &Writers, more: usize) {
    let before = writers.acknowledged();
    until("changes are acknowledged", DEADLINE, async || match writers.acknowledged() - before {
        done if done < more => Err(format!("{done} of {more} changes are acknowledged")),
        _ => Ok(()),
    })
    .await;
}

/// Free bytes on a nearly full disk of [`on_small_disks`]. A node stays below its reserve when it frees its own files.
const NEARLY_FULL: u64 = 50 << 20;

/// Starts three nodes, each with its own small disk.
async fn on_small_disks() -> (Vec<Tmpfs>, Cluster) {
    let disks: Vec<Tmpfs> = (0..3).map(|_| Tmpfs::mount(256)).collect();
    // The tests check that only the disks move the leadership.
    let mut settings = Settings::new().with("raft.disk_reserve", "144MiB").with("peers.ca_key", "../ca.key");
    for (number, disk) in disks.iter().enumerate() {
        settings = settings.with_data_of(number, disk.path());
    }
    let cluster = Cluster::start(PROGRAM, settings).await;
    (disks, cluster)
}

/// Returns whether a node has ended. It must end with the exit code for disk errors, and report this system error.
async fn stopped_by_its_disk(node: &mut Node, cause: &str) -> bool {
    if let Some(status) = node.has_ended().await {
        let log = node.log();
        let message = log.lines().last().expect("the log is not empty");
        assert_eq!(status.code(), Some(DISK), "{message}");
        assert!(message.starts_with("muster: ") && message.contains(cause), "{message}");
    }
    !node.runs()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn write_errors_stop_nodes_and_lose_no_acknowledged_change() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let writers = Writers::start(&cluster, "cut-short");
    until_acknowledged(&writers, 50).await;
    for number in 0..cluster.size() {
        // The limit is below the size of the logs, so the next write of each node fails.
        limit_file_size(cluster.node(number).pid(), Some(4096));
    }
    until("two nodes have stopped", DEADLINE, async || {
        let mut running = 0;
        for number in 0..3 {
            running += usize::from(!stopped_by_its_disk(cluster.node_mut(number), "File too large").await);
        }
        if running <= 1 { Ok(()) } else { Err(format!("{running} nodes are running")) }
    })
    .await;
    for number in 0..3 {
        // Without a quorum, the last node may have nothing to write. It can also find its disk full just now.
        if !stopped_by_its_disk(cluster.node_mut(number), "File too large").await {
            let status = cluster.node_mut(number).kill_or_ended().await;
            assert!(status.code().is_none_or(|code| code == DISK), "{status}");
        }
    }
    let outcomes = writers.stop().await;

    for number in 0..cluster.size() {
        cluster.node_mut(number).start();
    }
    cluster.ready().await;
    for number in 0..cluster.size() {
        outcomes.check(cluster.api(number)).await;
    }
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn node_below_its_reserve_frees_its_own_files() {
    let disk = Tmpfs::mount(256);
    let settings = Settings::new().single().with_data_in(disk.path()).with("raft.disk_reserve", "170MiB");
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    let raft = cluster.node(0).layout().data_dir.join("raft");
    let foreign = ["log/notes", "snapshots/notes"].map(|name| raft.join(name));
    foreign.iter().for_each(|file| fs::write(file, "of the operator").expect("the directory is writable"));
    let until_free = async |mebibytes: u64| {
        until("the reserve is free again", DEADLINE, async || match disk.free() >> 20 {
            free if free < mebibytes => Err(format!("{free} of {mebibytes} MiB are free")),
            _ => Ok(()),
        })
        .await;
    };

    // The state stays small. The log cannot be compressed, and fits only without its old write-ahead files.
    let (api, content) = (cluster.api(0).clone(), Alphanumeric.sample_string(&mut rand::rng(), 2 << 20));
    for round in 0..26 {
        let (path, content) = ("/v1/groups/default/files/large.txt", &content[round % 2..]);
        until("the write succeeds", DEADLINE, async || {
            match api.put_text(path, "application/octet-stream", content).await {
                Ok(response) if response.status < 300 => Ok(()),
                other => Err(format!("round {round}: {other:?}")),
            }
        })
        .await;
    }
    until_free(170).await;

    // This reserve also needs the space of the entries, and the space that RocksDB allocates at a start.
    cluster.node_mut(0).kill().await;
    cluster.configure(0, None, |settings| settings.with("raft.disk_reserve", "230MiB"));
    cluster.node_mut(0).start();
    cluster.ready().await;
    until_free(230).await;
    assert!(foreign.iter().all(|file| file.exists()));

    cluster.node_mut(0).kill().await;
    cluster.node_mut(0).start();
    cluster.ready().await;
    assert!(api.texts("/groups/default/files", "filename").await.contains("large.txt"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn nearly_full_disk_refuses_writes_until_space_is_free() {
    let (disks, cluster) = on_small_disks().await;
    cluster.api(0).post("/agents", json!({ "name": "web-01" })).await.expect("the node responds").success();
    cluster.api(0).get("/agents/001/key").await.expect("the node responds").success();
    let writers = Writers::start(&cluster, "nearly-full");
    until_acknowledged(&writers, 50).await;

    disks.iter().for_each(|disk| disk.fill(NEARLY_FULL));
    for number in 0..cluster.size() {
        until("the node reports a full disk", DEADLINE, async || {
            let response = cluster.api(number).probe("/readyz").await.map_err(|error| format!("{error:?}"))?;
            let detail = response.body["detail"].as_str().unwrap_or_default();
            if response.status == 503 && detail.contains("disk nearly full") {
                Ok(())
            } else {
                Err(format!("{response:?}"))
            }
        })
        .await;
    }
    // All disks are full. A node that has not noticed it yet could otherwise become or stay the leader.
    for number in 0..cluster.size() {
        let response = cluster.api(number).post("/groups", json!({ "group_id": format!("late-{number}") })).await;
        let response = response.expect("the node responds");
        assert!(response.is_problem(503, "/problems/not-applied"), "{response:?}");
        assert!(response.body["detail"].as_str().is_some_and(|detail| detail.contains("disk")), "{response:?}");
        cluster.api(number).get("/groups").await.expect("the node responds").success();
        for secrets in ["/agents/001/key", "/v1/cluster/snapshot"] {
            let response = cluster.api(number).get(secrets).await.expect("the node responds");
            assert!(response.status == 503 && response.body.to_string().contains("audit record"), "{response:?}");
        }
        let certificate = fs::read_to_string(cluster.node(number).layout().config().with_file_name("peer.pem"));
        let body = json!({ "certificate": certificate.expect("the node has a certificate") });
        cluster.api(number).post("/v1/cluster/node-certificate", body).await.expect("the node responds").success();
        let problems = cluster.api(number).get("/v1/problems").await.expect("the node responds").success();
        assert!(problems.to_string().contains("has less free space than raft.disk_reserve"), "{problems}");
        let ready = cluster.api(number).probe("/readyz").await.expect("the node responds");
        assert!(ready.body["reasons"].to_string().contains("disk_full"), "{ready:?}");
    }
    let outcomes = writers.stop().await.with_agents(vec!["web-01".to_owned()]);

    disks.iter().for_each(Tmpfs::clear);
    until("writes succeed again", DEADLINE, async || {
        let response = cluster.api(0).post("/groups", json!({ "group_id": "recovered" })).await;
        match response {
            Ok(response) if response.is_success() => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    let groups = cluster.api(1).texts("/groups", "name").await;
    assert!((0..3).all(|number| !groups.contains(&format!("late-{number}"))), "{groups:?}");
    for number in 0..cluster.size() {
        outcomes.check_besides(cluster.api(number), &["recovered"]).await;
    }
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn two_full_disks_refuse_writes_without_stopping_nodes() {
    let (disks, cluster) = on_small_disks().await;
    let (healthy, _) = cluster.leader().await;
    let full = [(healthy + 1) % 3, (healthy + 2) % 3];
    full.into_iter().for_each(|number| disks[number].fill(NEARLY_FULL));
    let (mut tries, mut made) = (0, Vec::new());
    until("writes are refused", DEADLINE, async || {
        tries += 1;
        let group = format!("try-{tries}");
        let response = cluster.api(full[0]).post("/groups", json!({ "group_id": group })).await;
        let response = response.map_err(|error| format!("{error:?}"))?;
        if response.is_success() {
            made.push(group);
            return Err("a write succeeded".to_owned());
        }
        assert!(response.is_problem(503, "/problems/not-applied"), "{response:?}");
        assert!(response.body["detail"].as_str().is_some_and(|detail| detail.contains("disk")), "{response:?}");
        Ok(())
    })
    .await;
    assert_eq!(cluster.leader().await.0, healthy, "the leader must not change");

    disks[full[0]].clear();
    until("writes succeed again", DEADLINE, async || {
        match cluster.api(full[1]).post("/groups", json!({ "group_id": "recovered" })).await {
            Ok(response) if response.is_success() => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    let groups = cluster.api(healthy).texts("/groups", "name").await;
    assert!(groups.contains("recovered") && made.iter().all(|group| groups.contains(group)), "{groups:?}");
    disks[full[1]].clear();
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn node_with_a_full_disk_stops_and_later_rejoins() {
    // The disk is smaller than the space that the log reserves in advance, so each write needs new space.
    let disk = Tmpfs::mount(16);
    let full = 2;
    let settings = Settings::new().with_data_of(full, disk.path()).with("raft.disk_reserve", "1MiB");
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    let writers = Writers::start_at(&cluster, [0, 1], "to-the-last-byte");
    until_acknowledged(&writers, 50).await;

    disk.fill(0);
    until("the node has stopped because of its disk", DEADLINE, async || {
        let has_ended = stopped_by_its_disk(cluster.node_mut(full), "No space left").await;
        if has_ended { Ok(()) } else { Err("the process runs".to_owned()) }
    })
    .await;
    until_acknowledged(&writers, 50).await;
    let outcomes = writers.stop().await;

    disk.clear();
    cluster.node_mut(full).start();
    cluster.ready().await;
    for number in 0..cluster.size() {
        outcomes.check(cluster.api(number)).await;
    }
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn start_on_a_full_disk_fails_until_space_is_free() {
    let disk = Tmpfs::mount(160);
    let mut cluster = Cluster::start(PROGRAM, Settings::new().single().with_data_in(disk.path())).await;
    cluster.api(0).post("/groups", json!({ "group_id": "before" })).await.expect("the node responds").success();
    cluster.node_mut(0).kill().await;
    disk.fill(0);
    cluster.node_mut(0).start();
    let status = cluster.node_mut(0).ended(DEADLINE).await;
    let log = cluster.node(0).log();
    let message = log.lines().last().expect("the log is not empty");
    assert_eq!(status.code(), Some(DISK), "{message}");
    assert!(message.contains("No space left") && !message.contains("damaged"), "{message}");

    disk.clear();
    cluster.node_mut(0).start();
    cluster.ready().await;
    assert!(cluster.api(0).texts("/groups", "name").await.contains("before"));
}
