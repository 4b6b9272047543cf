//! Hands the spool of a removed node to its manager.
//!
//! The cluster refuses to remove a node that has reported waiting events. But a node also spools events that it cannot report:
//! without a quorum, and during its stop.

use std::os::unix::net::UnixDatagram;
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_gateway::events::{EventObserver, EventsConfig, Leftovers};
use muster_gateway::v4::SocketStore;
use muster_manager::Home;
use muster_manager::router::InventoryLeftovers;
use tokio_util::sync::CancellationToken;

use super::Inventory;
use crate::config::Config;
use crate::serve::gateways;
use crate::serve::service_state::ServiceState;

/// Time in which the manager has to take one more event. After a boot, it starts later than the node.
const EVENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Interval for counting the events that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Sends the spools while the manager takes events, or until `stop` is cancelled. Logs an error if events stay in a spool.
/// The gateway must have stopped.
pub(in crate::serve) async fn deliver(config: &Config, responses: &dyn SocketStore, stop: &CancellationToken) {
    let has_events = config.events.socket.is_some() || config.expects_manager();
    let Some(spool) = gateways::spool(config, "analysis").filter(|spool| has_events && spool.directory.exists()) else {
        return;
    };
    let directory = spool.directory.display().to_string();
    let mut events = EventsConfig {
        socket: config.events.socket.clone(),
        alert_logs: config.manager.as_ref().map(Home::alert_logs),
        spool: Some(spool),
        ..EventsConfig::default()
    };
    let inventory = config.manager.clone().zip(gateways::spool(config, "inventory"));
    let (version, backlog) = (config.agents.manager_version, config.events.backlog);
    let (responses, stop) = (responses.take().map(|(socket, _)| socket), stop.clone());
    let send = move || -> std::io::Result<u64> {
        let publish = |(home, spool)| InventoryLeftovers::publish(&home, version, backlog, spool);
        let inventory = inventory.map(publish).transpose()?;
        events.observer = inventory.as_ref().map(|it| Arc::new(Inventory(it.publisher())) as Arc<dyn EventObserver>);
        let leftovers = Leftovers::open(&events)?;
        if events.socket.is_some() {
            let waiting = || leftovers.waiting() + inventory.as_ref().map_or(0, InventoryLeftovers::waiting);
            wait_for_manager(waiting, responses.as_ref(), &stop)?;
        }
        Ok(leftovers.stop() + inventory.map_or(0, InventoryLeftovers::stop))
    };
    match tokio::task::spawn_blocking(send).await.unwrap_or_else(|error| Err(error.into())) {
        Ok(0) => {}
        Ok(events) => tracing::error!(
            events,
            directory,
            "events stay in the spool of this removed node: keep its data, and start it again beside a running manager"
        ),
        Err(error) => tracing::error!(%error, directory, "cannot read the spool of this removed node"),
    }
}

/// Waits until nothing is `waiting`, or the manager takes no more. The node has no agents, so it discards the active responses
/// that these events trigger: the analysis daemon would otherwise block on their socket.
fn wait_for_manager(
    waiting: impl Fn() -> u64,
    responses: Option<&UnixDatagram>,
    stop: &CancellationToken,
) -> std::io::Result<()> {
    let (mut last, mut progress_at, mut discarded) = (waiting(), Instant::now(), 0);
    if last > 0 {
        tracing::warn!(events = last, "node was removed, sending its spool to the manager");
    }
    responses.map(|socket| socket.set_nonblocking(true)).transpose()?;
    while last > 0 && progress_at.elapsed() < EVENT_TIMEOUT && !stop.is_cancelled() {
        ServiceState::Removed.report();
        std::thread::sleep(POLL_INTERVAL);
        discarded += std::iter::from_fn(|| responses?.recv(&mut [0]).ok()).count();
        let remaining = waiting();
        if remaining != last {
            (last, progress_at) = (remaining, Instant::now());
        }
    }
    if discarded > 0 {
        tracing::warn!(messages = discarded, "this removed node cannot send the manager's responses to agents");
    }
    Ok(())
}
