//! Texts of a file in messages.

use std::fmt;

use crate::agent_conf::invisible::is_unicode_space;

/// Longest part of a text that a message repeats, in characters.
const SHOWN: usize = 60;

/// Text in single quotes. It is shortened, and invisible characters are escaped.
pub(crate) struct Quoted<'a>(&'a str);

/// Quotes a text of the file for a message.
pub(crate) fn quoted(text: &str) -> Quoted<'_> {
    Quoted(text)
}

/// Shortens a text of the file for a message, and escapes control characters and spaces that are not ASCII.
pub(crate) fn short(text: &str) -> String {
    let mut short = String::new();
    for character in text.chars().take(SHOWN) {
        if character.is_control() || is_unicode_space(character) {
            short.extend(character.escape_default())
        } else {
            short.push(character)
        }
    }
    if text.chars().nth(SHOWN).is_some() {
        short.push_str("...");
    }
    short
}

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "'{}'", short(self.0))
    }
}
