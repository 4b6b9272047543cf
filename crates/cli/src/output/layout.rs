//! Columns of a table, and their widths on a terminal.

use std::io::{IsTerminal, stderr, stdout};
use std::sync::OnceLock;

use rustix::termios::tcgetwinsize;

/// Text between two columns.
const GAP: &str = "  ";

/// Width to which a column shrinks before others are hidden. A timestamp fits.
const NARROW: usize = 24;

/// Width to which a column shrinks if no other can be hidden.
const NARROWEST: usize = 8;

/// Number of columns that are never hidden: the first two, which name the object, and the last one.
const KEPT: usize = 3;

/// Number of words from which a cell is a sentence. It continues in further lines, and other cells are cut.
const SENTENCE: usize = 5;

/// Largest number of lines of a cell, except in the last column.
const MAX_LINES: usize = 4;

/// Width of the terminal of this process. Without it, tables have their whole width.
static TERMINAL_WIDTH: OnceLock<usize> = OnceLock::new();

/// Lets all later tables fit the terminal. Does nothing if an output goes to a pipe or file, because it must stay whole.
pub fn fit_tables_to_terminal() {
    let width = tcgetwinsize(stdout()).map_or(0, |size| usize::from(size.ws_col));
    if width > 0 && stderr().is_terminal() {
        TERMINAL_WIDTH.get_or_init(|| width);
    }
}

/// Returns the lines of rows that all have the same number of cells. A column has the width of its longest cell, unless
/// the terminal is too narrow for this.
pub fn aligned<R: AsRef<[String]>>(rows: &[R]) -> String {
    fitted(rows, TERMINAL_WIDTH.get().copied().unwrap_or(usize::MAX))
}

fn fitted<R: AsRef<[String]>>(rows: &[R], limit: usize) -> String {
    let mut widths: Vec<usize> = Vec::new();
    for row in rows {
        widths.resize(row.as_ref().len(), 0);
        widths.iter_mut().zip(row.as_ref()).for_each(|(width, cell)| *width = cell.chars().count().max(*width));
    }
    let columns = visible_columns(&widths, limit);
    let (mut text, mut is_cut) = (String::new(), false);
    for row in rows {
        let mut cells = Vec::new();
        for &(column, width) in &columns {
            let is_last = column + 1 == widths.len();
            let (lines, is_whole) = lines(row.as_ref().get(column).map_or("", String::as_str), width, is_last);
            is_cut |= !is_whole;
            cells.push((lines, width));
        }
        for line in 0..cells.iter().map(|(lines, _)| lines.len()).max().unwrap_or(1) {
            let parts = cells.iter().map(|(lines, width)| {
                let part = lines.get(line).map_or("", String::as_str);
                part.to_owned() + &" ".repeat(width.saturating_sub(part.chars().count()))
            });
            text += parts.collect::<Vec<_>>().join(GAP).trim_end();
            text.push('\n');
        }
    }
    match widths.len() - columns.len() {
        0 if is_cut => text + "(--wide shows the whole values)\n",
        0 => text,
        1 => text + "(--wide shows 1 more column)\n",
        hidden => text + &format!("(--wide shows {hidden} more columns)\n"),
    }
}

/// Returns the position and the width of each column that fits. The widest columns shrink first. Then columns are hidden
/// from the right.
fn visible_columns(widths: &[usize], limit: usize) -> Vec<(usize, usize)> {
    let mut columns: Vec<(usize, usize)> = widths.iter().copied().enumerate().collect();
    let fits = |columns: &[(usize, usize)], widest: usize| {
        let cells: usize = columns.iter().map(|(_, width)| widest.min(*width)).sum();
        cells + GAP.len() * columns.len().saturating_sub(1) <= limit
    };
    if fits(&columns, usize::MAX) {
        return columns;
    }
    while columns.len() > KEPT && !fits(&columns, NARROW) {
        columns.remove(columns.len() - 2);
    }
    let widest = (NARROWEST..=limit).rev().find(|widest| fits(&columns, *widest)).unwrap_or(NARROWEST);
    columns.into_iter().map(|(column, width)| (column, width.min(widest))).collect()
}

/// Returns the lines of this width for a cell, and whether they contain all of it. Words in the last column are never cut.
fn lines(cell: &str, width: usize, is_last: bool) -> (Vec<String>, bool) {
    if cell.chars().count() <= width {
        return (vec![cell.to_owned()], true);
    }
    let most = match cell.split_whitespace().count() {
        2.. if is_last => usize::MAX,
        SENTENCE.. => MAX_LINES,
        _ => 1,
    };
    let characters: Vec<char> = cell.chars().collect();
    let (mut lines, mut rest) = (Vec::<String>::new(), &characters[..]);
    while rest.len() > width {
        if lines.len() + 1 == most {
            lines.push(rest[..width - 1].iter().chain(&['…']).collect());
            return (lines, false);
        }
        let space = rest[..=width].iter().rposition(|character| *character == ' ');
        lines.push(rest[..space.unwrap_or(width)].iter().collect());
        rest = &rest[space.map_or(width, |space| space + 1)..];
    }
    lines.push(rest.iter().collect());
    (lines, true)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table<const N: usize>(rows: &[[&str; N]], limit: usize) -> String {
        fitted(&rows.iter().map(|row| row.map(str::to_owned)).collect::<Vec<_>>(), limit)
    }

    #[test]
    fn long_value_is_cut_only_on_a_narrow_terminal() {
        let groups = "group,".repeat(20_000);
        let rows = [["ID", "GROUPS", "STATUS"], ["001", &groups, "active"]];
        let expected = "\
ID   GROUPS             STATUS
001  group,group,grou…  active
(--wide shows the whole values)
";
        assert_eq!(table(&rows, 30), expected);
        assert!(table(&rows, usize::MAX).contains(&groups));
    }

    #[test]
    fn sentence_continues_in_the_next_line() {
        let rows = [["KIND", "PROBLEM"], ["lost", "Node 2 does not run. Start it, or replace it."]];
        assert_eq!(
            table(&rows, 26),
            "KIND  PROBLEM\nlost  Node 2 does not run.\n      Start it, or replace\n      it.\n"
        );
    }

    #[test]
    fn a_few_words_in_the_last_column_stay_whole() {
        assert_eq!(
            table(&[["nodes", "node-1:55000, node-2:55000"]], 22),
            "nodes  node-1:55000,\n       node-2:55000\n"
        );
    }

    #[test]
    fn hidden_columns_are_counted_and_the_last_one_stays() {
        let rows = [["2", "node-2", "192.0.2.2:1516", "voter", "0.3.0", "silent"]];
        assert_eq!(table(&rows, 35), "2  node-2  192.0.2.2:1516  silent\n(--wide shows 2 more columns)\n");
    }

    #[test]
    fn no_line_is_wider_than_the_terminal() {
        let (word, sentence) = ("ü".repeat(300), "a few words ".repeat(70));
        let rows = [["001", &word, &sentence, "active", &word, &sentence]];
        for limit in 32..200 {
            assert!(table(&rows, limit).lines().all(|line| line.chars().count() <= limit), "{limit}");
        }
        assert!(table(&rows, 1).starts_with("001"));
    }
}
