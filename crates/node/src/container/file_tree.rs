//! Copies folders with secrets, and gives them to their users. muster's image has no other program for this.

use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::{Path, PathBuf};

use anyhow::Context;
use muster_cli::private_files::{create_dir, write_private};
use muster_manager::setup::Account;

/// Returns the entries of a folder. A missing folder has none.
pub(super) fn entries(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let list = || -> io::Result<Vec<PathBuf>> { fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect() };
    or_default_if_missing(list()).with_context(|| format!("cannot read {}", folder.display()))
}

/// Writes a file that only its owner can read, and its folder. An equal file stays, because running nodes watch theirs.
pub(super) fn write(path: &Path, content: impl AsRef<[u8]>) -> anyhow::Result<()> {
    if fs::read(path).is_ok_and(|present| present == content.as_ref()) {
        return Ok(());
    }
    let written = path.parent().map_or(Ok(()), create_dir).and_then(|()| write_private(path, content.as_ref()));
    written.with_context(|| format!("cannot write {}", path.display()))
}

/// Copies a file, or all files in a folder, as [`write()`] does.
pub(super) fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    if !from.is_dir() {
        return write(to, fs::read(from).with_context(|| format!("cannot read {}", from.display()))?);
    }
    entries(from)?.iter().try_for_each(|entry| copy(entry, &to.join(entry.file_name().unwrap_or_default())))
}

/// Deletes a file, if it exists.
pub(super) fn remove(path: &Path) -> anyhow::Result<()> {
    or_default_if_missing(fs::remove_file(path)).with_context(|| format!("cannot delete {}", path.display()))
}

/// Returns a path and everything below it, without following links. A folder comes after its content.
pub(super) fn walk(path: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    if fs::symlink_metadata(path).as_ref().is_ok_and(Metadata::is_dir) {
        for entry in entries(path)? {
            paths.extend(walk(&entry)?);
        }
    }
    paths.push(path.to_owned());
    Ok(paths)
}

/// Gives a file or a folder with its content to a user. The owner of a folder shows that its content is done.
pub(super) fn give(path: &Path, owner: &Account) -> anyhow::Result<()> {
    walk(path)?.iter().try_for_each(|path| give_alone(path, owner))
}

/// Like [`give`], for a folder in which a running process of that user could replace a subfolder with a link.
pub(super) fn give_one_level(folder: &Path, owner: &Account) -> anyhow::Result<()> {
    entries(folder)?.iter().try_for_each(|entry| give_alone(entry, owner))?;
    give_alone(folder, owner)
}

/// Like [`give`], without the content of a folder. The file may be gone, because running nodes rename and delete backups.
pub(super) fn give_alone(path: &Path, owner: &Account) -> anyhow::Result<()> {
    // A network file system may refuse even a change to the same owner.
    if is_owned_by(path, owner) {
        return Ok(());
    }
    or_default_if_missing(lchown(path, Some(owner.user), Some(owner.group)))
        .with_context(|| format!("cannot give {} to the user {}", path.display(), owner.user))
}

/// Returns whether a file belongs to this user.
pub(super) fn is_owned_by(path: &Path, owner: &Account) -> bool {
    fs::symlink_metadata(path).is_ok_and(|file| file.uid() == owner.user)
}

fn or_default_if_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(T::default()) } else { Err(error) })
}
