//! File access for code that runs as root. It follows only links that an administrator has made.
//!
//! Clippy forbids the plain functions of the standard library in such code: see `clippy.toml`.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use cap_std::fs::Dir;
use muster_net::AtomicFile;

pub use super::error::read_optional;
pub use super::links::{open, resolve};
use super::{Account, Attributes, SetupError, links};

/// Reads a file.
///
/// # Errors
/// If it is missing or unreadable.
pub fn read(path: &Path) -> Result<Vec<u8>, SetupError> {
    read_optional(path)?.ok_or_else(|| SetupError::file("read", path)(rustix::io::Errno::NOENT.into()))
}

/// Reads a file with the permissions of another user, who may later see its content. That user could have renamed one of
/// root's files. Returns `None` if the file does not exist.
///
/// # Errors
/// If that user cannot read it.
pub fn read_as(account: &Account, path: &Path) -> Result<Option<Vec<u8>>, SetupError> {
    account.run(|| read_optional(path)).map_err(SetupError::file("read", path))?
}

/// Replaces a file atomically. A link with its name is replaced too, not followed.
///
/// # Errors
/// If it cannot be written.
pub fn write(path: &Path, content: &[u8], attributes: Attributes) -> Result<(), SetupError> {
    let write = || {
        let folder = parent(path)?.0.into_std_file();
        let mut file = AtomicFile::create_in(folder, path, &AtomicFile::temporary(path), 0o600)?;
        file.write_all(content)?;
        attributes.give_to(file.file())?;
        file.commit()
    };
    write().map_err(SetupError::file("write", path))
}

/// Writes a file that only the user of this process can read.
///
/// # Errors
/// As for [`write()`].
pub fn write_private(path: &Path, content: &[u8]) -> Result<(), SetupError> {
    write(path, content, Attributes::own(0o600))
}

/// Creates a folder and its parents, if they are missing, and opens it. An existing folder keeps its mode.
///
/// # Errors
/// If it cannot be created.
pub fn create_dir(path: &Path, mode: u32) -> Result<File, SetupError> {
    links::create_folder(path, mode).map(Dir::into_std_file).map_err(SetupError::file("create", path))
}

/// Returns the entries of a folder, except for `lost+found`. A missing folder has none.
///
/// # Errors
/// If it is unreadable.
pub fn entries(path: &Path) -> Result<Vec<PathBuf>, SetupError> {
    let list = || links::open_folder(path)?.entries()?.map(|entry| Ok(path.join(entry?.file_name()))).collect();
    let mut entries: Vec<PathBuf> = or_default_if_missing(list()).map_err(SetupError::file("read", path))?;
    entries.retain(|entry| !entry.ends_with("lost+found"));
    Ok(entries)
}

/// Deletes a file, a link, or a folder with its content, if it exists.
///
/// # Errors
/// If it cannot be deleted.
pub fn remove(path: &Path) -> Result<(), SetupError> {
    let remove = || {
        let (folder, name) = parent(path)?;
        if folder.symlink_metadata(name)?.is_dir() { folder.remove_dir_all(name) } else { folder.remove_file(name) }
    };
    or_default_if_missing(remove()).map_err(SetupError::file("delete", path))
}

/// Renames a file or a folder.
///
/// # Errors
/// If the two paths are on different mounts, or one is not accessible.
pub fn rename(from: &Path, to: &Path) -> Result<(), SetupError> {
    let rename = || {
        let ((old_folder, old_name), (new_folder, new_name)) = (parent(from)?, parent(to)?);
        old_folder.rename(old_name, &new_folder, new_name)
    };
    rename().map_err(SetupError::file("rename", from))
}

/// Opens the folder that contains a path, and returns it with the name in that folder.
fn parent(path: &Path) -> io::Result<(Dir, &Path)> {
    let (folder, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
    Ok((links::open_folder(folder)?, Path::new(name)))
}

fn or_default_if_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(T::default()) } else { Err(error) })
}
