//! Messages of the analysis daemon to agents (`docs/internals/agent-protocol.md`, section 4.9): their format, and which ones
//! agents may receive.
//!
//! A datagram may end with a NUL byte. It has three flags. The first is `A` for all agents. The second is `R` for the
//! agent that caused the event, or `!` for a message that is no active response. The third is `S` for the agent with
//! the id. Any other character, usually `N`, means none of these.
//!
//! ```text
//! (local_source) [] NRN 001    or NNS 001       active response of a rule
//! (msg_to_agent) [] N!S 001                     reply of the synchronization
//! (msg_to_agent) [] N!S 001    or A!N (null)    syscheck restart, force_reconnect
//! (msg_to_agent) [] NNS 001    or ANN (null)    active response or restart of an operator
//! ```

mod triggered_message;

use super::from_agent::CONTROL;
use super::inner::MAX_PAYLOAD;

/// Prefix of a message for the agent's active response.
const EXECD: &[u8] = b"execd ";

/// Prefixes of control messages that only the manager may send. From another source, they could command an agent
/// without the log, or corrupt a push in progress.
const OURS: [&[u8]; 6] = [b"agent", b"req", b"execd", b"up", b"close", b"err"];

/// Message that makes an agent connect again. The API of the manager sends it. It has to go through the log.
const RECONNECT: &[u8] = b"force_reconnect";

/// Payload that makes an agent start its scans for changed files and for rootkits.
pub const SCAN_REQUEST: &[u8] = b"#!-syscheck restart";

/// Second word of a reply of the database synchronization.
const SYNCHRONIZATION: &[u8] = b"dbsync";

/// Prefix of a request for the results of the configuration assessment.
const ASSESSMENT: &[u8] = b"sca-dump";

/// A message of the analysis daemon, or of another program of the manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnalysisMessage<'a> {
    /// Agents that receive the message.
    pub recipient: Recipient<'a>,
    /// Whether the message is for the agent's active response.
    pub is_response: bool,
    /// Text for the agent.
    pub text: &'a [u8],
}

/// Agents that receive a message of the analysis daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipient<'a> {
    /// All agents.
    All,
    /// The agent with this id, as text.
    Agent(&'a str),
}

/// Reason why a datagram of the analysis daemon is not a valid message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAnalysisMessage {
    /// The datagram has another format.
    #[error("datagram must have the format '(SOURCE) [ADDRESS] FLAGS ID TEXT' or 'ID:sca-dump:POLICY:FIRST'")]
    UnknownFormat,
    /// Only the manager may send this message.
    #[error("message is reserved for the manager")]
    Reserved,
    /// The message is longer than the largest payload.
    #[error("text is longer than a message may be")]
    TooLong,
}

impl<'a> AnalysisMessage<'a> {
    /// Parses a datagram of `queue/alerts/ar`: `(SOURCE) [ADDRESS] FLAGS ID TEXT`. Source and address have no meaning.
    ///
    /// # Errors
    /// If the datagram has another format, if it names no recipient, or if agents may not receive it.
    pub fn parse(datagram: &'a [u8]) -> Result<Self, InvalidAnalysisMessage> {
        let rest = split(datagram, b')').and_then(|(_, rest)| split(rest, b']'));
        let Some((_, [b' ', all, cause, one, b' ', rest @ ..])) = rest else {
            return Err(InvalidAnalysisMessage::UnknownFormat);
        };
        let (agent, text) = split(rest, b' ').ok_or(InvalidAnalysisMessage::UnknownFormat)?;
        let recipient = match (all, cause, one) {
            (b'A', _, _) => Recipient::All,
            (_, b'R', _) | (_, _, b'S') => one_agent(agent)?,
            _ => return Err(InvalidAnalysisMessage::UnknownFormat),
        };
        Self::new(recipient, *cause != b'!', text)
    }

    /// Parses a datagram of `queue/alerts/cfgarq`: `ID:sca-dump:POLICY:FIRST`.
    ///
    /// # Errors
    /// If the datagram has another format.
    pub fn parse_assessment(datagram: &'a [u8]) -> Result<Self, InvalidAnalysisMessage> {
        let parts = split(datagram, b':').filter(|(_, text)| text.starts_with(ASSESSMENT));
        let (agent, text) = parts.ok_or(InvalidAnalysisMessage::UnknownFormat)?;
        Self::new(one_agent(agent)?, false, text)
    }

    fn new(recipient: Recipient<'a>, is_response: bool, text: &'a [u8]) -> Result<Self, InvalidAnalysisMessage> {
        let message = Self { recipient, is_response, text: text.strip_suffix(b"\0").unwrap_or(text) };
        // Agents read the text up to the first NUL byte.
        if message.text.iter().all(u8::is_ascii_whitespace) || message.text.contains(&0) {
            Err(InvalidAnalysisMessage::UnknownFormat)
        } else if !is_response && OURS.iter().any(|ours| text.starts_with(ours)) {
            Err(InvalidAnalysisMessage::Reserved)
        } else if CONTROL.len() + message.prefix().len() + message.text.len() > MAX_PAYLOAD {
            Err(InvalidAnalysisMessage::TooLong)
        } else {
            Ok(message)
        }
    }

    /// Returns the agent if the message is a reply to one of its events. A reply describes the database of one host, so
    /// it has no meaning for an agent that has moved to another one.
    pub fn reply_to(&self) -> Option<&'a str> {
        let Recipient::Agent(agent) = self.recipient else { return None };
        let second_word = self.text.split(|byte| *byte == b' ').nth(1);
        let is_reply = second_word == Some(SYNCHRONIZATION) || self.text.starts_with(ASSESSMENT);
        (is_reply && !self.is_response && !self.text.starts_with(RECONNECT)).then_some(agent)
    }

    /// Returns the payload for the agents. It contains the text unchanged.
    pub fn to_payload(&self) -> Vec<u8> {
        [CONTROL, self.prefix(), self.text].concat()
    }

    fn prefix(&self) -> &'static [u8] {
        if self.is_response { EXECD } else { b"" }
    }
}

/// Returns the bytes before and after the first `separator`.
fn split(bytes: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let at = bytes.iter().position(|byte| *byte == separator)?;
    Some((&bytes[..at], &bytes[at + 1..]))
}

fn one_agent(id: &[u8]) -> Result<Recipient<'_>, InvalidAnalysisMessage> {
    let id = str::from_utf8(id).ok().filter(|id| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_digit()));
    id.map(Recipient::Agent).ok_or(InvalidAnalysisMessage::UnknownFormat)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::v4::ToAgent;

    fn parse(datagram: &str) -> Result<AnalysisMessage<'_>, InvalidAnalysisMessage> {
        AnalysisMessage::parse(datagram.as_bytes())
    }

    #[test]
    fn flags_name_recipient_and_kind() {
        let (one, all) = (Recipient::Agent("001"), Recipient::All);
        for (head, recipient, prefix) in [
            ("(local_source) [] NRN 001", one, "execd "),
            ("(local_source) [] NNS 001", one, "execd "),
            ("(msg_to_agent) [] NNS 001", one, "execd "),
            ("(msg_to_agent) [] N!S 001", one, ""),
            ("(msg_to_agent) [] ANN (null)", all, "execd "),
            ("(msg_to_agent) [] A!N (null)", all, ""),
            ("(msg_to_agent) [] ARS 001", all, "execd "),
            ("(msg_to_agent) [] ANS ", all, "execd "),
            ("([web] 01) [10.0.0.1] -R- 001", one, "execd "),
        ] {
            for end in ["", "\0"] {
                let datagram = format!("{head} syscheck restart{end}");
                let message = parse(&datagram).unwrap();
                assert_eq!((message.recipient, message.reply_to()), (recipient, None), "{head}");
                assert_eq!(message.to_payload(), format!("#!-{prefix}syscheck restart").into_bytes(), "{head}");
            }
        }
    }

    #[test]
    fn replies_name_their_agent() {
        let reply = parse("(msg_to_agent) [] N!S 1024 fim_file dbsync no_data {}\0").unwrap();
        assert_eq!((reply.reply_to(), reply.to_payload()), (Some("1024"), b"#!-fim_file dbsync no_data {}".to_vec()));
        let request = AnalysisMessage::parse_assessment(b"001:sca-dump:cis:1\0").unwrap();
        assert_eq!((request.reply_to(), request.to_payload()), (Some("001"), b"#!-sca-dump:cis:1".to_vec()));
        assert_eq!(parse("(msg_to_agent) [] NNS 001 fim_file dbsync no_data {}").unwrap().reply_to(), None);
    }

    #[test]
    fn other_formats_are_refused() {
        for other in [
            "",
            "(msg_to_agent) [] N!S ",
            "(msg_to_agent) [] N!S 001",
            "(msg_to_agent) [] N!S 001  \n",
            "(msg_to_agent) [] N!S  x",
            "(msg_to_agent) [] N!S +1 x",
            "(msg_to_agent) [] N!S 00\u{661} x",
            "(msg_to_agent) [] N!S 001 x\0y",
            "(msg_to_agent) [] NNN 001 x",
            "(msg_to_agent) [] N!N 001 x",
            "(msg_to_agent) [] nrs 001 x",
            "(msg_to_agent) [] NRNN 001 x",
            "(msg_to_agent) NRN 001 x",
            "[] NRN 001 x",
        ] {
            assert_eq!(parse(other), Err(InvalidAnalysisMessage::UnknownFormat), "{other:?}");
        }
        for other in ["", "001", ":sca-dump:t:1", "x:sca-dump:t:1", "001:req 1 com restart"] {
            assert_eq!(
                AnalysisMessage::parse_assessment(other.as_bytes()),
                Err(InvalidAnalysisMessage::UnknownFormat),
                "{other:?}"
            );
        }
    }

    #[test]
    fn trap_4_9_analysis_reply_cannot_carry_a_command() {
        for text in [
            "agent ack ",
            "req 1 com restart",
            "execd restart-ossec0 - null x y",
            "up file d41d8cd98f00b204e9800998ecf8427e merged.mg\n",
            "close file ",
            "err {\"message\":\"x\"}",
        ] {
            assert_eq!(
                parse(&format!("(msg_to_agent) [] N!S 001 {text}")),
                Err(InvalidAnalysisMessage::Reserved),
                "{text:?}"
            );
        }
        for text in ["force_reconnect", "force_reconnect dbsync"] {
            assert_eq!(parse(&format!("(msg_to_agent) [] N!S 001 {text}")).unwrap().reply_to(), None, "{text:?}");
        }
    }

    #[test]
    fn text_is_limited_by_the_largest_payload() {
        for (flags, prefix) in [("N!S", "#!-"), ("NRN", "#!-execd ")] {
            let length = |bytes| {
                parse(&format!("(x) [] {flags} 001 {}", "x".repeat(bytes))).map(|message| message.to_payload().len())
            };
            assert_eq!(length(MAX_PAYLOAD - prefix.len()), Ok(MAX_PAYLOAD));
            assert_eq!(length(MAX_PAYLOAD - prefix.len() + 1), Err(InvalidAnalysisMessage::TooLong));
        }
    }

    proptest! {
        #[test]
        fn analysis_reply_cannot_become_a_control_message(
            flags in "[AN][R!N][SN]",
            text in prop_oneof![".{0,40}", "(agent|req|up|execd|err|close|force_reconnect)( dbsync)?[ _a-z0-9]{0,20}"],
        ) {
            if let Ok(message) = parse(&format!("(msg_to_agent) [] {flags} 7 {text}")) {
                let payload = message.to_payload();
                match ToAgent::decode(&payload) {
                    ToAgent::Execd(command) => prop_assert!(message.is_response && command == message.text),
                    ToAgent::ForceReconnect => prop_assert_eq!(message.reply_to(), None),
                    other => prop_assert_eq!(other, ToAgent::Other(&payload)),
                }
            }
        }
    }
}
