//! Maps protocol messages to session messages.

use muster_control::{
    AgentInfo, FeatureLevel, LabelLines, LogIndex, MessageCounter, ProcessAge, Shared, ShortText, StateReply,
};
use muster_wazuh::v4::{AgentState, Keepalive, RequestNumber, SequenceNumber, step_reply};

use crate::v4::session::{RequestTag, SessionMessage};

/// Returns the agent info of a keepalive, for a cluster at this level.
pub(crate) fn agent_info(keepalive: &Keepalive, level: FeatureLevel) -> AgentInfo {
    let label = |text: &Option<String>| text.as_deref().map(ShortText::truncated);
    // A complete keepalive without labels removes the earlier labels.
    let labels = keepalive.labels.as_deref().or(keepalive.version.as_ref().map(|_| ""));
    AgentInfo {
        version: label(&keepalive.version),
        os: Shared::new((&keepalive.os).into()),
        config_sum: label(&keepalive.config_sum),
        merged_sum: label(&keepalive.merged_sum),
        address: label(&keepalive.agent_ip),
        labels: labels.map(|all| LabelLines::fitting(all, level)),
        uname: label(&keepalive.os.uname),
        refused_files: None,
        profile: None,
    }
}

/// Converts the version of a startup into the format of the agent info.
pub(crate) fn product_version(version: &str) -> ShortText {
    let number = version.strip_prefix('v').unwrap_or(version);
    ShortText::truncated(&format!("Wazuh v{number}"))
}

/// Maps a reply to the command that its request number names. A reply with a foreign number only shows that the agent
/// is active. `sequence` is the message number of the reply.
pub(super) fn map_reply(number: RequestNumber<'_>, body: &[u8], sequence: SequenceNumber) -> SessionMessage {
    match number.as_str().parse() {
        // The agent sends this error without waiting for its earlier requests, so it shows nothing about them.
        Ok(RequestTag::Probe(_) | RequestTag::State(_)) if body.starts_with(b"err Too many requests") => {
            SessionMessage::Active
        }
        Ok(RequestTag::Probe(asked_at)) => SessionMessage::ProbeAnswered(state_reply(asked_at, body, sequence)),
        Ok(RequestTag::State(asked_at)) => SessionMessage::State(state_reply(asked_at, body, sequence)),
        // Newer agents reply to an install request in JSON. Older agents reply in plain text, as they do to a restart.
        Ok(RequestTag::Deliver(command, attempt))
            if [&b"ok"[..], b"err", b"{\""].iter().any(|begin| body.starts_with(begin)) =>
        {
            match step_reply(body) {
                Ok(_) => SessionMessage::Replied(command, attempt),
                Err(text) => SessionMessage::Refused(command, attempt, ShortText::truncated(&text)),
            }
        }
        Ok(RequestTag::Deliver(..) | RequestTag::Marker(_)) | Err(_) => SessionMessage::Active,
    }
}

/// Returns the reply to `agent getstate`, with the values that show the age of the agent's process.
///
/// The process sent at least `msg_sent` messages before this reply. It does not count all of them, so it may have begun
/// earlier, but not later. A message that it repeats over UDP has a new number.
fn state_reply(asked_at: LogIndex, body: &[u8], sequence: SequenceNumber) -> StateReply {
    let process = AgentState::from_reply(body).map(|state| ProcessAge {
        messages_sent: state.msg_sent,
        has_sent_keepalive: state.has_sent_keepalive(),
        first_number: sequence.before(state.msg_sent).map(|first| MessageCounter::new(first.get())),
    });
    StateReply { asked_at, number: MessageCounter::new(sequence.get()), process, received: None }
}

#[cfg(test)]
mod tests {
    use muster_control::CommandId;
    use muster_wazuh::v4::Numbering;

    use super::*;

    fn message(local: u16) -> SequenceNumber {
        Numbering { global: 0, local, noise: 0 }.sequence()
    }

    fn mapped(tag: RequestTag, body: &[u8]) -> SessionMessage {
        tag.encode(|number| map_reply(number, body, message(195)))
    }

    #[test]
    fn only_a_complete_keepalive_removes_labels() {
        let labels = |keepalive: &Keepalive| agent_info(keepalive, FeatureLevel::NEWEST).labels;
        assert_eq!(labels(&Keepalive::parse(b"Linux - Wazuh v4.14.7\n").unwrap()), Some("".into()));
        assert_eq!(labels(&Keepalive::default()), None);
    }

    #[test]
    fn reply_is_matched_to_its_attempt_by_number() {
        let command = CommandId::new(0x1f);
        let deliver = RequestTag::Deliver(command, 2);
        assert_eq!(mapped(deliver, b"ok "), SessionMessage::Replied(command, 2));
        let refused = SessionMessage::Refused(command, 2, ShortText::truncated("Connection refused"));
        assert_eq!(mapped(deliver, b"err Connection refused"), refused);
        assert_eq!(mapped(deliver, br#"{"error":0,"message":"ok","data":[]}"#), SessionMessage::Replied(command, 2));
        assert_eq!(mapped(deliver, b"{}"), SessionMessage::Active);
        let foreign = map_reply(RequestNumber::new("5f3a9c01").unwrap(), b"ok ", message(1));
        assert_eq!(foreign, SessionMessage::Active);
    }

    #[test]
    fn agent_state_shows_whether_the_process_is_new() {
        let (asked_at, number) = (LogIndex::new(7), MessageCounter::new(195));
        for (last_keepalive, has_sent_keepalive) in [("", false), ("2026-11-22 08:15:55", true)] {
            let state = AgentState { last_keepalive: last_keepalive.into(), msg_sent: 5, ..AgentState::default() };
            let process =
                Some(ProcessAge { messages_sent: 5, has_sent_keepalive, first_number: Some(MessageCounter::new(190)) });
            let expected = SessionMessage::State(StateReply { asked_at, number, process, received: None });
            assert_eq!(mapped(RequestTag::State(asked_at), &state.to_reply()), expected);
        }
        assert_eq!(mapped(RequestTag::State(asked_at), b"err Too many requests"), SessionMessage::Active);
        let of_old_agent =
            SessionMessage::ProbeAnswered(StateReply { asked_at, number, process: None, received: None });
        assert_eq!(mapped(RequestTag::Probe(asked_at), b"err Unrecognized command"), of_old_agent);
    }

    /// The numbers are those of a real agent: its process began with message 190 (`docs/internals/agent-protocol.md`, section 8).
    #[test]
    fn agent_state_has_the_start_time_of_the_process() {
        let state = |msg_sent| AgentState { msg_sent, ..AgentState::default() }.to_reply();
        let began =
            |sent, sequence| Some(state_reply(LogIndex::new(1), &state(sent), sequence).process?.first_number?.get());
        assert_eq!(began(5, message(195)), Some(190));
        assert_eq!(began(200, message(195)), None, "the agent lost its counter");
        let wrapped = Numbering { global: 1, local: 17, noise: 0 }.sequence();
        assert_eq!(began(47, wrapped), Some(9_967), "agents skip three numbers after 9997");
    }

    #[test]
    fn trap_16_version_has_the_product_name_as_prefix() {
        for text in ["v4.14.9", "4.14.9"] {
            assert_eq!(product_version(text).as_str(), "Wazuh v4.14.9");
        }
    }
}
