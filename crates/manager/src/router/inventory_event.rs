//! Events of the inventory, and the messages that they become.

use std::net::SocketAddr;

use muster_control::{Agent, AgentId, wire_address};
use serde_json::{Value, json};

use super::encoder::{InvalidEvent, encode};
use super::layout::Topic;

/// Types of events that subscribers do not get.
const UNPUBLISHED: [&str; 4] = ["integrity_check_left", "integrity_check_right", "scan_start", "scan_end"];

/// An event of an agent's inventory, in a datagram for the analysis daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InventoryEvent<'a> {
    /// Topic of its message.
    pub topic: Topic,
    /// The agent that sent it.
    pub agent: AgentId,
    /// Name and registered address of the agent, with the escapes of the datagram.
    name: &'a [u8],
    address: &'a [u8],
    json: &'a [u8],
}

impl<'a> InventoryEvent<'a> {
    /// Reads `QUEUE:[ID] (NAME) ADDRESS->syscollector:JSON`. Returns `None` for all other events, most of them after
    /// their first byte. It does not read the JSON.
    pub fn parse(datagram: &'a [u8]) -> Option<Self> {
        let (topic, rest) = match datagram {
            [b'd', b':', b'[', rest @ ..] => (Topic::Deltas, rest),
            [b'5', b':', b'[', rest @ ..] => (Topic::Sync, rest),
            _ => return None,
        };
        let (id, rest) = split(rest, b"] (")?;
        let (name, rest) = split(rest, b") ")?;
        let (address, rest) = split(rest, b"->")?;
        let json = rest.strip_prefix(b"syscollector:")?;
        Some(Self { topic, agent: str::from_utf8(id).ok()?.parse().ok()?, name, address, json })
    }

    /// Returns the message for the router, or `None` if events of this type have none. `record` is the agent in the
    /// state of the cluster.
    ///
    /// # Errors
    /// If the JSON does not fit the tables of the manager.
    pub fn to_message(&self, record: Option<&Agent>) -> Result<Option<Vec<u8>>, InvalidEvent> {
        let json = self.json.split(|byte| *byte == 0).next().unwrap_or_default();
        let Ok(Value::Object(mut event)) = serde_json::from_slice(json) else { return Err(InvalidEvent::Json) };
        let is_of_old_agent = event.contains_key("ID") && event.contains_key("timestamp");
        let mut take = |key| event.remove(key).unwrap_or_default();
        let kind = take("type");
        if is_of_old_agent || UNPUBLISHED.iter().any(|name| kind == *name) {
            return Ok(None);
        }
        let (mut message, mut data) = (json!({}), take("data"));
        let key = if self.topic == Topic::Deltas { "operation" } else { "component" };
        match (self.topic, &mut data, take(key)) {
            (Topic::Deltas, _, operation @ Value::String(_)) => message["operation"] = operation,
            (Topic::Sync, Value::Object(data), component @ Value::String(_)) => {
                data.insert("attributes_type".to_owned(), component);
            }
            (_, _, Value::String(_)) => return Err(InvalidEvent::Field("data")),
            _ => return Err(InvalidEvent::Field(key)),
        }
        (message["agent_info"], message["data_type"], message["data"]) = (self.agent_info(record), kind, data);
        encode(self.topic.root(), &message).map(Some)
    }

    fn agent_info(&self, record: Option<&Agent>) -> Value {
        // The event may have waited for hours, and the agent may have been renamed since.
        let name = record.map_or_else(|| unescape(self.name), |agent| agent.name.to_string());
        let address = record.filter(|_| self.address == b"any").and_then(actual_address);
        let version = record.and_then(|agent| agent.info.version.as_ref()).map_or("", |version| version.as_str());
        json!({
            "agent_id": self.agent.to_string(),
            "agent_ip": address.unwrap_or_else(|| unescape(self.address)),
            "agent_name": name,
            "agent_version": version.strip_prefix("Wazuh ").unwrap_or(version),
        })
    }
}

/// Returns the address of the agent's connection. Without one, it is the address that the agent reported last.
fn actual_address(agent: &Agent) -> Option<String> {
    let peer = agent.session.as_ref().and_then(|session| session.peer.as_str().parse::<SocketAddr>().ok());
    let reported = || agent.info.address.as_ref()?.as_str().parse().ok();
    peer.map(|peer| peer.ip()).or_else(reported).map(wire_address)
}

fn split<'a>(bytes: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let at = bytes.windows(separator.len()).position(|window| window == separator)?;
    Some((&bytes[..at], &bytes[at + separator.len()..]))
}

/// Removes the `|` before each `:` and `|`.
fn unescape(text: &[u8]) -> String {
    let (mut plain, mut bytes) = (Vec::with_capacity(text.len()), text.iter().copied());
    while let Some(byte) = bytes.next() {
        plain.extend(if byte == b'|' { bytes.next() } else { Some(byte) });
    }
    String::from_utf8_lossy(&plain).into_owned()
}
