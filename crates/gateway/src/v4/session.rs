//! Sessions of the agents that are connected to this node.
//!
//! [`SessionManager`](manager::SessionManager) holds their state and does no IO: it takes inputs and returns batches to
//! propose. [`driver`] connects it to the replica. [`AgentUpdateQueue`](update_queue::AgentUpdateQueue) keeps the
//! updates of one agent in order, from the socket to the log.
//! [`AgentRequestQueue`](agent_request_queue::AgentRequestQueue) sends requests to agents and returns their replies,
//! without the log.
//!
//! A connection never waits for the log. The node acknowledges a startup at once, and learns the session's epoch only when the
//! log has opened the session. Until then, the agent's updates wait in its queue without an epoch.
//!
//! # Example
//!
//! Agent 001 connects, a user restarts the agent, and the agent shuts down:
//!
//! | the session manager gets | and then |
//! | --- | --- |
//! | `Input::Connected` | queues `AgentUpdate::Open`, which the driver proposes in an `OpenSessions` with other agents |
//! | `SessionMessage::Keepalive` | queues `AgentUpdate::Liveness` behind the open update |
//! | the outcome `Opened(7)` | stores the epoch in the agent's `LocalAgent`, and proposes the liveness with epoch 7 |
//! | an event with a queued restart | writes a probe to the connection's `Sink` |
//! | `SessionMessage::ProbeAnswered` | queues `AgentUpdate::Send`, which becomes a `MarkSent` |
//! | the event of the committed permit | writes the markers and `com restart`, exactly once |
//! | `SessionMessage::Replied`, then `Shutdown` | queues `AgentUpdate::Evidence`, then `AgentUpdate::Close` |
//!
//! The close is proposed only after the evidence has its outcome, so the close cannot overtake the agent's `ok`. If the log
//! refuses an update as `StaleEpoch`, the session has ended, and the session manager tries to resume it. The log accepts the
//! resumption if only this node's lease had expired, and refuses the resumption if the agent has moved to another node.

mod agent_request;
mod agent_request_queue;
mod agent_update;
mod collector_watch;
mod daemon_survey;
mod direct_response;
mod disconnection_alerts;
mod driver;
mod group_file_sync;
mod input;
mod last_seen;
mod local_agent;
mod manager;
mod manager_handle;
mod message_counts;
pub(crate) mod package_transfer;
mod pending_replies;
mod request_tag;
mod retry_state;
mod sink;
mod times_exchange;
mod update_queue;

pub(crate) use agent_request::AgentRequestError;
pub(crate) use agent_request::QueryNumber;
pub(crate) use direct_response::DirectResponse;
pub(crate) use driver::SessionManagerTask;
pub(crate) use input::SessionMessage;
pub(crate) use input::{Connected, FirstMessage, Input};
pub(crate) use last_seen::LastSeen;
#[cfg(test)]
pub(crate) use last_seen::LastSeenClock;
pub(crate) use manager_handle::{SessionManagerHandle, StepSender};
pub(crate) use request_tag::RequestTag;
pub(crate) use sink::{BestEffortMessage, BundlePush, OutgoingMessage, SendPermit, SendRejected, Sink};
pub(crate) use sink::{ConnectionId, ReplyDropReason};
