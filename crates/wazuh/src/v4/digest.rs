//! Checksums of the protocol. They are lower-case hexadecimal text.

use md5::{Digest, Md5};

/// Returns the MD5 of the concatenated `parts`, as 32 hexadecimal digits.
pub(super) fn md5_hex(parts: &[&[u8]]) -> [u8; 32] {
    let mut hasher = Md5::new();
    for part in parts {
        hasher.update(part);
    }
    let mut text = [0; 32];
    hex::encode_to_slice(hasher.finalize(), &mut text).expect("16 bytes are 32 digits");
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_hashed_as_one_text() {
        assert_eq!(&md5_hex(&[b"a", b"bc"]), b"900150983cd24fb0d6963f7d28e17f72");
    }
}
