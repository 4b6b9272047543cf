//! One form for each text, however an editor or a checkout has saved it.

use std::borrow::Cow;

use muster_control::RulesetFile;

use super::Location;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Returns a text in UTF-8 without a byte order mark, with a line feed after each line and no blank lines at the end.
/// Other files stay as they are.
///
/// A text has no control characters except white space and escape. A file of a group other than `agent.conf` must also
/// be in UTF-8, or in UTF-16 with a byte order mark.
pub fn normal<'a>(location: &Location, bytes: &'a [u8]) -> Cow<'a, [u8]> {
    // Without a zero byte, the beginning of a binary file may only look like UTF-16.
    let decoded = if bytes.contains(&0) { Cow::Owned(to_utf8(bytes.to_vec())) } else { Cow::Borrowed(bytes) };
    let may_be_binary = matches!(location, Location::GroupFile(_, path) if !path.is_agent_conf());
    if has_control_bytes(&decoded) || (may_be_binary && std::str::from_utf8(&decoded).is_err()) {
        return Cow::Borrowed(bytes);
    }
    let mut text: &[u8] = &decoded;
    while let Some(rest) = text.strip_prefix(BYTE_ORDER_MARK) {
        text = rest;
    }
    let separator = if text.contains(&b'\n') { b'\n' } else { b'\r' };
    let content = text.trim_ascii_end().len();
    let end = text[content..].iter().position(|byte| *byte == separator).map_or(text.len(), |at| content + at + 1);
    let text = if content == 0 { &text[..0] } else { &text[..end] };
    if text.len() == bytes.len() && text.ends_with(b"\n") && !text.contains(&b'\r') && !bytes.contains(&0) {
        return Cow::Borrowed(bytes);
    }
    let mut normal = Vec::with_capacity(text.len() + 1);
    for line in text.split_inclusive(|byte| *byte == separator) {
        let length = line.iter().rposition(|byte| !b"\r\n".contains(byte)).map_or(0, |last| last + 1);
        normal.extend_from_slice(&line[..length]);
        normal.push(b'\n');
    }
    Cow::Owned(normal)
}

/// Returns the SHA-256 of the [`normal`] form in hexadecimal digits.
pub fn checksum(location: &Location, bytes: &[u8]) -> String {
    RulesetFile::checksum_of(&normal(location, bytes))
}

/// Returns whether a file has bytes that no text has.
pub fn has_control_bytes(bytes: &[u8]) -> bool {
    bytes.iter().any(|byte| *byte < b' ' && !b"\t\n\r\x0c\x1b".contains(byte))
}

/// Converts a text with a byte order mark to UTF-8 without the mark. Other content stays as it is.
pub fn to_utf8(bytes: Vec<u8>) -> Vec<u8> {
    match &bytes[..] {
        [0xef, 0xbb, 0xbf, text @ ..] => text.to_vec(),
        [0xff, 0xfe, text @ ..] => String::from_utf16le(text).map_or(bytes, String::into_bytes),
        [0xfe, 0xff, text @ ..] => String::from_utf16be(text).map_or(bytes, String::into_bytes),
        _ => bytes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(name: &str) -> Location {
        Location::GroupFile("web".parse().unwrap(), name.parse().unwrap())
    }

    #[test]
    fn usual_forms_of_a_text_are_equal() {
        let utf16 = |text: &str, unit: fn(u16) -> [u8; 2]| {
            format!("\u{feff}{text}").encode_utf16().flat_map(unit).collect::<Vec<u8>>()
        };
        let texts = ["a\n\nü\n", "a\r\n\r\nü\r\n", "a\n\nü", "\u{feff}a\r\n\nü", "a\r\rü\r", "a\r\r\n\r\r\nü\n"];
        for text in texts {
            for bytes in [text.as_bytes().to_vec(), utf16(text, u16::to_le_bytes), utf16(text, u16::to_be_bytes)] {
                assert_eq!(&*normal(&file("a.yml"), &bytes), "a\n\nü\n".as_bytes(), "{bytes:?}");
            }
        }
        assert_eq!(&*normal(&file("agent.conf"), b"\xfc\r\n"), b"\xfc\n", "agents read Latin-1");
        assert_eq!(&*normal(&file("a.yml"), b"a \r\n \r\n\n"), b"a \n");
        assert!(normal(&file("empty"), b"").is_empty() && normal(&file("empty"), b"\r\n").is_empty());
    }

    #[test]
    fn binary_file_keeps_its_bytes() {
        let files: [&[u8]; 4] = [b"\xff\xfe\x41\x42\r\n", b"\x01\r\n\x02", b"\xef\xbb\xbf\x80\r\n", b"a\0\0\0\r\n"];
        for bytes in files {
            assert_eq!(&*normal(&file("a.bin"), bytes), bytes);
        }
    }
}
