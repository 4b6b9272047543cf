//! Hands the spool of a removed node to its manager.
//!
//! The cluster refuses to remove a node that has reported waiting events. But a node also spools events that it cannot report:
//! without a quorum, and during its stop.

use std::time::{Duration, Instant};

use muster_gateway::events::{EventsConfig, Leftovers};
use muster_manager::Home;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::serve::gateways;
use crate::serve::service_state::ServiceState;

/// Time in which the manager has to take one more event. After a boot, it starts later than the node.
const EVENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Interval for counting the events that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Sends the spool while the manager takes events, or until `stop` is cancelled. Logs an error if events stay in the spool.
/// The gateway must have stopped.
pub(in crate::serve) async fn deliver(config: &Config, stop: &CancellationToken) {
    let has_events = config.events.socket.is_some() || config.expects_manager();
    let Some(spool) = gateways::spool(config, "analysis").filter(|spool| has_events && spool.directory.exists()) else {
        return;
    };
    let directory = spool.directory.display().to_string();
    let events = EventsConfig {
        socket: config.events.socket.clone(),
        alert_logs: config.manager.as_ref().map(Home::alert_logs),
        spool: Some(spool),
        ..EventsConfig::default()
    };
    let stop = stop.clone();
    let sent = tokio::task::spawn_blocking(move || send(&events, &stop)).await;
    match sent.unwrap_or_else(|error| Err(error.into())) {
        Ok(0) => {}
        Ok(events) => tracing::error!(
            events,
            directory,
            "events stay in the spool of this removed node: keep its data, and start it again beside a running manager"
        ),
        Err(error) => tracing::error!(%error, directory, "cannot read the spool of this removed node"),
    }
}

/// Returns the number of events that stay in the spool.
fn send(config: &EventsConfig, stop: &CancellationToken) -> std::io::Result<u64> {
    let events = Leftovers::open(config)?;
    let (mut waiting, mut progress_at) = (events.waiting(), Instant::now());
    let has_receiver = config.socket.is_some();
    if waiting > 0 && has_receiver {
        tracing::warn!(events = waiting, "node was removed, sending its spool to the manager");
    }
    while waiting > 0 && has_receiver && progress_at.elapsed() < EVENT_TIMEOUT && !stop.is_cancelled() {
        ServiceState::Removed.report();
        std::thread::sleep(POLL_INTERVAL);
        let remaining = events.waiting();
        if remaining < waiting {
            (waiting, progress_at) = (remaining, Instant::now());
        }
    }
    Ok(events.stop())
}
