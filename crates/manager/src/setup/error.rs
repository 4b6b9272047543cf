//! Errors of the setup.

use std::io;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use super::{Attributes, links};

/// Reason why the setup cannot be planned or written.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// A file cannot be read or written.
    #[error("cannot {action} {}: {cause}{}", path.display(), hint(cause))]
    File {
        /// What failed, as a verb.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// Error of the system.
        cause: io::Error,
    },
    /// The user has to correct a file.
    #[error("{}: {reason}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// What is wrong, and the fix.
        reason: String,
    },
}

impl SetupError {
    /// Returns a function that adds the action and the file to an error of the system.
    pub fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |cause| Self::File { action, path, cause }
    }

    /// Returns the error for a file that the user has to correct.
    pub fn content(path: &Path, reason: impl ToString) -> Self {
        Self::Content { path: path.to_owned(), reason: reason.to_string() }
    }
}

fn hint(cause: &io::Error) -> &'static str {
    let needs_root = cause.kind() == io::ErrorKind::PermissionDenied && !rustix::process::geteuid().is_root();
    if needs_root { "; run this command as root" } else { "" }
}

/// Reads a file. Returns `None` if it does not exist.
///
/// # Errors
/// If it is unreadable, or behind a link of another user.
pub fn read_optional(path: &Path) -> Result<Option<Vec<u8>>, SetupError> {
    Ok(read_with_attributes(path)?.map(|(content, _)| content))
}

/// Reads the content and the attributes of one and the same file. Returns `None` if it does not exist.
pub(super) fn read_with_attributes(path: &Path) -> Result<Option<(Vec<u8>, Attributes)>, SetupError> {
    let read = || -> io::Result<_> {
        let (mut file, mut content) = (links::open(path)?, Vec::new());
        file.read_to_end(&mut content)?;
        Ok((content, Attributes::of(&file.metadata()?)))
    };
    match read() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some).map_err(SetupError::file("read", path)),
    }
}
