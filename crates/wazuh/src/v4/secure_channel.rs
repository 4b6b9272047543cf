//! Encryption and decryption of messages, from the payload to the envelope and back.

use std::cell::RefCell;

use super::cipher::{Cipher, Ciphers};
use super::compression::{Deflater, Inflater, deflate_like_wazuh};
use super::counter::Numbering;
use super::envelope::Sealed;
use super::error::CodecError;
use super::frame;
use super::frame::LENGTH_BYTES;
use super::inner;
use super::inner::MAX_PAYLOAD;

/// Block size of the padding before the compressed text. The padding has one to eight `!`.
const BANG_BLOCK: usize = 8;

/// Key of one agent, prepared for messages in both directions.
///
/// Threads can share it through an `Arc`. It takes about 0.5 KiB for the expanded AES keys, and 4 KiB more after the
/// first Blowfish message. It does not contain the id that precedes an agent's messages: see
/// [`SecureChannel::seal_as`].
pub struct SecureChannel {
    ciphers: Ciphers,
}

/// A decrypted message that passed all checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opened {
    /// Payload of the message. Agents send no empty payload, but only the message decoder checks this.
    pub payload: Vec<u8>,
    /// Counters of the sender. By default Wazuh does not check them.
    pub numbering: Numbering,
    /// Cipher of the message. The reply uses the same one.
    pub method: Cipher,
}

impl SecureChannel {
    /// Derives the keys of an agent. Only Blowfish uses the id and the name.
    pub fn for_key(id: &str, name: &str, client_key: &str) -> Self {
        Self { ciphers: Ciphers::derive(id, name, client_key) }
    }

    /// Encrypts `payload` in the format of a manager, without an id. Agents that are registered with a single IPv4
    /// address use the same format.
    ///
    /// The result is one envelope, which is a complete datagram. On TCP it needs a length prefix, which
    /// [`SecureChannel::seal_frame`] adds.
    ///
    /// # Errors
    /// Only [`CodecError::PayloadTooLong`].
    pub fn seal(&self, method: Cipher, numbering: Numbering, payload: &[u8]) -> Result<Vec<u8>, CodecError> {
        self.compose(0, "", method, numbering, payload)
    }

    /// Encrypts `payload` like [`SecureChannel::seal`] and adds the length prefix for TCP. Write the whole frame, or
    /// close the connection.
    ///
    /// # Errors
    /// Only [`CodecError::PayloadTooLong`].
    pub fn seal_frame(&self, method: Cipher, numbering: Numbering, payload: &[u8]) -> Result<Vec<u8>, CodecError> {
        self.seal_frame_as("", method, numbering, payload)
    }

    /// Encrypts `payload` in the format of an agent, with `!ID!` before it. An empty `id` is omitted.
    ///
    /// # Errors
    /// Only [`CodecError::PayloadTooLong`].
    pub fn seal_as(
        &self,
        id: &str,
        method: Cipher,
        numbering: Numbering,
        payload: &[u8],
    ) -> Result<Vec<u8>, CodecError> {
        self.compose(0, id, method, numbering, payload)
    }

    /// Encrypts `payload` like [`SecureChannel::seal_as`] and adds the length prefix for TCP.
    ///
    /// # Errors
    /// Only [`CodecError::PayloadTooLong`].
    pub fn seal_frame_as(
        &self,
        id: &str,
        method: Cipher,
        numbering: Numbering,
        payload: &[u8],
    ) -> Result<Vec<u8>, CodecError> {
        let mut framed = self.compose(LENGTH_BYTES, id, method, numbering, payload)?;
        let length = frame::length_of(framed.len() - LENGTH_BYTES);
        framed[..LENGTH_BYTES].copy_from_slice(&length);
        Ok(framed)
    }

    /// Encrypts `payload` like [`SecureChannel::seal_as`], but also compresses a short one, as a real agent does. This is
    /// slow. Measurements need it, because decompression is a large part of the receiver's work.
    ///
    /// # Errors
    /// Only [`CodecError::PayloadTooLong`].
    pub fn seal_compressed_as(
        &self,
        id: &str,
        method: Cipher,
        numbering: Numbering,
        payload: &[u8],
    ) -> Result<Vec<u8>, CodecError> {
        if payload.len() > MAX_PAYLOAD {
            return Err(CodecError::PayloadTooLong);
        }
        let mut text = Vec::new();
        inner::compose(numbering, payload, &mut text);
        Ok(self.encrypt_stream(0, id, method, &deflate_like_wazuh(&text)))
    }

    /// Decrypts and checks a message.
    ///
    /// # Errors
    /// If the message is invalid. A TCP connection must then be closed.
    pub fn open(&self, sealed: &Sealed<'_>) -> Result<Opened, CodecError> {
        SCRATCH.with_borrow_mut(|Scratch { inflater, plain, inflated, .. }| {
            plain.clear();
            plain.extend_from_slice(sealed.ciphertext);
            let plain = self.ciphers.decrypt(sealed.method, plain)?;
            let stream = strip_bangs(plain)?;
            let (numbering, payload) = inner::split(inflater.inflate(stream, inflated)?)?;
            Ok(Opened { payload: payload.to_vec(), numbering, method: sealed.method })
        })
    }

    /// Encrypts a message in a single allocation of the exact size. The result starts with `header_bytes` empty bytes, the id
    /// and the cipher.
    fn compose(
        &self,
        header_bytes: usize,
        id: &str,
        method: Cipher,
        numbering: Numbering,
        payload: &[u8],
    ) -> Result<Vec<u8>, CodecError> {
        if payload.len() > MAX_PAYLOAD {
            return Err(CodecError::PayloadTooLong);
        }
        SCRATCH.with_borrow_mut(|Scratch { deflater, plain, inner, .. }| {
            inner::compose(numbering, payload, inner);
            deflater.deflate(inner, plain);
            Ok(self.encrypt_stream(header_bytes, id, method, plain))
        })
    }

    /// Pads and encrypts a complete zlib stream, and adds the prefix.
    pub(super) fn encrypt_stream(&self, header_bytes: usize, id: &str, method: Cipher, stream: &[u8]) -> Vec<u8> {
        let bangs = BANG_BLOCK - stream.len() % BANG_BLOCK;
        let plain_bytes = bangs + stream.len();
        let id_bytes = if id.is_empty() { 0 } else { id.len() + 2 };
        let start = header_bytes + id_bytes + method.token().len();
        let mut out = Vec::with_capacity(start + method.encrypted_len(plain_bytes));
        out.resize(header_bytes, 0);
        if !id.is_empty() {
            out.push(b'!');
            out.extend_from_slice(id.as_bytes());
            out.push(b'!');
        }
        out.extend_from_slice(method.token());
        out.resize(start + bangs, b'!');
        out.extend_from_slice(stream);
        out.resize(start + method.encrypted_len(plain_bytes), 0);
        self.ciphers.encrypt(method, &mut out[start..], plain_bytes);
        out
    }
}

/// Removes the padding before the zlib stream, which never starts with `!`.
fn strip_bangs(plain: &[u8]) -> Result<&[u8], CodecError> {
    match plain.iter().position(|byte| *byte != b'!') {
        Some(0) | None => Err(CodecError::Undecryptable),
        Some(bangs) => Ok(&plain[bangs..]),
    }
}

/// Engines and buffers for the messages of one thread. They are not part of [`SecureChannel`], because a process has
/// many more channels than threads, and an engine is larger than a channel.
struct Scratch {
    deflater: Deflater,
    inflater: Inflater,
    plain: Vec<u8>,
    inner: Vec<u8>,
    /// Separate from `inner`, because this buffer retains its full length and is therefore filled with zeros only once.
    inflated: Vec<u8>,
}

thread_local! {
    static SCRATCH: RefCell<Scratch> = RefCell::new(Scratch {
        deflater: Deflater::default(),
        inflater: Inflater::new(),
        plain: Vec::new(),
        inner: Vec::new(),
        inflated: Vec::new(),
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v4::envelope::Envelope;
    use proptest::prelude::*;

    const NUMBERING: Numbering = Numbering { global: 1_700_000_000, local: 42, noise: 7 };

    fn channel() -> SecureChannel {
        SecureChannel::for_key("001", "web-01", "6f1c2b7a9d3e4f508172635445362718")
    }

    fn open(channel: &SecureChannel, envelope: &[u8]) -> Result<Opened, CodecError> {
        match Envelope::parse(envelope)? {
            Envelope::Sealed(sealed) => channel.open(&sealed),
            Envelope::Ping => panic!("an encrypted message starts with its cipher"),
        }
    }

    #[test]
    fn the_longest_payload_fits_a_frame_and_one_more_byte_is_refused() {
        let noise: Vec<u8> =
            (0..MAX_PAYLOAD as u64).map(|n| (n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8).collect();
        let framed = channel().seal_frame_as("12345678", Cipher::Aes, NUMBERING, &noise).unwrap();
        assert!(framed.len() <= LENGTH_BYTES + frame::MAX_FRAME, "{}", framed.len());
        assert_eq!(open(&channel(), &framed[LENGTH_BYTES..]).unwrap().payload, noise);
        let too_long = vec![0; MAX_PAYLOAD + 1];
        assert_eq!(channel().seal(Cipher::Aes, NUMBERING, &too_long), Err(CodecError::PayloadTooLong));
    }

    #[test]
    fn sealed_decompression_bomb_is_refused() {
        let mut bomb = Vec::new();
        Deflater::default().deflate(&vec![b'x'; 1_000_000], &mut bomb);
        let envelope = channel().encrypt_stream(0, "", Cipher::Aes, &bomb);
        assert_eq!(open(&channel(), &envelope), Err(CodecError::TooLarge));
    }

    #[test]
    fn trap_2_name_and_id_affect_only_the_blowfish_key() {
        let namesake = SecureChannel::for_key("002", "other", "6f1c2b7a9d3e4f508172635445362718");
        let opens = |method| open(&namesake, &channel().seal(method, NUMBERING, b"x").unwrap()).is_ok();
        assert_eq!((opens(Cipher::Aes), opens(Cipher::Blowfish)), (true, false));
    }

    #[test]
    fn another_key_does_not_decrypt_a_message() {
        let other = SecureChannel::for_key("001", "web-01", "another");
        for method in [Cipher::Aes, Cipher::Blowfish] {
            let envelope = channel().seal(method, NUMBERING, b"#!-agent ack ").unwrap();
            assert!(open(&other, &envelope).is_err());
        }
    }

    proptest! {
        #[test]
        fn sealed_message_round_trips(
            payload in proptest::collection::vec(any::<u8>(), 0..2_000),
            local in 0u16..=9_999,
            noise in any::<u16>(),
            blowfish in any::<bool>(),
            id in proptest::sample::select(vec!["", "001", "12345678"]),
        ) {
            let method = if blowfish { Cipher::Blowfish } else { Cipher::Aes };
            let numbering = Numbering { local, noise, ..NUMBERING };
            let envelope = channel().seal_as(id, method, numbering, &payload).unwrap();
            prop_assert_eq!(open(&channel(), &envelope), Ok(Opened { payload, numbering, method }));
        }

        #[test]
        fn arbitrary_envelopes_never_panic(
            prefix in proptest::sample::select(vec!["", "#AES:", ":", "!001!#AES:"]),
            bytes in proptest::collection::vec(any::<u8>(), 0..300),
        ) {
            if let Ok(Envelope::Sealed(sealed)) = Envelope::parse(&[prefix.as_bytes(), &bytes].concat()) {
                let _ = channel().open(&sealed);
            }
        }

        #[test]
        fn arbitrary_plaintext_with_a_valid_key_never_panics(
            bytes in proptest::collection::vec(any::<u8>(), 0..300),
        ) {
            let envelope = channel().encrypt_stream(0, "", Cipher::Aes, &bytes);
            let _ = open(&channel(), &envelope);
        }
    }
}
