//! Conversion of well-formed XML to the language of the agents' parser.
//!
//! A Wazuh manager puts the body of an upload into one more element. So there can be several roots, text beside them, and
//! neither an XML declaration nor a document type.

use std::collections::HashSet;

use crate::agent_conf::quoted::short;
use crate::agent_conf::read_error::{Cause, ReadError};

/// Why a text cannot be converted.
enum Failure {
    NotXml,
    Refused(ReadError),
}

/// Returns the text for agents, or `None` if this is not well-formed XML. Lines stay where they are.
///
/// # Errors
/// If agents cannot read the value of an attribute in any form.
pub(crate) fn to_agent_text(xml: &str) -> Result<Option<String>, ReadError> {
    let mut converter = Converter { input: xml, rest: xml, output: String::with_capacity(xml.len()), open: Vec::new() };
    match converter.convert() {
        Ok(()) => Ok(Some(converter.output)),
        Err(Failure::NotXml) => Ok(None),
        Err(Failure::Refused(error)) => Err(error),
    }
}

struct Converter<'a> {
    input: &'a str,
    rest: &'a str,
    output: String,
    /// Names of the open elements.
    open: Vec<&'a str>,
}

impl<'a> Converter<'a> {
    fn convert(&mut self) -> Result<(), Failure> {
        loop {
            self.copy(self.rest.find(['<', '&', '\\']).unwrap_or(self.rest.len()));
            if self.rest.starts_with("<!--") {
                let length = self.rest[4..].find("--").ok_or(Failure::NotXml)?;
                self.copy(4 + length);
                self.expect("-->")?;
            } else if self.rest.starts_with("<![CDATA[") {
                self.copy(self.rest.find("]]>").ok_or(Failure::NotXml)? + 3);
            } else if self.rest.starts_with("</") {
                self.end_tag()?;
            } else if self.rest.starts_with('<') {
                self.start_tag()?;
            } else if self.rest.starts_with('&') {
                let character = self.reference()?;
                self.output.push_str(&character);
            } else if self.rest.is_empty() {
                return if self.open.is_empty() { Ok(()) } else { Err(Failure::NotXml) };
            } else {
                self.backslash();
            }
        }
    }

    /// Copies the next bytes.
    fn copy(&mut self, length: usize) {
        let (text, rest) = self.rest.split_at(length);
        self.output.push_str(text);
        self.rest = rest;
    }

    /// Copies a backslash with the `<` or `>` after it, which it makes a text.
    fn backslash(&mut self) {
        self.copy(if self.rest[1..].starts_with(['<', '>']) { 2 } else { 1 });
    }

    fn expect(&mut self, text: &str) -> Result<(), Failure> {
        self.rest = self.rest.strip_prefix(text).ok_or(Failure::NotXml)?;
        self.output.push_str(text);
        Ok(())
    }

    /// Moves behind the next spaces and returns them.
    fn spaces(&mut self) -> &'a str {
        let after = self.rest.trim_start_matches([' ', '\t', '\r', '\n']);
        let spaces = &self.rest[..self.rest.len() - after.len()];
        self.rest = after;
        spaces
    }

    /// Copies a name and returns it.
    fn name(&mut self) -> Result<&'a str, Failure> {
        let is_first = |character: char| character.is_alphabetic() || matches!(character, '_' | ':');
        let is_next = |character: char| character.is_alphanumeric() || matches!(character, '_' | ':' | '-' | '.');
        let length = self.rest.find(|character| !is_next(character)).unwrap_or(self.rest.len());
        let name = &self.rest[..length];
        self.copy(length);
        if name.starts_with(is_first) { Ok(name) } else { Err(Failure::NotXml) }
    }

    fn end_tag(&mut self) -> Result<(), Failure> {
        self.expect("</")?;
        let name = self.name()?;
        let spaces = self.spaces();
        self.expect(">")?;
        self.output.push_str(spaces);
        if self.open.pop() == Some(name) { Ok(()) } else { Err(Failure::NotXml) }
    }

    fn start_tag(&mut self) -> Result<(), Failure> {
        self.expect("<")?;
        let name = self.name()?;
        let mut attributes = HashSet::new();
        loop {
            let spaces = self.spaces();
            self.output.push_str(spaces);
            if self.rest.starts_with("/>") {
                return self.expect("/>");
            }
            if self.rest.starts_with('>') {
                self.open.push(name);
                return self.expect(">");
            }
            if spaces.is_empty() || !attributes.insert(self.attribute()?) {
                return Err(Failure::NotXml);
            }
        }
    }

    /// Converts an attribute and returns its name.
    fn attribute(&mut self) -> Result<&'a str, Failure> {
        let name = self.name()?;
        let spaces = self.spaces();
        self.expect("=")?;
        self.output.push_str(spaces);
        let spaces = self.spaces();
        self.output.push_str(spaces);
        let quote = self.rest.chars().next().filter(|quote| matches!(quote, '"' | '\'')).ok_or(Failure::NotXml)?;
        self.rest = &self.rest[1..];
        let start = self.output.len();
        loop {
            self.copy(self.rest.find(['<', '&', '\\', quote]).ok_or(Failure::NotXml)?);
            if self.rest.starts_with('&') {
                let character = self.reference()?;
                self.output.push_str(&character);
            } else if self.rest.starts_with('\\') {
                self.backslash();
            } else if self.rest.starts_with('<') {
                return Err(Failure::NotXml);
            } else {
                break;
            }
        }
        self.rest = &self.rest[1..];
        let value = &self.output[start..];
        let other = if quote == '"' { '\'' } else { '"' };
        let quote = match (value.contains(quote), value.contains(other)) {
            (false, _) => quote,
            (true, false) => other,
            (true, true) => {
                let line = 1 + self.input[..self.input.len() - self.rest.len()].matches('\n').count();
                let cause = Cause::BothQuotesInAttribute(short(name));
                return Err(Failure::Refused(ReadError { line, cause }));
            }
        };
        self.output.insert(start, quote);
        self.output.push(quote);
        Ok(name)
    }

    /// Moves behind a reference and returns its text for agents.
    fn reference(&mut self) -> Result<String, Failure> {
        // The longest reference is `&#x10FFFF;`. Zeros in front are allowed, but nobody writes many.
        let end = self.rest.bytes().take(16).position(|byte| byte == b';').ok_or(Failure::NotXml)?;
        let name = &self.rest[1..end];
        self.rest = &self.rest[end + 1..];
        let number = match name.strip_prefix("#x") {
            Some(digits) => u32::from_str_radix(digits, 16).ok(),
            None => name.strip_prefix('#').and_then(|digits| digits.parse().ok()),
        };
        Ok(match (name, number.and_then(char::from_u32)) {
            ("lt", _) | (_, Some('<')) => "&lt;".to_owned(),
            ("gt", _) | (_, Some('>')) => "&gt;".to_owned(),
            ("amp", _) => "&".to_owned(),
            ("quot", _) => "\"".to_owned(),
            ("apos", _) => "'".to_owned(),
            (_, Some(character)) if !character.is_control() || matches!(character, '\t' | '\n' | '\r') => {
                character.into()
            }
            _ => return Err(Failure::NotXml),
        })
    }
}
