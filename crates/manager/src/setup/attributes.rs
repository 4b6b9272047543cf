//! Owner, group and mode of a file.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use serde::{Deserialize, Serialize};

/// Owner, group and mode of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    /// Id of the owner.
    pub user: u32,
    /// Id of the group.
    pub group: u32,
    /// Permission bits.
    pub mode: u32,
}

impl Attributes {
    /// Reads the attributes of a file, or of the target of a link.
    ///
    /// # Errors
    /// If the file is missing.
    pub fn read(path: &Path) -> io::Result<Self> {
        std::fs::metadata(path).map(|metadata| Self::of(&metadata))
    }

    /// Returns the attributes of a file of this process.
    pub fn own(mode: u32) -> Self {
        Self { user: rustix::process::geteuid().as_raw(), group: rustix::process::getegid().as_raw(), mode }
    }

    pub(super) fn of(metadata: &Metadata) -> Self {
        Self { user: metadata.uid(), group: metadata.gid(), mode: metadata.mode() & 0o7777 }
    }

    /// Sets the attributes of an open file.
    ///
    /// # Errors
    /// If the process may not change them.
    pub fn give_to(self, file: &File) -> io::Result<()> {
        std::os::unix::fs::fchown(file, Some(self.user), Some(self.group))?;
        file.set_permissions(PermissionsExt::from_mode(self.mode))
    }

    #[cfg(test)]
    pub(super) fn write(self, path: &Path) -> io::Result<()> {
        self.give_to(&File::open(path)?)
    }
}
