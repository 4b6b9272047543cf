//! Errors, separated by how the caller has to react.

use std::io;
use std::path::PathBuf;

use muster_control::NodeId;

use crate::config::ClusterId;

/// Reason why a proposal has no outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The change was not applied, and it never will be.
    #[error("not applied")]
    NotApplied(#[source] NotApplied),
    /// The deadline passed. The change may have been applied, or may still be applied. A retry with the same change id
    /// is safe.
    #[error("no response within the deadline; the outcome is unknown")]
    OutcomeUnknown,
    /// This node stops. Other nodes may have the entry, so the outcome is also unknown.
    #[error("this node is stopping; the outcome is unknown")]
    Stopped,
}

/// Reason why a change was certainly not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotApplied {
    /// The node found no leader within the deadline. There is no quorum, or this node cannot reach the leader.
    #[error("no leader within the deadline")]
    NoLeader,
    /// Too many proposals are in flight.
    #[error("too many proposals are in flight, try again later")]
    Overloaded,
    /// The disks of the leader, or of voters that a commit needs, are nearly full.
    #[error("the disk of a voter is nearly full, `muster problems` names the node")]
    DiskFull,
    /// The change is larger than [`Tuning::change_bytes`](crate::Tuning::change_bytes).
    #[error("the change is too large")]
    TooLarge,
    /// This node stops.
    #[error("this node is stopping")]
    Stopping,
    /// Some members run an earlier version of muster that does not support the change.
    #[error("not possible until all nodes run this version of muster, see `muster cluster status`")]
    Upgrading,
}

impl From<NotApplied> for ProposeError {
    fn from(reason: NotApplied) -> Self {
        Self::NotApplied(reason)
    }
}

/// Reason why a read failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No quorum confirmed the read index within the deadline, or this node did not apply the log up to it.
    #[error("no quorum within the deadline")]
    NoQuorum,
    /// This node stops.
    #[error("this node is stopping")]
    Stopped,
}

/// Reason why this node failed permanently. The process must end. It is then restarted, or the node is replaced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fatal {
    /// The disk failed or is full.
    #[error("{0}")]
    Disk(String),
    /// The data on the disk is not from this node, or this version does not support it.
    #[error("{0}")]
    Data(String),
    /// The configuration does not fit the cluster.
    #[error("{0}")]
    Config(String),
    /// The cluster exists without this node.
    #[error("{0}")]
    NotAMember(String),
    /// The cluster removed this node. It cannot come back.
    #[error("{0}")]
    Removed(String),
    /// A software error.
    #[error("{0}")]
    Software(String),
}

/// Reason why a replica did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The configuration contradicts itself.
    #[error("configuration: {0}")]
    Config(String),
    /// A certificate or key is not usable.
    #[error("certificates: {0}")]
    Tls(String),
    /// The certificate of this node is not valid at the time of this machine, whose clock may be wrong.
    #[error("certificates: certificate: {0}")]
    CertificateTime(String),
    /// The node cannot bind the address for peers.
    #[error("cannot listen for peers on {address}")]
    Listen {
        /// The address.
        address: std::net::SocketAddr,
        /// Cause.
        #[source]
        source: io::Error,
    },
    /// Another process uses the data directory.
    #[error("the data directory {0} is in use by another process")]
    InUse(PathBuf),
    /// The data directory belongs to another cluster.
    #[error("the data directory belongs to cluster {found}, not to {expected}")]
    OtherCluster {
        /// The cluster in the configuration.
        expected: ClusterId,
        /// The cluster on the disk.
        found: String,
    },
    /// The data directory belongs to another node.
    #[error("the data directory belongs to node {found}, not to node {expected}")]
    OtherNode {
        /// The node in the configuration.
        expected: NodeId,
        /// The node on the disk.
        found: NodeId,
    },
    /// This version does not know the format of the data directory.
    #[error("the data directory has format version {found}, this program supports formats up to {known}")]
    UnknownFormat {
        /// The format on the disk.
        found: u32,
        /// The newest format that this program supports.
        known: u32,
    },
    /// The disk is empty, but peers know this node id with another disk.
    #[error(
        "node {node_id} has an empty disk, but the cluster knows it with another disk, so its votes and entries are lost. \
         Put back its newest data directory, or remove the node from the cluster and add it under a new id"
    )]
    WipedDisk {
        /// The node.
        node_id: NodeId,
    },
    /// The node lists only itself, but another node has sent a request for its previous disk.
    #[error(
        "a running cluster knows node {node_id} with another disk, so this data directory would be a second cluster. \
         Put back the node's own data directory, or replace the node. If that cluster is obsolete, stop all its nodes \
         and delete {mark}"
    )]
    SecondCluster {
        /// The node.
        node_id: NodeId,
        /// The file that prevents the start.
        mark: PathBuf,
    },
    /// The data directory is older than what this node has acknowledged.
    #[error(
        "the data directory of node {node_id} was restored from an older copy, so it lacks votes and entries that the \
         cluster counts on: start a node with an empty data directory, a new id and name, and cluster.join = true, then \
         run muster cluster replace --old {node_id} --new ID --peer-address HOST:PORT --discard-events"
    )]
    RestoredDisk {
        /// The node.
        node_id: NodeId,
    },
    /// The disk is empty, and the cluster exists without this node.
    #[error(
        "node {node_id} is not a member of the existing cluster: to add it, start it with \
         cluster.join = true, then run muster cluster add"
    )]
    NotAMember {
        /// The node.
        node_id: NodeId,
    },
    /// The cluster removed this node.
    #[error(
        "node {node_id} was removed from the cluster, and its id and disk cannot be used again: to add this \
         machine again, give it a new id and an empty data directory"
    )]
    Removed {
        /// The node.
        node_id: NodeId,
    },
    /// Log, vote or snapshot on the disk are damaged or incomplete.
    #[error("the data directory is damaged, the node must be replaced: {0}")]
    Damaged(String),
    /// The disk failed.
    #[error("cannot {context}")]
    Disk {
        /// The operation that failed.
        context: String,
        /// Cause.
        #[source]
        source: io::Error,
    },
    /// The node was stopped while it waited for other nodes.
    #[error("stopped before the cluster was created")]
    Stopped,
    /// The system cannot create threads.
    #[error("cannot start threads")]
    Threads(#[source] io::Error),
    /// openraft did not start.
    #[error("Raft: {0}")]
    Consensus(String),
    /// The node failed permanently during its start.
    #[error(transparent)]
    Failed(#[from] Fatal),
}

impl StartError {
    /// Converts an error that occurred while reading the disk. Only detected damage is a reason to replace the node. A
    /// full disk, a failing disk or data of a later version is not.
    pub(crate) fn of_reading(context: &str, source: io::Error) -> Self {
        if is_damage(&source) {
            Self::Damaged(source.to_string())
        } else if is_of_later_version(&source) {
            Self::Failed(Fatal::Data(source.to_string()))
        } else {
            Self::Disk { context: context.to_owned(), source }
        }
    }
}

/// Intact data that this version does not support, because the cluster runs a later version. The node must stop,
/// because its replica would differ from the others without this data.
#[derive(Debug, thiserror::Error)]
#[error("{what} is from a later version of muster ({why}): use the version that the other nodes run, no data is lost")]
pub(crate) struct LaterVersion {
    pub(crate) what: String,
    pub(crate) why: String,
}

impl From<LaterVersion> for io::Error {
    fn from(error: LaterVersion) -> Self {
        Self::new(io::ErrorKind::Unsupported, error)
    }
}

/// Checks whether a read failed because the data is from a later version.
pub(crate) fn is_of_later_version(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<LaterVersion>())
}

/// Checks whether a read failed because the data is damaged.
pub(crate) fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
}
