//! A certificate and its private key.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;

use muster_cli::input::pem;
use muster_cli::private_files::{create_dir, write_private};
use muster_net::{Identity, IdentityError, ServerVerifier};
use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, KeyUsagePurpose};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use time::{Duration, OffsetDateTime};
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

use super::{CertError, new_key};

/// Certificate chain and private key in PEM format.
#[derive(Clone, PartialEq, Eq)]
pub struct Pair {
    /// Chain that starts with the end entity certificate.
    pub certificate: String,
    /// Private key in PKCS #8 format.
    pub key: String,
}

impl fmt::Debug for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pair { .. }")
    }
}

impl Pair {
    /// Creates a self-signed server certificate for `hosts` (names or IP addresses) that is valid for ten years.
    ///
    /// # Errors
    /// Fails if the system has no random numbers, or a host is neither a name nor an IP address.
    pub fn self_signed(hosts: &[String]) -> Result<Self, CertError> {
        let key = new_key()?;
        let mut params = params(hosts, hosts.first().map_or("muster", String::as_str))?;
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        Ok(Self { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() })
    }

    /// Reads `<name>.pem` and `<name>.key`. Returns `None` if `<name>.pem` is missing, see [`Pair::save`].
    ///
    /// # Errors
    /// Fails if only the key is missing, or a file cannot be read.
    pub fn load(directory: &Path, name: &str) -> Result<Option<Self>, CertError> {
        let certificate = directory.join(format!("{name}.pem"));
        let key = directory.join(format!("{name}.key"));
        match (read(&certificate)?, read(&key)?) {
            (Some(certificate), Some(key)) => Ok(Some(Self { certificate, key })),
            (Some(_), None) => Err(CertError::IncompletePair { present: certificate, missing: key }),
            // `save` writes the key first. A key without a certificate is left from a crash, and nothing uses it yet.
            (None, _) => Ok(None),
        }
    }

    /// Returns the certificate and the key for TLS.
    ///
    /// # Errors
    /// Fails if one of them cannot be used, or they do not belong together.
    pub(crate) fn identity(&self) -> Result<Identity, IdentityError> {
        Identity::from_pem(&self.certificate, &self.key)
    }

    /// Returns this pair with the certificate of the key at the start of the chain.
    ///
    /// # Errors
    /// As for [`Pair::identity`].
    pub(crate) fn ordered(self) -> Result<Self, IdentityError> {
        let certificate = self.identity()?.chain().iter().map(|certificate| pem::of_certificate(certificate)).collect();
        Ok(Self { certificate, ..self })
    }

    /// Returns the hosts that clients would not accept with this certificate.
    pub(crate) fn missing_hosts<'a>(&self, hosts: &'a [String]) -> Vec<&'a str> {
        let certificate = CertificateDer::from_pem_slice(self.certificate.as_bytes()).ok();
        let is_valid_for = |host: &str| {
            let name = ServerName::try_from(host).ok();
            certificate.as_ref().zip(name).is_some_and(|(found, name)| ServerVerifier::check_name(found, &name).is_ok())
        };
        hosts.iter().map(String::as_str).filter(|host| !is_valid_for(host)).collect()
    }

    /// Writes `<name>.key`, then `<name>.pem`, both synced.
    ///
    /// # Errors
    /// Fails if the directory is not writable.
    pub fn save(&self, directory: &Path, name: &str) -> Result<(), CertError> {
        create_dir(directory).map_err(|source| CertError::File { path: directory.to_owned(), source })?;
        for (file, text) in [(format!("{name}.key"), &self.key), (format!("{name}.pem"), &self.certificate)] {
            let path = directory.join(file);
            write_private(&path, text.as_bytes()).map_err(|source| CertError::File { path, source })?;
        }
        Ok(())
    }
}

/// Returns the parameters that all certificates share.
pub(super) fn params(hosts: &[String], common_name: &str) -> Result<CertificateParams, CertError> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    let now = OffsetDateTime::now_utc();
    params.not_before = now - Duration::days(1); // the clocks of agents and clients may be slow
    params.not_after = now + Duration::days(3650);
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// Returns the host names and IP addresses that a certificate names.
pub(crate) fn hosts(certificate: &[u8]) -> Vec<String> {
    let Ok((_, certificate)) = parse_x509_certificate(certificate) else { return Vec::new() };
    let Ok(Some(names)) = certificate.subject_alternative_name() else { return Vec::new() };
    let host = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => address(bytes).map(|address| address.to_string()),
        _ => None,
    };
    names.value.general_names.iter().filter_map(host).collect()
}

/// Returns the host names and IP addresses of all certificates in a PEM text.
pub(crate) fn hosts_in_pem(text: &str) -> Vec<String> {
    CertificateDer::pem_slice_iter(text.as_bytes()).flatten().flat_map(|certificate| hosts(&certificate)).collect()
}

/// Returns whether a PEM text begins with the certificate that Wazuh's installer creates for enrollment. Agents also accept
/// a host in the common name, so the lack of alternative names is not enough.
pub(crate) fn is_from_wazuh_installer(text: &str) -> bool {
    let Some(Ok(first)) = CertificateDer::pem_slice_iter(text.as_bytes()).next() else { return false };
    let Ok((_, certificate)) = parse_x509_certificate(&first) else { return false };
    hosts(&first).is_empty() && certificate.subject().iter_common_name().any(|name| name.as_str() == Ok("Wazuh"))
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let version_4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    version_4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

fn read(path: &Path) -> Result<Option<String>, CertError> {
    match std::fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(CertError::File { path: path.to_owned(), source }),
    }
}
