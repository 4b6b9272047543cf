//! Scheduled backups.

mod runbook;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use muster_tests::{Api, Cluster, Settings, until};
use serde_json::Value;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

/// Directory of the backups, in that of the node's configuration.
const DIRECTORY: &str = "backups";

fn with_backups(settings: Settings, interval: &str) -> Settings {
    settings
        .with("backup.enabled", true)
        .with("backup.directory", DIRECTORY)
        .with("backup.interval", interval)
        .with("backup.unencrypted", true)
}

fn directory(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.node(node).layout().dir.join(DIRECTORY)
}

/// Returns the finished backups, the oldest first.
fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files: Vec<_> = paths.filter(|path| path.extension().is_some_and(|end| end != "unfinished")).collect();
    files.sort_unstable();
    files
}

/// Waits until a metric is above `least`, and returns it.
async fn metric_above(api: &Api, name: &str, least: u64) -> u64 {
    until(name, DEADLINE, async || {
        let response = api.probe("/metrics").await.map_err(|error| format!("{error:?}"))?;
        let text = String::from_utf8_lossy(&response.bytes);
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
        value.filter(|value| *value > least).ok_or_else(|| format!("{value:?}"))
    })
    .await
}

/// Waits until the problems of backups are of these kinds, and returns them.
async fn problems(api: &Api, kinds: &[&str]) -> Vec<Value> {
    until("the problems of backups are listed", DEADLINE, async || {
        let response = api.get("/v1/problems").await.map_err(|error| format!("{error:?}"))?;
        let mut found = response.body["problems"].as_array().ok_or_else(|| format!("{response:?}"))?.clone();
        found.retain(|problem| problem["kind"].as_str().is_some_and(|kind| kind.ends_with("_backup")));
        let is_equal = found.iter().map(|problem| problem["kind"].as_str()).eq(kinds.iter().copied().map(Some));
        if is_equal { Ok(found) } else { Err(format!("{found:?}")) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn generated_key_is_a_problem_until_it_is_moved() {
    let cluster = Cluster::start(PROGRAM, Settings::new().single().with("backup.interval", "1s")).await;
    for is_there in [true, false] {
        until("the problem follows the key", DEADLINE, async || {
            let response = cluster.api(0).get("/v1/problems").await.map_err(|error| format!("{error:?}"))?;
            let listed = response.body["problems"].to_string();
            if listed.contains("exposed_backup_key") == is_there { Ok(()) } else { Err(listed) }
        })
        .await;
        if is_there {
            fs::remove_file(cluster.node(0).layout().data_dir.join("backup.key")).expect("the key exists");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_backup_is_a_problem_on_every_node() {
    let mut cluster = Cluster::prepare(PROGRAM, Settings::new());
    cluster.configure(0, None, |settings| with_backups(settings, "1s"));
    let directory = directory(&cluster, 0);
    fs::write(&directory, "a file in place of the directory").expect("the directory is writable");
    (0..3).for_each(|number| cluster.node_mut(number).start());
    cluster.ready().await;
    for number in 0..3 {
        let problem = problems(cluster.api(number), &["failed_backup"]).await.remove(0);
        assert!(problem["node"] == "node-1" && problem["severity"] == "critical", "{problem}");
        assert!(problem["detail"].as_str().is_some_and(|detail| detail.contains(DIRECTORY)), "{problem}");
    }
    fs::remove_file(&directory).expect("the directory is writable");
    problems(cluster.api(1), &[]).await;
    metric_above(cluster.api(0), "muster_backup_size_bytes", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn node_without_a_majority_writes_no_backup() {
    const FAILURES: &str = "muster_backup_failures_total";
    let mut cluster = Cluster::start(PROGRAM, with_backups(Settings::new(), "1h")).await;
    let (leader, _) = cluster.leader().await;
    metric_above(cluster.api(leader), "muster_backup_size_bytes", 0).await;
    let first = files(&directory(&cluster, leader));

    // The node has all data, and its next backup is overdue.
    for number in 0..3 {
        cluster.node_mut(number).kill().await;
    }
    cluster.configure(leader, None, |settings| with_backups(settings, "1s").with("backup.keep", 1_i64));
    cluster.node_mut(leader).start();
    metric_above(cluster.api(leader), FAILURES, 0).await;
    assert_eq!(files(&directory(&cluster, leader)), first);

    cluster.node_mut((leader + 1) % 3).start();
    until("a new backup replaces the first one", DEADLINE, async || {
        let found = files(&directory(&cluster, leader));
        if found.len() == 1 && found != first { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_schedule_survives_a_restart() {
    const NEWEST: &str = "muster_backup_last_success_timestamp_seconds";
    let mut cluster = Cluster::start(PROGRAM, with_backups(Settings::new().single(), "1h")).await;
    let first = metric_above(cluster.api(0), NEWEST, 0).await;
    cluster.node_mut(0).kill().await;
    cluster.configure(0, None, |settings| with_backups(settings, "8s"));
    cluster.node_mut(0).start();
    let second = metric_above(cluster.api(0), NEWEST, first).await;
    assert!(second >= first + 8, "the restart must not cause a backup: {first}, {second}");
}
