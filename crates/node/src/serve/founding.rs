//! Decides whether a node with an empty data directory may found a cluster.

use std::path::Path;
use std::time::Duration;

use crate::config::Config;
use crate::failure::{Exit, Failure};

/// Time in which the members of an existing cluster reach a node that has started.
const WAIT_FOR_PEERS: Duration = Duration::from_secs(3);

/// Checks that the first host of a cluster still has its data.
///
/// `muster host init` founds the cluster with a temporary node, so the service never has to. Its journal shows this from
/// outside the data directory, also while all other hosts are down or have removed this one.
///
/// # Errors
/// If the node has neither a log nor a restored backup.
pub(super) fn check_data(config: &Config, path: &Path) -> Result<(), Failure> {
    let Some(journal) = crate::config::host_files::journal_of(path) else { return Ok(()) };
    if config.cluster.join || muster_raft::has_data(&config.node.replica_dir()) {
        return Ok(());
    }
    let message = format!(
        "the data directory {} has no data, but {} shows that this host already belongs to a cluster. Mount its disk. \
         If the disk is lost, replace this node, or restore a backup if it was the only voter",
        config.node.data_dir.display(),
        journal.display()
    );
    Err(Failure::message(Exit::Data, message))
}

/// Returns how long the node waits for requests of an existing cluster. It waits only if it has no other member to ask,
/// and other hosts can reach it.
pub(super) fn delay(config: &Config) -> Duration {
    let may_have_grown = config.cluster.members.len() == 1 && !config.peers.listen.ip().is_loopback();
    if may_have_grown { WAIT_FOR_PEERS } else { Duration::ZERO }
}
