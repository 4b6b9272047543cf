//! Checks the guarantees: the properties of the Raft paper (figure 3), acknowledged changes and reads, and the rules of
//! sessions and deliveries.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::AddAssign;
use std::sync::{Mutex, MutexGuard};

use muster_control::{AgentId, Change, CommandId, Control, Epoch, GroupName, LogIndex, NodeId, Stage};

use super::disk::Disk;
use super::node::NODES;
use crate::encoding::convert::{body_of, open_change};
use crate::state_machine::state_hash::state_hash;
use crate::state_machine::view::View;
use crate::types::{Entry, LogId, Payload, Vote, term_of};

/// States are compared after every eighth entry, because this costs more than all other checks.
pub(super) const HASHED: u64 = 8;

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
    }
}

impl Summary {
    /// Checks whether every kind of operation and fault occurred.
    pub(super) fn is_telling(self) -> bool {
        let Self { entries, acknowledged, reads, follower_reads, terms, restarts, .. } = self;
        let Self { snapshots_installed, deliveries_ended, late_ends, .. } = self;
        let operations = [entries, acknowledged, reads, follower_reads];
        let others = [terms, restarts, snapshots_installed, deliveries_ended, late_ends];
        operations.into_iter().chain(others).all(|count| count > 0)
    }
}

/// The checker. It receives all actions of nodes and clients, and stores the first violation.
#[derive(Default)]
pub(super) struct Judge(Mutex<Case>);

#[derive(Default)]
struct Case {
    broken: Option<String>,
    disks: Vec<Disk>,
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
    at_rest: bool,
    has_served_since: bool,
    summary: Summary,
}

impl Judge {
    fn case(&self) -> MutexGuard<'_, Case> {
        self.0.lock().expect("no code panics while it holds this lock")
    }

    /// Sets the disks. An entry may be committed only if a majority of them contains it.
    pub(super) fn watch(&self, disks: impl Iterator<Item = Disk>) {
        self.case().disks = disks.collect();
    }

    /// # Errors
    /// The first violation.
    pub(super) fn verdict(&self) -> Result<(), String> {
        self.case().broken.clone().map_or(Ok(()), Err)
    }

    /// Marks the end of all faults. Clients then stop sending changes.
    pub(super) fn rest(&self) {
        self.case().at_rest = true;
    }

    pub(super) fn is_at_rest(&self) -> bool {
        self.case().at_rest
    }

    /// Checks whether a change was acknowledged after the end of the faults.
    pub(super) fn has_served_since(&self) -> bool {
        self.case().has_served_since
    }

    /// Checks whether all nodes have applied all committed entries.
    pub(super) fn agree(&self) -> bool {
        let case = self.case();
        let last = case.committed.last_key_value().map(|(index, _)| *index);
        case.has_served_since && NODES.iter().all(|node| case.views.get(node).map(|view| view.index.get()) == last)
    }

    /// Returns the counts after all nodes agree.
    ///
    /// # Errors
    /// If the states differ, or if an acknowledged group is missing.
    pub(super) fn last_verdict(&self) -> Result<Summary, String> {
        let mut case = self.case();
        for (node, view) in case.views.clone() {
            case.state_is(node, view.index.get(), &view.control);
        }
        if let Some(broken) = case.broken.clone() {
            return Err(broken);
        }
        for (node, view) in &case.views {
            if let Some(lost) = case.groups.iter().find(|group| view.control.group(group).is_none()) {
                return Err(format!("{lost} was acknowledged, but node {node} does not have it"));
            }
        }
        case.summary.terms = case.leaders.len() as u64;
        case.summary.deliveries_ended = case.ends.len() as u64;
        Ok(case.summary)
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.case().acknowledged
    }

    /// Records that a change was acknowledged to a client.
    pub(super) fn client_heard(&self, index: LogIndex, group: Option<GroupName>) {
        let mut case = self.case();
        case.acknowledged = case.acknowledged.max(index.get());
        case.summary.acknowledged += 1;
        case.has_served_since |= case.at_rest;
        case.groups.extend(group);
    }

    /// Records that a client read the state of `index`. `acknowledged` is the highest acknowledged log index before the
    /// read.
    pub(super) fn client_read(&self, acknowledged: u64, index: u64) {
        let mut case = self.case();
        case.summary.reads += 1;
        case.must(index >= acknowledged, || format!("{acknowledged} was acknowledged, then {index} was read"));
    }

    /// Like [`Judge::client_read`], for a read at a follower.
    pub(super) fn client_read_at_follower(&self, acknowledged: u64, index: u64) {
        self.case().summary.follower_reads += 1;
        self.client_read(acknowledged, index);
    }

    /// Records that a node reported this vote as synced.
    pub(super) fn node_voted(&self, node: u64, vote: Vote) {
        let mut case = self.case();
        case.votes.insert(node, vote);
        if vote.committed {
            let (term, leader) = (vote.leader_id.term, vote.leader_id.voted_for);
            let first = *case.leaders.entry(term).or_insert(leader);
            case.must(first == leader, || format!("nodes {first} and {leader} lead in term {term}"));
        }
    }

    /// Records that a node restarted and found this vote on its disk.
    pub(super) fn node_remembers(&self, node: u64, found: Option<Vote>) {
        let mut case = self.case();
        let Some(recorded) = case.votes.get(&node).copied() else { return };
        case.summary.restarts += 1;
        // A vote that was being written during the crash may be on the disk.
        let is_there = found.is_some_and(|found| {
            let (found, recorded) = (found.leader_id, recorded.leader_id);
            found.term > recorded.term || found == recorded
        });
        case.must(is_there, || format!("node {node} lost its vote {recorded}, and found {found:?}"));
    }

    /// Records that openraft ended on a node that did not crash.
    pub(super) fn node_failed(&self, node: u64) {
        self.case().must(false, || format!("openraft ended on node {node}"));
    }

    /// Log matching: entries with the same log index and term are equal, and so are all entries before them.
    pub(super) fn entry_follows(&self, previous: Option<LogId>, entry: &Entry) {
        let (term, index) = (term_of(&entry.log_id), entry.log_id.index);
        let now = (previous, crc32c::crc32c(&body_of(entry)));
        let mut case = self.case();
        let first = *case.entries.entry((term, index)).or_insert(now);
        case.must(first == now, || format!("there are two entries {}: {first:?}, {now:?}", entry.log_id));
    }

    /// Records that a node started from its newest snapshot.
    pub(super) fn node_starts_from(&self, node: u64, view: &View) {
        let mut case = self.case();
        case.views.insert(node, view.clone());
        if view.index.get() > 0 {
            case.state_is(node, view.index.get(), &view.control);
        }
    }

    /// Records that a node installed a snapshot of another node.
    pub(super) fn node_installed(&self, node: u64, view: &View) {
        let mut case = self.case();
        case.summary.snapshots_installed += 1;
        case.views.insert(node, view.clone());
        case.state_is(node, view.index.get(), &view.control);
    }

    /// Records that a node applied an entry, which is therefore committed.
    pub(super) fn node_applied(&self, node: u64, entry: &Entry, before: &Control, view: &View) {
        let after = &*view.control;
        let mut case = self.case();
        case.summary.entries += 1;
        let index = entry.log_id.index;
        case.views.insert(node, view.clone());
        case.is_committed(entry.log_id);
        if index.is_multiple_of(HASHED) {
            case.state_is(node, index, after);
        }
        case.sessions_are_sound(after);
        case.ended_deliveries_stay(after);
        if let Payload::Normal(body) = &entry.payload {
            let change = open_change(body).ok().and_then(|(_, _, bytes)| Change::from_bytes(&bytes).ok());
            let change = change.expect("the change was sealed by this test");
            case.old_epochs_count_for_nothing(&change, before, after);
        }
    }
}

impl Case {
    /// Stores a violation if it is the first one.
    fn must(&mut self, holds: bool, broken: impl FnOnce() -> String) {
        if !holds && self.broken.is_none() {
            self.broken = Some(broken());
        }
    }

    /// Leader completeness: a committed entry never changes, and a majority of the disks contained it when it was
    /// committed.
    fn is_committed(&mut self, id: LogId) {
        if let Some(first) = self.committed.get(&id.index).copied() {
            return self.must(first == id, || format!("{first} was committed, and so is {id}"));
        }
        self.committed.insert(id.index, id);
        let disks = self.disks.iter().filter(|disk| disk.content().has(id)).count();
        self.must(disks * 2 > NODES.len(), || format!("{id} is committed, but only on the disks of {disks} nodes"));
    }

    /// State machine safety: nodes with the same log index have the same state.
    fn state_is(&mut self, node: u64, index: u64, control: &Control) {
        let now = state_hash(control);
        let first = *self.states.entry(index).or_insert(now);
        self.must(first == now, || format!("node {node} and another one have different states at {index}"));
    }

    /// An epoch belongs to one session on one node.
    fn sessions_are_sound(&mut self, control: &Control) {
        for agent in control.agents().iter() {
            let Some(session) = &agent.session else { continue };
            let owner = *self.owners.entry((agent.id, session.epoch)).or_insert(session.node);
            let is_sound = owner == session.node && session.epoch == agent.epoch;
            self.must(is_sound, || format!("agent {} has {session:?}, epoch {:?}", agent.id, agent.epoch));
        }
    }

    fn ended_deliveries_stay(&mut self, control: &Control) {
        for command in control.commands() {
            for (agent, delivery) in command.deliveries.iter().filter(|(_, delivery)| delivery.stage.is_final()) {
                let first = *self.ends.entry((command.head.id, *agent)).or_insert(delivery.stage);
                let stays = first == delivery.stage;
                self.must(stays, || format!("a delivery to {agent} ended {first:?}, then {:?}", delivery.stage));
            }
        }
    }

    /// A node without the session cannot end it. Only an expired lease can end it at the same time.
    fn old_epochs_count_for_nothing(&mut self, change: &Change, before: &Control, after: &Control) {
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
            let goes_on = agent(after).is_some_and(|agent| agent.holds(held.epoch));
            let is_sound = goes_on || lease.is_none_or(|until| until <= after.clock());
            self.must(is_sound, || format!("agent {} lost its session by an old epoch: {close:?}", close.agent));
        }
    }
}

impl fmt::Debug for Judge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let case = self.case();
        let last = case.committed.last_key_value();
        f.debug_struct("Judge")
            .field("applied", &case.views.iter().map(|(node, view)| (node, view.index)).collect::<Vec<_>>())
            .field("committed", &last)
            .field("has_served_since", &case.has_served_since)
            .field("summary", &case.summary)
            .finish_non_exhaustive()
    }
}
