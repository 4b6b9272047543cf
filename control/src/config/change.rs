//! The change that applies a plan.

use minicbor::{Decode, Encode};

use crate::base::{Refusal, Shared, levels};
use crate::config::ConfigSteps;
use crate::ruleset::RulesetEdit;

/// See [`Change::ApplyConfig`](crate::Change::ApplyConfig).
///
/// If it changes the ruleset and the cluster has hosts, it only starts a trial. The entry with the verdict checks the
/// fingerprint and the steps again, and applies them together with the ruleset, or nothing. The index of the first entry
/// is the id for [`Ruleset::result`](crate::Ruleset::result).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApplyConfig {
    /// Changes of all parts except the ruleset.
    #[n(0)]
    pub steps: Shared<ConfigSteps>,
    /// Edits of the ruleset, with whole files.
    #[n(1)]
    pub ruleset: Vec<RulesetEdit>,
}
levels! { struct ApplyConfig { V0_3: steps, ruleset } }

/// Reason why a plan has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RefusedStep {
    /// Position of the step. It is `None` if the refusal concerns the ruleset or the whole plan.
    pub step: Option<usize>,
    /// The refusal.
    pub refusal: Refusal,
}

impl From<Refusal> for RefusedStep {
    fn from(refusal: Refusal) -> Self {
        Self { step: None, refusal }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{FeatureLevel, ShortText};
    use crate::config::ConfigStep;
    use crate::group_rule::comparison::{Extension, Operator, Tree};
    use crate::group_rule::{AgentFact, FactComparison, GroupRule, RuleCondition, SetGroupRule};
    use crate::log::Change;
    use crate::testing::Script;

    #[test]
    fn plan_with_an_extended_rule_needs_level_8() {
        let value = FactComparison { operator: Operator::Equal, value: ShortText::truncated("a*"), is_quoted: false };
        for (condition, level) in [
            (RuleCondition::new(AgentFact::Name, Some(value.clone())), FeatureLevel::V0_3),
            (RuleCondition::extended(AgentFact::Name, value, Extension::Wildcards), FeatureLevel::V0_4),
        ] {
            let rule = Some(GroupRule::new(ShortText::truncated("name=a*"), Some(Tree::One(condition))));
            let list = vec![ConfigStep::SetRule(SetGroupRule { group: "web".parse().unwrap(), rule })];
            let fingerprint = Script::new().control.config_fingerprint(&[]);
            let steps = Shared::new(ConfigSteps { parts: Vec::new(), fingerprint, list });
            assert_eq!(Change::ApplyConfig(ApplyConfig { steps, ruleset: Vec::new() }).needs(), level);
        }
    }
}
