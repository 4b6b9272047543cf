//! Waits for a condition, and shows the progress. Ctrl-C ends the wait.

use std::time::{Duration, Instant};

use anyhow::bail;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::manager::steps::Fault;

/// Time after which a wait shows its reason, or a new reason.
const REPORT_AFTER: Duration = Duration::from_secs(3);

/// Time after which it shows the same reason again.
const REPEAT_AFTER: Duration = Duration::from_secs(30);

/// Ctrl-C, SIGTERM and a closed terminal. Once this exists, they no longer end the process.
pub(in crate::host) struct Signals([Signal; 3]);

impl Signals {
    pub(in crate::host) fn listen() -> anyhow::Result<Self> {
        Ok(Self([signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?, signal(SignalKind::hangup())?]))
    }

    /// Runs `work`, and fails if a signal has arrived since [`Signals::listen`].
    pub(in crate::host) async fn guard<T>(
        &mut self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            biased;
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
            result = Box::pin(work) => return result,
        }
        bail!("the command was interrupted")
    }
}

/// Repeats an attempt until it succeeds, at growing intervals. After the timeout, it returns the last error.
pub(in crate::host) async fn wait_for<T>(
    what: &str,
    timeout: Duration,
    mut attempt: impl AsyncFnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let start = Instant::now();
    let (mut shown, mut shown_at) = (String::new(), start);
    loop {
        let reason = match attempt().await {
            Err(error) if start.elapsed() < timeout => reason_to_wait(&error),
            result => return result,
        };
        if shown_at.elapsed() >= if reason == shown { REPEAT_AFTER } else { REPORT_AFTER } {
            progress!("  waiting for {what} ({} of {} s): {reason}", start.elapsed().as_secs(), timeout.as_secs());
            (shown, shown_at) = (reason, Instant::now());
        }
        tokio::time::sleep((start.elapsed() / 4).clamp(Duration::from_millis(100), Duration::from_secs(2))).await;
    }
}

/// Leaves out the advice of a failed check, because a restart by hand would disturb a manager that is still starting.
fn reason_to_wait(error: &anyhow::Error) -> String {
    error.downcast_ref().map_or_else(|| format!("{error:#}"), Fault::cause)
}
