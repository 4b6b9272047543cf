//! A small file system that a test can fill.

use std::fs;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::machine::root;

/// A tmpfs with a fixed size. It is unmounted when this is dropped.
#[derive(Debug)]
pub struct Tmpfs {
    directory: TempDir,
}

impl Tmpfs {
    /// Mounts a tmpfs.
    ///
    /// # Panics
    /// If this process is not root, or cannot mount it.
    pub fn mount(mebibytes: u32) -> Self {
        root::require_root("mount a file system");
        let directory = tempfile::tempdir().expect("the directory is accessible");
        let options = format!("size={mebibytes}m");
        let arguments = ["-t", "tmpfs", "-o", &options, "muster-test"];
        let status = Command::new("mount").args(arguments).arg(directory.path()).status().expect("mount starts");
        assert!(status.success(), "mount: {status}");
        Self { directory }
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Writes a file until only `leave` bytes are free. Stops early if other processes fill the file system.
    ///
    /// # Panics
    /// If a write fails for another reason.
    pub fn fill(&self, leave: u64) {
        let mut file =
            fs::OpenOptions::new().create(true).append(true).open(self.filler()).expect("the file is accessible");
        let block = [0; 4096];
        for _ in 0..self.free().saturating_sub(leave) / block.len() as u64 {
            match file.write_all(&block) {
                Err(error) if error.kind() == ErrorKind::StorageFull => return,
                written => written.expect("the disk accepts writes"),
            }
        }
    }

    /// Removes the file of [`Tmpfs::fill`].
    ///
    /// # Panics
    /// If there is none.
    pub fn clear(&self) {
        fs::remove_file(self.filler()).expect("the file of `fill` exists");
    }

    /// Returns the free space in bytes.
    ///
    /// # Panics
    /// If `stat` fails.
    pub fn free(&self) -> u64 {
        let printed = Command::new("stat").args(["--file-system", "--format=%a %S"]).arg(self.path()).output();
        let printed = String::from_utf8(printed.expect("stat starts").stdout).expect("the output is UTF-8");
        let mut numbers = printed.split_whitespace().map(|number| number.parse::<u64>().expect("stat prints numbers"));
        numbers.next().expect("the number of free blocks") * numbers.next().expect("the block size")
    }

    fn filler(&self) -> PathBuf {
        self.path().join("filler")
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        // The unmount is lazy, because a node that is being killed may still use the file system.
        let unmounted = Command::new("umount").arg("--lazy").arg(self.path()).status();
        if !unmounted.is_ok_and(|status| status.success()) {
            eprintln!("{} is still mounted", self.path().display());
        }
    }
}
