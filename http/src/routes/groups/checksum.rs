//! Checksums of files, in all algorithms that clients can select.

use muster_control::{Bundle, FileContent};
use sha2::Digest;

use crate::request::query::Query;
use crate::response::problem::Problem;

/// A checksum algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Checksum {
    Md5,
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
    Blake2b,
    Blake2s,
    Sha3_224,
    Sha3_256,
    Sha3_384,
    Sha3_512,
}

impl Checksum {
    const WORDS: [(&str, Self); 12] = [
        ("md5", Self::Md5),
        ("sha1", Self::Sha1),
        ("sha224", Self::Sha224),
        ("sha256", Self::Sha256),
        ("sha384", Self::Sha384),
        ("sha512", Self::Sha512),
        ("blake2b", Self::Blake2b),
        ("blake2s", Self::Blake2s),
        ("sha3_224", Self::Sha3_224),
        ("sha3_256", Self::Sha3_256),
        ("sha3_384", Self::Sha3_384),
        ("sha3_512", Self::Sha3_512),
    ];

    /// Parses the parameter `hash`. Default: MD5.
    ///
    /// # Errors
    /// If the algorithm is unknown.
    pub(crate) fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(query.word("hash", &Self::WORDS)?.unwrap_or(Self::Md5))
    }

    /// Returns the checksum of bytes in several pieces, in hex.
    pub(crate) fn of<P: AsRef<[u8]>>(self, pieces: &[P]) -> String {
        match self {
            Self::Md5 => hex_digest::<md5::Md5, P>(pieces),
            Self::Sha1 => hex_digest::<sha1::Sha1, P>(pieces),
            Self::Sha224 => hex_digest::<sha2::Sha224, P>(pieces),
            Self::Sha256 => hex_digest::<sha2::Sha256, P>(pieces),
            Self::Sha384 => hex_digest::<sha2::Sha384, P>(pieces),
            Self::Sha512 => hex_digest::<sha2::Sha512, P>(pieces),
            Self::Blake2b => hex_digest::<blake2::Blake2b512, P>(pieces),
            Self::Blake2s => hex_digest::<blake2::Blake2s256, P>(pieces),
            Self::Sha3_224 => hex_digest::<sha3::Sha3_224, P>(pieces),
            Self::Sha3_256 => hex_digest::<sha3::Sha3_256, P>(pieces),
            Self::Sha3_384 => hex_digest::<sha3::Sha3_384, P>(pieces),
            Self::Sha3_512 => hex_digest::<sha3::Sha3_512, P>(pieces),
        }
    }

    /// Returns the checksum of a file.
    pub(crate) fn of_file(self, content: &FileContent) -> String {
        self.of(std::slice::from_ref(content))
    }

    /// Returns the checksum of a bundle. The MD5 checksum, which agents report, is cached.
    pub(crate) fn of_bundle(self, bundle: &Bundle) -> String {
        match self {
            Self::Md5 => bundle.checksum().to_string(),
            _ => self.of(&bundle.pieces()),
        }
    }
}

fn hex_digest<D: Digest, P: AsRef<[u8]>>(pieces: &[P]) -> String {
    let mut digest = D::new();
    pieces.iter().for_each(|piece| digest.update(piece));
    hex::encode(digest.finalize())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_algorithm_matches_its_test_vector() {
        let checksums = Checksum::WORDS.map(|(word, kind)| (word, kind.of(&[b"a".as_slice(), b"bc"])));
        for (word, start, digits) in [
            ("md5", "900150983cd24fb0", 32),
            ("sha1", "a9993e364706816a", 40),
            ("sha224", "23097d223405d822", 56),
            ("sha256", "ba7816bf8f01cfea", 64),
            ("sha384", "cb00753f45a35e8b", 96),
            ("sha512", "ddaf35a193617aba", 128),
            ("blake2b", "ba80a53f981c4d0d", 128),
            ("blake2s", "508c5e8c327c14e2", 64),
            ("sha3_224", "e642824c3f8cf24a", 56),
            ("sha3_256", "3a985da74fe225b2", 64),
            ("sha3_384", "ec01498288516fc9", 96),
            ("sha3_512", "b751850b1a57168a", 128),
        ] {
            let (_, hex_digest) = checksums.iter().find(|(known, _)| *known == word).unwrap();
            assert!(hex_digest.starts_with(start) && hex_digest.len() == digits, "{word}: {hex_digest}");
        }
    }
}
