//! Actions of the local operator of an agent.

use tokio::sync::mpsc::UnboundedSender;

use crate::faults::InjectedFaults;

/// Action of the operator on a running agent.
#[derive(Clone, Debug)]
pub enum OperatorAction {
    /// Close the connection without a shutdown message, and connect to the server with this index.
    MoveTo(usize),
    /// Send this payload as an event, if the agent is connected.
    Event(Vec<u8>),
    /// Add no more lines to the log. The agent drops the sender when the pause has begun.
    PauseLog(UnboundedSender<()>),
    /// End the pause of the log.
    ResumeLog,
    /// Restart, as if the local operator had restarted the agent.
    Restart,
    /// Send the shutdown message, and start a new process at once, at the server with this index.
    RestartAt(usize),
    /// Replace the faults of the agent.
    SetFaults(InjectedFaults),
    /// Send the shutdown message, and end.
    Stop,
}
