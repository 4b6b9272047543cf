//! The section `[api.oidc]`: single sign-on.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::Duration;

use muster_cli::input::{password_file, pem};
use muster_http::OidcConfig;
use serde::{Deserialize, Serialize};

use super::error::ConfigError;
use super::unit::DurationValue;

/// The section as serde reads it.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawOidc {
    pub(crate) issuer: String,
    pub(crate) client_id: String,
    pub(crate) client_secret_file: Option<PathBuf>,
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) proxy: Option<String>,
    pub(crate) proxy_user: Option<String>,
    pub(crate) proxy_password_file: Option<PathBuf>,
    pub(crate) name: String,
    pub(crate) scopes: Vec<String>,
    pub(crate) user_claim: String,
    pub(crate) allow_unverified_email: bool,
    pub(crate) login_lifetime: DurationValue,
    pub(crate) password_users: Option<Vec<String>>,
}

impl Default for RawOidc {
    fn default() -> Self {
        Self {
            issuer: String::new(),
            client_id: String::new(),
            client_secret_file: None,
            ca_file: None,
            proxy: None,
            proxy_user: None,
            proxy_password_file: None,
            name: "single sign-on".to_owned(),
            scopes: vec!["profile".to_owned(), "email".to_owned()],
            user_claim: "preferred_username".to_owned(),
            allow_unverified_email: false,
            login_lifetime: DurationValue(Duration::from_secs(8 * 3_600)),
            password_users: None,
        }
    }
}

/// Settings of single sign-on, and the files that complete them.
#[derive(Clone, Debug)]
pub(crate) struct OidcSource {
    /// Settings without the content of the files.
    pub(crate) settings: OidcConfig,
    /// File with the secret of the client.
    pub(crate) client_secret_file: Option<PathBuf>,
    /// File with the certificates that the node trusts for the provider.
    pub(crate) ca_file: Option<PathBuf>,
    /// User name for the proxy, and the file with the password.
    pub(crate) proxy_login: Option<(String, PathBuf)>,
}

impl OidcSource {
    /// Returns the files that contain secrets.
    pub(crate) fn secret_files(&self) -> impl Iterator<Item = &PathBuf> {
        self.client_secret_file.iter().chain(self.proxy_login.as_ref().map(|(_, password)| password))
    }

    /// Returns the settings with the content of the files.
    ///
    /// # Errors
    /// Fails if a file is unreadable, or has no secret or no certificate.
    pub(crate) fn read(&self) -> Result<OidcConfig, ConfigError> {
        let secret = read("api.oidc.client_secret_file", self.client_secret_file.as_deref(), password_file::read)?;
        let (user, file) = self.proxy_login.clone().unzip();
        let password = read("api.oidc.proxy_password_file", file.as_deref(), password_file::read)?;
        Ok(OidcConfig {
            proxy_login: user.zip(password.map(|password| password.reveal().into())),
            client_secret: secret.map(|secret| secret.reveal().trim().into()),
            certificates_pem: read("api.oidc.ca_file", self.ca_file.as_deref(), pem::certificates)?,
            ..self.settings.clone()
        })
    }
}

fn read<T, E: Display>(
    key: &'static str,
    path: Option<&Path>,
    parse: fn(&Path) -> Result<T, E>,
) -> Result<Option<T>, ConfigError> {
    let Some(path) = path else { return Ok(None) };
    let invalid = |error: E| ConfigError::Value { key, value: path.display().to_string(), rule: error.to_string() };
    parse(path).map(Some).map_err(invalid)
}
