//! First start of a cluster or of a joining node. A node that lost its data is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use muster_control::NodeId;

use super::reconciler::hello;
use crate::config::MemberConfig;
use crate::engine::Raft;
use crate::error::{Fatal, StartError};
use crate::fatal::FatalSignal;
use crate::peer::Peers;
use crate::proto;
use crate::types::{MemberNode, Membership, StoreId};

const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Discovery for a node with an empty disk.
pub(crate) struct Bootstrap {
    pub(crate) peers: Arc<Peers>,
    pub(crate) me: (NodeId, StoreId),
    /// Configured members in the order of their ids. They include this node, unless it joins.
    pub(crate) configured: Vec<MemberConfig>,
    /// Whether this node waits to be added to an existing cluster. It then never creates one.
    pub(crate) joins: bool,
    /// Whether this node may be a voter.
    pub(crate) may_vote: bool,
}

/// Result of asking the peers.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DiscoveryResult {
    /// The cluster removed this node.
    Removed,
    /// The cluster knows this node with another disk.
    Wiped,
    /// The cluster exists without this node.
    Excluded,
    /// The cluster knows this node and will send it the missing entries.
    Awaited,
    /// All nodes are empty and have the same configured members.
    Pristine(Membership),
    /// The same, but none of them may vote.
    NoVoter,
    /// Some nodes have not responded, or their configurations differ.
    Undecided,
}

impl Bootstrap {
    /// Sends one Hello request to each peer.
    pub(crate) async fn discover(&self) -> DiscoveryResult {
        let others = self.configured.iter().filter(|member| member.node_id != self.me.0);
        let requests = others.map(|member| async move {
            Some((member, hello(&self.peers.non_member(member.node_id, &member.address)).await?))
        });
        let responses: Vec<_> = join_all(requests).await;
        conclude(self.me, self.may_vote, &self.configured, &responses)
    }

    /// Waits until all other nodes respond, are empty, and have the same configured members. Then this node creates the
    /// cluster. It does not respond to the others meanwhile, so no other node can create one.
    pub(crate) async fn gather(&self) -> Result<Membership, StartError> {
        if !self.may_vote {
            let why = "node.voter = false, but the node with the restored state has to lead first: remove the key";
            return Err(StartError::Config(why.to_owned()));
        }
        let mut rounds = 0_u32;
        loop {
            rounds = rounds.wrapping_add(1);
            if rounds.is_multiple_of(50) {
                tracing::warn!("still waiting until all cluster.members respond with empty disks and the same members");
            }
            match self.discover().await {
                DiscoveryResult::Pristine(members) => return Ok(members),
                DiscoveryResult::Removed => return Err(StartError::Removed { node_id: self.me.0 }),
                DiscoveryResult::Wiped => return Err(StartError::WipedDisk { node_id: self.me.0 }),
                DiscoveryResult::Excluded => return Err(StartError::NotAMember { node_id: self.me.0 }),
                DiscoveryResult::Awaited | DiscoveryResult::NoVoter | DiscoveryResult::Undecided => {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Runs until this node is part of a cluster. The voter with the lowest id creates the cluster, and the others wait
    /// for it. A joining node waits until it is added.
    pub(crate) async fn run(self, raft: Raft, fatal: FatalSignal, delay: Duration) {
        tokio::time::sleep(delay).await;
        let is_first = |members: &Membership| !self.joins && members.voter_ids().min() == Some(self.me.0.get());
        while fatal.get().is_none() {
            match raft.is_initialized().await {
                Ok(false) => {}
                Ok(true) | Err(_) => return,
            }
            match self.discover().await {
                DiscoveryResult::Wiped => {
                    fatal.raise(Fatal::Data(StartError::WipedDisk { node_id: self.me.0 }.to_string()));
                    return;
                }
                DiscoveryResult::Removed => {
                    fatal.raise(Fatal::Removed(StartError::Removed { node_id: self.me.0 }.to_string()));
                    return;
                }
                DiscoveryResult::Excluded if !self.joins => {
                    fatal.raise(Fatal::NotAMember(StartError::NotAMember { node_id: self.me.0 }.to_string()));
                    return;
                }
                DiscoveryResult::NoVoter if !self.joins => {
                    let why = "all cluster.members have node.voter = false: remove the key on three or five of them";
                    fatal.raise(Fatal::Config(why.to_owned()));
                    return;
                }
                DiscoveryResult::Pristine(members) if is_first(&members) => {
                    tracing::info!(%members, "creating the cluster");
                    if let Err(error) = raft.initialize(members).await {
                        tracing::warn!(%error, "creating the cluster failed, trying again");
                    }
                }
                found => tracing::debug!(?found, "waiting for the cluster"),
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

/// Evaluates the Hello responses of the other nodes. `None`: the node did not respond.
fn conclude(
    (me, my_store): (NodeId, StoreId),
    may_vote: bool,
    configured: &[MemberConfig],
    responses: &[Option<(&MemberConfig, proto::HelloResponse)>],
) -> DiscoveryResult {
    if responses.iter().flatten().any(|(_, response)| response.you_were_removed) {
        return DiscoveryResult::Removed;
    }
    let known_as: Vec<_> =
        responses.iter().flatten().map(|(_, response)| StoreId::from_slice(&response.your_store)).collect();
    if known_as.iter().flatten().any(|store| *store != my_store) {
        return DiscoveryResult::Wiped;
    }
    if known_as.iter().flatten().next().is_some() {
        return DiscoveryResult::Awaited;
    }
    if responses.iter().flatten().any(|(_, response)| response.knows_members) {
        return DiscoveryResult::Excluded;
    }
    let mine: Vec<u64> = configured.iter().map(|member| member.node_id.get()).collect();
    let (mut members, mut voters) = (BTreeMap::new(), BTreeSet::new());
    for response in responses {
        let Some((member, response)) = response else { return DiscoveryResult::Undecided };
        if response.configured != mine {
            tracing::warn!(peer_id = %member.node_id, theirs = ?response.configured, ?mine, "a peer has other cluster.members");
            return DiscoveryResult::Undecided;
        }
        let Some(store) = StoreId::from_slice(&response.store) else { return DiscoveryResult::Undecided };
        if response.initialized {
            return DiscoveryResult::Undecided;
        }
        members.insert(member.node_id.get(), MemberNode { address: member.address.clone(), store });
        voters.extend((!response.never_votes).then_some(member.node_id.get()));
    }
    if let Some(itself) = configured.iter().find(|member| member.node_id == me) {
        members.insert(me.get(), MemberNode { address: itself.address.clone(), store: my_store });
        voters.extend(may_vote.then_some(me.get()));
    }
    if voters.is_empty() {
        return DiscoveryResult::NoVoter;
    }
    DiscoveryResult::Pristine(Membership::new(vec![voters], members).expect("there are voters, and all are members"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configured() -> Vec<MemberConfig> {
        let member = |node: u64| MemberConfig { node_id: NodeId::new(node), address: format!("host{node}:1") };
        [1, 2, 3].map(member).to_vec()
    }

    fn store(byte: u8) -> StoreId {
        StoreId::from_slice(&[byte; 16]).expect("16 bytes")
    }

    fn pristine(byte: u8) -> proto::HelloResponse {
        proto::HelloResponse {
            store: vec![byte; 16].into(),
            initialized: false,
            configured: vec![1, 2, 3],
            knows_members: false,
            your_store: Vec::new().into(),
            ..proto::HelloResponse::default()
        }
    }

    /// Returns the result of node 1 with disk 1 for the responses of nodes 2 and 3.
    fn found(two: Option<proto::HelloResponse>, three: Option<proto::HelloResponse>) -> DiscoveryResult {
        found_by(true, two, three)
    }

    fn found_by(
        may_vote: bool,
        two: Option<proto::HelloResponse>,
        three: Option<proto::HelloResponse>,
    ) -> DiscoveryResult {
        let configured = configured();
        let responses = [two.map(|two| (&configured[1], two)), three.map(|three| (&configured[2], three))];
        conclude((NodeId::new(1), store(1)), may_vote, &configured, &responses)
    }

    /// Returns the result for three empty nodes with these voters.
    fn new_cluster(voters: &[u64]) -> DiscoveryResult {
        let peer = |node: u64| MemberNode {
            address: format!("host{node}:1"),
            store: store(u8::try_from(node).expect("small")),
        };
        let all = BTreeMap::from([1, 2, 3].map(|node| (node, peer(node))));
        DiscoveryResult::Pristine(Membership::new(vec![voters.iter().copied().collect()], all).expect("valid"))
    }

    #[test]
    fn bootstrap_gives_no_vote_to_a_node_that_never_votes() {
        let learner = |byte| Some(proto::HelloResponse { never_votes: true, ..pristine(byte) });
        assert_eq!(found_by(true, learner(2), learner(3)), new_cluster(&[1]));
        assert_eq!(found_by(false, Some(pristine(2)), learner(3)), new_cluster(&[2]));
        assert_eq!(found_by(false, learner(2), learner(3)), DiscoveryResult::NoVoter);
    }

    #[test]
    fn bootstrap_requires_all_members_empty_and_agreeing() {
        assert_eq!(found(Some(pristine(2)), Some(pristine(3))), new_cluster(&[1, 2, 3]));
        assert_eq!(found(Some(pristine(2)), None), DiscoveryResult::Undecided);
        let voted = proto::HelloResponse { initialized: true, ..pristine(3) };
        assert_eq!(found(Some(pristine(2)), Some(voted)), DiscoveryResult::Undecided);
        let fewer = proto::HelloResponse { configured: vec![2, 3], ..pristine(3) };
        assert_eq!(found(Some(pristine(2)), Some(fewer)), DiscoveryResult::Undecided);
    }

    #[test]
    fn bootstrap_fails_if_a_peer_recorded_another_disk() {
        let knows = |byte| proto::HelloResponse {
            initialized: true,
            knows_members: true,
            your_store: vec![byte; 16].into(),
            ..pristine(3)
        };
        assert_eq!(found(None, Some(knows(9))), DiscoveryResult::Wiped);
        assert_eq!(found(Some(knows(1)), Some(knows(9))), DiscoveryResult::Wiped);
        assert_eq!(found(None, Some(knows(1))), DiscoveryResult::Awaited);
        let knows_it_is_gone = proto::HelloResponse { you_were_removed: true, knows_members: true, ..pristine(3) };
        assert_eq!(found(Some(knows(1)), Some(knows_it_is_gone)), DiscoveryResult::Removed);
        let knows_others = proto::HelloResponse { knows_members: true, ..pristine(3) };
        assert_eq!(found(None, Some(knows_others)), DiscoveryResult::Excluded);
    }
}
