//! The files of all groups.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use imbl::{OrdMap, OrdSet};
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::base::{GroupName, LogIndex, Millis, Refusal, Shared, levels};
use crate::group::secrets::holds_secret;
use crate::group::{FilePath, PreviousContent};

/// Content of `agent.conf` in a new group. Agents accept it, and it configures nothing.
///
/// It is part of the result of `apply`, so a change of this text needs a new feature level.
pub const EMPTY_AGENT_CONF: &str = "<agent_config>\n  <!-- Settings of the agents in this group -->\n</agent_config>\n";

/// Content of `agent.conf` in a group that a restore has recovered without its files. Its members get no files.
///
/// States contain this text, so never change it.
pub const LOST_AGENT_CONF: &str =
    "<agent_config>\n  <!-- Lost in a restore. Members get no files until you replace this one. -->\n</agent_config>\n";

/// Time after which outstanding group files are a problem: 5 min. A node has then sent them several times.
pub const FILES_OVERDUE_AFTER: Millis = Millis::from_secs(300);

/// Content of a file. Copies of the state and responses share the bytes.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct FileContent(Arc<[u8]>);
levels! { value FileContent }

/// One file of a group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GroupFile {
    /// Path of the file.
    #[n(0)]
    pub path: FilePath,
    /// Content of the file.
    #[n(1)]
    pub content: FileContent,
    /// Log index of the last change.
    #[n(2)]
    pub revision: LogIndex,
    /// Content before the last change. New files have none.
    #[n(3)]
    pub previous: Option<Shared<PreviousContent>>,
}

impl GroupFile {
    /// Returns the size of the former content, in bytes.
    pub(crate) fn previous_len(&self) -> usize {
        self.previous.as_ref().and_then(|previous| previous.content.as_ref()).map_or(0, |content| content.len())
    }
}

/// Files of one group, in the order of the bundle.
pub(crate) type Directory = OrdMap<FilePath, GroupFile>;

/// What some files count for in a share.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FileUsage {
    /// Number of the files. The `agent.conf` that each group has does not count.
    pub(crate) count: usize,
    pub(crate) bytes: usize,
    /// Size of the former contents.
    pub(crate) previous_bytes: usize,
}

impl FileUsage {
    fn of(file: &GroupFile) -> Self {
        let count = usize::from(!file.path.is_agent_conf());
        Self { count, bytes: file.content.len(), previous_bytes: file.previous_len() }
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.count += other.count;
        self.bytes += other.bytes;
        self.previous_bytes += other.previous_bytes;
    }

    pub(crate) fn subtract(&mut self, part: Self) {
        self.count -= part.count;
        self.bytes -= part.bytes;
        self.previous_bytes -= part.previous_bytes;
    }
}

/// The files of one group, with their sums.
#[derive(Clone, Debug, Default)]
struct CountedFiles {
    files: Directory,
    usage: FileUsage,
    with_secrets: OrdSet<FilePath>,
}

/// Compares only the sums, so that [`GroupFiles::usage_since`] reads no file.
impl PartialEq for CountedFiles {
    fn eq(&self, other: &Self) -> bool {
        self.usage == other.usage
    }
}

/// The files of all groups. The limits apply to all groups together, because every node has the files in memory and
/// every snapshot contains them.
#[derive(Clone, Debug, Default)]
pub struct GroupFiles {
    by_group: OrdMap<GroupName, CountedFiles>,
    count: usize,
    usage: FileUsage,
}

impl GroupFiles {
    /// Largest file, in bytes.
    pub const FILE_BYTES_LIMIT: usize = 10 << 20;
    /// Largest size of all files together, in bytes.
    pub const BYTES_LIMIT: usize = 64 << 20;
    /// Largest number of files. The `agent.conf` that each group has does not count.
    pub const COUNT_LIMIT: usize = 10_000;
    /// Largest size of all former contents together, in bytes. Larger ones are not stored.
    pub const PREVIOUS_BYTES_LIMIT: usize = 16 << 20;

    /// Returns the number of files.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Returns whether there are no files.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the size of all files, in bytes.
    pub fn bytes(&self) -> usize {
        self.usage.bytes
    }

    /// Returns the size of all former contents, in bytes.
    pub(crate) fn previous_bytes(&self) -> usize {
        self.usage.previous_bytes
    }

    /// Returns the sums over all groups.
    pub(crate) fn usage(&self) -> FileUsage {
        self.usage
    }

    /// Returns the sums of one group.
    pub(crate) fn usage_of(&self, group: &GroupName) -> FileUsage {
        self.by_group.get(group).map(|counted| counted.usage).unwrap_or_default()
    }

    /// Returns the groups that have other sums than in `before`, with the former and the present ones. It skips the
    /// parts that both maps share.
    pub(crate) fn usage_since<'a>(
        &'a self,
        before: &'a Self,
    ) -> impl Iterator<Item = (&'a GroupName, FileUsage, FileUsage)> {
        before.by_group.diff(&self.by_group).map(|item| match item {
            DiffItem::Add(group, new) => (group, FileUsage::default(), new.usage),
            DiffItem::Remove(group, old) => (group, old.usage, FileUsage::default()),
            DiffItem::Update { old: (group, old), new: (_, new) } => (group, old.usage, new.usage),
        })
    }

    /// Returns the files of a group, in order of their paths.
    pub fn of(&self, group: &GroupName) -> impl Iterator<Item = &GroupFile> {
        self.directory(group).into_iter().flat_map(OrdMap::values)
    }

    /// Returns the file with this path.
    pub fn get(&self, group: &GroupName, path: &FilePath) -> Option<&GroupFile> {
        self.directory(group)?.get(path)
    }

    /// Returns all files with their groups.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&GroupName, &GroupFile)> {
        self.by_group.iter().flat_map(|(group, counted)| counted.files.values().map(move |file| (group, file)))
    }

    pub(crate) fn directory(&self, group: &GroupName) -> Option<&Directory> {
        self.by_group.get(group).map(|counted| &counted.files)
    }

    /// Returns whether a file of the group holds a secret.
    pub(crate) fn has_secrets(&self, group: &GroupName) -> bool {
        self.by_group.get(group).is_some_and(|counted| !counted.with_secrets.is_empty())
    }

    /// Checks whether the path conflicts with another file on any agent: it is a directory, or one of its directories
    /// is a file.
    pub(crate) fn has_path_conflict(&self, group: &GroupName, path: &FilePath) -> bool {
        self.directory(group).is_some_and(|files| files.keys().any(|other| path.conflicts_with(other)))
    }

    pub(crate) fn insert(&mut self, group: &GroupName, file: GroupFile) {
        let has_secret = match self.by_group.get(group).zip(self.get(group, &file.path)) {
            Some((counted, known)) if known.content == file.content => counted.with_secrets.contains(&file.path),
            _ => holds_secret(&file.content),
        };
        // Even without a result, a removal would copy the nodes of the tree that earlier states share.
        if self.directory(group).is_some_and(|files| files.contains_key(&file.path)) {
            self.remove(group, &file.path);
        }
        self.count += 1;
        self.usage.add(FileUsage::of(&file));
        let mut counted = self.by_group.get(group).cloned().unwrap_or_default();
        counted.usage.add(FileUsage::of(&file));
        counted.with_secrets.extend(has_secret.then(|| file.path.clone()));
        counted.files.insert(file.path.clone(), file);
        self.by_group.insert(group.clone(), counted);
    }

    pub(crate) fn remove(&mut self, group: &GroupName, path: &FilePath) -> Option<GroupFile> {
        let counted = self.by_group.get_mut(group)?;
        let file = counted.files.remove(path)?;
        counted.with_secrets.remove(path);
        counted.usage.subtract(FileUsage::of(&file));
        if counted.files.is_empty() {
            self.by_group.remove(group);
        }
        self.count -= 1;
        self.usage.subtract(FileUsage::of(&file));
        Some(file)
    }

    pub(crate) fn remove_group(&mut self, group: &GroupName) {
        let Some(counted) = self.by_group.remove(group) else { return };
        self.count -= counted.files.len();
        self.usage.subtract(counted.usage);
    }
}

impl FileContent {
    /// Returns a content with these bytes.
    pub fn new(bytes: impl Into<Arc<[u8]>>) -> Self {
        Self(bytes.into())
    }

    /// Checks whether a group file may have this content.
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        if self.len() > GroupFiles::FILE_BYTES_LIMIT {
            return Err(Refusal::FileTooLarge);
        }
        if self.contains(&0) { Err(Refusal::FileBinary) } else { Ok(()) }
    }
}

impl Deref for FileContent {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl AsRef<[u8]> for FileContent {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// Prints only the size: logs show refused changes, and files may contain secrets.
impl fmt::Debug for FileContent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.len())
    }
}

impl<C> Encode<C> for FileContent {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.bytes(&self.0)?.ok()
    }
}

impl<'b, C> Decode<'b, C> for FileContent {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        d.bytes().map(Self::new)
    }
}
