//! Shutdown triggers: SIGTERM, SIGINT, or the end of standard input. A second signal ends the process at once.

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::failure::{Exit, Failure};

/// Exit codes for the signals, in the convention of shells.
const INTERRUPTED: i32 = 128 + 2;
const TERMINATED: i32 = 128 + 15;

/// Returns a token that is cancelled by the first signal. With `with_stdin`, the end of standard input cancels it too.
///
/// # Errors
/// Fails if the signal handlers cannot be installed.
pub(crate) fn watch(with_stdin: bool) -> Result<CancellationToken, Failure> {
    let catch = |kind| signal(kind).map_err(|error| Failure::new(Exit::Other, error));
    let mut signals = (catch(SignalKind::interrupt())?, catch(SignalKind::terminate())?);
    let stop = CancellationToken::new();
    tokio::spawn({
        let stop = stop.clone();
        async move {
            let first = next(&mut signals).await;
            tracing::info!(signal = first.1, "stopping");
            stop.cancel();
            let second = next(&mut signals).await;
            tracing::warn!(signal = second.1, "second signal received, stopping at once");
            std::process::exit(second.0);
        }
    });
    if with_stdin {
        let stop = stop.clone();
        // The read cannot be cancelled, so it has its own thread. The thread does not delay the end of the process.
        std::thread::spawn(move || {
            let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
            tracing::info!("standard input closed, stopping");
            stop.cancel();
        });
    }
    Ok(stop)
}

async fn next(signals: &mut (Signal, Signal)) -> (i32, &'static str) {
    tokio::select! {
        _ = signals.0.recv() => (INTERRUPTED, "SIGINT"),
        _ = signals.1.recv() => (TERMINATED, "SIGTERM"),
    }
}
