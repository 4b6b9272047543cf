//! Classes of agents that have the same values in some fields. A condition on these fields runs once for each class.

use std::collections::HashMap;
use std::sync::Arc;

use foldhash::fast::RandomState;
use muster_control::{Agent, LabelLines, ShortText, Status, Uname};

/// Fields that most agents have in common with many others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Facet {
    /// Status, its code, and the node.
    Connection,
    /// Groups, checksums, and whether the agent has the current files.
    Files,
    /// Version, operating system, and the output of `uname` without the host name.
    System,
    /// Labels. They can differ between all agents, so they must not multiply the classes of another facet.
    Labels,
}

/// Agents with equal keys have equal values in a facet. A key has no other values, so classes do not multiply.
///
/// Long texts, lists and systems count by their address, so that they are not read. The state shares equal ones; if it
/// does not, there are only more classes. A class keeps a record alive, so no other value can get one of its addresses.
type Key = [Part; 4];

/// A text, or three numbers.
type Part = [u64; 3];

impl Facet {
    /// All facets, in the order of their numbers.
    pub(crate) const ALL: [Self; 4] = [Self::Connection, Self::Files, Self::System, Self::Labels];

    fn key(self, agent: &Agent) -> Key {
        let reported = |text: &Option<ShortText>| text.as_ref().map_or([u64::MAX; 3], |text| part(text.as_str()));
        let (info, unused) = (&agent.info, Part::default());
        match self {
            Self::Connection => {
                let has_info = info.version.is_some() || info.uname().is_some();
                let status = [agent.shown_status() as u64, agent.status_code as u64, has_info.into()];
                [status, [agent.owner.is_some().into(), agent.owner.unwrap_or_default().get(), 0], unused, unused]
            }
            Self::Files => {
                let is_new = agent.status == Status::NeverConnected;
                let groups = [place(&*agent.groups), info.refused().is_some().into(), is_new.into()];
                [groups, reported(&info.merged_sum), reported(&info.config_sum), unused]
            }
            Self::System => {
                let [before, _, after] = info.uname().map(Uname::parts).unwrap_or_default();
                [[place(&*info.os), 0, 0], reported(&info.version), part(before), part(after)]
            }
            Self::Labels => [part(info.labels.as_ref().map_or("", LabelLines::as_str)), unused, unused, unused],
        }
    }
}

/// Identifies a text. A short one counts by its content, because it is stored inside its record and never shared.
fn part(text: &str) -> Part {
    let mut words = [[0; 8]; 3];
    // The last byte is the length of a short text.
    let (len, content) = words.as_flattened_mut().split_last_mut().expect("a part has bytes");
    let Some(content) = content.get_mut(..text.len()) else { return [place(text), text.len() as u64, u64::MAX] };
    content.copy_from_slice(text.as_bytes());
    *len = text.len() as u8;
    words.map(u64::from_le_bytes)
}

fn place<T: ?Sized>(value: &T) -> u64 {
    std::ptr::from_ref(value).addr() as u64
}

/// The classes of one facet, by number.
#[derive(Clone)]
pub(super) struct Classes {
    facet: Facet,
    classes: Vec<Option<Class>>,
    numbers: HashMap<Key, u32, RandomState>,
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
        Self { facet, classes: Vec::new(), numbers: HashMap::default(), free: Vec::new() }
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

    /// Returns a record and the number of agents for each class.
    pub(super) fn sizes(&self) -> impl Iterator<Item = (&Agent, u32)> {
        self.classes.iter().flatten().map(|class| (&*class.member, class.len))
    }

    /// Returns a record for each number, unless the number is free.
    pub(super) fn members(&self) -> impl Iterator<Item = Option<&Agent>> {
        self.classes.iter().map(|class| class.as_ref().map(|class| &*class.member))
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{
        AgentInfo, Change, ChangeId, Control, EnrollAgent, Entry, FeatureLevel, LogIndex, Shared, Timestamp,
    };

    use super::*;

    #[test]
    fn parts_are_equal_only_for_equal_texts() {
        let long = "x".repeat(25);
        let texts = ["", "\0", "a", "a\0", "A", &long[..23], &long[..24], &long];
        for (one, other) in texts.into_iter().flat_map(|one| texts.map(|other| (one, other))) {
            assert_eq!(part(one) == part(other), one == other, "{one:?} and {other:?}");
        }
        assert_eq!(part(&long[..23]), part(&long[1..24]));
    }

    #[test]
    fn a_facet_has_one_class_for_each_of_its_values() {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        let change = Change::EnrollAgent(EnrollAgent::new("web".parse().unwrap(), "00ff".parse().unwrap()));
        let (index, timestamp, change_id) = (LogIndex::new(1), Timestamp::from_secs(1), ChangeId::new([1; 16]));
        control.apply(&Entry { index, timestamp, change_id, fingerprint: 0, change });
        let enrolled = control.agents().iter().next().unwrap();
        let (mut classes, os) = (Facet::ALL.map(Classes::new), Shared::default());
        let text = |text: String| Some(ShortText::truncated(&text));
        for number in 0..30 {
            let info = AgentInfo {
                version: text(format!("Wazuh v4.{}.0", number % 3)),
                config_sum: text(format!("{}", number % 5)),
                uname: text(format!("Linux |web-{number} |6.{}", number % 2)),
                labels: Some(format!("rack:{number}").as_str().into()),
                os: Shared::clone(&os),
                ..AgentInfo::default()
            };
            let mut agent = Agent::clone(enrolled);
            agent.info = info.into();
            let agent = Arc::new(agent);
            classes.iter_mut().for_each(|classes| _ = classes.join(&agent));
        }
        assert_eq!(classes.map(|classes| classes.members().count()), [1, 5, 3 * 2, 30]);
    }
}
