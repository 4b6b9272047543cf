//! Errors for a name that does not exist: they suggest the nearest name, and list the known ones.

/// Largest number of known names in an error.
const SHOWN: usize = 20;

/// Longest name that is compared, in bytes.
const MAX_NAME: usize = 256;

/// Returns the known name that the user most likely meant. Case does not count.
///
/// At most a third of the characters may differ, and at most three. Otherwise, the name must begin with the typed text.
pub(crate) fn nearest<'a>(typed: &str, known: &'a [impl AsRef<str>]) -> Option<&'a str> {
    if typed.is_empty() || typed.len() > MAX_NAME {
        return None;
    }
    let typed = typed.to_lowercase();
    let most = (typed.len() / 3).clamp(1, 3);
    let names = || known.iter().map(AsRef::<str>::as_ref);
    let alike = names().filter(|name| name.len().abs_diff(typed.len()) <= most);
    let distances = alike.map(|name| (strsim::osa_distance(&typed, &name.to_lowercase()), name));
    let misspelled = distances.filter(|(edits, _)| *edits <= most && *edits < typed.len()).min().map(|(_, name)| name);
    misspelled.or_else(|| names().filter(|name| name.to_lowercase().starts_with(&typed)).min_by_key(|name| name.len()))
}

/// Returns ` (did you mean NAME?)`, or an empty text if no name is near.
pub(crate) fn hint(typed: &str, known: &[impl AsRef<str>]) -> String {
    nearest(typed, known).map(|name| format!(" (did you mean {name}?)")).unwrap_or_default()
}

/// Returns the error for an unknown name, such as `no such group: wbe (did you mean web?); known: default, web`.
pub(crate) fn unknown(kind: &str, typed: &str, known: &[impl AsRef<str>]) -> String {
    let names = some_of(known.iter().take(SHOWN).map(|name| name.as_ref().to_owned()), known.len());
    let list = if known.is_empty() { String::new() } else { format!("; known: {names}") };
    format!("no such {kind}: {typed}{}{list}", hint(typed, known))
}

/// Returns the first of `total` names, for example `a, b and 3 more`.
pub(crate) fn some_of(first: impl Iterator<Item = String>, total: usize) -> String {
    let first: Vec<String> = first.collect();
    let more = (total > first.len()).then(|| format!(" and {} more", total - first.len()));
    first.join(", ") + &more.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_near_name_is_suggested() {
        let known = ["default", "web", "web-servers", "db"];
        for (typed, meant) in [("wbe", "web"), ("WEB", "web"), ("defualt", "default"), ("web-se", "web-servers")] {
            assert_eq!(nearest(typed, &known), Some(meant), "{typed}");
        }
        for typed in ["", "x", "mail", &"w".repeat(100_000)] {
            assert_eq!(nearest(typed, &known), None);
        }
    }

    #[test]
    fn error_lists_the_first_known_names() {
        assert_eq!(unknown("group", "wbe", &["db", "web"]), "no such group: wbe (did you mean web?); known: db, web");
        assert_eq!(unknown("group", "web", &[""; 0]), "no such group: web");
        let many: Vec<String> = (1..=500).map(|number| format!("site-{number}")).collect();
        assert!(unknown("group", "mail", &many).ends_with(", site-20 and 480 more"));
    }
}
