//! A position in the bytes of a file. It counts lines and skips comments.

use crate::agent_conf::read_error::{Cause, ReadError};

/// Starts of XML constructs that agents read as comments.
const MARKUP: [&str; 2] = ["[CDATA[", "DOCTYPE"];

/// Construct of XML that agents read as a comment, with all text up to the end of this comment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SkippedMarkup {
    /// First word after `<!`.
    pub(crate) start: &'static str,
    pub(crate) first_line: usize,
    pub(crate) last_line: usize,
}

pub(crate) struct Cursor<'a> {
    rest: &'a [u8],
    size: usize,
    /// Line of the next byte. The first line is 1.
    pub(crate) line: usize,
    pub(crate) skipped: Vec<SkippedMarkup>,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, size: bytes.len(), line: 1, skipped: Vec::new() }
    }

    /// Returns the position of the next byte.
    pub(crate) fn position(&self) -> usize {
        self.size - self.rest.len()
    }

    /// Returns the next byte and moves behind it. Comments count as bytes: agents know none inside a tag's attributes.
    pub(crate) fn raw(&mut self) -> Option<u8> {
        let (&byte, rest) = self.rest.split_first()?;
        self.rest = rest;
        self.line += usize::from(byte == b'\n');
        Some(byte)
    }

    /// Returns the next byte outside of comments and moves behind it.
    ///
    /// # Errors
    /// If a comment does not end.
    pub(crate) fn next(&mut self) -> Result<Option<u8>, ReadError> {
        while self.rest.starts_with(b"<!") {
            self.skip_comment()?;
        }
        Ok(self.raw())
    }

    /// Moves behind the next byte if it is this one.
    pub(crate) fn skip(&mut self, byte: u8) {
        if self.rest.first() == Some(&byte) {
            self.raw();
        }
    }

    /// Returns the next byte that is no space, and moves behind it.
    pub(crate) fn after_spaces(&mut self) -> Option<u8> {
        loop {
            match self.raw() {
                Some(byte) if is_space(byte) => {}
                other => return other,
            }
        }
    }

    fn skip_comment(&mut self) -> Result<(), ReadError> {
        let first_line = self.line;
        self.rest = &self.rest[2..];
        let markup = MARKUP.into_iter().find(|start| self.rest.starts_with(start.as_bytes()));
        while !self.rest.starts_with(b"-->") && !self.rest.starts_with(b"!>") {
            if self.raw().is_none() {
                let cause = markup.map_or(Cause::UnclosedComment, Cause::Markup);
                return Err(ReadError { line: first_line, cause });
            }
        }
        self.rest = &self.rest[if self.rest[0] == b'-' { 3 } else { 2 }..];
        if let Some(start) = markup {
            self.skipped.push(SkippedMarkup { start, first_line, last_line: self.line });
        }
        Ok(())
    }
}

/// Returns whether agents read this byte as a space.
pub(crate) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r' | 0x0b | 0x0c)
}
