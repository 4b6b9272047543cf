//! Identity of the data directory, and the number of its starts.

use std::fs;
use std::fs::{DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use muster_control::{Generation, NodeId};

use super::db::Database;
use super::keys;
use crate::config::ReplicaConfig;
use crate::encoding::envelope;
use crate::encoding::envelope::EnvelopeKind;
use crate::error::StartError;
use crate::proto;
use crate::types::StoreId;

/// Format version of the data directory.
const DISK_FORMAT: u32 = 1;

/// The data directory. Its identity matches the configuration.
pub(crate) struct Disk {
    pub(crate) database: Database,
    pub(crate) snapshots: PathBuf,
    pub(crate) store: StoreId,
    pub(crate) generation: Generation,
    /// Whether the node joins a cluster, as set at the last start with an empty disk. All later data then comes from
    /// that cluster.
    pub(crate) joins: bool,
}

fn failed(context: &str, path: &Path) -> impl FnOnce(io::Error) -> StartError {
    let context = format!("{context} {}", path.display());
    move |source| StartError::Disk { context, source }
}

fn damaged(error: impl std::fmt::Display) -> StartError {
    StartError::Damaged(error.to_string())
}

fn unreadable(source: io::Error) -> StartError {
    StartError::of_reading("read the identity of the data directory", source)
}

impl Disk {
    /// Opens or creates the data directory, and stores the new generation with a sync.
    pub(crate) fn open(config: &ReplicaConfig) -> Result<Self, StartError> {
        make_private(&config.data_dir).map_err(failed("create", &config.data_dir))?;
        let snapshots = config.data_dir.join("snapshots");
        fs::create_dir_all(&snapshots).map_err(failed("create", &snapshots))?;
        let database = Database::open(&config.data_dir.join("log"))?;
        sync_directory(&config.data_dir).map_err(failed("sync", &config.data_dir))?;

        let (store, joins) = match database.meta(keys::IDENTITY).map_err(unreadable)? {
            Some(bytes) => recognise(config, &bytes)?,
            None => (identify(config, &database, &snapshots)?, config.joins),
        };
        let generation = count_start(&database)?;
        Ok(Self { database, snapshots, store, generation, joins })
    }

    /// Stores whether the node creates a cluster or joins one. Only for a disk without log and vote.
    pub(crate) fn set_joins(&mut self, joins: bool) -> Result<(), StartError> {
        if self.joins != joins {
            alter(&self.database, |identity| identity.joins = joins)?;
            self.joins = joins;
        }
        Ok(())
    }
}

/// Stores that the cluster removed this node. The node then no longer starts with this disk.
pub(crate) fn mark_removed(database: &Database) -> Result<(), StartError> {
    alter(database, |identity| identity.removed = true)
}

/// Stores that this disk is an older copy. The node then no longer starts with it.
pub(crate) fn mark_restored(database: &Database) -> Result<(), StartError> {
    alter(database, |identity| identity.restored = true)
}

fn alter(database: &Database, change: impl FnOnce(&mut proto::Identity)) -> Result<(), StartError> {
    let stored = database.meta(keys::IDENTITY).map_err(unreadable)?;
    let stored = stored.ok_or_else(|| damaged("the identity of the data directory is missing"))?;
    let mut identity: proto::Identity = envelope::open_message(EnvelopeKind::Identity, &stored).map_err(damaged)?;
    change(&mut identity);
    let sealed = envelope::seal_message(EnvelopeKind::Identity, &identity);
    let failed = |source| StartError::Disk { context: "write the identity of the data directory".to_owned(), source };
    database.put_meta(keys::IDENTITY, &sealed).map_err(failed)
}

/// Checks that the disk belongs to this node of this cluster. Returns its id, and whether the node joins.
fn recognise(config: &ReplicaConfig, bytes: &Bytes) -> Result<(StoreId, bool), StartError> {
    let identity: proto::Identity = envelope::open_message(EnvelopeKind::Identity, bytes).map_err(damaged)?;
    if identity.format > DISK_FORMAT {
        return Err(StartError::UnknownFormat { found: identity.format, known: DISK_FORMAT });
    }
    if identity.cluster != config.cluster_id.as_str() {
        return Err(StartError::OtherCluster { expected: config.cluster_id.clone(), found: identity.cluster });
    }
    if identity.node != config.node_id.get() {
        return Err(StartError::OtherNode { expected: config.node_id, found: NodeId::new(identity.node) });
    }
    if identity.removed {
        return Err(StartError::Removed { node_id: config.node_id });
    }
    if identity.restored {
        return Err(StartError::RestoredDisk { node_id: config.node_id });
    }
    let store = StoreId::from_slice(&identity.store).ok_or_else(|| damaged("the disk id does not have 16 bytes"))?;
    Ok((store, identity.joins))
}

/// Returns the cluster id on a disk.
pub(crate) fn cluster_on(database: &Database) -> Result<String, StartError> {
    let bytes = database.meta(keys::IDENTITY).map_err(unreadable)?;
    let bytes = bytes.ok_or_else(|| damaged("the identity of the data directory is missing"))?;
    let identity: proto::Identity = envelope::open_message(EnvelopeKind::Identity, &bytes).map_err(damaged)?;
    Ok(identity.cluster)
}

/// Stores this node's identity on an empty disk.
fn identify(config: &ReplicaConfig, database: &Database, snapshots: &Path) -> Result<StoreId, StartError> {
    let has_vote = database.meta(keys::VOTE).map_err(unreadable)?.is_some();
    let mut files = fs::read_dir(snapshots).map_err(failed("list", snapshots))?;
    if has_vote || files.next().is_some() {
        return Err(damaged("the data directory has votes or snapshots, but no identity"));
    }
    let store = StoreId::random();
    let identity = proto::Identity {
        cluster: config.cluster_id.to_string(),
        node: config.node_id.get(),
        store: Bytes::copy_from_slice(store.as_bytes()),
        format: DISK_FORMAT,
        joins: config.joins,
        removed: false,
        restored: false,
    };
    let sealed = envelope::seal_message(EnvelopeKind::Identity, &identity);
    database.put_meta(keys::IDENTITY, &sealed).map_err(failed("write the identity to", snapshots))?;
    Ok(store)
}

/// Returns the next generation. It is synced before it is used.
fn count_start(database: &Database) -> Result<Generation, StartError> {
    let last = match database.meta(keys::GENERATION).map_err(unreadable)? {
        Some(bytes) => {
            let stored: proto::Generation =
                envelope::open_message(EnvelopeKind::Generation, &bytes).map_err(damaged)?;
            Generation::new(stored.generation)
        }
        None => Generation::default(),
    };
    let next = last.next();
    let sealed = envelope::seal_message(EnvelopeKind::Generation, &proto::Generation { generation: next.get() });
    database
        .put_meta(keys::GENERATION, &sealed)
        .map_err(|source| StartError::Disk { context: "store the generation".to_owned(), source })?;
    Ok(next)
}

/// Creates a directory that only its owner can access, or restricts an existing one. Log and snapshots contain agent
/// keys and password hashes, so the modes of other directories must not matter.
pub(crate) fn make_private(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    fs::set_permissions(directory, Permissions::from_mode(0o700))
}

/// Syncs the file names in a directory.
pub(crate) fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}
