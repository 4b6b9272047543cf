//! Applies committed entries.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use muster_control::{Change, Control, Event, LogIndex, NodeId, ObjectChange, RemovedNode};
use openraft::OptionalSend;
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};

use super::applied_state::AppliedState;
use super::bad_entry::{self, unless_panicking};
use super::change_feed::EntryChanges;
use super::notices::Notice;
use super::snapshot_builder::SnapshotBuilder;
use super::snapshot_dir::SnapshotDir;
use super::snapshot_file::{Snapshot, SnapshotFile};
use super::snapshot_read::Restored;
use super::snapshot_schedule::{ReplayCost, cpu_time};
use crate::blocking::{SMALL_BYTES, run_blocking_if};
use crate::encoding::convert::{bytes_of, open_change};
use crate::error::{Fatal, LaterVersion};
use crate::fatal::FatalSignal;
use crate::types::{
    ApplyResponse, ChangeBody, Entry, LogId, Membership, Payload, SnapshotMeta, StoredMembership, TypeConfig,
};

/// Entries after which the view, notices and responses are published, even if more entries wait.
const BATCH_ENTRIES: usize = 256;

/// Number of agents from which another thread frees an import that has ended. A million would delay the next entries.
const LARGE_STAGING: usize = 20_000;

/// The state in memory. Only openraft's worker uses it. A batch of entries changes it in place, and is published as one
/// version.
pub(crate) struct StateMachine {
    control: Control,
    applied: Option<LogId>,
    membership: StoredMembership,
    snapshots: SnapshotDir,
    applied_state: Arc<AppliedState>,
    fatal: FatalSignal,
    /// Set when an entry has panicked. `control` may have a part of its effect, and is never published or saved again.
    is_half_applied: bool,
}

/// Applied entries whose results are not published yet.
#[derive(Default)]
struct Batch {
    entries: usize,
    /// Whether an entry may have changed much of the state.
    is_large: bool,
    cost: ReplayCost,
    notices: Vec<Notice>,
    changes: Vec<EntryChanges>,
    responses: Vec<(ApplyResponder<TypeConfig>, ApplyResponse)>,
}

impl Batch {
    /// Adds what an entry caused. `control` is the state after it.
    fn add(&mut self, index: LogIndex, control: &Control, events: Vec<Event>, objects: Vec<ObjectChange>) {
        if !events.is_empty() {
            self.notices.push(Notice::Applied { index, events: events.into() });
        }
        if !objects.is_empty() {
            self.changes.push(EntryChanges { index, at: control.clock(), objects: objects.into() });
        }
    }
}

impl StateMachine {
    /// Starts with the newest valid snapshot, if one exists.
    pub(crate) fn open(
        snapshots: SnapshotDir,
        newest: Option<Restored>,
        applied_state: Arc<AppliedState>,
        fatal: FatalSignal,
    ) -> Self {
        let Restored { last, membership, control } = newest.unwrap_or_default();
        applied_state.replace(last.as_ref(), &control);
        Self { control, applied: last, membership, snapshots, applied_state, fatal, is_half_applied: false }
    }

    /// Applies one entry, or stops the node.
    fn apply_or_stop(&mut self, entry: &Entry, batch: &mut Batch) -> io::Result<ApplyResponse> {
        if self.is_half_applied {
            return Err(io::Error::other("an earlier entry was not applied completely"));
        }
        let Some(applied) = unless_panicking(|| self.apply_entry(entry, batch)) else {
            self.is_half_applied = true;
            return Err(io::Error::other(self.fatal.raise(bad_entry::failure(entry))));
        };
        applied.inspect_err(|error| _ = self.fatal.raise(Fatal::Data(error.to_string())))
    }

    /// Applies one entry and adds its results to the batch.
    fn apply_entry(&mut self, entry: &Entry, batch: &mut Batch) -> io::Result<ApplyResponse> {
        batch.entries += 1;
        batch.cost.add_entry(bytes_of(entry) as u64);
        let response = match &entry.payload {
            Payload::Blank => ApplyResponse(None),
            Payload::Membership(membership) => {
                self.retire_nodes(entry.log_id.index, membership, batch);
                self.record_promotions(entry.log_id.index, membership, batch);
                self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                ApplyResponse(None)
            }
            Payload::Normal(body) => {
                let is_large = body.0.len() > SMALL_BYTES;
                let entry = run_blocking_if(is_large, || decode(entry.log_id.index, body))?;
                let is_long = is_large || !self.control.is_quick(&entry);
                batch.is_large |= is_long;
                run_blocking_if(is_long, || self.apply_change(entry, batch))
            }
        };
        self.applied = Some(entry.log_id);
        Ok(response)
    }

    /// Marks members that the next membership does not contain as former nodes, from this entry on.
    fn retire_nodes(&mut self, index: u64, next: &Membership, batch: &mut Batch) {
        let members = self.membership.membership().nodes();
        let gone = members.filter(|(node, _)| next.get_node(node).is_none());
        let gone: Vec<_> = gone
            .map(|(node, peer)| RemovedNode { id: NodeId::new(*node), disk: Some(*peer.store.as_bytes()) })
            .collect();
        if gone.is_empty() {
            return;
        }
        let (index, before) = (LogIndex::new(index), self.control.clone());
        batch.is_large = true;
        run_blocking_if(true, || {
            let events = self.control.retire_nodes(index, gone);
            batch.add(index, &self.control, events, self.control.diff_since(&before));
        });
    }

    /// Records the learners that the next membership makes voters. For a joint consensus, this is its first entry: any
    /// later leader finishes the change.
    fn record_promotions(&mut self, index: u64, next: &Membership, batch: &mut Batch) {
        let promoted =
            self.membership.membership().non_write_voter_ids().filter(|node| next.voter_ids().any(|it| it == *node));
        let (index, before) = (LogIndex::new(index), self.control.clone());
        self.control.record_promotions(index, promoted.map(NodeId::new));
        batch.add(index, &self.control, Vec::new(), self.control.diff_since(&before));
    }

    fn apply_change(&mut self, entry: muster_control::Entry, batch: &mut Batch) -> ApplyResponse {
        let start = cpu_time();
        let staged = self.control.staged_agents();
        let (applied, diff) = bad_entry::apply_to(&mut self.control, &entry);
        // Parts of an import count only by their bytes. Each snapshot writes all parts again, and slows the import.
        let elapsed =
            if self.control.staged_agents() > staged { Duration::ZERO } else { cpu_time().saturating_sub(start) };
        batch.cost.add_change(&applied.outcome, &diff, elapsed);
        batch.add(entry.index, &self.control, applied.events, diff.objects);
        ApplyResponse(Some((applied.index, applied.outcome)))
    }

    /// Publishes the batch: first the view, then the notices, then the responses. A proposer with a response therefore
    /// finds its change in the view. The change feed comes last, so it delays nobody.
    async fn show(&mut self, batch: Batch) {
        if batch.entries == 0 {
            return;
        }
        self.applied_state.counters().entries_applied.add(batch.entries as u64);
        let previous = self.applied_state.publish(self.applied.as_ref(), &self.control, &batch.notices);
        // The last proposer that received a response runs on this thread, so let it run first. After a full batch, let
        // all other tasks run. A follower with a few entries does not wait for them.
        let yields = !batch.responses.is_empty() || batch.entries >= BATCH_ENTRIES;
        for (responder, response) in batch.responses {
            responder.send(response);
        }
        self.applied_state.schedule.count(batch.cost);
        if yields {
            tokio::task::yield_now().await;
        }
        run_blocking_if(batch.is_large, || {
            self.applied_state.record(self.applied.as_ref(), batch.changes);
            if previous.control.staged_agents() >= self.control.staged_agents() + LARGE_STAGING {
                tokio::task::spawn_blocking(move || drop(previous));
            } else {
                drop(previous);
            }
        });
    }
}

/// # Errors
/// If the change cannot be decoded. The node must then stop, because skipping the change would make the replicas differ.
pub(crate) fn decode(index: u64, body: &ChangeBody) -> io::Result<muster_control::Entry> {
    let undecodable = |why: String| LaterVersion { what: format!("log entry {index}"), why };
    let (timestamp, change_id, bytes) = open_change(body).map_err(|error| undecodable(error.to_string()))?;
    let change = Change::from_bytes(&bytes).map_err(|error| undecodable(error.to_string()))?;
    let plain = Change::bytes_without_author(&bytes).map_err(|error| undecodable(error.to_string()))?;
    let fingerprint = crc32c::crc32c(plain);
    Ok(muster_control::Entry { index: LogIndex::new(index), timestamp, change_id, fingerprint, change })
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut batch = Batch::default();
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let response = self.apply_or_stop(&entry, &mut batch)?;
            if let Some(responder) = responder {
                batch.responses.push((responder, response));
            }
            if batch.entries >= BATCH_ENTRIES {
                self.show(batch).await;
                batch = Batch::default();
            }
        }
        self.show(batch).await;
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        // State, log id and membership are copied together between two entries. The file can never contain anything
        // newer than its log id.
        SnapshotBuilder::new(
            (!self.is_half_applied).then(|| self.control.clone()),
            self.applied,
            self.membership.clone(),
            self.snapshots.clone(),
            Arc::clone(&self.applied_state),
        )
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
        let restored = snapshot.restored().await?;
        if restored.last != meta.last_log_id {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the snapshot has another log id than expected"));
        }
        self.snapshots.keep(snapshot, restored.last).await?;
        // Freeing a large state takes long.
        let previous = (std::mem::replace(&mut self.control, restored.control.clone()), self.applied_state.view());
        self.applied = restored.last;
        self.membership = restored.membership.clone();
        self.applied_state.schedule.reset();
        self.applied_state.replace(self.applied.as_ref(), &self.control);
        tokio::task::spawn_blocking(move || drop(previous));
        self.applied_state.counters().snapshots_installed.increment();
        tracing::info!(log_index = meta.last_log_id.map(|id| id.index), "snapshot installed");
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.snapshots.newest().await
    }
}
