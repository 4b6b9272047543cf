//! Nodes of the cluster with their session leases, and the ids of former nodes.

use minicbor::{Decode, Encode};

use crate::agent::OperatingSystem;
use crate::base::{Generation, LogIndex, Millis, NodeId, NodeName, Shared, ShortText, Timestamp, levels};
use crate::cluster::{ManagerRestart, ManagerRestartState, ResponseTable};

/// The record of one node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Node {
    /// Id in the Raft group.
    #[n(0)]
    pub id: NodeId,
    /// Name for operators and clients.
    #[n(1)]
    pub name: NodeName,
    /// Newest generation.
    #[n(2)]
    pub generation: Generation,
    /// Time when this generation first renewed its lease.
    #[n(3)]
    pub started_at: Timestamp,
    /// Time at which the lease and the node's sessions end. It is `None` without a lease.
    #[n(4)]
    pub lease_until: Option<Timestamp>,
    /// Address at which clients and agents reach the node.
    #[n(5)]
    pub address: ShortText,
    /// Software version, `X.Y.Z`.
    #[n(6)]
    pub version: ShortText,
    /// Log index of the last change, except for renewals of the lease.
    #[n(7)]
    pub revision: LogIndex,
    /// Time since which the node drains: it opens no sessions and transfers its agents to other nodes. It is `None` if
    /// it does not drain.
    #[n(8)]
    pub draining_since: Option<Timestamp>,
    /// Operating system of the node. It is `None` until the node reports it.
    #[n(9)]
    pub system: Option<Shared<NodeSystem>>,
    /// Active responses of the analysis daemon on the host of the node. It is `None` until the node reports them.
    #[n(10)]
    pub responses: Option<Shared<ResponseTable>>,
    /// Ordered restart. It is `None` if none is ordered. It ends with the next generation.
    #[n(11)]
    pub restart: Option<NodeRestart>,
    /// Number of agents that the node keeps. It moves the others to other nodes. It is `None` if it moves none.
    #[n(12)]
    pub keeps: Option<u32>,
    /// Time at which the node got its lease, or lost it. It is `None` if this was before
    /// [`FeatureLevel::FLEET_MAINTENANCE`](crate::FeatureLevel::FLEET_MAINTENANCE).
    #[n(13)]
    pub lease_changed_at: Option<Timestamp>,
    /// Latest ordered restart of the node's Wazuh manager. Its result outlasts the generation.
    #[n(14)]
    pub manager_restart: Option<ManagerRestart>,
}

impl Node {
    /// Time without a lease after which a node counts as switched off. The start of a node takes seconds.
    pub const START_TIMEOUT: Millis = Millis::from_secs(120);

    /// Returns the state of the latest ordered restart of the node's manager.
    pub fn manager_state(&self) -> Option<&ManagerRestartState> {
        self.manager_restart.as_ref().map(|restart| &restart.state)
    }

    /// Returns whether the node's manager will restart, or restarts now.
    pub fn has_open_manager_restart(&self) -> bool {
        self.manager_state().is_some_and(ManagerRestartState::is_open)
    }

    /// Returns whether the node is known to be without a lease for longer than its start takes.
    pub fn is_switched_off(&self, now: Timestamp) -> bool {
        self.lease_until.is_none() && self.lease_changed_at.is_some_and(|since| now.since(since) > Self::START_TIMEOUT)
    }
}

/// A restart of a node that a client ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NodeRestart {
    /// Time of the order.
    #[n(0)]
    pub ordered_at: Timestamp,
    /// Time since which the node may restart. It is `None` while the node waits for its turn.
    #[n(1)]
    pub began_at: Option<Timestamp>,
}

/// Operating system of a node, in the format of an agent's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct NodeSystem {
    /// Operating system.
    #[n(0)]
    pub os: OperatingSystem,
    /// Output of `uname`.
    #[n(1)]
    pub uname: Option<ShortText>,
}
levels! { struct NodeSystem { FIRST: os, uname } }

/// A node that was removed from the cluster, or barred before it joined. It is stored forever, so that no other node
/// can use its id or disk.
///
/// If a former voter returned with an empty log, it could elect itself with an old membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RemovedNode {
    /// Id in the Raft group.
    #[n(0)]
    pub id: NodeId,
    /// Id of the disk that the member had: 16 random bytes, created with the disk. It is `None` if the node was never a
    /// member.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub disk: Option<[u8; 16]>,
}
