//! The statements of policies about one action, indexed by the resources that they name.

use std::collections::BTreeMap;

use crate::base::{AgentId, GroupName, Lookup, ShortText};
use crate::security::{Pattern, Resource, ResourceKind, agent_called};

/// Position of a statement, and whether it allows. If several statements match a resource, the last one counts.
type Decision = (usize, bool);

/// Statements about one action. Only those that combine a group of agents with another part need a scan.
#[derive(Debug, Default)]
pub(super) struct Statements {
    /// Statements about all resources of a kind, whether they exist or not.
    pub(super) all: BTreeMap<ResourceKind, Decision>,
    /// Position of the last denying and of the last allowing statement.
    pub(super) last: [Option<usize>; 2],
    /// Statements of several wildcards. Unlike `all`, they do not apply to invalid names.
    wildcards: BTreeMap<ResourceKind, Decision>,
    agents: BTreeMap<AgentId, Decision>,
    /// Statements about one resource of another kind.
    named: BTreeMap<ResourceKind, Lookup<Box<str>, Decision>>,
    /// Statements about the members of a group, by its name.
    members: Lookup<Box<str>, Members>,
    /// Length of the longest name in `members`.
    pub(super) longest_group: usize,
    /// Statement about the members of any group.
    any_member: Option<Decision>,
    combinations: Vec<Combination>,
    /// Number of groups that `combinations` name.
    combined_groups: usize,
}

#[derive(Debug, Default)]
struct Members {
    decision: Option<Decision>,
    /// Number of the group in combinations. It saves them the comparison of names.
    number: Option<usize>,
}

/// A statement about agents that have a group, and meet all these conditions.
#[derive(Debug)]
struct Combination {
    decision: Decision,
    agent: Option<AgentId>,
    groups: Vec<usize>,
}

impl Statements {
    /// Takes the resources in order, and whether each one is allowed.
    pub(super) fn new<'a>(resources: impl Iterator<Item = (&'a ShortText, bool)>) -> Self {
        let mut statements = Self::default();
        for (place, (resource, allows)) in resources.enumerate() {
            // No operation uses a resource with an unknown part.
            if let Some(parts) = resource.as_str().split('&').map(Pattern::parse).collect::<Option<Vec<_>>>() {
                statements.add((place, allows), &parts);
            }
        }
        statements
    }

    fn add(&mut self, decision: Decision, parts: &[Pattern]) {
        match parts {
            [part @ (Pattern::Nothing | Pattern::Named(_, None))] => _ = self.all.insert(part.kind(), decision),
            [Pattern::Named(ResourceKind::Agent, Some(name))] if agent_called(name).is_none() => return,
            [Pattern::Members(Some(name))] => self.members_of(name).decision = Some(decision),
            [Pattern::Members(None)] => self.any_member = Some(decision),
            [first, second] if first.kind() != second.kind() => return, // no resource has two kinds
            _ => _ = self.add_intersection(decision, parts),
        }
        self.last[usize::from(decision.1)] = Some(decision.0);
    }

    /// Adds a statement about the resources that match all parts. Returns `None` if there can be none.
    fn add_intersection(&mut self, decision: Decision, parts: &[Pattern]) -> Option<()> {
        let kind = parts.first()?.kind();
        let (mut agent, mut name, mut groups) = (None, None, Vec::new());
        for part in parts {
            match part {
                _ if part.kind() != kind => return None,
                Pattern::Named(ResourceKind::Agent, Some(id)) => require(&mut agent, agent_called(id)?)?,
                Pattern::Named(_, Some(own)) => require(&mut name, own)?,
                Pattern::Members(group) => groups.push(group),
                Pattern::Nothing | Pattern::Named(_, None) => {}
            }
        }
        if !groups.is_empty() {
            let groups = groups.into_iter().flatten().map(|group| self.number_of(group)).collect();
            self.combinations.push(Combination { decision, agent, groups });
        } else if let Some(agent) = agent {
            self.agents.insert(agent, decision);
        } else if let Some(name) = name {
            self.named.entry(kind).or_default().insert(name.clone(), decision);
        } else {
            self.wildcards.insert(kind, decision);
        }
        Some(())
    }

    fn members_of(&mut self, group: &str) -> &mut Members {
        self.longest_group = self.longest_group.max(group.len());
        self.members.entry(group.into()).or_default()
    }

    fn number_of(&mut self, group: &str) -> usize {
        let next = self.combined_groups;
        let number = *self.members_of(group).number.get_or_insert(next);
        self.combined_groups = next.max(number + 1);
        number
    }

    /// Returns whether the last statement about a resource allows it, if there is one.
    pub(super) fn effect(&self, resource: Resource<'_>) -> Option<bool> {
        let kind = resource.kind();
        let own = match resource {
            Resource::Agent(id, groups) => self.agents.get(&id).copied().max(self.of_member(id, groups)),
            _ => self.named.get(&kind).and_then(|named| named.get(&*resource.name()).copied()),
        };
        own.max(self.all.get(&kind).max(self.wildcards.get(&kind)).copied()).map(|(_, allows)| allows)
    }

    fn of_member(&self, id: AgentId, groups: &[GroupName]) -> Option<Decision> {
        if groups.is_empty() {
            return None;
        }
        let (mut last, mut is_member) = (self.any_member, vec![false; self.combined_groups]);
        if !self.members.is_empty() {
            let names = groups.iter().map(GroupName::as_str).filter(|name| name.len() <= self.longest_group);
            for members in names.filter_map(|name| self.members.get(name)) {
                last = last.max(members.decision);
                if let Some(number) = members.number {
                    is_member[number] = true;
                }
            }
        }
        let matches = |it: &&Combination| {
            it.agent.is_none_or(|agent| agent == id) && it.groups.iter().all(|group| is_member[*group])
        };
        last.max(self.combinations.iter().rfind(matches).map(|it| it.decision))
    }

    /// Returns whether a statement names the id of an agent.
    pub(super) fn names_agents(&self) -> bool {
        !self.agents.is_empty() || self.combinations.iter().any(|it| it.agent.is_some())
    }
}

/// Stores the value that a part requires. Returns `None` if an earlier part requires another one.
fn require<T: Copy + PartialEq>(required: &mut Option<T>, value: T) -> Option<()> {
    (*required.get_or_insert(value) == value).then_some(())
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::base::{Action, UserId};
    use crate::security::PolicyBody;

    const PARTS: &str = "*:*:* agent:id:* agent:id:001 agent:id:002 agent:id:1 agent:group:* agent:group:web \
                         agent:group:db group:id:* group:id:web group:id:db user:id:* user:id:7 user:id:07 x:y:z";

    fn any_resource() -> impl Strategy<Value = ShortText> {
        let part = proptest::sample::select(PARTS.split(' ').collect::<Vec<_>>());
        vec(part, 1..4).prop_map(|parts| ShortText::truncated(&parts.join("&")))
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(3_000))]
        #[test]
        fn index_matches_a_scan_of_all_statements(list in vec((any_resource(), any::<bool>()), 0..10)) {
            let statements = Statements::new(list.iter().map(|(resource, allows)| (resource, *allows)));
            let groups: [GroupName; 3] = ["web", "db", "other"].map(|name| name.parse().expect("a group name"));
            let agent = |id, groups| Resource::Agent(AgentId::new(id), groups);
            for (resource, matching) in [
                (Resource::Nothing, "*:*:*"),
                (agent(1, &groups[..0]), "agent:id:* agent:id:001"),
                (agent(1, &groups[..1]), "agent:id:* agent:id:001 agent:group:* agent:group:web"),
                (agent(2, &groups[..]), "agent:id:* agent:id:002 agent:group:* agent:group:web agent:group:db"),
                (agent(3, &groups[2..]), "agent:id:* agent:group:*"),
                (Resource::Group(&groups[0]), "group:id:* group:id:web"),
                (Resource::User(UserId::new(7)), "user:id:* user:id:7"),
            ] {
                let matches = |part: &str| matching.split(' ').any(|own| own == part);
                let last = list.iter().rfind(|(text, _)| text.as_str().split('&').all(matches));
                prop_assert_eq!(statements.effect(resource), last.map(|(_, allows)| *allows), "{:?}", resource);
            }
            let [action, effect] = ["agent:create", "allow"].map(ShortText::truncated);
            let policy = PolicyBody { actions: vec![action], resources: list.into_iter().map(|it| it.0).collect(), effect };
            let direct = policy.resourceless_effect(Action::AgentCreate.as_str());
            prop_assert_eq!(direct.is_some(), statements.effect(Resource::Nothing).is_some());
        }
    }
}
