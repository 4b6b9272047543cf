//! Report about the import of group files.

use std::fmt;

use serde_json::{Value, json};

use super::group_files::{GroupDirectories, SharedFile};

/// Result for all group files.
pub(super) struct FilesReport<'a> {
    found: &'a GroupDirectories,
    /// Files that are missing in the cluster and can be imported.
    pub(super) new: Vec<&'a SharedFile>,
    /// Part number of the first new file. The others follow in order.
    pub(super) first_part: u32,
    /// Number of identical files in the cluster.
    pub(super) unchanged: usize,
    /// Files with a conflict, and the reasons.
    pub(super) conflicts: Vec<(&'a SharedFile, String)>,
    written: bool,
}

impl<'a> FilesReport<'a> {
    /// Creates an empty report.
    pub(super) fn new(found: &'a GroupDirectories) -> Self {
        Self { found, new: Vec::new(), first_part: 0, unchanged: 0, conflicts: Vec::new(), written: false }
    }

    /// Returns the report for `-o json`.
    pub(super) fn to_json(&self) -> Value {
        let conflicts = self.conflicts.iter().map(|(file, reason)| {
            json!({ "group": file.group.to_string(), "path": file.path.to_string(), "reason": reason })
        });
        json!({
            "total": self.found.files.len(), "new": self.new.len(), "unchanged": self.unchanged,
            "conflicts": conflicts.collect::<Vec<_>>(), "left_out": self.found.left_out, "notes": self.found.warnings,
        })
    }

    /// Moves a new file to the conflicts.
    pub(super) fn collide(&mut self, place: usize, reason: String) {
        let file = self.new.remove(place);
        self.conflicts.push((file, reason));
    }

    /// Adds the result of the commit. `stopped_by` is the part that prevented it, and `why` is the reason if this part
    /// is a file.
    pub(super) fn record_commit(&mut self, stopped_by: Option<u32>, why: Option<String>) {
        self.written = stopped_by.is_none();
        if let (Some(part), Some(why)) = (stopped_by, why) {
            let place = part.saturating_sub(self.first_part) as usize;
            if place < self.new.len() {
                self.collide(place, why);
            }
        }
    }
}

impl fmt::Display for FilesReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { found, new, unchanged, conflicts, written, .. } = self;
        for (file, reason) in conflicts {
            writeln!(f, "conflict: file {} of group {}: {reason}", file.path, file.group)?;
        }
        found.left_out.iter().try_for_each(|line| writeln!(f, "left out: {line}"))?;
        found.warnings.iter().try_for_each(|line| writeln!(f, "warning: {line}"))?;
        let (all, new, conflicts) = (found.files.len(), new.len(), conflicts.len());
        let done = if *written { "imported" } else { "to import" };
        writeln!(f, "group files: {all}, {new} {done}, {unchanged} unchanged, {conflicts} in conflict")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_lists_skipped_files_and_counts_the_others() {
        let file = |path: &str| SharedFile {
            group: "web".parse().unwrap(),
            path: path.parse().unwrap(),
            content: b"secret".to_vec(),
            sha256: String::new(),
        };
        let mut found = GroupDirectories::default();
        found.files.extend([file("a"), file("b"), file("c")]);
        found.left_out.push("file d of group web: binary".to_owned());
        found.warnings.push("file a of group web: line 3".to_owned());
        let mut report = FilesReport::new(&found);
        (report.new, report.first_part, report.unchanged) = (vec![&found.files[0], &found.files[2]], 7, 1);
        assert!(report.to_string().contains("group files: 3, 2 to import, 1 unchanged, 0 in conflict"));
        report.record_commit(Some(8), Some("another one".to_owned()));
        assert!(report.to_string().contains("group files: 3, 1 to import, 1 unchanged, 1 in conflict"));
        report.record_commit(None, None);
        assert_eq!(
            report.to_string(),
            "conflict: file c of group web: another one\n\
             left out: file d of group web: binary\n\
             warning: file a of group web: line 3\n\
             group files: 3, 1 imported, 1 unchanged, 1 in conflict\n"
        );
    }
}
