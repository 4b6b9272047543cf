//! Members that are absent when files are staged, or that join later.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use muster_control::EMPTY_AGENT_CONF;
use muster_simulator::{Agent, AgentTimings, Fleet, REJECT_MARK};
use muster_tests::{Cluster, PASSWORD, QUICK, enroll, fleet_config, until};
use serde_json::json;

use super::{DEADLINE, OLD, configure, settings, until_command};
use crate::PROGRAM;
use crate::agents::group_files::all_synced;

const TIMINGS: AgentTimings = AgentTimings { notify: Duration::from_secs(1), ..QUICK };

/// Runs the program without a terminal, and checks that it ends with this exit code.
async fn run(cluster: &Cluster, line: &str, code: i32) {
    let mut command = tokio::process::Command::new(PROGRAM);
    command.args(line.split(' ')).arg("--api").arg(format!("https://{}", cluster.node(0).layout().api));
    command.arg("--ca").arg(cluster.server_certificate()).env("MUSTER_PASSWORD", PASSWORD);
    let output = tokio::time::timeout(DEADLINE, command.stdin(Stdio::null()).kill_on_drop(true).output()).await;
    let output = output.expect("the program ends").expect("the program starts");
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
}

fn bad() -> String {
    format!("<agent_config>\n  {REJECT_MARK}\n</agent_config>\n")
}

/// Returns the number of agents that have ever received this configuration.
fn reached(fleet: &Fleet, text: &str) -> usize {
    let has_received = |agent: &&Agent| agent.stats().received_files().iter().any(|files| files.has_config(text));
    fleet.agents().iter().filter(has_received).count()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn offline_group_is_not_approved_by_one_agent() {
    let cluster = Cluster::start(PROGRAM, settings().single()).await;
    cluster.at_newest_level().await;
    let (api, config) = (cluster.any(), fleet_config(&cluster, TIMINGS));
    let until_disconnected = async |count: u64| {
        until("the agents are disconnected", DEADLINE, async || {
            let response =
                api.get("/agents?status=disconnected&limit=1").await.map_err(|error| format!("{error:?}"))?;
            if response.body["data"]["total_affected_items"] == count { Ok(()) } else { Err(response.body.to_string()) }
        })
        .await;
    };
    let mut identities = enroll(&cluster, "laptop", 20).await;
    let present = Fleet::launch(config.clone(), identities.pop());
    let laptops = Fleet::launch(config.clone(), identities.clone());
    all_synced(&cluster).await;
    laptops.stop(DEADLINE).await;
    until_disconnected(19).await;

    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, OLD).expect("a file");
    run(&cluster, &format!("groups configure default {} --staged --soak 1s --yes", file.path().display()), 1).await;
    let staging = api.get("/v1/groups/default/staging").await.expect("the node responds");
    assert_eq!((staging.body["version"].as_u64(), reached(&present, OLD)), (Some(2), 1), "it stays staged");

    // Without a canary, only the threshold holds the latecomers back.
    present.stop(DEADLINE).await;
    until_disconnected(20).await;
    let command =
        configure(api, "default", &bad(), Some(json!({ "canary": 0 }))).await.expect("it supersedes the first");
    let laptops = Fleet::launch(config, identities);
    let ended = until_command("the rollout ends", api, command, |status| status["finished"] == true).await;
    laptops.all_online().await;
    assert_eq!(
        (ended["outcome"].as_str(), reached(&laptops, &bad()), reached(&laptops, OLD)),
        (Some("rolled_back"), 1, 0)
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn new_group_with_a_rule_stages_its_first_files() {
    let cluster = Cluster::start(PROGRAM, settings().single()).await;
    cluster.at_newest_level().await;
    let fleet = Fleet::launch(fleet_config(&cluster, TIMINGS), enroll(&cluster, "web", 8).await);
    all_synced(&cluster).await;
    let directory = tempfile::tempdir().expect("a directory");
    let root = directory.path().display();
    run(&cluster, &format!("config export {root} --only groups"), 0).await;
    let groups = "[default]\n[web]\nrule = 'name~web'\nrequires_staging = true\n";
    fs::write(directory.path().join("groups.toml"), groups).expect("a file");
    fs::create_dir_all(directory.path().join("groups/web")).expect("a directory");
    fs::write(directory.path().join("groups/web/agent.conf"), bad()).expect("a file");
    run(&cluster, &format!("config apply {root} --yes"), 65).await;
    all_synced(&cluster).await;
    let merged = format!(
        "<!-- Source file: default/agent.conf -->\n{EMPTY_AGENT_CONF}<!-- Source file: web/agent.conf -->\n{}",
        bad()
    );
    assert_eq!(reached(&fleet, &merged), 1);
    run(&cluster, &format!("config diff {root}"), 2).await;
}
