//! A request to an agent of this node, and its request number.

use std::fmt;
use std::str::FromStr;

use muster_control::AgentId;
use muster_wazuh::v4::{AgentQuery, Component, RequestNumber};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// A request to an agent with a waiting caller.
#[derive(Debug)]
pub(crate) struct AgentRequest {
    /// The agent.
    pub(crate) agent: AgentId,
    /// The request.
    pub(crate) body: AgentRequestBody,
    /// Deadline for the reply.
    pub(crate) deadline: Instant,
    /// Returns the body of the reply to the caller.
    pub(crate) reply: oneshot::Sender<Result<Vec<u8>, AgentRequestError>>,
}

/// Content of a request to an agent. These requests are not in the log.
#[derive(Debug)]
pub(crate) enum AgentRequestBody {
    /// A query, which changes nothing.
    Query(AgentQuery),
    /// A step of an upgrade: the text after the request number. If an agent receives a part of a package twice, the
    /// checksum differs and the whole package is sent again.
    Step(Vec<u8>),
    /// A query that shows whether the agent still uses its current connection. It does not wait for another connection.
    Probe,
}

impl AgentRequestBody {
    /// Returns the payload of the request.
    pub(crate) fn encode(&self, number: RequestNumber<'_>) -> Vec<u8> {
        match self {
            Self::Query(query) => query.encode(number),
            Self::Probe => AgentQuery::state(Component::Agent).encode(number),
            Self::Step(rest) => number.in_front_of(rest),
        }
    }
}

impl From<AgentQuery> for AgentRequestBody {
    fn from(query: AgentQuery) -> Self {
        Self::Query(query)
    }
}

/// Reason why there is no reply from an agent of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AgentRequestError {
    /// The agent has no session on this node and received nothing.
    NotHere,
    /// The agent moved to another node after it received the request.
    Moved,
    /// The agent's session ended, and there is no other.
    NotActive,
    /// No reply arrived before the deadline.
    NoReply,
    /// Too many requests wait for this agent. This one was not sent.
    Busy,
}

impl AgentRequestError {
    /// Returns the value of the metric label. It must not change.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::NotHere => "not_here",
            Self::Moved => "moved",
            Self::NotActive => "not_active",
            Self::NoReply => "no_answer",
            Self::Busy => "busy",
        }
    }
}

/// Request number of one attempt: `q`, a counter in hex, `-`, and a random number in hex. At most 26 characters.
///
/// The counter never repeats within this process, as agents over UDP require. The random number separates it from the
/// numbers of other nodes and earlier processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct QueryNumber {
    count: u64,
    noise: u32,
}

/// The text is not the number of an agent request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not the number of an agent request")]
pub(crate) struct InvalidQueryNumber;

impl QueryNumber {
    /// Returns the number of the attempt with this counter.
    pub(crate) fn new(count: u64) -> Self {
        Self { count, noise: rand::random() }
    }
}

impl fmt::Display for QueryNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "q{:x}-{:08x}", self.count, self.noise)
    }
}

impl FromStr for QueryNumber {
    type Err = InvalidQueryNumber;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (count, noise) = text.strip_prefix('q').and_then(|rest| rest.split_once('-')).ok_or(InvalidQueryNumber)?;
        let count = u64::from_str_radix(count, 16).map_err(|_| InvalidQueryNumber)?;
        let noise = u32::from_str_radix(noise, 16).map_err(|_| InvalidQueryNumber)?;
        Ok(Self { count, noise })
    }
}

#[cfg(test)]
mod tests {
    use muster_wazuh::v4::RequestNumber;

    use super::*;

    #[test]
    fn request_number_round_trips() {
        for count in [0, 7, u64::MAX] {
            let number = QueryNumber::new(count);
            let text = number.to_string();
            assert!(RequestNumber::new(&text).is_ok(), "{text}");
            assert_eq!(text.parse(), Ok(number));
        }
    }

    #[test]
    fn other_request_numbers_are_not_query_numbers() {
        for text in ["", "q", "5f3a9c01", "d1-00000001", "s1-00000001", "q-1", "qx-1", "q1", "q1-", "q1-123456789"] {
            assert_eq!(text.parse::<QueryNumber>(), Err(InvalidQueryNumber), "{text:?}");
        }
    }
}
