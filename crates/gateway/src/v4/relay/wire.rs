//! Encoding of agent queries and their results between nodes: CBOR with numbered fields, so that fields can be added.

use std::collections::BTreeMap;
use std::time::Duration;

use minicbor::{Decode, Encode};
use muster_control::AgentId;
use muster_wazuh::v4::{AgentQuery, Component, InvalidQuery};

use crate::v4::session::AgentRequestError;

/// Stands in place of a component. Earlier versions do not know it, and refuse the query.
const COUNTS: &str = "message-counts";

#[derive(Encode, Decode)]
struct EncodedQuery {
    #[n(0)]
    agent: u32,
    #[n(1)]
    component: String,
    #[n(2)]
    section: Option<String>,
    /// Earlier versions ignore this field, and request the first page again.
    #[n(3)]
    is_next_page: Option<bool>,
    /// Earlier versions ignore this field. They send the query, but wait if the agent has no connection.
    #[n(4)]
    is_probe: Option<bool>,
}

/// What a node asks of the node that has an agent's connection.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Relayed {
    Query(AgentQuery),
    Probe,
    /// The message counts of the connection. The agent is not asked.
    Counts,
}

/// Result of an agent query, as the agent's node returns it.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub(super) enum QueryResult {
    /// The reply of the agent.
    #[n(0)]
    Replied(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
    /// The agent has no session on this node and did not receive the query.
    #[n(1)]
    NotHere,
    /// The agent moved to another node after it received the query.
    #[n(2)]
    Moved,
    /// The agent's session ended.
    #[n(3)]
    NotActive,
    /// No reply arrived before the deadline.
    #[n(4)]
    NoReply,
    /// Too many requests wait for the agent.
    #[n(5)]
    Busy,
    /// This node does not know the query.
    #[n(6)]
    NotUnderstood,
    /// The age of the connection, and its messages by kind.
    #[n(7)]
    Counted(#[n(0)] Duration, #[n(1)] BTreeMap<String, u64>),
}

/// Reason why bytes are not a valid query.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotUnderstood {
    #[error("invalid encoding of an agent query")]
    Encoding(#[from] minicbor::decode::Error),
    #[error("agents do not accept this query")]
    Query(#[from] InvalidQuery),
}

pub(super) fn encode_query(agent: AgentId, query: &AgentQuery) -> Vec<u8> {
    let (component, section) = (query.component().as_str().to_owned(), query.section().map(str::to_owned));
    let is_next_page = query.is_next_page().then_some(true);
    encode(&EncodedQuery { agent: agent.get(), component, section, is_next_page, is_probe: None })
}

pub(super) fn encode_probe(agent: AgentId) -> Vec<u8> {
    let component = Component::Agent.as_str().to_owned();
    encode(&EncodedQuery { agent: agent.get(), component, section: None, is_next_page: None, is_probe: Some(true) })
}

pub(super) fn encode_counts(agent: AgentId) -> Vec<u8> {
    let component = COUNTS.to_owned();
    encode(&EncodedQuery { agent: agent.get(), component, section: None, is_next_page: None, is_probe: None })
}

/// # Errors
///
/// If the bytes are not a query, or the query is not allowed.
pub(super) fn decode_query(bytes: &[u8]) -> Result<(AgentId, Relayed), NotUnderstood> {
    let EncodedQuery { agent, component, section, is_next_page, is_probe } = minicbor::decode(bytes)?;
    if component == COUNTS {
        return Ok((AgentId::new(agent), Relayed::Counts));
    }
    let query = AgentQuery::read(&component, section.as_deref())?;
    let query = if is_next_page == Some(true) { query.next_page() } else { query };
    Ok((AgentId::new(agent), if is_probe == Some(true) { Relayed::Probe } else { Relayed::Query(query) }))
}

impl QueryResult {
    pub(super) fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    /// # Errors
    ///
    /// If this version does not know the reply.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, minicbor::decode::Error> {
        minicbor::decode(bytes)
    }
}

fn encode(value: &impl Encode<()>) -> Vec<u8> {
    minicbor::to_vec(value).expect("encoding to a vector cannot fail")
}

impl From<Result<Vec<u8>, AgentRequestError>> for QueryResult {
    fn from(replied: Result<Vec<u8>, AgentRequestError>) -> Self {
        match replied {
            Ok(body) => Self::Replied(body),
            Err(AgentRequestError::NotHere) => Self::NotHere,
            Err(AgentRequestError::Moved) => Self::Moved,
            Err(AgentRequestError::NotActive) => Self::NotActive,
            Err(AgentRequestError::NoReply) => Self::NoReply,
            Err(AgentRequestError::Busy) => Self::Busy,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn agent_query_round_trips() {
        for query in [
            AgentQuery::config(Component::Com, "active-response").unwrap(),
            AgentQuery::state(Component::Agent),
            AgentQuery::state(Component::Logcollector).next_page(),
        ] {
            let (agent, arrived) = decode_query(&encode_query(AgentId::new(7), &query)).unwrap();
            assert_eq!((agent, arrived), (AgentId::new(7), Relayed::Query(query)));
        }
        assert_eq!(decode_query(&encode_probe(AgentId::new(7))).unwrap(), (AgentId::new(7), Relayed::Probe));
    }

    #[test]
    fn query_from_a_peer_is_validated() {
        let encoded = |component: &str, section: Option<&str>| {
            encode(&EncodedQuery {
                agent: 1,
                component: component.to_owned(),
                section: section.map(str::to_owned),
                is_next_page: None,
                is_probe: None,
            })
        };
        assert!(decode_query(&encoded("agent", Some("client"))).is_ok());
        for (component, section) in [("../sockets/com", None), ("com", Some("x y")), ("com\nrestart", None)] {
            assert!(decode_query(&encoded(component, section)).is_err(), "{component} {section:?}");
        }
    }

    #[test]
    fn reply_encoding_is_stable() {
        for (reply, hex) in [
            (QueryResult::Replied(b"ok ".to_vec()), "820081436f6b20"),
            (QueryResult::NotHere, "820180"),
            (QueryResult::Moved, "820280"),
            (QueryResult::NotActive, "820380"),
            (QueryResult::NoReply, "820480"),
            (QueryResult::Busy, "820580"),
            (QueryResult::NotUnderstood, "820680"),
        ] {
            let bytes = reply.encode();
            assert_eq!(hex::encode(&bytes), hex, "{reply:?}");
            assert_eq!(QueryResult::decode(&bytes).unwrap(), reply);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
            let _ = decode_query(&bytes);
            let _ = QueryResult::decode(&bytes);
        }
    }
}
