//! Compares group files with the cluster, and sends the missing ones.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use muster_control::{EMPTY_AGENT_CONF, GroupName};
use reqwest::StatusCode;
use serde::Deserialize;

use super::files_report::FilesReport;
use super::group_files::{GroupDirectories, SharedFile, sha256};
use super::progress::Progress;
use super::staged_upload::Transfer;
use crate::client::{Client, Refusal};

/// Number of files per request.
const PAGE: usize = 500;

/// Checksums of the files of a group, by path.
type Sums = BTreeMap<String, String>;

/// Result of the comparison for one file.
#[derive(Debug, PartialEq, Eq)]
enum Comparison {
    New,
    Unchanged,
    Conflict(&'static str),
}

#[derive(Deserialize)]
struct Listing {
    data: Page,
}

#[derive(Deserialize)]
struct Page {
    affected_items: Vec<Listed>,
    total_affected_items: usize,
}

#[derive(Deserialize)]
struct Listed {
    filename: String,
    hash: String,
}

/// Compares all files with the cluster.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub(super) async fn compare<'a>(client: &mut Client, found: &'a GroupDirectories) -> anyhow::Result<FilesReport<'a>> {
    let mut report = FilesReport::new(found);
    let mut progress = Progress::new("compared", "files", found.files.len());
    for files in found.files.chunk_by(|one, other| one.group == other.group) {
        let existing = sums(client, &files[0].group).await?;
        let paths = folded(existing.keys().map(String::as_str).chain(files.iter().map(|file| file.path.as_str())));
        for file in files {
            match compare_file(file, &existing, &paths) {
                Comparison::New => report.new.push(file),
                Comparison::Unchanged => report.unchanged += 1,
                Comparison::Conflict(reason) => report.conflicts.push((file, reason.to_owned())),
            }
        }
        progress.add(files.len());
    }
    progress.show();
    Ok(report)
}

/// Returns the paths in lower case, because Windows ignores the case of paths.
fn folded<'a>(paths: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
    paths.map(str::to_ascii_lowercase).collect()
}

/// Compares one file. `paths` contains all existing and new files of the group in lower case.
fn compare_file(file: &SharedFile, existing: &Sums, paths: &BTreeSet<String>) -> Comparison {
    let path = file.path.as_str();
    if let Some(sum) = existing.get(path) {
        return if *sum == file.sha256 {
            Comparison::Unchanged
        } else {
            Comparison::Conflict("the group has a different file with this name")
        };
    }
    let path = path.to_ascii_lowercase();
    let below = format!("{path}/");
    let is_directory = paths.range(below.clone()..).next().is_some_and(|other| other.starts_with(&below));
    let is_below_file = path.match_indices('/').any(|(at, _)| paths.contains(&path[..at]));
    if is_directory || is_below_file {
        return Comparison::Conflict("a file and a directory would have the same path, ignoring case");
    }
    Comparison::New
}

/// Returns the checksums of a group's files. An unknown group has no files. The empty `agent.conf` that the cluster
/// creates with each group does not count, because the import may replace it.
async fn sums(client: &mut Client, group: &GroupName) -> anyhow::Result<Sums> {
    let mut sums = Sums::new();
    let mut offset = 0;
    loop {
        let path = format!("/groups/{group}/files?hash=sha256&limit={PAGE}&offset={offset}");
        let answer = client.get(&path).await?;
        let Listing { data } = serde_json::from_str(&answer).with_context(|| {
            format!("{path}: unexpected response, check that the node runs the same version of muster")
        })?;
        offset += data.affected_items.len();
        let is_last = data.affected_items.is_empty() || offset >= data.total_affected_items;
        let files = data.affected_items.into_iter().map(|file| (file.filename, file.hash));
        sums.extend(files.filter(|(path, sum)| path != "agent.conf" || *sum != sha256(EMPTY_AGENT_CONF.as_bytes())));
        if is_last {
            return Ok(sums);
        }
    }
}

/// Sends the new files. If the cluster permanently refuses a file, it becomes a conflict. The function then returns
/// `false`, unless conflicts are skipped.
///
/// # Errors
/// Fails if the cluster is unreachable or returns a temporary error.
pub(super) async fn send(
    transfer: &mut Transfer<'_>,
    report: &mut FilesReport<'_>,
    skip_conflicts: bool,
) -> anyhow::Result<bool> {
    let mut progress = Progress::new("sent", "files", report.new.len());
    report.first_part = transfer.parts();
    let mut sent = 0;
    while let Some(file) = report.new.get(sent) {
        match transfer.add_file(file).await {
            Ok(()) => sent += 1,
            Err(error) => match error.downcast_ref::<Refusal>() {
                Some(refusal) if [StatusCode::BAD_REQUEST, StatusCode::PAYLOAD_TOO_LARGE].contains(&refusal.status) => {
                    report.collide(sent, refusal.to_string());
                    if !skip_conflicts {
                        return Ok(false);
                    }
                }
                _ => return Err(error),
            },
        }
        progress.add(1);
    }
    progress.show();
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_collides_with_another_one_of_its_name_and_with_what_stands_in_its_way() {
        let existing: Sums = [("same", "1"), ("other", "2"), ("a.txt", "3"), ("a/b", "4"), ("file", "5")]
            .map(|(path, sum)| (path.to_owned(), sum.to_owned()))
            .into();
        let compared = |path: &str| {
            let (group, path) = ("web".parse().unwrap(), path.parse().unwrap());
            let paths = folded(existing.keys().map(String::as_str).chain(["Later/x"]));
            compare_file(&SharedFile { group, path, content: Vec::new(), sha256: "1".to_owned() }, &existing, &paths)
        };
        assert_eq!(compared("same"), Comparison::Unchanged);
        for path in ["new", "a/c", "a/b.txt", "file.txt", "files/x", "SAME", "later/y"] {
            assert_eq!(compared(path), Comparison::New, "{path}");
        }
        for path in ["other", "a", "file/x", "a/b/c/d", "A", "FILE/x", "later"] {
            assert!(matches!(compared(path), Comparison::Conflict(_)), "{path}");
        }
    }
}
