//! The line that shows the progress of an operation.

use std::io::{IsTerminal, stderr};

use rustix::termios::tcgetwinsize;

use crate::output::escaped;

/// Line on standard error that shows the progress of an operation.
///
/// A terminal shows one line that changes. Other outputs, and terminals without control sequences (`TERM=dumb`), get a
/// new line for each change.
#[derive(Debug)]
pub(crate) struct ProgressLine {
    shown: String,
    is_overwritten: bool,
}

impl ProgressLine {
    /// Creates an empty line.
    pub(crate) fn new() -> Self {
        let is_dumb = std::env::var_os("TERM").is_none_or(|term| term.is_empty() || term == "dumb");
        Self { shown: String::new(), is_overwritten: stderr().is_terminal() && !is_dumb }
    }

    /// Shows this text, if it has changed.
    pub(crate) fn show(&mut self, text: &str) {
        if text == self.shown {
            return;
        }
        text.clone_into(&mut self.shown);
        if self.is_overwritten {
            std::eprint!("\r\x1b[K{}", cut(&escaped(text), columns()));
        } else {
            eprintln!("{text}");
        }
    }

    /// Ends the line. The whole last text stays visible.
    pub(crate) fn end(&mut self) {
        if self.is_overwritten {
            std::eprintln!("\r\x1b[K{}", escaped(&self.shown));
        }
        self.shown.clear();
    }

    /// Ends the line after Ctrl-C, which the terminal shows as `^C`.
    pub(crate) fn interrupt(&mut self) {
        eprintln!();
        self.shown.clear();
    }
}

impl Drop for ProgressLine {
    /// Ends the line after an error, so that its message has a line of its own.
    fn drop(&mut self) {
        if self.is_overwritten && !self.shown.is_empty() {
            eprintln!();
        }
    }
}

/// Returns the width of the terminal, or `None` if it is unknown.
fn columns() -> Option<usize> {
    let columns = tcgetwinsize(stderr()).ok()?.ws_col;
    (columns > 0).then_some(usize::from(columns))
}

/// Cuts a text that is too long for one row. The terminal would continue it in the next row, and could not overwrite it.
fn cut(text: &str, columns: Option<usize>) -> String {
    match columns {
        Some(columns) if text.chars().count() >= columns => {
            text.chars().take(columns.saturating_sub(4)).collect::<String>() + "..."
        }
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_that_is_too_long_for_the_terminal_is_cut() {
        let text = "running: 12 confirmed, 30 queued, 5 sent";
        assert_eq!(text.len(), 40);
        assert_eq!(cut(text, Some(41)), text);
        assert_eq!(cut(text, Some(40)), "running: 12 confirmed, 30 queued, 5 ...");
        assert_eq!(cut(text, None), text);
        assert_eq!(cut(text, Some(1)), "...");
    }
}
