//! The files of all groups.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use imbl::OrdMap;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::base::{GroupName, LogIndex, Millis, Refusal, Shared};
use crate::group::{FilePath, PreviousContent};

/// Content of `agent.conf` in a new group. Agents accept it, and it configures nothing.
///
/// It is part of the result of `apply`, so a change of this text needs a new feature level.
pub const EMPTY_AGENT_CONF: &str = "<agent_config>\n  <!-- Settings of the agents in this group -->\n</agent_config>\n";

/// Time after which outstanding group files are a problem: 5 min. A node has then sent them several times.
pub const FILES_OVERDUE_AFTER: Millis = Millis::from_secs(300);

/// Content of a file. Copies of the state and responses share the bytes.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct FileContent(Arc<[u8]>);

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

/// The files of all groups. The limits apply to all groups together, because every node has the files in memory and
/// every snapshot contains them.
#[derive(Clone, Debug, Default)]
pub struct GroupFiles {
    by_group: OrdMap<GroupName, Directory>,
    count: usize,
    bytes: usize,
    previous_bytes: usize,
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
        self.bytes
    }

    /// Returns the size of all former contents, in bytes.
    pub(crate) fn previous_bytes(&self) -> usize {
        self.previous_bytes
    }

    /// Returns the files of a group, in order of their paths.
    pub fn of(&self, group: &GroupName) -> impl Iterator<Item = &GroupFile> {
        self.by_group.get(group).into_iter().flat_map(OrdMap::values)
    }

    /// Returns the file with this path.
    pub fn get(&self, group: &GroupName, path: &FilePath) -> Option<&GroupFile> {
        self.by_group.get(group)?.get(path)
    }

    /// Returns all files with their groups.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&GroupName, &GroupFile)> {
        self.by_group.iter().flat_map(|(group, files)| files.values().map(move |file| (group, file)))
    }

    pub(crate) fn directory(&self, group: &GroupName) -> Option<&Directory> {
        self.by_group.get(group)
    }

    /// Checks whether the path conflicts with another file on any agent: it is a directory, or one of its directories
    /// is a file.
    pub(crate) fn has_path_conflict(&self, group: &GroupName, path: &FilePath) -> bool {
        self.by_group.get(group).is_some_and(|files| files.keys().any(|other| path.conflicts_with(other)))
    }

    pub(crate) fn insert(&mut self, group: &GroupName, file: GroupFile) {
        // Even without a result, a removal would copy the nodes of the tree that earlier states share.
        if self.by_group.get(group).is_some_and(|files| files.contains_key(&file.path)) {
            self.remove(group, &file.path);
        }
        self.count += 1;
        self.bytes += file.content.len();
        self.previous_bytes += file.previous_len();
        let mut files = self.by_group.get(group).cloned().unwrap_or_default();
        files.insert(file.path.clone(), file);
        self.by_group.insert(group.clone(), files);
    }

    pub(crate) fn remove(&mut self, group: &GroupName, path: &FilePath) -> Option<GroupFile> {
        let files = self.by_group.get_mut(group)?;
        let file = files.remove(path)?;
        if files.is_empty() {
            self.by_group.remove(group);
        }
        self.count -= 1;
        self.bytes -= file.content.len();
        self.previous_bytes -= file.previous_len();
        Some(file)
    }

    pub(crate) fn remove_group(&mut self, group: &GroupName) {
        let Some(files) = self.by_group.remove(group) else { return };
        self.count -= files.len();
        self.bytes -= files.values().map(|file| file.content.len()).sum::<usize>();
        self.previous_bytes -= files.values().map(GroupFile::previous_len).sum::<usize>();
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
