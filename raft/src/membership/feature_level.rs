//! Raises the feature level: what the log may contain while members run different versions.
//!
//! A learner that is switched off does not hold the level back. No majority needs it, and it serves no agents. If it
//! returns with an earlier version, it stops at the entry or snapshot with the new level, before it applies anything that
//! depends on it. Its data stays valid for the new version.
//!
//! Below [`FeatureLevel::OLDEST_LIVE`], the cluster serves nothing, so a majority of the voters is enough to raise it to
//! this level. Otherwise one dead voter would block the cluster, and nobody could remove that voter. A member that still
//! runs an older version stops like the learner above.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::future::join_all;
use muster_control::{Change, Control, FeatureLevel, NodeId};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;

use super::reconciler::hello;
use super::{FINISH, Membership};
use crate::proposer::{WritePriority, random_change_id};
use crate::state_machine::level_floor::{floor, is_live, own_level};
use crate::status::Member;

/// Feature level that each member supports. `None`: it did not respond.
type Levels = BTreeMap<NodeId, Option<FeatureLevel>>;

/// Members that support a lower level than this program, or did not respond. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Outdated(Arc<Mutex<Vec<NodeId>>>);

impl Outdated {
    /// Stores the outdated members, and logs them if they have changed.
    fn note(&self, now: Vec<NodeId>, control: &Control) {
        let mut before = self.0.lock().expect("no code panics while it holds this lock");
        if *before != now {
            if !now.is_empty() {
                let nodes = control.node_labels(&now);
                tracing::info!(nodes, "nodes are unreachable or outdated, feature level not raised");
            }
            *before = now;
        }
    }

    /// Marks the outdated members.
    pub(super) fn mark(&self, members: &mut [Member]) {
        let outdated = self.0.lock().expect("no code panics while it holds this lock");
        members.iter_mut().for_each(|member| member.is_outdated = outdated.contains(&member.node_id));
    }
}

/// Returns the level to which the cluster can be raised, if it is higher than the current one. There are two sets of voters
/// during joint consensus.
fn next(now: FeatureLevel, levels: &Levels, voter_sets: &[BTreeSet<u64>]) -> Option<FeatureLevel> {
    let floor = floor();
    let supports_floor = |voter: &&u64| levels.get(&NodeId::new(**voter)).is_some_and(|level| *level >= Some(floor));
    let has_majority = voter_sets.iter().all(|voters| voters.iter().filter(supports_floor).count() * 2 > voters.len());
    let shared = levels.values().map(|level| level.unwrap_or(now)).min()?;
    Some(shared.max(floor)).filter(|level| has_majority && *level > now)
}

/// Checks whether a learner that does not respond counts as switched off. One that restarts or is busy does not: it would
/// stop in the middle of an upgrade.
fn is_switched_off(learner: NodeId, control: &Control) -> bool {
    control.node(learner).is_none_or(|node| match node.lease_changed_at {
        Some(_) => node.is_switched_off(control.clock()),
        None => node.lease_until.is_none(), // the first levels do not record the time
    })
}

impl Membership {
    /// Raises the feature level if this node leads, and enough members support a higher one.
    pub(super) async fn raise_level(&self) {
        let mut control = self.applied_state.view().control;
        if control.feature_level() >= own_level() || !self.monitor.leads() {
            return self.outdated.note(Vec::new(), &control);
        }
        if !is_live(&control) {
            // A new leader may not have applied its log yet. Its cluster would then look older than it is, or new.
            let Some(view) = self.caught_up(Instant::now() + FINISH).await else { return };
            control = view.control;
        }
        let (now, is_below_floor) = (control.feature_level(), !is_live(&control));
        // A silent member of a new cluster is not about to be upgraded. At the floor, the cluster would count as one of
        // the previous release, and keep the defaults of that release.
        let is_new = is_below_floor && control.signing_key().is_none();
        drop(control); // it would keep the previous state in memory
        let membership = self.raft.metrics().borrow_watched().membership_config.clone();
        let levels = membership.nodes().map(|(node, peer)| async move {
            let node = NodeId::new(*node);
            if node == self.monitor.me() {
                return (node, Some(own_level()));
            }
            let response = hello(&self.peers.member(node, peer)).await;
            (node, response.map(|response| FeatureLevel::shared_with(response.feature_level)))
        });
        let mut levels: Levels = join_all(levels).await.into_iter().collect();
        let control = self.applied_state.view().control;
        let is_voter = |node: NodeId| membership.voter_ids().any(|voter| voter == node.get());
        let is_awaited = |node: NodeId| !is_new && (is_voter(node) || !is_switched_off(node, &control));
        levels.retain(|node, level| level.is_some() || is_awaited(*node));
        let outdated = levels.iter().filter(|(_, level)| **level < Some(FeatureLevel::NEWEST));
        self.outdated.note(outdated.map(|(node, _)| *node).collect(), &control);
        let Some(level) = next(now, &levels, membership.membership().get_joint_config()) else { return };

        // The lock excludes membership changes until the level is applied. A node that joins meanwhile might not
        // support it.
        let Ok(_lock) = self.change_lock.try_lock() else { return };
        let metrics = self.raft.metrics().borrow_watched().clone();
        if metrics.state != ServerState::Leader || metrics.membership_config != membership {
            return;
        }
        let raise = Bytes::from(Change::RaiseLevel(level).to_bytes());
        // Below the floor, no node can renew its lease, so a nearly full disk must not prevent the raise.
        let priority = if is_below_floor { WritePriority::Essential } else { WritePriority::Ordinary };
        // If this proposal fails, the next check repeats it.
        _ = self.proposer.lead(random_change_id(), raise, priority, Instant::now() + FINISH).await;
        tracing::info!(%level, "the members support a higher feature level, proposed it");
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{ChangeId, Entry, Generation, Millis, Node, RenewLease, ShortText, Timestamp};

    use super::*;

    #[test]
    fn learner_holds_the_level_until_it_is_switched_off() {
        let (mut control, learner) = (Control::at_first_level(), NodeId::new(4));
        let mut is_off_after = |millis: u64, change| {
            let (index, timestamp) = (control.index().next(), control.clock().plus(Millis::new(millis)));
            let change_id = ChangeId::new(u128::from(index.get()).to_le_bytes());
            control.apply(&Entry { index, timestamp, change_id, fingerprint: 0, change });
            is_switched_off(learner, &control)
        };
        let start = Timestamp::from_secs(1_700_000_000).as_millis();
        assert!(is_off_after(start, Change::RaiseLevel(FeatureLevel::NEWEST)), "it has never run");
        let renewal = RenewLease {
            node: learner,
            name: "four".parse().unwrap(),
            generation: Generation::new(1),
            lease: Millis::from_secs(10),
            address: ShortText::truncated("host"),
            version: ShortText::truncated("0.3.0"),
            system: None,
            responses: None,
            events: None,
        };
        assert!(!is_off_after(0, Change::RenewLease(renewal)));
        assert!(!is_off_after(10_000, Change::Tick), "it may be restarting");
        assert!(is_off_after(Node::START_TIMEOUT.get() + 1, Change::Tick));
    }

    const OLD: Option<FeatureLevel> = Some(FeatureLevel::V0_5);
    const FLOOR: Option<FeatureLevel> = Some(FeatureLevel::OLDEST_LIVE);
    const NEWEST: Option<FeatureLevel> = Some(FeatureLevel::NEWEST);

    /// Returns the next level of a cluster whose nodes, from id 1 on, support `levels`.
    fn next_of(now: FeatureLevel, levels: &[Option<FeatureLevel>], voter_sets: &[[u64; 3]]) -> Option<FeatureLevel> {
        let voter_sets = Vec::from_iter(voter_sets.iter().copied().map(BTreeSet::from));
        next(now, &(1..).map(NodeId::new).zip(levels.iter().copied()).collect(), &voter_sets)
    }

    #[test]
    fn level_rises_above_the_floor_only_with_all_members() {
        let next = |levels| next_of(FeatureLevel::OLDEST_LIVE, levels, &[[1, 2, 3]]);
        assert_eq!(next(&[NEWEST; 3]), NEWEST);
        assert_eq!(next(&[NEWEST, FLOOR, NEWEST]), None);
        assert_eq!(next(&[NEWEST, None, NEWEST]), None);
        assert_eq!(next(&[NEWEST, NEWEST, NEWEST, FLOOR]), None, "a learner counts too");
        assert_eq!(next_of(FeatureLevel::NEWEST, &[NEWEST; 3], &[[1, 2, 3]]), None);
    }

    #[test]
    fn level_rises_to_the_floor_with_a_majority_of_voters() {
        let next = |levels, voter_sets| next_of(FeatureLevel::V0_3, levels, voter_sets);
        assert_eq!(next(&[NEWEST; 3], &[[1, 2, 3]]), NEWEST);
        assert_eq!(next(&[NEWEST, NEWEST, None], &[[1, 2, 3]]), FLOOR);
        assert_eq!(next(&[NEWEST, FLOOR, OLD], &[[1, 2, 3]]), FLOOR);
        assert_eq!(next(&[NEWEST, OLD, OLD], &[[1, 2, 3]]), None);
        assert_eq!(next(&[NEWEST, OLD, None, NEWEST], &[[1, 2, 3]]), None, "a learner is no voter");
        assert_eq!(next(&[NEWEST, NEWEST, OLD, OLD], &[[1, 2, 3], [1, 3, 4]]), None, "both sets need a majority");
    }
}
