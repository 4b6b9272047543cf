//! Checks the log before the node takes part in the cluster.

use std::io;

use super::db::Database;
use super::keys;
use super::read::for_each_entry;
use crate::encoding::envelope;
use crate::encoding::envelope::EnvelopeKind;
use crate::proto;
use crate::types::{LogId, Vote};

/// Contents of the log. All entries are intact, and none is missing between the first and the last.
pub(crate) struct Found {
    pub(crate) vote: Option<Vote>,
    pub(crate) committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
    /// Log id of the last entry, or of the last purged one if the log is empty.
    pub(crate) last: Option<LogId>,
}

/// Reads and checks the whole log. It needs no snapshot, so both can be read at the same time.
pub(crate) fn check_log(database: &Database) -> io::Result<Found> {
    let vote = match database.meta(keys::VOTE)? {
        Some(bytes) => Some(envelope::open_message::<proto::Vote>(EnvelopeKind::Vote, &bytes)?.into()),
        None => None,
    };
    let committed = stored_log_id(database, keys::COMMITTED)?;
    let purged = stored_log_id(database, keys::PURGED)?;

    let first = purged.map_or(0, |purged| purged.index + 1);
    let mut last = purged;
    let mut disorder = None;
    for_each_entry(database, first..u64::MAX, |entry| {
        let follows = entry.log_id.index == last.map_or(first, |last| last.index + 1);
        let grows = last.is_none_or(|last| last.leader_id <= entry.log_id.leader_id);
        if !follows || !grows {
            disorder = Some(entry.log_id);
            return false;
        }
        last = Some(entry.log_id);
        true
    })?;
    if let Some(at) = disorder {
        return Err(damaged(format!("entry {at} does not follow the entry before it")));
    }
    Ok(Found { vote, committed, purged, last })
}

/// Returns the log id that is stored under a key.
pub(super) fn stored_log_id(database: &Database, key: &[u8]) -> io::Result<Option<LogId>> {
    let Some(bytes) = database.meta(key)? else { return Ok(None) };
    Ok(Some(envelope::open_message::<proto::LogId>(EnvelopeKind::LogId, &bytes)?.into()))
}

impl Found {
    /// Checks that no committed data is missing. `snapshot` is the last entry in the newest valid snapshot.
    pub(super) fn check_with(&self, snapshot: Option<LogId>) -> io::Result<()> {
        let Self { committed, purged, last, .. } = *self;
        let end = last.max(snapshot);
        if committed > end {
            let [committed, end] =
                [committed, end].map(|id| id.map_or_else(|| "nothing".to_owned(), |id| id.to_string()));
            return Err(damaged(format!("{committed} was committed, but the log ends at {end}")));
        }
        if purged.map(|purged| purged.index) > snapshot.map(|snapshot| snapshot.index) {
            return Err(damaged("entries were purged, but no valid snapshot contains them".to_owned()));
        }
        Ok(())
    }
}

fn damaged(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}
