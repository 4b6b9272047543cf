//! Configuration of a replica.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use muster_control::{NodeId, NodeName};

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
    /// Whether this node may be a voter. Otherwise it stays a learner, and it stops if the log names it as a voter.
    pub may_vote: bool,
    /// Certificates for connections between peers.
    pub tls: PeerTls,
    /// Times and sizes. [`Tuning::default`] is made for a LAN.
    pub tuning: Tuning,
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

/// Times and sizes. The defaults are made for a LAN. They tolerate disk stalls of some hundred milliseconds.
#[derive(Clone, Debug)]
pub struct Tuning {
    /// Interval between the leader's heartbeats. Default: 100 ms.
    pub heartbeat: Duration,
    /// Minimum delay before an election. Default: 300 ms. It must be more than 2.5 heartbeats.
    ///
    /// A follower that hears no leader waits for `election_max`, the leader lease, and then for `election_min`. With the
    /// defaults, an election starts 0.9 s after the last heartbeat. If the leader's process has ended, it starts after
    /// 0.3 s. An election that fails is repeated after a random time between `election_min` and `election_max`.
    pub election_min: Duration,
    /// Leader lease, and maximum random delay before an election is repeated. Default: 600 ms. A leader without a quorum accepts
    /// changes for this time.
    pub election_max: Duration,
    /// Timeout of [`Replica::propose`](crate::Replica::propose). Default: 8 s. It must be well below two minutes,
    /// because the state machine stores change ids for that time.
    pub propose_deadline: Duration,
    /// Timeout of [`Replica::read`](crate::Replica::read). Default: 5 s.
    pub read_deadline: Duration,
    /// Limit for this node's proposals in flight. More are refused. Default: 8,192.
    pub proposals_in_flight: usize,
    /// Size limit for a change, in bytes. Default: 16 MiB.
    pub change_bytes: usize,
    /// Bytes of log after which the node takes a snapshot at the latest. Default: 256 MiB.
    pub snapshot_bytes: u64,
    /// Entries that stay in the log below a snapshot, for followers that are slightly behind. Default: 100,000. Fewer
    /// stay if they exceed about four times `snapshot_bytes`, or if the disk is nearly full.
    pub logs_to_keep: u64,
    /// Free disk space below which writes are refused. Default: 512 MiB.
    pub disk_reserve_bytes: u64,
    /// Size of the in-memory cache of the newest entries, in bytes. Default: 64 MiB.
    pub tail_cache_bytes: usize,
    /// Notices that a reader may lag behind before it receives [`Notice::Lagged`](crate::Notice::Lagged). Default:
    /// 65,536.
    pub notice_backlog: usize,
    /// Object versions that are stored for [`Replica::follow`](crate::Replica::follow), with some hundred bytes each.
    /// Default: 65,536.
    pub watch_backlog: usize,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(600),
            propose_deadline: Duration::from_secs(8),
            read_deadline: Duration::from_secs(5),
            proposals_in_flight: 8192,
            change_bytes: 16 << 20,
            snapshot_bytes: 256 << 20,
            logs_to_keep: 100_000,
            disk_reserve_bytes: 512 << 20,
            tail_cache_bytes: 64 << 20,
            notice_backlog: 65_536,
            watch_backlog: 65_536,
        }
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
