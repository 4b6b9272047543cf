//! Shares texts that many agents have in common. Most of a million agents report the same few operating systems.

mod decode_cache;

use std::hash::{BuildHasher, Hash};

use foldhash::fast::FixedState;
use imbl::OrdMap;

pub(crate) use self::decode_cache::{DecodeCache, DecodeContext};
use crate::agent::{Agent, CommonInfo, LabelLines, OperatingSystem};
use crate::base::{GroupName, RegisteredAddress, Shared, ShortText};
use crate::group::PreviousGroups;

/// Largest size of the values of one kind, in bytes. Agents choose these values, and most may be out of use. Above it, the
/// interner starts empty. It only saves memory, so nothing else changes.
const LIMIT: usize = 2 << 20;

/// The same for [`CommonInfo`]. A large fleet has many combinations of kernel, version and checksums: about 80,000 fit.
const INFOS_LIMIT: usize = 16 << 20;

/// Memory that a value or a text needs in addition to its content, in bytes. This is an estimate.
const OVERHEAD: usize = 48;

/// Known texts and lists of groups. They are not part of the state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interner {
    infos: Pool<Shared<CommonInfo>, INFOS_LIMIT>,
    texts: Pool<ShortText>,
    labels: Pool<LabelLines>,
    systems: Pool<Shared<OperatingSystem>>,
    groups: Pool<Shared<Vec<GroupName>>>,
    previous_groups: Pool<Shared<PreviousGroups>>,
    addresses: Pool<RegisteredAddress>,
}

/// Known values of one kind, by their hashes. A value replaces another one with its hash, so collisions cost no time, and
/// the hash needs no secret key.
#[derive(Clone, Debug)]
struct Pool<T, const BYTES: usize = LIMIT> {
    values: OrdMap<u64, T>,
    bytes: usize,
}

impl Interner {
    /// Replaces texts of an agent by shared copies before the agent is stored.
    pub(crate) fn share(&mut self, agent: &mut Agent, before: Option<&Agent>) {
        if before.is_none() {
            self.share_address(&mut agent.address);
        }
        if !before.is_some_and(|before| Shared::is_same(&before.groups, &agent.groups)) {
            self.share_groups(&mut agent.groups);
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

    /// Shares the texts that a [`DecodeCache`] has left out.
    pub(crate) fn share_decoded(&mut self, agent: &mut Agent) {
        self.share_address(&mut agent.address);
        share_own_texts(agent);
    }

    fn share_address(&mut self, address: &mut RegisteredAddress) {
        if address.is_any() {
            self.addresses.share(address, |address| text_size(address.as_str()));
        }
    }

    fn share_groups(&mut self, groups: &mut Shared<Vec<GroupName>>) {
        self.groups.share(groups, |groups| groups_size(groups));
    }

    /// Shares the common part of a report, or else its texts.
    fn share_info(&mut self, common: &mut Shared<CommonInfo>) {
        let Err(hash) = self.infos.reuse(common) else { return };
        let info = common.make_mut();
        // A text counts only for the first combination that has it.
        let refused = info.refused_files.iter().flat_map(|refused| [&refused.checksum, &refused.part]);
        let mut size = OVERHEAD + size_of::<CommonInfo>() + refused.map(|text| text_size(text.as_str())).sum::<usize>();
        size += self.systems.share(&mut info.os, |system| system_size(system));
        let texts = [&mut info.version, &mut info.config_sum, &mut info.merged_sum, &mut info.profile];
        for text in texts.into_iter().flatten().chain(info.uname.iter_mut().map(|uname| &mut uname.text)) {
            size += self.texts.share(text, |text| text_size(text.as_str()));
        }
        if let Some(labels) = &mut info.labels {
            size += self.labels.share(labels, |labels| text_size(labels.as_str()));
        }
        self.infos.add(hash, common, size);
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

impl<T, const BYTES: usize> Default for Pool<T, BYTES> {
    fn default() -> Self {
        Self { values: OrdMap::new(), bytes: 0 }
    }
}

impl<T: Clone + Eq + Hash, const BYTES: usize> Pool<T, BYTES> {
    /// Replaces a value by the known copy, or adds it. `size` returns its memory in bytes. Returns the added bytes.
    fn share(&mut self, value: &mut T, size: impl FnOnce(&T) -> usize) -> usize {
        let Err(hash) = self.reuse(value) else { return 0 };
        let size = size(value);
        self.add(hash, value, size);
        size
    }

    /// Replaces a value by the known copy.
    ///
    /// # Errors
    /// The hash of the value, if there is no copy.
    fn reuse(&self, value: &mut T) -> Result<(), u64> {
        let hash = FixedState::default().hash_one(&*value);
        let known = self.values.get(&hash).filter(|known| **known == *value).ok_or(hash)?;
        value.clone_from(known);
        Ok(())
    }

    fn add(&mut self, hash: u64, value: &T, size: usize) {
        if self.bytes + size > BYTES {
            *self = Self::default();
        }
        self.values.insert(hash, value.clone());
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
    fn value_with_the_hash_of_another_one_stays_as_it_is() {
        let (mut pool, mut value) = (Pool::<&str>::default(), "web");
        let hash = pool.reuse(&mut value).unwrap_err();
        pool.add(hash, &"db", 1);
        assert_eq!((pool.share(&mut value, |_| 1), value), (1, "web"));
        assert_eq!(pool.reuse(&mut value), Ok(()));
    }

    #[test]
    fn many_combinations_of_few_texts_fit() {
        let mut interner = Interner::default();
        let texts: Vec<_> = (0..150).map(|number| text(&format!("{number:0500}"))).collect();
        for (labels, version) in texts.iter().flat_map(|one| {
            texts.iter().map(move |other| (one.as_ref().map(|text| text.as_str().into()), other.clone()))
        }) {
            interner.share_info(&mut Shared::new(CommonInfo { labels, version, ..CommonInfo::default() }));
        }
        assert_eq!(interner.infos.values.len(), 150 * 150);
    }

    #[test]
    fn changing_agent_info_does_not_grow_the_interner() {
        let (mut interner, mut info) = (Interner::default(), Shared::<CommonInfo>::default());
        for number in 0..10_000 {
            let long = format!("{number:01000}");
            let labels = Some(long.as_str().into());
            let os = Shared::new(OperatingSystem { name: text(&long), ..OperatingSystem::default() });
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
