//! The vulnerability feed of the manager.
//!
//! Agents name the offset of the feed in their sessions with packages, and the manager refuses any other than its own.
//! When the offset grows, agents request a new scan.

use std::io::ErrorKind;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hyper::{Response, StatusCode};
use muster_control::AgentId;
use muster_spool::AgentShares;
use muster_wazuh::v5::RequestError;
use serde::Deserialize;
use serde_json::json;

use super::faults::{Faults, Purpose};
use super::socket::{Failure, MAX_RESPONSE, Socket, accepted};
use crate::v5::config::ManagerConfig;
use crate::v5::pieces::Pieces;
use crate::v5::request_body::exceeded;
use crate::v5::response;

/// Timeout for the offset.
const OFFSET_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout for the request of a scan. Agents wait 10 s.
const SCAN_TIMEOUT: Duration = Duration::from_secs(5);

/// Requests for scans that wait for the manager. All agents send one after an update of the feed.
const MAX_SCANS: usize = 32;

/// The socket of the vulnerability scanner.
pub(crate) struct Feed {
    socket: Socket,
    /// The newest offset that the manager has reported.
    offset: Mutex<Option<u64>>,
    scans: AgentShares,
    faults: Arc<Faults>,
}

#[derive(Deserialize)]
struct Offset {
    offset: u64,
}

#[derive(Deserialize)]
struct ScanRequest {
    feed_offset: u64,
}

impl Feed {
    /// Creates an instance that records its results in `faults`.
    pub(super) fn new(config: &ManagerConfig, faults: Arc<Faults>) -> Self {
        let socket = Socket { path: config.sockets.join("vd-http.sock"), max_response: MAX_RESPONSE };
        Self { socket, offset: Mutex::default(), scans: AgentShares::new(1, MAX_SCANS), faults }
    }

    /// Returns the offset for agents, without a request. It is 0 until the manager has reported one.
    pub(crate) fn offset(&self) -> u64 {
        self.known().unwrap_or_default()
    }

    /// Requests the offset. After a failure, the previous one stays.
    pub(super) async fn refresh(&self) {
        let body = self.socket.get("/vulnerability-detector/offset", OFFSET_TIMEOUT).await.and_then(accepted);
        let failure = match body.and_then(|body| serde_json::from_slice(&body).map_err(|_| Failure::Invalid)) {
            Ok(Offset { offset }) => {
                *self.known() = Some(offset);
                None
            }
            // The manager may have no scanner. It then accepts any offset.
            Err(Failure::Connect(ErrorKind::NotFound)) if self.known().is_none() => None,
            Err(failure) => Some(failure),
        };
        self.faults.record(Purpose::Feed, None, failure);
    }

    /// Requests a scan of an agent.
    ///
    /// # Errors
    /// [`RequestError::Unavailable`] if the manager does not accept it. The agent repeats it after its next notify
    /// message.
    pub(crate) async fn scan(&self, agent: AgentId, body: &[u8]) -> Result<Response<Pieces>, RequestError> {
        let ScanRequest { feed_offset } =
            serde_json::from_slice(body).map_err(|_| RequestError::InvalidMessage("invalid_body"))?;
        let offset = self.known().ok_or(RequestError::Unavailable)?;
        if feed_offset != offset {
            let mismatch = json!({ "error": "version_mismatch", "current_version": offset });
            return Ok(response::json(StatusCode::CONFLICT, &mismatch));
        }
        let _scan = self.scans.take(agent, 1).map_err(exceeded)?;
        // Only this request has the id without leading zeros.
        let request = json!({ "agent_id": agent.get().to_string() });
        let result = self.socket.post("/vulnerability-detector/scan", &request, SCAN_TIMEOUT).await.and_then(accepted);
        self.faults.record(Purpose::Scan, Some(agent), result.as_ref().err().copied());
        result.map(|_| response::json(StatusCode::OK, &json!({}))).map_err(|_| RequestError::Unavailable)
    }

    fn known(&self) -> MutexGuard<'_, Option<u64>> {
        self.offset.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
