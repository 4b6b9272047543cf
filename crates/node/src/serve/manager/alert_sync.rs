//! Syncs the alert files of the manager, so that a power cut loses at most two seconds of alerts.
//!
//! The analysis daemon never syncs them, and Linux waits 30 s. A sync needs no write access, so it also works in the
//! node's sandbox.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use muster_manager::Home;
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval};

/// Interval for syncing. The daemon itself buffers an alert for up to one second.
const SYNC_INTERVAL: Duration = Duration::from_millis(500);

/// Syncs the files whenever they have grown, until it is dropped.
pub(super) async fn run(home: Home) {
    let directory = home.alert_logs();
    tokio::join!(keep_synced(directory.join("alerts.json")), keep_synced(directory.join("alerts.log")));
}

async fn keep_synced(path: PathBuf) {
    let (mut file, mut has_failed) = (AlertFile { path, current: None }, false);
    let mut ticks = interval(SYNC_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let Ok((result, returned)) = spawn_blocking(move || (file.sync(), file)).await else { return };
        file = returned;
        if let Err(error) = &result
            && !has_failed
        {
            tracing::error!(%error, path = %file.path.display(), "cannot sync alerts, a power cut can lose them");
        }
        has_failed = result.is_err();
    }
}

/// A hard link to the file that the daemon writes. At each rotation, the daemon links it to a new file.
struct AlertFile {
    path: PathBuf,
    /// The linked file, and its length at the last sync.
    current: Option<(File, u64)>,
}

impl AlertFile {
    fn sync(&mut self) -> io::Result<()> {
        let linked = match self.path.metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            found => Some(found?).filter(|found| found.is_file()).map(|found| found.ino()),
        };
        // After a rotation, this syncs the last alerts of the previous file.
        if let Some((file, synced)) = &mut self.current {
            let found = file.metadata()?;
            if found.len() != *synced {
                file.sync_data()?;
                *synced = found.len();
            }
            if linked == Some(found.ino()) {
                return Ok(());
            }
        }
        self.current = None;
        if linked.is_some() {
            let file = File::open(&self.path)?;
            let length = file.metadata()?.len();
            file.sync_all()?; // also makes the names of a new file durable
            self.current = Some((file, length));
        }
        Ok(())
    }
}
