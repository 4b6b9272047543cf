//! Stores the balance of a spool, and makes its files durable.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::balance::{self, Balance};
use crate::lane::LANES;
use crate::position;
use crate::shared::Shared;

/// Interval between two syncs. A record waits in memory for at most half a second, and the disk writer looks at this
/// interval four times a second. So a power cut loses at most 1.5 s of records, plus the duration of one sync.
const SYNC_INTERVAL: Duration = Duration::from_millis(750);

/// What has been stored and synced.
pub(crate) struct Checkpoint {
    directory: PathBuf,
    stored: Option<Balance>,
    is_balance_synced: bool,
    /// Segments whose sync has not succeeded yet.
    unsynced: BTreeSet<PathBuf>,
    synced_at: Instant,
}

impl Checkpoint {
    /// Starts with nothing stored. So even an empty spool creates its balance file, while the disk has space for it.
    pub(crate) fn new(directory: PathBuf) -> Self {
        Self { directory, stored: None, is_balance_synced: true, unsynced: BTreeSet::new(), synced_at: Instant::now() }
    }

    /// Stores the balance if it has changed. It survives the end of the process at once, and a power cut after the next sync.
    pub(crate) fn store(&mut self, balance: Balance) {
        if Some(&balance) == self.stored.as_ref() {
            return;
        }
        match balance.store(&self.directory) {
            Ok(()) => (self.stored, self.is_balance_synced) = (Some(balance), false),
            Err(error) => tracing::debug!(%error, "cannot store the balance of the spool"),
        }
    }

    /// Returns whether the last sync is too long ago.
    pub(crate) fn is_sync_due(&self) -> bool {
        self.synced_at.elapsed() >= SYNC_INTERVAL
    }

    /// Syncs what has changed: first the records, then the positions and the balance that describe them, and last the
    /// names of new files. It holds no lock meanwhile, so the reader continues.
    pub(crate) fn sync(&mut self, shared: &Shared) -> io::Result<()> {
        self.synced_at = Instant::now();
        self.unsynced.extend(shared.segments().into_iter().flat_map(|mut segments| segments.take_unsynced()));
        if self.is_balance_synced && self.unsynced.is_empty() {
            return Ok(());
        }
        let positions = (0..LANES).map(|lane| position::path(&self.directory, lane));
        let folders = [Some(&*self.directory), self.directory.parent()].into_iter().flatten().map(Path::to_owned);
        let paths =
            self.unsynced.iter().cloned().chain(positions).chain([self.directory.join(balance::FILE)]).chain(folders);
        // One failure must not keep the other files from being synced.
        paths.map(|path| sync_file(&path)).fold(Ok(()), Result::and)?;
        self.unsynced.clear();
        self.is_balance_synced = true;
        Ok(())
    }
}

fn sync_file(path: &Path) -> io::Result<()> {
    match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()), // never written, or delivered meanwhile
        file => file?.sync_data(),
    }
}
