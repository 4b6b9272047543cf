//! Encrypted messages with an invalid layer: the fuzz targets choose how much of a message is valid.

use std::io::Write as _;

use aes::Aes256;
use cbc::Encryptor;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockModeEncrypt, KeyIvInit};
use flate2::Compression;
use flate2::write::ZlibEncoder;
use md5::{Digest, Md5};

/// Client key that only the fuzz targets use.
pub(crate) const CLIENT_KEY: &str = "6f1c2b7a9d3e4f508172635445362718";

/// Initialization vector of every message (`docs/internals/agent-protocol.md`, section 3.4).
const IV: &[u8; 16] = b"FEDCBA0987654321";

/// Data before the payload: random digits and counters (`docs/internals/agent-protocol.md`, section 3.5).
const NUMBERING: &[u8] = b"123450000000001:0001:";

/// Returns an envelope of agent 001 with a valid message around this payload.
pub(crate) fn around_payload(payload: &[u8]) -> Vec<u8> {
    let numbered = [NUMBERING, payload].concat();
    around_inner(&[md5_hex(&numbered).as_bytes(), &numbered].concat())
}

/// Returns an envelope with this content in place of checksum, counters and payload.
pub(crate) fn around_inner(inner: &[u8]) -> Vec<u8> {
    let mut deflater = ZlibEncoder::new(Vec::new(), Compression::fast());
    deflater.write_all(inner).expect("writing to memory does not fail");
    around_stream(&deflater.finish().expect("writing to memory does not fail"))
}

/// Returns an envelope with this content in place of the compressed data.
pub(crate) fn around_stream(stream: &[u8]) -> Vec<u8> {
    let plain = [&b"!!!!!!!!"[stream.len() % 8..], stream].concat();
    let key = md5_hex(CLIENT_KEY.as_bytes());
    let key: &[u8; 32] = key.as_bytes().try_into().expect("a checksum has 32 digits");
    let cipher = Encryptor::<Aes256>::new(key.into(), IV.into());
    [&b"!001!#AES:"[..], &cipher.encrypt_padded_vec::<Pkcs7>(&plain)].concat()
}

fn md5_hex(bytes: &[u8]) -> String {
    Md5::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}
