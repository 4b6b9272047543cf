//! Resources on which a caller may perform one action.

use std::sync::{Arc, LazyLock};

use crate::base::{Action, GroupName, Refusal, ShortText};
use crate::security::{FileKind, PolicyBody, Resource, ResourceKind, Statements};

/// Resources on which a caller may perform one action, prepared for many checks.
///
/// Policies are evaluated in order: each adds the resources that it allows, or removes those that it denies. The last
/// statement about a resource therefore counts. Without a statement, the mode counts.
#[derive(Clone, Debug)]
pub struct Scope {
    action: Action,
    /// Result for resources without a statement.
    base: bool,
    statements: Arc<Statements>,
    /// Resources of an API key. The action is allowed only where both scopes allow it.
    limit: Option<Box<Self>>,
}

impl Scope {
    pub(crate) fn everything(action: Action) -> Self {
        static NONE: LazyLock<Arc<Statements>> = LazyLock::new(Arc::default);
        Self { action, base: true, statements: Arc::clone(&NONE), limit: None }
    }

    /// Returns the scope that these policies, in order, define for the action.
    pub fn new<'a>(action: Action, base: bool, policies: impl Iterator<Item = &'a PolicyBody>) -> Self {
        let statements =
            policies.flat_map(|policy| policy.resources.iter().map(|resource| (resource, policy.allows())));
        Self::of_statements(action, base, statements)
    }

    /// Returns the scope that allows the action on these resources, and on no others.
    pub(super) fn only<'a>(action: Action, resources: impl Iterator<Item = &'a ShortText>) -> Self {
        Self::of_statements(action, false, resources.map(|resource| (resource, true)))
    }

    /// Returns the intersection with the resources of an API key. `None` stands for all resources.
    pub(super) fn limited_to(self, limit: Option<Self>) -> Self {
        Self { limit: limit.map(Box::new), ..self }
    }

    fn of_statements<'a>(action: Action, base: bool, statements: impl Iterator<Item = (&'a ShortText, bool)>) -> Self {
        Self { action, base, statements: Arc::new(Statements::new(statements)), limit: None }
    }

    /// Returns the action.
    pub fn action(&self) -> Action {
        self.action
    }

    /// Returns whether the action is allowed on this resource.
    pub fn allows(&self, resource: Resource<'_>) -> bool {
        self.statements.effect(resource).unwrap_or(self.base)
            && self.limit.as_ref().is_none_or(|limit| limit.allows(resource))
    }

    /// Returns the work to look up the groups of an agent during a check.
    pub(crate) fn lookup_cost(&self, groups: &[GroupName]) -> usize {
        let lengths = groups.iter().map(|group| group.as_str().len());
        let own = lengths.filter(|length| *length <= self.statements.longest_group).map(|length| 15 + length / 5);
        own.sum::<usize>() + self.limit.as_ref().map_or(0, |limit| limit.lookup_cost(groups))
    }

    /// Returns an error if the action is not allowed on this resource.
    pub(crate) fn authorize(&self, resource: Resource<'_>) -> Result<(), Refusal> {
        if self.allows(resource) { Ok(()) } else { Err(Refusal::Denied(self.action)) }
    }

    /// Returns whether the action is allowed on an agent whose id is invalid.
    pub fn allows_unknown_agent(&self) -> bool {
        self.allows_unknown(ResourceKind::Agent)
    }

    /// Returns whether the action is allowed on a node whose name is invalid.
    pub fn allows_unknown_node(&self) -> bool {
        self.allows_unknown(ResourceKind::Node)
    }

    fn allows_unknown(&self, kind: ResourceKind) -> bool {
        self.statements.all.get(&kind).map_or(self.base, |(_, allows)| *allows)
            && self.limit.as_ref().is_none_or(|limit| limit.allows_unknown(kind))
    }

    /// Returns whether neither the mode nor any statement allows the action.
    pub fn is_empty(&self) -> bool {
        let [_, allowed] = self.statements.last;
        !self.base && allowed.is_none()
    }

    /// Returns whether the action is allowed on all agents, so that no single check is necessary. Returns `false` in
    /// doubt.
    pub fn has_all_agents(&self) -> bool {
        self.has_all(ResourceKind::Agent)
    }

    /// Returns whether the result for an agent can depend on its id, and not only on its groups.
    pub fn names_agents(&self) -> bool {
        self.statements.names_agents() || self.limit.as_ref().is_some_and(|limit| limit.names_agents())
    }

    /// Returns whether the action is allowed on all groups, existing or not. Returns `false` in doubt.
    pub fn has_all_groups(&self) -> bool {
        self.has_all(ResourceKind::Group)
    }

    /// Returns whether the action is allowed on all files of a kind, existing or not. Returns `false` in doubt.
    pub fn has_all_files(&self, kind: FileKind) -> bool {
        self.has_all(ResourceKind::File(kind))
    }

    fn has_all(&self, kind: ResourceKind) -> bool {
        if self.limit.as_ref().is_some_and(|limit| !limit.has_all(kind)) {
            return false;
        }
        let [denied, _] = self.statements.last;
        match self.statements.all.get(&kind) {
            Some((place, true)) => denied.is_none_or(|denied| denied < *place),
            Some((_, false)) => false,
            None => self.base && denied.is_none(),
        }
    }

    /// Returns whether the action is allowed on no agent, so that no single check is necessary. Returns `false` in
    /// doubt.
    pub fn has_no_agent(&self) -> bool {
        if self.limit.as_ref().is_some_and(|limit| limit.has_no_agent()) {
            return true;
        }
        let [_, allowed] = self.statements.last;
        match self.statements.all.get(&ResourceKind::Agent) {
            Some((place, false)) => allowed.is_none_or(|allowed| allowed < *place),
            Some((_, true)) => false,
            None => !self.base && allowed.is_none(),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::AgentId;

    fn policy(effect: &str, resources: &[&str]) -> PolicyBody {
        let labels = |texts: &[&str]| texts.iter().map(|text| ShortText::truncated(text)).collect();
        PolicyBody {
            actions: labels(&["agent:read"]),
            resources: labels(resources),
            effect: ShortText::truncated(effect),
        }
    }

    fn scope(base: bool, policies: &[PolicyBody]) -> Scope {
        Scope::new(Action::AgentRead, base, policies.iter())
    }

    fn group(name: &str) -> GroupName {
        name.parse().expect("a group name")
    }

    fn allows(scope: &Scope, id: u32, groups: &[&str]) -> bool {
        let groups: Vec<_> = groups.iter().map(|name| group(name)).collect();
        scope.allows(Resource::Agent(AgentId::new(id), &groups))
    }

    #[test]
    fn scope_can_exclude_the_members_of_a_group() {
        let scope = scope(false, &[policy("allow", &["agent:id:*"]), policy("deny", &["agent:group:web"])]);
        assert!(allows(&scope, 1, &["db"]) && allows(&scope, 999, &[]) && allows(&scope, 0, &[]));
        assert!(!allows(&scope, 1, &["db", "web"]));
        assert!(!scope.has_all_agents());
    }

    #[test]
    fn wildcard_overrides_earlier_policies() {
        let scope =
            scope(true, &[policy("allow", &["agent:id:001", "agent:group:web"]), policy("deny", &["agent:id:*"])]);
        assert!(!allows(&scope, 1, &["web"]));
        assert!(scope.has_no_agent());
    }

    #[test]
    fn last_matching_policy_decides() {
        let policies = [policy("allow", &["agent:id:001"]), policy("deny", &["agent:group:web"])];
        assert!(!allows(&scope(false, &policies), 1, &["web"]));
        let policies = [policies[1].clone(), policies[0].clone()];
        assert!(allows(&scope(false, &policies), 1, &["web"]));
    }

    #[test]
    fn mode_decides_if_no_policy_matches() {
        assert!(!allows(&scope(false, &[]), 1, &[]) && scope(false, &[]).has_no_agent());
        assert!(allows(&scope(true, &[]), 1, &[]) && scope(true, &[]).has_all_agents());
    }

    #[test]
    fn unknown_effect_denies() {
        assert!(!allows(&scope(true, &[policy("maybe", &["agent:id:001"])]), 1, &[]));
    }

    #[test]
    fn combined_resource_is_the_intersection() {
        let scope = scope(false, &[policy("allow", &["agent:id:001&agent:group:web", "agent:id:002&node:id:one"])]);
        assert!(allows(&scope, 1, &["web"]));
        assert!(!allows(&scope, 1, &["db"]) && !allows(&scope, 2, &["web"]));
    }

    #[test]
    fn resourceless_permission_is_separate_from_resources() {
        let nothing = scope(false, &[policy("allow", &["*:*:*"])]);
        assert!(nothing.allows(Resource::Nothing) && !allows(&nothing, 1, &["web"]));
        let agents = scope(false, &[policy("allow", &["agent:id:*", "agent:group:*"])]);
        assert!(!agents.allows(Resource::Nothing) && !agents.allows(Resource::Group(&group("web"))));
        assert!(agents.has_all_agents());
    }

    #[test]
    fn file_permissions_are_separate_per_kind_and_name() {
        let may = |scope: &Scope, name| scope.allows(Resource::File(FileKind::Rules, name));
        let all = scope(false, &[policy("allow", &["rule:file:*"])]);
        assert!(may(&all, "a.xml") && all.has_all_files(FileKind::Rules));
        assert!(!all.allows(Resource::File(FileKind::Lists, "a.xml")) && !all.has_all_files(FileKind::Lists));
        let but_one = scope(false, &[policy("allow", &["rule:file:*"]), policy("deny", &["rule:file:a.xml"])]);
        assert!(!may(&but_one, "a.xml") && may(&but_one, "b.xml") && !but_one.has_all_files(FileKind::Rules));
        let one = scope(false, &[policy("allow", &["rule:file:a.xml"])]);
        assert!(may(&one, "a.xml") && !may(&one, "b.xml") && !one.has_all_files(FileKind::Rules));
        assert!(scope(true, &[]).has_all_files(FileKind::Rules));
    }

    /// The algorithm in `docs/internals/wazuh-api.md`, section 1.14: policies add resources to a set and remove them.
    fn by_sets(base: bool, policies: &[PolicyBody], agents: &[(u32, Vec<&str>)]) -> Vec<bool> {
        let mut allowed: Vec<bool> = agents.iter().map(|_| base).collect();
        for policy in policies {
            for resource in &policy.resources {
                for (place, (id, groups)) in agents.iter().enumerate() {
                    let is_selected = match resource.as_str().strip_prefix("agent:group:") {
                        Some(name) => groups.contains(&name) || (name == "*" && !groups.is_empty()),
                        None => ["agent:id:*".to_owned(), format!("agent:id:{id:03}")].contains(&resource.to_string()),
                    };
                    if is_selected {
                        allowed[place] = policy.effect.as_str() == "allow";
                    }
                }
            }
        }
        allowed
    }

    proptest! {
        #[test]
        fn scope_matches_a_set_based_model(
            base in any::<bool>(),
            decision in proptest::collection::vec(
                (any::<bool>(), proptest::collection::vec(0..9_usize, 1..4)),
                0..6,
            ),
        ) {
            const NAMES: [&str; 9] = [
                "agent:id:001", "agent:id:002", "agent:id:003", "agent:id:*", "agent:group:web", "agent:group:db",
                "agent:group:*", "agent:id:999", "node:id:*",
            ];
            let policies: Vec<_> = decision
                .iter()
                .map(|(allow, picks)| {
                    let names: Vec<_> = picks.iter().map(|pick| NAMES[*pick]).collect();
                    policy(if *allow { "allow" } else { "deny" }, &names)
                })
                .collect();
            let agents = [(1, vec!["web"]), (2, vec!["db", "web"]), (3, vec![]), (4, vec!["db"]), (999, vec![])];
            let scope = scope(base, &policies);
            let found: Vec<_> = agents.iter().map(|(id, groups)| allows(&scope, *id, groups)).collect();
            prop_assert_eq!(&found, &by_sets(base, &policies, &agents));
            prop_assert!(!scope.has_all_agents() || found.iter().all(|allowed| *allowed));
            prop_assert!(!scope.has_no_agent() || found.iter().all(|allowed| !*allowed));
        }
    }
}
