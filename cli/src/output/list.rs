//! Output of a list: its format and its order.

use std::cmp::Reverse;

use clap::{Args, ValueEnum};
use muster_api::Received;

use super::{Column, Format, csv, print, structured, table};
use crate::input::{UsageError, duration, suggestion};

/// Options of a command that prints a list.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ListOutput {
    /// Format of the output.
    #[arg(short = 'o', long = "output", value_name = "FORMAT", value_enum, default_value_t)]
    format: ListFormat,
    /// Columns by which the list is sorted, comma separated, with - for descending order. For example: status,-name.
    #[arg(long, value_name = "COLUMN", value_delimiter = ',', allow_hyphen_values = true)]
    sort: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ListFormat {
    /// Table for people. Its columns can change.
    #[default]
    Table,
    /// JSON with the fields of the API.
    Json,
    /// YAML with the fields of the API.
    Yaml,
    /// One name per line, for agents and commands the id.
    Name,
    /// The columns of the table, for a spreadsheet. A text that it would calculate gets an apostrophe.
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

    /// Sorts and prints a list. `name` returns the cell that identifies an object. JSON and YAML show what the node sent.
    ///
    /// # Errors
    /// Fails if `--sort` names an unknown column, or if standard output cannot be written.
    pub(crate) fn print<T>(
        &self,
        mut items: Vec<Received<T>>,
        columns: &[Column<T>],
        name: fn(&T) -> String,
    ) -> anyhow::Result<()> {
        self.sort(&mut items, columns)?;
        let values = items.iter().map(|item| &item.value);
        let text = match self.format {
            ListFormat::Table => table(values, columns),
            ListFormat::Csv => csv::lines(values, columns)?,
            ListFormat::Name => values.map(|item| name(item) + "\n").collect(),
            ListFormat::Json | ListFormat::Yaml => structured(&items, self.format())?,
        };
        Ok(print(&text)?)
    }

    fn sort<T>(&self, items: &mut [Received<T>], columns: &[Column<T>]) -> Result<(), UsageError> {
        let option = |text: &str| text.trim().to_lowercase().replace([' ', '_'], "-");
        let names: Vec<String> = columns.iter().map(|(header, _)| option(header.trim_end_matches(" %"))).collect();
        // Each sort is stable, so the last one decides first.
        for typed in self.sort.iter().rev() {
            let name = option(typed.strip_prefix('-').unwrap_or(typed));
            let position = names.iter().position(|known| *known == name);
            let (_, cell) =
                columns[position.ok_or_else(|| UsageError(suggestion::unknown("column", &name, &names)))?];
            if typed.starts_with('-') {
                items.sort_by_cached_key(|item| Reverse(natural_key(&cell(&item.value))));
            } else {
                items.sort_by_cached_key(|item| natural_key(&cell(&item.value)));
            }
        }
        Ok(())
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
        let mut rows: Vec<Received<Row>> = serde_json::from_value(rows).unwrap();
        let output = ListOutput { sort: sort.iter().map(|name| (*name).to_owned()).collect(), ..ListOutput::default() };
        output.sort(&mut rows, &COLUMNS).map_err(|error| error.to_string())?;
        Ok(rows.into_iter().map(|row| row.value.0).collect())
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
