//! Raises the feature level: what the log may contain while members run different versions.
//!
//! A learner that is switched off does not hold the level back. No majority needs it, and it serves no agents. If it
//! returns with an earlier version, it stops at the entry or snapshot with the new level, before it applies anything that
//! depends on it. Its data stays valid for the new version.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::future::join_all;
use muster_control::{Change, Control, FeatureLevel, NodeId};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;

use super::key_replacement::KeyReplacement;
use super::reconciler::hello;
use super::{FINISH, Membership};
use crate::proposer::{WritePriority, random_change_id};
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

/// Returns the level to which the cluster can be raised, if it is higher than the current one.
fn next(now: FeatureLevel, levels: &Levels) -> Option<FeatureLevel> {
    let shared = levels.values().map(|level| level.unwrap_or(now)).min();
    shared.filter(|shared| *shared > now)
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
    /// Raises the feature level if this node leads and every member supports a higher one, except for learners that are
    /// switched off.
    ///
    /// If the next level ends all tokens, followers check the members too: see [`KeyReplacement`].
    pub(super) async fn raise_level(&self, key_replacement: &KeyReplacement) {
        let now = self.applied_state.view().control.feature_level();
        let leads = self.monitor.leads();
        if now == FeatureLevel::NEWEST || !(leads || KeyReplacement::follows(now)) {
            self.outdated.note(Vec::new(), &self.applied_state.view().control);
            return;
        }
        fail::fail_point!("members::level", |_| ());
        let membership = self.raft.metrics().borrow_watched().membership_config.clone();
        let levels = membership.nodes().map(|(node, peer)| async move {
            let node = NodeId::new(*node);
            if node == self.monitor.me() {
                return (node, Some(FeatureLevel::NEWEST));
            }
            let response = hello(&self.peers.member(node, peer)).await;
            (node, response.map(|response| FeatureLevel::shared_with(response.feature_level)))
        });
        let mut levels: Levels = join_all(levels).await.into_iter().collect();
        let control = self.applied_state.view().control;
        let is_voter = |node: NodeId| membership.voter_ids().any(|voter| voter == node.get());
        levels.retain(|node, level| level.is_some() || is_voter(*node) || !is_switched_off(*node, &control));
        let next = next(now, &levels);
        if KeyReplacement::follows(now) {
            key_replacement.note_next_level(next);
        }
        let is_behind = |level: &Option<FeatureLevel>| leads && *level < Some(FeatureLevel::NEWEST);
        self.outdated.note(
            levels.iter().filter(|(_, level)| is_behind(level)).map(|(node, _)| *node).collect(),
            &self.applied_state.view().control,
        );
        let Some(level) = next.filter(|_| leads) else { return };

        // The lock excludes membership changes until the level is applied. A node that joins meanwhile might not
        // support it.
        let Ok(_lock) = self.change_lock.try_lock() else { return };
        let metrics = self.raft.metrics().borrow_watched().clone();
        if metrics.state != ServerState::Leader || metrics.membership_config != membership {
            return;
        }
        let raise = Bytes::from(Change::RaiseLevel(level).to_bytes());
        // If this proposal fails, the next check repeats it.
        _ = self.proposer.lead(random_change_id(), raise, WritePriority::Ordinary, Instant::now() + FINISH).await;
        tracing::info!(%level, "all members support a higher feature level, proposed it");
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

    #[test]
    fn feature_level_rises_only_if_all_members_support_it() {
        let (first, newest) = (FeatureLevel::FIRST, FeatureLevel::NEWEST);
        let next = |now, levels: [Option<FeatureLevel>; 3]| next(now, &(1..).map(NodeId::new).zip(levels).collect());
        assert_eq!(next(first, [Some(newest); 3]), Some(newest));
        assert_eq!(next(first, [Some(newest), Some(first), Some(newest)]), None);
        assert_eq!(next(first, [Some(newest), None, Some(newest)]), None);
        assert_eq!(next(newest, [Some(newest); 3]), None);
    }
}
