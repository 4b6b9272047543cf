//! Nodes with their leases, the feature level, and the signing key.

pub(crate) mod apply;
mod change;
mod fault_cause;
mod health;
mod join_token;
mod manager_restart;
mod node;
mod node_change;
mod response_table;

pub use change::{InitializeCluster, NewUser, ReplaceSigningKey, ReplacementCause};
pub use fault_cause::FaultCause;
pub use health::{AddressClaim, AgentAccess, ConnectionUse, DiskUse, Duty, Fitness, LockedOut, NodeFault, NodeHealth};
pub use join_token::{JoinToken, JoinTokenChange};
pub use manager_restart::{ManagerRestart, ManagerRestartState};
pub use node::{Node, NodeRestart, NodeSystem, RemovedNode};
pub use node_change::{DrainNode, MaintainNodes, MaintenanceStep, ReleaseLease, RenewLease};
use response_table::ar_conf;
pub use response_table::{AR_CONF, ResponseTable};
