//! Messages for syslog receivers: RFC 5424 on the network, and the format of `syslog(3)` on a Unix socket.

use muster_http::{Record, RecordKind};

/// Facility "log audit".
const AUDIT: u8 = 13;
/// Facility "system daemons".
const DAEMON: u8 = 3;

const WARNING: u8 = 4;
const INFORMATIONAL: u8 = 6;

/// Header fields that all messages of a stream share.
pub(super) struct Syslog {
    facility: u8,
    header: Header,
}

enum Header {
    Rfc5424 {
        node_name: String,
    },
    /// It has no time and no host: the receiver adds its own, and the record has `at`.
    Local {
        pid: u32,
    },
}

impl Syslog {
    pub(super) fn new(kind: RecordKind, node_name: String) -> Self {
        let facility = match kind {
            RecordKind::Audit => AUDIT,
            RecordKind::Events => DAEMON,
        };
        Self { facility, header: Header::Rfc5424 { node_name } }
    }

    /// Selects the format for a Unix socket. There, rsyslog and journald take the version of RFC 5424 for the program.
    pub(super) fn local(self) -> Self {
        Self { header: Header::Local { pid: std::process::id() }, ..self }
    }

    /// Returns the message for a record. Its content is the JSON of the record.
    pub(super) fn message(&self, record: &Record) -> String {
        let Record { at, event, json, .. } = record;
        let severity = if *event == "gap" { WARNING } else { INFORMATIONAL };
        let priority = self.facility * 8 + severity;
        match &self.header {
            Header::Rfc5424 { node_name } => format!("<{priority}>1 {at} {node_name} muster - {event} - {json}"),
            Header::Local { pid } => format!("<{priority}>muster[{pid}]: {json}"),
        }
    }

    /// Returns the message without the content of the record, for receivers that reject the whole one.
    pub(super) fn short_message(&self, record: &Record) -> String {
        let message = self.message(record);
        let head = message.split_once(",\"data\":").map_or(&*message, |(head, _)| head);
        format!("{head},\"data\":null}}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::stream::testing::record;

    #[test]
    fn a_message_has_the_header_of_rfc_5424() {
        let syslog = Syslog::new(RecordKind::Audit, "node-1".to_owned());
        let header = "<110>1 2027-01-15T08:00:00.000Z node-1 muster - audit - ";
        assert_eq!(syslog.message(&record("7")), format!("{header}{}", record("7").json));
        let short = r#"{"id":"7","at":"2027-01-15T08:00:00.000Z","event":"audit","data":null}"#;
        assert_eq!(syslog.short_message(&record("7")), format!("{header}{short}"));
        let gap = Record { event: "gap", ..record("7-9") };
        let events = Syslog::new(RecordKind::Events, "node-1".to_owned());
        assert!(events.message(&gap).starts_with("<28>1 "), "a warning of a daemon");
    }

    #[test]
    fn a_local_message_starts_with_the_program() {
        let syslog = Syslog::new(RecordKind::Audit, "node-1".to_owned()).local();
        assert_eq!(syslog.message(&record("7")), format!("<110>muster[{}]: {}", std::process::id(), record("7").json));
    }
}
