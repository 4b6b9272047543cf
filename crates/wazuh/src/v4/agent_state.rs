//! The reply to `agent getstate` (`docs/internals/agent-protocol.md`, section 4.6). It distinguishes a new agent process from an
//! old one.

use serde::{Deserialize, Serialize};

/// State that an agent's daemon reports. The counters start at zero in a new process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentState {
    /// Connection state. It is `connected` in every reply that arrives.
    #[serde(default)]
    pub status: String,
    /// Local time of the last keepalive, as `YYYY-MM-DD HH:MM:SS`. Empty until the process has sent its first
    /// keepalive.
    pub last_keepalive: String,
    /// Local time of the last ack, in the same format.
    #[serde(default)]
    pub last_ack: String,
    /// Number of collected events.
    #[serde(default)]
    pub msg_count: u64,
    /// Number of sent messages, with control messages.
    pub msg_sent: u64,
    /// Number of events in the buffer.
    #[serde(default)]
    pub msg_buffer: u64,
    /// Whether the agent has an event buffer.
    #[serde(default)]
    pub buffer_enabled: bool,
}

#[derive(Serialize, Deserialize)]
struct Reply {
    error: u32,
    data: AgentState,
}

impl AgentState {
    /// Parses the body of a reply. Returns `None` for an error or another message.
    pub fn from_reply(body: &[u8]) -> Option<Self> {
        let reply: Reply = serde_json::from_slice(body).ok()?;
        (reply.error == 0).then_some(reply.data)
    }

    /// Returns the body of a reply, in the format of an agent.
    pub fn to_reply(&self) -> Vec<u8> {
        serde_json::to_vec(&Reply { error: 0, data: self.clone() }).expect("numbers and strings are always valid JSON")
    }

    /// Returns whether this process has sent a keepalive. A new process sends the first one after one keepalive
    /// interval.
    pub fn has_sent_keepalive(&self) -> bool {
        !self.last_keepalive.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REAL: &[u8] = br#"{"error":0,"data":{"status":"connected","last_keepalive":"2026-11-22 08:29:34","last_ack":"2026-11-22 08:29:35","msg_count":0,"msg_sent":5,"msg_buffer":0,"buffer_enabled":true}}"#;

    #[test]
    fn state_of_a_real_agent_round_trips() {
        let state = AgentState::from_reply(REAL).unwrap();
        assert_eq!((state.msg_sent, state.has_sent_keepalive()), (5, true));
        assert_eq!(state.to_reply(), REAL);
    }

    #[test]
    fn errors_and_other_replies_are_not_a_state() {
        for body in [&br#"{"error":1,"data":{},"message":"Statistics unavailable"}"#[..], b"err x", b"ok {}", b""] {
            assert_eq!(AgentState::from_reply(body), None);
        }
    }
}
