//! Messages to agents (`docs/internals/agent-protocol.md`, section 4.1). Trailing spaces are part of the messages.
//!
//! Agents read `#!-err` only in place of the ack of a startup. In a running session, they log it as unknown.

use std::borrow::Cow;

use serde::Deserialize;

use super::from_agent::{CONTROL, REQUEST, REQUEST_ACK, numbered, split_number};
use super::request_number::RequestNumber;

const ACK: &[u8] = b"#!-agent ack ";
const FORCE_RECONNECT: &[u8] = b"#!-force_reconnect";
const REFUSED: &[u8] = b"#!-err ";
const EXECD: &[u8] = b"#!-execd ";
const FILE_OPEN: &[u8] = b"#!-up file ";
const FILE_CLOSE: &[u8] = b"#!-close file ";

/// A message to an agent. It borrows from the payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToAgent<'a> {
    /// Reply to a startup or a keepalive. It must be the first frame of every connection, otherwise the agent
    /// disconnects.
    Ack,
    /// A request with a reply.
    Request {
        /// Number that the agent returns in its reply.
        number: RequestNumber<'a>,
        /// Component of the agent that replies. Decoded messages may contain names that are not in [`Component`].
        component: &'a str,
        /// Command with at least one word. Agents silently drop a request without a command.
        command: &'a [u8],
    },
    /// UDP only: the manager has received the reply.
    RequestAck(RequestNumber<'a>),
    /// The agent closes the connection, reconnects and sends a new startup at once.
    ForceReconnect,
    /// The startup is refused. The agent writes the text to its log and tries again.
    Refused {
        /// Reason for the agent's log.
        message: Cow<'a, str>,
    },
    /// A command for the agent's active response, without a reply.
    Execd(&'a [u8]),
    /// Start of a shared file. Its content follows as [`ToAgent::Content`].
    FileOpen {
        /// MD5 of exactly the bytes that follow, in lower-case hex.
        md5: &'a str,
        /// Name of the file. Wazuh only uses `merged.mg`.
        name: &'a str,
    },
    /// End of the shared file.
    FileClose,
    /// Part of a shared file. It is every message that is not a control message.
    Content(&'a [u8]),
    /// A control message of another kind, such as database synchronisation.
    Other(&'a [u8]),
}

/// Components of an agent that reply to requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Component {
    /// Agent daemon.
    Agent,
    /// Command daemon. It executes `restart`.
    Com,
    /// Log collector.
    Logcollector,
    /// File integrity monitoring.
    Syscheck,
    /// Module manager.
    Wmodules,
    /// Upgrade module.
    Upgrade,
}

impl Component {
    /// All components.
    pub const ALL: [Self; 6] =
        [Self::Agent, Self::Com, Self::Logcollector, Self::Syscheck, Self::Wmodules, Self::Upgrade];

    /// Returns the name of the component in a request.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Agent => "agent",
            Self::Com => "com",
            Self::Logcollector => "logcollector",
            Self::Syscheck => "syscheck",
            Self::Wmodules => "wmodules",
            Self::Upgrade => "upgrade",
        }
    }
}

impl<'a> ToAgent<'a> {
    /// Restart by active response, for agents of version 4.2 or later that have an `ar.conf`: format R1 of section 4.7.
    pub const EXECD_RESTART: Self = Self::Execd(
        br#"{"version": 1, "origin": {"module": "framework"}, "command": "restart-wazuh0", "parameters": {"extra_args": [], "alert": {}}} - null (from_the_server) (no_rule_id)"#,
    );

    /// Restart by active response, for agents before version 4.2: format R2 of section 4.7.
    pub const EXECD_RESTART_OLD: Self = Self::Execd(b"restart-ossec0 - null (from_the_server) (no_rule_id)");

    /// Creates a request to a known component.
    pub fn request(number: RequestNumber<'a>, component: Component, command: &'a [u8]) -> Self {
        Self::Request { number, component: component.as_str(), command }
    }

    /// Creates a restart request with a reply, for all 4.x agents: format R5 of section 4.7. An agent restarts once for
    /// each request that it receives.
    pub fn restart(number: RequestNumber<'a>) -> Self {
        Self::request(number, Component::Com, b"restart")
    }

    /// Creates a request that shows whether the agent process is new. [`AgentState`](super::AgentState) parses the
    /// reply.
    pub fn state_query(number: RequestNumber<'a>) -> Self {
        Self::request(number, Component::Agent, b"getstate")
    }

    /// Creates the refusal for an agent whose major or minor version is newer than the manager's.
    pub fn refused_as_too_new() -> Self {
        Self::Refused { message: "Agent version must be lower or equal to manager version".into() }
    }

    /// Creates the refusal for a startup with an unreadable version.
    pub fn refused_as_unreadable() -> Self {
        Self::Refused { message: "Couldn't retrieve version".into() }
    }

    /// Creates the refusal of a node that is draining. The agent must connect to another node.
    pub fn refused_as_draining() -> Self {
        Self::Refused { message: "This node takes no agents now, try another one".into() }
    }

    /// Decodes a payload. It cannot fail, because there is a variant for unknown messages.
    pub fn decode(payload: &'a [u8]) -> Self {
        if !payload.starts_with(CONTROL) {
            return Self::Content(payload);
        }
        if payload == ACK {
            return Self::Ack;
        }
        let known = match payload {
            _ if payload.starts_with(REQUEST) => decode_request(&payload[REQUEST.len()..]),
            _ if payload.starts_with(FORCE_RECONNECT) => Some(Self::ForceReconnect),
            _ if payload.starts_with(EXECD) => Some(Self::Execd(&payload[EXECD.len()..])),
            _ if payload.starts_with(REFUSED) => decode_refusal(&payload[REFUSED.len()..]),
            _ if payload.starts_with(FILE_OPEN) => decode_file_open(&payload[FILE_OPEN.len()..]),
            _ if payload.starts_with(FILE_CLOSE) => Some(Self::FileClose),
            _ => None,
        };
        known.unwrap_or(Self::Other(payload))
    }

    /// Returns the payload.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Ack => ACK.to_vec(),
            Self::Request { number, component, command } => {
                numbered(*number, &[component.as_bytes(), b" ", command].concat())
            }
            Self::RequestAck(number) => numbered(*number, REQUEST_ACK),
            Self::ForceReconnect => FORCE_RECONNECT.to_vec(),
            Self::Refused { message } => {
                [REFUSED, serde_json::json!({ "message": message }).to_string().as_bytes()].concat()
            }
            Self::Execd(command) => [EXECD, command].concat(),
            Self::FileOpen { md5, name } => [FILE_OPEN, md5.as_bytes(), b" ", name.as_bytes(), b"\n"].concat(),
            Self::FileClose => FILE_CLOSE.to_vec(),
            Self::Content(bytes) | Self::Other(bytes) => bytes.to_vec(),
        }
    }
}

fn decode_request(rest: &[u8]) -> Option<ToAgent<'_>> {
    let (number, rest) = split_number(rest)?;
    if rest == REQUEST_ACK {
        return Some(ToAgent::RequestAck(number));
    }
    let space = rest.iter().position(|byte| *byte == b' ')?;
    let component = str::from_utf8(&rest[..space]).ok()?;
    Some(ToAgent::Request { number, component, command: &rest[space + 1..] })
}

fn decode_refusal(rest: &[u8]) -> Option<ToAgent<'_>> {
    #[derive(Deserialize)]
    struct Body<'a> {
        #[serde(borrow)]
        message: Cow<'a, str>,
    }
    serde_json::from_slice(rest).ok().map(|body: Body<'_>| ToAgent::Refused { message: body.message })
}

fn decode_file_open(rest: &[u8]) -> Option<ToAgent<'_>> {
    let line = str::from_utf8(rest.strip_suffix(b"\n")?).ok()?;
    let (md5, name) = line.split_once(' ')?;
    Some(ToAgent::FileOpen { md5, name })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn trap_6_ack_needs_its_trailing_space() {
        assert_eq!(ToAgent::decode(b"#!-agent ack "), ToAgent::Ack);
        assert_eq!(ToAgent::decode(b"#!-agent ack"), ToAgent::Other(b"#!-agent ack"));
    }

    #[test]
    fn every_message_round_trips() {
        let number = RequestNumber::new("5f3a9c01").unwrap();
        for message in [
            ToAgent::Ack,
            ToAgent::restart(number),
            ToAgent::state_query(number),
            ToAgent::RequestAck(number),
            ToAgent::ForceReconnect,
            ToAgent::refused_as_too_new(),
            ToAgent::refused_as_unreadable(),
            ToAgent::EXECD_RESTART,
            ToAgent::EXECD_RESTART_OLD,
            ToAgent::FileOpen { md5: "16d3368e15a603204f3b098733e1326a", name: "merged.mg" },
            ToAgent::Content(b"#default\n!228 ar.conf\n"),
            ToAgent::FileClose,
            ToAgent::Other(b"#!-syscheck x"),
        ] {
            assert_eq!(ToAgent::decode(&message.encode()), message);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_payloads_never_panic(
            prefix in proptest::sample::select(vec!["", "#!-", "#!-req ", "#!-err ", "#!-up file ", "#!-execd "]),
            bytes in proptest::collection::vec(any::<u8>(), 0..80),
        ) {
            let _ = ToAgent::decode(&[prefix.as_bytes(), &bytes].concat());
        }
    }
}
