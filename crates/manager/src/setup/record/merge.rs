//! Combines two sets of edits of one file.
//!
//! The merge of `similar` also refuses edits of neighbouring lines. These are usual here, because the setup adds its
//! keys directly after those of the user.

use std::ops::Range;

use crate::setup::changed_lines::changed_lines;

/// Returns `base` with the edits of both files. `None` if they change the same line in different ways.
pub(super) fn merge(base: &[u8], one: &[u8], other: &[u8]) -> Option<Vec<u8>> {
    let base = lines(base);
    let mut edits = [edits(&base, &lines(one)), edits(&base, &lines(other))].concat();
    edits.sort_by_key(|(range, _)| (range.start, range.end));
    edits.dedup();
    let (mut merged, mut next) = (Vec::new(), 0);
    for (range, text) in edits {
        merged.extend(base.get(next..range.start)?.concat());
        merged.extend(text);
        next = range.end;
    }
    merged.extend(base[next..].concat());
    Some(merged)
}

/// Returns the lines of `base` that a file replaces, each time with their replacement.
fn edits(base: &[&[u8]], file: &[&[u8]]) -> Vec<(Range<usize>, Vec<u8>)> {
    changed_lines(base, file).into_iter().map(|(old, new)| (old, file[new].concat())).collect()
}

fn lines(bytes: &[u8]) -> Vec<&[u8]> {
    bytes.split_inclusive(|byte| *byte == b'\n').collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_edits_of_the_same_line_conflict() {
        // One line for each letter. The other file has removed `c` and `d`.
        let file = |letters: &str| letters.bytes().flat_map(|letter| [letter, b'\n']).collect::<Vec<_>>();
        for (one, expected) in [
            ("aXcde", Some("aXe")),
            ("abcdXe", Some("abXe")),
            ("abXcde", Some("abXe")),
            ("abe", Some("abe")),
            ("abcXde", None),
            ("abXde", None),
        ] {
            assert_eq!(merge(&file("abcde"), &file(one), &file("abe")), expected.map(file), "{one}");
        }
    }
}
