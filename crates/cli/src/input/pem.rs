//! Files with certificates and private keys, as people save them. The errors name what a file contains instead.

use std::io;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::input::text_file::to_utf8;

/// Start of the content of a file in PKCS #12: version 3, and a sequence (RFC 7292, section 4).
const PKCS_12: &[u8] = &[2, 1, 3, 0x30];

/// Reason why a file is not usable.
#[derive(Debug, thiserror::Error)]
pub enum PemError {
    /// The file is unreadable.
    #[error("cannot read the file: {0}")]
    Read(io::Error),
    /// The file has certificates and keys in the format of Windows.
    #[error(
        "the file is in PKCS #12, expected PEM: convert it with `openssl pkcs12 -in FILE -nokeys -out certificate.pem` and \
         `openssl pkcs12 -in FILE -nocerts -nodes -out private.key`"
    )]
    Pkcs12,
    /// The private key needs a password.
    #[error(
        "the file contains an encrypted private key, expected one without a password: decrypt it with \
         `openssl pkey -in FILE -out private.key`"
    )]
    Encrypted,
    /// The file has something else.
    #[error("{found}, expected {expected}")]
    Content {
        /// Content of the file.
        found: &'static str,
        /// Content that it should have.
        expected: &'static str,
    },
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
    let text = text_of(bytes)?;
    let found: Result<Vec<CertificateDer<'_>>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let found = match found {
        Ok(chain) if chain.is_empty() => content(&text),
        Ok(_) => return Ok(text),
        Err(_) => "the file contains a damaged certificate",
    };
    Err(PemError::Content { found, expected: "a certificate in PEM" })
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
    let text = text_of(bytes)?;
    match PrivateKeyDer::from_pem_slice(text.as_bytes()) {
        Ok(_) => Ok(text),
        // PKCS #8 has a label of its own. The older formats have a header line.
        Err(_) if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") => {
            Err(PemError::Encrypted)
        }
        Err(_) => Err(PemError::Content { found: content(&text), expected: "a private key in PEM without a password" }),
    }
}

/// Returns the text of a file without blanks around its lines. PEM that was copied from YAML is indented.
fn text_of(bytes: Vec<u8>) -> Result<String, PemError> {
    // The length of the outer sequence has 1 to 5 bytes.
    if bytes.first() == Some(&0x30) && bytes.windows(PKCS_12.len()).skip(2).take(5).any(|start| start == PKCS_12) {
        return Err(PemError::Pkcs12);
    }
    Ok(String::from_utf8_lossy(&to_utf8(bytes)).lines().flat_map(|line| [line.trim(), "\n"]).collect())
}

/// Describes the first block of a PEM file.
fn content(text: &str) -> &'static str {
    let label = text.split_once("-----BEGIN ").and_then(|(_, rest)| rest.split_once("-----")).map(|(label, _)| label);
    match label {
        None if text.trim().is_empty() => "the file is empty",
        None => "the file is not in PEM",
        Some("CERTIFICATE") => "the file contains a certificate",
        Some("CERTIFICATE REQUEST" | "NEW CERTIFICATE REQUEST") => "the file contains a certificate request",
        Some("PKCS7") => "the file is in PKCS #7, which `openssl pkcs7 -print_certs -in FILE` converts",
        Some(label) if label.ends_with("PRIVATE KEY") => "the file contains a private key",
        Some(_) => "the file contains something else",
    }
}

/// Returns a certificate in PEM.
pub fn of_certificate(der: &[u8]) -> String {
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", wrapped(der))
}

/// Returns the bytes in base64, with lines of 64 characters.
fn wrapped(bytes: &[u8]) -> String {
    let lines = STANDARD.encode(bytes).into_bytes();
    let lines: Vec<_> = lines.chunks(64).map(|line| String::from_utf8_lossy(line).into_owned()).collect();
    lines.join("\n")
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
    fn certificate_error_names_the_actual_content() {
        let (certificate, key) = self_signed();
        let damaged = certificate.replace("\nMII", "\nM!I");
        for (file, found) in [
            ("", "is empty"),
            ("secret", "is not in PEM"),
            (&*key, "contains a private key, expected a certificate"),
            (&*damaged, "damaged certificate"),
            ("-----BEGIN CERTIFICATE REQUEST-----\nAA==\n-----END CERTIFICATE REQUEST-----\n", "certificate request"),
        ] {
            let error = with(file.as_bytes(), certificates).unwrap_err().to_string();
            assert!(error.contains(found) && !error.contains("secret"), "{error}");
        }
        assert!(certificates(Path::new("/nowhere/ca.pem")).unwrap_err().to_string().starts_with("cannot read"));
    }

    #[test]
    fn private_key_error_names_the_actual_content() {
        let (certificate, key) = self_signed();
        assert_eq!(with(format!("\u{feff}{key}").as_bytes(), private_key).unwrap(), key);
        let encrypted = key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
        for (file, found) in
            [(&certificate, "contains a certificate, expected"), (&encrypted, "an encrypted private key")]
        {
            let error = with(file.as_bytes(), private_key).unwrap_err().to_string();
            assert!(error.contains(found), "{error}");
        }
    }
}
