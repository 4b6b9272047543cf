//! Files and directories that only their owner can read.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Creates a directory and its missing parents with mode 0700.
pub fn create_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Writes `bytes` to `path` with mode 0600. The write is atomic and synced.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    muster_net::write_atomically(path, bytes, 0o600)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn private_files_are_for_their_owner_only() {
        let directory = tempfile::tempdir().unwrap();
        let inner = directory.path().join("a/b");
        create_dir(&inner).unwrap();
        let path = inner.join("secret");
        std::fs::write(&path, "readable").unwrap();
        write_private(&path, b"private").unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "private");
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(std::fs::metadata(&inner).unwrap().permissions().mode() & 0o777, 0o700);
    }
}
