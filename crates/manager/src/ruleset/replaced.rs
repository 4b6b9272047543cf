//! Copies of local files that the cluster never had.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::file;
use super::file::at;

/// Number of copies of one file. A job that rewrites a list every hour must not fill the disk.
const MAX_COPIES: usize = 10;

/// Copies a file to `folder/CHECKSUM`, and returns this path. Of its earlier copies, it keeps the first one and the latest ones.
pub(super) fn keep_copy(path: &Path, checksum: &str, folder: &Path) -> io::Result<PathBuf> {
    let copy = folder.join(checksum.get(..16).unwrap_or(checksum));
    if copy.exists() {
        return Ok(copy);
    }
    file::write(&copy, fs::File::open(path).map_err(at(path))?)?;
    // The time of the file system is too coarse for the order of the copies.
    fs::File::open(&copy).and_then(|copy| copy.set_modified(SystemTime::now())).map_err(at(&copy))?;
    tracing::warn!(path = %path.display(), copy = %copy.display(), "local file differs from the ruleset, copy kept");
    let entries = fs::read_dir(folder).map_err(at(folder))?.flatten().map(|entry| entry.path());
    let others = entries.filter(|other| *other != copy && other.is_file());
    let mut others: Vec<_> = others.map(|other| (other.metadata().and_then(|it| it.modified()).ok(), other)).collect();
    others.sort();
    let excess = (others.len() + 1).saturating_sub(MAX_COPIES);
    others.iter().skip(1).take(excess).try_for_each(|(_, other)| file::remove(other))?;
    Ok(copy)
}
