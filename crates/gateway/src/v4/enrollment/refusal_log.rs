//! Log messages about enrollments that this node refuses, at a limited rate.

use std::net::IpAddr;

use muster_net::CertificateFault;
use muster_wazuh::v4::enrollment::Rejection;

use super::connection::EnrollmentResult;
use crate::limits::RefusalThrottle;

/// Longest part of a name that is logged, in bytes. Valid names are not longer.
const NAME_MAX: usize = 128;

/// Writes the messages.
#[derive(Default)]
pub(crate) struct RefusalLog(RefusalThrottle);

impl RefusalLog {
    /// Logs a connection that was closed before its request. Results that need no action are not logged.
    pub(crate) fn record(&self, peer: IpAddr, result: EnrollmentResult) {
        let reason = match result {
            EnrollmentResult::Blocked => "too many wrong passwords: enrollment.failed_passwords",
            EnrollmentResult::TooMany => "too many open connections: enrollment.max_per_peer or max_in_flight",
            EnrollmentResult::Certificate(fault) => fault.reason(),
            _ => return,
        };
        self.write(peer, None, reason);
    }

    /// Logs the refusal of a request line.
    pub(crate) fn rejected(&self, peer: IpAddr, line: &[u8], rejection: &Rejection) {
        self.write(peer, requested_name(line).as_deref(), reason(rejection));
    }

    /// Logs a request whose agent did not wait for the commit.
    pub(crate) fn gave_up(&self, peer: IpAddr, line: &[u8]) {
        let reason = "the agent gave up before the commit: see muster cluster status";
        self.write(peer, requested_name(line).as_deref(), reason);
    }

    fn write(&self, peer: IpAddr, name: Option<&str>, reason: &'static str) {
        if let Some(suppressed) = self.0.pass_agent(reason, (name, peer)) {
            tracing::warn!(name, address = %peer, reason, suppressed, "enrollment refused");
        }
    }
}

/// Returns the cause in words that an operator can act on. The same causes have the same text.
fn reason(rejection: &Rejection) -> &'static str {
    match rejection {
        Rejection::InvalidPassword => "wrong or missing enrollment password",
        Rejection::UnexpectedPassword => {
            "the agent sent a password, and the node has none: set enrollment.password_file, or remove authd.pass on the agent"
        }
        Rejection::AddressLimit => "too many new agents: enrollment.enrollments_per_address",
        Rejection::AwaitingImport => "the cluster waits for the import: see the log of the node in --import-from",
        Rejection::ForeignCertificate => CertificateFault::OtherAddress.reason(),
        Rejection::InvalidRequest | Rejection::Unterminated(_) => "malformed request",
        Rejection::InvalidName(_) => "invalid agent name",
        Rejection::TooNew => "the version of the agent is newer than allowed: allow_higher_versions",
        Rejection::InvalidGroups { .. } | Rejection::UnknownGroup(_) | Rejection::TooManyGroups => {
            "an unknown group, an invalid group name, or too many groups"
        }
        Rejection::InvalidAddress(_) => "invalid address",
        Rejection::DuplicateAddress(_) => "another agent has this address and may not be replaced: enrollment.force",
        Rejection::DuplicateName(_) => "another agent has this name and may not be replaced: enrollment.force",
        Rejection::Internal(_) => "internal error",
        Rejection::NoLeader => "no quorum",
        Rejection::CommitTimeout => "the commit took longer than enrollment.commit_within: see muster cluster status",
    }
}

/// Returns the name in a request line, without characters that could forge other messages.
fn requested_name(line: &[u8]) -> Option<String> {
    let line = String::from_utf8_lossy(line);
    let (_, rest) = line.split_once("OSSEC A:'")?;
    let name = rest.split(['\'', '\n']).next()?;
    let mut shown = String::new();
    for character in name.escape_debug() {
        if shown.len() + character.len_utf8() > NAME_MAX {
            break;
        }
        shown.push(character);
    }
    Some(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logged_name_is_short_and_has_no_control_characters() {
        assert_eq!(requested_name(b"OSSEC PASS: x OSSEC A:'web-01' V:'v4.14.9'\n").as_deref(), Some("web-01"));
        assert_eq!(requested_name(b"OSSEC A:'a\x1b[31mb'\n").as_deref(), Some("a\\u{1b}[31mb"));
        assert_eq!(requested_name(b"GET / HTTP/1.1\n"), None);
        let long = format!("OSSEC A:'{}'\n", "x".repeat(1_000));
        assert_eq!(requested_name(long.as_bytes()).map(|name| name.len()), Some(NAME_MAX));
    }
}
