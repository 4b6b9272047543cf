//! Sessions of the agents that are connected to this node.
//!
//! [`SessionManager`](manager::SessionManager) holds their state and does no IO: it takes inputs and returns batches to
//! propose. [`driver`] connects it to the replica. [`AgentUpdateQueue`](update_queue::AgentUpdateQueue) keeps the
//! updates of one agent in order, from the socket to the log.
//! [`AgentRequestQueue`](agent_request_queue::AgentRequestQueue) sends requests to agents and returns their replies,
//! without the log.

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
