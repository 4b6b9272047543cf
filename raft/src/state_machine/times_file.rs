//! Stores the times of agents' keepalives or events that are not in the log, so that they survive a failure of all nodes.
//!
//! The file is one envelope with `Keepalives` of `stored.proto`, and takes about two bytes for each agent. Only shown
//! times depend on it, so a node starts and runs without it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use bytes::Bytes;
use muster_control::{Activity, AgentId, Timestamp};
use muster_net::write_atomically;

use super::applied_state::AppliedState;
use crate::encoding::envelope;
use crate::encoding::envelope::EnvelopeKind;
use crate::proto;
use crate::types::StoreId;

/// Pause after a write for each agent with a time. It limits the writes to about 30 MB per hour, up to 240,000 agents.
const PAUSE_PER_AGENT: Duration = Duration::from_micros(250);
const MIN_PAUSE: Duration = Duration::from_secs(5);
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// The file of one disk. A restored cluster has new disks, so it never takes the times of the earlier one.
#[derive(Clone)]
pub(crate) struct TimesFile {
    path: PathBuf,
    store: StoreId,
    activity: Activity,
}

impl TimesFile {
    pub(crate) fn new(activity: Activity, data_dir: &Path, store: StoreId) -> Self {
        let name = match activity {
            Activity::Keepalive => "keepalives",
            Activity::Event => "last-events",
        };
        Self { path: data_dir.join(name), store, activity }
    }

    /// Returns the stored times. There are none if the file is missing, damaged or from another disk.
    pub(crate) fn read(&self) -> Vec<(AgentId, Timestamp)> {
        self.try_read().unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(%error, path = %self.path.display(), "stored agent times ignored");
            }
            Vec::new()
        })
    }

    fn try_read(&self) -> io::Result<Vec<(AgentId, Timestamp)>> {
        let bytes = Bytes::from(fs::read(&self.path)?);
        let proto::Keepalives { store, newest, distances, ages } =
            envelope::open_message(EnvelopeKind::Keepalives, &bytes)?;
        if StoreId::from_slice(&store) != Some(self.store) {
            return Err(io::Error::other("the file is from another data directory"));
        }
        let mut id = 0_u32;
        let times = distances.into_iter().zip(ages).map(|(distance, age)| {
            id = id.wrapping_add(distance);
            (AgentId::new(id), Timestamp::from_secs(newest.saturating_sub(age)))
        });
        Ok(times.collect())
    }

    /// Writes the file whenever times were added, with a pause after each write.
    pub(crate) async fn keep_current(self, applied_state: Arc<AppliedState>) {
        let mut has_failed = false;
        loop {
            applied_state.times_added[self.activity as usize].notified().await;
            let (file, control) = (self.clone(), applied_state.view().control);
            let writing = tokio::task::spawn_blocking(move || {
                let agents = control.times(file.activity).after(AgentId::MANAGER).count();
                let times: Vec<_> = control.unlogged_times(file.activity, AgentId::MANAGER).collect();
                // Without agents that have a time, the node writes no file.
                (agents, if agents == 0 { Ok(()) } else { file.write(&times) })
            });
            let Ok((agents, written)) = writing.await else { return }; // the runtime ends
            if let (Err(error), false) = (&written, has_failed) {
                tracing::warn!(%error, path = %self.path.display(), "storing agent times failed");
            }
            has_failed = written.is_err();
            tokio::time::sleep(pause(agents)).await;
        }
    }

    /// Replaces the file. The new one is synced before it gets the name, so a power failure leaves one of the two.
    fn write(&self, times: &[(AgentId, Timestamp)]) -> io::Result<()> {
        let newest = times.iter().map(|(_, at)| at.as_secs()).max().unwrap_or_default();
        let mut previous = 0;
        let steps = times.iter().map(|(agent, at)| {
            (agent.get().wrapping_sub(std::mem::replace(&mut previous, agent.get())), newest - at.as_secs())
        });
        let (distances, ages) = steps.unzip();
        let stored =
            proto::Keepalives { store: Bytes::copy_from_slice(self.store.as_bytes()), newest, distances, ages };
        write_atomically(&self.path, &envelope::seal_message(EnvelopeKind::Keepalives, &stored), 0o600)
    }
}

fn pause(agents: usize) -> Duration {
    PAUSE_PER_AGENT.saturating_mul(u32::try_from(agents).unwrap_or(u32::MAX)).clamp(MIN_PAUSE, MAX_PAUSE)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(agents: u32) -> Vec<(AgentId, Timestamp)> {
        (1..=agents).map(|id| (AgentId::new(id), Timestamp::from_secs(1_700_000_000 + u64::from(id % 20)))).collect()
    }

    #[test]
    fn large_fleet_writes_30_mb_per_hour() {
        let directory = tempfile::tempdir().unwrap();
        let file = TimesFile::new(Activity::Keepalive, directory.path(), StoreId::random());
        file.write(&times(100_000)).unwrap();
        assert_eq!(file.read(), times(100_000));
        assert_eq!([1, 100_000, 1_000_000].map(|agents| pause(agents).as_secs()), [5, 25, 60]);
        assert!(fs::metadata(&file.path).unwrap().len() * 3_600 / pause(100_000).as_secs() < 30_000_000);
    }

    #[test]
    fn missing_foreign_or_damaged_file_is_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let file = TimesFile::new(Activity::Keepalive, directory.path(), StoreId::random());
        assert!(file.read().is_empty());
        file.write(&times(3)).unwrap();
        assert!(TimesFile::new(Activity::Keepalive, directory.path(), StoreId::random()).read().is_empty());
        let sound = fs::read(&file.path).unwrap();
        for position in 0..sound.len() {
            let mut flipped = sound.clone();
            flipped[position] ^= 1;
            for damaged in [&flipped[..], &sound[..position]] {
                fs::write(&file.path, damaged).unwrap();
                assert!(file.read().is_empty(), "byte {position}");
            }
        }
        file.write(&times(3)).unwrap();
        assert_eq!(file.read(), times(3));
    }
}
