//! Returns free memory to the system.

use std::ffi::c_long;
use std::thread;
use std::time::Duration;

use mimalloc::sys::mi_option_arena_purge_immediate_size;

const INTERVAL: Duration = Duration::from_secs(3);

/// Smallest size of a large block, in KiB. A password hash takes 19 MiB, and the default of mimalloc is 32 MiB.
const LARGE_BLOCK_KIB: c_long = 16 << 10;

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

/// Runs the start of a node, and meanwhile returns large blocks as soon as they are free.
///
/// Otherwise the allocator fills such a block with its pages for small objects, which are mostly empty but stay resident.
/// Doing this after the start would make a series of logins a third slower.
pub(crate) async fn return_at_once_during<T>(start: impl Future<Output = T>) -> T {
    let usual = mimalloc::option_get(mi_option_arena_purge_immediate_size);
    mimalloc::option_set(mi_option_arena_purge_immediate_size, LARGE_BLOCK_KIB);
    let started = start.await;
    mimalloc::option_set(mi_option_arena_purge_immediate_size, usual);
    started
}
