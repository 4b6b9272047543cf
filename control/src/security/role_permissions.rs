//! Permissions that follow from a list of roles.

use crate::base::{Action, LogIndex, Lookup, PolicyId, Shared, ShortText};
use crate::security::{Mode, PerAction, Policy, PolicyBody, Resource, Scope};

/// Largest [size](size_of_policies) of an author's policies. It limits time and memory for the scopes of all actions.
/// The message of [`QuotaRefusal::Policies`](crate::QuotaRefusal::Policies) repeats both limits.
const MAX_SIZE: usize = 500_000;

/// Largest number of `&` in resources with `agent:group:`. The check of each agent scans these resources.
const MAX_COMBINATIONS: usize = 256;

/// Actions of a single Wazuh manager, and those with which a cluster checks the same operations.
const MANAGER_ACTIONS: [(&str, Action); 4] = [
    ("manager:read", Action::ClusterRead),
    ("manager:read_api_config", Action::ClusterReadApiConfig),
    ("manager:restart", Action::ClusterRestart),
    ("manager:update_config", Action::ClusterUpdateConfig),
];

/// The policies of some roles in order, and the default for everything that they do not mention. All callers with these
/// roles share the value.
#[derive(Debug)]
pub(crate) struct RolePermissions {
    pub(super) mode: Mode,
    pub(super) policies: Vec<Shared<Policy>>,
    /// Whether the roles are those of an administrator without restrictions by later roles.
    pub(super) is_administrator: bool,
    /// Number of pairs of an action and a resource in the policies.
    pub(super) pairs: usize,
    /// The policies without repetitions. Of a policy that several roles have, only the last position has an effect.
    pub(super) distinct: Vec<Shared<Policy>>,
    /// Size of these policies, or `None` if they exceed a limit. Their scopes are then not stored.
    pub(super) size: Option<usize>,
    scopes: PerAction<Scope>,
    resourceless: PerAction<bool>,
}

impl RolePermissions {
    pub(super) fn new(mode: Mode, policies: Vec<Shared<Policy>>, is_administrator: bool) -> Self {
        let pairs = policies.iter().fold(0_usize, |sum, policy| sum.saturating_add(policy.body.pairs()));
        let mut seen = Lookup::default();
        let mut distinct: Vec<_> =
            policies.iter().rev().filter(|it| seen.insert(it.id, ()).is_none()).cloned().collect();
        distinct.reverse();
        let (size, scopes, resourceless) = (size_of_policies(&distinct), PerAction::new(), PerAction::new());
        Self { mode, policies, is_administrator, pairs, distinct, size, scopes, resourceless }
    }

    /// Adds a last policy that denies `cluster:NAME` on all nodes, if the last statement about `manager:NAME` denies it.
    /// On a single manager, no `cluster:` permission could get around such a denial either.
    pub(super) fn with_manager_denials(mut self) -> Self {
        let is_denied = |word: &str| {
            self.distinct.iter().rev().find_map(|policy| policy.body.resourceless_effect(word)) == Some(false)
        };
        let denied = MANAGER_ACTIONS.into_iter().filter(|(word, _)| is_denied(word));
        let actions: Vec<_> = denied.map(|(_, action)| ShortText::truncated(action.as_str())).collect();
        if actions.is_empty() {
            return self;
        }
        let [resource, effect] = ["node:id:*", "deny"].map(ShortText::truncated);
        self.policies.push(Shared::new(Policy {
            id: PolicyId::new(0), // no stored policy has this id
            name: "manager_denials".parse().expect("a valid name"),
            body: PolicyBody { actions, resources: vec![resource], effect },
            revision: LogIndex::default(),
        }));
        Self::new(self.mode, self.policies, false)
    }

    /// Returns the resources on which the action is allowed.
    pub(super) fn scope(&self, action: Action) -> Scope {
        let bodies = self.distinct.iter().map(|policy| &policy.body).filter(|body| body.has_action(action));
        let evaluate = || Scope::new(action, self.mode.allows(action), bodies);
        if self.size.is_some() { self.scopes.get(action, evaluate) } else { evaluate() }
    }

    /// Returns whether the action is allowed. Without a resource it needs no scope, so enrollments and revocations are
    /// quick even with large policies.
    pub(super) fn allows(&self, action: Action, resource: Resource<'_>) -> bool {
        let Resource::Nothing = resource else { return self.scope(action).allows(resource) };
        self.resourceless.get(action, || {
            let effect = self.distinct.iter().rev().find_map(|policy| policy.body.resourceless_effect(action.as_str()));
            effect.unwrap_or(self.mode.allows(action))
        })
    }
}

/// Returns the number of pairs of an action and a resource, or `None` above a limit. A resource counts once more for
/// each `&`, and for each 128 bytes.
fn size_of_policies(policies: &[Shared<Policy>]) -> Option<usize> {
    let (mut size, mut combinations) = (0, 0);
    for body in policies.iter().map(|policy| &policy.body) {
        let mut resources = 0;
        for text in body.resources.iter().map(ShortText::as_str) {
            let further_parts = text.matches('&').count();
            resources += 1 + further_parts + text.len() / 128;
            if further_parts > 0 && text.contains("agent:group:") {
                combinations += further_parts;
            }
        }
        size += body.actions.len().max(1) * resources.max(1);
        if size > MAX_SIZE || combinations > MAX_COMBINATIONS {
            return None;
        }
    }
    Some(size)
}
