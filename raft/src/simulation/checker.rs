//! Checks the guarantees: the properties of the Raft paper (figure 3), acknowledged changes and reads, and the rules of
//! sessions and deliveries.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::AddAssign;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use muster_control::{AgentId, Change, CommandId, Control, Epoch, FeatureLevel, GroupName, LogIndex, NodeId, Stage};

use super::clocks::{SKEW, true_time};
use super::disk::Disk;
use super::node::NODES;
use crate::encoding::convert::{body_of, open_change};
use crate::state_machine::state_hash::state_hash;
use crate::state_machine::view::View;
use crate::types::{Entry, LogId, Payload, Vote, term_of};

/// States are compared after every eighth entry, because this costs more than all other checks.
pub(super) const HASHED: u64 = 8;

/// Difference between the times that two simulated hosts see in one step.
const CLOCK_TOLERANCE: Duration = Duration::from_millis(10);

/// Longest time that the cluster clock can lose: that of all faults and of the recovery.
const MAX_LAG: Duration = super::FAULT_DURATION.saturating_add(super::RECOVERY);

/// Counts of tested operations and faults.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Summary {
    entries: u64,
    acknowledged: u64,
    reads: u64,
    /// Reads at followers. They are counted in `reads` too.
    follower_reads: u64,
    terms: u64,
    restarts: u64,
    snapshots_installed: u64,
    deliveries_ended: u64,
    /// Session ends that were reported with an old epoch.
    late_ends: u64,
    /// Entries that were applied with the rules of the newest feature level. They are counted in `entries` too.
    newest_entries: u64,
    /// Entries that raised the feature level of a cluster with agents.
    upgrades: u64,
    /// Cuts of one link, of one direction of a link, and of all links of a node.
    pub(super) partitions: [u64; 3],
}

impl AddAssign for Summary {
    fn add_assign(&mut self, other: Self) {
        self.entries += other.entries;
        self.acknowledged += other.acknowledged;
        self.reads += other.reads;
        self.follower_reads += other.follower_reads;
        self.terms += other.terms;
        self.restarts += other.restarts;
        self.snapshots_installed += other.snapshots_installed;
        self.deliveries_ended += other.deliveries_ended;
        self.late_ends += other.late_ends;
        self.newest_entries += other.newest_entries;
        self.upgrades += other.upgrades;
        self.partitions.iter_mut().zip(other.partitions).for_each(|(sum, count)| *sum += count);
    }
}

impl Summary {
    /// Checks whether every kind of operation and fault occurred.
    pub(super) fn is_complete(self) -> bool {
        let Self { entries, acknowledged, reads, follower_reads, terms, restarts, .. } = self;
        let Self { snapshots_installed, deliveries_ended, late_ends, newest_entries, upgrades, .. } = self;
        let operations = [entries, acknowledged, reads, follower_reads, newest_entries, upgrades];
        let others = [terms, restarts, snapshots_installed, deliveries_ended, late_ends];
        operations.into_iter().chain(others).chain(self.partitions).all(|count| count > 0)
    }
}

/// The checker. It receives all actions of nodes and clients, and stores the first violation.
#[derive(Default)]
pub(super) struct Checker(Mutex<History>);

#[derive(Default)]
struct History {
    violation: Option<String>,
    disks: Vec<Disk>,
    learner: Option<u64>,
    /// Leader of each term.
    leaders: BTreeMap<u64, u64>,
    /// Last vote that each node reported as synced.
    votes: BTreeMap<u64, Vote>,
    /// Entries by term and log index: the previous log id, and a checksum.
    entries: BTreeMap<(u64, u64), (Option<LogId>, u32)>,
    committed: BTreeMap<u64, LogId>,
    states: BTreeMap<u64, [u8; 32]>,
    /// Newest view of each node.
    views: BTreeMap<u64, View>,
    owners: BTreeMap<(AgentId, Epoch), NodeId>,
    ends: BTreeMap<(CommandId, AgentId), Stage>,
    /// Highest log index that was acknowledged to a client.
    acknowledged: u64,
    /// Groups whose creation was acknowledged.
    groups: BTreeSet<GroupName>,
    faults_ended: bool,
    has_served_since: bool,
    summary: Summary,
}

impl Checker {
    fn history(&self) -> MutexGuard<'_, History> {
        self.0.lock().expect("no code panics while it holds this lock")
    }

    /// Sets the disks of the voters, and the learner. An entry may be committed only if a majority of these disks contains
    /// it.
    pub(super) fn watch(&self, disks: impl Iterator<Item = Disk>, learner: Option<u64>) {
        let mut history = self.history();
        (history.disks, history.learner) = (disks.collect(), learner);
    }

    /// # Errors
    /// The first violation.
    pub(super) fn result(&self) -> Result<(), String> {
        self.history().violation.clone().map_or(Ok(()), Err)
    }

    /// Marks the end of all faults. Clients then stop sending changes.
    pub(super) fn end_faults(&self) {
        self.history().faults_ended = true;
    }

    pub(super) fn have_faults_ended(&self) -> bool {
        self.history().faults_ended
    }

    /// Checks whether a change was acknowledged after the end of the faults.
    pub(super) fn has_served_since(&self) -> bool {
        self.history().has_served_since
    }

    /// Checks whether all nodes have applied all committed entries.
    pub(super) fn agree(&self) -> bool {
        let history = self.history();
        let last = history.committed.last_key_value().map(|(index, _)| *index);
        history.has_served_since
            && NODES
                .iter()
                .chain(&history.learner)
                .all(|node| history.views.get(node).map(|view| view.index.get()) == last)
    }

    /// Returns the counts after all nodes agree.
    ///
    /// # Errors
    /// If the states differ, or if an acknowledged group is missing.
    pub(super) fn final_result(&self) -> Result<Summary, String> {
        let mut history = self.history();
        for (node, view) in history.views.clone() {
            history.state_is(node, view.index.get(), &view.control);
        }
        if let Some(violation) = history.violation.clone() {
            return Err(violation);
        }
        for (node, view) in &history.views {
            if let Some(lost) = history.groups.iter().find(|group| view.control.group(group).is_none()) {
                return Err(format!("{lost} was acknowledged, but node {node} does not have it"));
            }
        }
        history.summary.terms = history.leaders.len() as u64;
        history.summary.deliveries_ended = history.ends.len() as u64;
        Ok(history.summary)
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.history().acknowledged
    }

    /// Records that a change was acknowledged to a client.
    pub(super) fn client_acknowledged(&self, index: LogIndex, group: Option<GroupName>) {
        let mut history = self.history();
        history.acknowledged = history.acknowledged.max(index.get());
        history.summary.acknowledged += 1;
        history.has_served_since |= history.faults_ended;
        history.groups.extend(group);
    }

    /// Records that a client read the state of `index`. `acknowledged` is the highest acknowledged log index before the
    /// read.
    pub(super) fn client_read(&self, acknowledged: u64, index: u64) {
        let mut history = self.history();
        history.summary.reads += 1;
        history.require(index >= acknowledged, || format!("{acknowledged} was acknowledged, then {index} was read"));
    }

    /// Like [`Checker::client_read`], for a read at a follower.
    pub(super) fn client_read_at_follower(&self, acknowledged: u64, index: u64) {
        self.history().summary.follower_reads += 1;
        self.client_read(acknowledged, index);
    }

    /// Records that a node reported this vote as synced.
    pub(super) fn node_voted(&self, node: u64, vote: Vote) {
        let mut history = self.history();
        history.votes.insert(node, vote);
        // Term 0 has no election.
        let is_for_learner = vote.leader_id.term > 0 && history.learner == Some(vote.leader_id.voted_for);
        history.require(!is_for_learner, || format!("node {node} voted for the learner: {vote}"));
        if vote.committed {
            let (term, leader) = (vote.leader_id.term, vote.leader_id.voted_for);
            let first = *history.leaders.entry(term).or_insert(leader);
            history.require(first == leader, || format!("nodes {first} and {leader} lead in term {term}"));
        }
    }

    /// Records that a node restarted and found this vote on its disk.
    pub(super) fn node_restarted(&self, node: u64, found: Option<Vote>) {
        let mut history = self.history();
        let Some(recorded) = history.votes.get(&node).copied() else { return };
        history.summary.restarts += 1;
        // A vote that was being written during the crash may be on the disk.
        let is_stored = found.is_some_and(|found| {
            let (found, recorded) = (found.leader_id, recorded.leader_id);
            found.term > recorded.term || found == recorded
        });
        history.require(is_stored, || format!("node {node} lost its vote {recorded}, and found {found:?}"));
    }

    /// Records that openraft ended on a node that did not crash.
    pub(super) fn node_failed(&self, node: u64) {
        self.history().require(false, || format!("openraft ended on node {node}"));
    }

    /// Log matching: entries with the same log index and term are equal, and so are all entries before them.
    pub(super) fn entry_follows(&self, previous: Option<LogId>, entry: &Entry) {
        let (term, index) = (term_of(&entry.log_id), entry.log_id.index);
        let now = (previous, crc32c::crc32c(&body_of(entry)));
        let mut history = self.history();
        let first = *history.entries.entry((term, index)).or_insert(now);
        history.require(first == now, || format!("there are two entries {}: {first:?}, {now:?}", entry.log_id));
    }

    /// Records that a node started from its newest snapshot.
    pub(super) fn node_starts_from(&self, node: u64, view: &View) {
        let mut history = self.history();
        history.views.insert(node, view.clone());
        if view.index.get() > 0 {
            history.state_is(node, view.index.get(), &view.control);
        }
    }

    /// Records that a node installed a snapshot of another node.
    pub(super) fn node_installed(&self, node: u64, view: &View) {
        let mut history = self.history();
        history.summary.snapshots_installed += 1;
        history.views.insert(node, view.clone());
        history.state_is(node, view.index.get(), &view.control);
    }

    /// Records that a node applied an entry, which is therefore committed.
    pub(super) fn node_applied(&self, node: u64, entry: &Entry, before: &Control, view: &View) {
        let after = &*view.control;
        let mut history = self.history();
        history.summary.entries += 1;
        history.summary.newest_entries += u64::from(before.feature_level() == FeatureLevel::NEWEST);
        history.summary.upgrades +=
            u64::from(before.feature_level() < after.feature_level() && !before.agents().is_empty());
        let index = entry.log_id.index;
        history.views.insert(node, view.clone());
        if matches!(entry.payload, Payload::Normal(_)) && !history.committed.contains_key(&index) {
            history.clock_is_true(after);
        }
        history.is_committed(entry.log_id);
        if index.is_multiple_of(HASHED) {
            history.state_is(node, index, after);
        }
        history.sessions_are_sound(after);
        history.ended_deliveries_stay(after);
        if let Payload::Normal(body) = &entry.payload {
            let change = open_change(body).ok().and_then(|(_, _, bytes)| Change::from_bytes(&bytes).ok());
            let change = change.expect("the change was sealed by this test");
            history.stale_epochs_have_no_effect(&change, before, after);
        }
    }
}

impl History {
    /// Stores a violation if it is the first one.
    fn require(&mut self, holds: bool, violation: impl FnOnce() -> String) {
        if !holds && self.violation.is_none() {
            self.violation = Some(violation());
        }
    }

    /// Leader completeness: a committed entry never changes, and a majority of the disks contained it when it was
    /// committed.
    fn is_committed(&mut self, id: LogId) {
        if let Some(first) = self.committed.get(&id.index).copied() {
            return self.require(first == id, || format!("{first} was committed, and so is {id}"));
        }
        self.committed.insert(id.index, id);
        let disks = self.disks.iter().filter(|disk| disk.content().has(id)).count();
        self.require(disks * 2 > NODES.len(), || format!("{id} is committed, but only on the disks of {disks} nodes"));
    }

    /// State machine safety: nodes with the same log index have the same state.
    fn state_is(&mut self, node: u64, index: u64, control: &Control) {
        let now = state_hash(control);
        let first = *self.states.entry(index).or_insert(now);
        self.require(first == now, || format!("node {node} and another one have different states at {index}"));
    }

    /// The cluster clock is never ahead of all correct clocks. It can lose the time without a leader, while the clocks of
    /// the remaining voters disagree.
    fn clock_is_true(&mut self, control: &Control) {
        let (time, truth) = (Duration::from_millis(control.clock().as_millis()), true_time());
        let is_true = time <= truth + SKEW + CLOCK_TOLERANCE && time + MAX_LAG >= truth;
        self.require(is_true, || format!("the cluster clock shows {time:?}, but the true time is {truth:?}"));
    }

    /// An epoch belongs to one session on one node.
    fn sessions_are_sound(&mut self, control: &Control) {
        for agent in control.agents().iter() {
            let Some(session) = &agent.session else { continue };
            let owner = *self.owners.entry((agent.id, session.epoch)).or_insert(session.node);
            let is_sound = owner == session.node && session.epoch == agent.epoch;
            self.require(is_sound, || format!("agent {} has {session:?}, epoch {:?}", agent.id, agent.epoch));
        }
    }

    fn ended_deliveries_stay(&mut self, control: &Control) {
        for command in control.commands() {
            for (agent, delivery) in command.deliveries.iter().filter(|(_, delivery)| delivery.stage.is_final()) {
                let first = *self.ends.entry((command.head.id, *agent)).or_insert(delivery.stage);
                let stays = first == delivery.stage;
                self.require(stays, || format!("a delivery to {agent} ended {first:?}, then {:?}", delivery.stage));
            }
        }
    }

    /// A node without the session cannot end it. Only an expired lease can end it at the same time.
    fn stale_epochs_have_no_effect(&mut self, change: &Change, before: &Control, after: &Control) {
        let Change::CloseSessions(ends) = change else { return };
        for close in &ends.closes {
            let agent = |control: &Control| control.agents().get(close.agent).cloned();
            let Some(held) =
                agent(before).filter(|agent| !agent.holds(close.epoch)).and_then(|agent| agent.session.clone())
            else {
                continue;
            };
            self.summary.late_ends += 1;
            let lease = after.node(held.node).and_then(|node| node.lease_until);
            let continues = agent(after).is_some_and(|agent| agent.holds(held.epoch));
            let is_sound = continues || lease.is_none_or(|until| until <= after.clock());
            self.require(is_sound, || format!("agent {} lost its session by an old epoch: {close:?}", close.agent));
        }
    }
}

impl fmt::Debug for Checker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let history = self.history();
        let last = history.committed.last_key_value();
        f.debug_struct("Checker")
            .field("applied", &history.views.iter().map(|(node, view)| (node, view.index)).collect::<Vec<_>>())
            .field("committed", &last)
            .field("has_served_since", &history.has_served_since)
            .field("summary", &history.summary)
            .finish_non_exhaustive()
    }
}
