//! Checksums of the protocol. They are lower-case hexadecimal text.

use md5::{Digest, Md5};

/// Returns the MD5 of the concatenated `parts`, as 32 hexadecimal digits.
pub(super) fn md5_hex(parts: &[&[u8]]) -> [u8; 32] {
    let mut hasher = Md5::new();
    for part in parts {
        hasher.update(part);
    }
    let mut text = [0; 32];
    write_hex(&hasher.finalize(), &mut text);
    text
}

fn write_hex(bytes: &[u8], text: &mut [u8]) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    for (byte, pair) in bytes.iter().zip(text.chunks_exact_mut(2)) {
        pair[0] = DIGITS[usize::from(byte >> 4)];
        pair[1] = DIGITS[usize::from(byte & 15)];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_hashed_as_one_text() {
        assert_eq!(&md5_hex(&[b"a", b"bc"]), b"900150983cd24fb0d6963f7d28e17f72");
    }
}
