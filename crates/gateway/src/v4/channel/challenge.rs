//! Replay protection for startup messages.
//!
//! A recorded session can be sent again, and its messages still decrypt. But agents number their messages across
//! connections, processes and nodes. A startup whose number is not higher than the highest known one has two possible
//! causes. It is a replay, or the agent's counter was reset, for example by a restored disk. The node acknowledges it,
//! because agents wait for the ack, and sends a request with an unpredictable number. Only the owner of the key can
//! reply. Without this reply the startup has no effect.

use muster_control::{AgentId, LogIndex};
use muster_wazuh::v4::{FromAgent, RequestNumber, SequenceNumber, Startup, ToAgent};

use super::Channel;
use crate::port::is_draining;

/// A message that the agent's key decrypted.
pub(super) struct Message {
    /// Sequence number of the message.
    pub(super) sequence: SequenceNumber,
    /// Log index that this node had applied when the message arrived.
    pub(super) at: LogIndex,
    pub(super) payload: Vec<u8>,
}

impl Message {
    /// Returns whether the message is an event.
    pub(super) fn is_event(&self) -> bool {
        matches!(FromAgent::decode(&self.payload), FromAgent::Event(_))
    }
}

/// Request that the sender of an unverified message must answer.
pub(super) struct Challenge {
    number: String,
}

impl Challenge {
    /// Creates a challenge with an unpredictable number.
    pub(super) fn new() -> Self {
        Self { number: format!("c{:016x}", rand::random::<u64>()) }
    }

    /// Returns the request for the sender. Any reply to it proves the key.
    pub(super) fn request(&self) -> ToAgent<'_> {
        ToAgent::state_query(RequestNumber::new(&self.number).expect("a short word"))
    }

    /// Returns whether a message is the reply to this challenge.
    pub(super) fn is_met_by(&self, message: &FromAgent<'_>) -> bool {
        let (FromAgent::Reply { number, .. } | FromAgent::RequestAck(number)) = message else { return false };
        number.as_str() == self.number
    }
}

impl Channel {
    /// Returns whether a startup may be a replay, according to the state of this node. A startup that is refused anyway
    /// needs no challenge.
    pub(super) fn may_be_replay(&self, agent: AgentId, startup: &Startup<'_>, sequence: SequenceNumber) -> bool {
        self.config.channel.verify_msg_id && self.newest(agent) >= Some(sequence.get()) && self.would_take(startup)
    }

    /// Returns whether a startup is accepted: its version is allowed, and this node is not draining.
    pub(super) fn would_take(&self, startup: &Startup<'_>) -> bool {
        self.admit(startup).is_ok() && !is_draining(&self.replica)
    }

    /// Returns the highest known sequence number of the agent. The log may contain a lower one than the agent's
    /// connection on this node.
    pub(super) fn newest(&self, agent: AgentId) -> Option<u64> {
        let view = self.replica.view();
        let logged = view.control.agents().get(agent).and_then(|agent| agent.counter).map(|counter| counter.get());
        logged.max(self.key_owners.newest(agent))
    }
}
