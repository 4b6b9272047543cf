//! Reads each certificate once, so that all parts of the node use the same version while an operator replaces files.

use std::path::{Path, PathBuf};

use crate::certs::Pair;
use crate::config::TlsFiles;
use crate::failure::Failure;
use crate::serve::tls;

/// Certificates that were already read. Several keys of the configuration can name the same file.
#[derive(Default)]
pub(super) struct CertificateReader {
    pairs: Vec<(TlsFiles, Pair)>,
    authorities: Vec<(PathBuf, String)>,
}

impl CertificateReader {
    /// Returns a certificate and its key.
    ///
    /// # Errors
    /// As for [`tls::read_pair`].
    pub(super) fn pair(&mut self, name: &str, files: &TlsFiles) -> Result<Pair, Failure> {
        if let Some((_, pair)) = self.pairs.iter().find(|(known, _)| known == files) {
            return Ok(pair.clone());
        }
        let pair = tls::read_pair(name, files)?;
        self.pairs.push((files.clone(), pair.clone()));
        Ok(pair)
    }

    /// Returns the certificates of authorities.
    ///
    /// # Errors
    /// As for [`tls::certificates`].
    pub(super) fn authorities(&mut self, key: &str, path: &Path) -> Result<String, Failure> {
        if let Some((_, pem)) = self.authorities.iter().find(|(known, _)| known == path) {
            return Ok(pem.clone());
        }
        let pem = tls::certificates(key, path)?;
        self.authorities.push((path.to_owned(), pem.clone()));
        Ok(pem)
    }
}
