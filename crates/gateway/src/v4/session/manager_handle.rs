//! The handle of the session manager.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use muster_control::AgentId;
use muster_wazuh::v4::{AgentQuery, AgentVersion, UpgradeStep};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::agent_request::{AgentRequest, AgentRequestBody, AgentRequestError};
use super::input::Input;
use super::last_seen::{LastSeenClock, RecentEvents};
use super::pending_replies::PendingReplies;
use super::sink::ConnectionId;

/// Sends inputs to the session manager. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SessionManagerHandle {
    inputs: mpsc::Sender<Input>,
    last_seen_clock: LastSeenClock,
    next_connection: Arc<AtomicU64>,
    expected: PendingReplies,
    pub(crate) recent_events: Arc<RecentEvents>,
}

impl SessionManagerHandle {
    /// Returns the handle of the session manager that reads these inputs.
    pub(super) fn new(inputs: mpsc::Sender<Input>, last_seen_clock: LastSeenClock, expected: PendingReplies) -> Self {
        Self {
            inputs,
            last_seen_clock,
            next_connection: Arc::new(AtomicU64::new(ConnectionId::GONE.0 + 1)),
            expected,
            recent_events: Arc::default(),
        }
    }

    /// Returns the id for a new connection.
    pub(crate) fn new_connection_id(&self) -> ConnectionId {
        ConnectionId(self.next_connection.fetch_add(1, Ordering::Relaxed))
    }

    /// Returns the clock for the [`LastSeen`](super::LastSeen) of connections.
    pub(crate) fn last_seen_clock(&self) -> LastSeenClock {
        self.last_seen_clock
    }

    /// Sends an input, and waits while the channel is full. If the session manager has stopped, the input is lost.
    pub(crate) async fn send(&self, input: Input) {
        _ = self.inputs.send(input).await;
    }

    /// Returns the pending replies.
    pub(crate) fn expected(&self) -> &PendingReplies {
        &self.expected
    }

    /// Sends a query to an agent of this node and returns the body of its reply.
    ///
    /// # Errors
    ///
    /// If there is no reply by `deadline`.
    pub(crate) async fn query(
        &self,
        agent: AgentId,
        query: AgentQuery,
        deadline: Instant,
    ) -> Result<Vec<u8>, AgentRequestError> {
        send_request(&self.inputs, agent, query.into(), deadline).await
    }

    /// Sends a probe on the current connection of an agent of this node, and returns the body of its reply.
    ///
    /// # Errors
    ///
    /// If the agent has no connection, if this ends, or if there is no reply by `deadline`.
    pub(crate) async fn probe(&self, agent: AgentId, deadline: Instant) -> Result<Vec<u8>, AgentRequestError> {
        send_request(&self.inputs, agent, AgentRequestBody::Probe, deadline).await
    }
}

/// Sends upgrade steps to agents of this node. It does not prevent the session manager from stopping.
#[derive(Clone)]
pub(crate) struct StepSender(mpsc::WeakSender<Input>);

impl StepSender {
    /// Uses the session manager that reads these inputs.
    pub(super) fn new(inputs: &mpsc::Sender<Input>) -> Self {
        Self(inputs.downgrade())
    }

    /// Sends one step and returns the body of the reply.
    ///
    /// # Errors
    ///
    /// If there is no reply by `deadline`.
    pub(crate) async fn send(
        &self,
        agent: AgentId,
        step: &UpgradeStep<'_>,
        version: AgentVersion,
        deadline: Instant,
    ) -> Result<Vec<u8>, AgentRequestError> {
        let inputs = self.0.upgrade().ok_or(AgentRequestError::Moved)?;
        send_request(&inputs, agent, AgentRequestBody::Step(step.request(version)), deadline).await
    }
}

async fn send_request(
    inputs: &mpsc::Sender<Input>,
    agent: AgentId,
    body: AgentRequestBody,
    deadline: Instant,
) -> Result<Vec<u8>, AgentRequestError> {
    let (reply, receiver) = oneshot::channel();
    let exchange = async {
        _ = inputs.send(Input::AgentRequest(AgentRequest { agent, body, deadline, reply })).await;
        receiver.await.unwrap_or(Err(AgentRequestError::Moved)) // the manager has stopped, its agents move
    };
    timeout_at(deadline, exchange).await.unwrap_or(Err(AgentRequestError::NoReply))
}
