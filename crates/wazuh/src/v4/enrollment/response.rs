//! The response to an enrollment request (`docs/internals/agent-protocol.md`, section 1.8), for the manager and for simulated
//! agents.

use crate::v4::client_key_line::{ClientKeyLine, InvalidKeyLine};

const KEY: &[u8] = b"OSSEC K:'";
const ERROR: &[u8] = b"ERROR: ";

/// Response to an enrollment request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EnrollmentResponse {
    /// New identity of the agent.
    Enrolled(ClientKeyLine),
    /// Reason of the refusal, without `ERROR: `.
    Refused(String),
}

impl EnrollmentResponse {
    /// Returns the response with a new identity. Send it with a single TLS write, otherwise the agent cannot read it.
    pub fn enrolled(identity: &ClientKeyLine) -> Vec<u8> {
        format!("OSSEC K:'{identity}'").into_bytes()
    }

    /// Parses one TLS record like an agent. Returns `None` if it is not a response, so that the caller reads the next
    /// record.
    ///
    /// # Errors
    /// If the response grants a key that is truncated or does not have four valid words.
    pub fn parse(record: &[u8]) -> Result<Option<Self>, InvalidKeyLine> {
        if let Some(rest) = record.strip_prefix(KEY) {
            let end = rest.iter().position(|byte| *byte == b'\'').ok_or(InvalidKeyLine)?;
            let line = str::from_utf8(&rest[..end]).map_err(|_| InvalidKeyLine)?;
            return line.parse().map(|identity| Some(Self::Enrolled(identity)));
        }
        let reason = record.strip_prefix(ERROR).filter(|reason| !reason.is_empty());
        Ok(reason.map(|reason| Self::Refused(String::from_utf8_lossy(reason).into_owned())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v4::enrollment::Rejection;

    #[test]
    fn identity_response_round_trips() {
        let identity: ClientKeyLine = "001 web-01 any 6f1c".parse().unwrap();
        let response = EnrollmentResponse::enrolled(&identity);
        assert_eq!(response, b"OSSEC K:'001 web-01 any 6f1c'");
        assert_eq!(EnrollmentResponse::parse(&response), Ok(Some(EnrollmentResponse::Enrolled(identity.clone()))));
        assert_eq!(
            EnrollmentResponse::parse(&[&response[..], b"\n"].concat()),
            Ok(Some(EnrollmentResponse::Enrolled(identity)))
        );
        for cut in KEY.len()..response.len() {
            assert_eq!(EnrollmentResponse::parse(&response[..cut]), Err(InvalidKeyLine), "cut at {cut}");
        }
    }

    #[test]
    fn refusal_response_is_parsed_as_text() {
        let response = Rejection::InvalidPassword.response();
        let text = "Invalid password. Unable to add agent".to_owned();
        assert_eq!(EnrollmentResponse::parse(&response), Ok(Some(EnrollmentResponse::Refused(text))));
        for other in [&b"ERROR: "[..], b"hello", b""] {
            assert_eq!(EnrollmentResponse::parse(other), Ok(None));
        }
    }
}
