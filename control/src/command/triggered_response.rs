//! Active responses that rules triggered: messages that an analysis daemon wrote for agents.

use minicbor::{Decode, Encode};

use crate::base::{AgentId, levels};
use crate::command::MessageFormat;

/// Messages of an analysis daemon, in the form in which agents receive them. One command contains those of a few
/// milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TriggeredResponse {
    /// Format of the messages. Agents of other versions cannot read it. It is `None` if the messages are not for the
    /// agents' active response.
    #[n(0)]
    pub format: Option<MessageFormat>,
    /// The messages, in the order in which the daemon wrote them. They are removed when no agent has to receive them any
    /// more.
    #[n(1)]
    pub messages: Vec<TriggeredMessage>,
}
levels! { struct TriggeredResponse { WAZUH_COMPATIBILITY: format, messages } }

/// One message of an analysis daemon.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TriggeredMessage {
    /// Agent that receives the message. With `None`, all agents of the command receive it.
    #[n(0)]
    pub agent: Option<AgentId>,
    /// Payload for the agent's connection.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub payload: Vec<u8>,
}
levels! { struct TriggeredMessage { WAZUH_COMPATIBILITY: agent, payload } }

impl TriggeredResponse {
    /// Returns the number of bytes in all messages.
    pub(crate) fn message_bytes(&self) -> usize {
        self.messages.iter().map(|message| message.payload.len()).sum()
    }

    /// Returns the agent and the size of each message that names an agent and is not empty.
    pub(crate) fn addressed_bytes(&self) -> impl Iterator<Item = (AgentId, usize)> {
        let messages = self.messages.iter().filter(|message| !message.payload.is_empty());
        messages.filter_map(|message| Some((message.agent?, message.payload.len())))
    }

    /// Returns the payloads for one agent of the command, in order.
    pub fn payloads_for(&self, agent: AgentId) -> impl Iterator<Item = &[u8]> {
        let is_for_agent = move |message: &&TriggeredMessage| message.agent.is_none_or(|only| only == agent);
        self.messages.iter().filter(is_for_agent).map(|message| &message.payload[..])
    }
}
