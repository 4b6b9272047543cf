//! Bodies of requests, which agents compress with Zstandard (`docs/internals/agent-protocol-5.md`, section 1.9).

use ruzstd::decoding::errors::FrameDecoderError;
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use super::request_error::RequestError;

/// Largest window that every body may use, in bytes. Compressors declare it, but they need it only for long texts.
const MAX_WINDOW: usize = 8 << 20;

/// Format of a body, from the header `Content-Encoding`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Uncompressed.
    Identity,
    /// One frame of Zstandard.
    Zstd,
}

impl Encoding {
    /// Parses the value of the header. The case does not count.
    ///
    /// # Errors
    /// [`RequestError::UnsupportedEncoding`] for other formats. The agent then sends the body again without
    /// compression.
    pub fn parse(header: Option<&str>) -> Result<Self, RequestError> {
        match header.map(str::trim) {
            None | Some("") => Ok(Self::Identity),
            Some(name) if name.eq_ignore_ascii_case("identity") => Ok(Self::Identity),
            Some(name) if name.eq_ignore_ascii_case("zstd") => Ok(Self::Zstd),
            Some(_) => Err(RequestError::UnsupportedEncoding),
        }
    }

    /// Returns the decoded body, which may have at most `limit` bytes.
    ///
    /// The decoder stops at the limit, so a small body cannot use much memory.
    ///
    /// # Errors
    /// [`RequestError::TooLarge`] above the limit. [`RequestError::MalformedCompression`] if the body is not exactly
    /// one frame.
    pub fn decode(self, body: Vec<u8>, limit: usize) -> Result<Vec<u8>, RequestError> {
        match self {
            Self::Identity if body.len() > limit => Err(RequestError::TooLarge),
            Self::Identity => Ok(body),
            Self::Zstd => decompress(&body, limit),
        }
    }
}

fn decompress(body: &[u8], limit: usize) -> Result<Vec<u8>, RequestError> {
    let mut rest = body;
    let mut decoder = FrameDecoder::new();
    decoder.set_max_window_size(limit.max(MAX_WINDOW) as u64);
    decoder.reset(&mut rest).map_err(|error| match error {
        // The window of many frames is as large as their content.
        FrameDecoderError::WindowSizeTooBig { .. } => RequestError::TooLarge,
        _ => RequestError::MalformedCompression,
    })?;
    // The frame may state its size. A wrong size is found below.
    if decoder.content_size() > limit as u64 {
        return Err(RequestError::TooLarge);
    }
    // This stops behind the block that reaches the limit. A block has at most 128 KiB.
    let is_complete = decoder
        .decode_blocks(&mut rest, BlockDecodingStrategy::UptoBytes(limit + 1))
        .map_err(|_| RequestError::MalformedCompression)?;
    if !is_complete || decoder.can_collect() > limit {
        return Err(RequestError::TooLarge);
    }
    let content = decoder.collect().unwrap_or_default();
    let is_intact =
        decoder.get_checksum_from_data().is_none_or(|checksum| decoder.get_calculated_checksum() == Some(checksum));
    if is_intact && rest.is_empty() { Ok(content) } else { Err(RequestError::MalformedCompression) }
}

/// Returns a body as agents send it.
pub fn compress(body: &[u8]) -> Vec<u8> {
    ruzstd::encoding::compress_to_vec(body, ruzstd::encoding::CompressionLevel::Fastest)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn decoded(body: &[u8], limit: usize) -> Result<Vec<u8>, RequestError> {
        Encoding::Zstd.decode(body.to_vec(), limit)
    }

    #[test]
    fn a_header_names_one_of_two_formats() {
        for (header, expected) in [
            (None, Ok(Encoding::Identity)),
            (Some("identity"), Ok(Encoding::Identity)),
            (Some("zstd"), Ok(Encoding::Zstd)),
            (Some("ZSTD"), Ok(Encoding::Zstd)),
            (Some("gzip"), Err(RequestError::UnsupportedEncoding)),
            (Some("zstd, zstd"), Err(RequestError::UnsupportedEncoding)),
        ] {
            assert_eq!(Encoding::parse(header), expected, "{header:?}");
        }
    }

    /// Returns a frame with `blocks` blocks of 128 KiB, in which one byte is repeated. Each takes 4 bytes.
    fn bomb(blocks: usize) -> Vec<u8> {
        // Magic number, no size, window of 128 KiB.
        let mut frame = vec![0x28, 0xb5, 0x2f, 0xfd, 0, 7 << 3];
        for block in 1..=blocks {
            let header = u32::from(block == blocks) | 1 << 1 | (128 << 10) << 3;
            frame.extend_from_slice(&header.to_le_bytes()[..3]);
            frame.push(b'x');
        }
        frame
    }

    #[test]
    fn trap_5_decompression_bomb_is_refused_at_the_limit() {
        assert_eq!(decoded(&bomb(2), 256 << 10).map(|body| body.len()), Ok(256 << 10));
        assert_eq!(decoded(&bomb(2), (256 << 10) - 1), Err(RequestError::TooLarge));
        // 128 GiB, if the decoder did not stop.
        assert_eq!(decoded(&bomb(1 << 20), 64 << 10), Err(RequestError::TooLarge));
    }

    #[test]
    fn an_uncompressed_body_has_the_same_limit() {
        assert_eq!(Encoding::Identity.decode(vec![0; 10], 10), Ok(vec![0; 10]));
        assert_eq!(Encoding::Identity.decode(vec![0; 11], 10), Err(RequestError::TooLarge));
    }

    #[test]
    fn a_damaged_text_is_found_by_its_checksum() {
        let mut frame = compress(b"some text");
        assert_eq!(decoded(&frame, 100), Ok(b"some text".to_vec()));
        let at = frame.windows(4).position(|part| part == b"text").expect("short texts are stored as they are");
        frame[at] = b'T';
        assert_eq!(decoded(&frame, 100), Err(RequestError::MalformedCompression));
    }

    proptest! {
        #[test]
        fn compressed_bodies_round_trip(body in proptest::collection::vec(0_u8..4, 0..5000)) {
            prop_assert_eq!(decoded(&compress(&body), 5000), Ok(body));
        }

        #[test]
        fn arbitrary_bytes_never_panic_and_stay_below_the_limit(
            mut body in proptest::collection::vec(any::<u8>(), 0..300),
            is_frame in any::<bool>(),
        ) {
            if is_frame {
                body.splice(0..0, [0x28, 0xb5, 0x2f, 0xfd]);
            }
            prop_assert!(decoded(&body, 1000).map_or(0, |body| body.len()) <= 1000);
        }
    }
}
