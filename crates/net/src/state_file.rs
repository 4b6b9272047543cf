//! Passes a small state in memory to the next process of a node, also if this process is killed.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;

use crate::write_atomically;

/// Interval at which a changed state is written.
const INTERVAL: Duration = Duration::from_secs(1);

/// Pause after a write: four times its duration, so that a flood of requests cannot occupy the disk. The upper limit keeps
/// one slow write from delaying the next changes.
fn pause_after(write: Duration) -> Duration {
    (write * 4).clamp(Duration::from_millis(10), Duration::from_millis(200))
}

/// A file that follows a state, until the last clone is dropped. A kill loses the changes of the last second,
/// unless [`StateFile::store`] has followed them.
///
/// An empty state has no file. Without a path, nothing is stored.
#[derive(Clone)]
pub struct StateFile(Option<Arc<Mutex<Writer>>>);

struct Writer {
    path: PathBuf,
    encode: Box<dyn Fn() -> Vec<u8> + Send>,
    /// Content of the file, if it is known.
    stored: Option<Vec<u8>>,
    has_failed: bool,
    /// Time at which the state was last encoded.
    encoded_at: Instant,
    paused_until: Instant,
}

impl StateFile {
    /// Returns the state that the previous process has left. It is empty without a readable file.
    pub fn read(path: Option<&Path>) -> Vec<u8> {
        path.and_then(|path| fs::read(path).ok()).unwrap_or_default()
    }

    /// Starts a task that stores the result of `encode` whenever it has changed.
    pub fn start(path: Option<PathBuf>, encode: impl Fn() -> Vec<u8> + Send + 'static) -> Self {
        let Some(path) = path else { return Self(None) };
        let (encode, now) = (Box::new(encode), Instant::now());
        let writer = Writer { path, encode, stored: None, has_failed: false, encoded_at: now, paused_until: now };
        let writer = Arc::new(Mutex::new(writer));
        let weak = Arc::downgrade(&writer);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(INTERVAL).await;
                let Some(writer) = weak.upgrade() else { return };
                Self(Some(writer)).store().await;
            }
        });
        Self(Some(writer))
    }

    /// Stores the present state. Concurrent calls share one write. A failure is logged, and the task tries again.
    pub async fn store(&self) {
        if let Some(writer) = &self.0 {
            let called_at = Instant::now();
            // The thread owns the lock, so a cancelled call cannot overlap with the next call.
            let mut writer = Arc::clone(writer).lock_owned().await;
            if writer.encoded_at > called_at {
                return;
            }
            tokio::time::sleep(writer.paused_until.saturating_duration_since(Instant::now())).await;
            _ = tokio::task::spawn_blocking(move || writer.store()).await; // it fails only if the runtime ends
        }
    }
}

impl Writer {
    fn store(&mut self) {
        self.encoded_at = Instant::now();
        let state = (self.encode)();
        if self.stored.as_ref() == Some(&state) {
            return;
        }
        let result = replace(&self.path, &state);
        if let Err(error) = &result
            && !self.has_failed
        {
            tracing::warn!(%error, path = %self.path.display(), "cannot store the state for the next start of the node");
        }
        (self.has_failed, self.stored) = (result.is_err(), result.is_ok().then_some(state));
        self.paused_until = Instant::now() + pause_after(self.encoded_at.elapsed());
    }
}

fn replace(path: &Path, state: &[u8]) -> io::Result<()> {
    if !state.is_empty() {
        return write_atomically(path, state, 0o600);
    }
    fs::remove_file(path).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::sync::watch;
    use tokio::task::JoinSet;
    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test]
    async fn file_follows_the_state_also_after_a_failed_write() {
        let directory = tempfile::tempdir().unwrap();
        let folder = directory.path().join("missing");
        let path = folder.join("state");
        let (state, shown) = watch::channel(b"one".to_vec());
        let file = StateFile::start(Some(path.clone()), move || shown.borrow().clone());
        file.store().await;
        fs::create_dir(folder).unwrap();
        let written = async {
            while StateFile::read(Some(&path)) != b"one" {
                sleep(INTERVAL / 20).await;
            }
        };
        timeout(INTERVAL * 30, written).await.expect("the task writes the file");
        state.send_replace(Vec::new());
        file.store().await;
        assert!(!path.exists());
    }

    #[tokio::test]
    async fn concurrent_callers_share_writes_and_each_finds_its_change() {
        const CALLERS: u32 = 500;
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state");
        let (changes, writes) = (Arc::new(AtomicU32::new(0)), Arc::new(AtomicU32::new(0)));
        let (state, counted) = (Arc::clone(&changes), Arc::clone(&writes));
        let file = StateFile::start(Some(path.clone()), move || {
            counted.fetch_add(1, Ordering::SeqCst);
            state.load(Ordering::SeqCst).to_be_bytes().to_vec()
        });
        let mut callers = JoinSet::new();
        for _ in 0..CALLERS {
            let (file, changes, path) = (file.clone(), Arc::clone(&changes), path.clone());
            callers.spawn(async move {
                let own = changes.fetch_add(1, Ordering::SeqCst) + 1;
                file.store().await;
                assert!(u32::from_be_bytes(StateFile::read(Some(&path)).try_into().unwrap()) >= own);
            });
        }
        callers.join_all().await;
        assert!(writes.load(Ordering::SeqCst) < CALLERS / 10);
    }

    #[test]
    fn slow_write_causes_only_a_short_pause() {
        assert_eq!([0, 10, 2_000].map(|millis| pause_after(Duration::from_millis(millis)).as_millis()), [10, 40, 200]);
    }
}
