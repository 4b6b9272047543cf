//! Writes enrollment tokens as the lines that operators give to the installers of agents (`docs/internals/agent-protocol-5.md`,
//! section 2.5).

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_net::{IdentityError, stand_in};
use muster_wazuh::v5::{Authority, DEFAULT_PORT, DEFAULT_PREFIX, EnrollmentToken};
use ring::digest::{SHA256, digest};
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::server::ParsedCertificate;

use crate::v5::tls::{TlsError, TlsIdentity};

/// Writes enrollment tokens with the certificate authority of this cluster.
#[derive(Clone)]
pub struct EnrollmentLines {
    /// Certificate of the listener, in a form that rustls can read.
    certificate: CertificateDer<'static>,
    /// Hash of the authority's public key.
    pin: [u8; 32],
    /// Certificate of the authority, in PEM.
    authority_pem: String,
    prefix: String,
}

/// Reason why agents could not use an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The text is no address.
    #[error("expected HOST or HOST:PORT, with an IPv6 address in brackets")]
    Invalid,
    /// Agents compare the address with the certificate.
    #[error("the certificate for agents does not name this host")]
    NotInCertificate,
}

impl EnrollmentLines {
    /// Creates an instance for a listener with this path prefix. Returns `None` if new agents could not trust the
    /// listener, because no configured authority signed its certificate.
    ///
    /// # Errors
    /// If a certificate cannot be used.
    pub fn new(tls: &TlsIdentity, prefix: &str) -> Result<Option<Self>, TlsError> {
        let Some(authority) = tls.signer()? else { return Ok(None) };
        let authority_pem = pem(&authority);
        let authority = stand_in(&authority);
        let authority = ParsedCertificate::try_from(&authority).map_err(|_| IdentityError::Damaged)?;
        let pin = sha256(&authority.subject_public_key_info());
        Ok(Some(Self { certificate: stand_in(&tls.leaf()?), pin, authority_pem, prefix: prefix.to_owned() }))
    }

    /// Returns a token without a credential, for agents that reach the cluster at `address`. `prefix` replaces that of
    /// the listener. With `embeds_authority`, the token has the certificate of the authority instead of its pin.
    ///
    /// # Errors
    /// If the agents could not use the address.
    pub fn write(
        &self,
        address: &str,
        prefix: Option<&str>,
        embeds_authority: bool,
    ) -> Result<EnrollmentToken, AddressError> {
        let (host, port) = split(address).ok_or(AddressError::Invalid)?;
        let name = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let name = ServerName::try_from(name).map_err(|_| AddressError::Invalid)?;
        let certificate = ParsedCertificate::try_from(&self.certificate).expect("TLS uses the certificate");
        verify_server_name(&certificate, &name).map_err(|_| AddressError::NotInCertificate)?;
        let port = if port == DEFAULT_PORT { String::new() } else { format!(":{port}") };
        let prefix = match prefix.unwrap_or(&self.prefix) {
            DEFAULT_PREFIX => "",
            "" => "/",
            other => other,
        };
        let authority = if embeds_authority {
            Authority::Certificate(self.authority_pem.clone())
        } else {
            Authority::Pin(self.pin)
        };
        Ok(EnrollmentToken { address: format!("{host}{port}{prefix}"), authority, credential: None })
    }
}

impl fmt::Debug for EnrollmentLines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EnrollmentLines").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}

/// Returns a certificate in PEM. A line has 48 bytes, which are 64 characters.
fn pem(certificate: &[u8]) -> String {
    let lines: Vec<_> = certificate.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
}

fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest(&SHA256, bytes).as_ref());
    hash
}

/// Splits an address into host and port. IPv6 addresses have brackets, so that their end is clear.
fn split(address: &str) -> Option<(&str, u16)> {
    let is_host = |host: &str| host.starts_with('[') == host.contains(':');
    match address.rsplit_once(':') {
        Some((host, port)) if !address.ends_with(']') => {
            let port = port.parse().ok().filter(|port| *port != 0)?;
            is_host(host).then_some((host, port))
        }
        _ => is_host(address).then_some((address, DEFAULT_PORT)),
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, PublicKeyData};

    use super::*;

    /// Returns the certificate of a listener with these names, and the public key of its authority.
    fn identity(names: &[&str]) -> (TlsIdentity, Vec<u8>) {
        let key = KeyPair::generate().unwrap();
        let public_key = key.subject_public_key_info();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = params.self_signed(&key).unwrap().pem();
        let issuer = Issuer::new(params, key);
        let key = KeyPair::generate().unwrap();
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let certificate = CertificateParams::new(names).unwrap().signed_by(&key, &issuer).unwrap();
        let identity = TlsIdentity {
            certificate_pem: certificate.pem(),
            key_pem: key.serialize_pem(),
            authority_pem: Some(authority),
        };
        (identity, public_key)
    }

    fn write(lines: &EnrollmentLines, address: &str) -> Result<EnrollmentToken, AddressError> {
        lines.write(address, None, false)
    }

    #[test]
    fn enrollment_line_has_the_pin_or_the_authority() {
        let (tls, public_key) = identity(&["muster.example.com"]);
        let lines = EnrollmentLines::new(&tls, DEFAULT_PREFIX).unwrap().unwrap();
        let token = write(&lines, "muster.example.com").unwrap();
        assert_eq!(token.authority, Authority::Pin(sha256(&public_key)));
        let token = lines.write("muster.example.com", Some("/edge"), true).unwrap();
        assert_eq!(token.authority, Authority::Certificate(tls.authority_pem.unwrap()));
        assert_eq!(token.address, "muster.example.com/edge");
    }

    #[test]
    fn the_default_port_and_prefix_are_left_out() {
        let (tls, _) = identity(&["muster.example.com", "10.0.0.5", "fd00::5"]);
        for (prefix, address, expected) in [
            (DEFAULT_PREFIX, "muster.example.com:1517", "muster.example.com"),
            (DEFAULT_PREFIX, "10.0.0.5:8443", "10.0.0.5:8443"),
            (DEFAULT_PREFIX, "[fd00::5]", "[fd00::5]"),
            ("/edge", "[fd00::5]:443", "[fd00::5]:443/edge"),
            ("", "10.0.0.5", "10.0.0.5/"),
        ] {
            let lines = EnrollmentLines::new(&tls, prefix).unwrap().unwrap();
            assert_eq!(write(&lines, address).map(|token| token.address), Ok(expected.to_owned()));
        }
    }

    #[test]
    fn unusable_address_is_refused() {
        let (tls, _) = identity(&["muster.example.com"]);
        let lines = EnrollmentLines::new(&tls, DEFAULT_PREFIX).unwrap().unwrap();
        for (address, expected) in [
            ("other.example.com", AddressError::NotInCertificate),
            ("10.0.0.5", AddressError::NotInCertificate),
            ("", AddressError::Invalid),
            ("fd00::5", AddressError::Invalid),
            ("muster.example.com:", AddressError::Invalid),
            ("muster.example.com:0", AddressError::Invalid),
            ("muster.example.com/wazuh-manager", AddressError::Invalid),
            ("https://muster.example.com", AddressError::Invalid),
        ] {
            assert_eq!(write(&lines, address).err(), Some(expected), "{address}");
        }
        let without_authority = TlsIdentity { authority_pem: None, ..tls };
        assert!(EnrollmentLines::new(&without_authority, DEFAULT_PREFIX).unwrap().is_none());
    }
}
