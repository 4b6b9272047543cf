//! Long work on the replica's runtime, whose only worker must stay free for heartbeats.

use tokio::runtime::{Handle, RuntimeFlavor};

/// Size of a change that is decoded too quickly to delay a heartbeat.
pub(crate) const SMALL_BYTES: usize = 16 << 10;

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
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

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
