//! Runs the commands of `docs/reference/manual-setup.md`, section "Restore a backup".

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use muster_simulator::Agent;
use muster_tests::runbook::{install, operate, restore_steps};
use muster_tests::{Cluster, Nodes, PASSWORD, QUICK, Settings, enroll, fleet_config, until};
use serde_json::json;
use tokio::process::Command;

use super::{DEADLINE, files, with_backups};
use crate::PROGRAM;
use crate::manager::import::expect_exit;

async fn run(work: &Path, program: &str, arguments: &[&str]) -> Output {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(work).env("MUSTER_PASSWORD", PASSWORD).stdin(Stdio::null());
    command.output().await.expect("the program is installed")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs age"]
async fn encrypted_backup_restores_a_cluster_by_the_runbook() {
    let work = tempfile::tempdir().expect("the directory is accessible");
    let work = work.path();
    expect_exit(&run(work, "age-keygen", &["-o", "backup.key"]).await, 0);
    let recipient = expect_exit(&run(work, "age-keygen", &["-y", "backup.key"]).await, 0);
    let settings = with_backups(Settings::new(), "1s")
        .with("backup.unencrypted", false)
        .with("backup.recipients", vec![recipient.trim()]);
    let mut cluster = install(Path::new(PROGRAM), settings);
    (0..3).for_each(|number| cluster.node_mut(number).start());
    cluster.ready().await;
    let identity = enroll(&cluster, "kept", 1).await.remove(0);
    for (path, body) in [
        ("/security/users", json!({ "username": "operator", "password": PASSWORD })),
        ("/security/users/100/roles?role_ids=1", json!({})),
        ("/groups", json!({ "group_id": "kept" })),
    ] {
        cluster.api(0).post(path, body).await.expect("the node responds").success();
    }
    let backups = cluster.directory().join("data-1-backups");
    let newest = until("a backup has all changes", DEADLINE, async || {
        let file = files(&backups).pop().ok_or_else(|| "no backup".to_owned())?.display().to_string();
        let summary =
            expect_exit(&run(work, PROGRAM, &["snapshot", "inspect", &file, "--identity=backup.key"]).await, 0);
        if summary.contains("1 agents, 2 groups, 3 users") { Ok(file) } else { Err(summary) }
    })
    .await;
    assert_eq!(fs::metadata(&newest).expect("the file exists").permissions().mode() & 0o777, 0o600);
    let without_key = run(work, PROGRAM, &["snapshot", "inspect", &newest]).await;
    expect_exit(&without_key, 64);
    assert!(String::from_utf8_lossy(&without_key.stderr).contains("is encrypted: name the file"), "{without_key:?}");

    // Two nodes lose their data. The third one still runs.
    for number in 0..2 {
        cluster.node_mut(number).kill().await;
        let data = cluster.directory().join(format!("data-{}", number + 1));
        fs::remove_dir_all(&data).and_then(|()| fs::create_dir(&data)).expect("the directory is writable");
    }
    let notes = operate(&mut cluster, Path::new(PROGRAM), work, &restore_steps(1)).await;
    assert_eq!(notes, "new agents get ids from 100002\n", "a command printed an error");
    cluster.ready().await;

    let path = format!("/agents?agents_list={}&status=active", identity.id);
    let _agent = Agent::start(fleet_config(&cluster, QUICK), identity, 0, None);
    let operator = cluster.api(2).of_user("operator");
    until("the previous user sees the previous agent as active", DEADLINE, async || {
        let response = operator.get(&path).await.map_err(|error| format!("{error:?}"))?;
        if response.body["data"]["total_affected_items"] == 1 { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    assert!(operator.texts("/groups", "name").await.contains("kept"));
    until("the new cluster writes backups", DEADLINE, async || {
        let found = files(&backups);
        let is_new =
            |file: &PathBuf| file.file_name().is_some_and(|name| name.to_string_lossy().starts_with("muster-"));
        if found.iter().any(is_new) { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs age"]
async fn snapshot_saved_for_a_recipient_restores_with_its_key() {
    let work = tempfile::tempdir().expect("the directory is accessible");
    let work = work.path();
    expect_exit(&run(work, "age-keygen", &["-o", "key"]).await, 0);
    let recipient = expect_exit(&run(work, "age-keygen", &["-y", "key"]).await, 0);
    let mut cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    enroll(&cluster, "kept", 2).await;
    let api = format!("--api=https://{}", cluster.node(0).layout().api);
    let ca = format!("--ca={}", cluster.server_certificate().display());
    expect_exit(&run(work, PROGRAM, &["snapshot", "save", "file", "--recipient", &recipient, &api, &ca]).await, 0);
    expect_exit(&run(work, "age", &["--decrypt", "--identity", "key", "-o", "clear", "file"]).await, 0);

    cluster.node_mut(0).kill().await;
    cluster.node(0).wipe();
    cluster.reinitialize("after");
    let config = format!("--config={}", cluster.node(0).layout().config().display());
    expect_exit(&run(work, PROGRAM, &["snapshot", "restore", "file", &config]).await, 64);
    let restored = run(work, PROGRAM, &["snapshot", "restore", "file", "--identity=key", &config]).await;
    assert!(expect_exit(&restored, 0).contains("new cluster after with 2 agents"));
}
