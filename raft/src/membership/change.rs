//! Membership changes, and their results.

use std::time::Duration;

use muster_control::{LogIndex, NodeHealth, NodeId};

use crate::proto;
use crate::status::Member;

/// All versions send [`MembersError::Busy`] as an objection with this text.
const BUSY: &str = "the members are being changed: try again";

/// A change of the members or of the leader. A change that is already in effect succeeds, so requests can be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembersChange {
    /// Adds a node that was started with `cluster.join`, as a learner. It receives the log and has no vote.
    /// A member gets this address instead, if it responds there with its own disk.
    Add {
        /// The node.
        node: NodeId,
        /// Address for its peers: `host:port`.
        address: String,
    },
    /// Makes a learner a voter. The learner must have caught up.
    Promote(NodeId),
    /// Promotes as many of these learners as lead to three or five voters, in one step. It leaves out those that are
    /// silent, behind or must not vote, and changes nothing if too few remain.
    AddVoters(Vec<NodeId>),
    /// Removes a node permanently. Neither its id nor its disk can be used again. An id that never joined is barred.
    Remove(NodeId),
    /// Replaces a node with a learner and removes the old node, in one step.
    Replace {
        /// The node to remove.
        old: NodeId,
        /// The learner. It must have caught up.
        new: NodeId,
    },
    /// Transfers the leadership to another node.
    TransferLeadership {
        /// The change is made only if this node leads. `None`: whichever node leads.
        from: Option<NodeId>,
        /// The next leader. `None`: the most advanced voter.
        to: Option<NodeId>,
    },
}

/// Members of the Raft group, as the leader knows them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// Log index of the entry that set the members.
    pub set_at: LogIndex,
    /// The leader that reported the group.
    pub leader: NodeId,
    /// Whether a change is in progress.
    pub is_changing: bool,
    /// Members in the order of their ids.
    pub members: Vec<Member>,
}

/// Reason why members were not changed or not returned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembersError {
    /// No member has this id. Nothing was changed.
    #[error("no member of the cluster has the id {0}")]
    NoMember(NodeId),
    /// The leader refused the change. The text says what to do. Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// The leader was busy with earlier log entries or another change until the deadline. Nothing was changed.
    #[error("{BUSY}")]
    Busy,
    /// The node found no leader within the deadline. Nothing was changed.
    #[error("no leader within the deadline")]
    NoLeader,
    /// The deadline passed. The members may have been changed, or may still be changed. A retry is safe.
    #[error("no response within the deadline; the outcome is unknown")]
    OutcomeUnknown,
    /// This node stops.
    #[error("this node is stopping; the outcome is unknown")]
    Stopped,
}

/// Request to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MembersRequest {
    /// `None`: only return the members.
    pub(crate) change: Option<MembersChange>,
    /// Log index of the membership that the caller knows.
    pub(crate) seen_at: Option<LogIndex>,
}

/// Result at the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MembershipReply {
    /// The change is in effect.
    Done(Group),
    /// Nothing was changed, for this reason.
    Refused(MembersError),
    /// Nothing was changed, because this node does not lead.
    NotLeader,
    /// The members may have been changed.
    Unknown,
}

impl MembersRequest {
    /// Encodes the request with the remaining time.
    pub(crate) fn to_message(&self, left: Duration) -> proto::MembersRequest {
        use crate::proto::members_request::Change;
        let change = self.change.as_ref().map(|change| match change {
            MembersChange::Add { node, address } => {
                Change::Add(proto::Joiner { node: node.get(), address: address.clone() })
            }
            MembersChange::Promote(node) => Change::Promote(node.get()),
            MembersChange::AddVoters(nodes) => {
                Change::AddVoters(proto::Candidates { nodes: nodes.iter().map(|node| node.get()).collect() })
            }
            MembersChange::Remove(node) => Change::Remove(node.get()),
            MembersChange::Replace { old, new } => {
                Change::Replace(proto::Replacement { old: old.get(), new: new.get() })
            }
            MembersChange::TransferLeadership { from, to } => {
                Change::HandOver(proto::HandOver { from: from.map(NodeId::get), to: to.map(NodeId::get) })
            }
        });
        let timeout_ms = u32::try_from(left.as_millis()).unwrap_or(u32::MAX);
        proto::MembersRequest { change, seen_at: self.seen_at.map(LogIndex::get), timeout_ms }
    }
}

impl From<proto::MembersRequest> for MembersRequest {
    fn from(message: proto::MembersRequest) -> Self {
        use crate::proto::members_request::Change;
        let change = message.change.map(|change| match change {
            Change::Add(joiner) => MembersChange::Add { node: NodeId::new(joiner.node), address: joiner.address },
            Change::Promote(node) => MembersChange::Promote(NodeId::new(node)),
            Change::AddVoters(candidates) => {
                MembersChange::AddVoters(candidates.nodes.into_iter().map(NodeId::new).collect())
            }
            Change::Remove(node) => MembersChange::Remove(NodeId::new(node)),
            Change::Replace(proto::Replacement { old, new }) => {
                MembersChange::Replace { old: NodeId::new(old), new: NodeId::new(new) }
            }
            Change::HandOver(proto::HandOver { from, to }) => {
                MembersChange::TransferLeadership { from: from.map(NodeId::new), to: to.map(NodeId::new) }
            }
        });
        Self { change, seen_at: message.seen_at.map(LogIndex::new) }
    }
}

impl From<MembershipReply> for proto::MembersResponse {
    fn from(led: MembershipReply) -> Self {
        use crate::proto::members_response::Result as Sent;
        let result = match led {
            MembershipReply::Done(group) => Sent::Group(group.into()),
            MembershipReply::Refused(MembersError::NoMember(node)) => Sent::NoMember(node.get()),
            MembershipReply::Refused(error) => Sent::Objection(error.to_string()),
            MembershipReply::NotLeader => Sent::NotLeader(proto::Unknown {}),
            MembershipReply::Unknown => Sent::Unknown(proto::Unknown {}),
        };
        Self { result: Some(result) }
    }
}

impl From<proto::MembersResponse> for MembershipReply {
    fn from(message: proto::MembersResponse) -> Self {
        use crate::proto::members_response::Result as Sent;
        match message.result {
            Some(Sent::Group(group)) => Self::Done(group.into()),
            Some(Sent::NotLeader(_)) => Self::NotLeader,
            Some(Sent::NoMember(node)) => Self::Refused(MembersError::NoMember(NodeId::new(node))),
            Some(Sent::Objection(text)) if text == BUSY => Self::Refused(MembersError::Busy),
            Some(Sent::Objection(text)) => Self::Refused(MembersError::Refused(text)),
            Some(Sent::Unknown(_)) | None => Self::Unknown,
        }
    }
}

impl From<Group> for proto::Group {
    fn from(group: Group) -> Self {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let member = |member: Member| proto::GroupMember {
            node: member.node_id.get(),
            address: member.address,
            is_voter: member.is_voter,
            matched: member.matched.map(LogIndex::get),
            lag: member.lag,
            last_contact_ms: member.last_contact.map(millis),
            is_outdated: member.is_outdated,
            verdict: Some(member.health.into()),
        };
        Self {
            set_at: group.set_at.get(),
            leader: group.leader.get(),
            is_changing: group.is_changing,
            members: group.members.into_iter().map(member).collect(),
        }
    }
}

impl From<proto::Group> for Group {
    fn from(message: proto::Group) -> Self {
        let member = |member: proto::GroupMember| Member {
            node_id: NodeId::new(member.node),
            address: member.address,
            is_voter: member.is_voter,
            matched: member.matched.map(LogIndex::new),
            lag: member.lag,
            last_contact: member.last_contact_ms.map(Duration::from_millis),
            is_outdated: member.is_outdated,
            health: member.verdict.map(NodeHealth::from).unwrap_or_default(),
        };
        Self {
            set_at: LogIndex::new(message.set_at),
            leader: NodeId::new(message.leader),
            is_changing: message.is_changing,
            members: message.members.into_iter().map(member).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{Duty, NodeFault};

    use super::*;

    #[test]
    fn membership_requests_and_replies_round_trip() {
        let [one, two] = [1, 2].map(NodeId::new);
        for change in [
            None,
            Some(MembersChange::Add { node: one, address: "host:1".to_owned() }),
            Some(MembersChange::Promote(one)),
            Some(MembersChange::AddVoters(vec![one, two])),
            Some(MembersChange::Remove(one)),
            Some(MembersChange::Replace { old: one, new: two }),
            Some(MembersChange::TransferLeadership { from: Some(one), to: None }),
        ] {
            let request = MembersRequest { change, seen_at: Some(LogIndex::new(7)) };
            assert_eq!(MembersRequest::from(request.to_message(Duration::from_secs(1))), request);
        }
        let member = Member {
            node_id: two,
            address: "host:2".to_owned(),
            is_voter: false,
            matched: Some(LogIndex::new(5)),
            lag: Some(2),
            last_contact: None,
            is_outdated: true,
            health: NodeHealth::new(
                &[Duty::Voting],
                [NodeFault::failure(Duty::Voting, "new".into(), "has a new fault")],
            ),
        };
        let group = Group { set_at: LogIndex::new(7), leader: one, is_changing: true, members: vec![member] };
        let refused = |error| MembershipReply::Refused(error);
        for led in [
            MembershipReply::Done(group),
            refused(MembersError::NoMember(two)),
            refused(MembersError::Busy),
            refused(MembersError::Refused("no".to_owned())),
            MembershipReply::NotLeader,
            MembershipReply::Unknown,
        ] {
            assert_eq!(MembershipReply::from(proto::MembersResponse::from(led.clone())), led);
        }
    }
}
