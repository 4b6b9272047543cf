//! Errors of encryption and decryption.

/// Error in a message of the secure channel. The receiver drops the message, and closes the connection if it uses TCP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The prefix `!ID!` has no end, no digits, more than eight digits or other characters.
    #[error("malformed agent id before the message")]
    MalformedId,
    /// The token of the cipher is neither `#AES:` nor `:`.
    #[error("unknown encryption method")]
    UnknownMethod,
    /// The length is not a multiple of the block size, the padding is invalid, or the plaintext does not start with
    /// `!`. The usual cause is another key.
    #[error("message cannot be decrypted with this key")]
    Undecryptable,
    /// The plaintext is not a zlib stream.
    #[error("decrypted message is not a zlib stream")]
    NotZlib,
    /// The message has more than 65536 bytes after decompression.
    #[error("message has more than 65536 bytes after decompression")]
    TooLarge,
    /// The message is shorter than its header, or colons or digits are missing.
    #[error("malformed header of the decrypted message")]
    MalformedInner,
    /// The MD5 checksum does not match the rest of the message.
    #[error("checksum does not match")]
    ChecksumMismatch,
    /// The payload to encrypt is longer than [`MAX_PAYLOAD`](super::MAX_PAYLOAD) bytes.
    #[error("payload longer than 65408 bytes")]
    PayloadTooLong,
}

impl CodecError {
    /// Returns the stable label value for metrics.
    pub fn label(self) -> &'static str {
        match self {
            Self::MalformedId => "malformed_id",
            Self::UnknownMethod => "unknown_method",
            Self::Undecryptable => "undecryptable",
            Self::NotZlib => "not_zlib",
            Self::TooLarge => "too_large",
            Self::MalformedInner => "malformed_inner",
            Self::ChecksumMismatch => "checksum_mismatch",
            Self::PayloadTooLong => "payload_too_long",
        }
    }
}
