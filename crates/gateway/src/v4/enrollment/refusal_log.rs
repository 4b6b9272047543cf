//! Log messages about enrollments that this node refuses, at a limited rate.

use std::net::IpAddr;

use muster_net::CertificateFault;
use muster_wazuh::v4::enrollment::Rejection;

use super::connection::EnrollmentResult;
use crate::limits::RefusalThrottle;
use crate::v4::locked_out::{Claim, RefusedMachines, printable};

/// Writes the messages, and counts the refusals that will not end by themselves.
pub(crate) struct RefusalLog {
    throttle: RefusalThrottle,
    machines: RefusedMachines,
}

impl RefusalLog {
    pub(crate) fn new(machines: RefusedMachines) -> Self {
        Self { throttle: RefusalThrottle::default(), machines }
    }

    /// Logs a connection that was closed before its request. Results that need no action are not logged.
    pub(crate) fn record(&self, peer: IpAddr, result: EnrollmentResult) {
        let reason = match result {
            EnrollmentResult::Blocked => "too many wrong passwords: enrollment.failed_passwords",
            EnrollmentResult::TooMany => "too many open connections: enrollment.max_per_peer or max_in_flight",
            EnrollmentResult::Certificate(fault) => fault.reason(),
            _ => return,
        };
        if result != EnrollmentResult::TooMany {
            self.machines.add(reason, Claim::Nothing, peer, None);
        }
        self.write(peer, None, reason, None);
    }

    /// Logs the refusal of a request line.
    pub(crate) fn rejected(&self, peer: IpAddr, line: &[u8], rejection: &Rejection) {
        let (name, reason) = (requested_name(line), reason(rejection));
        let detail = match rejection {
            Rejection::UnknownGroup(group) | Rejection::InvalidGroups { groups: group, .. } => {
                Some(format!("group {}", printable(group)))
            }
            Rejection::TooNew => field(line, " V:'").map(|version| format!("version {version}")),
            _ => None,
        };
        self.write(peer, name.as_deref(), reason, detail.as_deref());
        // A line without a name is not from an agent, and an outage of the cluster has its own problems.
        if let Some(name) = name.filter(|_| !matches!(rejection, Rejection::NoLeader | Rejection::CommitTimeout)) {
            self.machines.add(reason, Claim::Name(name), peer, detail.as_deref());
        }
    }

    /// Logs a request whose agent did not wait for the commit.
    pub(crate) fn gave_up(&self, peer: IpAddr, line: &[u8]) {
        let reason = "the agent gave up before the commit: see muster cluster status";
        self.write(peer, requested_name(line).as_deref(), reason, None);
    }

    fn write(&self, peer: IpAddr, name: Option<&str>, reason: &'static str, detail: Option<&str>) {
        if let Some(suppressed) = self.throttle.pass_agent(reason, (name, peer)) {
            tracing::warn!(name, address = %peer, reason, detail, suppressed, "enrollment refused");
        }
    }
}

/// Returns the cause in words that an operator can act on. The same causes have the same text.
fn reason(rejection: &Rejection) -> &'static str {
    match rejection {
        Rejection::InvalidPassword => "wrong or missing enrollment password: correct authd.pass on the agent",
        Rejection::UnexpectedPassword => {
            "the agent sent a password, and the node has none: set enrollment.password_file, or remove authd.pass on the agent"
        }
        Rejection::AddressLimit => "too many new agents: enrollment.enrollments_per_address",
        Rejection::AwaitingImport => "the cluster waits for the import: see the log of the node in --import-from",
        Rejection::AwaitingPassword => "the cluster generates its password when all its nodes have started",
        Rejection::ForeignCertificate => CertificateFault::OtherAddress.reason(),
        Rejection::InvalidRequest | Rejection::Unterminated(_) => "malformed request",
        Rejection::InvalidName(_) => "invalid agent name",
        Rejection::TooNew => {
            "the agent is newer than the manager: upgrade the managers, or set agents.allow_higher_versions"
        }
        Rejection::UnknownGroup(_) => "unknown group: create the group, or correct <groups> in the agent's ossec.conf",
        Rejection::InvalidGroups { .. } => "invalid group name",
        Rejection::TooManyGroups => "more than 128 groups",
        Rejection::InvalidAddress(_) => "invalid address",
        Rejection::DuplicateAddress(_) => "another agent has this address and may not be replaced: enrollment.force",
        Rejection::DuplicateName(_) => "another agent has this name and may not be replaced: enrollment.force",
        Rejection::Internal(_) => "internal error",
        Rejection::NoLeader => "no quorum",
        Rejection::CommitTimeout => "the commit took longer than enrollment.commit_within: see muster cluster status",
    }
}

fn requested_name(line: &[u8]) -> Option<String> {
    field(line, "OSSEC A:'")
}

/// Returns the quoted value after `start` in a request line.
fn field(line: &[u8], start: &str) -> Option<String> {
    String::from_utf8_lossy(line).split_once(start)?.1.split(['\'', '\n']).next().map(printable)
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
        assert_eq!(requested_name(long.as_bytes()).map(|name| name.len()), Some(128));
    }
}
