//! Test support: a cluster with listeners, and requests to them.

mod client;
mod site;

use std::future::Future;
use std::time::Duration;

use tokio::time::{Instant, sleep};

pub(crate) use crate::support::replicas::free_address;
pub(crate) use client::{Reply, Request, Tls};
pub(crate) use site::{Identity, Site};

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
