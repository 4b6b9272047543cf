//! Files with certificates and private keys, as people save them.

use std::io;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::input::text_file::to_utf8;

/// Reason why a file is not usable.
#[derive(Debug, thiserror::Error)]
pub enum PemError {
    /// The file is unreadable.
    #[error("cannot read the file: {0}")]
    Read(io::Error),
    /// The file has no certificate, or a damaged one.
    #[error(
        "expected a certificate in PEM or DER; convert PKCS #12 with `openssl pkcs12 -in FILE -nokeys -out certificate.pem`, \
         and PKCS #7 with `openssl pkcs7 -print_certs -in FILE -out certificate.pem`"
    )]
    NoCertificate,
    /// The file has no private key, or an encrypted one.
    #[error(
        "expected a private key in PEM without a password; remove a password with `openssl pkey -in FILE -out private.key`, \
         and convert PKCS #12 with `openssl pkcs12 -in FILE -nocerts -nodes -out private.key`"
    )]
    NoPrivateKey,
}

/// Reads a file with one or more certificates, and returns them in PEM. A single certificate may also be in DER.
///
/// # Errors
/// Fails if the file is unreadable, or contains no certificate or a damaged one.
pub fn certificates(path: &Path) -> Result<String, PemError> {
    certificates_in(std::fs::read(path).map_err(PemError::Read)?)
}

/// Like [`certificates`], for the content of a file.
///
/// # Errors
/// Fails if it contains no certificate or a damaged one.
pub fn certificates_in(bytes: Vec<u8>) -> Result<String, PemError> {
    if x509_parser::parse_x509_certificate(&bytes).is_ok_and(|(rest, _)| rest.is_empty()) {
        return Ok(of_certificate(&bytes));
    }
    let text = text_of(bytes);
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    if chain.is_ok_and(|chain| !chain.is_empty()) { Ok(text) } else { Err(PemError::NoCertificate) }
}

/// Reads a file with a private key in PEM.
///
/// # Errors
/// Fails if the file is unreadable, or contains no private key.
pub fn private_key(path: &Path) -> Result<String, PemError> {
    private_key_in(std::fs::read(path).map_err(PemError::Read)?)
}

/// Like [`private_key`], for the content of a file.
///
/// # Errors
/// Fails if it contains no private key.
pub fn private_key_in(bytes: Vec<u8>) -> Result<String, PemError> {
    let text = text_of(bytes);
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| PemError::NoPrivateKey)?;
    Ok(text)
}

/// Returns the text of a file without blanks around its lines. PEM that was copied from YAML is indented.
fn text_of(bytes: Vec<u8>) -> String {
    String::from_utf8_lossy(&to_utf8(bytes)).lines().flat_map(|line| [line.trim(), "\n"]).collect()
}

/// Returns a certificate in PEM.
pub fn of_certificate(der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect(); // 64 characters each
    format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::self_signed;

    fn with<T>(content: &[u8], read: impl Fn(&Path) -> T) -> T {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), content).unwrap();
        read(file.path())
    }

    fn der(text: &str) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(text.as_bytes()).unwrap()
    }

    #[test]
    fn common_certificate_formats_are_accepted() {
        let pem = self_signed().0;
        let utf16: Vec<u8> = format!("\u{feff}{pem}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for encoded in [
            pem.as_bytes(),
            pem.replace('\n', "\r\n").as_bytes(),
            format!("\u{feff}{pem}").as_bytes(),
            format!("subject=localhost\n{pem}").as_bytes(),
            pem.lines().flat_map(|line| ["    ", line, " \n"]).collect::<String>().as_bytes(),
            &utf16,
            &der(&pem),
        ] {
            assert_eq!(der(&with(encoded, certificates).unwrap()), der(&pem));
        }
        let chain = format!("{pem}{}", self_signed().0);
        assert_eq!(with(chain.as_bytes(), certificates).unwrap(), chain);
    }

    #[test]
    fn file_without_a_valid_certificate_is_refused() {
        let (certificate, key) = self_signed();
        let damaged = certificate.replace("\nMII", "\nM!I");
        let request = certificate.replace("CERTIFICATE", "CERTIFICATE REQUEST");
        for file in ["", "secret", &key, &damaged, &request, &format!("{certificate}{damaged}")] {
            assert!(matches!(with(file.as_bytes(), certificates), Err(PemError::NoCertificate)), "{file}");
        }
        assert!(certificates(Path::new("/nowhere/ca.pem")).unwrap_err().to_string().starts_with("cannot read"));
    }

    #[test]
    fn file_without_a_plain_private_key_is_refused() {
        let (certificate, key) = self_signed();
        assert_eq!(with(format!("\u{feff}{key}").as_bytes(), private_key).unwrap(), key);
        let encrypted = key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
        for file in [certificate, encrypted] {
            assert!(matches!(with(file.as_bytes(), private_key), Err(PemError::NoPrivateKey)), "{file}");
        }
    }
}
