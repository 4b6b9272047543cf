//! Sessions of agents: the changes that open, update and close a session, and their transitions.
//!
//! A [`Session`](crate::Session) is an agent's connection as the log knows it, and is a field of the agent. The node with
//! the connection is the session's *owner*. Each new session gets the agent's next [`Epoch`](crate::Epoch), and each update
//! names the epoch of its session. `apply` refuses an update unless that session is still open. So a node that the agent
//! has left cannot overwrite what the new owner has reported, however late its entry is committed.
//!
//! # Example
//!
//! Agent 001 moves from node 1 to node 2, and node 2 later loses contact with the majority for a while:
//!
//! | entry | result | agent afterwards |
//! | --- | --- | --- |
//! | [`OpenSessions`] from node 1 | `Opened(7)` | pending on node 1 |
//! | [`RecordLiveness`] with epoch 7 | accepted | active on node 1 |
//! | [`OpenSessions`] from node 2 | `Opened(8)`, and session 7 ends as `Superseded` | pending on node 2 |
//! | a delayed [`CloseSessions`] with epoch 7 | refused: `StaleEpoch` | unchanged |
//! | [`RecordLiveness`] with epoch 8 | accepted | active on node 2 |
//! | a `Tick` after the lease of node 2 has expired | session 8 ends as `NodeLost` | pending, without a session |
//! | [`OpenSessions`] from node 2, with `resume: Some(8)` | `Opened(9)` | on node 2 again |
//!
//! The last entry *resumes* the session: the connection stayed open, so the agent sent no new startup, and node 2 proposes
//! the entry once it has a lease again. If the agent had reached node 3 in the meantime, the agent's epoch would no longer
//! be 8, and the entry would be refused. If the agent reaches no node in time, `disconnect_missing` marks it as disconnected.
//!
//! # Files
//!
//! - `change.rs` and `apply.rs` cover Wazuh 4.x agents, as in the example.
//! - `poll.rs` and `apply/polling.rs` cover Wazuh 5.x agents. These agents send each request to any node, so they have no
//!   owner, and the time of a request decides instead of an epoch.
//! - `apply/departure.rs` records which node an agent has left, so that the agent can return after that node's restart.
//! - `agent_times.rs` holds the keepalive times that owners *withhold*. Committing every keepalive would fill the log, so
//!   an owner sends most of these times directly to the other nodes. `apply` never reads them.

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

/// The agents that are connected to a node, but have no session in the log because the node has no quorum. An agent's
/// [`AgentInfo`] is empty until the agent has sent a keepalive.
pub type UncommittedSessions = BTreeMap<AgentId, Arc<AgentInfo>>;
