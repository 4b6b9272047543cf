//! The process of the node, with the watchdog that systemd provides on a host.

use std::os::unix::fs::chown;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use muster_manager::setup::Account;
use rustix::process::{Pid, Signal, kill_process};
use tokio::net::UnixDatagram;
use tokio::process::Child;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::layout::muster;

/// Name of the socket for the keepalives of the node, beside its configuration.
pub(super) const WATCHDOG_SOCKET: &str = ".watchdog";

/// Seconds without a keepalive after which the node counts as frozen, as in `muster.service`.
const WATCHDOG_SECONDS: u64 = 30;

/// A running `muster serve`.
pub(super) struct NodeProcess {
    child: Child,
    keepalives: UnixDatagram,
}

impl NodeProcess {
    /// Starts the node as the user of the manager.
    pub(super) fn start(config: &Path, account: &Account, awaits_import: bool) -> anyhow::Result<Self> {
        let socket = config.with_file_name(WATCHDOG_SOCKET);
        let _ = muster_manager::setup::safe_fs::remove(&socket); // left by the node that ran for the import
        let keepalives = UnixDatagram::bind(&socket).with_context(|| format!("cannot create {}", socket.display()))?;
        #[expect(
            clippy::disallowed_methods,
            reason = "a socket cannot be opened, and only root can write to its folder"
        )]
        chown(&socket, Some(account.user), None)?;
        let mut command = muster();
        command.args(["serve", "--config"]).arg(config).args(awaits_import.then_some("--await-import"));
        command.env("NOTIFY_SOCKET", socket).env("WATCHDOG_USEC", (WATCHDOG_SECONDS * 1_000_000).to_string());
        command.env("MUSTER_COMPOSE", "other"); // for the advice of problems; a pod is recognized first
        command.env_remove("API_PASSWORD").env_remove("INDEXER_PASSWORD");
        let child = command.uid(account.user).gid(account.group).spawn().context("cannot start the node")?;
        Ok(Self { child, keepalives })
    }

    /// Runs the node until `work` is done or `stop` is cancelled, and then stops it.
    ///
    /// # Errors
    /// Fails if the work or the node fails.
    pub(super) async fn run_during(
        mut self,
        work: impl Future<Output = anyhow::Result<()>>,
        stop: &CancellationToken,
    ) -> anyhow::Result<()> {
        let result = tokio::select! {
            result = work => result,
            () = stop.cancelled() => Ok(()),
            ended = self.wait() => {
                ended?;
                bail!("another process has stopped the node");
            }
        };
        if let Some(pid) = self.child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            kill_process(pid, Signal::TERM)?;
        }
        result.and(self.wait().await)
    }

    /// Waits for the end of the node, and kills it if it is frozen.
    async fn wait(&mut self) -> anyhow::Result<()> {
        // Single seconds are counted, so that a pause of the whole container counts as one.
        let (mut silent_seconds, mut message) = (0, [0; 1]);
        while silent_seconds < WATCHDOG_SECONDS {
            tokio::select! {
                status = self.child.wait() => {
                    let status = status?;
                    ensure!(status.success(), "the node has exited ({status})");
                    return Ok(());
                }
                received = timeout(Duration::from_secs(1), self.keepalives.recv(&mut message)) => {
                    silent_seconds = if received.is_ok() { 0 } else { silent_seconds + 1 };
                }
            }
        }
        self.child.kill().await?;
        bail!("the node was frozen for {WATCHDOG_SECONDS} s, and was killed")
    }
}
