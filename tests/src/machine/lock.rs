//! Lock that limits how many tests load the machine.

use std::fs;
use std::fs::{File, OpenOptions};

/// Lock of a test on the machine, until it is dropped. It works between threads and between processes.
///
/// Tests with deadlines need most of the processor time, and two cores cannot run many clusters at once.
#[derive(Debug)]
pub struct MachineLock {
    _lock: File,
}

impl MachineLock {
    /// Waits for the exclusive lock.
    pub async fn exclusive() -> Self {
        Self::wait(File::lock).await
    }

    /// Waits for the shared lock, for tests that can run concurrently.
    pub async fn shared() -> Self {
        Self::wait(File::lock_shared).await
    }

    async fn wait(lock: fn(&File) -> std::io::Result<()>) -> Self {
        let path = std::env::temp_dir().join("muster-tests");
        fs::create_dir_all(&path).expect("the temporary directory is writable");
        let file =
            OpenOptions::new().create(true).append(true).open(path.join("turn")).expect("the lock file can be opened");
        let locked = tokio::task::spawn_blocking(move || lock(&file).map(|()| file)).await;
        Self { _lock: locked.expect("the lock task does not panic").expect("the file system supports locks") }
    }
}
