//! Compares group files with the cluster, and sends the missing ones.

use std::collections::{BTreeMap, BTreeSet};

use muster_api::client::Refusal;
use muster_api::wazuh::groups::ListGroupFiles;
use muster_control::{EMPTY_AGENT_CONF, GroupName, LOST_AGENT_CONF};
use reqwest::StatusCode;

use super::files_report::FilesReport;
use super::group_files::{GroupDirectories, SharedFile, sha256};
use super::progress::Progress;
use super::staged_upload::Transfer;
use crate::client::Client;

/// Number of files per request.
const PAGE: usize = 500;

/// Checksums of the files of a group, by path.
type Checksums = BTreeMap<String, String>;

/// Result of the comparison for one file.
#[derive(Debug, PartialEq, Eq)]
enum Comparison {
    New,
    Unchanged,
    Conflict(&'static str),
}

/// Compares all files with the cluster.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub(super) async fn compare<'a>(client: &mut Client, found: &'a GroupDirectories) -> anyhow::Result<FilesReport<'a>> {
    let mut report = FilesReport::new(found);
    let mut progress = Progress::new("compared", "files", found.files.len());
    for files in found.files.chunk_by(|one, other| one.group == other.group) {
        let existing = checksums(client, &files[0].group).await?;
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
fn compare_file(file: &SharedFile, existing: &Checksums, paths: &BTreeSet<String>) -> Comparison {
    let path = file.path.as_str();
    if let Some(checksum) = existing.get(path) {
        return if *checksum == file.sha256 {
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
async fn checksums(client: &mut Client, group: &GroupName) -> anyhow::Result<Checksums> {
    let mut checksums = Checksums::new();
    let generated = [EMPTY_AGENT_CONF, LOST_AGENT_CONF].map(|text| sha256(text.as_bytes()));
    let mut offset = 0;
    loop {
        let request = ListGroupFiles::request(group).with_parameter("hash", "sha256");
        let data = client.send(request.with_parameter("limit", PAGE).with_parameter("offset", offset)).await?.data;
        offset += data.affected_items.len();
        let is_last = data.affected_items.is_empty() || offset >= data.total_affected_items;
        let files = data.affected_items.into_iter().filter_map(|file| file.filename.zip(file.hash));
        checksums.extend(files.filter(|(path, checksum)| path != "agent.conf" || !generated.contains(checksum)));
        if is_last {
            return Ok(checksums);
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
    fn file_conflicts_with_same_name_or_directory_path() {
        let existing: Checksums = [("same", "1"), ("other", "2"), ("a.txt", "3"), ("a/b", "4"), ("file", "5")]
            .map(|(path, checksum)| (path.to_owned(), checksum.to_owned()))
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
