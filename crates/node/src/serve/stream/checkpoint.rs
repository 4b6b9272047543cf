//! Position of a stream in the data directory, for the next start of the node.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::time::{Duration, Instant};

use muster_http::RecordPosition;

/// Length of the longest position.
const WIDTH: usize = 41;

/// Interval for saving the position while the target has no new records.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// File with the position of one stream.
pub(super) struct Checkpoint {
    file: File,
    saved: Option<RecordPosition>,
    saved_at: Instant,
}

impl Checkpoint {
    /// Opens the file, and creates a missing one.
    ///
    /// # Errors
    /// Fails if the file cannot be read and written.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(0o600).open(path)?;
        let saved = io::read_to_string(&file)?.trim().parse().ok();
        Ok(Self { file, saved, saved_at: Instant::now() })
    }

    /// Returns the saved position.
    pub(super) fn position(&self) -> Option<RecordPosition> {
        self.saved
    }

    /// Returns whether the last position was saved some time ago.
    pub(super) fn is_due(&self) -> bool {
        self.saved_at.elapsed() >= SAVE_INTERVAL
    }

    /// Saves a position. It survives the end of the process at once, and a power failure later. `None` is the position
    /// of a new stream.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub(super) fn save(&mut self, position: Option<RecordPosition>) -> io::Result<()> {
        if self.saved != position {
            // One short write of a fixed length replaces the previous position completely.
            let text = position.map(|position| position.to_string()).unwrap_or_default();
            self.file.write_all_at(format!("{text:<WIDTH$}\n").as_bytes(), 0)?;
            self.saved = position;
        }
        self.saved_at = Instant::now();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checkpoint_restores_the_last_position() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit");
        let mut checkpoint = Checkpoint::open(&path).unwrap();
        assert_eq!(checkpoint.position(), None);
        for id in ["18446744073709551615.18446744073709551614", "1234.5", "7", ""] {
            let position = id.parse().ok();
            checkpoint.save(position).unwrap();
            assert_eq!(Checkpoint::open(&path).unwrap().position(), position);
        }
    }
}
