//! Reasons for refusing an enrollment, with the texts of Wazuh (`docs/internals/agent-protocol.md`, section 1.8).
//!
//! Workers of a Wazuh cluster send short forms of the master's errors, such as `ERROR: Duplicate name`.

use std::fmt;

/// Longest part of a request that is repeated in a response, in bytes. Agents read at most 2 KiB.
const MAX_ECHO: usize = 300;

/// Refusal of an enrollment. `Display` returns the error text, and [`Rejection::response`] the complete response.
///
/// Agents only check the prefix `ERROR: `.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The password is missing or wrong.
    #[error("ERROR: Invalid password")]
    InvalidPassword,
    /// The agent's certificate does not match the agent's address. The text is muster's own.
    #[error("ERROR: Certificate is not for the address of the agent")]
    ForeignCertificate,
    /// The agent's address has enrolled too many agents. The text is muster's own, because Wazuh has no such limit.
    #[error("ERROR: Too many new agents from this address, try again later")]
    AddressLimit,
    /// The cluster does not know the ids of the existing agents yet. The text is muster's own.
    #[error("ERROR: The cluster waits for the import of its agents, try again later")]
    AwaitingImport,
    /// A new cluster has not generated its password yet. The text is muster's own.
    #[error("ERROR: The cluster has no enrollment password yet, try again later")]
    AwaitingPassword,
    /// The request has no `OSSEC A:'...'`.
    #[error("ERROR: Invalid request for new agent")]
    InvalidRequest,
    /// The request has a password although none is configured.
    #[error("ERROR: Invalid request for new agent")]
    UnexpectedPassword,
    /// The name is invalid, or it is the host name of the manager.
    #[error("ERROR: Invalid agent name: {}", Echo(.0))]
    InvalidName(String),
    /// A field has no closing quote.
    #[error("ERROR: Unterminated {0} field")]
    Unterminated(Field),
    /// The agent's major or minor version is newer than the manager's.
    #[error("ERROR: Agent version must be lower or equal to manager version")]
    TooNew,
    /// The group list is invalid.
    #[error("ERROR: Invalid group name: {}{fault}", Echo(.groups))]
    InvalidGroups {
        /// Group list of the request.
        groups: String,
        /// Fault of the group list.
        fault: GroupFault,
    },
    /// The group does not exist.
    #[error("ERROR: Invalid group: {}", Echo(.0))]
    UnknownGroup(String),
    /// The request has more groups than an agent may have.
    #[error("ERROR: Maximum multigroup reached: Limit is 128")]
    TooManyGroups,
    /// The address is invalid.
    #[error("ERROR: Invalid IP: {}", Echo(.0))]
    InvalidAddress(String),
    /// Another agent has this address and may not be replaced.
    #[error("ERROR: Duplicate IP: {0}")]
    DuplicateAddress(String),
    /// Another agent has this name and may not be replaced.
    #[error("ERROR: Duplicate agent name: {0}")]
    DuplicateName(String),
    /// The manager failed.
    #[error("ERROR: Internal manager error adding agent: {0}")]
    Internal(String),
    /// This node has no connection to a quorum. The misspelling is Wazuh's.
    #[error("ERROR: Cannot comunicate with master")]
    NoLeader,
    /// The registration was not committed in time. Wazuh has no text of its own for this.
    #[error("{}", Self::NoLeader)]
    CommitTimeout,
}

/// A field of a request whose closing quote may be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    /// `V:`
    Version,
    /// `G:`
    Groups,
    /// `IP:`
    Address,
    /// `K:`
    KeyHash,
}

/// Fault of a group list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupFault {
    /// The list is empty.
    Empty,
    /// The list has an invalid character, or only commas.
    Characters,
    /// The list starts or ends with a comma.
    OuterComma,
    /// The list has two commas in a row.
    DoubleComma,
    /// A group name has more than 255 characters.
    TooLong,
}

impl Rejection {
    /// Returns the bytes of the response. Send them with a single TLS write, then close the connection.
    pub fn response(&self) -> Vec<u8> {
        format!("{self}. Unable to add agent").into_bytes()
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Version => "version",
            Self::Groups => "group",
            Self::Address => "IP",
            Self::KeyHash => "key",
        })
    }
}

impl fmt::Display for GroupFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Empty => "Empty Group",
            Self::Characters => r#"... characters '\/:*?"<>|,' are prohibited"#,
            Self::OuterComma => "... cannot start or end with ','",
            Self::DoubleComma => "... consecutive ',' are not allowed",
            Self::TooLong => "... group names are limited to 255 characters",
        })
    }
}

/// Part of the request, truncated to [`MAX_ECHO`].
struct Echo<'a>(&'a str);

impl fmt::Display for Echo<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0[..self.0.floor_char_boundary(MAX_ECHO)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejection_stays_short_for_any_request() {
        let long = "é".repeat(60_000);
        for rejection in [
            Rejection::InvalidName(long.clone()),
            Rejection::UnknownGroup(long.clone()),
            Rejection::InvalidAddress(long.clone()),
            Rejection::InvalidGroups { groups: long, fault: GroupFault::Characters },
        ] {
            let response = rejection.response();
            assert!(response.len() < 2_048 && response.starts_with(b"ERROR: "), "{} bytes", response.len());
        }
    }
}
