//! Text files as people save them: with or without a byte order mark, in UTF-8 or in UTF-16.

use std::io;
use std::path::Path;

/// Reads a text file. The result has no byte order mark.
///
/// # Errors
/// Fails if the file is unreadable or no text.
pub fn read(path: &Path) -> io::Result<String> {
    String::from_utf8(to_utf8(std::fs::read(path)?))
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "not a text file: expected UTF-8"))
}

/// Removes a byte order mark, and converts UTF-16 to UTF-8. Other content stays as it is.
pub fn to_utf8(bytes: Vec<u8>) -> Vec<u8> {
    let converted = match &bytes[..] {
        [0xef, 0xbb, 0xbf, text @ ..] => Some(text.to_vec()),
        [0xff, 0xfe, text @ ..] => from_utf16(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] => from_utf16(text, u16::from_be_bytes),
        // Text never contains zero bytes. These are the ASCII characters of UTF-16 without a byte order mark.
        [1..=u8::MAX, 0, ..] => from_utf16(&bytes, u16::from_le_bytes),
        [0, 1..=u8::MAX, ..] => from_utf16(&bytes, u16::from_be_bytes),
        _ => None,
    };
    converted.unwrap_or(bytes)
}

/// Removes what a shell leaves of a Windows file in the words of `$(cat FILE)`: carriage returns and the byte order mark.
pub(crate) fn trim_word(word: &str) -> &str {
    word.trim_matches(['\r', '\u{feff}'])
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<Vec<u8>> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    text.ok().filter(|_| rest.is_empty()).map(String::into_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "name = \"M\u{fc}ller \u{1f600}\"\r\n";

    #[test]
    fn every_usual_encoding_gives_the_same_text() {
        let units = |unit: fn(u16) -> [u8; 2], mark: &str| -> Vec<u8> {
            format!("{mark}{TEXT}").encode_utf16().flat_map(unit).collect()
        };
        for bytes in [
            TEXT.as_bytes().to_vec(),
            format!("\u{feff}{TEXT}").into_bytes(),
            units(u16::to_le_bytes, "\u{feff}"),
            units(u16::to_be_bytes, "\u{feff}"),
            units(u16::to_le_bytes, ""),
            units(u16::to_be_bytes, ""),
        ] {
            assert_eq!(to_utf8(bytes.clone()), TEXT.as_bytes(), "{bytes:?}");
        }
        assert_eq!(to_utf8(Vec::new()), b"");
    }

    #[test]
    fn binary_file_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        for bytes in [&b"\xff\xfea"[..], b"\xff\xfe\x00\xdc", b"M\xfcller"] {
            std::fs::write(&path, bytes).unwrap();
            let error = read(&path).unwrap_err().to_string();
            assert!(error.contains("not a text file"), "{error}");
        }
    }
}
