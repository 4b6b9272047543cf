//! SHA-256 as lower-case hexadecimal text.

use ring::digest::{Context, SHA256};

/// Returns the SHA-256 of the concatenated `parts`, as 64 hexadecimal digits.
pub(super) fn sha256_hex<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> String {
    let mut context = Context::new(&SHA256);
    parts.into_iter().for_each(|part| context.update(part));
    hex::encode(context.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_hashed_as_one_text() {
        let expected = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(sha256_hex([&b"a"[..], b"bc"]), expected);
    }
}
