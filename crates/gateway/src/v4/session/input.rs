//! Inputs that connections send to the session manager.

use std::sync::Arc;

use muster_control::{
    AgentId, AgentInfo, CommandId, Epoch, LogIndex, MessageCounter, RefusedStartup, ShortText, StateReply, Timestamp,
};

use super::agent_request::{AgentRequest, QueryNumber};
use super::direct_response::DirectResponse;
use super::last_seen::LastSeen;
use super::sink::{BestEffortMessage, ConnectionId, SendPermit, Sink};

/// Event on a connection. The inputs of one connection arrive in the order in which they happened.
pub(crate) enum Input {
    /// The node received a valid startup and sent the ack.
    Connected(Connected),
    /// The node received a valid message.
    Message {
        /// The agent.
        agent: AgentId,
        /// Its connection.
        connection: ConnectionId,
        /// The message.
        message: SessionMessage,
    },
    /// The node refused a startup, so there is no session.
    Refused(RefusedStartup),
    /// A caller sends a request to an agent.
    AgentRequest(AgentRequest),
    /// Agents have to connect again over TCP, because this node refuses them from now on.
    Reconnect(Vec<AgentId>),
    /// This node stops. Agents that close their connections from now on are on their way to other nodes, and not lost.
    Stopping,
    /// The analysis daemon sends a message to an agent.
    Offered {
        /// The agent.
        agent: AgentId,
        /// The message.
        offer: BestEffortMessage,
    },
    /// The analysis daemon sends an active response to an agent that may be connected here.
    Response(DirectResponse),
    /// All pushed files went to the socket, or almost all.
    Pushed {
        /// The agent.
        agent: AgentId,
        /// Its connection.
        connection: ConnectionId,
    },
    /// A delivery that agents do not answer was written completely.
    Written {
        /// The agent.
        agent: AgentId,
        /// The delivery.
        permit: SendPermit,
    },
    /// No byte of a delivery was written, and none will be. The last messages of its connection follow.
    Unwritten {
        /// The agent.
        agent: AgentId,
        /// The delivery.
        permit: SendPermit,
    },
    /// The connection is closed.
    Disconnected {
        /// The agent.
        agent: AgentId,
        /// Its connection.
        connection: ConnectionId,
        /// Deliveries of which no byte went to the socket.
        unwritten: Vec<SendPermit>,
        /// Whether the agent counts as lost unless it connects again soon. This is `true` when a TCP connection closes, except
        /// while the node stops: the agents are then moving to other nodes.
        is_lost: bool,
    },
}

/// A connection that is ready: its startup was acknowledged, or it resumes a session without a startup.
pub(crate) struct Connected {
    /// The agent.
    pub(crate) agent: AgentId,
    /// Id of the connection.
    pub(crate) connection: ConnectionId,
    /// IP address and port of the agent.
    pub(crate) peer: ShortText,
    /// First message of the connection.
    pub(crate) began: FirstMessage,
    /// Time of the last valid message on the connection.
    pub(crate) last_seen: Arc<LastSeen>,
    /// Sends messages to the agent.
    pub(crate) sink: Arc<dyn Sink>,
}

/// First message of a connection.
pub(crate) enum FirstMessage {
    /// A startup.
    Startup {
        /// `Wazuh vX.Y.Z`, if the startup contains it.
        version: Option<ShortText>,
        /// Log index that this node had applied when the startup arrived.
        at: LogIndex,
        /// Message number of the startup.
        counter: Option<MessageCounter>,
    },
    /// Another message, after an expired lease ended the session with this epoch. UDP has no connections, so agents do
    /// not notice that their node restarted.
    Resumed(Epoch),
}

/// Message that an agent sends after its startup, as far as its session needs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionMessage {
    /// Any valid message. It shows that the agent is active.
    Active,
    /// A keepalive.
    Keepalive {
        /// Time of arrival.
        at: Timestamp,
        /// Agent info, if it differs from the previous one on this connection.
        info: Option<Box<AgentInfo>>,
    },
    /// The agent reported that a new process of it started, in the message with this number.
    Started(MessageCounter),
    /// The agent confirmed this attempt of a command.
    Replied(CommandId, u32),
    /// The agent refused this attempt of a command, with this reason.
    Refused(CommandId, u32, ShortText),
    /// The agent replied to the probe before a command.
    ProbeAnswered(StateReply),
    /// The agent replied to a request for its state after a restart.
    State(StateReply),
    /// The agent replied to a pending request.
    Reply(QueryNumber, Vec<u8>),
    /// The agent confirmed that it received a request. Agents confirm requests over UDP only.
    RequestAcked(QueryNumber),
    /// The agent reported the result of its upgrade.
    Upgraded(Result<(), ShortText>),
    /// The agent refused this part of its group files.
    FilesRefused(ShortText),
    /// The agent's process shuts down in an orderly way.
    Shutdown,
}
