//! The previous versions of the files that a write changes, until the write is kept or undone.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::file;
use super::file::{at, if_exists};

/// A folder with the list of the files, and their previous versions under their positions in this list.
pub(super) struct Journal {
    etc: PathBuf,
    folder: PathBuf,
}

/// A file that the write changes.
#[derive(Deserialize, Serialize)]
pub(super) struct JournalEntry {
    /// Path below `etc`.
    pub(super) path: String,
    existed: bool,
}

impl Journal {
    pub(super) fn new(etc: &Path, folder: PathBuf) -> Self {
        Self { etc: etc.to_owned(), folder }
    }

    fn list(&self) -> PathBuf {
        self.folder.join("files.json")
    }

    /// Stores the present versions of these files. They are durable before the list, and the list before the write.
    pub(super) fn begin(&self, paths: Vec<String>) -> io::Result<()> {
        self.end()?;
        file::create_folder(&self.folder)?;
        let mut entries = Vec::new();
        for (number, path) in paths.into_iter().enumerate() {
            let (present, former) = (self.etc.join(&path), self.folder.join(number.to_string()));
            let existed = file::metadata(&present)?.is_some();
            // A link keeps the owner, and needs no free space. It fails if the folder is a volume of its own.
            if existed && fs::hard_link(&present, &former).is_err() {
                file::copy(&present, &former)?;
            }
            entries.push(JournalEntry { path, existed });
        }
        file::sync(&self.folder).map_err(at(&self.folder))?;
        file::write(&self.list(), &serde_json::to_vec(&entries)?[..])
    }

    /// Returns the files of the open write. There are none if no write is open.
    pub(super) fn entries(&self) -> io::Result<Vec<JournalEntry>> {
        let read =
            || if_exists(fs::read(self.list()))?.map_or(Ok(Vec::new()), |list| Ok(serde_json::from_slice(&list)?));
        read().map_err(at(&self.list()))
    }

    /// Restores the previous versions. It can be repeated after an interruption. It returns the first error only after it
    /// has tried all files, because any of them may stop the next start of analysisd.
    pub(super) fn restore(&self, entries: &[JournalEntry]) -> io::Result<()> {
        // In reverse order, because a new file or folder may have the name of a removed one.
        let results: Vec<_> =
            entries.iter().enumerate().rev().map(|(number, one)| self.restore_one(number, one)).collect();
        results.into_iter().collect()
    }

    fn restore_one(&self, number: usize, JournalEntry { path, existed }: &JournalEntry) -> io::Result<()> {
        let (present, former) = (self.etc.join(path), self.folder.join(number.to_string()));
        let folder = present.parent().unwrap_or(&self.etc);
        if !existed {
            return file::remove(&present);
        }
        if former.symlink_metadata().is_err() {
            return Ok(()); // it was restored before an interruption
        }
        file::create_folder(folder)?;
        file::remove_empty_folders(&present);
        // A file that the node cannot write has not changed either.
        let is_unchanged = || matches!((fs::read(&present), fs::read(&former)), (Ok(now), Ok(before)) if now == before);
        fs::rename(&former, &present)
            .and_then(|()| file::sync(folder))
            .or_else(|_| file::copy(&former, &present))
            .or_else(|error| if is_unchanged() { Ok(()) } else { Err(error) })
    }

    /// Closes the write. It cannot be undone after this.
    pub(super) fn end(&self) -> io::Result<()> {
        file::remove(&self.list())?;
        if_exists(fs::remove_dir_all(&self.folder)).map(drop).map_err(at(&self.folder))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_error_does_not_stop_the_restore() {
        let directory = tempfile::tempdir().unwrap();
        let (etc, paths) = (directory.path(), ["decoder.xml", "list"]);
        paths.iter().for_each(|path| fs::write(etc.join(path), "good").unwrap());
        let journal = Journal::new(etc, etc.join("journal"));
        journal.begin(paths.map(str::to_owned).into()).unwrap();
        file::write(&etc.join("decoder.xml"), &b"bad"[..]).unwrap();
        fs::remove_file(etc.join("list")).unwrap();
        file::write(&etc.join("list/in-the-way"), &b""[..]).unwrap();
        assert!(journal.restore(&journal.entries().unwrap()).is_err());
        assert_eq!(fs::read(etc.join("decoder.xml")).unwrap(), b"good");
    }
}
