//! Policies, which allow or deny actions on resources.

use minicbor::{Decode, Encode};

use crate::base::{Action, LogIndex, ObjectName, PolicyId, ShortText, levels};

/// A policy.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Policy {
    /// Policy id.
    #[n(0)]
    pub id: PolicyId,
    /// Unique name.
    #[n(1)]
    pub name: ObjectName,
    /// Unique content.
    #[n(2)]
    pub body: PolicyBody,
    /// Log index of the last change.
    #[n(3)]
    pub revision: LogIndex,
}

/// Content of a policy. It is stored as it was written. Unknown actions and resources are stored too, but have no
/// effect.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PolicyBody {
    /// Actions, for example `agent:read`.
    #[n(0)]
    pub actions: Vec<ShortText>,
    /// Resources, for example `agent:id:001`.
    #[n(1)]
    pub resources: Vec<ShortText>,
    /// `allow`. Any other text denies.
    #[n(2)]
    pub effect: ShortText,
}
levels! { struct PolicyBody { FIRST: actions, resources, effect } }

impl PolicyBody {
    /// Most actions and most resources in one policy.
    pub const LIMIT: usize = 1024;

    /// Most [pairs](Self::pairs) in one new policy: enough for all actions on 1,024 resources.
    pub const PAIRS_LIMIT: usize = 64 << 10;

    /// Returns the number of pairs of an action and a resource.
    pub fn pairs(&self) -> usize {
        self.actions.len().saturating_mul(self.resources.len())
    }

    /// Returns whether the policy allows its actions.
    pub fn allows(&self) -> bool {
        self.effect.as_str() == "allow"
    }

    pub(super) fn has_action(&self, action: Action) -> bool {
        self.actions.iter().any(|word| word.as_str() == action.as_str())
    }

    /// Returns whether the policy allows an action that has no resource, or `None` if it does not decide that.
    pub(super) fn resourceless_effect(&self, action: &str) -> Option<bool> {
        let is_nothing = |text: &str| text.starts_with('*') && text.split('&').all(|part| part == "*:*:*");
        let has_action = self.actions.iter().any(|word| word.as_str() == action);
        (has_action && self.resources.iter().map(ShortText::as_str).any(is_nothing)).then(|| self.allows())
    }

    /// Returns the work to compare the policy with another one.
    pub(crate) fn comparison_cost(&self) -> usize {
        self.actions.iter().chain(&self.resources).map(|text| 8 + text.as_str().len() / 8).sum()
    }
}
