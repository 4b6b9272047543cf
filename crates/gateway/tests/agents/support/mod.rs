//! Test support: a cluster of replicas, and for each protocol its gateways and agents.

mod replicas;
pub(crate) mod v4;
pub(crate) mod v5;

use std::future::Future;
use std::time::Duration;

use prometheus_client::registry::Registry;
use tokio::time::{Instant, sleep};

pub(crate) use replicas::{Replicas, free_address};

/// Timeout for expected events.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// Polls until `check` returns a value.
pub(crate) async fn until<T, F: Future<Output = Option<T>>>(what: &str, mut check: impl FnMut() -> F) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = check().await {
            return value;
        }
        assert!(Instant::now() < deadline, "timeout while waiting until {what}");
        sleep(Duration::from_millis(5)).await;
    }
}

/// Returns the value of a counter, by name and labels. A counter that is missing is 0.
fn counter(registry: &Registry, metric: &str) -> u64 {
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, registry).unwrap();
    text.lines().find_map(|line| line.strip_prefix(metric)?.strip_prefix(' ')?.parse().ok()).unwrap_or(0)
}
