//! Detects private keys and passwords in files that other users can read.

use std::fmt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// File with a private key or a password that every user of the machine can read.
#[derive(Debug, PartialEq, Eq)]
pub struct ExposedFile {
    /// The file.
    pub path: PathBuf,
    /// Its permissions.
    mode: u32,
}

impl ExposedFile {
    /// Checks the permissions of a file. Returns `None` if they are correct, or if the path is no regular file.
    ///
    /// Read permission for the group is allowed, because Wazuh shares `authd.pass` with its daemons in this way.
    pub fn check(path: &Path) -> Option<Self> {
        let metadata = std::fs::metadata(path).ok().filter(std::fs::Metadata::is_file)?;
        let mode = metadata.permissions().mode() & 0o7777;
        (mode & 0o004 != 0).then(|| Self { path: path.to_owned(), mode })
    }

    /// Returns the permissions in octal digits.
    pub fn mode(&self) -> String {
        format!("{:04o}", self.mode)
    }

    /// Returns the command that corrects the permissions. The permissions of the group stay, because the node may need
    /// them: packages give the files in `/etc/muster` to root and the group of the node.
    pub fn fix(&self) -> String {
        format!("chmod o= {}", self.path.display())
    }
}

impl fmt::Display for ExposedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "other users can read {} (mode {}), run: {}", self.path.display(), self.mode(), self.fix())
    }
}

/// Prints a warning to standard error if other users can read a private file. For commands without a log.
pub fn warn_if_exposed(path: &Path) {
    if let Some(file) = ExposedFile::check(path) {
        eprintln!("muster: warning: {file}");
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::fs::Permissions;

    use super::*;

    #[test]
    fn a_file_is_exposed_if_every_user_can_read_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("node.key");
        assert_eq!(ExposedFile::check(&path), None, "a missing file");
        fs::write(&path, "secret").unwrap();
        for (mode, is_exposed) in [(0o600, false), (0o640, false), (0o644, true), (0o604, true)] {
            fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            assert_eq!(ExposedFile::check(&path).is_some(), is_exposed, "{mode:o}");
        }
        let text = ExposedFile::check(&path).unwrap().to_string();
        let path = path.display();
        assert_eq!(text, format!("other users can read {path} (mode 0604), run: chmod o= {path}"));
    }

    #[test]
    fn directory_is_not_reported_as_exposed() {
        assert_eq!(ExposedFile::check(Path::new("/")), None);
    }
}
