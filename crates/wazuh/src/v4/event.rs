//! Events of agents (`docs/internals/agent-protocol.md`, section 4.9), and their format for the analysis daemon.

use muster_control::AgentId;

use crate::refused_files;

/// Longest datagram that the analysis daemon accepts, in bytes.
const MAX_DATAGRAM: usize = 65_535;

/// Start of the message of a new agent process. Its location differs between versions (section 4.2).
const STARTED: &[u8] = b"ossec: Agent started: '";

/// One event: `Q:location:message`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event<'a> {
    /// Kind of the source, one byte. Examples: `1` for a log line, `d` for inventory.
    pub queue: u8,
    /// Text after `Q:`.
    pub text: &'a [u8],
}

impl<'a> Event<'a> {
    /// Parses a payload. Returns `None` if its second byte is not `:`.
    pub fn parse(payload: &'a [u8]) -> Option<Self> {
        match payload {
            [queue, b':', text @ ..] => Some(Self { queue: *queue, text }),
            _ => None,
        }
    }

    /// Returns the payload of the event.
    pub fn encode(&self) -> Vec<u8> {
        [&[self.queue, b':'], self.text].concat()
    }

    /// Returns the event text, without `1:`, for an agent process that ended normally. The manager reports it in the
    /// name of the agent.
    pub fn stopped_text(name: &str, address: &str) -> Vec<u8> {
        format!("wazuh-remoted:ossec: Agent stopped: '{name}->{address}'.").into_bytes()
    }

    /// Returns the event text for an agent that became silent.
    pub fn disconnected_text(name: &str, address: &str) -> Vec<u8> {
        format!("wazuh-monitord:ossec: Agent disconnected: '{name}-{address}'.").into_bytes()
    }

    /// Returns whether the agent has collected this event on its machine. It sends the others on a schedule or about itself,
    /// so they would hide a dead collector.
    pub fn is_collected(&self) -> bool {
        match self.queue {
            // Database synchronization, rootcheck, inventory, SCA and upgrades.
            b'5' | b'9' | b'd' | b'p' | b'u' => false,
            _ => {
                !(self.text.starts_with(b"keepalive")
                    || self.text.starts_with(b"wazuh-agent:")
                    || self.text.starts_with(b"ossec:"))
            }
        }
    }

    /// Returns whether the event is collected, or is the result of a scan. Idle simulated agents send neither.
    pub fn is_about_machine(&self) -> bool {
        self.is_collected() || b"59dp".contains(&self.queue)
    }

    /// Returns whether a new agent process reports its start with this event. This proves a restart.
    ///
    /// The location changed in version 4.4.0. Every location is accepted except a path, because a log file may contain
    /// a copy of such a line.
    pub fn is_agent_started(&self) -> bool {
        self.own_message().is_some_and(|message| message.starts_with(STARTED))
    }

    /// Returns the part of its group files that the agent refused, if it reports that with this event: see
    /// [`refused_files::part`].
    pub fn refused_files(&self) -> Option<&'a [u8]> {
        refused_files::part(self.own_message()?)
    }

    /// Returns the message of an event that may come from the agent itself. The location of others is the path of a log
    /// file.
    fn own_message(&self) -> Option<&'a [u8]> {
        let end = self.text.iter().position(|byte| *byte == b':').filter(|_| self.queue == b'1')?;
        let (location, message) = (&self.text[..end], &self.text[end + 1..]);
        (!location.iter().any(|byte| b"/\\".contains(byte))).then_some(message)
    }

    /// Returns the datagram for the analysis daemon. Returns `None` for internal keepalive marks, which are dropped.
    ///
    /// Bytes above the longest datagram are cut off.
    pub fn to_datagram(&self, source: &EventSource) -> Option<Vec<u8>> {
        if self.text.starts_with(b"keepalive") {
            return None;
        }
        // The text is cut first, because a spool counts the length of a datagram, and not its capacity.
        let length = self.text.len().min(MAX_DATAGRAM.saturating_sub(2 + source.text.len()));
        Some([&[self.queue, b':'], &*source.text, &self.text[..length]].concat())
    }
}

/// Agent that sent an event, in the format of the analysis daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventSource {
    agent: AgentId,
    text: Box<[u8]>,
}

impl EventSource {
    /// Creates the source from the id, name and registered address of an agent. The address has no mask.
    pub fn new(id: &str, name: &str, address: &str) -> Self {
        let mut text = Vec::with_capacity(id.len() + name.len() + address.len() + 16);
        for byte in format!("[{id}] ({name}) {address}").bytes() {
            if matches!(byte, b':' | b'|') {
                text.push(b'|');
            }
            text.push(byte);
        }
        text.extend_from_slice(b"->");
        Self { agent: id.parse().unwrap_or(AgentId::MANAGER), text: text.into() }
    }

    /// Returns the id of the agent.
    pub fn agent(&self) -> AgentId {
        self.agent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_started(payload: &str) -> bool {
        Event::parse(payload.as_bytes()).is_some_and(|event| event.is_agent_started())
    }

    #[test]
    fn agent_started_is_recognized_in_old_and_new_locations() {
        assert!(is_started("1:wazuh-agent:ossec: Agent started: 'web-01->any'."));
        assert!(is_started("1:ossec:ossec: Agent started: 'web-01->any'."));
    }

    #[test]
    fn only_the_agent_itself_reports_a_refused_configuration() {
        let refused = |payload: &'static str| Event::parse(payload.as_bytes()).and_then(|event| event.refused_files());
        assert_eq!(refused("1:wazuh-agent:wazuh: Invalid remote configuration: 'syscheck'. "), Some(&b"syscheck"[..]));
        for other in [
            "1:/var/log/x:wazuh: Invalid remote configuration: 'syscheck'. ",
            "1:wazuh-agent:wazuh: Invalid remote configuration received",
        ] {
            assert_eq!(refused(other), None, "{other}");
        }
    }

    #[test]
    fn a_log_line_that_quotes_agent_started_is_no_proof() {
        for payload in [
            "1:/var/log/x:ossec: Agent started: 'web-01->any'.",
            "1:wazuh-agent:seen: ossec: Agent started: 'web-01->any'.",
            "2:wazuh-agent:ossec: Agent started: 'web-01->any'.",
            "1:wazuh-agent:ossec: Agent stopped: 'web-01->any'.",
            "1:ossec",
        ] {
            assert!(!is_started(payload), "{payload}");
        }
    }

    #[test]
    fn datagram_is_truncated_to_the_socket_limit() {
        let text = vec![b'x'; 65_530];
        let event = Event { queue: b'1', text: &text };
        assert_eq!(
            event.to_datagram(&EventSource::new("001", "web-01", "any")).map(|datagram| datagram.len()),
            Some(65_535)
        );
    }

    #[test]
    fn truncated_datagram_releases_the_excess_memory() {
        let event = Event { queue: b'1', text: &vec![b'x'; 4 << 20] };
        let datagram = event.to_datagram(&EventSource::new("001", "web-01", "any")).unwrap();
        assert_eq!(datagram.capacity(), MAX_DATAGRAM);
    }

    #[test]
    fn scheduled_and_own_messages_are_not_collected() {
        let is_collected = |payload: &str| Event::parse(payload.as_bytes()).unwrap().is_collected();
        assert!(["1:/var/log/syslog:x", "f:EventChannel:{}", "8:syscheck:{}"].into_iter().all(is_collected));
        let others =
            ["1:keepalive:--MARK--", "1:wazuh-agent:ossec: Agent started", "d:syscollector:{}", "5:syscheck:{}"];
        assert!(!others.into_iter().any(is_collected));
    }
}
