//! Groups whose files hold secrets.
//!
//! An agent joins such a group only through an operator, or by naming it in an enrollment with credentials. The facts
//! that rules read are the agent's own word, so the rule of such a group adds no member.

use crate::base::{FeatureLevel, GroupName, GroupRuleRefusal};
use crate::control::{ApplyContext, Control};
use crate::group::secrets::holds_secret;
use crate::group_version::{Edits, StagedVersion};

impl Control {
    /// Records whether the current or staged files of a group hold a secret. Every change of these files must call it.
    pub(crate) fn note_secrets(&mut self, group: &GroupName, context: &ApplyContext) {
        let has_secrets =
            self.files.has_secrets(group) || self.versions.staged(group).is_some_and(StagedVersion::has_secrets);
        if self.level < FeatureLevel::V0_8 || has_secrets == self.group_rules.has_secrets(group) {
            return;
        }
        self.group_rules.set_has_secrets(group, has_secrets, context.now);
        if !has_secrets && self.group_rules.get(group).is_some() {
            self.start_rule_pass(context.now);
        }
    }

    /// Refuses the first secret of a group while agents are members on their own word: by its rule, or by an enrollment
    /// without credentials. Without the group they would lose its other settings, so an operator has to decide.
    pub(super) fn check_first_secret(&self, group: &GroupName, edits: &Edits) -> Result<(), GroupRuleRefusal> {
        let mut members = self.agents.in_group(group).filter_map(|id| self.agents.get(id));
        let is_refused = self.level >= FeatureLevel::V0_8
            && !self.group_rules.has_secrets(group)
            && edits.values().flatten().any(|content| holds_secret(content))
            && members.any(|agent| !agent.is_trusted_member(group));
        if is_refused { Err(GroupRuleRefusal::Secret) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests;
