//! Creates files and folders that the daemons of the manager can use, whatever the user and umask of the node are.

use std::fs;
use std::fs::Permissions;
use std::io;
use std::io::{ErrorKind, Read};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown, lchown};
use std::path::Path;

use muster_net::AtomicFile;

/// Mode of a folder.
const FOLDER_MODE: u32 = 0o770;

/// Replaces a file in one step.
///
/// # Errors
/// If the file cannot be written.
pub(crate) fn replace(path: &Path, mut content: impl Read, mode: u32) -> io::Result<()> {
    let mut file = AtomicFile::create(path, 0o600)?;
    inherit_owner(path, |user, group| fchown(file.file(), user, group));
    file.file().set_permissions(Permissions::from_mode(mode))?;
    io::copy(&mut content, &mut file)?;
    file.commit()
}

/// Creates a folder unless it exists. Its parent must exist.
///
/// # Errors
/// If it cannot be created.
pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    match fs::create_dir(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        created => created.and_then(|()| give_to_manager(path, FOLDER_MODE)),
    }
}

/// Returns whether somebody has written this regular file on the host. A package gives its files the time of its build.
pub(crate) fn is_written_here(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|file| file.is_file() && file.ctime().abs_diff(file.mtime()) < 60)
}

/// Sets the mode, and the owner and group of the parent as far as this process may.
pub(crate) fn give_to_manager(path: &Path, mode: u32) -> io::Result<()> {
    inherit_owner(path, |user, group| lchown(path, user, group));
    fs::set_permissions(path, Permissions::from_mode(mode))
}

fn inherit_owner(path: &Path, chown: impl Fn(Option<u32>, Option<u32>) -> io::Result<()>) {
    if let Some(parent) = path.parent().and_then(|parent| fs::metadata(parent).ok()) {
        _ = chown(Some(parent.uid()), Some(parent.gid())).or_else(|_| chown(None, Some(parent.gid())));
    }
}
