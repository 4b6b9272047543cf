//! The reasons for which the leader refuses a change of the members.

use muster_control::{Control, FeatureLevel, LogIndex, NodeId, NodeName};

/// Reason why the leader refuses a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChangeRejection {
    NoMember(NodeId),
    FormerId(NodeId),
    UsedDisk(NodeId),
    UsedId { node: NodeId, address: String },
    UsedName { node: NodeId, owner: NodeId, name: NodeName },
    NotJoining(NodeId),
    Outdated { node: NodeId, level: FeatureLevel },
    Unreachable { node: NodeId, address: String, why: String },
    NotMoved { node: NodeId, address: String, why: String },
    Silent(NodeId),
    Behind { node: NodeId, lag: u64 },
    Learner(NodeId),
    NeverVotes(NodeId),
    LastVoter(NodeId),
    NoQuorum { voters: usize, available: usize },
    LastOpen(NodeId),
    NoSuccessor,
    Changed(LogIndex),
}

impl ChangeRejection {
    /// Returns the reason, and what to do.
    pub(crate) fn text(&self, control: &Control) -> String {
        let label = |node: &NodeId| control.node_label(*node);
        match self {
            Self::NoMember(node) => format!("no member of the cluster has the id {node}"),
            Self::FormerId(node) => format!(
                "id {node} belongs to a node that was removed or barred, and it cannot be used again: \
         give the new node another id and certificates for this id"
            ),
            Self::UsedDisk(node) => format!(
                "the disk of node {node} belongs to another node: start node {node} with an empty data directory"
            ),
            Self::UsedId { node, address } => {
                format!("id {node} belongs to the member at {address}: give the new node an id that was never used")
            }
            Self::UsedName { node, owner, name } => format!(
                "the name {name} already belongs to the member with the id {owner}: set another node.name for node {node}, or remove {name} first"
            ),
            Self::NotJoining(node) => format!(
                "node {node} was not started to join a cluster: stop it, empty its data directory, set cluster.join = true \
         and start it again"
            ),
            Self::Outdated { node, level } => format!(
                "{} runs an earlier version of muster than the cluster requires (feature level {level}): start the \
         version that the other nodes run",
                label(node)
            ),
            Self::Unreachable { node, address, why } => {
                format!("node {node} is not reachable at {address} ({why}): start it, then try again")
            }
            Self::NotMoved { node, address, why } => format!(
                "id {node} belongs to a member, which is not reachable at {address} ({why}): start it there, or give a new node \
         an id that was never used"
            ),
            Self::Silent(node) => {
                format!("{} does not respond to the leader: wait until it does, or remove it", label(node))
            }
            Self::Behind { node, lag } => {
                format!("{} is {lag} entries behind: wait until it has caught up", label(node))
            }
            Self::Learner(node) => {
                format!("{} has no vote: promote it first, unless it has node.voter = false", label(node))
            }
            Self::NeverVotes(node) => format!(
                "{} has node.voter = false, so it never votes: remove the key and restart it, or choose another node",
                label(node)
            ),
            Self::LastVoter(node) => format!("{} has the last vote: add and promote another node first", label(node)),
            Self::NoQuorum { voters, available } => format!(
                "the change would leave {voters} voters of which only {available} are available, which is no majority: \
         first start or repair the other nodes, or add and promote others"
            ),
            Self::LastOpen(node) => format!(
                "{} is the only node that accepts agents: first end the draining of another node \
         (muster cluster drain --node NODE --undo)",
                label(node)
            ),
            Self::NoSuccessor => "no other voter is available as leader".to_owned(),
            Self::Changed(index) => {
                format!("the members have changed since you read them, at log index {index}: read them again")
            }
        }
    }

    /// Checks whether the reason may disappear soon, because a new leader has not yet heard from all members.
    pub(crate) const fn may_pass(&self) -> bool {
        matches!(
            self,
            Self::Silent(_) | Self::Behind { .. } | Self::NoQuorum { .. } | Self::LastOpen(_) | Self::NoSuccessor
        )
    }
}
