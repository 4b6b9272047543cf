//! Classes of agents that have the same values in some fields. A condition on these fields runs once for each class.

use std::collections::HashMap;
use std::sync::Arc;

use muster_control::{Agent, CommonInfo, ShortText, Status};

/// Fields that most agents have in common with many others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Facet {
    /// Status, its code, and the node.
    Connection,
    /// Groups, checksums, and whether the agent has the current files.
    Files,
    /// Version, operating system, and the output of `uname` without the host name.
    System,
}

/// Agents with equal keys have equal values in a facet.
///
/// Texts and lists count by their address, so that no text is read. The state shares equal ones; if it does not, there
/// are only more classes. A class keeps a record alive, so no other value can get one of its addresses.
type Key = [u64; 6];

impl Facet {
    /// All facets, in the order of their numbers.
    pub(crate) const ALL: [Self; 3] = [Self::Connection, Self::Files, Self::System];

    fn key(self, agent: &Agent) -> Key {
        let text = |text: &Option<ShortText>| {
            text.as_ref().map(ShortText::as_str).map_or((0, 0), |text| (place(text), text.len() as u64))
        };
        let info = &agent.info;
        match self {
            Self::Connection => [
                agent.shown_status() as u64,
                agent.status_code as u64,
                agent.owner.is_some().into(),
                agent.owner.unwrap_or_default().get(),
                (info.version.is_some() || info.uname().is_some()).into(),
                0,
            ],
            Self::Files => {
                let (merged, config) = (text(&info.merged_sum), text(&info.config_sum));
                let cannot_sync =
                    u64::from(info.refused().is_some()) << 1 | u64::from(agent.status == Status::NeverConnected);
                [place(&*agent.groups), merged.0, merged.1, config.0, config.1, cannot_sync]
            }
            Self::System => [place::<CommonInfo>(info), 0, 0, 0, 0, 0],
        }
    }
}

fn place<T: ?Sized>(value: &T) -> u64 {
    std::ptr::from_ref(value).addr() as u64
}

/// The classes of one facet, by number.
#[derive(Clone)]
pub(super) struct Classes {
    facet: Facet,
    classes: Vec<Option<Class>>,
    numbers: HashMap<Key, u32>,
    /// Numbers of classes that lost their last agent.
    free: Vec<u32>,
}

#[derive(Clone)]
struct Class {
    /// Record of the first member when it joined.
    member: Arc<Agent>,
    len: u32,
}

impl Classes {
    pub(super) fn new(facet: Facet) -> Self {
        Self { facet, classes: Vec::new(), numbers: HashMap::new(), free: Vec::new() }
    }

    /// Adds an agent to its class, and returns the number of the class.
    pub(super) fn join(&mut self, agent: &Arc<Agent>) -> u32 {
        let number = *self.numbers.entry(self.facet.key(agent)).or_insert_with(|| {
            self.free.pop().unwrap_or_else(|| {
                self.classes.push(None);
                u32::try_from(self.classes.len() - 1).expect("ids have 32 bits")
            })
        });
        self.classes[number as usize].get_or_insert_with(|| Class { member: Arc::clone(agent), len: 0 }).len += 1;
        number
    }

    /// Removes one agent from a class.
    pub(super) fn leave(&mut self, number: u32) {
        let slot = &mut self.classes[number as usize];
        let class = slot.as_mut().expect("the class has this agent");
        class.len -= 1;
        if class.len == 0 {
            self.numbers.remove(&self.facet.key(&class.member));
            self.free.push(number);
            *slot = None;
        }
    }

    /// Returns a record for each number, unless the number is free.
    pub(super) fn members(&self) -> impl Iterator<Item = Option<&Agent>> {
        self.classes.iter().map(|class| class.as_ref().map(|class| &*class.member))
    }
}
