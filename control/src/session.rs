//! Sessions of agents: changes and transitions. [`Session`](crate::Session) itself is a field of the agent.

mod agent_times;
mod apply;
mod change;
mod outcome;
mod poll;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::agent::AgentInfo;
use crate::base::AgentId;

pub use agent_times::{Activity, AgentTimes, OVERDUE_AFTER};
pub use change::{
    CloseCause, CloseSession, CloseSessions, LivenessUpdate, OpenSession, OpenSessions, RecordLiveness, RefusedStartup,
};
pub use outcome::SessionOutcome;
pub use poll::{Poll, PollKind, RecordPolls};

/// Agents that are connected to one node, which cannot commit their sessions without a quorum. The info is empty until an
/// agent has sent a keepalive.
pub type UncommittedSessions = BTreeMap<AgentId, Arc<AgentInfo>>;
