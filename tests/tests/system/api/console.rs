//! The web console in a browser, with real nodes and agents.
//!
//! The test prints the time of the first page, the time per key of a search with its parts, and the memory of the node
//! for ten open pages. The targets are for release builds. This command checks them:
//!
//! ```sh
//! MUSTER_TEST_TARGETS=1 tools/with-rocksdb --from-source cargo test --locked --release --package muster-tests --test system -- \
//!     --nocapture console::
//! ```

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use muster_simulator::Fleet;
use muster_tests::{Cluster, MachineLock, PASSWORD, QUICK, Settings, enroll, fleet_config, until};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::PROGRAM;

/// Registered agents, and agents in one request of the import.
const REGISTERED: usize = 50_000;
const IN_ONE_REQUEST: usize = 2_000;

/// Connected agents in the group that is restarted.
const MEMBERS: usize = 5;

const DEADLINE: Duration = Duration::from_secs(60);

/// Programs that the test needs: see `tools/install-prerequisites --console`.
const TOOLS: [&str; 3] = ["node", "esbuild", "chromium"];

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// Checks that the tools are installed.
async fn require_tools() {
    for tool in TOOLS {
        let started = Command::new(tool).arg("--version").stdout(Stdio::null()).status().await;
        assert!(started.is_ok(), "{tool} is not installed: run tools/install-prerequisites --console");
    }
}

/// Starts a cluster whose consoles know all nodes.
async fn cluster() -> (Cluster, Vec<String>) {
    let mut cluster = Cluster::prepare(PROGRAM, Settings::new());
    let nodes: Vec<String> = cluster.layouts().map(|layout| format!("https://{}", layout.api)).collect();
    for number in 0..cluster.size() {
        cluster.configure(number, None, |settings| settings.with("api.console_nodes", nodes.clone()));
        cluster.node_mut(number).start();
    }
    cluster.ready().await;
    (cluster, nodes)
}

/// Registers agents that never connect. Returns the name of one of them.
async fn register(cluster: &Cluster, first: usize) -> String {
    let name = |number: usize| format!("idle-{number:05}");
    let last = first + REGISTERED;
    for start in (first..last).step_by(IN_ONE_REQUEST) {
        let agent = |number: usize| json!({"id": format!("{number:03}"), "name": name(number), "address": "any", "key": format!("{number:064x}")});
        let agents: Vec<Value> = (start..last.min(start + IN_ONE_REQUEST)).map(agent).collect();
        let body = json!({"through": last.to_string(), "agents": agents});
        cluster.api(0).post("/v1/import/agents", body).await.expect("the node responds").success();
    }
    name(first + REGISTERED / 2)
}

mod slow {
    mod needs_browser {
        use super::super::*;

        #[tokio::test(flavor = "multi_thread")]
        async fn console_workflow_survives_the_failure_of_its_node() {
            require_tools().await;
            let _lock = MachineLock::exclusive().await;
            let (cluster, nodes) = cluster().await;
            let identities = enroll(&cluster, "web", MEMBERS).await;
            let ids: Vec<String> = identities.iter().map(|identity| identity.id.clone()).collect();
            let _fleet = Fleet::launch(fleet_config(&cluster, QUICK), identities);
            let api = cluster.api(0);
            api.post("/groups", json!({"group_id": "web"})).await.expect("the node responds").success();
            until("all members are active", DEADLINE, async || {
                let response =
                    api.get("/agents?status=active&q=id!=000&select=id").await.map_err(|error| format!("{error:?}"))?;
                let active = response.body["data"]["total_affected_items"].as_u64();
                if active == Some(MEMBERS as u64) { Ok(()) } else { Err(format!("{active:?}")) }
            })
            .await;
            let assigned = format!("/agents/group?group_id=web&agents_list={}", ids.join(","));
            api.put(&assigned).await.expect("the node responds").success();
            let agent = register(&cluster, MEMBERS + 1).await;

            let directory = tempfile::tempdir().expect("the temporary directory is writable");
            let script = directory.path().join("journey.js");
            let mut bundling = Command::new("esbuild");
            bundling
                .args(["--bundle", "--platform=node", "--log-level=warning"])
                .arg(in_repository("console/browser/journey.ts"));
            let bundled = bundling.arg(format!("--outfile={}", script.display())).status().await;
            assert!(bundled.expect("esbuild starts").success());
            let journey = Command::new("node")
                .arg(&script)
                .env("NODES", nodes.join(" "))
                .env("PASSWORD", PASSWORD)
                .env("PID", cluster.node(0).pid().to_string())
                .env("LAST_PID", cluster.node(2).pid().to_string())
                .env("AGENT", agent)
                .env("GROUP", "web")
                .env("MEMBERS", MEMBERS.to_string())
                .kill_on_drop(true)
                .output();
            let output =
                tokio::time::timeout(Duration::from_secs(240), journey).await.expect("the journey ends in time");
            let output = output.expect("node starts");
            let [printed, errors] =
                [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text).into_owned());
            println!("{printed}");
            assert!(output.status.success(), "{printed}{errors}");
        }
    }
}
