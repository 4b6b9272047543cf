//! Errors and warnings, with their places.

use std::fmt::Display;

use muster_api::config::{ConfigFinding, Location};

/// Largest number of errors, and of warnings.
const LIMIT: usize = 100;

/// Longest message, in bytes. It can quote a file.
const MESSAGE_BYTES: usize = 1_000;

/// Longest name that gets a suggestion, in bytes.
const NAME_BYTES: usize = 255;

/// A file of the directory, or a line in it.
#[derive(Clone, Debug)]
pub(super) struct Place {
    pub(super) file: String,
    pub(super) line: Option<usize>,
}

impl Place {
    pub(super) fn of(location: &Location) -> Self {
        Self { file: location.to_string(), line: None }
    }

    pub(super) fn at(&self, line: usize) -> Self {
        Self { file: self.file.clone(), line: Some(line) }
    }

    pub(super) fn finding(&self, message: impl Display) -> ConfigFinding {
        let mut message = message.to_string();
        message.truncate(message.floor_char_boundary(MESSAGE_BYTES));
        ConfigFinding { file: self.file.clone(), line: self.line, message }
    }
}

/// The first errors and warnings of a directory.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) errors: Vec<ConfigFinding>,
    pub(super) warnings: Vec<ConfigFinding>,
}

impl Findings {
    /// Returns whether further errors are dropped, so that their search can end.
    pub(super) fn is_full(&self) -> bool {
        self.errors.len() >= LIMIT
    }

    pub(super) fn error(&mut self, finding: ConfigFinding) {
        if !self.is_full() {
            self.errors.push(finding);
        }
    }

    pub(super) fn warn(&mut self, finding: ConfigFinding) {
        if self.warnings.len() < LIMIT {
            self.warnings.push(finding);
        }
    }
}

/// Returns ` (did you mean NAME?)` for the known name with the fewest edits, or an empty text if none is near.
pub(super) fn hint<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    if typed.len() > NAME_BYTES {
        return String::new();
    }
    let (typed, most) = (typed.to_lowercase(), (typed.len() / 3).clamp(1, 3));
    let alike = known.into_iter().filter(|name| name.len().abs_diff(typed.len()) <= most);
    let nearest = alike.map(|name| (strsim::osa_distance(&typed, &name.to_lowercase()), name)).min();
    nearest.filter(|(edits, _)| *edits <= most).map(|(_, name)| format!(" (did you mean {name}?)")).unwrap_or_default()
}
