//! Threads for long work, in all runtimes of a node. The only worker of the replica's runtime must stay free for
//! heartbeats.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use tokio::runtime::{Builder, Handle, RuntimeFlavor};

/// Time after which an idle thread of a blocking thread pool ends.
///
/// tokio wakes its idle threads in turn, so after a burst a pool keeps one thread for each task that starts within this
/// time. The default of 10 s would keep dozens on a busy node. Each holds about 2 MiB of the allocator's pages.
const IDLE_THREAD_LIFETIME: Duration = Duration::from_millis(100);

/// Size of a change that is decoded too quickly to delay a heartbeat.
pub(crate) const SMALL_BYTES: usize = 16 << 10;

/// Returns the builder of a runtime whose blocking thread pool shrinks after a burst, also while the node is busy.
pub fn runtime_builder(thread_name: &str) -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.thread_name(thread_name).thread_keep_alive(IDLE_THREAD_LIFETIME).enable_all();
    builder
}

/// Runs `work` on this thread. If it `is_long`, another thread takes over the other tasks meanwhile. This costs several
/// context switches, which is more than a small write costs.
pub(crate) fn run_blocking_if<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    // Tests and the salvage of a log use other runtimes.
    if is_long && Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread) {
        tokio::task::block_in_place(work)
    } else {
        work()
    }
}

/// Runs `work` as [`run_blocking_if`] does, and distinguishes a panic of `work` from a failure of the host.
///
/// # Errors
/// If no thread can take over. `work` has not begun then. tokio reports this with a panic.
pub(crate) fn try_run_blocking_if<T>(is_long: bool, work: impl FnOnce() -> T) -> Result<T, NoThread> {
    let mut has_begun = false;
    let begin = || {
        has_begun = true;
        work()
    };
    catch_unwind(AssertUnwindSafe(|| run_blocking_if(is_long, begin)))
        .map_err(|cause| if has_begun { resume_unwind(cause) } else { NoThread })
}

/// The host did not start a thread.
#[derive(Debug, thiserror::Error)]
#[error("cannot start a thread: free memory or raise the limit for processes, and start the node again")]
pub(crate) struct NoThread;

impl From<NoThread> for io::Error {
    fn from(error: NoThread) -> Self {
        Self::new(io::ErrorKind::OutOfMemory, error)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::{Arc, Barrier, mpsc};
    use std::time::Instant;

    use super::*;

    #[test]
    fn threads_of_a_burst_end_under_a_steady_load() {
        const BURST: usize = 40;
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        let runtime = runtime_builder("test")
            .worker_threads(1)
            .on_thread_start(|| _ = THREADS.fetch_add(1, Ordering::Relaxed))
            .on_thread_stop(|| _ = THREADS.fetch_sub(1, Ordering::Relaxed))
            .build()
            .expect("the runtime starts");
        let all_started = Arc::new(Barrier::new(BURST + 1));
        for all_started in vec![Arc::clone(&all_started); BURST] {
            runtime.spawn_blocking(move || all_started.wait());
        }
        all_started.wait();

        let deadline = Instant::now() + Duration::from_secs(30);
        runtime.block_on(async {
            let mut steady_load = tokio::time::interval(Duration::from_millis(25));
            while THREADS.load(Ordering::Relaxed) > BURST / 4 {
                assert!(Instant::now() < deadline, "{THREADS:?} threads still run");
                steady_load.tick().await;
                tokio::task::spawn_blocking(|| ()).await.expect("no panic");
            }
        });
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_long_work() {
        let working = tokio::spawn(async {
            let (sender, receiver) = mpsc::channel();
            tokio::spawn(async move { sender.send(()) });
            run_blocking_if(true, || receiver.recv_timeout(Duration::from_secs(30)))
        });
        assert_eq!(working.await.expect("no panic"), Ok(()));
    }
}
