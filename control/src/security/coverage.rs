//! Checks whether one set of permissions contains another.
//!
//! Policies allow and deny patterns, and the last statement about a resource counts. The permissions `theirs` exceed
//! `ours` if there is a resource on which `theirs` allow an action and `ours` deny it. The statements that decide
//! there, one on each side, also decide on the least specific resource that both describe: a resource that no other
//! statement names. So it is enough to check one resource for each pair of an allowing statement of `theirs` and a
//! denying one of `ours`.

use std::collections::BTreeMap;

use crate::base::{Action, FeatureLevel};
use crate::security::{FileKind, KeyGrants, Mode, Pattern, PolicyBody, ResourceKind, WorkBudget};

/// Units of work to read a statement, plus one for each byte. A comparison of one part with one group takes one unit.
const READING: usize = 16;

/// Work of a search to pass over a policy, or over one part of a statement.
const PART: usize = 10;

const KINDS: [ResourceKind; 11] = [
    ResourceKind::Nothing,
    ResourceKind::Agent,
    ResourceKind::Group,
    ResourceKind::Node,
    ResourceKind::User,
    ResourceKind::Role,
    ResourceKind::Policy,
    ResourceKind::Rule,
    ResourceKind::File(FileKind::Decoders),
    ResourceKind::File(FileKind::Lists),
    ResourceKind::File(FileKind::Rules),
];

/// Permissions as policies define them, prepared for a comparison.
#[derive(Default)]
pub(crate) struct PolicyCoverage<'a> {
    mode: Mode,
    /// Policies in order, and whether each one allows.
    policies: Vec<(&'a PolicyBody, bool)>,
}

/// Effect of a policy on one resource pattern.
struct Statement {
    allows: bool,
    kind: ResourceKind,
    parts: Vec<Pattern>,
}

/// A resource with the names and groups that patterns require. `None` stands for a name that no pattern contains.
struct Example<'a> {
    kind: ResourceKind,
    name: Option<&'a str>,
    groups: Vec<Option<&'a str>>,
}

impl<'a> PolicyCoverage<'a> {
    /// Returns the permissions of a caller with these policies.
    pub(crate) fn new(mode: Mode, policies: impl Iterator<Item = &'a PolicyBody>) -> Self {
        Self { mode, policies: policies.map(|policy| (policy, policy.allows())).collect() }
    }

    /// Returns all actions and resources that these policies mention, allowed or denied. A change of a policy can add
    /// at most these permissions, because removing a denial allows something.
    pub(crate) fn mentioned(policies: impl Iterator<Item = &'a PolicyBody>) -> Self {
        Self { mode: Mode::White, policies: policies.map(|policy| (policy, true)).collect() }
    }

    /// Returns whether these permissions contain all of `theirs`, for the actions that every node of this feature level
    /// knows. Returns `false` in doubt.
    pub(crate) fn contain(&self, theirs: &Self, level: FeatureLevel, budget: &WorkBudget) -> bool {
        if !self
            .policies
            .iter()
            .chain(&theirs.policies)
            .all(|(policy, _)| budget.search(PART + policy.comparison_cost()))
        {
            return false;
        }
        let is_same = |(ours, theirs): (&(&PolicyBody, bool), &(&PolicyBody, bool))| ours == theirs;
        if self.mode == theirs.mode
            && self.policies.len() == theirs.policies.len()
            && self.policies.iter().zip(&theirs.policies).all(is_same)
        {
            return true;
        }
        let reading = self.policies.iter().chain(&theirs.policies).map(|(policy, _)| reading_work(policy));
        if !budget.take(reading.fold(READING, usize::saturating_add)) {
            return false;
        }
        let (ours, others) = (self.statements(), theirs.statements());
        let none = Vec::new();
        Action::ALL.iter().filter(|action| action.since() <= level).all(|action| {
            let side = |permissions: &Self, statements| (permissions.mode.allows(*action), statements);
            let ours = side(self, ours.get(action).unwrap_or(&none));
            let theirs = side(theirs, others.get(action).unwrap_or(&none));
            contains(ours, theirs, budget)
        })
    }

    /// Returns whether the grants of an API key contain these permissions. Returns `false` in doubt, and so in black
    /// mode.
    pub(crate) fn is_within(&self, grants: &KeyGrants, budget: &WorkBudget) -> bool {
        let mut allowing = self.policies.iter().filter(|(_, allows)| *allows);
        self.mode == Mode::White && allowing.all(|(policy, _)| grants.contain(policy, budget))
    }

    /// Returns the number of policies.
    pub(super) fn len(&self) -> usize {
        self.policies.len()
    }

    fn statements(&self) -> BTreeMap<Action, Vec<Statement>> {
        let mut statements: BTreeMap<Action, Vec<Statement>> = BTreeMap::new();
        for (policy, allows) in &self.policies {
            for action in policy.actions.iter().filter_map(|action| Action::called(action.as_str())) {
                let of_action = statements.entry(action).or_default();
                for resource in &policy.resources {
                    add(of_action, resource.as_str(), *allows);
                }
            }
        }
        statements
    }
}

/// Returns the work to read the statements of a policy.
fn reading_work(policy: &PolicyBody) -> usize {
    let resources = policy.resources.iter().map(|resource| READING + resource.as_str().len());
    policy.actions.len().saturating_mul(resources.sum())
}

/// Adds a statement. Like [`Scope`](crate::Scope), it skips unknown patterns.
fn add(statements: &mut Vec<Statement>, resource: &str, allows: bool) {
    let Some(parts) = resource.split('&').map(Pattern::parse).collect::<Option<Vec<_>>>() else { return };
    let kind = parts[0].kind();
    if parts.iter().any(|part| part.kind() != kind) {
        return;
    }
    statements.push(Statement { allows, kind, parts });
}

/// Statements about an action: whether it is allowed if no statement matches, and the statements in order.
type Side<'a> = (bool, &'a Vec<Statement>);

fn contains(ours: Side<'_>, theirs: Side<'_>, budget: &WorkBudget) -> bool {
    let parts = 1 + ours.1.iter().chain(theirs.1).map(|statement| statement.parts.len()).sum::<usize>();
    let allowing = deciding(theirs, true);
    let denying = deciding(ours, false);
    let denying_parts: usize = denying.iter().map(|(_, parts)| parts.len()).sum();
    allowing.iter().all(|(kind, allowing)| {
        budget.search(PART * (denying.len() * allowing.len() + denying_parts))
            && denying.iter().filter(|(other, _)| kind == other).all(|(_, denying)| {
                let Some(example) = Example::new(*kind, allowing.iter().chain(*denying)) else { return true };
                budget.take(parts * example.groups.len().max(1))
                    && (!example.is_allowed(theirs) || example.is_allowed(ours))
            })
    })
}

/// Returns the statements with this effect. The default is one of them: it has no pattern, so it matches everything.
fn deciding((default, statements): Side<'_>, allows: bool) -> Vec<(ResourceKind, &[Pattern])> {
    let defaults = KINDS.iter().filter(|_| default == allows).map(|kind| (*kind, &[][..]));
    let matching = statements.iter().filter(|statement| statement.allows == allows);
    defaults.chain(matching.map(|statement| (statement.kind, &statement.parts[..]))).collect()
}

impl<'a> Example<'a> {
    /// Returns the least specific resource that all patterns match, or `None` if they contradict each other.
    fn new(kind: ResourceKind, patterns: impl Iterator<Item = &'a Pattern>) -> Option<Self> {
        let mut example = Self { kind, name: None, groups: Vec::new() };
        for pattern in patterns {
            match pattern {
                Pattern::Nothing | Pattern::Named(_, None) => {}
                Pattern::Members(group) => example.groups.push(group.as_deref()),
                Pattern::Named(_, Some(name)) if example.name.is_none_or(|known| known == &**name) => {
                    example.name = Some(name);
                }
                Pattern::Named(_, Some(_)) => return None,
            }
        }
        Some(example)
    }

    fn is_allowed(&self, (default, statements): Side<'_>) -> bool {
        let deciding = statements.iter().rfind(|statement| {
            statement.kind == self.kind && statement.parts.iter().all(|pattern| self.matches(pattern))
        });
        deciding.map_or(default, |statement| statement.allows)
    }

    fn matches(&self, pattern: &Pattern) -> bool {
        match pattern {
            Pattern::Nothing | Pattern::Named(_, None) => true,
            Pattern::Named(_, Some(name)) => self.name == Some(name),
            Pattern::Members(None) => !self.groups.is_empty(),
            Pattern::Members(Some(group)) => self.groups.contains(&Some(group)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::{AgentId, GroupName, ShortText};
    use crate::security::{Resource, Scope};

    fn policy(effect: &str, action: &str, resources: &[&str]) -> PolicyBody {
        let labels = |texts: &[&str]| texts.iter().map(|text| ShortText::truncated(text)).collect();
        PolicyBody { actions: labels(&[action]), resources: labels(resources), effect: ShortText::truncated(effect) }
    }

    fn full_budget() -> WorkBudget {
        WorkBudget::at(FeatureLevel::NEWEST)
    }

    fn contain(mode: Mode, ours: &[PolicyBody], theirs: &[PolicyBody]) -> bool {
        PolicyCoverage::new(mode, ours.iter()).contain(
            &PolicyCoverage::new(mode, theirs.iter()),
            FeatureLevel::NEWEST,
            &full_budget(),
        )
    }

    #[test]
    fn an_action_is_compared_only_from_its_feature_level() {
        let scans = [policy("allow", "syscheck:run", &["agent:id:*"])];
        let (nothing, scans) = (PolicyCoverage::default(), PolicyCoverage::new(Mode::White, scans.iter()));
        assert!(nothing.contain(&scans, FeatureLevel::V0_3, &full_budget()));
        assert!(!nothing.contain(&scans, FeatureLevel::V0_4, &full_budget()));
    }

    #[test]
    fn permissions_contain_only_their_subsets() {
        let all = [policy("allow", "agent:read", &["agent:id:*"])];
        let one = [policy("allow", "agent:read", &["agent:id:001"])];
        let group = [policy("allow", "agent:read", &["agent:group:web"])];
        let other_action = [policy("allow", "agent:delete", &["agent:id:001"])];
        for less in [&all, &one, &group] {
            assert!(contain(Mode::White, &all, less) && contain(Mode::White, less, &[]));
        }
        assert!(!contain(Mode::White, &one, &all) && !contain(Mode::White, &one, &group));
        assert!(!contain(Mode::White, &all, &other_action));
        assert!(!contain(Mode::White, &[], &one));
    }

    #[test]
    fn containment_respects_deny_policies() {
        let allow = policy("allow", "agent:read", &["agent:id:*"]);
        let restricted = [allow.clone(), policy("deny", "agent:read", &["agent:group:web"])];
        assert!(!contain(Mode::White, &restricted, std::slice::from_ref(&allow)));
        assert!(contain(Mode::White, &[allow], &restricted));
        // Agent 001 may be in the group.
        assert!(!contain(Mode::White, &restricted, &[policy("allow", "agent:read", &["agent:id:001"])]));
        let denied = [policy("deny", "agent:read", &["agent:id:002"])];
        assert!(!contain(Mode::Black, &denied, &[]) && contain(Mode::Black, &[], &denied));
    }

    #[test]
    fn in_black_mode_the_actions_that_only_muster_has_need_a_policy() {
        let export = [policy("allow", "agent:export", &["*:*:*"])];
        assert!(!contain(Mode::Black, &[], &export) && contain(Mode::Black, &export, &[]));
    }

    #[test]
    fn permissions_that_are_too_many_to_compare_are_not_contained() {
        let names: Vec<_> = (1..=1_024).map(|id| format!("agent:id:{id:03}")).collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let many = vec![policy("allow", "agent:read", &names); 257];
        let all = [policy("allow", "agent:read", &["agent:id:*"])];
        assert!(!contain(Mode::White, &all, &many));
        assert!(contain(Mode::White, &all, &many[..1]));
        let ours = [all[0].clone(), policy("deny", "agent:read", &names)];
        assert!(!contain(Mode::White, &ours, &many[..1]));
        let budget = full_budget();
        budget.units.set(1);
        let (all, one) =
            (PolicyCoverage::new(Mode::White, all.iter()), PolicyCoverage::new(Mode::White, many[..1].iter()));
        let level = FeatureLevel::NEWEST;
        assert!(!all.contain(&one, level, &budget) && all.contain(&one, level, &full_budget()));
    }

    #[test]
    fn the_length_of_resources_counts_as_work() {
        let all = [policy("allow", "agent:read", &["agent:id:*"])];
        let groups = |count: u32| (0..count).map(|group| format!("agent:group:{group}")).collect::<Vec<_>>().join("&");
        let many =
            |count: u32| -> Vec<String> { (0..1_000).map(|id| format!("{}&agent:id:{id}", groups(count))).collect() };
        let allowed = |actions: usize, names: &[String]| {
            let names: Vec<_> = names.iter().map(String::as_str).collect();
            let policy = policy("allow", "agent:read", &names);
            [PolicyBody { actions: vec![policy.actions[0].clone(); actions], ..policy }]
        };
        assert!(contain(Mode::White, &all, &allowed(1, &many(1))));
        assert!(!contain(Mode::White, &all, &allowed(1, &many(60))), "each part is compared with each group");
        // One resource is contained, but to read it this often takes too much memory.
        assert!(contain(Mode::White, &all, &allowed(1, &[groups(60)])));
        let budget = full_budget();
        let large = allowed(64, &many(60));
        assert!(!PolicyCoverage::new(Mode::White, all.iter()).contain(
            &PolicyCoverage::new(Mode::White, large.iter()),
            FeatureLevel::NEWEST,
            &budget
        ));
        assert_eq!(budget.units.get(), 0);
    }

    const RESOURCES: [&str; 10] = [
        "agent:id:001",
        "agent:id:002",
        "agent:id:*",
        "agent:group:web",
        "agent:group:db",
        "agent:group:*",
        "agent:id:001&agent:group:web",
        "agent:group:web&agent:group:db",
        "*:*:*",
        "group:id:web",
    ];

    fn any_policies() -> impl Strategy<Value = Vec<PolicyBody>> {
        let policy = |(allows, picks): (bool, Vec<usize>)| {
            let names: Vec<_> = picks.into_iter().map(|pick| RESOURCES[pick]).collect();
            policy(if allows { "allow" } else { "deny" }, "agent:read", &names)
        };
        let resources = proptest::collection::vec(0..RESOURCES.len(), 1..3);
        proptest::collection::vec((any::<bool>(), resources).prop_map(policy), 0..4)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]
        /// Compares the result with a search through all resources that these policies distinguish.
        #[test]
        fn containment_matches_a_check_of_every_resource(
            black in any::<bool>(), ours in any_policies(), theirs in any_policies(),
        ) {
            let mode = if black { Mode::Black } else { Mode::White };
            let scope = |policies: &[PolicyBody]| Scope::new(Action::AgentRead, black, policies.iter());
            let (our_scope, their_scope) = (scope(&ours), scope(&theirs));
            let names: [GroupName; 3] = ["web", "db", "other"].map(|name| name.parse().expect("a group name"));
            let is_fine = |resource: Resource<'_>| !their_scope.allows(resource) || our_scope.allows(resource);
            let agents = (1..=3).flat_map(|id| (0..8_u8).map(move |set| (AgentId::new(id), set)));
            let are_agents_fine = agents.into_iter().all(|(id, set)| {
                let groups = names.iter().enumerate().filter(|(bit, _)| set & (1 << bit) != 0);
                let groups: Vec<_> = groups.map(|(_, name)| name.clone()).collect();
                is_fine(Resource::Agent(id, &groups))
            });
            let expected = are_agents_fine && is_fine(Resource::Nothing) && names.iter().all(|name| is_fine(Resource::Group(name)));
            prop_assert_eq!(contain(mode, &ours, &theirs), expected);
        }
    }
}
