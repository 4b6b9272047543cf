//! Compact copy of the values by which lists select agents. A request reads it instead of a million records.
//!
//! The index describes one version of the agents, and moves to any other version by the difference. It is no part of
//! the state: [`IndexCache`] builds it, and lets it follow the state.

mod cache;
mod class_column;
mod classes;
mod mask;
mod packed_time;
mod texts;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use memchr::memmem::Finder;
use muster_control::{Agent, AgentId, Agents, BeforeAfter, Timestamp};
use muster_problems::may_be_troubled;

pub(crate) use self::cache::IndexCache;
use self::class_column::ClassColumn;
use self::classes::Classes;
pub(crate) use self::classes::Facet;
pub(crate) use self::mask::Mask;
pub(crate) use self::texts::OwnText;
use self::texts::Texts;

/// Number of consecutive ids in a block. A change of a text moves at most the bytes of one block.
const BLOCK_IDS: u32 = 1_024;

/// Number of records that are loaded into the CPU cache together.
const AHEAD: usize = 64;

/// One row for each agent, in order of the ids.
#[derive(Clone)]
pub(crate) struct AgentIndex {
    /// Version that the index describes.
    agents: Agents,
    /// By id divided by [`BLOCK_IDS`]. No block is empty.
    blocks: BTreeMap<u32, Arc<Block>>,
    /// By facet.
    classes: [Classes; Facet::ALL.len()],
    troubled: BTreeSet<AgentId>,
}

#[derive(Clone, Default)]
struct Block {
    ids: Vec<AgentId>,
    /// Class of each row, by facet.
    classes: [ClassColumn; Facet::ALL.len()],
    /// Time of the disconnection of each row: see [`packed_time`]. A record has it only in its history, which is slow to read.
    disconnections: ClassColumn,
    /// Versions of the block share them until a text changes.
    texts: Arc<Texts>,
}

impl AgentIndex {
    /// Returns the index of no agents.
    pub(crate) fn new() -> Self {
        let (agents, blocks, troubled) = Default::default();
        Self { agents, blocks, classes: Facet::ALL.map(Classes::new), troubled }
    }

    /// Makes this the index of an earlier or later version. It reads only the agents that differ.
    pub(crate) fn move_to(&mut self, agents: &Agents) {
        let before = mem::replace(&mut self.agents, agents.clone());
        let mut changes = agents.versions_since(&before);
        // Changes are in order of the ids, so each block reuses the memory in which the one before it grew.
        let mut growing = None;
        loop {
            let some: Vec<_> = changes.by_ref().take(AHEAD).collect();
            if some.is_empty() {
                break;
            }
            // Independent reads wait for memory at the same time.
            std::hint::black_box(
                some.iter().filter_map(|change| change.after).fold(0, |seen, agent| seen ^ touch(agent)),
            );
            for change in some {
                match change {
                    BeforeAfter { after: Some(agent), before } => {
                        if before.is_none() && growing != Some(block_of(agent.id)) {
                            self.compact(growing.replace(block_of(agent.id)));
                        }
                        self.put(agent, before.is_none_or(|before| Texts::differ(before, agent)));
                    }
                    BeforeAfter { after: None, before } => before.into_iter().for_each(|agent| self.remove(agent.id)),
                }
            }
        }
        self.compact(growing);
    }

    /// Replaces a block by a copy without spare capacity. Shrinking it would free nothing: the allocator keeps a buffer
    /// that is at least half full.
    fn compact(&mut self, number: Option<u32>) {
        if let Some(block) = number.and_then(|number| self.blocks.get_mut(&number)) {
            *block = Arc::new(Block { texts: Arc::new(Texts::clone(&block.texts)), ..Block::clone(block) });
        }
    }

    fn put(&mut self, agent: &Arc<Agent>, has_new_texts: bool) {
        let block = Arc::make_mut(self.blocks.entry(block_of(agent.id)).or_default());
        let facets = self.classes.iter_mut().zip(&mut block.classes);
        let disconnection = packed_time::pack(disconnection_secs(agent));
        match block.ids.binary_search(&agent.id) {
            Ok(row) => {
                block.disconnections.replace(row, disconnection);
                for (classes, of_rows) in facets {
                    let joined = classes.join(agent);
                    classes.leave(of_rows.replace(row, joined));
                }
                if has_new_texts {
                    let texts = Arc::make_mut(&mut block.texts);
                    texts.remove(row);
                    texts.insert(row, agent);
                }
            }
            Err(row) => {
                block.ids.insert(row, agent.id);
                block.disconnections.insert(row, disconnection);
                facets.for_each(|(classes, of_rows)| of_rows.insert(row, classes.join(agent)));
                Arc::make_mut(&mut block.texts).insert(row, agent);
            }
        }
        if may_be_troubled(agent) {
            self.troubled.insert(agent.id);
        } else {
            self.troubled.remove(&agent.id);
        }
    }

    fn remove(&mut self, id: AgentId) {
        let block = Arc::make_mut(self.blocks.get_mut(&block_of(id)).expect("each agent has a block"));
        let row = block.ids.binary_search(&id).expect("each agent has a row");
        block.ids.remove(row);
        block.disconnections.remove(row);
        for (classes, of_rows) in self.classes.iter_mut().zip(&mut block.classes) {
            classes.leave(of_rows.remove(row));
        }
        Arc::make_mut(&mut block.texts).remove(row);
        if block.ids.is_empty() {
            self.blocks.remove(&block_of(id));
        }
        self.troubled.remove(&id);
    }

    /// Returns all rows, or none.
    pub(crate) fn filled(&self, is_set: bool) -> Mask {
        Mask(vec![is_set; self.agents.len()])
    }

    /// Returns the rows that pass a test. The test runs on one agent of each class, so it may read only the facet.
    pub(crate) fn by_class<'a>(&'a self, facet: Facet, test: impl Fn(&'a Agent) -> bool) -> Mask {
        let members = self.classes[facet as usize].members();
        let passed: Vec<bool> = members.map(|agent| agent.is_some_and(&test)).collect();
        if !passed.contains(&true) {
            return self.filled(false);
        }
        self.by_block(|block, rows| block.classes[facet as usize].append_results(&passed, rows))
    }

    /// Returns one agent of each class, and the size of the class. Only the facet of these agents is current.
    pub(crate) fn class_sizes(&self, facet: Facet) -> impl Iterator<Item = (&Agent, u32)> {
        self.classes[facet as usize].sizes()
    }

    /// Returns the rows whose ids pass a test. The test also gets an agent of the same class.
    pub(crate) fn by_id(&self, facet: Facet, test: impl Fn(AgentId, &Agent) -> bool) -> Mask {
        let members: Vec<Option<&Agent>> = self.classes[facet as usize].members().collect();
        self.by_block(|block, rows| {
            let member = |row| members[block.classes[facet as usize].get(row) as usize];
            rows.extend(
                block.ids.iter().enumerate().map(|(row, id)| member(row).is_some_and(|agent| test(*id, agent))),
            );
        })
    }

    /// Returns the rows whose records pass a test. The test also gets the time of the disconnection, in seconds. This reads
    /// all records, so it is the slowest way to select.
    pub(crate) fn by_record(&self, test: impl Fn(&Agent, Option<u64>) -> bool) -> Mask {
        let (mut agents, mut records) = (self.agents.iter(), Vec::new());
        self.by_block(|block, rows| {
            records.clear();
            records.extend(agents.by_ref().take(block.ids.len()).map(|agent| &**agent));
            // Only plain reads are short enough to wait for memory at the same time.
            for agent in &records {
                std::hint::black_box((agent.id, agent.registered_at, agent.last_keepalive, agent.epoch));
            }
            rows.extend(records.iter().enumerate().map(|(row, agent)| {
                test(agent, packed_time::unpack(block.disconnections.get(row), || disconnection_secs(agent)))
            }));
        })
    }

    /// Returns the rows with a text that contains `part`, which is not empty. ASCII letters match in upper and lower
    /// case.
    pub(crate) fn by_text(&self, text: OwnText, part: &str) -> Mask {
        let part = part.to_ascii_lowercase();
        let finder = Finder::new(&part);
        self.by_block(|block, rows| {
            let first = rows.len();
            rows.resize(first + block.ids.len(), false);
            block.texts.find(text, &finder, &mut rows[first..]);
        })
    }

    fn by_block(&self, mut append: impl FnMut(&Block, &mut Vec<bool>)) -> Mask {
        let mut rows = Vec::with_capacity(self.agents.len());
        self.blocks.values().for_each(|block| append(block, &mut rows));
        Mask(rows)
    }

    /// Returns the ids of the rows, in order.
    pub(crate) fn ids(&self, rows: &Mask) -> impl Iterator<Item = AgentId> {
        let mut rest = &rows.0[..];
        self.blocks.values().flat_map(move |block| {
            let own;
            (own, rest) = rest.split_at(block.ids.len());
            block.ids.iter().zip(own).filter(|(_, is_set)| **is_set).map(|(id, _)| *id)
        })
    }

    /// Returns the agents for which [`may_be_troubled`] is true, in order of their ids.
    pub(crate) fn troubled(&self) -> impl Iterator<Item = AgentId> {
        self.troubled.iter().copied()
    }
}

fn block_of(id: AgentId) -> u32 {
    id.get() / BLOCK_IDS
}

fn disconnection_secs(agent: &Agent) -> Option<u64> {
    agent.disconnected_at().map(Timestamp::as_secs)
}

/// Reads from the parts of a record that the index needs. The result has no meaning.
fn touch(agent: &Agent) -> u8 {
    agent.name.as_str().as_bytes()[0] ^ u8::from(agent.info.version.is_some())
}
