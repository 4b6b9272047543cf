//! Actions of the local operator of an agent.

use crate::faults::InjectedFaults;

/// Order to a running agent.
#[derive(Clone, Debug)]
pub enum Order {
    /// Close the connection without a shutdown message, and connect to the server with this index.
    MoveTo(usize),
    /// Send this payload as an event, if the agent is connected.
    Event(Vec<u8>),
    /// Restart, as if the local operator had restarted the agent.
    Restart,
    /// Replace the faults of the agent.
    Quirks(InjectedFaults),
    /// Send the shutdown message, and end.
    Stop,
}
