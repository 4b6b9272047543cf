//! Forwards events to the engine of a Wazuh 5.0 manager (`docs/internals/agent-protocol-5.md`, section 4.5).
//!
//! Requests of agents never wait for the engine. Batches wait in a spool (`docs/operations/events.md`). If it is full,
//! the loudest agents keep their events.
//!
//! Wazuh also forwards events of 4.x agents. In their header line, it leaves out the groups.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::body::Bytes;
use hyper::client::conn::http1::handshake;
use hyper::header::{CONNECTION, CONTENT_TYPE, HOST};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use muster_control::AgentId;
use muster_spool::{LossCause, Reader, Record, Refusal, Spool, SpoolConfig};
use muster_wazuh::v5::split_events;
use tokio::net::UnixStream;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::v5::config::EngineConfig;
use crate::v5::metrics::{BatchResult, Metrics};
use crate::v5::pieces::Pieces;

/// Timeout for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay before a batch is sent again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Failures of the engine after which a batch is dropped. Otherwise a batch that the engine cannot process would hold up
/// the events of all agents.
const MAX_FAILURES: usize = 10;

/// Longest wait for a batch. After it, the writer checks whether the node is stopping.
const IDLE_TIMEOUT: Duration = Duration::from_millis(100);

/// Time for which a stopping node still sends batches that could also stay in the spool.
const SEND_AT_STOP: Duration = Duration::from_secs(1);

/// The batches that wait for the engine. Clones share them.
#[derive(Clone)]
pub(crate) struct Engine(Arc<Spool>);

/// Sends the waiting events.
struct EngineWriter {
    socket: PathBuf,
    spool: Arc<Spool>,
    metrics: Metrics,
    /// Whether the log already contains a message about the missing engine.
    is_absent: bool,
}

/// Reason why a batch was not sent.
#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error("cannot connect: {0}")]
    Connect(#[from] io::Error),
    #[error("the request failed: {0}")]
    Request(#[from] hyper::Error),
    #[error("no response in time")]
    Timeout,
    #[error("status {0}")]
    Status(StatusCode),
}

impl Engine {
    /// Reads the spool. Returns it with the task that sends its batches to the Unix socket at `socket` until `stop`.
    ///
    /// # Errors
    /// If a thread cannot start.
    pub(crate) fn open(
        socket: &Path,
        config: &EngineConfig,
        metrics: Metrics,
        stop: CancellationToken,
    ) -> io::Result<(Self, impl Future<Output = ()> + use<>)> {
        let counted = metrics.clone();
        let on_drop = move |cause, batches| {
            let result = match cause {
                LossCause::FULL => BatchResult::Full,
                LossCause::DAMAGED => BatchResult::Damaged,
                _ => BatchResult::Stopped,
            };
            counted.batches(result, batches);
        };
        let limits = SpoolConfig { receiver: "the engine", backlog: config.backlog, disk: config.spool.clone() };
        let (spool, reader) = Spool::open(limits, metrics.engine_waiting.clone(), on_drop)?;
        let spool = Arc::new(spool);
        let writer = EngineWriter { socket: socket.to_owned(), spool: Arc::clone(&spool), metrics, is_absent: false };
        Ok((Self(spool), writer.run(reader, stop)))
    }

    /// Checks whether there is space for a batch: the header line and the events of an agent, uncompressed.
    ///
    /// # Errors
    /// If the agent has to keep the batch.
    pub(crate) fn check(&self, agent: AgentId, text: &Bytes) -> Result<(), Refusal> {
        self.0.check(agent, std::slice::from_ref(text))
    }

    /// Adds a batch for which there is space.
    pub(crate) fn push(&self, agent: AgentId, text: Bytes) {
        self.0.push_accepted(agent, vec![text]);
    }

    /// Returns what is wrong with the spool, for the operator.
    pub(crate) fn fault(&self) -> Option<String> {
        self.0.fault()
    }

    /// Returns a description with the noisiest agents, if batches are late.
    pub(crate) fn delay(&self) -> Option<String> {
        self.0.delay()
    }

    /// Writes the waiting batches to the spool, after the writer has ended.
    pub(crate) async fn close(self) {
        if let Err(error) = spawn_blocking(move || self.0.close()).await {
            tracing::error!(%error, "closing the spool of the engine failed");
        }
    }
}

impl EngineWriter {
    /// Sends batches until `stop`. After it, it continues while the engine accepts them. It does so only for a short
    /// time if the spool can keep the others.
    async fn run(mut self, mut reader: Reader, stop: CancellationToken) {
        let (mut is_sent, mut stopped_at) = (false, None);
        loop {
            if stop.is_cancelled() {
                stopped_at.get_or_insert_with(Instant::now);
            }
            let timeout = if stopped_at.is_some() { Duration::ZERO } else { IDLE_TIMEOUT };
            let read = spawn_blocking(move || {
                if is_sent {
                    reader.advance();
                }
                (reader.peek(timeout).cloned(), reader)
            });
            let Ok((batch, returned)) = read.await else { return };
            reader = returned;
            if stopped_at.is_some_and(|at| batch.is_none() || (at.elapsed() > SEND_AT_STOP && self.spool.is_durable()))
            {
                return;
            }
            is_sent = batch.is_some();
            if let Some(batch) = batch
                && !self.write(batch, &stop).await
            {
                return;
            }
        }
    }

    /// Sends a batch. If the engine finds it too large, it sends the events in smaller batches. Returns `false` if the
    /// node stops first.
    async fn write(&mut self, batch: Record, stop: &CancellationToken) -> bool {
        let mut parts = vec![batch.data];
        while let Some(text) = parts.pop() {
            let result = self.send(batch.agent, &text, stop).await;
            if result == Some(BatchResult::Stopped) {
                return false;
            }
            let halves = if result.is_none() { split_events(&text) } else { None };
            if let Some([first, second]) = halves {
                parts.push(Bytes::from(second));
                parts.push(Bytes::from(first)); // the next one
                continue;
            }
            self.metrics.batch(result.unwrap_or(BatchResult::Refused));
        }
        true
    }

    /// Sends events until the engine decides about them, or until `stop`. Returns `None` if they are too large.
    async fn send(&mut self, agent: AgentId, text: &Bytes, stop: &CancellationToken) -> Option<BatchResult> {
        let mut failures = 0;
        loop {
            let error = match timeout(REQUEST_TIMEOUT, request(&self.socket, agent, text.clone())).await {
                Ok(Ok(status)) if !is_temporary(status) => {
                    if std::mem::take(&mut self.is_absent) {
                        tracing::info!(socket = %self.socket.display(), "the engine accepts events again");
                    }
                    return match status {
                        StatusCode::PAYLOAD_TOO_LARGE => None,
                        status if status.is_success() => Some(BatchResult::Engine),
                        _ => Some(BatchResult::Refused),
                    };
                }
                Ok(Ok(status)) => SendError::Status(status),
                Ok(Err(error)) => error,
                Err(_) => SendError::Timeout,
            };
            failures += usize::from(error.is_failure());
            if failures == MAX_FAILURES {
                tracing::warn!(agent_id = %agent, %error, "the engine fails to process events of an agent, they are dropped");
                return Some(BatchResult::Refused);
            }
            if !std::mem::replace(&mut self.is_absent, true) {
                tracing::warn!(socket = %self.socket.display(), %error, "the engine is not accepting events, retrying");
            }
            if stop.run_until_cancelled(sleep(RETRY_DELAY)).await.is_none() {
                return Some(BatchResult::Stopped);
            }
        }
    }
}

impl SendError {
    /// Returns whether the engine may have failed because of the events. Otherwise it is absent, or has too much to do.
    fn is_failure(&self) -> bool {
        match self {
            Self::Request(_) | Self::Timeout => true,
            Self::Status(status) => status.is_server_error() && *status != StatusCode::SERVICE_UNAVAILABLE,
            Self::Connect(_) => false,
        }
    }
}

/// Returns whether the engine may accept the same events later.
fn is_temporary(status: StatusCode) -> bool {
    status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS
}

/// Sends one request on a new connection, and returns the status of the response.
async fn request(socket: &Path, agent: AgentId, text: Bytes) -> Result<StatusCode, SendError> {
    let stream = UnixStream::connect(socket).await?;
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await?;
    // The connection ends with `sender`, and reports its errors there.
    tokio::spawn(connection);
    let request = Request::post("/events/enriched")
        .header(HOST, "localhost")
        .header(CONNECTION, "close")
        .header(CONTENT_TYPE, "application/x-ndjson")
        .header("x-wazuh-agent-id", agent.to_string())
        .body(Pieces::from_iter([text]))
        .expect("all parts of the request are valid");
    Ok(sender.send_request(request).await?.status())
}
