//! Output of a list: its format and its order.

use std::cmp::Reverse;

use clap::{Args, ValueEnum};
use muster_api::Received;
use serde_json::Value;

use super::{Column, Format, csv, headers, print, structured, table, with_headers};
use crate::input::{UsageError, duration, suggestion};

/// Options of a command that prints a list.
#[derive(Clone, Debug, Default, Args)]
pub struct ListOutput {
    /// Output format.
    #[arg(short = 'o', long = "output", value_name = "FORMAT", value_enum, default_value_t)]
    format: ListFormat,
    /// Columns to sort by, comma separated, with - for descending order. For example: status,-name.
    #[arg(long, value_name = "COLUMN", value_delimiter = ',', allow_hyphen_values = true)]
    pub(crate) sort: Vec<String>,
    /// Number of rows that remain after sorting.
    #[arg(skip)]
    pub(crate) limit: Option<usize>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ListFormat {
    /// Human-readable table. Its columns may change between releases.
    #[default]
    Table,
    /// JSON with the fields of the API.
    Json,
    /// YAML with the fields of the API.
    Yaml,
    /// One name per line, or one id for agents and commands.
    Name,
    /// CSV for spreadsheets. Values that look like formulas are prefixed with an apostrophe.
    Csv,
}

impl ListOutput {
    /// Returns the format for an output that is no list.
    pub(crate) fn format(&self) -> Format {
        match self.format {
            ListFormat::Table | ListFormat::Csv => Format::Table,
            ListFormat::Json => Format::Json,
            ListFormat::Yaml => Format::Yaml,
            ListFormat::Name => Format::Name,
        }
    }

    /// Returns whether the output is a table for people.
    pub(crate) fn is_table(&self) -> bool {
        self.format == ListFormat::Table
    }

    /// Returns whether the output depends on the cells of the table.
    pub(crate) fn uses_columns(&self) -> bool {
        self.format() == Format::Table || !self.sort.is_empty()
    }

    /// Sorts and prints a list. `name` returns the cell that identifies an object. JSON and YAML show what the node sent.
    ///
    /// # Errors
    /// Fails if `--sort` names an unknown column, or if standard output cannot be written.
    pub(crate) fn print<T>(
        &self,
        items: Vec<Received<T>>,
        columns: &[Column<T>],
        name: fn(&T) -> String,
    ) -> anyhow::Result<()> {
        Ok(print(&self.text(&Typed { items, columns, name })?)?)
    }

    /// Like [`ListOutput::print`], but a table has only the columns with these headers. CSV and `--sort` have all.
    ///
    /// # Errors
    /// Those of [`ListOutput::print`].
    pub(crate) fn print_columns<T>(
        &self,
        items: Vec<Received<T>>,
        (columns, shown): (&[Column<T>], &[&str]),
        name: fn(&T) -> String,
    ) -> anyhow::Result<()> {
        if !self.is_table() {
            return self.print(items, columns, name);
        }
        let list = Typed { items, columns, name };
        let shown: Vec<_> = columns.iter().filter(|(header, _)| shown.contains(header)).copied().collect();
        Ok(print(&table(self.order(&list)?.into_iter().map(|row| &list.items[row].value), &shown))?)
    }

    fn text(&self, list: &dyn List) -> anyhow::Result<String> {
        let (headers, order) = (list.headers(), self.order(list)?);
        let cells = |row: &usize| (0..headers.len()).map(|column| list.cell(*row, column)).collect();
        Ok(match self.format {
            ListFormat::Table => with_headers(&headers, order.iter().map(cells).collect()),
            ListFormat::Csv => csv::lines(&headers, order.iter().map(cells))?,
            ListFormat::Name => order.iter().map(|row| list.name(*row) + "\n").collect(),
            ListFormat::Json | ListFormat::Yaml => {
                structured(&order.iter().map(|row| list.json(*row)).collect::<Vec<_>>(), self.format())?
            }
        })
    }

    /// Returns the numbers of the rows in the order of `--sort`.
    fn order(&self, list: &dyn List) -> Result<Vec<usize>, UsageError> {
        let mut rows: Vec<usize> = (0..list.rows()).collect();
        let option = |text: &str| text.trim().to_lowercase().replace([' ', '_'], "-");
        let names: Vec<String> = list.headers().iter().map(|header| option(header.trim_end_matches(" %"))).collect();
        // Each sort is stable, so the last one decides first.
        for typed in self.sort.iter().rev() {
            let name = option(typed.strip_prefix('-').unwrap_or(typed));
            let position = names.iter().position(|known| *known == name);
            let column = position.ok_or_else(|| UsageError(suggestion::unknown("column", &name, &names)))?;
            if typed.starts_with('-') {
                rows.sort_by_cached_key(|row| Reverse(natural_key(&list.cell(*row, column))));
            } else {
                rows.sort_by_cached_key(|row| natural_key(&list.cell(*row, column)));
            }
        }
        rows.truncate(self.limit.unwrap_or(usize::MAX));
        Ok(rows)
    }
}

/// A list of any type, so that sorting and formatting are compiled once.
trait List {
    fn headers(&self) -> Vec<&'static str>;
    fn rows(&self) -> usize;
    fn cell(&self, row: usize, column: usize) -> String;
    fn name(&self, row: usize) -> String;
    fn json(&self, row: usize) -> &Value;
}

struct Typed<'a, T> {
    items: Vec<Received<T>>,
    columns: &'a [Column<T>],
    name: fn(&T) -> String,
}

impl<T> List for Typed<'_, T> {
    fn headers(&self) -> Vec<&'static str> {
        headers(self.columns)
    }

    fn rows(&self) -> usize {
        self.items.len()
    }

    fn cell(&self, row: usize, column: usize) -> String {
        (self.columns[column].1)(&self.items[row].value)
    }

    fn name(&self, row: usize) -> String {
        (self.name)(&self.items[row].value)
    }

    fn json(&self, row: usize) -> &Value {
        self.items[row].json()
    }
}

/// Returns a key that ignores case, and compares digits as numbers: `web-9` precedes `web-10`, and `4.9` precedes `4.10`.
/// Durations are compared by their length.
fn natural_key(text: &str) -> Vec<(u128, Vec<u8>)> {
    if let Ok(duration) = duration::parse_with_unit(text) {
        return vec![(duration.as_millis(), Vec::new())];
    }
    let runs = text.as_bytes().chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit());
    let key = |run: &[u8]| match String::from_utf8_lossy(run).parse::<u128>() {
        Ok(number) => (number, Vec::new()),
        Err(_) => (u128::MAX, run.to_ascii_lowercase()),
    };
    runs.map(key).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    type Row = (String, String);

    const COLUMNS: [Column<Row>; 2] = [("NAME", |row| row.0.clone()), ("LAST VERSION", |row| row.1.clone())];

    fn sorted(sort: &[&str]) -> Result<Vec<String>, String> {
        let rows = json!([["web-10", "v4.9.2"], ["Web-9", "v4.14.0"], ["db", "v4.9.2"]]);
        let list = Typed { items: serde_json::from_value(rows).unwrap(), columns: &COLUMNS, name: |row| row.0.clone() };
        let output = ListOutput { sort: sort.iter().map(|name| (*name).to_owned()).collect(), ..ListOutput::default() };
        let order = output.order(&list).map_err(|error| error.to_string())?;
        Ok(order.into_iter().map(|row| list.name(row)).collect())
    }

    #[test]
    fn numbers_in_names_are_sorted_by_value() {
        assert_eq!(sorted(&[]).unwrap(), ["web-10", "Web-9", "db"]);
        assert_eq!(sorted(&["NAME"]).unwrap(), ["db", "Web-9", "web-10"]);
        assert_eq!(sorted(&["-last_version", "name"]).unwrap(), ["Web-9", "db", "web-10"]);
    }

    #[test]
    fn durations_are_sorted_by_length() {
        assert!(["45s", "30m", "3h", "2d"].map(natural_key).is_sorted());
    }

    #[test]
    fn unknown_column_is_refused_with_the_known_ones() {
        let expected = "no such column: nmae (did you mean name?); known: name, last-version";
        assert_eq!(sorted(&["-nmae"]).unwrap_err(), expected);
    }
}
