//! Shares texts that many agents have in common. Most of a million agents report the same few operating systems.

use imbl::OrdSet;

use crate::agent::{Agent, CommonInfo, OperatingSystem};
use crate::base::{GroupName, RegisteredAddress, Shared, ShortText};
use crate::group::PreviousGroups;

/// Largest size of the values of one kind, in bytes. Agents choose these values, and most may be out of use. Above it, the
/// interner starts empty. It only saves memory, so nothing else changes.
const LIMIT: usize = 2 << 20;

/// The same for [`CommonInfo`]. A large fleet has many combinations of kernel, version and checksums: about 20,000 fit.
const INFOS_LIMIT: usize = 16 << 20;

/// Memory that a value or a text needs in addition to its content, in bytes. This is an estimate.
const OVERHEAD: usize = 48;

/// Known texts and lists of groups. They are not part of the state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interner {
    infos: Pool<Shared<CommonInfo>, INFOS_LIMIT>,
    labels: Pool<ShortText>,
    systems: Pool<Shared<OperatingSystem>>,
    groups: Pool<Shared<Vec<GroupName>>>,
    previous_groups: Pool<Shared<PreviousGroups>>,
    addresses: Pool<RegisteredAddress>,
}

/// Known values of one kind.
#[derive(Clone, Debug)]
struct Pool<T: Ord, const BYTES: usize = LIMIT> {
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
        if !before.is_some_and(|before| Shared::is_same(&before.info.common, &agent.info.common)) {
            self.share_info(&mut agent.info.common);
            share_own_texts(agent);
        }
    }

    /// Shares the common part of a report, or else its texts.
    fn share_info(&mut self, common: &mut Shared<CommonInfo>) {
        if self.infos.reuse(common) {
            return;
        }
        let info = common.make_mut();
        self.systems.share(&mut info.os, |system| system_size(system));
        let texts = [&mut info.version, &mut info.config_sum, &mut info.merged_sum, &mut info.labels];
        for text in texts.into_iter().flatten().chain(info.uname.iter_mut().map(|uname| &mut uname.text)) {
            self.labels.share(text, |text| text_size(text.as_str()));
        }
        self.infos.add(common, info_size(common));
    }
}

/// Shares equal texts within one record. Most agents have the name of their host, and report the address that they
/// enrolled from.
fn share_own_texts(agent: &mut Agent) {
    if agent.info.address == agent.registered_from {
        agent.info.address.clone_from(&agent.registered_from);
    }
    if let Some(host) = agent.info.host.as_mut().filter(|host| host.as_str() == agent.name.as_str()) {
        *host = ShortText::from(&agent.name);
    }
}

impl<T: Ord, const BYTES: usize> Default for Pool<T, BYTES> {
    fn default() -> Self {
        Self { values: OrdSet::new(), bytes: 0 }
    }
}

impl<T: Clone + Ord, const BYTES: usize> Pool<T, BYTES> {
    /// Replaces a value by the known copy, or adds it. `size` returns its memory in bytes.
    fn share(&mut self, value: &mut T, size: impl FnOnce(&T) -> usize) {
        if !self.reuse(value) {
            self.add(value, size(value));
        }
    }

    /// Replaces a value by the known copy. Returns whether there is one.
    fn reuse(&self, value: &mut T) -> bool {
        self.values.get(&*value).inspect(|known| value.clone_from(known)).is_some()
    }

    fn add(&mut self, value: &T, size: usize) {
        if self.bytes + size > BYTES {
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

fn info_size(info: &CommonInfo) -> usize {
    let refused = info.refused_files.iter().flat_map(|refused| [&refused.checksum, &refused.part]);
    let texts = [&info.version, &info.config_sum, &info.merged_sum, &info.labels].into_iter().flatten();
    let texts = texts.chain(refused).chain(info.uname.iter().map(|uname| &uname.text)).chain(info.os.texts());
    OVERHEAD + size_of::<CommonInfo>() + texts.map(|text| text_size(text.as_str())).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::{AgentInfo, StoredInfo};
    use crate::testing::Script;

    fn text(text: &str) -> Option<ShortText> {
        Some(ShortText::truncated(text))
    }

    #[test]
    fn equal_texts_of_one_agent_share_memory() {
        let (name, address) = ("web-01.frankfurt.example.org", "2001:0DB8:0000:0000:0000:0000:0000:0001");
        let mut script = Script::new();
        let id = script.enroll();
        let mut agent = Agent::clone(&script.agent(id));
        (agent.name, agent.registered_from) = (name.parse().unwrap(), text(address));
        let uname = text(&format!("Linux |{name} |6.1"));
        agent.info = AgentInfo { address: text(address), uname, ..AgentInfo::default() }.into();
        Interner::default().share(&mut agent, None);
        let place = |label: &Option<ShortText>| label.as_ref().map(|label| label.as_str().as_ptr());
        assert_eq!(place(&agent.info.address), place(&agent.registered_from));
        assert_eq!(place(&agent.info.host), Some(agent.name.as_str().as_ptr()));
    }

    #[test]
    fn hosts_with_one_system_share_their_info() {
        let mut interner = Interner::default();
        let [one, other] = [1, 2].map(|number| {
            let (address, uname) = (text(&format!("10.0.0.{number}")), text(&format!("Linux |web-{number} |6.1")));
            let mut info = StoredInfo::from(AgentInfo { address, uname, ..AgentInfo::default() });
            interner.share_info(&mut info.common);
            info
        });
        assert!(Shared::is_same(&one.common, &other.common));
    }

    #[test]
    fn changing_agent_info_does_not_grow_the_interner() {
        let (mut interner, mut info) = (Interner::default(), Shared::<CommonInfo>::default());
        for number in 0..10_000 {
            let labels = text(&format!("{number:01000}"));
            let os = Shared::new(OperatingSystem { name: labels.clone(), ..OperatingSystem::default() });
            info = Shared::new(CommonInfo { os, labels, ..CommonInfo::default() });
            interner.share_info(&mut info);
        }
        assert!(interner.systems.values.len().max(interner.labels.values.len()) * 1_000 <= LIMIT);
        assert!(interner.infos.values.len() * 2_000 <= INFOS_LIMIT);
        let os = Shared::new(OperatingSystem::clone(&info.os));
        let mut same_system = Shared::new(CommonInfo { os, ..CommonInfo::default() });
        interner.share_info(&mut same_system);
        assert!(Shared::is_same(&same_system.os, &info.os));
    }
}
