//! Test support: a cluster of replicas, and for each protocol its gateways and agents.

mod replicas;
pub(crate) mod v4;
pub(crate) mod v5;

use std::future::Future;
use std::time::Duration;

use muster_test_support::timings::{DEADLINE, poll_interval};
use prometheus_client::registry::Registry;
use tokio::time::{Instant, sleep};

pub(crate) use muster_test_support::free_address;
pub(crate) use replicas::Replicas;

/// Timeout for expected events.
pub(crate) const TIMEOUT: Duration = DEADLINE;

/// Polls until `check` returns a value.
pub(crate) async fn until<T, F: Future<Output = Option<T>>>(what: &str, mut check: impl FnMut() -> F) -> T {
    let began = Instant::now();
    loop {
        if let Some(value) = check().await {
            return value;
        }
        assert!(began.elapsed() < TIMEOUT, "timeout while waiting until {what}");
        sleep(poll_interval(began.elapsed())).await;
    }
}

/// Returns the value of a counter, by name and labels. A counter that is missing is 0.
fn counter(registry: &Registry, metric: &str) -> u64 {
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, registry).unwrap();
    text.lines().find_map(|line| line.strip_prefix(metric)?.strip_prefix(' ')?.parse().ok()).unwrap_or(0)
}
