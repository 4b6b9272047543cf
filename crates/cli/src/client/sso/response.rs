//! Response of the identity provider: the query of the address to which it sends the browser (RFC 6749, section 4.1.2).

use reqwest::Url;

/// Response that belongs to this login.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Response {
    /// Authorization code.
    Code(String),
    /// Reason for a refusal.
    Refused(String),
}

/// Address that does not end this login. The login continues to wait.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum OtherAddress {
    #[error("this URL has no authorization code, expected the full URL from the browser's address bar")]
    NoResponse,
    #[error("this address belongs to another login, or is incomplete")]
    OtherState,
}

impl Response {
    /// Parses an address or its end. The address may lack its scheme, and may be in quotes.
    pub(super) fn parse(address: &str, state: &str) -> Result<Self, OtherAddress> {
        let (_, query) = address.trim().trim_matches(['"', '\'']).split_once('?').ok_or(OtherAddress::NoResponse)?;
        let url = Url::parse(&format!("http://127.0.0.1/?{query}")).map_err(|_| OtherAddress::NoResponse)?;
        let value = |name: &str| url.query_pairs().find(|(key, _)| key == name).map(|(_, value)| value.into_owned());
        let response = match (value("error"), value("error_description")) {
            (Some(error), Some(description)) => Self::Refused(format!("{description} ({error})")),
            (Some(error), None) => Self::Refused(error),
            (None, _) => Self::Code(value("code").ok_or(OtherAddress::NoResponse)?),
        };
        match (value("state"), response) {
            (Some(given), response) if given == state => Ok(response),
            // Some providers omit the state from a refusal. Any program can send this, so its text is not used.
            (None, Self::Refused(_)) => Ok(Self::Refused("it was cancelled, or is not allowed".to_owned())),
            _ => Err(OtherAddress::OtherState),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_addresses_have_many_forms() {
        for address in [
            "/callback?code=a%2Bb&state=s",
            "127.0.0.1:4000/callback?state=s&iss=x&code=a%2Bb\r\n",
            " \"http://127.0.0.1:4000/callback?code=a%2Bb&state=s#\" ",
        ] {
            assert_eq!(Response::parse(address, "s"), Ok(Response::Code("a+b".to_owned())), "{address}");
        }
    }

    #[test]
    fn responses_of_other_logins_are_ignored() {
        let refused = Response::parse("/?error=access_denied&error_description=Not+assigned&state=s", "s");
        assert_eq!(refused, Ok(Response::Refused("Not assigned (access_denied)".to_owned())));
        let without_state = Response::parse("/?error=access_denied&error_description=Call+us", "s");
        assert!(matches!(without_state, Ok(Response::Refused(reason)) if !reason.contains("Call")));
        for address in ["/?code=a&state=other", "/?code=a", "/?error=access_denied&state=other"] {
            assert_eq!(Response::parse(address, "s"), Err(OtherAddress::OtherState), "{address}");
        }
        for address in ["/favicon.ico", "https://provider/authorize?response_type=code&state=s"] {
            assert_eq!(Response::parse(address, "s"), Err(OtherAddress::NoResponse), "{address}");
        }
    }
}
