//! The files of the ruleset, and the effect of edits on them.

use std::sync::OnceLock;

use imbl::{OrdMap, OrdSet};
use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

use crate::base::{LogIndex, RulesetRefusal, Shared};
use crate::group::FileContent;
use crate::ruleset::{RulesetEdit, RulesetPath};
use crate::security::FileKind;

/// One file of the ruleset.
#[derive(Debug, Encode, Decode)]
pub struct RulesetFile {
    /// Path of the file.
    #[n(0)]
    pub path: RulesetPath,
    /// Content of the file.
    #[n(1)]
    pub content: FileContent,
    /// Id of the change that wrote this content.
    #[n(2)]
    pub revision: LogIndex,
    #[cbor(skip)]
    checksum: OnceLock<String>,
}

impl RulesetFile {
    /// Returns the SHA-256 of a content in hexadecimal digits.
    pub fn checksum_of(content: &[u8]) -> String {
        Sha256::digest(content).iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// Returns the checksum of the file. The first call reads the whole content.
    pub fn checksum(&self) -> &str {
        self.checksum.get_or_init(|| Self::checksum_of(&self.content))
    }
}

/// What the three folders of each host must contain. The limits exist because every node has the files in memory, and
/// every snapshot contains them.
#[derive(Clone, Debug, Default)]
pub struct RulesetFiles {
    pub(super) files: OrdMap<RulesetPath, Shared<RulesetFile>>,
    /// Files that were deleted from folders that are not taken over. A host that was down learns it from here.
    pub(super) deleted: OrdSet<RulesetPath>,
    pub(super) taken_over: OrdSet<FileKind>,
}

impl RulesetFiles {
    /// Largest file, in bytes.
    pub const FILE_BYTES_LIMIT: usize = 32 << 20;
    /// Largest size of all files together, in bytes.
    pub const BYTES_LIMIT: usize = 128 << 20;
    /// Largest number of files. Deleted files count until their folder is taken over.
    pub const COUNT_LIMIT: usize = 5_000;

    /// Returns the files, in order of their paths.
    pub fn iter(&self) -> impl Iterator<Item = &RulesetFile> {
        self.files.values().map(|file| &**file)
    }

    /// Returns the file with this path.
    pub fn get(&self, path: &RulesetPath) -> Option<&RulesetFile> {
        self.files.get(path).map(|file| &**file)
    }

    /// Returns whether the cluster has all files of this kind.
    pub fn is_taken_over(&self, kind: FileKind) -> bool {
        self.taken_over.contains(&kind)
    }

    /// Returns the paths in each folder that the cluster has taken over. Any other file there is drift.
    pub fn paths_by_folder(&self) -> std::collections::BTreeMap<String, Vec<String>> {
        let paths = |kind| self.iter().filter(move |file| file.path.kind() == kind).map(|file| file.path.to_string());
        self.taken_over.iter().map(|kind| (kind.folder().to_owned(), paths(*kind).collect())).collect()
    }

    /// Returns whether the cluster decides if this file should exist. Otherwise each host may have its own.
    pub fn governs(&self, path: &RulesetPath) -> bool {
        self.is_taken_over(path.kind()) || self.stores(path)
    }

    /// Returns the paths that count for [`RulesetFiles::COUNT_LIMIT`].
    pub(crate) fn stored_paths(&self) -> impl Iterator<Item = &RulesetPath> {
        self.files.keys().chain(&self.deleted)
    }

    /// Returns whether a path is one of [`RulesetFiles::stored_paths`].
    pub(crate) fn stores(&self, path: &RulesetPath) -> bool {
        self.files.contains_key(path) || self.deleted.contains(path)
    }

    /// Returns the files after these edits, which have whole files.
    pub(crate) fn edited(&self, edits: &[RulesetEdit], revision: LogIndex) -> Result<Self, RulesetRefusal> {
        let mut next = self.clone();
        for edit in edits {
            match edit {
                RulesetEdit::Create(path, _) if next.files.contains_key(path) => return Err(RulesetRefusal::Exists),
                RulesetEdit::Create(path, content) | RulesetEdit::Replace(path, content) => {
                    next.write(path, content, revision);
                }
                RulesetEdit::Append(..) => return Err(RulesetRefusal::NothingToContinue),
                RulesetEdit::Delete(path) => {
                    if next.governs(path) && next.files.remove(path).is_none() {
                        return Err(RulesetRefusal::Missing);
                    }
                    next.deleted.insert(path.clone());
                }
                RulesetEdit::TakeOver(kind) => _ = next.taken_over.insert(*kind),
            }
        }
        next.deleted = next.deleted.iter().filter(|path| !next.is_taken_over(path.kind())).cloned().collect();
        next.check().map(|()| next)
    }

    /// Returns whether both describe the same folders. `other` is the result of edits of these files.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let is_shared = |(one, other)| Shared::is_same(one, other);
        (self.files.len(), &self.deleted, &self.taken_over) == (other.files.len(), &other.deleted, &other.taken_over)
            && self.files.values().zip(other.files.values()).all(is_shared)
    }

    fn write(&mut self, path: &RulesetPath, content: &FileContent, revision: LogIndex) {
        if self.get(path).is_none_or(|file| file.content != *content) {
            let (path, content) = (path.clone(), content.clone());
            self.deleted.remove(&path);
            self.files
                .insert(path.clone(), Shared::new(RulesetFile { path, content, revision, checksum: OnceLock::new() }));
        }
    }

    fn check(&self) -> Result<(), RulesetRefusal> {
        let sizes = || self.iter().map(|file| file.content.len());
        if sizes().any(|size| size > Self::FILE_BYTES_LIMIT) {
            Err(RulesetRefusal::TooLarge)
        } else if sizes().sum::<usize>() > Self::BYTES_LIMIT
            || self.files.len() + self.deleted.len() > Self::COUNT_LIMIT
        {
            Err(RulesetRefusal::Full)
        } else if self.files.keys().flat_map(RulesetPath::subfolders).any(|folder| self.files.contains_key(&folder)) {
            Err(RulesetRefusal::InTheWay)
        } else {
            Ok(())
        }
    }
}

impl RulesetEdit {
    /// Returns the edits with whole files: each [`RulesetEdit::Append`] becomes part of the edit that it continues.
    pub(crate) fn joined(edits: &[&Self]) -> Result<Vec<Self>, RulesetRefusal> {
        let continues = |one: &&Self, next: &&Self| match (one, next) {
            (Self::Create(path, _) | Self::Replace(path, _) | Self::Append(path, _), Self::Append(next, _)) => {
                path == next
            }
            _ => false,
        };
        let mut joined = Vec::new();
        for pieces in edits.chunk_by(continues) {
            let mut first = pieces[0].clone();
            if let (Self::Create(_, content) | Self::Replace(_, content), 2..) = (&mut first, pieces.len()) {
                *content = FileContent::new(pieces.iter().map(|piece| piece.content()).collect::<Vec<_>>().concat());
            }
            joined.push(first);
        }
        // Room for the removal of all files and for as many new ones.
        let is_full = joined.len() > 2 * RulesetFiles::COUNT_LIMIT + FileKind::ALL.len()
            || joined.iter().map(|edit| edit.content().len()).sum::<usize>() > RulesetFiles::BYTES_LIMIT;
        if is_full { Err(RulesetRefusal::Full) } else { Ok(joined) }
    }

    fn content(&self) -> &[u8] {
        match self {
            Self::Create(_, content) | Self::Replace(_, content) | Self::Append(_, content) => content,
            Self::Delete(_) | Self::TakeOver(_) => &[],
        }
    }
}
