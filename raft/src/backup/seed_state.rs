//! The state that seeds a new cluster. It is in the data directory of one node.
//!
//! The other nodes start empty, and this node waits for them. It then writes its first snapshot, with all nodes and
//! their disk ids as members, and continues like after a restart. The other nodes receive the snapshot from the leader.

use std::fs;
use std::fs::File;
use std::io;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use muster_control::SigningKey;
use muster_net::AtomicFile;

use super::SavedState;
use crate::config::{ClusterId, ReplicaConfig};
use crate::error::StartError;
use crate::membership::bootstrap::Bootstrap;
use crate::state_machine::view::View;
use crate::state_machine::{Restored, SnapshotDir, write_snapshot};
use crate::store::{Database, cluster_on, make_private, sync_directory};
use crate::types::{StoredMembership, log_id};

const NAME: &str = "beginning";

/// An incomplete file after a crash. It is never read.
const UNFINISHED: &str = "beginning.unfinished";

/// Reason why a state was not restored. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The cluster id is that of the old cluster, so nodes of both clusters could connect to each other.
    #[error(
        "the snapshot is from cluster {0}, but a restored cluster needs a new id, so that old and new nodes never connect: \
         set a new cluster.id on every node, and create new certificates for peers. `muster snapshot restore --replace` does both"
    )]
    SameCluster(ClusterId),
    /// The id of the old cluster is unknown, so it may be that of the new one.
    #[error(
        "a snapshot from a data directory does not name its cluster, and a restored cluster needs a new id: give the \
         previous cluster.id with --from-cluster ID"
    )]
    UnknownCluster,
    /// The directory has data, which may be the only copy.
    #[error("{} already has data, which is not overwritten: move it away, or set another node.data_dir", .0.display())]
    Exists(PathBuf),
    /// The disk failed.
    #[error("cannot write {}", path.display())]
    Disk {
        /// Path that could not be written.
        path: PathBuf,
        /// Cause.
        #[source]
        source: io::Error,
    },
}

/// Creates a data directory (`ReplicaConfig::data_dir`) for a node that brings a saved state into a new cluster.
///
/// The old nodes, sessions and tokens are removed: see `Control::into_new_cluster`. The state is written and synced
/// completely, or not at all.
///
/// # Errors
/// If the directory has data, or the cluster id has not changed. Nothing was changed.
pub fn restore(
    saved: &SavedState,
    data_dir: &Path,
    cluster: &ClusterId,
    signing_key: SigningKey,
) -> Result<(), RestoreError> {
    check_restore(saved, data_dir, cluster)?;
    let failed = |source| RestoreError::Disk { path: data_dir.to_owned(), source };
    let had_directory = data_dir.exists();
    let control = saved.view.control.as_ref().clone().into_new_cluster(signing_key);
    let view = View { index: saved.view.index, control: control.into() };
    let seed = SavedState::with_key(cluster.to_string(), view); // with the key, because the file stays on this node
    let written = write(&seed, data_dir);
    if written.is_err() && !had_directory {
        fs::remove_dir(data_dir).ok(); // the first error is returned
    }
    written.map_err(failed)
}

/// Checks whether [`restore`] would refuse the state or the directory. Changes nothing.
///
/// # Errors
/// If the directory has data, or the cluster id has not changed.
pub fn check_restore(saved: &SavedState, data_dir: &Path, cluster: &ClusterId) -> Result<(), RestoreError> {
    if saved.cluster.as_deref().ok_or(RestoreError::UnknownCluster)? == cluster.as_str() {
        return Err(RestoreError::SameCluster(cluster.clone()));
    }
    if data_dir.exists() {
        let failed = |source| RestoreError::Disk { path: data_dir.to_owned(), source };
        for entry in fs::read_dir(data_dir).map_err(failed)? {
            if entry.map_err(failed)?.file_name() != UNFINISHED {
                return Err(RestoreError::Exists(data_dir.to_owned()));
            }
        }
    }
    Ok(())
}

/// Returns the id of the cluster that the data directory of a stopped node belongs to. Returns `None` if the directory is
/// empty or unreadable.
pub fn cluster_of(data_dir: &Path) -> Option<String> {
    if let Some(SeedState(path)) = SeedState::find(data_dir) {
        return SavedState::read(BufReader::new(File::open(path).ok()?)).ok()?.cluster;
    }
    // Opening the database would create a missing one.
    let log = Some(data_dir.join("log")).filter(|log| log.exists())?;
    cluster_on(&Database::open(&log).ok()?).ok()
}

fn write(seed: &SavedState, data_dir: &Path) -> io::Result<()> {
    make_private(data_dir)?;
    let mut file = AtomicFile::create_as(&data_dir.join(NAME), Path::new(UNFINISHED), 0o600)?;
    seed.write(&mut file)?;
    file.commit()?;
    data_dir.parent().filter(|parent| !parent.as_os_str().is_empty()).map_or(Ok(()), sync_directory)
}

/// A restored state that is not yet the first snapshot of a cluster.
pub(crate) struct SeedState(PathBuf);

impl SeedState {
    /// Returns the restored state in the data directory, if there is one.
    pub(crate) fn find(data_dir: &Path) -> Option<Self> {
        Some(data_dir.join(NAME)).filter(|path| path.exists()).map(Self)
    }

    /// Waits for the other nodes and creates the cluster.
    pub(crate) async fn begin(
        self,
        config: &ReplicaConfig,
        bootstrap: &Bootstrap,
        snapshots: &SnapshotDir,
    ) -> Result<Restored, StartError> {
        let path = self.0.clone();
        let reading = tokio::task::spawn_blocking(move || SavedState::read(BufReader::new(File::open(path)?)));
        let read = reading.await.map_err(|error| StartError::Consensus(error.to_string()))?;
        let saved = read.map_err(|error| StartError::of_reading("read the restored state", error))?;
        let found = saved.cluster.unwrap_or_default();
        if found != config.cluster_id.as_str() {
            return Err(StartError::OtherCluster { expected: config.cluster_id.clone(), found });
        }
        tracing::info!(
            log_index = saved.view.index.get(),
            "restored state found, waiting for the other nodes to start with empty disks"
        );
        let membership = bootstrap.gather().await?;
        tracing::info!(members = %membership, "creating the cluster with the restored state");

        // Term 0, like the first entry of a new log, which no leader proposed either.
        let first = log_id(0, saved.view.index.get());
        let membership = StoredMembership::new(Some(first), membership);
        let control = saved.view.control.as_ref().clone();
        let (snapshots, state) = (snapshots.clone(), (control.clone(), membership.clone()));
        let writing = tokio::task::spawn_blocking(move || {
            let draft = write_snapshot(snapshots.draft()?, &state.0, Some(&first), &state.1)?.finish()?;
            snapshots.keep_blocking(draft, Some(first))
        });
        let disk = |source| StartError::Disk { context: "write the first snapshot".to_owned(), source };
        writing.await.map_err(io::Error::other).flatten().map_err(disk)?;
        self.delete();
        Ok(Restored { last: Some(first), membership, control })
    }

    /// Deletes the file, because its cluster exists now.
    pub(crate) fn delete(self) {
        if let Err(error) = fs::remove_file(&self.0) {
            tracing::warn!(%error, path = %self.0.display(), "deleting the restored state failed, it is no longer needed");
        }
    }
}
