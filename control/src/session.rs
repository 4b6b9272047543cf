//! Sessions of agents: changes and transitions. [`Session`](crate::Session) itself is a field of the agent.

mod apply;
mod change;
mod keepalive_times;
mod outcome;
mod poll;

pub use change::{
    CloseCause, CloseSession, CloseSessions, LivenessUpdate, OpenSession, OpenSessions, RecordLiveness, RefusedStartup,
};
pub use keepalive_times::{KeepaliveTimes, OVERDUE_AFTER};
pub use outcome::SessionOutcome;
pub use poll::{Poll, PollKind, RecordPolls};
