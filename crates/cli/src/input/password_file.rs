//! Password files: the first line is the password.

use std::io;
use std::path::Path;

use crate::input::Secret;
use crate::input::text_file;

/// Reads the password from a file.
///
/// # Errors
/// Fails if the file is unreadable, or its first line is empty. The error does not show the content.
pub fn read(path: &Path) -> io::Result<Secret> {
    first_line(&text_file::read(path)?)
}

/// Returns the first line of a text without its line end. Blanks are part of a password.
///
/// # Errors
/// Fails if this line is empty.
pub fn first_line(text: &str) -> io::Result<Secret> {
    let line = text.lines().next().unwrap_or_default().trim_end_matches('\r');
    let error = match line.trim() {
        "" if text.trim().is_empty() => "the file is empty, expected a password in its first line",
        "" => "the first line is empty, expected a password",
        _ => return Ok(Secret::new(line.to_owned())),
    };
    Err(io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Returns whether a password begins or ends with white space. Usually this is a mistake in the file.
pub fn has_outer_space(password: &Secret) -> bool {
    password.reveal().trim() != password.reveal()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_end_is_removed_from_the_password() {
        for text in ["secret", "secret\n", "secret\r\n", "secret\r", "secret\nmore\n"] {
            let password = first_line(text).unwrap();
            assert_eq!((password.reveal(), has_outer_space(&password)), ("secret", false), "{text:?}");
        }
        let password = first_line(" a b \n").unwrap();
        assert_eq!((password.reveal(), has_outer_space(&password)), (" a b ", true));
    }

    #[test]
    fn a_file_without_a_password_is_refused() {
        for (text, cause) in [("", "the file is empty"), (" \r\n\n", "the file is empty"), ("\nsecret", "first line")] {
            let error = first_line(text).unwrap_err().to_string();
            assert!(error.contains(cause) && !error.contains("secret"), "{text:?}: {error}");
        }
    }
}
