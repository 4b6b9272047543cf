//! Differences between the files of two versions, at a limited cost.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use muster_api::groups::text_diff::unified_diff;
use muster_api::groups::versions::{DiffOmission, FileChangeKind, GroupFileDiff};
use muster_control::{FileContent, FileDiff, FilePath};

/// Largest file whose lines are compared, in bytes.
const FILE_BYTES_LIMIT: usize = 1 << 20;

/// Largest number of lines of such a file.
const LINES_LIMIT: usize = 50_000;

/// Largest size of all compared contents of one response, in bytes.
const BYTES_LIMIT: usize = 8 << 20;

/// Time for all files of one response. After it, differences are correct, but have more lines than necessary.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Cost for [`App::scan`](crate::app::App::scan): even small files can take until [`TIMEOUT`].
pub(super) const COST: usize = usize::MAX;

/// Files of a version.
pub(super) type Files = BTreeMap<FilePath, FileContent>;

/// Returns the files that differ, in order of their paths.
pub(super) fn between(mut before: Files, after: Files) -> Vec<FileDiff> {
    let mut diffs = Vec::new();
    for (path, content) in after {
        let earlier = before.remove(&path);
        if earlier.as_ref() != Some(&content) {
            diffs.push(FileDiff { path, before: earlier, after: Some(content) });
        }
    }
    diffs.extend(before.into_iter().map(|(path, content)| FileDiff { path, before: Some(content), after: None }));
    diffs.sort_by(|one, other| one.path.cmp(&other.path));
    diffs
}

/// Returns the changed lines of these files, as far as the limits allow.
pub(super) fn to_api(diffs: &[FileDiff]) -> Vec<GroupFileDiff> {
    let (deadline, mut bytes_left) = (Instant::now() + TIMEOUT, BYTES_LIMIT);
    let convert = |file: &FileDiff| {
        let lines = unified(file, &mut bytes_left, deadline);
        GroupFileDiff {
            path: file.path.to_string(),
            change: match (&file.before, &file.after) {
                (None, _) => FileChangeKind::Added,
                (_, None) => FileChangeKind::Removed,
                _ => FileChangeKind::Changed,
            },
            old_bytes: file.before.as_ref().map(|content| content.len()),
            new_bytes: file.after.as_ref().map(|content| content.len()),
            omitted: lines.as_ref().err().cloned(),
            diff: lines.ok(),
        }
    };
    diffs.iter().map(convert).collect()
}

fn unified(file: &FileDiff, bytes_left: &mut usize, deadline: Instant) -> Result<String, DiffOmission> {
    let (old, new) = (text(file.before.as_ref())?, text(file.after.as_ref())?);
    *bytes_left = bytes_left.checked_sub(old.len() + new.len()).ok_or(DiffOmission::TooLarge)?;
    let name = |side: &str, exists: bool| if exists { format!("{side}/{}", file.path) } else { "/dev/null".to_owned() };
    Ok(unified_diff((&name("a", file.before.is_some()), old), (&name("b", file.after.is_some()), new), deadline))
}

/// Returns the text of a file whose lines may be compared. A missing file has no lines.
fn text(content: Option<&FileContent>) -> Result<&str, DiffOmission> {
    let Some(content) = content else { return Ok("") };
    // The library also ends a line at a single carriage return.
    let lines = |end: u8| memchr::memchr_iter(end, content).count();
    if content.len() > FILE_BYTES_LIMIT || lines(b'\n').max(lines(b'\r')) > LINES_LIMIT {
        return Err(DiffOmission::TooLarge);
    }
    std::str::from_utf8(content).map_err(|_| DiffOmission::Binary)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(files: &[(&str, &[u8])]) -> Files {
        files.iter().map(|(path, content)| (path.parse().unwrap(), FileContent::new(content.to_vec()))).collect()
    }

    #[test]
    fn only_files_that_differ_are_listed() {
        let before = files(&[("a", b"gone\n"), ("b", b"same\nold\n"), ("d", b"same")]);
        let after = files(&[("b", b"same\nnew\n"), ("c", b"added\n"), ("d", b"same")]);
        let diffs = to_api(&between(before, after));
        let found: Vec<_> = diffs.iter().map(|file| (file.change.as_str(), file.diff.as_deref().unwrap())).collect();
        let expected = [
            ("removed", "--- a/a\n+++ /dev/null\n@@ -1 +0,0 @@\n-gone\n"),
            ("changed", "--- a/b\n+++ b/b\n@@ -1,2 +1,2 @@\n same\n-old\n+new\n"),
            ("added", "--- /dev/null\n+++ b/c\n@@ -0,0 +1 @@\n+added\n"),
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn large_and_binary_files_have_only_their_sizes() {
        let (long, many) = (vec![b'x'; FILE_BYTES_LIMIT + 1], vec![b'\n'; LINES_LIMIT + 1]);
        let diffs = to_api(&between(Files::new(), files(&[("a", &long), ("b", &many), ("c", b"\xff")])));
        let omitted: Vec<_> = diffs.iter().map(|file| file.omitted.as_ref().unwrap().as_str()).collect();
        assert_eq!(omitted, ["too_large", "too_large", "binary"]);
        assert!(diffs.iter().all(|file| file.diff.is_none() && file.new_bytes.is_some()));
    }

    #[test]
    fn all_files_of_a_response_share_one_limit() {
        let content = FileContent::new(vec![b'x'; FILE_BYTES_LIMIT]);
        let after = (0..9).map(|number| (number.to_string().parse().unwrap(), content.clone())).collect();
        let diffs = to_api(&between(Files::new(), after));
        assert_eq!(diffs.iter().position(|file| file.diff.is_none()), Some(BYTES_LIMIT / FILE_BYTES_LIMIT));
    }

    #[test]
    fn a_difference_is_complete_after_the_deadline() {
        let lines = |step: usize| (0..997).map(|line| format!("{}\n", line * step % 997)).collect::<String>();
        let [before, after] = [1, 31].map(|step| Some(FileContent::new(lines(step).into_bytes())));
        let file = FileDiff { path: "a".parse().unwrap(), before, after };
        let mut bytes_left = BYTES_LIMIT;
        let diff = unified(&file, &mut bytes_left, Instant::now()).unwrap();
        let kept = diff.lines().skip(2).filter_map(|line| line.strip_prefix(['+', ' ']));
        assert_eq!(kept.map(|line| format!("{line}\n")).collect::<String>(), lines(31));
    }
}
