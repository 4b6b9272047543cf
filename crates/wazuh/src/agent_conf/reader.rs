//! The agents' parser. Its language is neither a part of XML nor does it contain XML: see `docs/reference/agent-conf.md`.

use crate::agent_conf::cursor::{Cursor, SkippedMarkup, is_space};
use crate::agent_conf::element::Element;
use crate::agent_conf::invisible::{is_utf_16, unicode_space_in_tag};
use crate::agent_conf::limits::{MAX_ATTRIBUTES, MAX_ELEMENTS, MAX_LEVELS, MAX_SIZE, MAX_TEXT};
use crate::agent_conf::quoted::short;
use crate::agent_conf::read_error::{Cause, ReadError};

/// Name of elements and attributes that agents do not see, in any case.
const INVISIBLE: &str = "var";

/// Result of parsing a file.
pub(crate) struct Document {
    pub(crate) roots: Vec<Element>,
    pub(crate) skipped: Vec<SkippedMarkup>,
}

/// Element that is not closed yet.
struct Open {
    name: Vec<u8>,
    element: Element,
    /// Text since the start tag or the last child.
    text: Vec<u8>,
}

struct Reader<'a> {
    bytes: &'a [u8],
    input: Cursor<'a>,
    open: Vec<Open>,
    roots: Vec<Element>,
    elements: usize,
    /// First tag with a space that is not ASCII. It causes errors in other places, whose messages would not help.
    unicode_space: Option<ReadError>,
}

/// Parses a file as agents do. The time is linear in its size.
///
/// # Errors
/// If agents refuse the file, or if it is above a limit of muster.
pub(crate) fn read(bytes: &[u8]) -> Result<Document, ReadError> {
    let mut reader = Reader {
        bytes,
        input: Cursor::new(bytes),
        open: Vec::new(),
        roots: Vec::new(),
        elements: 0,
        unicode_space: None,
    };
    if bytes.len() > MAX_SIZE {
        return reader.error(Cause::FileTooLarge);
    }
    if let Err(error) = reader.read() {
        let encoding = is_utf_16(bytes).then_some(ReadError { line: 1, cause: Cause::Utf16 });
        return Err(encoding.or(reader.unicode_space).unwrap_or(error));
    }
    Ok(Document { roots: reader.roots, skipped: reader.input.skipped })
}

/// Returns the outermost elements of a file. The daemons of a manager read `ossec.conf` with the same parser.
///
/// # Errors
/// If this parser refuses the file, or if it is above a limit of muster.
pub fn read_elements(bytes: &[u8]) -> Result<Vec<Element>, ReadError> {
    read(bytes).map(|document| document.roots)
}

impl Reader<'_> {
    fn read(&mut self) -> Result<(), ReadError> {
        // Whether an odd number of backslashes is in front of the next byte.
        let mut escaped = false;
        while let Some(byte) = self.input.next()? {
            if byte == b'<' && !escaped {
                let (line, start) = (self.input.line, self.input.position());
                let read = self.tag();
                self.note_unicode_space(line, start);
                read?;
                continue;
            }
            escaped = byte == b'\\' && !escaped;
            let Some(open) = self.open.last_mut() else { continue };
            open.text.push(byte);
            if open.text.len() > MAX_TEXT {
                let cause = open.escaped_end_tag().unwrap_or_else(|| Cause::TextTooLong(short(&open.element.name)));
                return Err(ReadError { line: open.element.line, cause });
            }
        }
        let Some(open) = self.open.last() else { return Ok(()) };
        let cause = open.escaped_end_tag().unwrap_or_else(|| Cause::Unclosed(short(&open.element.name)));
        Err(ReadError { line: open.element.line, cause })
    }

    /// Checks the tag that begins at `start`, as far as it was read.
    fn note_unicode_space(&mut self, line: usize, start: usize) {
        if self.unicode_space.is_none() {
            // The parser can stop at the first byte of the space, which has up to three.
            let end = self.bytes.len().min(self.input.position() + 2);
            self.unicode_space = unicode_space_in_tag(&self.bytes[start..end])
                .map(|(space, lines)| ReadError { line: line + lines, cause: Cause::UnicodeSpace(space) });
        }
    }

    fn error<T>(&self, cause: Cause) -> Result<T, ReadError> {
        Err(ReadError { line: self.input.line, cause })
    }

    /// Reads a tag. The `<` is read already.
    fn tag(&mut self) -> Result<(), ReadError> {
        let (line, start) = (self.input.line, self.input.position() - 1);
        let mut name = Vec::new();
        let end = loop {
            match self.input.next()? {
                None => return Err(ReadError { line, cause: Cause::UnclosedTag }),
                Some(b'/') if name.is_empty() => return self.end_tag(line),
                Some(byte) if is_space(byte) && name.is_empty() => return self.error(Cause::SpaceAfterLessThan),
                Some(byte) if is_space(byte) || byte == b'>' => break byte,
                Some(byte) => name.push(byte),
            }
        };
        let mut closed = name.last() == Some(&b'/');
        if closed {
            name.pop();
        }
        if name.len() > MAX_TEXT {
            return Err(ReadError { line, cause: Cause::NameTooLong });
        }
        let text = decode(&name);
        let span = start..start; // `add` sets the end
        let mut element =
            Element { name: text, span, line, attributes: Vec::new(), children: Vec::new(), text: String::new() };
        if !closed && end != b'>' {
            closed = self.attributes(&mut element).map_err(|error| match name.first() {
                Some(b'?') => ReadError { line, cause: Cause::Declaration(short(&element.name)) },
                _ => error,
            })?;
        }
        self.elements += 1;
        if self.elements > MAX_ELEMENTS {
            return self.error(Cause::TooManyElements);
        }
        if self.open.len() == MAX_LEVELS {
            return Err(ReadError { line, cause: Cause::TooManyLevels(short(&element.name)) });
        }
        if let Some(parent) = self.open.last_mut() {
            parent.text.clear();
        }
        if closed {
            self.add(element);
        } else {
            self.open.push(Open { name, element, text: Vec::new() });
        }
        Ok(())
    }

    /// Reads the attributes of a start tag and its end. Returns whether the element is closed.
    fn attributes(&mut self, element: &mut Element) -> Result<bool, ReadError> {
        let mut names = Vec::<Vec<u8>>::new();
        let mut visible = true;
        loop {
            // A space after the last allowed attribute counts as one more.
            if names.len() == MAX_ATTRIBUTES {
                return self.error(Cause::TooManyAttributes(short(&element.name)));
            }
            let first = self.input.after_spaces();
            if let Some(closed) = self.end_of_tag(first)? {
                return Ok(closed);
            }
            let line = self.input.line;
            let name = self.attribute_name(first).map_err(|cause| ReadError { line, cause })?;
            let text = decode(&name);
            let value = self.attribute_value(&text).map_err(|cause| ReadError { line, cause })?;
            if names.contains(&name) {
                return self.error(Cause::AttributeTwice(short(&text)));
            }
            visible &= !text.eq_ignore_ascii_case(INVISIBLE);
            if visible {
                element.attributes.push((text.clone(), decode(&value)));
            }
            names.push(name);
            match self.input.raw() {
                Some(byte) if is_space(byte) => {}
                next => match self.end_of_tag(next)? {
                    Some(closed) => return Ok(closed),
                    None => return self.error(Cause::NoSpaceAfterAttribute(short(&text))),
                },
            }
        }
    }

    /// Returns whether this byte ends the tag, and if so, whether the element is closed.
    fn end_of_tag(&mut self, byte: Option<u8>) -> Result<Option<bool>, ReadError> {
        match byte {
            None => self.error(Cause::UnclosedTag),
            Some(b'>') => Ok(Some(false)),
            Some(b'/') => {
                self.input.skip(b'>');
                Ok(Some(true))
            }
            Some(_) => Ok(None),
        }
    }

    /// Reads the name of an attribute and the `=`.
    fn attribute_name(&mut self, first: Option<u8>) -> Result<Vec<u8>, Cause> {
        let mut name = Vec::new();
        let mut next = first;
        loop {
            match next {
                Some(b'=') if name.len() > MAX_TEXT => return Err(Cause::NameTooLong),
                Some(b'=') => return Ok(name),
                Some(byte) if !is_space(byte) => name.push(byte),
                end => {
                    // The name of an attribute without value continues up to the next space. Show only its own part.
                    let own = name.split(|byte| matches!(byte, b'>' | b'/')).next().unwrap_or_default();
                    let equals = end.is_some() && own == name && self.input.after_spaces() == Some(b'=');
                    let cause = if equals { Cause::SpaceBeforeEquals } else { Cause::AttributeWithoutValue };
                    return Err(cause(short(&decode(own))));
                }
            }
            next = self.input.raw();
        }
    }

    fn attribute_value(&mut self, name: &str) -> Result<Vec<u8>, Cause> {
        let quote = match self.input.after_spaces() {
            Some(quote @ (b'"' | b'\'')) => quote,
            _ => return Err(Cause::AttributeWithoutQuotes(short(name))),
        };
        let mut value = Vec::new();
        loop {
            match self.input.raw() {
                None => return Err(Cause::UnclosedTag),
                Some(b'>') => return Err(Cause::GreaterThanInAttribute(short(name))),
                Some(byte) if byte == quote => break,
                Some(byte) => value.push(byte),
            }
        }
        if value.len() > MAX_TEXT { Err(Cause::ValueTooLong(short(name))) } else { Ok(value) }
    }

    /// Reads the rest of an end tag and closes its element.
    fn end_tag(&mut self, line: usize) -> Result<(), ReadError> {
        let mut name = Vec::new();
        loop {
            match self.input.next()? {
                None => return Err(ReadError { line, cause: Cause::UnclosedTag }),
                Some(b'>') => break,
                Some(byte) => name.push(byte),
            }
        }
        let Some(mut open) = self.open.pop() else {
            return Err(ReadError { line, cause: Cause::UnexpectedEndTag(short(&decode(&name))) });
        };
        if open.name != name {
            if let Some(cause) = open.escaped_end_tag() {
                return Err(ReadError { line: open.element.line, cause });
            }
            let (found, open, open_line) = (short(&decode(&name)), short(&open.element.name), open.element.line);
            return Err(ReadError { line, cause: Cause::WrongEndTag { found, open, open_line } });
        }
        open.element.text = decode(&open.text);
        self.add(open.element);
        Ok(())
    }

    /// Adds a closed element to its parent, or to the roots.
    fn add(&mut self, mut element: Element) {
        element.span.end = self.input.position();
        if !element.name.eq_ignore_ascii_case(INVISIBLE) {
            self.open.last_mut().map_or(&mut self.roots, |parent| &mut parent.element.children).push(element);
        }
    }
}

impl Open {
    /// Returns the cause if the text contains the end tag of this element after a backslash.
    fn escaped_end_tag(&self) -> Option<Cause> {
        let tag = [b"\\</".as_slice(), &self.name, b">"].concat();
        let escaped = self.text.windows(tag.len()).any(|part| part == tag);
        escaped.then(|| Cause::EscapedEndTag(short(&self.element.name)))
    }
}

/// Decodes a text. For agents it ends at the first NUL byte.
fn decode(bytes: &[u8]) -> String {
    let bytes = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
    match std::str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    }
}
