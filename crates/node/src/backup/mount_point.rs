//! Notices that the file system of the backups is not mounted. A backup would otherwise go to the disk below it.
//!
//! The device number of a share changes with each mount, so the node remembers the mount point.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context, ensure};
use muster_cli::private_files::write_private;

/// File in the data directory with `backup.directory`, a line feed, and the mount point that this directory had.
const FILE: &str = "backup-mount-point";

/// Checks that `directory` is still below its earlier mount point, and stores the present one.
pub(super) fn check(directory: &Path, data_dir: &Path) -> anyhow::Result<()> {
    let present =
        mount_point(directory).with_context(|| format!("cannot use backup.directory = {}", directory.display()))?;
    let (file, first_line) = (data_dir.join(FILE), [directory.as_os_str().as_bytes(), b"\n"].concat());
    let stored = match fs::read(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read.with_context(|| format!("cannot read {}", file.display()))?,
    };
    let earlier = stored.strip_prefix(&first_line[..]).map(|rest| Path::new(OsStr::from_bytes(rest)));
    if let Some(earlier) = earlier {
        ensure!(
            present.starts_with(earlier),
            "{} is not mounted, but the earlier backups are there; mount it, or delete {} to accept the new place",
            earlier.display(),
            file.display()
        );
    }
    if earlier != Some(&present) {
        let written = write_private(&file, &[&first_line[..], present.as_os_str().as_bytes()].concat());
        written.with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(())
}

/// Returns the top directory of the file system on which `directory` is, or would be created.
fn mount_point(directory: &Path) -> io::Result<PathBuf> {
    let directory = std::path::absolute(directory)?;
    let mut top = directory.ancestors().find(|path| path.exists()).unwrap_or(&directory).canonicalize()?;
    let device = fs::metadata(&top)?.dev();
    while top.parent().map(fs::metadata).transpose()?.is_some_and(|parent| parent.dev() == device) {
        top.pop();
    }
    Ok(top)
}
