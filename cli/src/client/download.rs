//! Large responses and streams of events. The client reads them in parts.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use anyhow::Context;
use reqwest::{Method, RequestBuilder};
use tokio::time::{sleep, timeout};

use super::majority_probe::MajorityProbe;
use super::outage_notice::OutageNotice;
use super::request_error::{check_status, read};
use super::{Client, REQUEST_TIMEOUT};

/// Interval of the probes for a lost majority. It is shorter than that of the heartbeats in a stream of events, which is
/// 15 s, because each heartbeat starts the probes again.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// Beginning of a heartbeat in a stream of events.
const HEARTBEAT: &[u8] = b":";

impl Client {
    /// Downloads a large response, and passes each part to `take`. Repeats the request only until the response starts.
    ///
    /// # Errors
    /// Fails if the node refuses the request, does not respond within [`RETRY_TIMEOUT`](super::RETRY_TIMEOUT), or
    /// interrupts the response. Also returns the errors of `take`.
    pub(crate) async fn download(
        &mut self,
        path: &str,
        take: impl FnMut(&[u8]) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.download_after(path, None, take).await
    }

    /// Downloads events like [`Client::download`]. Begins after the event with the id `last_event`.
    ///
    /// # Errors
    /// The same as for [`Client::download`].
    pub(crate) async fn download_after(
        &mut self,
        path: &str,
        last_event: Option<&str>,
        mut take: impl FnMut(&[u8]) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        // The whole response may take longer than [`REQUEST_TIMEOUT`], which limits the time between two parts instead.
        let prepare = |request: RequestBuilder| {
            let request = request.timeout(Duration::from_secs(24 * 3600));
            if let Some(id) = last_event { request.header("last-event-id", id) } else { request }
        };
        let mut response = self.send_with_retries(Method::GET, path, prepare, check_status).await?;
        loop {
            let part = tokio::select! {
                part = timeout(REQUEST_TIMEOUT, response.chunk()) => part,
                never = self.probe_majority() => match never {},
            };
            let part = part.with_context(|| format!("{path}: no data received for {} s", REQUEST_TIMEOUT.as_secs()))?;
            match part.map_err(reqwest::Error::without_url).with_context(|| format!("{path}: response interrupted"))? {
                Some(part) => {
                    if !part.starts_with(HEARTBEAT) {
                        self.outage.succeeded();
                    }
                    take(&part)?;
                }
                None => return Ok(()),
            }
        }
    }

    /// Reports when the current node loses the majority, and when it has one again. Only for commands that follow events.
    async fn probe_majority(&mut self) -> Infallible {
        if self.outage == OutageNotice::Off {
            return pending().await;
        }
        let node = &self.nodes[self.node];
        let mut probe = MajorityProbe::default();
        loop {
            sleep(PROBE_INTERVAL).await;
            let response = read(self.http.get(format!("{node}/readyz")).send().await).await;
            probe.take(response, node, &mut self.outage);
        }
    }
}
