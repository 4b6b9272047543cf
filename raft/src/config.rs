//! Configuration of a replica.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use muster_control::{NodeId, NodeName};
use muster_net::section;
use muster_net::settings::{Size, at_least, at_most, positive};

/// Configuration for [`Replica::start`](crate::Replica::start).
#[derive(Clone, Debug)]
pub struct ReplicaConfig {
    /// Id of the cluster. It is part of every certificate and of every request between peers.
    pub cluster_id: ClusterId,
    /// Id of this node. An id belongs to one disk for the lifetime of the cluster.
    pub node_id: NodeId,
    /// Name of this node. It must be unique in the cluster.
    pub node_name: NodeName,
    /// Data directory of this node. It is created if it is missing, and only its owner can access it. It contains
    /// `log/` and `snapshots/`, or the result of [`restore`](crate::restore), and nothing else.
    pub data_dir: PathBuf,
    /// Listening address for peers.
    pub listen: SocketAddr,
    /// Members of the new cluster, including this node. The list must be the same on every node. Later the members come
    /// from the log, and this list only serves to find them.
    pub members: Vec<MemberConfig>,
    /// Whether this node waits to be added to an existing cluster while its disk is empty. It then creates no cluster,
    /// and uses `members` to find the existing one. `members` need not include this node.
    pub joins: bool,
    /// Time for which this node waits for requests of an existing cluster, before it creates one with an empty disk.
    pub founding_delay: Duration,
    /// Whether this node may be a voter. Otherwise it stays a learner. If the log already names it as a voter, it
    /// votes, and reports the conflict.
    pub may_vote: bool,
    /// Whether the host name of a node exists only while the node runs, as with containers. A name that cannot be resolved
    /// then says nothing about why a node is silent.
    pub resolves_only_running_nodes: bool,
    /// Certificates for connections between peers.
    pub tls: PeerTls,
    /// Nodes that a restore has replaced by this one. This node notifies the other nodes of their clusters.
    pub predecessors: Vec<Predecessor>,
    /// Times and sizes. [`Tuning::default`] is made for a LAN.
    pub tuning: Tuning,
}

/// A node that ran on this host before a restore.
#[derive(Clone)]
pub struct Predecessor {
    /// Id of its cluster.
    pub cluster: ClusterId,
    /// Its certificate and private key.
    pub pem: String,
}

impl fmt::Debug for Predecessor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Predecessor").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

/// One member of the new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberConfig {
    /// Id of the node.
    pub node_id: NodeId,
    /// Address for its peers: `host:port`.
    pub address: String,
}

/// Certificates in PEM format. The SAN URI `raft://<cluster_id>/<node_id>` of a certificate identifies the node.
#[derive(Clone)]
pub struct PeerTls {
    /// Authority that signs the certificates of the members, and no others.
    pub ca_pem: String,
    /// Certificate chain of this node. An extended key usage must allow server and client authentication.
    pub certificate_pem: String,
    /// Private key of the certificate.
    pub key_pem: String,
}

impl fmt::Debug for PeerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PeerTls { .. }")
    }
}

/// Id of a cluster: 1 to 64 characters of `a-z`, `0-9`, `-` and `_`. It fits into a URI without escaping.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(String);

/// Error for text that is not a cluster id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid cluster id, expected 1 to 64 characters of a-z, 0-9, - and _")]
pub struct NotAClusterId;

impl ClusterId {
    /// Returns the text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for ClusterId {
    type Err = NotAClusterId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
        if (1..=64).contains(&text.len()) && text.bytes().all(allowed) {
            Ok(Self(text.to_owned()))
        } else {
            Err(NotAClusterId)
        }
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

section! {
    /// The section `[raft]`. The defaults are made for a LAN, and tolerate a host that stalls for almost 2 s.
    pub struct Tuning {
        /// Interval between the leader's heartbeats.
        heartbeat: Duration = Duration::from_millis(100) => positive;
        /// Minimum delay before an election. It must be more than 2.5 heartbeats.
        ///
        /// A follower that hears no leader waits for `election_max`, the leader lease, and then for `election_min`.
        /// With the defaults, an election starts 2.3 s after the last heartbeat. If the leader's process has ended, it
        /// starts after 0.3 s. An election that fails is repeated after a random time between `election_min` and
        /// `election_max`, or later if the disk is slow or elections keep failing.
        election_min: Duration = Duration::from_millis(300);
        /// Leader lease, and maximum random delay before an election is repeated. A leader without a quorum accepts
        /// changes for this time.
        election_max: Duration = Duration::from_secs(2);
        /// Timeout of [`Replica::propose`](crate::Replica::propose). It must be well below two minutes, because the
        /// state machine stores change ids for that time.
        propose_deadline: Duration = Duration::from_secs(8);
        /// Timeout of [`Replica::read`](crate::Replica::read).
        read_deadline: Duration = Duration::from_secs(5);
        /// Limit for this node's proposals in flight. More are refused.
        proposals_in_flight: usize = 8192 => at_least(1);
        /// Size limit for a change, in bytes. A change must fit into one message between nodes.
        #[key = "change_size"]
        change_bytes: usize as Size = 16 << 20 => at_least(Size(64 << 10)), at_most(Size(32 << 20));
        /// Bytes of log after which the node takes a snapshot at the latest.
        #[key = "snapshot_size"]
        snapshot_bytes: u64 as Size = 256 << 20 => at_least(Size(64 << 10));
        /// Entries that stay in the log below a snapshot, for followers that are slightly behind. Fewer stay if they
        /// exceed about four times `snapshot_bytes`, or if the disk is nearly full.
        logs_to_keep: u64 = 100_000;
        /// Free disk space below which writes are refused.
        #[key = "disk_reserve"]
        disk_reserve_bytes: u64 as Size = 512 << 20;
        /// Size of the in-memory cache of the newest entries, in bytes.
        #[key = "tail_cache"]
        tail_cache_bytes: usize as Size = 64 << 20 => at_least(Size::MIB);
        /// Notices that a reader may lag behind before it receives [`Notice::Lagged`](crate::Notice::Lagged).
        notice_backlog: usize = 65_536 => at_least(16);
        /// Object versions that are stored for [`Replica::follow`](crate::Replica::follow), with some hundred bytes
        /// each.
        watch_backlog: usize = 65_536 => at_least(16);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_ids_fit_into_a_uri() {
        assert!("prod-eu_1".parse::<ClusterId>().is_ok());
        for text in ["", "Prod", "a/b", "a b", "ä", &"a".repeat(65)] {
            assert_eq!(text.parse::<ClusterId>(), Err(NotAClusterId), "{text:?}");
        }
    }
}
