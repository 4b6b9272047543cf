//! Reads and writes TOML. Each value keeps its line, for errors.

use std::fmt::Display;
use std::str::FromStr;

use muster_api::config::{ConfigFinding, Location, text_form};
use muster_api::timeframe_with_unit;
use muster_control::Millis;
use toml::de::{DeTable, DeValue};

use super::findings::{Place, hint};

/// Largest TOML file, in bytes.
const BYTES_LIMIT: usize = 4 << 20;

/// A value in a file.
pub(super) enum Value {
    Text(String),
    Number(i64),
    Flag(bool),
    /// Items with their lines.
    List(Vec<(usize, Value)>),
    Table(Vec<Entry>),
    /// A value of a type that the format does not use.
    Other,
}

/// A key with its value.
pub(super) struct Entry {
    key: String,
    line: usize,
    value: Value,
}

/// A whole file, or the table of one object.
pub(super) struct Table {
    pub(super) place: Place,
    entries: Vec<Entry>,
}

impl Table {
    /// Parses a file.
    ///
    /// # Errors
    /// If it is too large, or not TOML.
    pub(super) fn parse(location: &Location, bytes: &[u8]) -> Result<Self, ConfigFinding> {
        let place = Place::of(location);
        if bytes.len() > BYTES_LIMIT {
            return Err(place.finding(format_args!("the file is larger than {} MiB", BYTES_LIMIT >> 20)));
        }
        let bytes = text_form::normal(location, bytes);
        let lines = Lines(memchr::memchr_iter(b'\n', &bytes).collect());
        let text = std::str::from_utf8(&bytes)
            .map_err(|error| place.at(lines.of(error.valid_up_to())).finding("not UTF-8: save the file in UTF-8"))?;
        let table = DeTable::parse(text).map_err(|error| {
            let place = Place { line: error.span().map(|span| lines.of(span.start)), ..place.clone() };
            let line = place.line.and_then(|line| text.lines().nth(line - 1)).unwrap_or_default();
            let is_pasted =
                line.contains(|sign: char| !sign.is_ascii() && (sign.is_whitespace() || "“”‘’".contains(sign)));
            let advice = if is_pasted { "; the line contains a non-ASCII space or quote: retype it" } else { "" };
            place.finding(format_args!("not valid TOML: {}{advice}", error.message()))
        })?;
        Ok(Self { place, entries: lines.entries(table.get_ref()) })
    }

    /// Returns the tables of a file with their names.
    pub(super) fn into_tables(self) -> impl Iterator<Item = Result<(String, Self), ConfigFinding>> {
        let Self { place, entries } = self;
        entries.into_iter().map(move |Entry { key, line, value }| match value {
            Value::Table(entries) => Ok((key, Self { place: place.at(line), entries })),
            _ => {
                Err(place.at(line).finding(format_args!("{key} is not a table: each object begins with a line [NAME]")))
            }
        })
    }

    /// Checks that the table has no other keys.
    ///
    /// # Errors
    /// For the first unknown key.
    pub(super) fn check_keys(&self, known: &[&str]) -> Result<(), ConfigFinding> {
        let Some(Entry { key, line, value }) = self.entries.iter().find(|entry| !known.contains(&entry.key.as_str()))
        else {
            return Ok(());
        };
        let advice = match value {
            Value::Table(_) => " (a name with a dot needs quotes, as in [\"web.eu\"])".to_owned(),
            _ => hint(key, known.iter().copied()),
        };
        Err(self.place.at(*line).finding(format_args!("unknown key {key}{advice}; known: {}", known.join(", "))))
    }

    /// Returns the place of a key, or of the table if it lacks the key.
    pub(super) fn place_of(&self, key: &str) -> Place {
        self.entry(key).map_or_else(|| self.place.clone(), |entry| self.place.at(entry.line))
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.entry(key).is_some()
    }

    /// Returns the value of a key.
    ///
    /// # Errors
    /// Those of `parse`, with the line.
    pub(super) fn get<T>(
        &self,
        key: &str,
        parse: impl FnOnce(&Value) -> Result<T, String>,
    ) -> Result<Option<T>, ConfigFinding> {
        let value = self.entry(key).map(|entry| parse(&entry.value)).transpose();
        value.map_err(|error| self.place_of(key).finding(format_args!("{key}: {error}")))
    }

    /// Returns the items of a list of texts, each of them parsed with its place.
    ///
    /// # Errors
    /// If the value is no such list, and those of `parse`.
    pub(super) fn list<T>(
        &self,
        key: &str,
        mut parse: impl FnMut(&str, &Place) -> Result<T, String>,
    ) -> Result<Option<Vec<T>>, ConfigFinding> {
        let items = match self.entry(key).map(|entry| &entry.value) {
            None => return Ok(None),
            Some(Value::List(items)) => items,
            Some(_) => return Err(self.place_of(key).finding(format_args!("{key}: expected a list, as in [\"a\"]"))),
        };
        let parsed = items.iter().map(|(line, item)| {
            let place = self.place.at(*line);
            let parsed = item.text().and_then(|text| parse(&text, &place));
            parsed.map_err(|error| place.finding(format_args!("{key}: {error}")))
        });
        parsed.collect::<Result<_, _>>().map(Some)
    }

    /// Returns the error for a required key.
    pub(super) fn lacks(&self, key: &str) -> ConfigFinding {
        self.place.finding(format_args!("the key {key} is missing"))
    }

    /// Parses the name of this table.
    ///
    /// # Errors
    /// If it is invalid.
    pub(super) fn name<T: FromStr<Err: Display>>(&self, name: &str) -> Result<T, ConfigFinding> {
        name.parse::<T>().map_err(|error| self.place.finding(format_args!("{name}: {error}")))
    }

    fn entry(&self, key: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.key == key)
    }
}

impl Value {
    pub(super) fn text(&self) -> Result<String, String> {
        if let Self::Text(text) = self { Ok(text.clone()) } else { Err("expected a quoted string".to_owned()) }
    }

    pub(super) fn flag(&self) -> Result<bool, String> {
        if let Self::Flag(flag) = self { Ok(*flag) } else { Err("expected true or false, without quotes".to_owned()) }
    }

    pub(super) fn number(&self) -> Result<u32, String> {
        let number = if let Self::Number(number) = self { u32::try_from(*number).ok() } else { None };
        number.ok_or_else(|| format!("expected a whole number from 0 to {}, without quotes", u32::MAX))
    }

    pub(super) fn duration(&self) -> Result<Millis, String> {
        let secs = self.text().ok().and_then(|text| timeframe_with_unit(text.trim()));
        secs.map(Millis::from_secs)
            .ok_or_else(|| "expected a duration with a unit, such as \"90s\" or \"30d\"".to_owned())
    }
}

/// Positions of the line feeds in a file.
struct Lines(Vec<usize>);

impl Lines {
    fn of(&self, position: usize) -> usize {
        // The end of the file belongs to its last line.
        (self.0.partition_point(|end| *end < position) + 1).min(self.0.len().max(1))
    }

    fn entries(&self, table: &DeTable<'_>) -> Vec<Entry> {
        let entries = table.iter().map(|(key, value)| Entry {
            key: key.get_ref().to_string(),
            line: self.of(key.span().start),
            value: self.value(value.get_ref()),
        });
        let mut entries: Vec<Entry> = entries.collect();
        entries.sort_by_key(|entry| entry.line);
        entries
    }

    /// The parser limits the depth of this recursion.
    fn value(&self, value: &DeValue<'_>) -> Value {
        match value {
            DeValue::String(text) => Value::Text(text.to_string()),
            DeValue::Integer(number) => {
                i64::from_str_radix(number.as_str(), number.radix()).map_or(Value::Other, Value::Number)
            }
            DeValue::Boolean(flag) => Value::Flag(*flag),
            DeValue::Array(items) => {
                Value::List(items.iter().map(|item| (self.of(item.span().start), self.value(item.get_ref()))).collect())
            }
            DeValue::Table(table) => Value::Table(self.entries(table)),
            DeValue::Float(_) | DeValue::Datetime(_) => Value::Other,
        }
    }
}

/// The text of one table.
pub(super) struct TableText(String);

impl TableText {
    pub(super) fn new(name: &str) -> Self {
        let is_bare = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        Self(if is_bare { format!("[{name}]\n") } else { format!("[{}]\n", toml::Value::from(name)) })
    }

    pub(super) fn value(&mut self, key: &str, value: impl Into<toml::Value>) {
        self.0 += &format!("{key} = {}\n", value.into());
    }

    /// Adds a list. Several items get a line each, so that a diff shows single ones.
    pub(super) fn list(&mut self, key: &str, items: impl IntoIterator<Item = impl Display>) {
        let items: Vec<String> =
            items.into_iter().map(|item| toml::Value::from(item.to_string()).to_string()).collect();
        self.0 += &match &items[..] {
            [] | [_] => format!("{key} = [{}]\n", items.concat()),
            _ => format!("{key} = [\n    {},\n]\n", items.join(",\n    ")),
        };
    }

    pub(super) fn finish(self) -> String {
        self.0
    }
}
