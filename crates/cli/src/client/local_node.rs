//! Reads from a cluster that has no quorum: with a stored token, or from the socket of the node on this host.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use muster_api::cluster::diagnostics::{Diagnostics, local_socket};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;

use super::{ClusterArgs, UNEXPECTED_RESPONSE};

/// Printed before a result that was read without a quorum.
pub(crate) const LOCAL_ANSWER: &str = "warning: no quorum: this answer is local to one node, and may be outdated";

/// Time for the response. The node waits up to 10 s for its peers.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Selects the node on this host.
#[derive(Debug, Args)]
pub(crate) struct LocalNodeArgs {
    /// Configuration file of the node on this host.
    ///
    /// As root, you can query the local node without logging in, for example if the cluster has no quorum. Default:
    /// /etc/muster/muster.toml, unless --api or --context selects a cluster.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl LocalNodeArgs {
    /// Returns `None` if the user may have selected another cluster.
    pub(crate) fn config_file(&self, cluster: &ClusterArgs) -> Option<&Path> {
        let is_selected =
            cluster.api.is_some() || cluster.context.is_some() || std::env::var_os("MUSTER_CONTEXT").is_some();
        self.config.as_deref().or((!is_selected).then_some(Path::new("/etc/muster/muster.toml")))
    }

    /// Returns the diagnostics that the node on this host collects, if it has no quorum.
    pub(crate) async fn without_quorum(&self, cluster: &ClusterArgs) -> Option<Diagnostics> {
        let diagnostics = read(self.config_file(cluster)?).await.ok().filter(|diagnostics| !diagnostics.has_quorum)?;
        eprintln!("asking {}, the node on this host", diagnostics.nodes.first()?.name);
        Some(diagnostics)
    }
}

/// Asks the node with this configuration file for the diagnostics of its cluster.
pub(crate) async fn read(config_file: &Path) -> anyhow::Result<Diagnostics> {
    let file = config_file.metadata().with_context(|| format!("cannot read {}", config_file.display()))?;
    let mut stream = UnixStream::connect(local_socket(config_file)?)
        .await
        .context("the node is not running, or is still starting")?;
    // Any user can open an abstract socket while the node is down.
    let server = stream.peer_cred()?;
    let users = [0, rustix::process::geteuid().as_raw(), file.uid()];
    ensure!(
        users.contains(&server.uid()) || server.gid() == file.gid(),
        "the node's socket belongs to a user who does not own {}",
        config_file.display()
    );
    let mut response = Vec::new();
    tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut response)).await.context("the node does not respond")??;
    ensure!(!response.is_empty(), "the node responds only to root and to its own user");
    serde_json::from_slice(&response).context(UNEXPECTED_RESPONSE)
}
