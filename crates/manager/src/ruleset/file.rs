//! Operations on single files. Each error names its file.

use std::fs;
use std::fs::{File, Metadata};
use std::io;
use std::io::Read;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use muster_net::AtomicFile;

use crate::files;

/// Returns a function that adds the path to an error.
pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Converts the error for a missing file to `None`.
pub(super) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
        other => other.map(Some),
    }
}

/// Returns the metadata of a regular file, or of a link to one.
pub(super) fn metadata(path: &Path) -> io::Result<Option<Metadata>> {
    Ok(if_exists(fs::metadata(path)).map_err(at(path))?.filter(Metadata::is_file))
}

/// Replaces a file in one step, and creates its folder if necessary.
pub(super) fn write(path: &Path, content: impl Read) -> io::Result<()> {
    create_folder(path.parent().unwrap_or(path))?;
    remove_empty_folders(path);
    files::replace(path, content, 0o660).map_err(at(path))
}

/// Copies a file with its time of change, by which analysisd decides whether it compiles a list.
pub(super) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let source = File::open(from).map_err(at(from))?;
    write(to, &source)?;
    File::open(to).and_then(|copy| copy.set_modified(source.metadata()?.modified()?)).map_err(at(to))
}

/// Removes a file, and what an interrupted write has left of it.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    if_exists(fs::remove_file(AtomicFile::temporary(path))).map_err(at(path))?;
    if !path.is_dir() && if_exists(fs::remove_file(path)).map_err(at(path))?.is_some() {
        sync(path.parent().unwrap_or(path)).map_err(at(path))?;
    }
    Ok(())
}

/// Removes a folder that has no files, so that a file can get its name.
pub(super) fn remove_empty_folders(path: &Path) {
    if fs::symlink_metadata(path).is_ok_and(|metadata| metadata.is_dir()) {
        fs::read_dir(path).into_iter().flatten().flatten().for_each(|entry| remove_empty_folders(&entry.path()));
        fs::remove_dir(path).ok(); // if it has files, the following write reports it
    }
}

pub(super) fn create_folder(folder: &Path) -> io::Result<()> {
    let Some(parent) = folder.parent().filter(|_| !folder.is_dir()) else { return Ok(()) };
    create_folder(parent)?;
    files::create_folder(folder).and_then(|()| sync(parent)).map_err(at(folder))
}

pub(super) fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Returns the path of a compiled list.
pub(super) fn compiled(list: &Path) -> PathBuf {
    list.with_added_extension("cdb")
}

/// Lets analysisd compile a list again. It does so only if the list is newer than the compiled one, in whole seconds.
pub(super) fn outdate_compiled(list: &Path) -> io::Result<()> {
    let (Some(text), Some(old)) = (metadata(list)?, metadata(&compiled(list))?) else { return Ok(()) };
    if text.mtime() > old.mtime() {
        return Ok(());
    }
    // Only the owner can set the time. The removal is the second choice, because the running rules may need the file.
    let later = old.modified()? + Duration::from_secs(1);
    File::open(list).and_then(|list| list.set_modified(later)).or_else(|_| remove(&compiled(list)))
}
