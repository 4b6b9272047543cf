//! Decides which entries in the `etc` of a manager belong to its ruleset. The caller reads the folders.

use std::ffi::OsStr;
use std::fs::FileType;

use muster_control::{FileKind, RulesetFiles, RulesetPath};

/// Largest number of entries that are read, far above the number of files that a cluster accepts.
const MAX_ENTRIES: usize = 20 * RulesetFiles::COUNT_LIMIT;

/// Ends of the names under which dpkg and RPM unpack a file, or keep another version of it.
const PACKAGE_ENDS: [&str; 8] =
    [".dpkg-bak", ".dpkg-dist", ".dpkg-new", ".dpkg-old", ".dpkg-tmp", ".rpmnew", ".rpmorig", ".rpmsave"];

/// The folders have more than 100,000 entries.
#[derive(Debug, thiserror::Error)]
#[error("more than {MAX_ENTRIES} entries")]
pub struct TooManyEntries;

/// The content of the folders `rules`, `decoders` and `lists`, without hidden, temporary and compiled files.
#[derive(Debug, Default)]
pub struct Listing {
    /// Those of the three folders that exist.
    pub folders: Vec<FileKind>,
    /// The files, in order of their paths.
    pub files: Vec<RulesetPath>,
    /// Other entries that cannot be part of a ruleset, with the reasons. Hosts do not remove them.
    pub left_out: Vec<(String, String)>,
    unread: Vec<String>,
    entries: usize,
}

impl Listing {
    /// Adds one of the three folders. [`next_folder`](Self::next_folder) will return it.
    pub fn add_folder(&mut self, kind: FileKind) {
        self.folders.push(kind);
        self.unread.push(kind.folder().to_owned());
    }

    /// Returns a folder below `etc` whose entries the caller must add. After `None`, the listing is complete.
    pub fn next_folder(&mut self) -> Option<String> {
        if self.unread.is_empty() {
            self.files.sort();
            self.left_out.sort();
        }
        self.unread.pop()
    }

    /// Adds an entry of a folder. `kind` is the type of the entry itself, not of the target of a link.
    ///
    /// # Errors
    /// If there are too many entries.
    pub fn add_entry(&mut self, folder: &str, name: &OsStr, kind: FileType) -> Result<(), TooManyEntries> {
        self.entries += 1;
        if self.entries > MAX_ENTRIES {
            return Err(TooManyEntries);
        }
        if RulesetPath::is_skipped(&name.to_string_lossy()) {
            return Ok(());
        }
        let text = format!("{folder}/{}", name.display());
        match text.parse::<RulesetPath>() {
            Err(invalid) => self.left_out.push((text, invalid.to_string())),
            Ok(_) if name.to_str().is_none() => self.left_out.push((text, "the name is not UTF-8".to_owned())),
            Ok(path) if is_of_package_manager(path.name()) => {
                self.left_out.push((text, "this is a temporary file or a copy of dpkg or RPM".to_owned()));
            }
            Ok(_) if kind.is_dir() => self.unread.push(text),
            Ok(path) if kind.is_file() => self.files.push(path),
            Ok(_) => self.left_out.push((text, "symbolic links and special files are not read".to_owned())),
        }
        Ok(())
    }
}

/// RPM unpacks a file as `NAME;ID`, where the id of its transaction has eight hexadecimal digits.
fn is_of_package_manager(name: &str) -> bool {
    let is_transaction = |id: &str| id.len() == 8 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    PACKAGE_ENDS.iter().any(|end| name.ends_with(end))
        || name.rsplit_once(';').is_some_and(|(_, id)| is_transaction(id))
}
