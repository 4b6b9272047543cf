//! Parts of imports that are not committed yet.

use imbl::OrdMap;
use minicbor::{Decode, Encode};

use crate::agent::{Agent, Agents, DecodeContext, Interner};
use crate::base::{ChangeId, Millis, Shared, Timer, Timers, Timestamp, UserId};
use crate::import::{Draft, ImportPart};

/// Time without a new part after which an import is removed. Clients that exceed a rate limit wait 1 min, which is much
/// shorter.
const STAGING_TIMEOUT: Millis = Millis::from_secs(600);

/// Most agents in the parts of all imports that have [`NewAgents`](crate::NewAgents).
pub const STAGED_AGENTS_LIMIT: usize = 2_500_000;

/// One part of an import.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(context_bound = "DecodeContext")]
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
    /// Records of the agents, if the part arrived as [`NewAgents`](crate::NewAgents). `part` then has the rest of it.
    #[n(6)]
    pub(crate) agents: Option<Shared<Vec<Shared<Agent>>>>,
}

impl StagedPart {
    pub(crate) fn new_agents(&self) -> &[Shared<Agent>] {
        self.agents.as_ref().map_or(&[], |agents| agents.as_slice())
    }

    /// Returns the bytes that count for the limit of parts with records, and those that count for the other limit.
    fn bytes_by_kind(&self) -> (u64, u64) {
        if self.agents.is_some() { (self.bytes, 0) } else { (0, self.bytes) }
    }
}

/// The parts of all imports. They share the limits, because every node has them in memory and in its snapshots.
#[derive(Clone, Debug, Default)]
pub(crate) struct Staging {
    imports: OrdMap<ChangeId, Staged>,
    /// Draft of each import that has a part with records.
    drafts: OrdMap<ChangeId, Shared<Draft>>,
    count: usize,
    /// Size of the parts without records.
    bytes: u64,
    /// Size of the parts with records.
    record_bytes: u64,
    records: usize,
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
    /// Most bytes of all parts without records. This is enough for all group files that a cluster accepts, and 500,000
    /// agents.
    const BYTES_LIMIT: u64 = 256 << 20;
    /// Most bytes of all parts with records.
    const RECORD_BYTES_LIMIT: u64 = 1 << 30;
    /// Most imports with a draft. Each keeps an old version of the registered agents in memory.
    const DRAFTS_LIMIT: usize = 16;

    /// Returns whether the limits allow this part. It replaces a part with the same number.
    pub(crate) fn has_capacity_for(&self, part: &StagedPart) -> bool {
        let (count, bytes) = self.replaced_by(part).map_or((0, 0), |known| (1, known.bytes_by_kind().1));
        self.count - count < Self::COUNT_LIMIT && self.bytes - bytes + part.bytes <= Self::BYTES_LIMIT
    }

    /// Like [`Staging::has_capacity_for`], for a part that gets this number of records.
    pub(crate) fn has_capacity_for_new(&self, part: &StagedPart, records: usize) -> bool {
        let replaced = |known: &StagedPart| (1, known.bytes_by_kind().0, known.new_agents().len());
        let (count, bytes, known) = self.replaced_by(part).map_or((0, 0, 0), replaced);
        self.count - count < Self::COUNT_LIMIT
            && self.record_bytes - bytes + part.bytes <= Self::RECORD_BYTES_LIMIT
            && self.records - known + records <= STAGED_AGENTS_LIMIT
            && (self.drafts.contains_key(&part.import) || self.drafts.len() < Self::DRAFTS_LIMIT)
    }

    /// Returns the number of imports with a draft that the author of this part has besides the import of the part.
    pub(crate) fn other_drafts_of_author(&self, part: &StagedPart) -> usize {
        let author = |import: &ChangeId| self.parts(*import).next().map(|first| first.author);
        self.drafts.keys().filter(|import| **import != part.import && author(import) == Some(part.author)).count()
    }

    /// Returns the draft of an import for this version of the registered agents, if the import has one.
    pub(crate) fn draft(&self, import: ChangeId, registered: &Agents) -> Option<Draft> {
        Some(self.drafts.get(&import)?.following(registered).unwrap_or_else(|| {
            let mut draft = Draft::new(registered);
            // No agent is refused: an earlier draft has accepted all of them.
            self.parts(import).flat_map(StagedPart::new_agents).for_each(|agent| _ = draft.add(Agent::clone(agent)));
            draft
        }))
    }

    /// Like [`Staging::draft`], without the agents of the part that this one replaces.
    pub(crate) fn draft_before(&self, part: &StagedPart, registered: &Agents) -> Option<Draft> {
        let mut draft = self.draft(part.import, registered)?;
        self.replaced_by(part).into_iter().flat_map(StagedPart::new_agents).for_each(|agent| draft.remove(agent.id));
        Some(draft)
    }

    /// Stores the draft for the present parts of an import.
    pub(crate) fn set_draft(&mut self, import: ChangeId, draft: Option<Draft>) {
        // As after a restore, only an import with records has a draft.
        match draft.filter(|_| self.parts(import).any(|part| part.agents.is_some())) {
            Some(draft) => _ = self.drafts.insert(import, Shared::new(draft)),
            None => _ = self.drafts.remove(&import),
        }
    }

    /// Adds a part of a snapshot. [`Staging::finish_restore`] must follow the last one.
    pub(crate) fn restore(&mut self, part: StagedPart, registered: &Agents, timers: &mut Timers) {
        if let Some(agents) = &part.agents {
            let draft =
                self.drafts.entry(part.import).or_insert_with(|| Shared::new(Draft::new(registered))).make_mut();
            agents.iter().for_each(|agent| draft.restore(agent.clone()));
        }
        self.stage(part, timers);
    }

    /// Completes the drafts: see [`Draft::finish_restore`].
    pub(crate) fn finish_restore(&mut self, interner: &Interner) {
        for import in self.imports.keys() {
            if let Some(draft) = self.drafts.get_mut(import) {
                draft.make_mut().finish_restore(interner);
            }
        }
    }

    fn parts(&self, import: ChangeId) -> impl Iterator<Item = &StagedPart> {
        self.imports.get(&import).into_iter().flat_map(|staged| staged.parts.values())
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

    /// Returns the number of records in all parts.
    pub(crate) fn records(&self) -> usize {
        self.records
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
        let (record_bytes, bytes) = part.bytes_by_kind();
        (self.count, self.bytes) = (self.count + 1, self.bytes + bytes);
        (self.records, self.record_bytes) = (self.records + part.new_agents().len(), self.record_bytes + record_bytes);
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
        self.drafts.remove(&import);
        staged.parts.values().for_each(|part| self.subtract(part));
    }

    fn subtract(&mut self, part: &StagedPart) {
        let (record_bytes, bytes) = part.bytes_by_kind();
        (self.count, self.bytes) = (self.count - 1, self.bytes - bytes);
        (self.records, self.record_bytes) = (self.records - part.new_agents().len(), self.record_bytes - record_bytes);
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
        StagedPart {
            import: ChangeId::new([import; 16]),
            number,
            at: Timestamp::default(),
            bytes,
            part,
            author: None,
            agents: None,
        }
    }

    #[test]
    fn parts_with_records_have_their_own_limits() {
        let mut staging = Staging::default();
        staging.insert(part(1, 0, Staging::BYTES_LIMIT - 1));
        staging.insert(StagedPart { agents: Some(Shared::default()), ..part(2, 0, Staging::RECORD_BYTES_LIMIT - 5) });
        assert!(staging.has_capacity_for(&part(1, 1, 1)));
        assert!(!staging.has_capacity_for(&part(2, 0, 2)), "the replaced part counts for the other limit");
        assert!(staging.has_capacity_for_new(&part(2, 1, 5), STAGED_AGENTS_LIMIT));
        assert!(!staging.has_capacity_for_new(&part(2, 1, 5), STAGED_AGENTS_LIMIT + 1));
        assert!(!staging.has_capacity_for_new(&part(2, 1, 6), 1));
        assert!(staging.has_capacity_for_new(&part(2, 0, 6), 1));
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
