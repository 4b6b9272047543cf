//! Requests to `/enroll`, and responses (`docs/internals/agent-protocol-5.md`, sections 2.1 to 2.4).

use std::net::IpAddr;

use muster_control::{AddressPattern, AgentId, AgentName, AgentVersion, ClientKey, GroupName};
use serde::Deserialize;
use serde_json::{Value, json};

use super::json_text;

/// A valid request. The replicated state decides whether its groups exist and which agent it replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnrollmentRequest {
    /// Requested name.
    pub name: AgentName,
    /// Version of the agent.
    pub version: AgentVersion,
    /// Requested groups, in order of priority. Empty if the agent names none.
    pub groups: Vec<GroupName>,
    /// Address to register.
    pub address: AddressPattern,
    /// Hash of the agent's current key, if it has one: see [`key_hash`](muster_control::key_hash).
    pub key_hash: Option<String>,
}

#[derive(Deserialize)]
struct Message {
    name: String,
    version: String,
    #[serde(default)]
    groups: Option<String>,
    #[serde(default)]
    ip: Option<String>,
    #[serde(default)]
    key_hash: Option<String>,
}

impl EnrollmentRequest {
    /// Parses the decoded body of an agent at `peer`. An agent that names no address may connect from any.
    ///
    /// # Errors
    /// The refusal for the agent.
    pub fn parse(body: &[u8], peer: IpAddr) -> Result<Self, EnrollmentError> {
        let message: Message = json_text::parse(body).map_err(|_| EnrollmentError::InvalidRequest)?;
        let groups = message.groups.unwrap_or_default();
        let groups = groups.split(',').map(str::trim).filter(|name| !name.is_empty());
        Ok(Self {
            name: message.name.parse().ok().filter(AgentName::is_plain).ok_or(EnrollmentError::InvalidName)?,
            version: message.version.parse().map_err(|_| EnrollmentError::InvalidRequest)?,
            groups: groups
                .map(str::parse::<GroupName>)
                .collect::<Result<Vec<_>, _>>()
                .map_err(|_| EnrollmentError::UnknownGroup)?,
            address: match message.ip.as_deref() {
                None | Some("") => AddressPattern::Any,
                Some("src") => peer.into(),
                Some(text) => text.parse().map_err(|_| EnrollmentError::InvalidAddress)?,
            },
            key_hash: message.key_hash,
        })
    }
}

/// Identity of an enrolled agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Id of the agent.
    pub id: AgentId,
    /// Name of the agent.
    pub name: AgentName,
    /// Address from which the agent may connect.
    pub address: AddressPattern,
    /// Key of the agent. It must have 64 lower-case hex digits, or the agent cannot use it.
    pub key: ClientKey,
    /// Secret with which the agent can replace its key later.
    pub reenrollment_secret: Option<[u8; 32]>,
}

impl Identity {
    /// Returns the response to a successful enrollment.
    pub fn to_json(&self) -> Value {
        let mut response = json!({
            "id": self.id.to_string(),
            "name": self.name.as_str(),
            "ip": self.address.to_string(),
            "key": self.key.to_string(),
        });
        if let Some(secret) = &self.reenrollment_secret {
            response["reenroll_secret"] = hex::encode(secret).into();
        }
        response
    }
}

/// Reason why an agent is not enrolled. Agents read only the status, and log the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EnrollmentError {
    /// The body is not a valid request.
    #[error("Invalid request")]
    InvalidRequest,
    /// The name is invalid.
    #[error("Invalid agent name")]
    InvalidName,
    /// The address is invalid.
    #[error("Invalid agent address")]
    InvalidAddress,
    /// The agent's version is newer than the node accepts.
    #[error("Incompatible version")]
    TooNew,
    /// A requested group does not exist.
    #[error("Invalid group name")]
    UnknownGroup,
    /// Enrollment is switched off.
    #[error("Enrollment is disabled")]
    Disabled,
    /// The agent has neither a valid certificate nor an enrollment token. The text is muster's own.
    #[error("A valid client certificate or an enrollment token is required")]
    NoCertificate,
    /// The enrollment token does not exist any more, or was revoked. The agent stops until its next start.
    #[error("Enrollment token revoked")]
    TokenRevoked,
    /// The enrollment token has expired. The agent stops until its next start.
    #[error("Enrollment token expired")]
    TokenExpired,
    /// The enrollment token was used as often as allowed. The agent stops until its next start.
    #[error("Enrollment token uses exhausted")]
    TokenUsedUp,
    /// Another agent has the address.
    #[error("Duplicate agent address")]
    DuplicateAddress,
    /// Another agent has the name.
    #[error("Duplicate agent name")]
    DuplicateName,
    /// The registration of the agent changes now.
    #[error("Another enrollment of the agent is in progress")]
    InProgress,
    /// The address has enrolled too many agents, or sent too many wrong passwords.
    #[error("Too many requests")]
    TooMany,
    /// The node cannot register agents now.
    #[error("Service unavailable")]
    Unavailable,
}

impl EnrollmentError {
    /// Returns the HTTP status.
    pub const fn status(self) -> u16 {
        match self {
            Self::InvalidRequest | Self::InvalidName | Self::InvalidAddress | Self::TooNew | Self::UnknownGroup => 400,
            Self::Disabled | Self::NoCertificate | Self::TokenRevoked | Self::TokenExpired | Self::TokenUsedUp => 403,
            Self::DuplicateAddress | Self::DuplicateName | Self::InProgress => 409,
            Self::TooMany => 429,
            Self::Unavailable => 503,
        }
    }

    /// Returns the number of the error in the response. Zero means that it has no number of its own.
    const fn code(self) -> i32 {
        match self {
            Self::DuplicateAddress => 9007,
            Self::DuplicateName => 9008,
            Self::InProgress => 9030,
            Self::TokenRevoked => 9022,
            Self::TokenExpired => 9023,
            Self::TokenUsedUp => 9024,
            Self::Unavailable => -1,
            _ => 0,
        }
    }

    /// Returns the JSON body.
    pub fn body(self) -> Value {
        json!({ "error": { "code": self.code(), "message": self.to_string() } })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(members: &str) -> Result<EnrollmentRequest, EnrollmentError> {
        let body = format!(r#"{{"name":"web-01","version":"v5.0.0"{members}}}"#);
        EnrollmentRequest::parse(body.as_bytes(), "::ffff:10.1.2.3".parse().unwrap())
    }

    #[test]
    fn the_address_is_that_of_the_request_or_of_the_connection() {
        for (members, expected) in [
            ("", "any"),
            (r#","ip":"any""#, "any"),
            (r#","ip":"src""#, "10.1.2.3"),
            (r#","ip":"10.0.0.0/8""#, "10.0.0.0/8"),
        ] {
            assert_eq!(parse(members).map(|request| request.address.to_string()), Ok(expected.to_owned()), "{members}");
        }
        assert_eq!(parse(r#","ip":"here""#), Err(EnrollmentError::InvalidAddress));
    }

    #[test]
    fn groups_keep_their_order_and_one_bad_name_refuses_all() {
        let names = |request: EnrollmentRequest| request.groups.iter().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(parse(r#","groups":"b,a""#).map(names), Ok(vec!["b".to_owned(), "a".to_owned()]));
        assert_eq!(parse(r#","groups":"""#).map(names), Ok(vec![]));
        assert_eq!(parse(r#","groups":"a,b/c""#), Err(EnrollmentError::UnknownGroup));
    }

    #[test]
    fn a_request_without_a_name_or_version_is_refused() {
        for (body, expected) in [
            (r#"{"name":"web-01"}"#, EnrollmentError::InvalidRequest),
            (r#"{"name":".web","version":"v5.0.0"}"#, EnrollmentError::InvalidName),
            (r#"{"name":"kiosk%07","version":"v5.0.0"}"#, EnrollmentError::InvalidName),
            (r#"{"name":"web-01","version":"new"}"#, EnrollmentError::InvalidRequest),
            ("", EnrollmentError::InvalidRequest),
        ] {
            let peer = "10.1.2.3".parse().unwrap();
            assert_eq!(EnrollmentRequest::parse(body.as_bytes(), peer), Err(expected), "{body}");
        }
    }
}
