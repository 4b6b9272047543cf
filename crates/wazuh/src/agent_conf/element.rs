//! An element of an `agent.conf`, as agents see it.

use std::ops::Range;

/// An element. Texts are decoded as UTF-8, or as Latin-1 if they are not valid UTF-8.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Element {
    /// Name in the tags.
    pub name: String,
    /// Position in the file in bytes, including the tags.
    pub span: Range<usize>,
    /// Line of the start tag. The first line is 1.
    pub line: usize,
    /// Names and values, in the order of the file.
    pub attributes: Vec<(String, String)>,
    /// Elements in this one.
    pub children: Vec<Element>,
    /// Text after the last child, or the whole text of an element without children. Spaces are kept.
    pub text: String,
}

impl Element {
    /// Returns the value of an attribute.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
    }

    /// Returns the last child of this name. Agents use the last one of most options.
    pub fn last(&self, name: &str) -> Option<&Element> {
        self.children.iter().rfind(|child| child.name == name)
    }

    /// Returns whether there is a child of this name.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.last(name).is_some()
    }
}
