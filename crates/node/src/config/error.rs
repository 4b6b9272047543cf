//! Errors of the configuration. Each message names the key.

use std::fmt::Display;
use std::io;
use std::path::PathBuf;

use muster_net::settings::InvalidSetting;

/// Error in a configuration. The message is one line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read {path}: {source}", path = path.display())]
    Read {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        source: io::Error,
    },
    /// The text is not TOML, or has an unknown key or a wrong type.
    #[error("{path}: line {line}: {message}", path = path.display())]
    Syntax {
        /// Path of the file.
        path: PathBuf,
        /// Line number, from 1.
        line: usize,
        /// Description of the error.
        message: String,
    },
    /// A value is invalid, or two values conflict.
    #[error(transparent)]
    Value(#[from] InvalidSetting),
}

/// Returns the error for a key that another one requires.
pub(super) fn missing(key: &str, with: &str) -> InvalidSetting {
    InvalidSetting(format!("{key} is required with {with}"))
}

/// Returns the error for two keys that exclude each other.
pub(super) fn conflict(key: &str, other: &str) -> InvalidSetting {
    InvalidSetting(format!("{key} and {other} are both set; remove one of them"))
}

/// Returns the error for two values, each with its name, that are not in the required relation.
pub(super) fn relation<T: Display>(left: (&str, T), relation: &str, right: (&str, T), why: &str) -> InvalidSetting {
    InvalidSetting(format!("{} = {} must be {relation} {} = {}: {why}", left.0, left.1, right.0, right.1))
}
