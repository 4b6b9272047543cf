//! Parts of imports that are not committed yet.

use imbl::OrdMap;
use minicbor::{Decode, Encode};

use crate::base::{ChangeId, Millis, Shared, Timer, Timers, Timestamp, UserId};
use crate::import::ImportPart;

/// Time without a new part after which an import is removed. Clients that exceed a rate limit wait 1 min, which is much
/// shorter.
const STAGING_TIMEOUT: Millis = Millis::from_secs(600);

/// One part of an import.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StagedPart {
    /// Id of the import, which includes its author.
    #[n(0)]
    pub(crate) import: ChangeId,
    /// Position in the import.
    #[n(1)]
    pub(crate) number: u32,
    /// Time of arrival.
    #[n(2)]
    pub(crate) at: Timestamp,
    /// Encoded size in bytes at the time of arrival.
    #[n(3)]
    pub(crate) bytes: u64,
    #[n(4)]
    pub(crate) part: Shared<ImportPart>,
    /// User for whose share the part counts.
    #[n(5)]
    pub(crate) author: Option<UserId>,
}

/// The parts of all imports. They share one limit, because every node has them in memory and in its snapshots.
#[derive(Clone, Debug, Default)]
pub(crate) struct Staging {
    imports: OrdMap<ChangeId, Staged>,
    count: usize,
    bytes: u64,
    /// Number and size of the parts of each user that has some.
    by_author: OrdMap<Option<UserId>, (usize, u64)>,
}

#[derive(Clone, Debug, Default)]
struct Staged {
    parts: OrdMap<u32, StagedPart>,
    /// Time of the last part.
    newest: Timestamp,
}

impl Staging {
    /// Most parts of all imports. This is more than the largest number of group files.
    const COUNT_LIMIT: usize = 20_000;
    /// Most bytes of all parts. This is enough for all group files that a cluster accepts, and 500,000 agents.
    const BYTES_LIMIT: u64 = 256 << 20;

    /// Returns whether the limits allow this part. It replaces a part with the same number.
    pub(crate) fn has_capacity_for(&self, part: &StagedPart) -> bool {
        let (count, bytes) = self.replaced_by(part).map_or((0, 0), |known| (1, known.bytes));
        self.count - count < Self::COUNT_LIMIT && self.bytes - bytes + part.bytes <= Self::BYTES_LIMIT
    }

    /// Returns the number and the size of the parts that the author of this one has after it is stored.
    pub(crate) fn of_author_with(&self, part: &StagedPart) -> (usize, u64) {
        let (count, bytes) = self.by_author.get(&part.author).copied().unwrap_or_default();
        match self.replaced_by(part).filter(|known| known.author == part.author) {
            Some(known) => (count, bytes - known.bytes + part.bytes),
            None => (count + 1, bytes + part.bytes),
        }
    }

    fn replaced_by(&self, part: &StagedPart) -> Option<&StagedPart> {
        self.imports.get(&part.import)?.parts.get(&part.number)
    }

    /// Returns the parts of an import, if they are exactly the parts 0 to `count - 1`.
    pub(crate) fn whole(&self, import: ChangeId, count: u32) -> Option<OrdMap<u32, StagedPart>> {
        let parts = &self.imports.get(&import)?.parts;
        (parts.keys().copied().eq(0..count)).then(|| parts.clone())
    }

    /// Returns all parts of all imports.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &StagedPart> {
        self.imports.values().flat_map(|staged| staged.parts.values())
    }

    /// Stores a part until its import is committed, abandoned or timed out.
    pub(crate) fn stage(&mut self, part: StagedPart, timers: &mut Timers) {
        let import = part.import;
        if let Some(due) = self.due(import) {
            timers.clear(due, Timer::Import(import));
        }
        self.insert(part);
        if let Some(due) = self.due(import) {
            timers.set(due, Timer::Import(import));
        }
    }

    /// Removes all parts of an import.
    pub(crate) fn discard(&mut self, import: ChangeId, timers: &mut Timers) {
        if let Some(due) = self.due(import) {
            timers.clear(due, Timer::Import(import));
        }
        self.remove(import);
    }

    fn due(&self, import: ChangeId) -> Option<Timestamp> {
        self.imports.get(&import).map(|staged| staged.newest.plus(STAGING_TIMEOUT))
    }

    fn insert(&mut self, part: StagedPart) {
        let mut staged = self.imports.get(&part.import).cloned().unwrap_or_default();
        staged.newest = staged.newest.max(part.at);
        (self.count, self.bytes) = (self.count + 1, self.bytes + part.bytes);
        let (count, bytes) = self.by_author.entry(part.author).or_default();
        (*count, *bytes) = (*count + 1, *bytes + part.bytes);
        let import = part.import;
        if let Some(replaced) = staged.parts.insert(part.number, part) {
            self.subtract(&replaced);
        }
        self.imports.insert(import, staged);
    }

    fn remove(&mut self, import: ChangeId) {
        let Some(staged) = self.imports.remove(&import) else { return };
        staged.parts.values().for_each(|part| self.subtract(part));
    }

    fn subtract(&mut self, part: &StagedPart) {
        (self.count, self.bytes) = (self.count - 1, self.bytes - part.bytes);
        if let Some((count, bytes)) = self.by_author.remove(&part.author).filter(|(count, _)| *count > 1) {
            self.by_author.insert(part.author, (count - 1, bytes - part.bytes));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::AgentId;
    use crate::import::ImportAgents;

    fn part(import: u8, number: u32, bytes: u64) -> StagedPart {
        let agents = ImportAgents {
            through: AgentId::MANAGER,
            groups: Vec::new(),
            agents: Vec::new(),
            removed: Vec::new(),
            skip_conflicts: false,
        };
        let part = Shared::new(ImportPart::Agents(agents));
        StagedPart { import: ChangeId::new([import; 16]), number, at: Timestamp::default(), bytes, part, author: None }
    }

    #[test]
    fn staged_parts_are_limited_in_bytes_and_number() {
        let mut staging = Staging::default();
        staging.insert(part(1, 0, Staging::BYTES_LIMIT - 10));
        staging.insert(part(2, 0, 10));
        assert!(!staging.has_capacity_for(&part(2, 1, 1)));
        assert!(!staging.has_capacity_for(&part(2, 0, 11)));
        assert!(staging.has_capacity_for(&part(2, 0, 10)), "a replaced part does not count");
        staging.insert(part(1, 0, 1));
        assert_eq!((staging.count, staging.bytes), (2, 11));
        (1..).take(Staging::COUNT_LIMIT - 2).for_each(|number| staging.insert(part(1, number, 1)));
        assert!(!staging.has_capacity_for(&part(2, 1, 1)));
        assert!(staging.has_capacity_for(&part(2, 0, 1)));
        staging.remove(ChangeId::new([1; 16]));
        assert_eq!((staging.count, staging.bytes), (1, 10));
    }
}
