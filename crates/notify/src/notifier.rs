//! Starts and stops the tasks for notifications.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{HostFacts, InterfaceFault, Timestamp};
use muster_raft::{ClusterId, Replica};
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::config::{NotifyConfig, ReceiverConfig};
use crate::message::Message;
use crate::metrics::{Metrics, ProblemCounts};
use crate::receiver::{Receiver, ReceiverError};
use crate::reporter::Reporter;
use crate::sender::Sender;
use crate::{node_facts, quorum_alarm};

/// Time for a receiver to respond when the node stops. If it takes longer, the next leader sends the notification again.
const STOP_GRACE: Duration = Duration::from_secs(1);

/// The tasks for notifications on one node.
#[derive(Debug)]
pub struct Notifier {
    tasks: JoinSet<()>,
    stop: CancellationToken,
}

impl Notifier {
    /// Starts the tasks. Without receivers, the node only counts problems and reports facts about itself. They include
    /// the `faults` of its interfaces to a Wazuh manager, and those of its `host` as soon as they are known.
    ///
    /// # Errors
    /// If the configuration of a receiver is invalid.
    ///
    /// # Panics
    /// Outside of a runtime.
    pub fn start(
        config: NotifyConfig,
        faults: watch::Receiver<Vec<InterfaceFault>>,
        host: watch::Receiver<Option<HostFacts>>,
        replica: &Replica,
        registry: &mut Registry,
    ) -> Result<Self, ReceiverError> {
        let receivers = config.receivers.iter().map(Receiver::new).collect::<Result<Vec<_>, _>>()?;
        let (mut tasks, stop) = (JoinSet::new(), CancellationToken::new());
        let config = Arc::new(config);
        tasks.spawn(node_facts::run(replica.clone(), Arc::clone(&config), faults, host, stop.clone()));
        tasks.spawn(
            Reporter::new(replica.clone(), Arc::clone(&config), ProblemCounts::register(registry)).run(stop.clone()),
        );
        if receivers.is_empty() {
            return Ok(Self { tasks, stop });
        }
        let metrics = Metrics::register(registry, receivers.iter().map(Receiver::name));
        for receiver in receivers {
            tasks.spawn(Sender::new(replica.clone(), receiver, metrics.clone()).run(stop.clone()));
        }
        for receiver in config.receivers.iter().filter(|receiver| quorum_alarm::is_wanted(receiver)) {
            let (delay, stop) = (config.limits.node_lost_after, stop.clone());
            let alarm = quorum_alarm::run(replica.clone(), Receiver::new(receiver)?, delay, metrics.clone());
            tasks.spawn(async move { _ = stop.run_until_cancelled(alarm).await });
        }
        Ok(Self { tasks, stop })
    }

    /// Stops the tasks. Waits for a moment until notifications that are being sent are recorded, at most for `grace`. The
    /// next leader sends the others.
    pub async fn stop(mut self, grace: Duration) {
        self.stop.cancel();
        let ended = async { while self.tasks.join_next().await.is_some() {} };
        if timeout(grace.min(STOP_GRACE), ended).await.is_err() {
            tracing::warn!("stop timeout reached, a notification may be sent twice");
        }
    }
}

/// Checks the configuration of all receivers, without a connection.
///
/// # Errors
/// Returns the first error.
pub fn check_receivers(receivers: &[ReceiverConfig]) -> Result<(), ReceiverError> {
    receivers.iter().try_for_each(|receiver| Receiver::new(receiver).map(|_| ()))
}

/// Sends a test message to a receiver, and returns its response.
///
/// # Errors
/// The reason and the response, if the receiver does not accept the message.
pub async fn send_test(cluster: &ClusterId, receiver: &ReceiverConfig, now: Timestamp) -> Result<String, String> {
    let receiver = Receiver::new(receiver).map_err(|error| error.to_string())?;
    let message = Message::test(cluster.as_str(), now);
    match receiver.send(&message, now, &mut BTreeSet::new()).await {
        Ok(accepted) => Ok(accepted.response),
        Err(error) => Err(format!("{error} {}", error.response).trim_end().to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[tokio::test]
    async fn unresponsive_receiver_delays_the_stop_only_briefly() {
        let mut tasks = JoinSet::new();
        tasks.spawn(std::future::pending());
        let began = Instant::now();
        Notifier { tasks, stop: CancellationToken::new() }.stop(Duration::from_secs(60)).await;
        assert!(began.elapsed() < Duration::from_secs(30));
    }
}
