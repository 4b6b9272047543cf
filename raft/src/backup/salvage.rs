//! Recovers the state from the disk of one node, for clusters that have lost their majority or cannot apply an entry.

use std::io;
use std::path::Path;
use std::sync::Arc;

use futures_util::TryStreamExt;
use muster_control::{Change, Control, Entry, LogIndex, TimedPart};
use openraft::RaftLogReader;
use openraft::storage::RaftStateMachine;

use super::SavedState;
use crate::error::{Fatal, StartError};
use crate::fatal::FatalSignal;
use crate::state_machine::bad_entry::{apply_to, unless_panicking};
use crate::state_machine::{AppliedState, FeedLimits, SnapshotDir, StateMachine, decode};
use crate::store::disk_space::DiskSpace;
use crate::store::{Database, LogStore, cluster_on};
use crate::types::Payload;

/// Smallest limits, because the recovered state has no subscribers.
const BACKLOG: FeedLimits = FeedLimits { notices: 1, changed_objects: 1 };

/// Result of [`SavedState::salvage`].
#[derive(Debug)]
pub struct Salvaged {
    /// The recovered state.
    pub saved: SavedState,
    /// Parts that the state lacks, because their timers would stop a new cluster too.
    pub left_out: Vec<TimedPart>,
    /// Whether a timer fails that cannot be left out. A restore may still end it, as it ends all leases and sessions.
    pub has_failing_timer: bool,
}

impl SavedState {
    /// Reads the data directory of a stopped node: its newest snapshot and the log after it, up to the end or
    /// `before` an entry.
    ///
    /// The result lacks acknowledged changes that never reached this node. It may contain changes at the end of the log
    /// that were never acknowledged. Their outcome was unknown until now.
    ///
    /// # Errors
    /// If the directory has no data, is in use by another process, or is damaged. Also if an entry cannot be applied,
    /// or `before` is not in the log after the snapshot.
    pub async fn salvage(data_dir: &Path, before: Option<LogIndex>) -> Result<Salvaged, StartError> {
        let disk = |source| StartError::Disk { context: format!("read {}", data_dir.display()), source };
        // Opening the database would create a missing one.
        std::fs::read_dir(data_dir.join("log")).map_err(disk)?;
        let database = Database::open(&data_dir.join("log"))?;
        let cluster = cluster_on(&database)?;
        let space = DiskSpace::new(data_dir.to_owned(), 0).map_err(disk)?;
        let (snapshots, newest) = SnapshotDir::open(data_dir.join("snapshots"), space)?;
        let last = newest.as_ref().and_then(|newest| newest.last);
        let applied_state = Arc::new(AppliedState::new(BACKLOG, u64::MAX, Arc::default()));
        let fatal = FatalSignal::new();
        let mut log = LogStore::open(database, last, 0, Arc::default(), fatal.clone())
            .map_err(|error| StartError::of_reading("read the log", error))?;
        if log.is_pristine() && newest.is_none() {
            return Err(disk(io::Error::new(io::ErrorKind::NotFound, "the log of this node is empty")));
        }
        let mut machine = StateMachine::open(snapshots, newest, Arc::clone(&applied_state), fatal.clone());
        let next = last.map_or(0, |last| last.index + 1);
        let end = log.last_index().get() + 1;
        let before = before.map(LogIndex::get);
        before.map_or(Ok(()), |before| check_before(before, next, end))?;
        let end = before.unwrap_or(end).max(next);
        let entries = log.entries_stream(next..end).await.map_ok(|entry| (entry, None));
        let applied = machine.apply(Box::pin(entries)).await;
        let following = log.try_get_log_entries(end..=end).await;
        tokio::task::spawn_blocking(move || log.close()).await.ok(); // a panic in this task was already logged
        let failed = |error| fatal.get().map_or_else(|| StartError::of_reading("apply the log", error), Into::into);
        let following = applied.and(following).map_err(failed)?.pop().and_then(|entry| match entry.payload {
            Payload::Normal(body) => unless_panicking(|| decode(end, &body).ok())?,
            Payload::Blank | Payload::Membership(_) => None,
        });

        let mut view = applied_state.view();
        let failing = following.map_or(Some(Vec::new()), |entry| failing_parts(&view.control, entry));
        let (has_failing_timer, left_out) = (failing.is_none(), failing.unwrap_or_default());
        if !left_out.is_empty() {
            view.control = Arc::new(view.control.without_parts(&left_out));
        }
        Ok(Salvaged { saved: Self::outside(cluster, view), left_out, has_failing_timer })
    }
}

/// Checks that an entry is among those after the snapshot, which are `next..end`.
fn check_before(before: u64, next: u64, end: u64) -> Result<(), Fatal> {
    if before < next {
        Err(Fatal::Data(format!(
            "the newest snapshot of this node already contains entry {before}: use another node, an older snapshot or a backup"
        )))
    } else if before >= end {
        Err(Fatal::Data(format!(
            "the log of this node ends before entry {before}: use a node that has named this entry"
        )))
    } else {
        Ok(())
    }
}

/// Returns the parts whose timers panic at the time of an entry, whichever change it has. It is `None` if a timer also
/// panics without all of them.
fn failing_parts(control: &Control, entry: Entry) -> Option<Vec<TimedPart>> {
    let tick = Entry { change: Change::Tick, ..entry };
    let works_without = |parts: &[TimedPart]| unless_panicking(|| apply_to(&mut control.without_parts(parts), &tick));
    if works_without(&[]).is_some() {
        return Some(Vec::new());
    }
    let mut failing = TimedPart::ALL.to_vec();
    works_without(&failing)?;
    for part in TimedPart::ALL {
        let others: Vec<_> = failing.iter().copied().filter(|other| *other != part).collect();
        if works_without(&others).is_some() {
            failing = others;
        }
    }
    // Without the rules, agents leave the groups that retain them, and a shorter policy would remove them.
    let keeps_policies = !failing.contains(&TimedPart::Retention) && control.retention().states().next().is_some();
    if failing.contains(&TimedPart::GroupRules) && keeps_policies {
        failing.push(TimedPart::Retention);
    }
    Some(failing)
}
