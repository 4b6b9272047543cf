//! File contents of former versions. Equal contents are stored once, in memory and in snapshots.

use imbl::OrdMap;
use minicbor::{Decode, Encode};
use sha2::{Digest, Sha256};

use crate::group::FileContent;

/// SHA-256 of a content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub(super) struct ContentId(#[cbor(n(0), with = "minicbor::bytes")] [u8; 32]);

/// Contents by id, each with the number of its uses. A content is removed with its last use.
#[derive(Clone, Debug, Default)]
pub(super) struct Contents(OrdMap<ContentId, (FileContent, usize)>);

impl Contents {
    pub(super) fn get(&self, id: ContentId) -> Option<&FileContent> {
        self.0.get(&id).map(|(content, _)| content)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (ContentId, &FileContent)> {
        self.0.iter().map(|(id, (content, _))| (*id, content))
    }

    /// Stores a content. A call of [`Contents::acquire`] must follow.
    pub(super) fn add(&mut self, content: FileContent) -> ContentId {
        let id = ContentId(Sha256::digest(&*content).into());
        self.restore(id, content);
        id
    }

    /// Like [`Contents::add`], for a content whose id is known.
    pub(super) fn restore(&mut self, id: ContentId, content: FileContent) {
        if !self.0.contains_key(&id) {
            self.0.insert(id, (content, 0));
        }
    }

    /// Counts a use of a content. Returns its size in bytes.
    pub(super) fn acquire(&mut self, id: ContentId) -> usize {
        let Some((content, uses)) = self.0.get_mut(&id) else { return 0 };
        *uses += 1;
        content.len()
    }

    /// Ends a use of a content.
    pub(super) fn release(&mut self, id: ContentId) {
        match self.0.get_mut(&id) {
            Some((_, uses)) if *uses > 1 => *uses -= 1,
            _ => _ = self.0.remove(&id),
        }
    }
}
