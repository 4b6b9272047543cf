//! Runs a script of `console/browser/` against a cluster. `console/browser/runner.ts` is the other end.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use muster_tests::{Cluster, PASSWORD, Settings};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Command;

use crate::PROGRAM;

/// Programs that a journey needs: see `tools/install-prerequisites --console`.
const TOOLS: [&str; 3] = ["node", "esbuild", "chromium"];

/// Time for a whole journey.
const TIMEOUT: Duration = Duration::from_secs(240);

/// Checks that the tools are installed.
pub(super) async fn require_tools() {
    for tool in TOOLS {
        let started = Command::new(tool).arg("--version").stdout(Stdio::null()).status().await;
        assert!(started.is_ok(), "{tool} is not installed: run tools/install-prerequisites --console");
    }
}

/// Returns the addresses of the consoles.
pub(super) fn addresses(cluster: &Cluster) -> Vec<String> {
    cluster.layouts().map(|layout| format!("https://{}", layout.api)).collect()
}

/// Starts a cluster whose consoles know all nodes.
pub(super) async fn cluster(settings: Settings) -> Cluster {
    let mut cluster = Cluster::prepare(PROGRAM, settings);
    let nodes = addresses(&cluster);
    for number in 0..cluster.size() {
        cluster.configure(number, None, |settings| settings.with("api.console_nodes", nodes.clone()));
        cluster.node_mut(number).start();
    }
    cluster.ready().await;
    cluster
}

/// Runs a script that may request `kill N` and `start N`, where the first node is 0.
pub(super) async fn run(cluster: &mut Cluster, script: &str, variables: &[(&str, String)]) {
    let nodes = addresses(cluster);
    run_with(script, &nodes, variables, async |request: &str| {
        let (action, number) = request.split_once(' ').expect("a request names a node");
        let node = cluster.node_mut(number.parse().expect("a number"));
        match action {
            "kill" => node.kill().await,
            "start" => node.start(),
            _ => panic!("unknown request: {request}"),
        }
    })
    .await;
}

/// Runs a script with these variables, `NODES` and `PASSWORD`. The script waits while `handle` has one of its requests.
pub(super) async fn run_with(
    script: &str,
    nodes: &[String],
    variables: &[(&str, String)],
    mut handle: impl AsyncFnMut(&str),
) {
    let directory = tempfile::tempdir().expect("the temporary directory is writable");
    let bundle = directory.path().join("journey.js");
    let console = Path::new(env!("CARGO_MANIFEST_DIR")).join("../console");
    let bundled = Command::new("esbuild")
        .args(["--bundle", "--platform=node", "--log-level=warning"])
        .arg(console.join("browser").join(script))
        .arg(format!("--outfile={}", bundle.display()))
        .status();
    assert!(bundled.await.expect("esbuild starts").success());

    let mut child = Command::new("node")
        .arg(&bundle)
        .current_dir(&console)
        .env("NODES", nodes.join(" "))
        .env("PASSWORD", PASSWORD)
        .envs(variables.iter().cloned())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("node starts");
    let mut replies = child.stdin.take().expect("the input is a pipe");
    let mut lines = BufReader::new(child.stdout.take().expect("the output is a pipe")).lines();
    let journey = async {
        while let Some(line) = lines.next_line().await.expect("the script prints text") {
            println!("{line}");
            if let Some(request) = line.strip_prefix("request: ") {
                handle(request).await;
                replies.write_all(b"\n").await.expect("the script waits for the reply");
            }
        }
        child.wait().await.expect("the script was started")
    };
    let status = tokio::time::timeout(TIMEOUT, journey).await.expect("the journey ends in time");
    assert!(status.success(), "{script} failed: its error is above");
}
