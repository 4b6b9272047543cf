//! The variables of a policy for `sca`. A policy is YAML, of which this module reads only the usual forms of one map.

/// Returns the line and the name of each variable whose value is a number or a collection.
pub(crate) fn variables_without_text(policy: &str) -> Vec<(usize, &str)> {
    let mut found = Vec::new();
    let mut is_in_variables = false;
    for (number, line) in (1..).zip(policy.lines()) {
        let line = line.split(" #").next().unwrap_or_default();
        let start = line.strip_prefix("variables:");
        if !line.is_empty() && !line.starts_with([' ', '#']) {
            is_in_variables = start.is_some();
        }
        if !is_in_variables {
            continue;
        }
        // Only in braces does a comma separate entries.
        let entries: Vec<&str> = match start.and_then(|rest| rest.trim().strip_prefix('{')) {
            Some(entries) => entries.trim_end_matches('}').split(',').collect(),
            None => vec![line],
        };
        for (name, value) in entries.into_iter().filter_map(|entry| entry.split_once(": ")) {
            let (name, value) = (name.trim().trim_matches(['"', '\'']), value.trim());
            if name.starts_with('$') && (value.parse::<f64>().is_ok() || value.starts_with(['[', '{'])) {
                found.push((number, name));
            }
        }
    }
    found
}
