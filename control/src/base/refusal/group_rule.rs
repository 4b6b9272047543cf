//! Reasons why a change of a group's rule, or of one of its members, had no effect.

use minicbor::{Decode, Encode};

use crate::base::{Refusal, levels};

/// Reason for a refusal about the rule of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum GroupRuleRefusal {
    /// The default group has the agents without another manual group.
    #[n(0)]
    #[error("the default group cannot have a rule: create another group")]
    DefaultGroup,
    /// The rules together exceed their limit.
    #[n(1)]
    #[error("the rules of all groups may have 1000 conditions: shorten or remove a rule first")]
    Full,
    /// The agent cannot leave the group, because it would join again.
    #[n(2)]
    #[error("the agent is a member because the rule of the group selects it: change the rule")]
    AutomaticMember,
    /// The rules together exceed their limit if long patterns count as several conditions.
    #[n(3)]
    #[error("the rules of all groups may have 1000 conditions, and ~ counts once for every 64 bytes: shorten a value")]
    LongPatterns,
    /// The files would give a secret to agents that are members only on their own word.
    #[n(4)]
    #[error(
        "the files hold a secret, and agents have joined the group by its rule or without a password: check the members and assign them to the group, or use another group"
    )]
    Secret,
}
levels! { enum GroupRuleRefusal { V0_3: DefaultGroup, Full, AutomaticMember; V0_4: LongPatterns; V0_8: Secret } }

impl From<GroupRuleRefusal> for Refusal {
    fn from(refusal: GroupRuleRefusal) -> Self {
        Self::GroupRule(refusal)
    }
}
