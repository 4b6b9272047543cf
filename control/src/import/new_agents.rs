//! Part of an import whose agents become records when the part arrives.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use minicbor::{Decode, Encode};

use crate::agent::AgentInfo;
use crate::base::{AgentId, GroupName, Refusal, levels};
use crate::group::GROUPS_LIMIT;
use crate::import::{ImportAgents, ImportedAgent};

/// A batch that the proposer has compared with the state, so that it has only new agents.
///
/// It differs from a staged [`ImportAgents`] in these points:
///
/// - The part is refused if two new agents of the import have the same id, name or single address.
/// - The commit registers these agents before it applies other parts, and returns no events for them. It skips no
///   conflict, and creates the missing groups of the agents.
/// - Log indexes and times in the records are those of the part, not of the commit.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NewAgents {
    /// The batch without its agents.
    #[n(0)]
    rest: ImportAgents,
    #[n(1)]
    profiles: Vec<Profile>,
    /// Agents without the data of their profiles, each with the position of its profile.
    #[n(2)]
    agents: Vec<(u32, ImportedAgent)>,
}
levels! { struct NewAgents { V0_3: rest, profiles, agents } }

/// Data that many agents have in common. Each node stores and decodes it once for each part.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Profile {
    #[n(0)]
    groups: Vec<GroupName>,
    /// Agent info without `address` and `uname`.
    #[n(1)]
    info: AgentInfo,
}
levels! { struct Profile { V0_3: groups, info } }

impl From<ImportAgents> for NewAgents {
    fn from(mut rest: ImportAgents) -> Self {
        let (mut profiles, mut positions, mut encoded) = (Vec::new(), BTreeMap::<Vec<u8>, u32>::new(), Vec::new());
        let (mut agents, empty) = (Vec::with_capacity(rest.agents.len()), AgentInfo::default());
        for mut agent in take(&mut rest.agents) {
            let own = AgentInfo { address: agent.info.address.take(), uname: agent.info.uname.take(), ..empty.clone() };
            let profile = Profile { groups: take(&mut agent.groups), info: std::mem::replace(&mut agent.info, own) };
            encoded.clear();
            minicbor::encode(&profile, &mut encoded).expect("encoding into memory cannot fail");
            let position = positions.get(&encoded).copied().unwrap_or_else(|| {
                let position = u32::try_from(profiles.len()).expect("a batch has few agents");
                profiles.push(profile);
                positions.insert(encoded.clone(), position);
                position
            });
            agents.push((position, agent));
        }
        agents.sort_by_key(|(_, agent)| agent.id);
        Self { rest, profiles, agents }
    }
}

impl NewAgents {
    /// Returns the number of agents.
    pub(crate) fn count(&self) -> usize {
        self.agents.len()
    }

    /// Returns the batch without its agents, and with all groups that they need.
    pub(crate) fn rest(&self) -> ImportAgents {
        let used = self.profiles.iter().flat_map(|profile| &profile.groups);
        let groups: BTreeSet<&GroupName> = self.rest.groups.iter().chain(used).collect();
        let (through, removed) = (self.rest.through, self.rest.removed.clone());
        let groups = groups.into_iter().cloned().collect();
        ImportAgents { through, groups, agents: Vec::new(), removed, skip_conflicts: false }
    }

    /// Returns the agents, or the reason why no state can have one.
    pub(crate) fn agents(&self) -> impl Iterator<Item = Result<ImportedAgent, Refusal>> {
        self.agents.iter().map(|(position, agent)| {
            let Profile { groups, info } = self.profiles.get(*position as usize).ok_or(Refusal::Incomplete)?;
            if groups.len() > GROUPS_LIMIT {
                return Err(Refusal::TooManyGroups);
            }
            if agent.id > AgentId::LAST {
                return Err(Refusal::IdsExhausted);
            }
            let agent = agent.clone();
            let info = AgentInfo { address: agent.info.address, uname: agent.info.uname, ..info.clone() };
            Ok(ImportedAgent { groups: groups.clone(), info, ..agent })
        })
    }
}
