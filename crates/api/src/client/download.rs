//! Large responses and streams of events. The client reads them in parts.

use std::future::pending;
use std::time::Duration;

use anyhow::Context;
use tokio::time::{sleep, timeout};

use super::majority_probe::MajorityProbe;
use super::request_error::{check_status, read};
use super::{Client, Frontend, Hint, NoMajority, REQUEST_TIMEOUT};
use crate::Request;
use crate::probes::CheckReadiness;

/// Interval of the probes for a lost majority. It is shorter than that of the heartbeats in a stream of events, which is
/// 15 s, because each heartbeat starts the probes again.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// Beginning of a heartbeat in a stream of events.
const HEARTBEAT: &[u8] = b":";

/// Timeout for a whole download. [`REQUEST_TIMEOUT`] limits the time between two parts.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

impl<F: Frontend> Client<F> {
    /// Downloads a response, and returns its bytes.
    ///
    /// # Errors
    /// The same as for [`Client::download`].
    pub async fn bytes<T>(&mut self, request: Request<T>) -> anyhow::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let append = |part: &[u8]| {
            bytes.extend_from_slice(part);
            Ok(())
        };
        self.download(request, append).await?;
        Ok(bytes)
    }

    /// Downloads a large response, and passes each part to `take`. Repeats the request only until the response starts.
    ///
    /// # Errors
    /// Fails like [`Client::send`], or if the node interrupts the response. Also returns the errors of `take`.
    pub async fn download<T>(
        &mut self,
        request: Request<T>,
        mut take: impl FnMut(&[u8]) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut response = self.send_with_retries(&request, Some(DOWNLOAD_TIMEOUT), check_status).await?;
        loop {
            let part = tokio::select! {
                part = timeout(REQUEST_TIMEOUT, response.chunk()) => part,
                never = self.probe_majority() => match never {},
            };
            let part = part.with_context(|| format!("the node sent no data for {} s", REQUEST_TIMEOUT.as_secs()))?;
            match part.map_err(reqwest::Error::without_url).context("the response was interrupted")? {
                Some(part) => {
                    if !part.starts_with(HEARTBEAT) {
                        self.frontend.available();
                    }
                    take(&part)?;
                }
                None => return Ok(()),
            }
        }
    }

    /// Reports when the current node loses the majority, and when it has one again.
    async fn probe_majority(&mut self) -> ! {
        if !self.frontend.reports_outages() {
            pending::<()>().await;
        }
        let node = &self.nodes[self.node];
        let mut probe = MajorityProbe::default();
        loop {
            sleep(PROBE_INTERVAL).await;
            match probe.has_majority(read(self.build(node, &CheckReadiness::request()).send().await).await) {
                Some(true) => self.frontend.available(),
                Some(false) => {
                    let cause = NoMajority::error(node, Vec::new(), self.frontend.hint(Hint::NoMajority));
                    self.frontend.unavailable(&cause);
                }
                None => {}
            }
        }
    }
}
