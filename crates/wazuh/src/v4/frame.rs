//! Framing on TCP (`docs/internals/agent-protocol.md`, section 3.1): the length of the envelope as a little-endian `u32`, and
//! then the envelope.

use bytes::{Buf, BytesMut};

/// Largest envelope that both sides accept, in bytes.
pub const MAX_FRAME: usize = 65_536;

/// Size of the length prefix, in bytes.
pub const LENGTH_BYTES: usize = 4;

/// Error that ends a stream of frames. The connection must be closed, because the rest cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// A frame of length zero. It announces that the peer closes the connection.
    #[error("frame has length zero, the peer closes the connection")]
    Close,
    /// The length is above the limit. The stream is corrupt or belongs to another protocol.
    #[error("frame has {length} bytes, the limit is 65536")]
    TooLong {
        /// Value of the length prefix.
        length: u32,
    },
}

/// Removes the next complete envelope from the start of `buffer` and returns it without its length. It does not copy
/// the bytes.
///
/// `None` means that more bytes are needed. The length is checked as soon as its four bytes are complete. Therefore one
/// frame needs at most [`LENGTH_BYTES`] + [`MAX_FRAME`] bytes in `buffer`.
///
/// # Errors
/// If no more frames can follow. `buffer` does not change.
pub fn take(buffer: &mut BytesMut) -> Result<Option<BytesMut>, FrameError> {
    let Some(length) = buffer.first_chunk().map(|bytes| u32::from_le_bytes(*bytes)) else {
        return Ok(None);
    };
    if length == 0 {
        return Err(FrameError::Close);
    }
    let envelope_bytes = length as usize;
    if envelope_bytes > MAX_FRAME {
        return Err(FrameError::TooLong { length });
    }
    if buffer.len() < LENGTH_BYTES + envelope_bytes {
        buffer.reserve(LENGTH_BYTES + envelope_bytes - buffer.len());
        return Ok(None);
    }
    buffer.advance(LENGTH_BYTES);
    Ok(Some(buffer.split_to(envelope_bytes)))
}

/// Appends `envelope` with its length prefix to `out`.
///
/// # Panics
/// If the envelope is longer than [`MAX_FRAME`]. Encrypted messages never are.
pub fn put(envelope: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&length_of(envelope.len()));
    out.extend_from_slice(envelope);
}

/// Returns the length prefix for an envelope of this size.
pub(super) fn length_of(envelope_bytes: usize) -> [u8; LENGTH_BYTES] {
    assert!(envelope_bytes <= MAX_FRAME, "envelope has {envelope_bytes} bytes");
    (envelope_bytes as u32).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn framed(envelope: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        put(envelope, &mut out);
        out
    }

    #[test]
    fn frame_that_arrives_byte_by_byte_is_decoded_once() {
        let mut buffer = BytesMut::new();
        let bytes = framed(b"#ping");
        for byte in &bytes[..bytes.len() - 1] {
            buffer.extend_from_slice(&[*byte]);
            assert_eq!(take(&mut buffer), Ok(None));
        }
        buffer.extend_from_slice(&bytes[bytes.len() - 1..]);
        assert_eq!(take(&mut buffer).unwrap().unwrap(), &b"#ping"[..]);
        assert_eq!(take(&mut buffer), Ok(None));
    }

    #[test]
    fn trap_4_zero_length_closes_and_excess_length_fails() {
        assert_eq!(take(&mut BytesMut::from(&[0, 0, 0, 0][..])), Err(FrameError::Close));
        for length in [65_537, u32::MAX] {
            let mut buffer = BytesMut::from(&length.to_le_bytes()[..]);
            assert_eq!(take(&mut buffer), Err(FrameError::TooLong { length }));
        }
        assert_eq!(take(&mut BytesMut::from(&65_536u32.to_le_bytes()[..])), Ok(None));
    }

    proptest! {
        #[test]
        fn frames_survive_any_segmentation_of_the_stream(
            envelopes in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 1..300), 0..8),
            cut in 1usize..97,
        ) {
            let stream: Vec<u8> = envelopes.iter().flat_map(|envelope| framed(envelope)).collect();
            let mut buffer = BytesMut::new();
            let mut seen = Vec::new();
            for piece in stream.chunks(cut) {
                buffer.extend_from_slice(piece);
                while let Some(envelope) = take(&mut buffer).unwrap() {
                    seen.push(envelope.to_vec());
                }
            }
            prop_assert_eq!(seen, envelopes);
            prop_assert!(buffer.is_empty());
        }

        #[test]
        fn arbitrary_bytes_never_panic_and_stay_bounded(bytes in proptest::collection::vec(any::<u8>(), 0..600)) {
            let mut buffer = BytesMut::from(&bytes[..]);
            while let Ok(Some(envelope)) = take(&mut buffer) {
                prop_assert!(!envelope.is_empty() && envelope.len() <= bytes.len());
            }
            prop_assert!(buffer.capacity() <= 2 * (LENGTH_BYTES + MAX_FRAME));
        }
    }
}
