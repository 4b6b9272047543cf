//! Changes of files and permissions that are collected first, and then written together.

use std::io;
use std::path::{Path, PathBuf};

use cap_std::fs::Dir;
use rustix::fs::{AtFlags, Gid, Uid, chownat};
use serde::{Deserialize, Serialize};

use super::error::read_with_attributes;
use super::{Attributes, SetupError, atomic_write, links};

/// New content of a file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FileChange {
    /// The file. It is never a link.
    pub path: PathBuf,
    /// Its content when the change was planned. `None`: it did not exist.
    pub before: Option<Vec<u8>>,
    /// Its new content. `None`: it is removed.
    pub after: Option<Vec<u8>>,
    /// Its owner and mode.
    pub attributes: Attributes,
    /// Whether the whole content is a secret.
    pub is_secret: bool,
}

impl FileChange {
    /// Reads a file. It keeps its attributes, and gets `attributes` only if it is new.
    pub(super) fn new(path: &Path, after: Option<Vec<u8>>, attributes: Attributes) -> Result<Self, SetupError> {
        let path = links::resolve(path).map_err(SetupError::file("write", path))?;
        let (before, present) = read_with_attributes(&path)?.unzip();
        Ok(Self { before, path, after, attributes: present.unwrap_or(attributes), is_secret: false })
    }
}

/// New owner or mode of a file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AccessChange {
    /// The file or directory.
    pub path: PathBuf,
    /// Its attributes when the change was planned. `None`: the directory is created.
    pub before: Option<Attributes>,
    /// Its new attributes.
    pub after: Attributes,
    /// Whether it is a directory of the node, whose content gets the new owner too.
    pub is_data_dir: bool,
}

impl AccessChange {
    /// Sets the attributes, if the file has one of the expected ones. Otherwise it is not the file of the plan.
    fn write(&self, expected: &[Attributes], attributes: Attributes) -> io::Result<()> {
        let file = match self.before {
            None => links::create_folder(&self.path, attributes.mode)?.into_std_file(),
            Some(_) => links::open(&self.path)?,
        };
        if self.before.is_some() && !expected.contains(&Attributes::of(&file.metadata()?)) {
            return Err(io::Error::other("the file has just changed; run the command again"));
        }
        if self.is_data_dir {
            give_content(&Dir::from_std_file(file.try_clone()?), attributes)?;
        }
        // Last, so that another run repeats an interrupted change.
        attributes.give_to(&file)
    }
}

/// Gives everything in a folder to another owner. Links keep theirs, because the owner decides whether the setup follows one.
fn give_content(folder: &Dir, owner: Attributes) -> io::Result<()> {
    let (user, group) = (Some(Uid::from_raw(owner.user)), Some(Gid::from_raw(owner.group)));
    for entry in folder.entries()? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if !kind.is_symlink() {
            chownat(folder, entry.file_name(), user, group, AtFlags::SYMLINK_NOFOLLOW)?;
        }
        if kind.is_dir() {
            give_content(&entry.open_dir()?, owner)?;
        }
    }
    Ok(())
}

/// All changes of one run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Plan {
    /// Files, in the order in which they are written.
    pub files: Vec<FileChange>,
    /// Owners and modes.
    pub access: Vec<AccessChange>,
    /// What the user has to know.
    pub notes: Vec<String>,
}

impl Plan {
    /// Plans the content of a file, unless it has it. It gets `attributes` only if it is new.
    ///
    /// # Errors
    /// If the file is unreadable.
    pub fn write(&mut self, path: &Path, content: Vec<u8>, attributes: Attributes) -> Result<(), SetupError> {
        let change = FileChange::new(path, Some(content), attributes)?;
        self.files.extend(Some(change).filter(|change| change.before != change.after));
        Ok(())
    }

    /// Plans a file with a password or a private key.
    ///
    /// # Errors
    /// If the file exists and is unreadable.
    pub fn write_secret(&mut self, path: &Path, content: &str, attributes: Attributes) -> Result<(), SetupError> {
        self.files.push(FileChange { is_secret: true, ..FileChange::new(path, Some(content.into()), attributes)? });
        Ok(())
    }

    /// Returns whether the plan changes a file, also if the path leads through a link.
    pub fn changes(&self, path: &Path) -> bool {
        links::resolve(path).is_ok_and(|path| self.files.iter().any(|file| file.path == path))
    }

    /// Returns whether there is nothing to change.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.access.is_empty()
    }

    /// Writes the files, either all or none.
    ///
    /// # Errors
    /// If one cannot be written, or has changed since it was planned.
    pub fn write_files(&self) -> Result<(), SetupError> {
        atomic_write::write_all(&self.files)
    }

    /// Returns the plan that restores those files which have the content of this one. Others were never written, or
    /// were edited since.
    ///
    /// # Errors
    /// If a file is unreadable.
    pub fn reversed(&self) -> Result<Self, SetupError> {
        let mut reversed = Self::default();
        for file in self.files.iter().rev() {
            let change = FileChange::new(&file.path, file.before.clone(), file.attributes)?;
            reversed.files.extend(Some(change).filter(|change| change.before == file.after));
        }
        Ok(reversed)
    }

    /// Writes `copies`, and then the plan. If a step fails, the earlier ones are taken back.
    pub(super) fn apply(&self, copies: Vec<FileChange>) -> Result<(), SetupError> {
        let files: Vec<_> = copies.into_iter().chain(self.files.iter().cloned()).collect();
        atomic_write::write_all(&files)?;
        for (done, change) in self.access.iter().enumerate() {
            if let Err(error) = change.write(change.before.as_slice(), change.after) {
                for earlier in &self.access[..=done] {
                    let _ = earlier.before.map(|before| earlier.write(&[before, earlier.after], before));
                }
                atomic_write::take_back(&files);
                return Err(SetupError::file("change the owner of", &change.path)(error));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{MetadataExt as _, symlink};

    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn links_in_the_data_directory_keep_their_owner() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().to_owned();
        fs::create_dir(path.join("raft")).unwrap();
        fs::write(path.join("raft/file"), "").unwrap();
        symlink("raft", path.join("link")).unwrap();
        let (before, after) = (Attributes::read(&path).ok(), Attributes { user: 54321, group: 54321, mode: 0o700 });
        let change = AccessChange { path: path.clone(), before, after, is_data_dir: true };
        Plan { access: vec![change], ..Plan::default() }.apply(Vec::new()).unwrap();
        let owners = ["raft/file", "link"].map(|name| path.join(name).symlink_metadata().unwrap().uid());
        assert_eq!(owners, [54321, 0]);
    }

    #[test]
    fn file_that_was_swapped_after_the_plan_keeps_its_mode() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, "").unwrap();
        Attributes::own(0o600).write(&path).unwrap();
        let (before, after) = (Some(Attributes::own(0o4700)), Attributes::own(0o4740));
        let change = AccessChange { path: path.clone(), before, after, is_data_dir: false };
        let error = Plan { access: vec![change], ..Plan::default() }.apply(Vec::new()).unwrap_err();
        assert!(error.to_string().contains("has just changed"), "{error}");
        assert_eq!(Attributes::read(&path).unwrap().mode, 0o600);
    }
}
