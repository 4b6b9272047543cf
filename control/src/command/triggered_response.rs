//! Active responses that rules triggered: messages that an analysis daemon wrote for agents.

use minicbor::{Decode, Encode};

use crate::base::{AgentId, Timestamp, levels};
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

/// The end of a delivery to agents that were connected to the node of the analysis daemon. That node needs no send
/// permit, because no other node knows the messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DirectDelivery {
    /// What became of the messages.
    #[n(0)]
    pub result: DirectResult,
    /// Time of this result. Without a quorum, it can be long before the entry.
    #[n(1)]
    pub at: Timestamp,
}
levels! { struct DirectDelivery { V0_5: result, at } }

/// Result of a [`DirectDelivery`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum DirectResult {
    /// The node wrote the whole message.
    #[n(0)]
    Written,
    /// The node may have written the message, or a part of it.
    #[n(1)]
    Unproven,
    /// The node wrote nothing, because the agent was not ready in time.
    #[n(2)]
    Expired,
}
levels! { enum DirectResult { V0_5: Written, Unproven, Expired } }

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
