//! The keys `certificate` and `key`, which several sections have.

use std::path::PathBuf;

use muster_net::settings::InvalidSetting;

use super::error::missing;

/// Paths of a certificate chain and its private key, both in PEM format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TlsFiles {
    /// Chain that starts with the end entity certificate.
    pub(crate) certificate: PathBuf,
    /// Private key.
    pub(crate) key: PathBuf,
}

impl TlsFiles {
    /// Returns the files, if both keys are set.
    pub(super) fn of(certificate: &Option<PathBuf>, key: &Option<PathBuf>) -> Option<Self> {
        Some(Self { certificate: certificate.clone()?, key: key.clone()? })
    }

    /// Checks that a section has both keys or neither.
    pub(super) fn check(
        section: &str,
        certificate: &Option<PathBuf>,
        key: &Option<PathBuf>,
    ) -> Result<(), InvalidSetting> {
        match (certificate, key) {
            (Some(_), None) => Err(missing(&format!("{section}.key"), &format!("{section}.certificate"))),
            (None, Some(_)) => Err(missing(&format!("{section}.certificate"), &format!("{section}.key"))),
            _ => Ok(()),
        }
    }
}
