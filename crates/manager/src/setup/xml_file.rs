//! Edits an `ossec.conf` in place. All other bytes stay: comments, line ends and the encoding.

use std::ops::Range;

use muster_wazuh::agent_conf::{Element, ReadError, read_elements};

/// Name of the outermost elements. A file can have several.
const ROOT: &str = "ossec_config";

/// The bytes of a file and its elements. Each edit parses the file again, so it outdates all earlier elements.
#[derive(Clone, Debug)]
pub(super) struct XmlFile {
    bytes: Vec<u8>,
    roots: Vec<Element>,
}

impl XmlFile {
    pub(super) fn parse(bytes: Vec<u8>) -> Result<Self, ReadError> {
        let mut roots = read_elements(&bytes)?;
        roots.retain(|root| root.name == ROOT);
        Ok(Self { bytes, roots })
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the last `<ossec_config>`.
    pub(super) fn last_root(&self) -> Option<Element> {
        self.roots.last().cloned()
    }

    /// Returns the sections of this name in all `<ossec_config>` blocks.
    pub(super) fn sections(&self, name: &str) -> Vec<Element> {
        self.all_sections().filter(|section| section.name == name).cloned().collect()
    }

    /// Returns the sections of all `<ossec_config>` blocks.
    pub(super) fn all_sections(&self) -> impl Iterator<Item = &Element> {
        self.roots.iter().flat_map(|root| &root.children)
    }

    /// Returns the positions of a text, also in comments.
    pub(super) fn find(&self, text: &str) -> Vec<usize> {
        let parts = self.bytes.windows(text.len()).enumerate();
        parts.filter(|(_, part)| *part == text.as_bytes()).map(|(position, _)| position).collect()
    }

    /// Returns the whole lines around a range, with the last line end.
    pub(super) fn lines(&self, range: &Range<usize>) -> Range<usize> {
        let start = self.bytes[..range.start].iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let end = self.bytes[range.end..].iter().position(|byte| *byte == b'\n');
        start..end.map_or(self.bytes.len(), |end| range.end + end + 1)
    }

    /// Replaces a range. The lines of `text` get the line end of the file.
    pub(super) fn splice(&mut self, range: Range<usize>, text: &str) -> Result<(), ReadError> {
        let text = text.replace('\n', line_end(&self.bytes));
        *self = Self::parse([&self.bytes[..range.start], text.as_bytes(), &self.bytes[range.end..]].concat())?;
        Ok(())
    }

    /// Replaces an element. The lines of `text` get its indentation.
    pub(super) fn replace(&mut self, element: &Element, text: &str) -> Result<(), ReadError> {
        self.splice(element.span.clone(), &indented(text, &self.indentation(element)))
    }

    /// Removes an element, and its lines if they have nothing else.
    pub(super) fn remove(&mut self, element: &Element) -> Result<(), ReadError> {
        let (span, lines) = (element.span.clone(), self.lines(&element.span));
        let is_alone = self.is_blank(lines.start..span.start) && self.is_blank(span.end..lines.end);
        self.splice(if is_alone { lines } else { span }, "")
    }

    /// Adds a last child to an element.
    pub(super) fn append(&mut self, parent: &Element, text: &str) -> Result<(), ReadError> {
        let outer = self.indentation(parent);
        let inner = format!("{outer}  ");
        let child = format!("{inner}{}\n", indented(text, &inner));
        let end_tag = format!("</{}>", parent.name);
        if !self.bytes[parent.span.clone()].ends_with(end_tag.as_bytes()) {
            return self.splice(parent.span.clone(), &format!("<{}>\n{child}{outer}{end_tag}", parent.name));
        }
        let end = parent.span.end - end_tag.len();
        let line = self.lines(&(end..end)).start;
        if self.is_blank(line..end) {
            self.splice(line..line, &child)
        } else {
            self.splice(end..end, &format!("\n{child}{outer}"))
        }
    }

    fn indentation(&self, element: &Element) -> String {
        let line = &self.bytes[self.lines(&element.span).start..];
        line.iter().take_while(|byte| matches!(byte, b' ' | b'\t')).copied().map(char::from).collect()
    }

    fn is_blank(&self, range: Range<usize>) -> bool {
        self.bytes[range].iter().all(u8::is_ascii_whitespace)
    }
}

/// Returns the last option of this name. The manager reads some names in any case.
pub(super) fn option<'a>(parent: &'a Element, name: &str) -> Option<&'a Element> {
    parent.children.iter().rfind(|child| child.name.eq_ignore_ascii_case(name))
}

/// Returns the value of the last option of this name, unless it is empty.
pub(super) fn value<'a>(parent: &'a Element, name: &str) -> Option<&'a str> {
    option(parent, name).map(|option| option.text.trim()).filter(|text| !text.is_empty())
}

/// Returns the line end that a file uses.
pub(super) fn line_end(bytes: &[u8]) -> &'static str {
    let first = bytes.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
    if first.ends_with(b"\r\n") { "\r\n" } else { "\n" }
}

fn indented(text: &str, indentation: &str) -> String {
    text.replace('\n', &format!("\n{indentation}"))
}
