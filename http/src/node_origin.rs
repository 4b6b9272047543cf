//! Address of the API of a node, as browsers use it.

use std::fmt;
use std::str::FromStr;

use muster_net::host::host;
use reqwest::Url;

/// Address of the form `https://host:port`: the origin of the pages that a node serves (RFC 6454).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeOrigin(String);

/// The text is not an address of this form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected https://host:port, without a path")]
pub struct NotAnOrigin;

impl NodeOrigin {
    /// Returns the address for a host name or an IP address. `None` if it is neither.
    pub(crate) fn of(host: &str, port: u16) -> Option<Self> {
        let brackets = if host.contains(':') { ["[", "]"] } else { ["", ""] };
        format!("https://{}{host}{}:{port}", brackets[0], brackets[1]).parse().ok()
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for NodeOrigin {
    type Err = NotAnOrigin;

    /// Parses an address. Browsers write host names in lower case and leave out the port 443, so the result has this form.
    fn from_str(text: &str) -> Result<Self, NotAnOrigin> {
        let url = Url::parse(text).map_err(|_| NotAnOrigin)?;
        let origin = url.origin().ascii_serialization();
        // A URL allows characters such as `;` and `*` in its host, which have a meaning in a content security policy.
        let is_host = url.host_str().is_some_and(|name| host(name).is_ok());
        let is_only_origin = url.as_str().strip_suffix('/') == Some(&origin);
        let is_valid = url.scheme() == "https" && is_host && is_only_origin && url.port() != Some(0);
        if is_valid { Ok(Self(origin)) } else { Err(NotAnOrigin) }
    }
}

impl fmt::Display for NodeOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_have_the_format_that_browsers_send() {
        for (text, expected) in [
            ("https://Node-1.example:55000", Some("https://node-1.example:55000")),
            ("https://192.0.2.1:443/", Some("https://192.0.2.1")),
            ("https://[2001:DB8::1]:55000", Some("https://[2001:db8::1]:55000")),
            ("https://[2001:db8::1]", Some("https://[2001:db8::1]")),
            ("http://node-1:55000", None),
            ("node-1:55000", None),
            ("https://node-1:55000/console", None),
            ("https://node-1:0", None),
            ("https://node-1:x", None),
            ("https://:55000", None),
            ("https://a; script-src *", None),
            ("https://*:55000", None),
            ("https://a;b:55000", None),
            ("https://user@node-1:55000", None),
            ("https://\"><script>:1", None),
        ] {
            assert_eq!(text.parse().ok(), expected.map(|text| NodeOrigin(text.to_owned())), "{text}");
        }
    }

    #[test]
    fn the_address_of_a_node_gets_the_port_of_the_api() {
        let of = |host| NodeOrigin::of(host, 55000).map(|origin| origin.to_string());
        assert_eq!(of("2001:db8::1").as_deref(), Some("https://[2001:db8::1]:55000"));
        assert_eq!(of("node-1").as_deref(), Some("https://node-1:55000"));
        assert_eq!(of("not a host"), None);
    }
}
