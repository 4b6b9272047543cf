//! Lists as CSV (RFC 4180) that is safe to open in a spreadsheet. `console/src/lib/csv.ts` has the same rules.

use ::csv::{Terminator, WriterBuilder};

/// Characters with which a formula begins, also in their full-width forms.
const FORMULA: [char; 8] = ['=', '+', '-', '@', '\u{ff1d}', '\u{ff0b}', '\u{ff0d}', '\u{ff20}'];

/// Characters at which spreadsheets of many languages split a line. They then ignore the quotes of all cells but the
/// first.
const SEPARATORS: [char; 4] = [';', '\t', '\r', '\n'];

/// Returns the header and one line for each row. A value that a table shows as `-` is empty.
///
/// # Errors
/// Fails if the writer refuses a line.
pub(super) fn lines(headers: &[&str], rows: impl Iterator<Item = Vec<String>>) -> anyhow::Result<String> {
    let mut writer = WriterBuilder::new().terminator(Terminator::CRLF).from_writer(Vec::new());
    writer.write_record(headers)?;
    for row in rows {
        writer.write_record(row.iter().map(|cell| if cell == "-" { String::new() } else { without_formula(cell) }))?;
    }
    Ok(String::from_utf8(writer.into_inner()?)?)
}

/// Puts an apostrophe before each part that a spreadsheet would calculate, because texts come from agents. Plain numbers
/// stay as they are.
fn without_formula(cell: &str) -> String {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if cell.strip_prefix('-').is_some_and(|number| number.splitn(2, '.').all(is_digits)) {
        return cell.to_owned();
    }
    let mut safe = String::from(if cell.starts_with(['\t', '\r']) { "'" } else { "" });
    for part in cell.split_inclusive(SEPARATORS) {
        if part.trim_start_matches(|sign: char| sign.is_whitespace() || sign == '"').starts_with(FORMULA) {
            safe.push('\'');
        }
        safe.push_str(part);
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::cell;

    #[test]
    fn separators_and_quotes_are_quoted() {
        let rows = [("a\"b", vec!["web", "db"]), ("=1+1", vec![])];
        let rows = rows.iter().map(|(name, groups)| vec![cell(name), cell(groups)]);
        assert_eq!(lines(&["NAME", "GROUPS"], rows).unwrap(), "NAME,GROUPS\r\n\"a\"\"b\",\"web,db\"\r\n'=1+1,\r\n");
    }

    #[test]
    fn no_text_of_an_agent_becomes_a_formula() {
        for name in ["=1+1", "+1", "@SUM(A1)", "-1-1", "-1.2.3", " \"=1", "\t=1", "\u{ff1d}1"] {
            assert!(without_formula(name).starts_with('\''), "{name}");
        }
        for text in ["-5", "-1.5", "web-01", "10.0.0.1", "a;b"] {
            assert_eq!(without_formula(text), text);
        }
        assert_eq!(without_formula("a; @b\t+c;\"=1"), "a;' @b\t'+c;'\"=1");
    }
}
