//! The Raft engine with the state machine of this crate, and what this node observes of it.

pub(crate) mod leader_contact;
pub(crate) mod monitor;

use openraft::async_runtime::WatchReceiver;

use crate::error::Fatal;
use crate::state_machine::StateMachine;
use crate::types::TypeConfig;

/// Handle to the Raft engine of this node.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// Returns the reason why openraft has ended, or `None` if it runs.
pub(crate) fn end_of(raft: &Raft) -> Option<Fatal> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let error = metrics.running_state.as_ref().err()?;
    let cause = format!("Raft: {error}");
    Some(match error {
        openraft::errors::Fatal::StorageError(_) => Fatal::Disk(cause),
        openraft::errors::Fatal::Panicked | openraft::errors::Fatal::Stopped => Fatal::Software(cause),
    })
}
