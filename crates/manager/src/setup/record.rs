//! Copies of the files from before the setup, and the way back to them.
//!
//! For each file there is `NAME.before`, and `NAME.after` as the setup wrote it. With both, the changes of the setup can
//! be taken out of a file that the user has edited since.

mod merge;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::error::read_optional;
use super::permissions::check_data_dir;
use super::{AccessChange, Attributes, FileChange, Plan, SetupError, links, safe_fs};
use crate::home::Home;
use merge::merge;

/// Directory of the copies. Only root can write to its parent.
const DIRECTORY: &str = "backup/muster-setup";

/// File that lists the changes.
const INDEX: &str = "changes.json";

/// What earlier runs of the setup have changed.
#[derive(Clone, Debug)]
pub struct Record {
    /// Directory of the manager, without links.
    home: PathBuf,
    directory: PathBuf,
    index: Index,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Index {
    files: Vec<SavedFile>,
    access: Vec<AccessChange>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct SavedFile {
    path: PathBuf,
    /// Start of the names of its copies.
    name: String,
    /// Whether the setup has created it.
    is_new: bool,
    is_secret: bool,
    attributes: Attributes,
}

impl Record {
    /// Reads the record of a manager. It is empty before the first setup.
    ///
    /// # Errors
    /// If it is unreadable.
    pub fn read(home: &Home) -> Result<Self, SetupError> {
        let directory = home.join(DIRECTORY);
        let path = directory.join(INDEX);
        let index = read_optional(&path)?.map(|bytes| serde_json::from_slice(&bytes)).transpose();
        let index = index.map_err(|error| SetupError::content(&path, error))?.unwrap_or_default();
        Ok(Self { home: links::resolve(home.path()).map_err(SetupError::file("read", home.path()))?, directory, index })
    }

    /// Returns the directory of the copies.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns whether there is nothing to undo.
    pub fn is_empty(&self) -> bool {
        self.index.files.is_empty() && self.index.access.is_empty()
    }

    /// Returns the record without its changes of owners and modes. Its undo can be planned while the node still runs.
    #[must_use]
    pub fn without_access(mut self) -> Self {
        self.index.access.clear();
        self
    }

    /// Returns the record of those files for which `keep` is true, with all changes of owners and modes.
    #[must_use]
    pub fn with_files(mut self, keep: impl Fn(&Path) -> bool) -> Self {
        self.index.files.retain(|saved| keep(&saved.path));
        self
    }

    /// Writes the plan of a setup. The copies are on the disk before the first file changes.
    ///
    /// # Errors
    /// If a file cannot be written. Nothing has changed then.
    pub fn set_up(mut self, plan: &Plan) -> Result<(), SetupError> {
        let mut copies = Plan::default();
        let mut keep = |path: PathBuf, content: Vec<u8>| copies.write(&path, content, Attributes::own(0o600));
        for change in &plan.files {
            let (saved, before) = match self.index.files.iter().find(|saved| saved.path == change.path) {
                None => (self.add(change), change.before.clone()),
                Some(saved) if saved.is_new => (saved.clone(), None),
                Some(saved) => match self.without_setup(saved, change.before.as_deref())? {
                    Some(before) => (saved.clone(), Some(before)),
                    // The first copies stay, so that `undo` does not take the edits of the user for its own.
                    None => continue,
                },
            };
            if let Some(before) = before {
                keep(self.copy(&saved, "before"), before)?;
            }
            keep(self.copy(&saved, "after"), change.after.clone().unwrap_or_default())?;
        }
        for change in plan.access.iter().filter(|change| change.before.is_some()) {
            match self.index.access.iter_mut().find(|earlier| earlier.path == change.path) {
                Some(earlier) => earlier.after = change.after,
                None => self.index.access.push(change.clone()),
            }
        }
        let path = self.directory.join(INDEX);
        keep(path.clone(), serde_json::to_vec_pretty(&self.index).map_err(|error| SetupError::content(&path, error))?)?;
        safe_fs::create_dir(&self.directory, 0o700)?;
        plan.apply(copies.files)
    }

    /// Plans the way back. Later edits of the user stay, if `is_valid` accepts the result. Otherwise `force` restores the
    /// copy, and saves the edited file beside the original.
    ///
    /// # Errors
    /// If a copy is unreadable, or without `force` if edits of the user would be lost.
    pub fn plan_undo(&self, force: bool, is_valid: impl Fn(&Path, &[u8]) -> bool) -> Result<Plan, SetupError> {
        let mut plan = Plan::default();
        for saved in self.index.files.iter().rev() {
            let mut change = FileChange::new(&saved.path, None, saved.attributes)?;
            if change.before.is_none() && !saved.path.starts_with(&self.home) {
                continue; // a file of the node that went with its package
            }
            change.is_secret = saved.is_secret;
            let is_edited = change.before.is_some() && change.before != Some(self.read_copy(saved, "after")?);
            let name = saved.path.display();
            if saved.is_new && is_edited {
                plan.notes.push(format!("{name} stays, because it was edited after the setup had created it"));
                continue;
            }
            if !saved.is_new {
                let merged = self.without_setup(saved, change.before.as_deref())?;
                change.after = merged.filter(|merged| !is_edited || is_valid(&saved.path, merged));
                if change.after.is_none() {
                    self.plan_overwrite(saved, &change, force, &mut plan)?;
                    change.after = Some(self.read_copy(saved, "before")?);
                } else if is_edited {
                    plan.notes.push(format!("{name} keeps the edits that were made after the setup"));
                }
            }
            plan.files.extend(Some(change).filter(|change| change.before != change.after));
        }
        for change in &self.index.access {
            let (Some(before), Ok(now)) = (change.before, Attributes::read(&change.path)) else { continue };
            if now == change.after {
                if change.is_data_dir {
                    check_data_dir(&change.path)?;
                }
                plan.access.push(AccessChange { before: Some(now), after: before, ..change.clone() });
            } else if now != before {
                let name = change.path.display();
                plan.notes.push(format!("{name} keeps the owner and mode that it got after the setup"));
            }
        }
        Ok(plan)
    }

    /// Writes the plan of [`Record::plan_undo`], and then deletes the copies.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn undo(self, plan: &Plan) -> Result<(), SetupError> {
        plan.apply(Vec::new())?;
        safe_fs::remove(&self.directory.join(INDEX))?;
        safe_fs::remove(&self.directory)
    }

    fn plan_overwrite(
        &self,
        saved: &SavedFile,
        edited: &FileChange,
        force: bool,
        plan: &mut Plan,
    ) -> Result<(), SetupError> {
        let names = (1..).map(|number| saved.path.with_added_extension(format!("edited-{number}")));
        let path = names.into_iter().find(|path| !path.exists()).expect("the names do not end");
        if !force {
            let reason = format!(
                "lines of the setup were edited afterwards; compare the file with {}, or use --force to restore {} and \
                 keep the edited file as {}",
                self.copy(saved, "after").display(),
                self.copy(saved, "before").display(),
                path.display(),
            );
            return Err(SetupError::content(&saved.path, reason));
        }
        plan.notes.push(format!("{} has the edited file", path.display()));
        plan.files
            .push(FileChange { is_secret: true, ..FileChange::new(&path, edited.before.clone(), edited.attributes)? });
        Ok(())
    }

    fn add(&mut self, change: &FileChange) -> SavedFile {
        let mut name = change.path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if self.index.files.iter().any(|other| other.name == name) {
            name = format!("{name}.{}", self.index.files.len());
        }
        let FileChange { path, before, attributes, is_secret, .. } = change.clone();
        let saved = SavedFile { path, name, is_new: before.is_none(), is_secret, attributes };
        self.index.files.push(saved.clone());
        saved
    }

    /// Returns the present content without the changes of the setup. `None` if the user has edited the same lines.
    fn without_setup(&self, saved: &SavedFile, present: Option<&[u8]>) -> Result<Option<Vec<u8>>, SetupError> {
        let (before, after) = (self.read_copy(saved, "before")?, self.read_copy(saved, "after")?);
        let present = present.unwrap_or(&after);
        Ok(merge(&after, present, &before).or_else(|| merge(&after, &with_version_of(&after, present)?, &before)))
    }

    fn read_copy(&self, saved: &SavedFile, kind: &str) -> Result<Vec<u8>, SetupError> {
        safe_fs::read(&self.copy(saved, kind))
    }

    fn copy(&self, saved: &SavedFile, kind: &str) -> PathBuf {
        self.directory.join(format!("{}.{kind}", saved.name))
    }
}

/// Returns `present` with the `manager_version` that the setup has written. Each upgrade of the manager changes this line,
/// and that must not prevent the undo.
fn with_version_of(written: &[u8], present: &[u8]) -> Option<Vec<u8>> {
    let is_version = |line: &&[u8]| line.trim_ascii_start().starts_with(b"manager_version");
    let version = written.split_inclusive(|byte| *byte == b'\n').find(is_version)?;
    let lines = present.split_inclusive(|byte| *byte == b'\n');
    Some(lines.flat_map(|line| if is_version(&line) { version } else { line }).copied().collect())
}
