//! Test support: a cluster with gateways, and agents that connect to it.

mod agent;
mod gateways;
mod release;
pub(crate) mod replicas;
mod tls;
mod transport;

use std::future::Future;
use std::time::Duration;

use tokio::time::{Instant, sleep};

pub(crate) use agent::{Agent, Dialect, Pushed};
pub(crate) use gateways::Site;
pub(crate) use release::Release;
pub(crate) use replicas::free_address;
pub(crate) use tls::{Authority, Credentials, Tls, records};
pub(crate) use transport::{Transport, Wire};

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
