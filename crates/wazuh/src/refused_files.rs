//! The events with which agents of both protocols refuse their group files (`docs/internals/agent-protocol.md`, section
//! 4.8). An agent sends one event for each transfer. It does not name the checksum of the files.

/// Start of the message about an invalid configuration. The name of the refused part follows.
const INVALID: &str = "wazuh: Invalid remote configuration: '";

/// Message of an agent that could not write all files of a bundle.
const NOT_UNPACKED: &str = "wazuh: Could not unmerge shared file.";

/// The part that an agent refuses if it cannot unpack its bundle. It then reports its previous checksum until it restarts,
/// although it has replaced some of the files.
pub const BUNDLE: &str = "merged.mg";

/// Returns what an agent refuses with this message: a part of its configuration such as `localfile`, or [`BUNDLE`].
pub fn part(message: &[u8]) -> Option<&[u8]> {
    match message.strip_prefix(INVALID.as_bytes()) {
        Some(rest) => rest.split(|byte| *byte == b'\'').next(),
        None => message.starts_with(NOT_UNPACKED.as_bytes()).then_some(BUNDLE.as_bytes()),
    }
}

/// Returns the payload of the event with which an agent refuses this part of its configuration.
pub fn payload(part: &str) -> Vec<u8> {
    format!("1:wazuh-agent:{INVALID}{part}'. ").into_bytes()
}

#[cfg(test)]
mod tests {
    use muster_control::AgentId;

    use super::*;
    use crate::{v4, v5};

    /// Returns what both protocols read from a payload.
    fn parts(payload: &str) -> [Option<String>; 2] {
        let text = |part: &[u8]| String::from_utf8_lossy(part).into_owned();
        let batch = format!("H {{\"wazuh\":{{\"agent\":{{\"id\":\"001\"}}}}}}\nE {payload}\n");
        let events = v5::parse_events(batch.as_bytes(), AgentId::new(1)).unwrap();
        [v4::Event::parse(payload.as_bytes()).unwrap().refused_files().map(text), events[0].refused_files().map(text)]
    }

    #[test]
    fn both_protocols_name_the_refused_part() {
        let invalid = "1:wazuh-agent:wazuh: Invalid remote configuration: 'localfile'. ";
        assert_eq!(payload("localfile"), invalid.as_bytes());
        for (event, part) in [(invalid, "localfile"), ("1:wazuh-agent:wazuh: Could not unmerge shared file.", BUNDLE)] {
            assert_eq!(parts(event), [Some(part.to_owned()), Some(part.to_owned())]);
        }
    }

    #[test]
    fn copy_of_the_message_in_a_log_refuses_nothing() {
        for event in [
            "1:/var/log/x:wazuh: Invalid remote configuration: 'localfile'. ",
            "1:/var/log/x:wazuh: Could not unmerge shared file.",
            "8:wazuh-agent:wazuh: Could not unmerge shared file.",
        ] {
            assert_eq!(parts(event), [None, None], "{event}");
        }
    }
}
