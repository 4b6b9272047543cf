//! Edits a text file line by line. All other bytes stay.

use std::borrow::Cow;
use std::ops::Range;

use super::xml_file::line_end;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The lines of a file, with their line ends.
#[derive(Clone, Debug)]
pub(super) struct TextLines {
    has_mark: bool,
    lines: Vec<Vec<u8>>,
    line_end: &'static str,
}

impl TextLines {
    pub(super) fn new(bytes: &[u8]) -> Self {
        let text = bytes.strip_prefix(BYTE_ORDER_MARK);
        let lines = text.unwrap_or(bytes).split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect();
        Self { has_mark: text.is_some(), lines, line_end: line_end(bytes) }
    }

    /// Returns whether the file begins with a byte order mark.
    pub(super) fn has_mark(&self) -> bool {
        self.has_mark
    }

    /// Returns the lines.
    pub(super) fn texts(&self) -> Vec<Cow<'_, str>> {
        self.lines.iter().map(|line| String::from_utf8_lossy(line.trim_ascii_end())).collect()
    }

    /// Replaces lines by one line.
    pub(super) fn replace(&mut self, range: Range<usize>, line: &str) {
        self.lines.splice(range, [format!("{line}{}", self.line_end).into_bytes()]);
    }

    /// Adds a line before another one.
    pub(super) fn insert(&mut self, before: usize, line: &str) {
        self.replace(before..before, line);
    }

    /// Adds a last line.
    pub(super) fn push(&mut self, line: &str) {
        if let Some(last) = self.lines.last_mut().filter(|last| !last.ends_with(b"\n")) {
            last.extend(self.line_end.as_bytes());
        }
        self.replace(self.lines.len()..self.lines.len(), line);
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        [if self.has_mark { BYTE_ORDER_MARK } else { b"" }, &self.lines.concat()].concat()
    }
}
