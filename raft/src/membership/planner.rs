//! Decides whether a membership change is allowed, and plans its next step. It does no IO.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use muster_control::{Control, Duty, FeatureLevel, NodeId};

use super::change::MembersChange;
use super::rejection::ChangeRejection;
use crate::engine::monitor::LEARNER_DELAY;
use crate::status::Member;
use crate::types::{MemberNode, Membership, StoreId};

/// Largest number of missing entries with which a learner may become a voter. It receives them within a moment, so
/// commits do not wait for it.
const MAX_LAG_ENTRIES: u64 = 1000;

/// Numbers of voters that the leader aims for, the best first. An even number tolerates no more failures than the one
/// below it, and more than five only make writes slower.
const VOTER_COUNTS: [usize; 2] = [5, 3];

/// The group and its state as the leader sees them. All earlier membership changes are finished and applied.
pub(crate) struct MembershipPlanner<'a> {
    pub(crate) me: NodeId,
    /// The current membership.
    pub(crate) membership: &'a Membership,
    /// Status of each member.
    pub(crate) members: &'a [Member],
    /// A member that was silent for longer counts as unreachable.
    pub(crate) contact: Duration,
    pub(crate) control: &'a Control,
}

/// Hello response of a node that is to be added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JoinerInfo {
    pub(crate) store: StoreId,
    pub(crate) name: String,
    /// Whether the node was started with `cluster.join`, on an empty disk.
    pub(crate) joins: bool,
    /// Feature level that the node supports.
    pub(crate) level: FeatureLevel,
}

/// Hello response of a learner that is to get a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LearnerInfo {
    /// Whether its configuration allows a vote.
    pub(crate) may_vote: bool,
    /// Feature level that the node supports.
    pub(crate) level: FeatureLevel,
}

/// Next step of a change.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The change is in effect.
    Done,
    /// Send a Hello request to the node that is to be added, then check it with [`MembershipPlanner::admit`].
    SendHello,
    /// Transfer the leadership to this node. The new leader does the rest.
    TransferLeadership(NodeId),
    /// Write this membership: see [`towards`].
    WriteMembership(Membership),
    /// Bar this id, which no member has.
    Bar(NodeId),
}

impl MembershipPlanner<'_> {
    /// Returns the next step of a change.
    pub(crate) fn plan(&self, change: &MembersChange) -> Result<Step, ChangeRejection> {
        match change {
            MembersChange::Add { node, address } => match self.member(*node) {
                Ok(member) if member.address == *address => Ok(Step::Done),
                Err(_) if self.control.is_removed_node(*node) => Err(ChangeRejection::FormerId(*node)),
                _ => Ok(Step::SendHello),
            },
            MembersChange::Promote(node) => {
                let member = self.member(*node)?;
                if member.is_voter {
                    return Ok(Step::Done);
                }
                self.is_fit(member)?;
                self.keeps_quorum(self.voters().chain([member]))?;
                Ok(self.becomes(|voters, _| _ = voters.insert(node.get())))
            }
            MembersChange::AddVoters(candidates) => Ok(self.add_voters(candidates)),
            MembersChange::Remove(node) if self.is_gone(*node) => Ok(Step::Done),
            MembersChange::Remove(node) if self.can_bar(*node) => Ok(Step::Bar(*node)),
            MembersChange::Remove(node) => self.remove(self.member(*node)?),
            MembersChange::Replace { old, new } => self.replace(*old, self.member(*new)?),
            MembersChange::TransferLeadership { from, to } => self.transfer_leadership(*from, *to),
        }
    }

    /// Returns the learner to which a change would give a vote. Such a change needs [`Self::plan_promotion`].
    pub(crate) fn promoted(&self, change: &MembersChange) -> Option<NodeId> {
        let (MembersChange::Promote(node) | MembersChange::Replace { new: node, .. }) = change else { return None };
        self.member(*node).is_ok_and(|member| !member.is_voter).then_some(*node)
    }

    /// Returns the next step of a change that would give a vote to `node`, by its Hello response.
    pub(crate) fn plan_promotion(
        &self,
        change: &MembersChange,
        node: NodeId,
        learner: Option<LearnerInfo>,
    ) -> Result<Step, ChangeRejection> {
        let Some(learner) = learner else { return self.plan(change).and(Err(ChangeRejection::Silent(node))) };
        let level = self.control.feature_level();
        match change {
            // The level may have risen while the learner was switched off.
            _ if learner.level < level => Err(ChangeRejection::Outdated { node, level }),
            _ if learner.may_vote => self.plan(change),
            // A learner can replace another one without a vote.
            MembersChange::Replace { old, .. } if self.is_gone(*old) => Ok(Step::Done),
            MembersChange::Replace { old, .. } if *old != node && !self.member(*old)?.is_voter => {
                self.is_fit(self.member(node)?)?;
                self.remove(self.member(*old)?)
            }
            _ => Err(ChangeRejection::NeverVotes(node)),
        }
    }

    /// Checks whether a node may be added, by its Hello response. A member that responds with its own disk has moved.
    pub(crate) fn admit(&self, node: NodeId, address: &str, joiner: &JoinerInfo) -> Result<Step, ChangeRejection> {
        let peer = MemberNode { address: address.to_owned(), store: joiner.store };
        let admitted = self.becomes(|_, peers| _ = peers.insert(node.get(), peer));
        match self.membership.get_node(&node.get()) {
            Some(member) if member.store == joiner.store => return Ok(admitted),
            Some(member) => return Err(ChangeRejection::UsedId { node, address: member.address.clone() }),
            None => {}
        }
        if self.control.is_removed_node(node) {
            return Err(ChangeRejection::FormerId(node)); // barred since the first check
        }
        if !joiner.joins {
            return Err(ChangeRejection::NotJoining(node));
        }
        let level = self.control.feature_level();
        if joiner.level < level {
            return Err(ChangeRejection::Outdated { node, level });
        }
        let mut former = self.control.removed_nodes().filter_map(|former| former.disk);
        if self.membership.nodes().any(|(_, peer)| peer.store == joiner.store)
            || former.any(|disk| disk == *joiner.store.as_bytes())
        {
            return Err(ChangeRejection::UsedDisk(node));
        }
        let owner = self.control.nodes().find(|owner| owner.id != node && owner.name.as_str() == joiner.name);
        if let Some(owner) = owner {
            return Err(ChangeRejection::UsedName { node, owner: owner.id, name: owner.name.clone() });
        }
        Ok(admitted)
    }

    /// Returns the step that promotes some of the candidates. The caller checks their Hello responses.
    pub(crate) fn add_voters(&self, candidates: &[NodeId]) -> Step {
        let learners = self.members.iter().filter(|member| !member.is_voter && candidates.contains(&member.node_id));
        let fit: Vec<&Member> = learners.filter(|learner| self.is_fit(learner).is_ok()).collect();
        let chosen = VOTER_COUNTS.iter().find_map(|count| fit.get(..count.checked_sub(self.voters().count())?));
        // All new voters are fit, so the new quorum holds if the present one does.
        match chosen.filter(|chosen| !chosen.is_empty() && self.keeps_quorum(self.voters()).is_ok()) {
            Some(chosen) => self.becomes(|voters, _| voters.extend(chosen.iter().map(|new| new.node_id.get()))),
            None => Step::Done,
        }
    }

    fn remove(&self, member: &Member) -> Result<Step, ChangeRejection> {
        let node = member.node_id;
        let without = || {
            self.becomes(|voters, peers| {
                voters.remove(&node.get());
                peers.remove(&node.get());
            })
        };
        if member.is_voter {
            if self.voters().count() == 1 {
                return Err(ChangeRejection::LastVoter(node));
            }
            self.keeps_quorum(self.voters().filter(|voter| voter.node_id != node))?;
            self.keeps_healthy_majority(member)?;
        }
        self.agents_have_a_place_without(node)?;
        if node == self.me {
            return self.successor().map(Step::TransferLeadership); // another node leads before this one is removed
        }
        Ok(without())
    }

    fn replace(&self, old: NodeId, new: &Member) -> Result<Step, ChangeRejection> {
        let gone = match self.member(old) {
            Err(_) if self.is_gone(old) && new.is_voter => return Ok(Step::Done),
            gone => gone?,
        };
        if old == new.node_id {
            return Err(ChangeRejection::UsedId { node: old, address: new.address.clone() });
        }
        if new.is_voter {
            return self.remove(gone); // the remaining step
        }
        self.is_fit(new)?;
        self.agents_have_a_place_without(old)?;
        self.keeps_quorum(self.voters().filter(|voter| voter.node_id != old).chain([new]))?;
        if old == self.me {
            return self.successor().map(Step::TransferLeadership);
        }
        Ok(self.becomes(|voters, peers| {
            voters.insert(new.node_id.get());
            voters.remove(&old.get());
            peers.remove(&old.get());
        }))
    }

    fn transfer_leadership(&self, from: Option<NodeId>, to: Option<NodeId>) -> Result<Step, ChangeRejection> {
        match to {
            Some(to) if to == self.me => Ok(Step::Done),
            _ if from.is_some_and(|from| from != self.me) => Ok(Step::Done),
            None => self.successor().map(Step::TransferLeadership),
            Some(to) => {
                let next = self.member(to)?;
                if !next.is_voter {
                    return Err(ChangeRejection::Learner(to));
                }
                self.is_fit(next)?;
                Ok(Step::TransferLeadership(to))
            }
        }
    }

    /// Returns the step that sets the current members with a change to the voters and to all members.
    fn becomes(&self, change: impl FnOnce(&mut BTreeSet<u64>, &mut BTreeMap<u64, MemberNode>)) -> Step {
        let mut voters = self.membership.voter_ids().collect();
        let mut peers = peers_in(self.membership);
        change(&mut voters, &mut peers);
        Step::WriteMembership(uniform(voters, peers))
    }

    fn member(&self, node: NodeId) -> Result<&Member, ChangeRejection> {
        self.members.iter().find(|member| member.node_id == node).ok_or(ChangeRejection::NoMember(node))
    }

    fn is_gone(&self, node: NodeId) -> bool {
        self.member(node).is_err() && self.control.is_removed_node(node)
    }

    /// Checks whether no member has the id and it can be barred, because a certificate for it may exist.
    fn can_bar(&self, node: NodeId) -> bool {
        node.get() != 0 && self.member(node).is_err()
    }

    fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_voter)
    }

    fn responds(&self, member: &Member) -> bool {
        let contact = if member.is_voter { self.contact } else { self.contact + LEARNER_DELAY };
        member.node_id == self.me || member.last_contact.is_some_and(|ago| ago <= contact)
    }

    /// Checks whether a member responds and lacks at most [`MAX_LAG_ENTRIES`] of the leader's entries.
    fn is_fit(&self, member: &Member) -> Result<(), ChangeRejection> {
        let node = member.node_id;
        match member.lag {
            _ if !self.responds(member) => Err(ChangeRejection::Silent(node)),
            Some(lag) if lag <= MAX_LAG_ENTRIES => Ok(()),
            lag => Err(ChangeRejection::Behind { node, lag: lag.unwrap_or_default() }),
        }
    }

    /// Checks whether a majority of these voters could commit the next entry at once. A voter that lacks many entries
    /// could not, and its disk may be full.
    fn keeps_quorum<'a>(&self, voters: impl Iterator<Item = &'a Member>) -> Result<(), ChangeRejection> {
        let are_fit: Vec<bool> = voters.map(|voter| self.is_fit(voter).is_ok()).collect();
        let (voters, available) = (are_fit.len(), are_fit.iter().filter(|is_fit| **is_fit).count());
        if available * 2 > voters { Ok(()) } else { Err(ChangeRejection::NoQuorum { voters, available }) }
    }

    /// Checks that the removal of a healthy voter leaves a majority without a failure, such as a full disk. A voter that has
    /// a failure itself can always go.
    fn keeps_healthy_majority(&self, removed: &Member) -> Result<(), ChangeRejection> {
        let is_healthy = |voter: &&Member| self.is_fit(voter).is_ok() && voter.health.failure(Duty::Voting).is_none();
        let others = || self.voters().filter(|voter| voter.node_id != removed.node_id);
        let (voters, available) = (others().count(), others().filter(is_healthy).count());
        let is_safe = available * 2 > voters || !is_healthy(&removed);
        if is_safe { Ok(()) } else { Err(ChangeRejection::NoQuorum { voters, available }) }
    }

    /// Checks whether another node accepts agents, or this node does not accept them either.
    fn agents_have_a_place_without(&self, node: NodeId) -> Result<(), ChangeRejection> {
        let running = self.control.nodes().filter(|node| node.lease_until.is_some());
        let open = running.filter(|node| node.draining_since.is_none() || self.control.is_standby(node.id));
        if open.map(|open| open.id).eq([node]) { Err(ChangeRejection::LastOpen(node)) } else { Ok(()) }
    }

    /// Returns the other voter with the most advanced log. Healthy voters come first.
    fn successor(&self) -> Result<NodeId, ChangeRejection> {
        let others = self.voters().filter(|voter| voter.node_id != self.me && self.responds(voter));
        others
            .max_by_key(|voter| (voter.health.can(Duty::Voting), voter.matched))
            .map(|voter| voter.node_id)
            .ok_or(ChangeRejection::NoSuccessor)
    }
}

fn peers_in(membership: &Membership) -> BTreeMap<u64, MemberNode> {
    membership.nodes().map(|(node, peer)| (*node, peer.clone())).collect()
}

fn uniform(voters: BTreeSet<u64>, peers: BTreeMap<u64, MemberNode>) -> Membership {
    Membership::new(vec![voters], peers).expect("the voters are not empty, and all of them are members")
}

/// Returns the next membership to write on the way to `to_be`. A change of voters starts with joint consensus, so that
/// two independent majorities never exist (Raft dissertation, section 4.3).
pub(crate) fn towards(now: &Membership, target: &Membership) -> Membership {
    let (old, new) = (now.voter_ids().collect::<BTreeSet<_>>(), target.voter_ids().collect::<BTreeSet<_>>());
    if old == new {
        return target.clone();
    }
    let peers: BTreeMap<_, _> = peers_in(now).into_iter().chain(peers_in(target)).collect();
    Membership::new(vec![old, new], peers).expect("the voters are not empty, and all of them are members")
}

/// Returns the membership that ends joint consensus: nodes that lost their vote are removed. Returns `None` without
/// joint consensus.
pub(crate) fn settled(joint: &Membership) -> Option<Membership> {
    let [.., _, last] = &joint.get_joint_config()[..] else { return None };
    let stays = |node: &u64| last.contains(node) || !joint.voter_ids().any(|voter| voter == *node);
    let peers = peers_in(joint).into_iter().filter(|(node, _)| stays(node)).collect();
    Some(uniform(last.clone(), peers))
}

#[cfg(test)]
mod tests;
