//! Threads for long work, in all runtimes of a node. The only worker of the replica's runtime must stay free for
//! heartbeats.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use tokio::runtime::{Builder, Handle, RuntimeFlavor};

/// Time after which an idle thread of a blocking thread pool ends.
///
/// tokio wakes its idle threads in turn, so after a burst a pool keeps one thread for each task that starts within this
/// time. The default of 10 s would keep dozens on a busy node. Each holds about 2 MiB of the allocator's pages.
const IDLE_THREAD_LIFETIME: Duration = Duration::from_millis(100);

/// Interval at which the spare thread of a pool takes the work that no other thread could be started for. Otherwise
/// each turn starts a thread.
const SPARE_THREAD_INTERVAL: Duration = Duration::from_secs(1);

/// Size of a change that is decoded too quickly to delay a heartbeat.
pub(crate) const SMALL_BYTES: usize = 16 << 10;

/// Returns the builder of a runtime whose blocking thread pool shrinks after a burst, also while the node is busy.
pub fn runtime_builder(thread_name: &str) -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.thread_name(thread_name).thread_keep_alive(IDLE_THREAD_LIFETIME).enable_all();
    builder
}

/// Keeps one thread in the blocking thread pool of a runtime, until the runtime ends.
///
/// If the host refuses a new thread, tokio panics when the pool is empty. Otherwise it queues the work. With this thread,
/// a node at the host's limit for processes only becomes slower.
pub fn keep_spare_thread(runtime: &Handle) {
    fn take_turn(runtime_end: Receiver<!>) {
        if runtime_end.recv_timeout(SPARE_THREAD_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            // The next turn is at the end of the queue, so this thread first does the work that is waiting there.
            tokio::task::spawn_blocking(move || take_turn(runtime_end));
        }
    }
    let (sender, runtime_end) = mpsc::channel();
    runtime.spawn_blocking(move || take_turn(runtime_end));
    runtime.spawn(async move {
        let _dropped_with_the_runtime = sender;
        std::future::pending::<()>().await;
    });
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

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::{Arc, Barrier};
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
