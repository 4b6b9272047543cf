//! Properties of a file that an editor does not show: its encoding, and spaces that are not ASCII.

const UTF_16_MARKS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];

const NO_BREAK_SPACE: char = '\u{a0}';

/// Returns whether a file has nothing but white space and a byte order mark, in UTF-8 or UTF-16.
///
/// Agents accept such a file, and lose the settings of the group. A failed export leaves one.
#[must_use]
pub fn is_empty_file(bytes: &[u8]) -> bool {
    let text = UTF_16_MARKS.iter().find_map(|mark| bytes.strip_prefix(*mark)).unwrap_or(bytes);
    characters(text).all(|character| character.is_whitespace() || character == '\0' || is_unicode_space(character))
}

/// Returns whether a file begins like a text in UTF-16: with a byte order mark, or with two ASCII characters.
#[must_use]
pub fn is_utf_16(bytes: &[u8]) -> bool {
    UTF_16_MARKS.iter().any(|mark| bytes.starts_with(mark))
        || matches!(bytes, [1..=0x7f, 0, 1..=0x7f, 0, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..])
}

/// Returns whether a character looks like a space or like nothing, but is a letter for agents.
pub(crate) fn is_unicode_space(character: char) -> bool {
    (character.is_whitespace() && !character.is_ascii()) || matches!(character, '\u{200b}' | '\u{2060}' | '\u{feff}')
}

/// Returns the first Unicode space of a tag outside the values of attributes, and the number of lines before it.
pub(crate) fn unicode_space_in_tag(tag: &[u8]) -> Option<(char, usize)> {
    let (mut quote, mut lines) = (None, 0);
    for character in characters(tag) {
        match (character, quote) {
            ('\n', _) => lines += 1,
            (_, Some(open)) if character == open => quote = None,
            (_, Some(_)) => {}
            ('"' | '\'', None) => quote = Some(character),
            ('>', None) => return None,
            _ if is_unicode_space(character) => return Some((character, lines)),
            _ => {}
        }
    }
    None
}

/// Returns the name of a Unicode space for a message.
pub(crate) fn space_name(space: char) -> String {
    let kind =
        if matches!(space, NO_BREAK_SPACE | '\u{2007}' | '\u{202f}') { "a no-break space" } else { "a Unicode space" };
    format!("{kind} (U+{:04X})", u32::from(space))
}

/// Returns the characters of a text. Bytes that are not UTF-8 count as Latin-1.
fn characters(bytes: &[u8]) -> impl Iterator<Item = char> {
    bytes.utf8_chunks().flat_map(|chunk| chunk.valid().chars().chain(chunk.invalid().iter().copied().map(char::from)))
}
