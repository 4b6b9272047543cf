//! Events that `apply` returns. They are derived and never stored. The gateway and the caches of each node use them.

use crate::base::{AgentId, CommandId, Epoch, Generation, NodeId};
use crate::command::{CommandKind, MessageFormat, Stage};

/// A change in the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// An agent was registered.
    AgentEnrolled {
        /// The agent.
        agent: AgentId,
    },
    /// An agent was removed. Its owner closes the connection.
    AgentRemoved {
        /// The agent.
        agent: AgentId,
    },
    /// An agent enrolled again, and its former key became invalid. Its owner closes the connection.
    KeyReplaced {
        /// The agent.
        agent: AgentId,
    },
    /// A session was opened.
    SessionOpened {
        /// The agent.
        agent: AgentId,
        /// New owner.
        node: NodeId,
        /// Epoch of the session.
        epoch: Epoch,
    },
    /// A session ended. Updates with its epoch are refused from now on.
    SessionEnded {
        /// The agent.
        agent: AgentId,
        /// Former owner.
        node: NodeId,
        /// Epoch of the session.
        epoch: Epoch,
        /// Reason for the end.
        cause: EndCause,
    },
    /// An agent without an owner became disconnected: it lost its node and did not return, or it had a session without a
    /// connection.
    AgentGone {
        /// The agent.
        agent: AgentId,
        /// The one node that reports it to its analysis daemon.
        reporter: NodeId,
        /// Whether the agent announced its shutdown.
        has_stopped: bool,
    },
    /// The lease of a node expired or was returned, or a new generation of the node started.
    NodeLost {
        /// The node.
        node: NodeId,
        /// Generation that has ended.
        generation: Generation,
    },
    /// The owner of the agent may request the permit to send a delivery.
    DeliveryQueued(Dispatch),
    /// Like [`Event::DeliveryQueued`], for all agents of a new command. Each node finds its own with
    /// [`Control::queued_of`](crate::Control::queued_of).
    CommandQueued {
        /// The command.
        command: CommandId,
    },
    /// The owner has the permit to send a delivery once. It requested the permit.
    DeliverySent(Dispatch),
    /// The owner has the permit to send an active response once, which a rule triggered. It did not request the permit.
    ResponsePermitted(Dispatch),
    /// The result of a restart is open. The owner requests the agent's state.
    StateRequested(Dispatch),
    /// A staged version was released to an agent, or rolled back. Its owner checks its files.
    FilesChanged {
        /// The agent.
        agent: AgentId,
    },
    /// A delivery ended.
    DeliveryEnded {
        /// The agent.
        agent: AgentId,
        /// The command.
        command: CommandId,
        /// Final stage.
        stage: Stage,
    },
}

/// A delivery, and the session that it uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dispatch {
    /// The agent.
    pub agent: AgentId,
    /// Owner of the agent.
    pub node: NodeId,
    /// Epoch of the session.
    pub epoch: Epoch,
    /// The command.
    pub command: CommandId,
    /// Kind of the command.
    pub kind: CommandKind,
    /// Message format.
    pub format: MessageFormat,
    /// Number of the attempt, counted from 1.
    pub attempt: u32,
}

/// Reason for the end of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndCause {
    /// The agent opened another session.
    Superseded,
    /// The agent announced its shutdown.
    Shutdown,
    /// The agent sent nothing for the disconnection time.
    Silent,
    /// The agent's TCP connection closed, and the agent did not connect again in time.
    ConnectionLost,
    /// The lease of the owner expired, or the owner restarted.
    NodeLost,
    /// The agent was removed.
    AgentRemoved,
}
