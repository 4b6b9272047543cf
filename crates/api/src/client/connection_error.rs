//! Describes in words why a client cannot connect to a node, and what to do.

use std::error::Error;
use std::{io, iter};

use rustls::{CertificateError, InvalidMessage};

/// Failed connection to a node. The message names the URL, the cause and the next step.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ConnectionError(String);

impl ConnectionError {
    /// Describes an error. Returns `None` if it does not come from the connection, or if its cause is unusual.
    ///
    /// `ca` is the source of the trusted certificates, and `hint` the next step if they do not fit.
    pub(super) fn of(error: &reqwest::Error, url: &str, ca: &str, hint: &str) -> Option<Self> {
        if !error.is_connect() {
            return None;
        }
        let io_errors = || causes(error).filter_map(|cause| cause.downcast_ref::<io::Error>());
        if let Some(error) = causes(error).find_map(|cause| cause.downcast_ref::<rustls::Error>()) {
            Some(Self(describe_tls(error, url, ca, hint)))
        } else if error.is_dns() {
            Some(Self(format!("cannot resolve the host name of {url}")))
        } else if error.is_timeout() {
            Some(Self(format!("the connection to {url} timed out: check the host, the port and any firewall")))
        } else if io_errors().any(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
            Some(Self(format!("connection refused by {url}: check the address, and that the node is running")))
        } else {
            None
        }
    }
}

fn describe_tls(error: &rustls::Error, url: &str, ca: &str, hint: &str) -> String {
    let certificate = match error {
        rustls::Error::InvalidCertificate(certificate) => certificate,
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            return format!("the server at {url} does not use TLS: check host and port");
        }
        _ => return format!("the TLS handshake with {url} failed: {error}"),
    };
    match certificate {
        // The second error means that a trusted certificate has the right name, but another key.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            format!("the certificate of {url} was not signed by the CA in {ca}{hint}")
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            format!("the certificate of {url} has expired: replace it, or correct the clock of this machine")
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            format!("the certificate of {url} is not valid yet: check the clocks of this machine and of the node")
        }
        CertificateError::NotValidForNameContext { presented, .. } => format!(
            "the certificate of {url} is not for this host, but for {}: \
             use one of these names in the URL, or replace the certificate",
            host_names(presented)
        ),
        _ => format!("the certificate of {url} is not usable: {certificate}"),
    }
}

/// Returns the hosts in the names of a certificate, which have the form `DnsName("node-1")` or `IpAddress(192.0.2.1)`.
fn host_names(presented: &[String]) -> String {
    let host = |name: &String| {
        let (kind, value) = name.split_once('(')?;
        let host = value.trim_end_matches(')').trim_matches('"').escape_debug().to_string();
        matches!(kind, "DnsName" | "IpAddress").then_some(host)
    };
    let hosts: Vec<_> = presented.iter().filter_map(host).collect();
    if hosts.is_empty() { "no host".to_owned() } else { hosts.join(", ") }
}

/// Returns an error and all its causes. IO errors do not report their inner error as their source.
fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(inner) => Some(inner as &(dyn Error + 'static)),
        None => error.source(),
    })
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::{ServerName, UnixTime};

    use super::*;

    #[test]
    fn each_common_tls_error_names_its_next_step() {
        let now = UnixTime::now();
        let presented = ["DnsName(\"node-1\")", "IpAddress(192.0.2.1)", "UniformResourceIdentifier(\"raft://a/1\")"];
        let expected = ServerName::try_from("node-9").unwrap();
        let presented = presented.map(str::to_owned).to_vec();
        for (error, words) in [
            (CertificateError::UnknownIssuer, "was not signed by the CA in --ca ca.pem: set --ca"),
            (CertificateError::BadSignature, "was not signed by the CA in --ca ca.pem: set --ca"),
            (CertificateError::ExpiredContext { time: now, not_after: now }, "has expired: replace it"),
            (CertificateError::NotValidYetContext { time: now, not_before: now }, "is not valid yet: check the clocks"),
            (CertificateError::NotValidForNameContext { expected, presented }, "but for node-1, 192.0.2.1: use"),
            (CertificateError::Revoked, "is not usable: Revoked"),
        ] {
            let text = describe_tls(&error.into(), "https://node-9:55000", "--ca ca.pem", ": set --ca");
            assert!(text.starts_with("the certificate of https://node-9:55000 ") && text.contains(words), "{text}");
        }
    }
}
