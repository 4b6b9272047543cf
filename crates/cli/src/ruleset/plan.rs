//! Compares a directory with the ruleset of the cluster, and makes the edits for the differences.

use std::collections::BTreeMap;

use muster_api::ruleset::{EditAction, FileEdit, RulesetEdits, RulesetStatus};
use muster_control::{FileKind, RulesetFile, RulesetPath};

use super::folder::LocalRuleset;

/// Bytes of files in one request. Base64 makes them a third larger.
const PART_BYTES: usize = 2 << 20;

/// Differences between a directory and the cluster.
pub(crate) struct RulesetPlan<'a> {
    pub(crate) local: &'a LocalRuleset,
    /// Files that the cluster does not have.
    pub(crate) new: Vec<&'a RulesetPath>,
    /// Files that the cluster has with another content.
    pub(crate) changed: Vec<&'a RulesetPath>,
    pub(crate) unchanged: usize,
    /// Files that only the cluster has, in the folders that the directory has.
    pub(crate) extra: Vec<RulesetPath>,
    /// Folders of the directory that the cluster has not taken over.
    pub(crate) open_folders: Vec<FileKind>,
}

impl<'a> RulesetPlan<'a> {
    pub(crate) fn new(local: &'a LocalRuleset, cluster: &RulesetStatus) -> Self {
        let files = cluster.files.iter().filter_map(|file| Some((file.path.parse().ok()?, &file.sha256)));
        let mut checksums: BTreeMap<RulesetPath, _> = files.collect();
        let is_open = |kind: &FileKind| !cluster.taken_over.iter().any(|folder| folder == kind.folder());
        let open_folders = local.folders.iter().copied().filter(is_open).collect();
        let mut plan =
            Self { local, new: Vec::new(), changed: Vec::new(), unchanged: 0, extra: Vec::new(), open_folders };
        for (path, content) in &local.files {
            match checksums.remove(path) {
                None => plan.new.push(path),
                Some(checksum) if *checksum == RulesetFile::checksum_of(content) => plan.unchanged += 1,
                Some(_) => plan.changed.push(path),
            }
        }
        // A link in the directory stands for files that were not read.
        let is_left_out = |path: &RulesetPath| {
            local.left_out.iter().any(|(name, _)| format!("{path}/").starts_with(&format!("{name}/")))
        };
        plan.extra =
            checksums.into_keys().filter(|path| local.folders.contains(&path.kind()) && !is_left_out(path)).collect();
        plan
    }

    /// Returns a line for each path that was not read.
    pub(crate) fn left_out(&self) -> String {
        self.local.left_out.iter().map(|(path, why)| format!("left out: {}: {why}\n", path.escape_debug())).collect()
    }
}

/// Edits, divided into requests.
#[derive(Default)]
pub(crate) struct Parts {
    pub(crate) requests: Vec<RulesetEdits>,
    /// Size of the last request.
    bytes: usize,
}

impl Parts {
    /// Adds the edits that write a file.
    pub(crate) fn write(&mut self, action: EditAction, path: &RulesetPath, content: &[u8]) {
        let mut pieces = content.chunks(PART_BYTES);
        self.add(action, path.as_str(), Some(pieces.next().unwrap_or_default()));
        pieces.for_each(|piece| self.add(EditAction::Append, path.as_str(), Some(piece)));
    }

    pub(crate) fn add(&mut self, action: EditAction, path: &str, content: Option<&[u8]>) {
        let (edit, bytes) = (FileEdit::new(action, path, content), path.len() + content.map_or(0, <[u8]>::len));
        match self.requests.last_mut().filter(|_| self.bytes + bytes <= PART_BYTES) {
            Some(last) => last.edits.push(edit),
            None => {
                self.requests.push(RulesetEdits { edits: vec![edit] });
                self.bytes = 0;
            }
        }
        self.bytes += bytes;
    }
}

#[cfg(test)]
mod tests {
    use muster_api::ruleset::RulesetFileInfo;

    use super::*;

    #[test]
    fn missing_folders_and_links_cause_no_differences() {
        let local = LocalRuleset {
            folders: vec![FileKind::Rules],
            files: ["rules/same", "rules/changed", "rules/new"]
                .map(|path| (path.parse().unwrap(), b"1".to_vec()))
                .into(),
            left_out: vec![("rules/link".to_owned(), String::new())],
        };
        let file = |path: &str| {
            let sha256 = RulesetFile::checksum_of(if path == "rules/same" { b"1" } else { b"2" });
            RulesetFileInfo { path: path.to_owned(), size: 1, sha256, revision: 1 }
        };
        let files = ["lists/a", "rules/changed", "rules/link/a", "rules/linked", "rules/same"].map(file).to_vec();
        let plan = RulesetPlan::new(
            &local,
            &RulesetStatus { revision: 1, on_trial: None, taken_over: vec![], files, hosts: vec![] },
        );
        let found = format!("{:?} {:?} {} {:?}", plan.new, plan.changed, plan.unchanged, plan.extra);
        assert_eq!(found, r#"["rules/new"] ["rules/changed"] 1 ["rules/linked"]"#);
    }

    #[test]
    fn small_files_share_a_request_and_large_ones_are_split() {
        let (mut parts, path) = (Parts::default(), "lists/a".parse().unwrap());
        parts.write(EditAction::Create, &path, &vec![0; PART_BYTES + 1]);
        parts.write(EditAction::Replace, &path, b"");
        let actions: Vec<Vec<_>> =
            parts.requests.iter().map(|part| part.edits.iter().map(|edit| edit.action).collect()).collect();
        assert_eq!(actions, [vec![EditAction::Create], vec![EditAction::Append, EditAction::Replace]]);
    }
}
