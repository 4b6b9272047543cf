//! What an API key may do, as far as its owner may.
//!
//! Grants are compared with the names of actions. No result of `apply` depends on which actions a version knows.

use minicbor::{Decode, Encode};

use crate::base::{Action, ShortText, levels};
use crate::security::{Permissions, PolicyBody, Scope, WorkBudget};

/// Actions that an API key may perform, and their resources.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeyGrant {
    /// Actions such as `agent:read`. A `*` stands for any text before or after the colon.
    #[n(0)]
    pub actions: Vec<ShortText>,
    /// Resources as in policies. An empty list stands for all.
    #[n(1)]
    pub resources: Vec<ShortText>,
}
levels! { struct KeyGrant { V0_3: actions, resources } }

impl KeyGrant {
    /// Returns whether a pattern matches an action that this version knows.
    pub fn is_action(pattern: &str) -> bool {
        actions_like(pattern).next().is_some()
    }

    /// Returns whether a caller may perform an action like this pattern on any resource. Returns `true` in doubt.
    pub fn is_action_of(pattern: &str, permissions: &Permissions) -> bool {
        actions_like(pattern).any(|action| !permissions.scope(action).is_empty())
    }

    /// Returns whether a text can match a resource.
    pub fn is_resource(text: &ShortText) -> bool {
        !Scope::only(Action::AgentRead, [text].into_iter()).is_empty() // the action makes no difference
    }

    fn has_action(&self, action: &str) -> bool {
        self.actions.iter().any(|pattern| matches(pattern.as_str(), action))
    }
}

fn actions_like(pattern: &str) -> impl Iterator<Item = Action> {
    Action::ALL.iter().copied().filter(move |action| matches(pattern, action.as_str()))
}

fn matches(pattern: &str, action: &str) -> bool {
    let halves = pattern.split_once(':').zip(action.split_once(':'));
    halves.is_some_and(|(pattern, action)| ["*", action.0].contains(&pattern.0) && ["*", action.1].contains(&pattern.1))
}

/// The grants of one API key. An action on a resource needs one of them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct KeyGrants(#[n(0)] pub Vec<KeyGrant>);
levels! { @impl KeyGrants, |grants, since| { grants.0.level(since) } }

impl KeyGrants {
    /// Returns the resources on which the grants allow an action, or `None` for all resources.
    pub(super) fn resources(&self, action: &str) -> Option<Vec<&ShortText>> {
        let mut resources = Vec::new();
        for grant in self.0.iter().filter(|grant| grant.has_action(action)) {
            if grant.resources.is_empty() {
                return None;
            }
            resources.extend(&grant.resources);
        }
        Some(resources)
    }

    /// Like [`KeyGrants::resources`], prepared for checks.
    pub(super) fn scope(&self, action: Action) -> Option<Scope> {
        self.resources(action.as_str()).map(|resources| Scope::only(action, resources.into_iter()))
    }

    /// Returns whether the grants allow each action of a policy on all resources, or on resources with the same texts.
    /// Returns `false` if the budget is used up.
    pub(super) fn contain(&self, policy: &PolicyBody, budget: &WorkBudget) -> bool {
        let texts: usize = self.0.iter().map(|grant| grant.actions.len() + grant.resources.len()).sum();
        policy.actions.iter().all(|action| {
            budget.take(texts)
                && self.resources(action.as_str()).is_none_or(|own| {
                    budget.take(own.len() * policy.resources.len())
                        && policy.resources.iter().all(|resource| own.contains(&resource))
                })
        })
    }
}
