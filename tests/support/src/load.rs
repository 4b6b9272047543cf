//! The warnings that the load of a test machine causes. They are right, but no test can predict them.
//!
//! They come from the health verdicts, which are not in the log. So they also differ between the nodes.

/// Kinds of these problems, and words of their details.
const WARNINGS: [(&str, &str); 3] = [
    ("unhealthy_node", " is overloaded: "),
    ("slow_disk", " has a slow disk: "),
    ("unstable_leader", " elections in "),
];

/// Returns whether a busy machine alone can cause the problem with this kind and detail.
pub fn explains(kind: Option<&str>, detail: Option<&str>) -> bool {
    WARNINGS.iter().any(|(known, words)| kind == Some(known) && detail.is_some_and(|detail| detail.contains(words)))
}
