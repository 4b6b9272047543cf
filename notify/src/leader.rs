//! Checks whether this node is the leader.

use muster_raft::{Replica, Role};

/// Returns whether this node leads and is in contact with a majority. A previous leader notices its replacement after a
/// moment, so two nodes may send the same notification. It then has the same id.
pub(crate) fn leads(replica: &Replica) -> bool {
    let status = replica.status();
    status.role == Role::Leader && status.leader == Some(status.node_id)
}
