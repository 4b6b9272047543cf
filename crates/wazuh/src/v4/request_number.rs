//! The number that connects a reply with its request (`docs/internals/agent-protocol.md`, section 4.6).
//!
//! Wazuh uses a random 32-bit number in lower-case hex. Over UDP, an agent acknowledges repetitions of an open request,
//! and executes it once.

use std::fmt;

use super::from_agent::numbered;

/// Longest request number, in bytes. Agents truncate the prefix that contains it at 64 bytes.
const MAX_BYTES: usize = 32;

/// Number of a request. It is an opaque word that the agent returns in its reply.
///
/// Match replies by agent and not by connection, because a reply may arrive on the next connection.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RequestNumber<'a>(&'a str);

/// Error for a word that is empty, longer than 32 bytes, or has characters other than `A-Z a-z 0-9 - . _`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("request number must have 1 to 32 of the characters A-Z a-z 0-9 - . _")]
pub struct InvalidRequestNumber;

impl<'a> RequestNumber<'a> {
    /// Creates a request number.
    ///
    /// # Errors
    /// If agents would not return the word unchanged.
    pub fn new(word: &'a str) -> Result<Self, InvalidRequestNumber> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        let valid = (1..=MAX_BYTES).contains(&word.len()) && word.bytes().all(is_plain);
        valid.then_some(Self(word)).ok_or(InvalidRequestNumber)
    }

    pub(super) fn from_bytes(word: &'a [u8]) -> Option<Self> {
        Self::new(str::from_utf8(word).ok()?).ok()
    }

    /// Returns the number as text.
    pub fn as_str(self) -> &'a str {
        self.0
    }

    /// Returns the payload of a request or reply with this number. `rest` follows the number.
    pub fn in_front_of(self, rest: &[u8]) -> Vec<u8> {
        numbered(self, rest)
    }
}

impl fmt::Display for RequestNumber<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl fmt::Debug for RequestNumber<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_number_is_short_ascii_without_spaces() {
        for good in ["0", "5f3a9c01", "d-17.2", &"f".repeat(32)] {
            assert_eq!(RequestNumber::new(good).map(RequestNumber::as_str), Ok(good));
        }
        for bad in ["", "a b", "a\n", "ä", &"f".repeat(33)] {
            assert_eq!(RequestNumber::new(bad), Err(InvalidRequestNumber), "{bad:?}");
        }
    }
}
