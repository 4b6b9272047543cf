//! The envelope (`docs/internals/agent-protocol.md`, section 3.2): `[!ID!] METHOD CIPHERTEXT`, or the plaintext `#ping`.

use super::cipher::Cipher;
use super::error::CodecError;

/// Connection test, in the framing of its transport.
pub const PING: &[u8] = b"#ping";

/// Response to [`PING`], in the same framing.
pub const PONG: &[u8] = b"#pong";

/// Longest agent id in an envelope, in digits.
const MAX_ID_DIGITS: usize = 8;

/// A received envelope, split into its parts. It is still encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Envelope<'a> {
    /// Starts with `#ping`. The response is [`PONG`], and needs no key.
    Ping,
    /// An encrypted message.
    Sealed(Sealed<'a>),
}

/// An encrypted message with the data that selects its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sealed<'a> {
    /// Id of the agent as text (`001`). Without an id, the peer's address selects the key.
    ///
    /// Compare it as text: `1` and `001` have different keys.
    pub id: Option<&'a str>,
    /// Cipher of the message and of the reply.
    pub method: Cipher,
    /// Encrypted part of the message.
    pub ciphertext: &'a [u8],
}

impl<'a> Envelope<'a> {
    /// Splits an envelope into its parts.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, CodecError> {
        if let Some(rest) = bytes.strip_prefix(b"!") {
            let (id, rest) = split_id(rest)?;
            return Sealed::parse(Some(id), rest).map(Self::Sealed);
        }
        if bytes.starts_with(PING) {
            return Ok(Self::Ping);
        }
        Sealed::parse(None, bytes).map(Self::Sealed)
    }
}

impl<'a> Sealed<'a> {
    fn parse(id: Option<&'a str>, bytes: &'a [u8]) -> Result<Self, CodecError> {
        let method = Cipher::leading(bytes).ok_or(CodecError::UnknownMethod)?;
        Ok(Self { id, method, ciphertext: &bytes[method.token().len()..] })
    }
}

fn split_id(bytes: &[u8]) -> Result<(&str, &[u8]), CodecError> {
    let digits = bytes.iter().take_while(|byte| byte.is_ascii_digit()).count();
    if digits == 0 || digits > MAX_ID_DIGITS || bytes.get(digits) != Some(&b'!') {
        return Err(CodecError::MalformedId);
    }
    let id = str::from_utf8(&bytes[..digits]).map_err(|_| CodecError::MalformedId)?;
    Ok((id, &bytes[digits + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_id_is_digits_between_exclamation_marks() {
        let sealed = |id, method, ciphertext| Ok(Envelope::Sealed(Sealed { id, method, ciphertext }));
        assert_eq!(Envelope::parse(b"!001!#AES:xyz"), sealed(Some("001"), Cipher::Aes, b"xyz"));
        assert_eq!(Envelope::parse(b"!12345678!:xyz"), sealed(Some("12345678"), Cipher::Blowfish, b"xyz"));
        assert_eq!(Envelope::parse(b":!1!"), sealed(None, Cipher::Blowfish, b"!1!"));
        for bad in [&b"!"[..], b"!!:x", b"!1", b"!1a!:x", b"!123456789!:x", b"!-1!:x"] {
            assert_eq!(Envelope::parse(bad), Err(CodecError::MalformedId), "{bad:?}");
        }
    }

    #[test]
    fn an_unknown_method_is_refused() {
        for bad in [&b""[..], b"#AES", b"#aes:x", b"!001!", b"GET / HTTP/1.1"] {
            assert_eq!(Envelope::parse(bad), Err(CodecError::UnknownMethod), "{bad:?}");
        }
    }

    #[test]
    fn probe_is_recognized_by_its_prefix() {
        assert_eq!(Envelope::parse(b"#ping"), Ok(Envelope::Ping));
        assert_eq!(Envelope::parse(b"#ping\n"), Ok(Envelope::Ping));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let _ = Envelope::parse(&bytes);
        }
    }
}
