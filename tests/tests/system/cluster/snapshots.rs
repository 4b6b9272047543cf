//! Snapshots that are saved and restored into a new cluster.

use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use muster_simulator::Agent;
use muster_tests::{Api, Cluster, Nodes, PASSWORD, QUICK, Settings, enroll, fleet_config, until};
use serde_json::json;
use tokio::process::Command;

use crate::PROGRAM;
use crate::manager::import::expect_exit;

const DEADLINE: Duration = Duration::from_secs(60);

/// Exit codes: other errors, invalid usage or configuration, and invalid data.
const OTHER: i32 = 1;
const USAGE: i32 = 64;
const DATA: i32 = 65;

pub(super) async fn snapshot(command: &str, file: &Path, arguments: &[&str]) -> Output {
    let mut program = Command::new(PROGRAM);
    program.args(["snapshot", command]).arg(file).args(arguments).env("MUSTER_PASSWORD", PASSWORD);
    program.stdin(Stdio::null()).output().await.expect("the program starts")
}

pub(super) async fn save(cluster: &Cluster, node: usize, file: &Path) -> Output {
    let api = format!("https://{}", cluster.node(node).layout().api);
    let certificate = cluster.server_certificate();
    snapshot("save", file, &["--unencrypted", "--api", &api, "--ca", certificate.to_str().expect("UTF-8")]).await
}

/// Runs `restore` or `salvage` with the configuration of a node.
async fn at(cluster: &Cluster, node: usize, command: &str, file: &Path) -> Output {
    let config = cluster.node(node).layout().config();
    let mut arguments = vec!["--config", config.to_str().expect("UTF-8")];
    arguments.extend((command == "salvage").then_some("--unencrypted"));
    snapshot(command, file, &arguments).await
}

#[track_caller]
fn refused(output: &Output, code: i32, expected: &str) {
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{printed}");
    assert!(printed.contains(expected) && printed.lines().count() == 1, "{printed}");
}

pub(super) async fn active(api: &Api, agent: &Agent) {
    until("the agent is active", DEADLINE, async || {
        let path = format!("/agents?agents_list={}&select=status", agent.identity().id);
        let response = api.get(&path).await.map_err(|error| format!("{error:?}"))?;
        let status = &response.body["data"]["affected_items"][0]["status"];
        if status == "active" { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

pub(super) async fn stop_all(cluster: &mut Cluster) {
    for number in 0..cluster.size() {
        cluster.node_mut(number).kill().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn agent_keys_work_in_a_cluster_restored_from_a_snapshot() {
    let directory = tempfile::tempdir().expect("the directory is accessible");
    let file = directory.path().join("saved");
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let mut identities = enroll(&cluster, "kept", 3).await;
    let agent = Agent::start(fleet_config(&cluster, QUICK), identities.remove(0), 0, None);
    active(cluster.api(0), &agent).await;
    cluster.api(1).post("/groups", json!({ "group_id": "kept" })).await.expect("the node responds").success();
    let saved = expect_exit(&save(&cluster, 2, &file).await, 0);
    assert!(saved.contains("cluster tests,") && saved.contains("3 agents, 2 groups, 2 users"), "{saved}");
    assert_eq!(expect_exit(&snapshot("inspect", &file, &[]).await, 0), saved);
    refused(&save(&cluster, 2, &file).await, OTHER, "not overwritten");
    cluster.api(1).post("/groups", json!({ "group_id": "later" })).await.expect("the node responds").success();
    let before = cluster.api(0).clone();
    stop_all(&mut cluster).await;

    // `restore` refuses to overwrite data, to restore into the original cluster, and to read a damaged file.
    let seeded_node = 1;
    refused(&at(&cluster, seeded_node, "restore", &file).await, USAGE, "needs a new id");
    cluster.reinitialize("after");
    refused(&at(&cluster, seeded_node, "restore", &file).await, DATA, "not overwritten");
    (0..3).for_each(|number| cluster.node(number).wipe());
    let whole = fs::read(&file).expect("the file is accessible");
    let damaged = directory.path().join("damaged");
    fs::write(&damaged, &whole[..whole.len() - 1]).expect("the file is accessible");
    refused(&at(&cluster, seeded_node, "restore", &damaged).await, DATA, "not a complete snapshot");
    assert!(!cluster.node(seeded_node).layout().data_dir.exists(), "the data directory must not exist");

    expect_exit(&at(&cluster, seeded_node, "restore", &file).await, 0);
    refused(&at(&cluster, seeded_node, "restore", &file).await, DATA, "not overwritten");
    (0..3).for_each(|number| cluster.node_mut(number).start());
    cluster.ready().await;
    for number in 0..3 {
        active(cluster.api(number), &agent).await;
    }
    let groups = cluster.api(0).texts("/groups", "name").await;
    assert!(groups.contains("kept") && !groups.contains("later"), "{groups:?}");
    let old_token = before.keeping_token().get("/agents").await.expect("the node responds");
    assert_eq!(old_token.status, 401, "a token of the old cluster is still valid: {old_token:?}");
    let newcomer = enroll(&cluster, "new", 1).await.remove(0);
    assert_eq!(newcomer.id, "100004", "the next id must leave a gap for agents that are newer than the backup");
    cluster.agree().await;

    // The restored node can restart like the others.
    cluster.node_mut(seeded_node).kill().await;
    cluster.node_mut(seeded_node).start();
    cluster.ready().await;
    cluster.agree().await;
}

/// Nodes 2 and 3 keep their quorum, and keep calling node 1. Alone, it would stop at a call that names its previous disk.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn old_nodes_of_the_same_authority_cannot_join_or_disturb() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let [file, key, rejoin] = ["saved", "ca.key", "rejoin"].map(|name| cluster.directory().join(name));
    enroll(&cluster, "kept", 1).await;
    expect_exit(&save(&cluster, 0, &file).await, 0);
    let layout = cluster.node(0).layout().clone();
    let authority = fs::read_to_string(layout.dir.join("ca.pem")).expect("the file exists");
    let options = [("config", layout.config()), ("ca-key", key), ("rejoin-dir", rejoin)];
    let [config, key, rejoin] = options.map(|(name, path)| format!("--{name}={}", path.display()));
    let options = [config.as_str(), &key, &rejoin, "--replace"];
    refused(&snapshot("restore", &file, &options).await, DATA, "a node is running");
    cluster.node_mut(0).kill().await;
    let alone: toml::Table = format!("id = 1\naddress = '{}'", layout.peers).parse().expect("the text is TOML");
    cluster.configure(0, None, |settings| settings.with("cluster.members", vec![toml::Value::Table(alone)]));
    let report = expect_exit(&snapshot("restore", &file, &options).await, 0);
    assert!(report.contains("cluster.members lacks them: node-2, node-3."), "{report}");
    assert_eq!(fs::read_to_string(layout.dir.join("ca.pem")).expect("the file exists"), authority);

    let earlier_log = cluster.node(0).log().len();
    cluster.node_mut(0).start();
    let [new, old] = [0, 1].map(|number| cluster.api(number).of_user("wazuh"));
    for (api, group) in [(&old, "old"), (&new, "new")] {
        until("the cluster accepts a write", DEADLINE, async || {
            let response = api.post("/groups", json!({ "group_id": group })).await;
            if api.get("/groups").await.is_ok_and(|groups| groups.body.to_string().contains(&format!("\"{group}\""))) {
                return Ok(());
            }
            Err(format!("{response:?}"))
        })
        .await;
    }
    until("an old node has called", DEADLINE, async || {
        let log = cluster.node(0).log();
        let has_refused = log.get(earlier_log..).is_some_and(|log| log.contains("connection to the peer port refused"));
        if has_refused { Ok(()) } else { Err(log) }
    })
    .await;

    // Not even an administrator can add an old node that has lost its data and asks to join.
    cluster.node_mut(2).kill().await;
    cluster.node(2).wipe();
    cluster.node_mut(1).kill().await;
    cluster.configure(2, None, |settings| settings.with("cluster.join", true));
    cluster.node_mut(2).start();
    let peers = cluster.node(2).layout().peers;
    until("the old node listens", DEADLINE, async || {
        tokio::net::TcpStream::connect(peers).await.map(drop).map_err(|error| error.to_string())
    })
    .await;
    let mut add = Command::new(PROGRAM);
    add.args(["cluster", "add", "--node=3", "--timeout=5s"]).arg(format!("--peer-address={peers}"));
    add.arg(format!("--api={}", layout.api)).arg("--ca").arg(cluster.server_certificate());
    let added = add.env("MUSTER_PASSWORD", PASSWORD).output().await.expect("the program starts");
    assert!(!added.status.success() && cluster.node_mut(2).has_ended().await.is_none(), "{added:?}");

    let status = new.get("/v1/cluster").await.expect("the node responds");
    assert_eq!(status.body["members"].as_array().map(Vec::len), Some(1), "{status:?}");
    assert_eq!(Vec::from_iter(new.texts("/groups", "name").await), ["default", "new"]);
    assert!(new.texts("/agents", "id").await.contains("001"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn last_node_is_salvaged_into_a_new_cluster() {
    let directory = tempfile::tempdir().expect("the directory is accessible");
    let file = directory.path().join("salvaged");
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let identity = enroll(&cluster, "kept", 1).await.remove(0);
    let agent = Agent::start(fleet_config(&cluster, QUICK), identity, 0, None);
    active(cluster.api(0), &agent).await;
    cluster.agree().await;
    let (leader, _) = cluster.leader().await;
    let last = (leader + 1) % 3;
    for lost in [leader, (leader + 2) % 3] {
        cluster.node_mut(lost).kill().await;
        cluster.node(lost).wipe();
    }

    refused(&at(&cluster, last, "salvage", &file).await, DATA, "in use by another process");
    cluster.node_mut(last).kill().await;
    let salvaged = expect_exit(&at(&cluster, last, "salvage", &file).await, 0);
    assert!(salvaged.contains("1 agents, 1 groups, 2 users"), "{salvaged}");
    let layout = cluster.node(last).layout().clone();
    fs::rename(&layout.data_dir, layout.data_dir.with_extension("before")).expect("the data directory can be renamed");
    cluster.reinitialize("after");
    expect_exit(&at(&cluster, last, "restore", &file).await, 0);
    (0..3).for_each(|number| cluster.node_mut(number).start());
    cluster.ready().await;
    active(cluster.api(leader), &agent).await;
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_from_a_data_directory_is_restored() {
    let directory = tempfile::tempdir().expect("the directory is accessible");
    let file = directory.path().join("own");
    let mut cluster = Cluster::start(PROGRAM, Settings::new().single().with("raft.snapshot_size", "1MiB")).await;
    enroll(&cluster, "kept", 1).await;
    let (path, content) = ("/v1/groups/default/files/large.txt", "x".repeat(1 << 20));
    cluster.api(0).put_text(path, "application/octet-stream", &content).await.expect("the node responds");
    let layout = cluster.node(0).layout().clone();
    let own = until("the node has a snapshot", DEADLINE, async || {
        let files = fs::read_dir(layout.data_dir.join("raft/snapshots")).expect("the directory exists").flatten();
        let found = files.map(|file| file.path()).find(|path| path.extension().is_some_and(|end| end == "snapshot"));
        found.ok_or_else(|| "no snapshot".to_owned())
    })
    .await;
    stop_all(&mut cluster).await;
    assert!(expect_exit(&snapshot("inspect", &own, &[]).await, 0).contains("1 agents"));
    let config = format!("--config={}", layout.config().display());
    refused(
        &snapshot("salvage", &file, &[&config, "--unencrypted", "--before=2"]).await,
        DATA,
        "already contains entry 2",
    );
    refused(
        &snapshot("salvage", &file, &[&config, "--unencrypted", "--before=99999"]).await,
        DATA,
        "ends before entry 99999",
    );
    fs::copy(own, &file).expect("the file is accessible");
    cluster.node(0).wipe();

    refused(&snapshot("restore", &file, &[&config]).await, USAGE, "--from-cluster");
    refused(&snapshot("restore", &file, &[&config, "--from-cluster=tests"]).await, USAGE, "needs a new id");
    let old_token = cluster.api(0).keeping_token();
    cluster.reinitialize("after");
    expect_exit(&snapshot("restore", &file, &[&config, "--from-cluster=tests"]).await, 0);
    cluster.node_mut(0).start();
    cluster.ready().await;
    assert!(cluster.api(0).texts("/agents", "id").await.contains("001"));
    assert_eq!(old_token.get("/agents").await.expect("the node responds").status, 401);
}
