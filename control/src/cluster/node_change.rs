//! Changes of the leases of nodes, and of their maintenance.

use minicbor::{Decode, Encode};

use crate::base::{Generation, Millis, NodeId, NodeName, Shared, ShortText, levels};
use crate::cluster::{ManagerRestartState, NodeSystem, ResponseTable};

/// See [`Change::RenewLease`](crate::Change::RenewLease).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RenewLease {
    /// The node.
    #[n(0)]
    pub node: NodeId,
    /// Name of the node.
    #[n(1)]
    pub name: NodeName,
    /// Generation of the node. A new one ends the sessions of the generation before it.
    #[n(2)]
    pub generation: Generation,
    /// Lifetime of the lease, from this entry on.
    #[n(3)]
    pub lease: Millis,
    /// Address at which clients and agents reach the node.
    #[n(4)]
    pub address: ShortText,
    /// Software version, `X.Y.Z`.
    #[n(5)]
    pub version: ShortText,
    /// Operating system and hardware. `None` keeps what the node reported before.
    #[n(6)]
    pub system: Option<Shared<NodeSystem>>,
    /// Active responses of the analysis daemon on the node's host. `None` keeps what the node reported before.
    #[n(7)]
    pub responses: Option<Shared<ResponseTable>>,
    /// Number of events that this generation has received from agents.
    #[n(8)]
    pub events: Option<u64>,
}
levels! { struct RenewLease {
    FIRST: node, name, generation, lease, address, version, system;
    WAZUH_COMPATIBILITY: responses;
    V0_3: events
} }

/// See [`Change::DrainNode`](crate::Change::DrainNode).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DrainNode {
    /// The node.
    #[n(0)]
    pub node: NodeId,
    /// Whether the node drains, or accepts agents again.
    #[n(1)]
    pub drains: bool,
}
levels! { struct DrainNode { FIRST: node, drains } }

/// See [`Change::MaintainNodes`](crate::Change::MaintainNodes).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MaintainNodes {
    /// The nodes. Without effect for [`MaintenanceStep::Rebalance`], which concerns all nodes.
    #[n(0)]
    pub nodes: Vec<NodeId>,
    /// Next step of their maintenance.
    #[n(1)]
    pub step: MaintenanceStep,
    /// New state for [`MaintenanceStep::RecordManagerRestart`]. Without one, the node has no manager.
    #[n(2)]
    pub manager: Option<ManagerRestartState>,
}
levels! { struct MaintainNodes { FLEET_MAINTENANCE: nodes, step; V0_4: manager } }

impl MaintainNodes {
    /// Returns a step without the state of a manager.
    pub fn new(nodes: Vec<NodeId>, step: MaintenanceStep) -> Self {
        Self { nodes, step, manager: None }
    }
}

/// Step of the maintenance of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum MaintenanceStep {
    /// A client orders restarts. The leader performs them one after the other.
    #[n(0)]
    OrderRestarts,
    /// The leader begins the ordered restart of a node. It has no effect while another node restarts.
    #[n(1)]
    BeginRestart,
    /// The leader cancels ordered restarts, because one of them has failed.
    #[n(2)]
    CancelRestarts,
    /// A client orders that nodes with too many agents move some of them to other nodes.
    #[n(3)]
    Rebalance,
    /// A node has moved the agents that it had to move, or the others cannot move.
    #[n(4)]
    EndRebalance,
    /// A client orders restarts of nodes and of their Wazuh managers. The managers restart first, one after the other.
    #[n(5)]
    OrderRestartsWithManagers,
    /// The leader records the progress of the restart of one manager. A refusal or a failure cancels all restarts that
    /// have not begun.
    #[n(6)]
    RecordManagerRestart,
}
levels! { enum MaintenanceStep {
    FLEET_MAINTENANCE: OrderRestarts, BeginRestart, CancelRestarts, Rebalance, EndRebalance;
    V0_4: OrderRestartsWithManagers, RecordManagerRestart
} }

/// See [`Change::ReleaseLease`](crate::Change::ReleaseLease).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReleaseLease {
    /// The node.
    #[n(0)]
    pub node: NodeId,
    /// Generation of the node.
    #[n(1)]
    pub generation: Generation,
}
levels! { struct ReleaseLease { FIRST: node, generation } }
