//! Certificates that a client trusts, and where they come from.

use std::path::Path;

use anyhow::Context;

use super::SavedLogin;
use crate::input::pem;

/// Certificate of the API, or of the authority that signed it.
#[derive(Clone)]
pub(crate) struct TrustedCa {
    /// One or more certificates in PEM.
    pub(crate) pem: String,
    /// Source of the certificates, for errors.
    pub(super) source: String,
}

impl TrustedCa {
    /// Reads the file of `--ca`.
    ///
    /// # Errors
    /// Fails if the file is unreadable, or contains no certificate.
    pub(crate) fn read(file: &Path) -> anyhow::Result<Self> {
        let source = format!("--ca {}", file.display());
        Ok(Self { pem: pem::certificates(file).with_context(|| source.clone())?, source })
    }

    /// Returns the certificates of a login.
    pub(crate) fn of_login(login: &SavedLogin) -> Self {
        Self { pem: login.ca.clone(), source: "the stored login".to_owned() }
    }
}
