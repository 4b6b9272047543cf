//! Replaces a file in one step. Readers see the old or the new content, also after a power failure.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, Mode, OFlags, openat, renameat, unlinkat};

/// Longest file name on Linux. A longer temporary name loses its beginning.
const NAME_MAX: usize = 255;

/// Replaces the file at `path`. The umask applies to `mode`.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn write_atomically(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let mut file = AtomicFile::create(path, mode)?;
    file.write_all(content)?;
    file.commit()
}

/// The new content of a file, in a temporary file beside it. It is deleted unless it is committed.
///
/// A symbolic link with either name is replaced, never followed.
#[derive(Debug)]
pub struct AtomicFile {
    file: File,
    folder: File,
    name: OsString,
    temporary: OsString,
    is_committed: bool,
}

impl AtomicFile {
    /// Returns the usual path of the temporary file. Wazuh's daemons use `NAME.tmp` for their own writes.
    pub fn temporary(path: &Path) -> PathBuf {
        path.with_added_extension("muster.tmp")
    }

    /// Starts the file that will replace `path`. The umask applies to `mode`.
    ///
    /// # Errors
    /// Fails if the folder is missing or not writable.
    pub fn create(path: &Path, mode: u32) -> io::Result<Self> {
        Self::create_as(path, &Self::temporary(path), mode)
    }

    /// Like [`create`](Self::create), with the file name of `temporary`. Concurrent writers need different names.
    ///
    /// # Errors
    /// Fails if the folder is missing or not writable.
    pub fn create_as(path: &Path, temporary: &Path, mode: u32) -> io::Result<Self> {
        let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        Self::create_in(File::open(folder)?, path, temporary, mode)
    }

    /// Like [`create_as`](Self::create_as), in a folder that the caller has opened and checked.
    ///
    /// # Errors
    /// Fails if the folder is not writable.
    pub fn create_in(folder: File, path: &Path, temporary: &Path, mode: u32) -> io::Result<Self> {
        let (name, temporary) = (file_name(path)?, file_name(temporary)?);
        let temporary = OsStr::from_bytes(&temporary.as_bytes()[temporary.len().saturating_sub(NAME_MAX)..]).to_owned();
        // An interrupted write may have left the file. If it cannot be deleted, the next call fails.
        _ = unlinkat(&folder, &temporary, AtFlags::empty());
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let file = File::from(openat(&folder, &temporary, flags, Mode::from_raw_mode(mode))?);
        Ok(Self { file, folder, name, temporary, is_committed: false })
    }

    /// Returns the temporary file, to set its owner or mode, or to read it back.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Syncs the content, renames the file, and syncs the folder.
    ///
    /// # Errors
    /// Fails if one of these steps fails. Only the last one leaves the new content in place.
    pub fn commit(mut self) -> io::Result<()> {
        self.file.sync_all()?;
        renameat(&self.folder, &self.temporary, &self.folder, &self.name)?;
        self.is_committed = true;
        match self.folder.sync_all() {
            Err(error) if error.kind() == ErrorKind::InvalidInput => Ok(()), // some network shares cannot sync a folder
            synced => synced,
        }
    }
}

/// Returns the last part of a path. A path that ends with a slash names a folder.
fn file_name(path: &Path) -> io::Result<OsString> {
    let name = path.file_name().filter(|name| path.as_os_str().as_bytes().ends_with(name.as_bytes()));
    name.map(OsStr::to_owned).ok_or_else(|| ErrorKind::IsADirectory.into())
}

impl Write for AtomicFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for AtomicFile {
    fn drop(&mut self) {
        if !self.is_committed {
            _ = unlinkat(&self.folder, &self.temporary, AtFlags::empty());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn uncommitted_file_leaves_no_trace() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        fs::write(&path, "old").unwrap();
        AtomicFile::create(&path, 0o600).unwrap().write_all(b"new").unwrap();
        assert!(write_atomically(&folder.path().join("folder/"), b"new", 0o600).is_err());
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn file_may_have_the_longest_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x".repeat(NAME_MAX));
        write_atomically(&path, b"new", 0o600).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
    }

    #[test]
    fn symbolic_links_are_replaced_and_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let [path, other] = ["file", "other"].map(|name| folder.path().join(name));
        fs::write(&other, "other").unwrap();
        symlink(&other, &path).unwrap();
        symlink(&other, AtomicFile::temporary(&path)).unwrap();
        write_atomically(&path, b"new", 0o600).unwrap();
        assert_eq!([&path, &other].map(|path| fs::read_to_string(path).unwrap()), ["new", "other"]);
        assert_eq!(fs::symlink_metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }
}
