//! Returns free memory to the system.

use std::thread;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(3);

/// Starts a thread that does it periodically. mimalloc itself does it only while the program frees more memory, so a quiet
/// node would keep what its start or an import has used.
pub(crate) fn return_periodically() {
    let started = thread::Builder::new().name("muster-memory".to_owned()).spawn(|| {
        loop {
            thread::sleep(INTERVAL);
            mimalloc::collect(true);
        }
    });
    if let Err(error) = started {
        tracing::warn!(%error, "starting the thread that returns free memory failed");
    }
}
