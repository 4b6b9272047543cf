//! The nearest known name for one that is misspelled.

use std::fmt;

/// Longest name that is compared, in bytes.
const MAX_NAME: usize = 32;

/// Hint for a message: the nearest known name, if one is near enough, else the alternative text.
pub(crate) struct Suggestion<'a, I> {
    pub(crate) wrong: &'a str,
    pub(crate) names: I,
    pub(crate) otherwise: &'a str,
}

impl<'a, I: Iterator<Item = &'a str> + Clone> fmt::Display for Suggestion<'_, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match nearest(self.wrong, self.names.clone()) {
            Some(name) => write!(f, "write '{name}'"),
            None => f.write_str(self.otherwise),
        }
    }
}

/// Returns the name with the fewest edits, if there are at most two and most letters stay.
fn nearest<'a>(wrong: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let wrong = wrong.trim().to_lowercase().replace('-', "_");
    if wrong.len() > MAX_NAME {
        return None;
    }
    names
        .map(|name| (edits(&wrong, &name.replace('-', "_")), name))
        .filter(|(edits, name)| *edits <= 2 && edits * 3 < name.len())
        .min_by_key(|(edits, _)| *edits)
        .map(|(_, name)| name)
}

/// Returns the Levenshtein distance in bytes.
fn edits(one: &str, other: &str) -> usize {
    strsim::generic_levenshtein(&one.as_bytes().to_vec(), &other.as_bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn only_similar_names_are_suggested() {
        let names = ["syslog", "syslog-pipe", "json", "log_format"];
        for (wrong, expected) in [
            ("syslogg", Some("syslog")),
            (" Syslog ", Some("syslog")),
            ("log-format", Some("log_format")),
            ("xml", None),
            ("", None),
            (&"s".repeat(100), None),
        ] {
            assert_eq!(nearest(wrong, names.into_iter()), expected, "{wrong}");
        }
    }
}
