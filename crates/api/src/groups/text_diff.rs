//! Unified diffs, as responses and the command line show them.
//!
//! The algorithms of `similar` are generic and large. This function lets one crate compile them for all.

use std::time::Instant;

use similar::TextDiff;

/// Returns the unified diff of two texts, each given with its name. After the deadline, the diff is still correct, but
/// can have more lines than necessary.
pub fn unified_diff((old_name, old): (&str, &str), (new_name, new): (&str, &str), deadline: Instant) -> String {
    let diff = TextDiff::configure().deadline(deadline).diff_lines(old, new);
    diff.unified_diff().header(old_name, new_name).to_string()
}
