//! Text files as people save them: in UTF-8, or with a byte order mark in UTF-8 or UTF-16.

use std::io;
use std::path::Path;

pub use muster_api::config::text_form::to_utf8;

/// Reads a text file. The result has no byte order mark.
///
/// # Errors
/// Fails if the file is unreadable, or is not text.
pub fn read(path: &Path) -> io::Result<String> {
    decode(std::fs::read(path)?)
}

/// Like [`read`], for the content of a file.
///
/// # Errors
/// Fails if the content is not text.
pub fn decode(bytes: Vec<u8>) -> io::Result<String> {
    String::from_utf8(to_utf8(bytes))
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "not a text file: expected UTF-8"))
}

/// Removes what a shell leaves of a Windows file in the words of `$(cat FILE)`: carriage returns and the byte order mark.
pub(crate) fn trim_word(word: &str) -> &str {
    word.trim_matches(['\r', '\u{feff}'])
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "name = \"M\u{fc}ller \u{1f600}\"\r\n";

    #[test]
    fn every_usual_encoding_gives_the_same_text() {
        let units =
            |unit: fn(u16) -> [u8; 2]| -> Vec<u8> { format!("\u{feff}{TEXT}").encode_utf16().flat_map(unit).collect() };
        for bytes in [
            TEXT.as_bytes().to_vec(),
            format!("\u{feff}{TEXT}").into_bytes(),
            units(u16::to_le_bytes),
            units(u16::to_be_bytes),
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
