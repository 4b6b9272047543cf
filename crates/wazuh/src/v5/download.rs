//! Requests to `/download` (`docs/internals/agent-protocol-5.md`, sections 5 and 6.5).
//!
//! A failed transfer must break the connection. After a clean end, the agent would take the short file for complete.
//! Some agents put the token into the request without escaping, so it must have no quotes, backslashes or control
//! characters.

use serde::Deserialize;

use super::json_text;
use super::request_error::RequestError;

/// File that an agent requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Download {
    /// Files of its groups, by the token from the response to a notify message.
    Config(String),
    /// Upgrade package, by the name from an upgrade task.
    Package(String),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Message {
    resource_type: String,
    resource_id: String,
}

impl Download {
    /// Parses a decoded body.
    ///
    /// # Errors
    /// [`RequestError::InvalidMessage`] if the body does not have exactly two members with known values.
    pub fn parse(body: &[u8]) -> Result<Self, RequestError> {
        let message: Message = json_text::parse(body).map_err(|_| RequestError::InvalidMessage("invalid_body"))?;
        match message.resource_type.as_str() {
            "config" => Ok(Self::Config(message.resource_id)),
            "wpk" => Ok(Self::Package(message.resource_id)),
            _ => Err(RequestError::InvalidMessage("invalid_resource_type")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn download_request_has_exactly_two_fields() {
        let parse = |body: &str| Download::parse(body.as_bytes()).ok();
        let package = Download::Package("a.wpk".to_owned());
        assert_eq!(parse(r#"{"resource_type":"wpk","resource_id":"a.wpk"}"#), Some(package));
        for bad in [
            r#"{"resource_type":"wpk"}"#,
            r#"{"resource_type":"wpk","resource_id":"a.wpk","more":1}"#,
            r#"{"resource_type":"log","resource_id":"a"}"#,
            r#"["wpk","a.wpk"]"#,
        ] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }
}
