//! Reads the password for enrollment.

use muster_cli::input::text_file::to_utf8;
use muster_wazuh::v4::enrollment::Password;

use super::tls;
use crate::config::EnrollmentFiles;
use crate::failure::Failure;

/// Reads the password if the configuration names a file.
///
/// # Errors
/// Fails if the file is unreadable or contains no valid password. The error does not show the content.
pub(super) fn password(files: &EnrollmentFiles) -> Result<Option<Password>, Failure> {
    let Some(path) = &files.password else { return Ok(None) };
    let password = std::fs::read(path).map_err(|error| format!("cannot read the file: {error}")).and_then(|content| {
        Password::of_file(&to_utf8(content)).map_err(|error| format!("invalid first line: {error}"))
    });
    tls::of_file("enrollment.password_file", path, password).map(Some)
}
