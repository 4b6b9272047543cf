//! Output of commands: tables for people, JSON and YAML for programs.

mod csv;
mod layout;
mod list;
mod result;

use std::io;
use std::io::{IsTerminal, Write};

use clap::{Args, ValueEnum};
use serde::Serialize;
use serde_json::Value;

pub use layout::{aligned, fit_tables_to_terminal};
pub use list::ListOutput;
pub use result::ResultOutput;
pub(crate) use result::print_content;

/// Writes a whole file to standard output. Unlike text for people, it must not end early without an error.
///
/// # Errors
/// Fails if standard output cannot be written, also because its reader has ended.
pub fn stream(content: &[u8]) -> anyhow::Result<()> {
    let mut out = io::stdout().lock();
    let written = out.write_all(content).and_then(|()| out.flush());
    written.map_err(|error| anyhow::anyhow!("cannot write to standard output: {error}"))
}

/// Format of the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable table. Its columns may change between releases.
    #[default]
    Table,
    /// JSON with the fields of the API.
    Json,
    /// YAML with the fields of the API.
    Yaml,
    /// One name per line, or one id for agents and commands.
    Name,
}

/// Option for the format of the output.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct OutputArgs {
    /// Output format.
    #[arg(short = 'o', long = "output", value_name = "FORMAT", value_enum, default_value_t)]
    pub format: Format,
}

/// Column of a table: its header, and the function that returns the [`cell`] of an item.
pub(crate) type Column<T> = (&'static str, fn(&T) -> String);

/// Returns a value as JSON or YAML.
///
/// # Errors
/// Fails if the value cannot be serialized.
pub fn structured(value: &impl Serialize, format: Format) -> anyhow::Result<String> {
    if format == Format::Yaml {
        let yaml = serde_saphyr::to_string(value)?;
        // YAML has escapes only in double quotes. JSON has all texts in them, and is YAML too.
        if escaped(&yaml) == yaml {
            return Ok(yaml);
        }
    }
    Ok(serde_json::to_string_pretty(value)? + "\n")
}

/// Returns a table with a header.
pub(crate) fn table<'a, T: 'a>(items: impl IntoIterator<Item = &'a T>, columns: &[Column<T>]) -> String {
    let row = |item: &T| columns.iter().map(|(_, cell)| cell(item)).collect();
    with_headers(&headers(columns), items.into_iter().map(row).collect())
}

fn headers<T>(columns: &[Column<T>]) -> Vec<&'static str> {
    columns.iter().map(|(header, _)| *header).collect()
}

fn with_headers(headers: &[&str], mut rows: Vec<Vec<String>>) -> String {
    rows.insert(0, headers.iter().map(|header| (*header).to_owned()).collect());
    aligned(&rows)
}

/// Returns a value as one line of text. Control characters are replaced: agents report some of the texts, and these could
/// control the terminal.
pub fn cell<T: Serialize + ?Sized>(value: &T) -> String {
    json_cell(&serde_json::to_value(value).unwrap_or_default())
}

fn json_cell(value: &Value) -> String {
    let text = match value {
        Value::Null => String::new(),
        Value::String(text) => text.replace(is_control, "\u{fffd}"),
        Value::Array(items) => items.iter().map(json_cell).collect::<Vec<_>>().join(","),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
    };
    if text.is_empty() { "-".to_owned() } else { text }
}

/// Returns whether a character can control a terminal, change the order of the text around it, or hide in a name.
fn is_control(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
        )
}

/// Returns a text in which control characters have the form `\u001b`. Tabs and the ends of lines stay.
///
/// JSON keeps its values: it has such characters only in strings, where this form means the same.
pub fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (at, character) in text.char_indices() {
        let is_layout = matches!(character, '\t' | '\n') || text[at..].starts_with("\r\n");
        if is_control(character) && !is_layout {
            escaped += &format!("\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Returns a number of agents, for example `1 agent` or `12 agents`.
pub fn agents(count: usize) -> String {
    format!("{count} agent{}", if count == 1 { "" } else { "s" })
}

/// Writes a text to standard output, [`escaped`]. A reader that closes the pipe early, such as `head`, is no error.
///
/// # Errors
/// Fails if standard output cannot be written.
pub fn print(text: &str) -> io::Result<()> {
    allow_closed_pipe(write(text))
}

/// Writes a text to standard error, [`escaped`]. A closed pipe, as with `2>&1 | head`, must not interrupt a change.
pub fn print_message(text: &str) {
    _ = io::stderr().write_all(escaped(text).as_bytes());
}

/// Writes the content of a file to standard output. A pipe or file gets each byte, and a terminal an [`escaped`] text.
///
/// # Errors
/// Fails if standard output cannot be written.
fn print_file(content: &[u8]) -> io::Result<()> {
    if io::stdout().is_terminal() {
        print(&String::from_utf8_lossy(content))
    } else {
        allow_closed_pipe(write_bytes(content))
    }
}

/// Writes a part of an endless output, [`escaped`]. The caller ends when the reader has closed the pipe.
///
/// # Errors
/// Fails if standard output cannot be written, also if its reader has closed the pipe.
pub(crate) fn write(text: &str) -> io::Result<()> {
    write_bytes(escaped(text).as_bytes())
}

fn write_bytes(bytes: &[u8]) -> io::Result<()> {
    let mut output = io::stdout().lock();
    output.write_all(bytes)?;
    output.flush()
}

fn allow_closed_pipe(written: io::Result<()>) -> io::Result<()> {
    match written {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_table_has_aligned_columns_and_no_control_characters() {
        type Row = (&'static str, &'static str, Option<&'static str>, Vec<&'static str>);
        let agents: [Row; 2] =
            [("001", "web-01", Some("Debian"), vec!["web", "db"]), ("1002", "\u{1b}[2J", None, vec![])];
        let columns: [Column<Row>; 4] = [
            ("ID", |row| cell(row.0)),
            ("NAME", |row| cell(row.1)),
            ("SYSTEM", |row| cell(&row.2)),
            ("GROUPS", |row| cell(&row.3)),
        ];
        let expected = "ID    NAME    SYSTEM  GROUPS\n001   web-01  Debian  web,db\n1002  \u{fffd}[2J    -       -\n";
        assert_eq!(table(&agents, &columns), expected);
    }

    #[test]
    fn only_tabs_and_ends_of_lines_stay_unescaped() {
        assert_eq!(escaped("a\tü\r\nb\n"), "a\tü\r\nb\n");
        assert_eq!(escaped("\r\u{1b}\u{7f}\u{9b}\u{202e}\u{2066}"), r"\u000d\u001b\u007f\u009b\u202e\u2066");
    }

    #[test]
    fn json_and_yaml_have_the_fields_of_the_api() {
        let value = json!([{ "id": "001", "count": 2 }]);
        let text = structured(&value, Format::Json).unwrap();
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), value);
        let text = structured(&value, Format::Yaml).unwrap();
        assert!(text.contains("count: 2") && (text.contains("id: \"001\"") || text.contains("id: '001'")), "{text}");
    }
}
