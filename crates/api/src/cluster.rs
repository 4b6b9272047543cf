//! Operations below `/v1/cluster`: members, leader and state of the Raft group.

pub mod diagnostics;
pub mod health;
pub mod hosts;
pub mod join;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::health::ClusterHistory;
use crate::{ApiTimestamp, Confirmation, Raw};

operations! {
    /// Returns the members, the leader, the term, the log indexes and the lag of the nodes.
    GetCluster: GET "/v1/cluster" -> Cluster;
    /// Returns the leaders and log sync times that this node has seen in the last hour. A restart clears them.
    GetClusterHistory: GET "/v1/cluster/history" -> ClusterHistory;
    /// Returns a hash of the state of this node, to compare nodes.
    GetStateHash: GET "/v1/cluster/state" -> StateHash;
    /// Returns the members, as the leader knows them.
    GetMembers: GET "/v1/cluster/members" -> Members;
    /// Adds a node as a learner, or changes the address of a member. A new node must have been started to join. A member
    /// must respond at the new address with its own disk.
    AddMember(node_id): PUT "/v1/cluster/members/{node_id}" query AddMemberQuery -> Members;
    /// Removes a node permanently, or blocks the id of a node that has not joined.
    RemoveMember(node_id): DELETE "/v1/cluster/members/{node_id}" query RemovalQuery -> Members;
    /// Makes a learner a voter, or replaces a voter with it.
    PromoteMember(node_id): PUT "/v1/cluster/members/{node_id}/vote" query PromotionQuery -> Members;
    /// Drains a node: its agents move to other nodes.
    DrainNode(node_id): PUT "/v1/cluster/members/{node_id}/draining" -> Confirmation;
    /// Ends the draining of a node: it accepts agents again.
    EndDraining(node_id): DELETE "/v1/cluster/members/{node_id}/draining" -> Confirmation;
    /// Transfers the leadership to another node.
    TransferLeadership: PUT "/v1/cluster/leader" query LeadershipQuery -> Members;
    /// Moves agents from nodes that have more than their share to the others.
    Rebalance: PUT "/v1/cluster/rebalance" -> Confirmation;
    /// Replaces the key that signs tokens, and revokes all tokens.
    ReplaceSigningKey: POST "/v1/cluster/signing-key" -> Confirmation;
    /// Returns a snapshot of the whole state, as seed state for a new cluster. It contains agent keys and password
    /// hashes.
    GetSnapshot: GET "/v1/cluster/snapshot" -> Raw {
        actions: &["cluster:snapshot"],
        media_types: &["application/octet-stream"],
    };
}

/// Parameters of [`AddMember`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AddMemberQuery {
    /// Address at which other nodes reach the node, as `host:port`.
    #[schemars(pattern(r"^[A-Za-z0-9.:\[\]-]{1,250}:[1-9][0-9]{0,4}$"))]
    pub peer_address: String,
    /// Value of `set_at` in an earlier response. The request fails if the members have changed since then.
    pub set_at: Option<u64>,
}

/// Parameters of [`RemoveMember`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RemovalQuery {
    /// Value of `set_at` in an earlier response. The request fails if the members have changed since then.
    pub set_at: Option<u64>,
    /// Remove the node although events may wait in its spool. Required if the node has a manager and is down.
    #[serde(default)]
    pub discard_events: bool,
}

/// Parameters of [`PromoteMember`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct PromotionQuery {
    /// Id of the voter to replace.
    pub instead_of: Option<u64>,
    /// Conditions of the change, and of the removal of that voter.
    #[serde(flatten)]
    pub conditions: RemovalQuery,
}

/// Parameters of [`TransferLeadership`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct LeadershipQuery {
    /// Id of the node that gives up the leadership.
    pub from: Option<u64>,
    /// Id of the new leader.
    pub to: Option<u64>,
}

/// The Raft group, as one node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Cluster {
    /// Name of the cluster.
    pub name: String,
    /// Log index of the state that was read.
    pub index: u64,
    /// Cluster time of the last log entry.
    pub clock: ApiTimestamp,
    /// Feature level of the log.
    pub feature_level: u32,
    /// Node id of the leader.
    pub leader: Option<u64>,
    /// Current term.
    pub term: u64,
    /// The node that handles the request.
    pub local: LocalStatus,
    /// Members that the caller may read.
    pub members: Vec<ClusterMember>,
    /// URLs at which clients reach the API, from `api.console_nodes`. Missing if that list is empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api_urls: Option<Vec<String>>,
}

/// Raft status of the node that handles a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LocalStatus {
    /// Id of the node.
    pub node_id: u64,
    /// Generation of its process.
    pub generation: u64,
    /// Its role in the Raft group.
    pub role: RaftRole,
    /// Index of the last entry in its log.
    pub last_log_index: u64,
    /// Index of the last entry that it knows to be committed.
    pub committed_index: u64,
    /// Index of the last entry that it has applied.
    pub applied_index: u64,
    /// Index of the last entry in its newest snapshot.
    pub snapshot_index: u64,
    /// Index of the last entry that it has removed from its log.
    pub purged_index: u64,
    /// Free space of the file system with the data directory.
    pub free_disk_bytes: u64,
    /// Whether the node is set up to forward events to a Wazuh manager. Otherwise it drops them.
    pub forwards_events: bool,
    /// Whether the node is ready for requests.
    pub ready: bool,
    /// Reasons why it is not ready.
    pub not_ready: Vec<String>,
    /// The same as keywords: `no_leader`, `reads_fail`, `catching_up`, `disk_full`, `log_stalled`, `old_feature_level`,
    /// `replaced`, `signing_key` or `stopped`.
    pub not_ready_reasons: Vec<String>,
}

keywords! {
    /// Role of a node in the Raft group.
    RaftRole {
        /// It is the leader.
        Leader = "leader",
        /// It is a voter that follows a leader.
        Follower = "follower",
        /// It stands for election.
        Candidate = "candidate",
        /// It receives the log, and has no vote.
        Learner = "learner",
        /// It has left the Raft group, or has a fatal error.
        Stopped = "stopped",
    }
}

/// The members, as the leader knows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Members {
    /// Log index of the entry that set the members.
    pub set_at: u64,
    /// Node id of the leader.
    pub leader: u64,
    /// Feature level of the log.
    pub feature_level: u32,
    /// Whether a membership change is in progress.
    pub changing: bool,
    /// Number of agents whose node ended a short time ago, and that are not connected again. Missing in the response to
    /// a change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returning_agents: Option<usize>,
    /// The members.
    pub members: Vec<ClusterMember>,
}

/// A member of the Raft group. Before its node has registered, it has no name, address, version and agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterMember {
    /// Id of the node.
    pub node_id: u64,
    /// Address for requests between nodes.
    pub peer_address: String,
    /// Whether it is a voter. Otherwise, it is a learner.
    pub voter: bool,
    /// Whether it is the leader.
    pub leader: bool,
    /// Last log index that is known to be on its disk. Only the leader knows it.
    pub matched_index: Option<u64>,
    /// Number of entries that it is behind the leader. Only the leader knows it.
    pub lag: Option<u64>,
    /// Time since the last contact with it, in milliseconds.
    pub last_contact_ms: Option<u64>,
    /// Whether it prevents a higher feature level, because it runs an earlier version or does not respond. Only the
    /// leader knows it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outdated: bool,
    /// Why this voter could not stand in for another one, such as `has no link to node 2`. It does not
    /// count towards the fault tolerance then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impairment: Option<String>,
    /// Its health verdict.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<health::MemberHealth>,
    /// Whether it has had no lease for more than two minutes. Nothing waits for such a learner.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub switched_off: bool,
    /// Data from the state. Missing before the node has registered.
    #[serde(flatten)]
    pub registered: Option<RegisteredNode>,
    /// Number of its active agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub active_agents: Option<u32>,
    /// Number of agents with an open session, except for those that have lost their connection.
    /// Some of them are pending, because they have not reported their system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connected_agents: Option<usize>,
    /// Number of agents above the share of the node, which a rebalance would move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub surplus_agents: Option<usize>,
}

/// Data of a node in the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct RegisteredNode {
    /// Name of the node.
    pub name: String,
    /// Address that the node announces.
    pub address: String,
    /// Version of muster.
    pub version: String,
    /// Generation of its process.
    pub generation: u64,
    /// Start of its process.
    pub started_at: ApiTimestamp,
    /// End of the lease. When the cluster time passes it, the node's sessions end. `null` without a lease.
    #[schemars(extend("nullable" = true))]
    pub lease_until: Option<ApiTimestamp>,
    /// Start of the draining.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub draining_since: Option<ApiTimestamp>,
    /// Whether the node is a witness: it has no manager, and takes no agents. It is always draining.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub witness: bool,
    /// Whether the node is a witness only while another node has a manager.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
    /// Whether the node will restart, or restarts now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restarting: bool,
    /// Whether the node moves agents to other nodes, because it had too many.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rebalancing: bool,
    /// Latest ordered restart of the node's Wazuh manager.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manager_restart: Option<ManagerRestartInfo>,
}

/// Restart of the Wazuh manager of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ManagerRestartInfo {
    /// Its progress or result.
    pub state: ManagerRestartStage,
    /// Time at which it got this state.
    pub since: ApiTimestamp,
    /// Why it was refused or has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

keywords! {
    /// Progress or result of the restart of a Wazuh manager.
    ManagerRestartStage {
        /// It waits for its turn.
        Ordered = "ordered",
        /// The manager has accepted its configuration, and restarts.
        Restarting = "restarting",
        /// The manager responds again, with a new analysis daemon.
        Restarted = "restarted",
        /// The manager was not restarted, for example because its configuration is invalid.
        Refused = "refused",
        /// The manager was not seen to return. It may be stopped.
        Failed = "failed",
        /// The manager was not restarted, because another restart was refused or has failed.
        Cancelled = "cancelled",
    }
}

/// Hash of the state of a node. Nodes with the same index must have the same hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StateHash {
    /// Id of the node.
    pub node_id: u64,
    /// Index of the last applied entry.
    pub index: u64,
    /// SHA-256 of all records of the state, in hexadecimal digits.
    pub sha256: String,
}
