//! Keys of agents.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::{InvalidText, is_word};

/// Key that a node shares with an agent: 2 to 128 of `A-Z a-z 0-9 . _ -`, not starting with `.`.
///
/// Agents refuse all other keys (`docs/internals/agent-protocol.md`, section 1.6). New keys have 64 lower-case hex digits.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientKey(Repr);

/// Representation of a key in memory. Each key has only one representation, so that equal keys are equal.
#[derive(Clone, PartialEq, Eq)]
enum Repr {
    /// The value of 64 lower-case hex digits. Almost all keys have this format, and the binary form needs less memory.
    Digits([u8; 32]),
    /// Any other text.
    Text(Arc<str>),
}

impl ClientKey {
    /// Returns the value of a key with 64 lower-case hex digits. Returns `None` for all other keys: agents from version
    /// 5.0 on cannot use them.
    pub fn as_binary(&self) -> Option<&[u8; 32]> {
        match &self.0 {
            Repr::Digits(bytes) => Some(bytes),
            Repr::Text(_) => None,
        }
    }

    /// Returns the text. If the key is stored as a number, the text is written to `buffer`.
    fn text<'a>(&'a self, buffer: &'a mut [u8; 64]) -> &'a str {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        match &self.0 {
            Repr::Digits(bytes) => {
                for (pair, byte) in buffer.as_chunks_mut().0.iter_mut().zip(bytes) {
                    *pair = [DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 0xf)]];
                }
                std::str::from_utf8(buffer).expect("digits are ASCII")
            }
            Repr::Text(text) => text,
        }
    }
}

impl FromStr for ClientKey {
    type Err = InvalidText;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Some(bytes) = bytes_of(text) {
            Ok(Self(Repr::Digits(bytes)))
        } else if (2..=128).contains(&text.len()) && !text.starts_with('.') && text.bytes().all(is_word) {
            Ok(Self(Repr::Text(text.into())))
        } else {
            Err(InvalidText { kind: "client key", rule: "2 to 128 of A-Z a-z 0-9 . _ - and no leading dot" })
        }
    }
}

/// Returns the value of 64 lower-case hex digits, or `None` for any other text.
fn bytes_of(text: &str) -> Option<[u8; 32]> {
    let digits: &[u8; 64] = text.as_bytes().try_into().ok()?;
    // The digits are random, so a branch for each one would often be mispredicted. A start reads the keys of all agents.
    let is_valid =
        digits.iter().fold(true, |all, digit| all & (digit.is_ascii_digit() | (b'a'..=b'f').contains(digit)));
    let value = |digit: u8| (digit & 0xf) + 9 * (digit >> 6);
    is_valid.then(|| std::array::from_fn(|index| value(digits[2 * index]) << 4 | value(digits[2 * index + 1])))
}

impl fmt::Display for ClientKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text(&mut [0; 64]))
    }
}

impl fmt::Debug for ClientKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.text(&mut [0; 64]))
    }
}

impl<C> Encode<C> for ClientKey {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.str(self.text(&mut [0; 64]))?.ok()
    }
}

impl<'b, C> Decode<'b, C> for ClientKey {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        let position = d.position();
        d.str()?.parse().map_err(|error| decode::Error::custom(error).at(position))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_key_of_64_lower_case_digits_has_a_value() {
        let key: ClientKey = "0f".repeat(32).parse().expect("a valid key");
        assert_eq!(key.as_binary(), Some(&[0x0f; 32]));
        for other in ["0F".repeat(32), "0f".repeat(31), "0f".repeat(33)] {
            let key: ClientKey = other.parse().expect("a valid key");
            assert_eq!(key.as_binary(), None, "{other}");
        }
    }

    #[test]
    fn any_client_key_round_trips() {
        let digits = "0123456789abcdef".repeat(4);
        let nearly = [digits.to_uppercase(), digits[1..].to_owned(), digits.replace('f', "g"), digits.clone() + "0"];
        for text in ["ab", "A.b_c-9", &"x".repeat(128), &digits].into_iter().chain(nearly.iter().map(String::as_str)) {
            let key: ClientKey = text.parse().expect("a valid key");
            assert_eq!(key.to_string(), text);
            let bytes = minicbor::to_vec(text).unwrap();
            assert_eq!(minicbor::to_vec(&key).unwrap(), bytes);
            assert_eq!(minicbor::decode::<ClientKey>(&bytes).unwrap(), key);
        }
        for bad in ["", "a", ".ab", "a b", "a+b", &"x".repeat(129), &"\u{e4}".repeat(32)] {
            assert!(bad.parse::<ClientKey>().is_err(), "{bad:?}");
        }
    }
}
