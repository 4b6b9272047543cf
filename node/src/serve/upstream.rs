//! Reads the files for the connection to the upstream manager: certificates and password.

use muster_cli::input::password_file;
use muster_http::UpstreamConfig;

use super::tls::{certificates, of_file};
use crate::config::{UpstreamPassword, UpstreamSource};
use crate::failure::Failure;

/// Returns the configuration of the connection to the upstream manager.
///
/// # Errors
/// Fails if a file is unreadable, or the password file has no password.
pub(super) fn config(source: &UpstreamSource) -> Result<UpstreamConfig, Failure> {
    let password = match &source.password {
        UpstreamPassword::Inline(password) => password.reveal().to_owned(),
        UpstreamPassword::InFile(path) => {
            of_file("upstream.password_file", path, password_file::read(path))?.reveal().to_owned()
        }
    };
    Ok(UpstreamConfig {
        url: source.url.clone(),
        user: source.user.clone(),
        password,
        certificates_pem: certificates("upstream.ca", &source.ca)?,
        timeout: source.timeout,
        max_requests: source.max_requests,
    })
}
