//! Follows only links that an administrator has made.
//!
//! The setup runs as root, in folders that the user of the manager can write. A link of this user could lead it to any
//! file of the host, and can appear at any moment. So the setup opens a file or folder once, checks where it is, and then
//! works only through that handle.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{self, Component, Path, PathBuf};

use cap_std::fs::{Dir, DirBuilder, DirBuilderExt as _};
use rustix::fs::{Mode, OFlags};

/// Number of links in one path, as in Linux.
const MAX_LINKS: usize = 40;

/// Mode of a new folder that only leads to other files.
pub(super) const PARENT_MODE: u32 = 0o755;

/// Returns the absolute path without links. The file need not exist.
///
/// # Errors
/// If a link on the way belongs neither to root nor to the user of this process.
pub fn resolve(path: &Path) -> io::Result<PathBuf> {
    let own = rustix::process::geteuid().as_raw();
    follow(&path::absolute(path)?, &|owner| owner == 0 || owner == own, MAX_LINKS)
}

/// Opens a file or folder through [`resolve`], also if a link appears meanwhile.
///
/// # Errors
/// As for [`resolve`], or if it cannot be opened.
pub fn open(path: &Path) -> io::Result<File> {
    let path = resolve(path)?;
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let file = OpenOptions::new().read(true).custom_flags(flags.bits().cast_signed()).open(&path)?;
    if fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))? != path {
        return Err(io::Error::other("the path has just changed; run the command again"));
    }
    Ok(file)
}

/// Opens a folder like [`open`]. Links in it cannot lead out of it.
///
/// # Errors
/// As for [`open`].
pub(super) fn open_folder(path: &Path) -> io::Result<Dir> {
    open(path).map(Dir::from_std_file)
}

/// Opens a folder like [`open_folder`], and creates it and its parents if they are missing.
///
/// # Errors
/// As for [`open`], or if it cannot be created.
pub(super) fn create_folder(path: &Path, mode: u32) -> io::Result<Dir> {
    match (open_folder(path), path.parent().zip(path.file_name())) {
        (Err(error), Some((parent, name))) if error.kind() == io::ErrorKind::NotFound => {
            create_folder(parent, PARENT_MODE)?.create_dir_with(name, DirBuilder::new().mode(mode))?;
            let folder = open_folder(path)?;
            rustix::fs::fchmod(&folder, Mode::from_raw_mode(mode))?; // whatever the umask is
            Ok(folder)
        }
        (opened, _) => opened,
    }
}

fn follow(path: &Path, is_trusted: &impl Fn(u32) -> bool, links_left: usize) -> io::Result<PathBuf> {
    let mut resolved = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            resolved.pop();
            continue;
        }
        let next = resolved.join(component);
        resolved = match read_link(&next) {
            None => next,
            Some((owner, _)) if !is_trusted(owner) => {
                let remedy = "replace it with a file, or check its target and give it to root with chown -h";
                return Err(io::Error::other(format!(
                    "{} is a symbolic link that root does not own; {remedy}",
                    next.display()
                )));
            }
            Some(_) if links_left == 0 => return Err(rustix::io::Errno::LOOP.into()),
            Some((_, target)) => follow(&resolved.join(target), is_trusted, links_left - 1)?,
        };
    }
    Ok(resolved)
}

/// Returns the owner and the target of one and the same link. `None` if the path is no link.
fn read_link(path: &Path) -> Option<(u32, OsString)> {
    let link = rustix::fs::open(path, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty()).ok()?;
    let target = rustix::fs::readlinkat(&link, "", Vec::new()).ok()?;
    Some((rustix::fs::fstat(&link).ok()?.st_uid, OsString::from_vec(target.into_bytes())))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn link_of_another_user_is_not_followed() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        fs::create_dir(root.join("etc")).unwrap();
        symlink("../bin", root.join("etc/rules")).unwrap();
        let path = root.join("etc/rules/new.xml");
        assert_eq!(resolve(&path).unwrap(), root.join("bin/new.xml"));
        let refused = follow(&path, &|_| false, MAX_LINKS).unwrap_err().to_string();
        assert!(refused.contains("etc/rules is a symbolic link that root does not own"), "{refused}");
        symlink("circle", root.join("circle")).unwrap();
        assert!(resolve(&root.join("circle")).is_err());
    }
}
