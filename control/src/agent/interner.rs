//! Shares texts that many agents have in common. Most of a million agents report the same few operating systems.

use imbl::OrdSet;

use crate::agent::{Agent, AgentInfo, OperatingSystem};
use crate::base::{GroupName, RegisteredAddress, Shared, ShortText};
use crate::group::PreviousGroups;

/// Largest size of the values of one kind, in bytes. Agents choose these values, and most may be out of use. Above it, the
/// interner starts empty. It only saves memory, so nothing else changes.
const LIMIT: usize = 2 << 20;

/// Memory that a value or a text needs in addition to its content, in bytes. This is an estimate.
const OVERHEAD: usize = 48;

/// Known texts and lists of groups. They are not part of the state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interner {
    labels: Pool<ShortText>,
    systems: Pool<Shared<OperatingSystem>>,
    groups: Pool<Shared<Vec<GroupName>>>,
    previous_groups: Pool<Shared<PreviousGroups>>,
    addresses: Pool<RegisteredAddress>,
}

/// Known values of one kind.
#[derive(Clone, Debug)]
struct Pool<T: Ord> {
    values: OrdSet<T>,
    bytes: usize,
}

impl Interner {
    /// Replaces texts of an agent by shared copies before the agent is stored.
    pub(crate) fn share(&mut self, agent: &mut Agent, before: Option<&Agent>) {
        if before.is_none() && agent.address.is_any() {
            self.addresses.share(&mut agent.address, |address| text_size(address.as_str()));
        }
        if !before.is_some_and(|before| Shared::is_same(&before.groups, &agent.groups)) {
            self.groups.share(&mut agent.groups, |groups| groups_size(groups));
        }
        let known = before.and_then(|before| before.previous_groups.as_ref());
        if let Some(previous) = &mut agent.previous_groups
            && !known.is_some_and(|known| Shared::is_same(known, previous))
        {
            self.previous_groups.share(previous, |previous| OVERHEAD + groups_size(&previous.groups));
        }
        if !before.is_some_and(|before| Shared::is_same(&before.info, &agent.info)) {
            let Agent { info, registered_from, .. } = agent;
            let info = info.make_mut();
            if info.address == *registered_from {
                info.address.clone_from(registered_from); // most agents report the address that they enrolled from
            }
            self.share_info(info);
        }
    }

    /// Shares the texts of a report, except those that are specific to one host.
    fn share_info(&mut self, info: &mut AgentInfo) {
        self.systems.share(&mut info.os, |system| system_size(system));
        for label in [&mut info.version, &mut info.config_sum, &mut info.merged_sum, &mut info.labels] {
            label.iter_mut().for_each(|label| self.labels.share(label, |label| text_size(label.as_str())));
        }
    }
}

impl<T: Ord> Default for Pool<T> {
    fn default() -> Self {
        Self { values: OrdSet::new(), bytes: 0 }
    }
}

impl<T: Clone + Ord> Pool<T> {
    /// Replaces a value by the known copy, or adds it. `size` returns its memory in bytes.
    fn share(&mut self, value: &mut T, size: impl FnOnce(&T) -> usize) {
        if let Some(known) = self.values.get(value) {
            return value.clone_from(known);
        }
        let size = size(value);
        if self.bytes + size > LIMIT {
            *self = Self::default();
        }
        self.values.insert(value.clone());
        self.bytes += size;
    }
}

fn text_size(text: &str) -> usize {
    OVERHEAD + text.len()
}

fn groups_size(groups: &[GroupName]) -> usize {
    OVERHEAD + groups.iter().map(|group| text_size(group.as_str())).sum::<usize>()
}

fn system_size(system: &OperatingSystem) -> usize {
    OVERHEAD + size_of::<OperatingSystem>() + system.texts().map(|text| text_size(text.as_str())).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Script;

    #[test]
    fn equal_registered_and_peer_addresses_share_memory() {
        let mut script = Script::new();
        let id = script.enroll();
        let mut agent = Agent::clone(&script.agent(id));
        agent.registered_from = Some(ShortText::truncated("10.20.30.40"));
        agent.info.make_mut().address = Some(ShortText::truncated("10.20.30.40"));
        Interner::default().share(&mut agent, None);
        let place = |label: &Option<ShortText>| label.as_ref().map(|label| label.as_str().as_ptr());
        assert_eq!(place(&agent.info.address), place(&agent.registered_from));
    }

    #[test]
    fn changing_agent_info_does_not_grow_the_interner() {
        let (mut interner, mut info) = (Interner::default(), AgentInfo::default());
        for number in 0..10_000 {
            let text = Some(ShortText::truncated(&format!("{number:01000}")));
            info.os = Shared::new(OperatingSystem { name: text.clone(), ..OperatingSystem::default() });
            info.labels = text;
            interner.share_info(&mut info);
        }
        assert!(interner.systems.values.len().max(interner.labels.values.len()) * 1_000 <= LIMIT);
        let mut equal = AgentInfo { os: Shared::new(OperatingSystem::clone(&info.os)), ..AgentInfo::default() };
        interner.share_info(&mut equal);
        assert!(Shared::is_same(&equal.os, &info.os));
    }
}
