//! One node of a development cluster. Its process stops when its standard input closes.

use std::fs::OpenOptions;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::Context;
use tokio::process::{ChildStdin, Command};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::layout::NodeLayout;

/// Timeout for a shutdown, longer than the default of `node.stop_within`. After it, the node is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// A running node.
pub(super) struct Node {
    pub(super) number: usize,
    pub(super) pid: u32,
    /// Dropped to stop the node. If this process is killed, the kernel closes it.
    stdin: Option<ChildStdin>,
    kill: CancellationToken,
    watcher: JoinHandle<()>,
}

/// Unexpected end of a node.
#[derive(Debug)]
pub(super) struct Ended {
    /// Number of the node, from 1.
    pub(super) number: usize,
    /// Exit status of its process.
    pub(super) status: ExitStatus,
}

impl Node {
    /// Starts `muster serve` and appends its output to the log file. Reports an unexpected end to `ends`.
    pub(super) fn start(program: &Path, place: NodeLayout, ends: mpsc::UnboundedSender<Ended>) -> anyhow::Result<Self> {
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&place.log)
            .with_context(|| format!("cannot open {}", place.log.display()))?;
        let mut child = Command::new(program)
            .arg("serve")
            .arg("--config")
            .arg(&place.config)
            .arg("--stop-with-stdin")
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0) // Ctrl-C reaches only this process, which stops the nodes one after the other
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        let stdin = child.stdin.take();
        let pid = child.id().context("the node exited immediately")?;
        let kill = CancellationToken::new();
        let number = place.number;
        let watcher = tokio::spawn({
            let kill = kill.clone();
            async move {
                let status = tokio::select! {
                    status = child.wait() => status,
                    () = kill.cancelled() => {
                        let _ = child.kill().await;
                        return;
                    }
                };
                if let Ok(status) = status {
                    let _ = ends.send(Ended { number, status });
                }
            }
        });
        Ok(Self { number, pid, stdin, kill, watcher })
    }

    /// Returns whether the process runs.
    pub(super) fn runs(&self) -> bool {
        !self.watcher.is_finished()
    }

    /// Stops the node. Kills it after [`STOP_TIMEOUT`].
    pub(super) async fn stop(mut self) {
        self.stdin = None;
        if timeout(STOP_TIMEOUT, &mut self.watcher).await.is_err() {
            eprintln!("node-{} did not stop in time, killing it", self.number);
            self.kill.cancel();
            let _ = self.watcher.await;
        }
    }
}
