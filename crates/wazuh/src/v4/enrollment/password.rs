//! The enrollment password (`docs/internals/agent-protocol.md`, section 1.4).

use std::fmt;
use std::str::FromStr;

use subtle::ConstantTimeEq;

/// Longest password, in bytes.
const MAX_BYTES: usize = 4_094;

/// First bytes of some UTF-8 files that were written on Windows.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Password that agents need to enroll: one line of 3 to 4094 bytes. Its debug output is `[secret]`.
///
/// Spaces and a carriage return at its end do not count, because agents and managers read them from files that people
/// edit.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(String);

/// Error for text that is not a valid password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("password must be one line with 3 to 4094 bytes of UTF-8")]
pub struct InvalidPassword;

impl Password {
    /// Reads the password from the first line of a file.
    ///
    /// Agents send the first line of their own file with everything before the line feed: see [`strip`].
    ///
    /// # Errors
    /// If this line is not a valid password.
    pub fn of_file(content: &[u8]) -> Result<Self, InvalidPassword> {
        let line = content.split(|byte| *byte == b'\n').next().unwrap_or_default();
        str::from_utf8(line).map_err(|_| InvalidPassword)?.parse()
    }

    /// Returns the password, to compare or send it.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl FromStr for Password {
    type Err = InvalidPassword;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim_end_matches([' ', '\t', '\r']);
        let is_valid = (3..=MAX_BYTES).contains(&text.len()) && !text.contains('\n');
        if is_valid { Ok(Self(text.to_owned())) } else { Err(InvalidPassword) }
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[secret]")
    }
}

/// Removes `password` and the spaces after it from the start of `text`. Returns `None` if `text` starts with another
/// password.
///
/// The spaces may include a carriage return, and a byte order mark may precede the password: agents send both if their
/// password file has them. The comparison takes constant time, so an attacker cannot guess the password byte by byte.
pub(super) fn strip<'a>(text: &'a [u8], password: &str) -> Option<&'a [u8]> {
    let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text);
    let (given, rest) = text.split_at_checked(password.len())?;
    let matches = bool::from(given.ct_eq(password.as_bytes()));
    let behind = rest.trim_ascii_start();
    let spaces = &rest[..rest.len() - behind.len()];
    (matches && spaces.ends_with(b" ")).then_some(behind)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(content: &[u8]) -> Option<String> {
        Password::of_file(content).ok().map(|password| password.reveal().to_owned())
    }

    #[test]
    fn password_is_the_first_line_without_trailing_spaces() {
        assert_eq!(read(b" open sesame \nsecond\n").as_deref(), Some(" open sesame"));
        for file in [&b"secret"[..], b"secret\r\n", b"secret \t\r\n"] {
            assert_eq!(read(file).as_deref(), Some("secret"));
        }
    }

    #[test]
    fn trap_1_4_password_may_have_crlf_or_a_byte_order_mark() {
        let strip = |sent: &'static str| strip(sent.as_bytes(), "open sesame");
        for sent in ["open sesame OSSEC", "open sesame\r OSSEC", "open sesame   OSSEC", "\u{feff}open sesame\r OSSEC"] {
            assert_eq!(strip(sent), Some(&b"OSSEC"[..]), "{sent:?}");
        }
        for other in ["open sesameOSSEC", "open sesame\rOSSEC", "open sesam", "Open sesame OSSEC", "\u{feff}"] {
            assert_eq!(strip(other), None, "{other:?}");
        }
    }

    #[test]
    fn short_long_and_binary_passwords_are_rejected() {
        assert_eq!(read(&[b'x'; MAX_BYTES]).map(|text| text.len()), Some(MAX_BYTES));
        for bad in [&b""[..], b"\nsecret", b"ab\n", b"ab \r\n", &[b'x'; MAX_BYTES + 1], b"\xff\xfe\xfd"] {
            assert_eq!(read(bad), None);
        }
    }

    #[test]
    fn debug_output_hides_the_password() {
        assert_eq!(format!("{:?}", "hunter2".parse::<Password>()), "Ok([secret])");
    }
}
