//! Finds the lines in which two versions of a file differ.
//!
//! The algorithms of `similar` are generic and large. With this function, the merge and the preview share one copy.

use std::ops::Range;

use similar::{Algorithm, DiffTag, capture_diff_slices};

/// Returns each range of old lines that has changed, with the range of new lines that replaces it. One of the two can
/// be empty.
pub fn changed_lines(old: &[&[u8]], new: &[&[u8]]) -> Vec<(Range<usize>, Range<usize>)> {
    let operations = capture_diff_slices(Algorithm::Patience, old, new);
    let changes = operations.iter().map(|operation| operation.as_tag_tuple()).filter(|one| one.0 != DiffTag::Equal);
    changes.map(|(_, old, new)| (old, new)).collect()
}
