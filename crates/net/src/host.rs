//! Host names and addresses that people write in options and in the configuration file.

use std::net::IpAddr;

/// Error for a text that is no host.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHost {
    /// The text is no host name and no IP address.
    #[error("expected a host name or an IP address without a port")]
    Host,
    /// The text has no port, or an invalid one.
    #[error("expected HOST:PORT")]
    NoPort,
    /// An IPv6 address and a port need brackets.
    #[error("expected HOST:PORT; an IPv6 address needs brackets, such as [2001:db8::1]:1516")]
    NoBrackets,
}

/// Checks a host name or an IP address, and returns it without brackets.
///
/// URLs and certificates contain it. Underscores are allowed, because containers may have them in their names. A dot at
/// the end is allowed too: it prevents that the resolver appends its search domains.
///
/// # Errors
/// Fails for anything else, also for a host with a port and for several hosts.
pub fn host(text: &str) -> Result<String, InvalidHost> {
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    if let Ok(address) = bare.parse::<IpAddr>() {
        return if address.is_ipv6() || bare == text { Ok(bare.to_owned()) } else { Err(InvalidHost::Host) };
    }
    let is_label = |label: &str| {
        let is_word = label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        (1..=63).contains(&label.len()) && is_word && !label.starts_with('-') && !label.ends_with('-')
    };
    let is_mistyped_address = text.contains('.') && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_name = name.len() <= 253 && name.split('.').all(is_label) && !is_mistyped_address;
    if is_name { Ok(text.to_owned()) } else { Err(InvalidHost::Host) }
}

/// Checks a host in a certificate: a [`host`], or `*.` and a host name.
///
/// # Errors
/// Fails for anything else.
pub fn certificate_host(text: &str) -> Result<String, InvalidHost> {
    match text.strip_prefix("*.") {
        Some(domain) if domain.parse::<IpAddr>().is_err() => host(domain).map(|domain| format!("*.{domain}")),
        _ => host(text),
    }
}

/// Checks a host with a port. The brackets of an IPv6 address may be missing, because a stored membership can contain such
/// an address, and `muster host join` copies the members into a configuration.
///
/// # Errors
/// Fails if the host is invalid, or if the port is missing.
pub fn host_and_port(text: &str) -> Result<String, InvalidHost> {
    let (name, port) = text.rsplit_once(':').ok_or(InvalidHost::NoPort)?;
    if name.contains(':') && !name.starts_with('[') && host(name).is_err() {
        return Err(InvalidHost::NoBrackets);
    }
    let is_port = port.bytes().all(|byte| byte.is_ascii_digit()) && port.parse::<u16>().is_ok_and(|port| port != 0);
    if is_port && host(name).is_ok() { Ok(text.to_owned()) } else { Err(InvalidHost::NoPort) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_host_without_a_port_is_accepted() {
        for text in [
            "node1",
            "muster_node-1",
            "a.example.com",
            "a.example.com.",
            "192.0.2.1",
            "2001:db8::1",
            "7.example",
            "4711",
        ] {
            assert_eq!(host(text).as_deref(), Ok(text));
        }
        assert_eq!(host("[2001:db8::1]").as_deref(), Ok("2001:db8::1"));
        for text in [
            "",
            "a,b",
            "a b",
            "node1:55000",
            "192.0.2.1:55000",
            "[::1]:55000",
            "https://node1",
            "192.0.2.300",
            "192.0.2",
            ".",
            "a..",
            "[192.0.2.1]",
            "a..b",
            "-a",
            "m\u{fc}ller.example",
            "*.example.com",
        ] {
            assert_eq!(host(text), Err(InvalidHost::Host), "{text:?}");
        }
    }

    #[test]
    fn certificate_host_accepts_a_wildcard() {
        assert_eq!(certificate_host("*.example.com").as_deref(), Ok("*.example.com"));
        assert_eq!(certificate_host("::1").as_deref(), Ok("::1"));
        for text in ["*", "*.", "*.192.0.2.1", "*.*.example.com", "a.*.com", "*.a:1"] {
            assert!(certificate_host(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn host_and_port_require_a_valid_port() {
        for text in ["node1:1516", "node1.example.:1516", "192.0.2.1:1", "[2001:db8::1]:65535", "2001:db8::1:1516"] {
            assert_eq!(host_and_port(text).as_deref(), Ok(text));
        }
        assert_eq!(host_and_port("2001:db8::1"), Err(InvalidHost::NoBrackets));
        for text in ["node1", ":1516", "node1:", "node1:0", "node1:65536", "node1:+1", "a,b:1516", "a:1,b:1"] {
            assert!(host_and_port(text).is_err(), "{text:?}");
        }
    }
}
