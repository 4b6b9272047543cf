//! Finds a denial without the log, so that a large change that is denied does not reach the disks of all nodes.

use crate::base::Refusal;
use crate::control::{ApplyContext, Control};
use crate::log::{Change, Outcome};
use crate::security::apply::is_denied;

impl Control {
    /// Returns the refusal if this state would refuse a change with an author as a whole, for lack of a permission or
    /// of a valid token. For authors other than administrators, it costs as much as applying the change.
    pub fn denial(&self, change: &Change) -> Option<Refusal> {
        let Change::Authored(authored) = change else { return None };
        let permissions = match self.authorize_author(authored) {
            Ok(permissions) if permissions.is_administrator() => return None,
            Ok(permissions) => permissions,
            Err(refusal) => return Some(refusal),
        };
        let mut context = ApplyContext::new(self.index.next(), self.clock, self.level);
        (context.permissions, context.run_as) = (permissions, authored.author.run_as.clone());
        match self.clone().apply_change(&authored.change, &mut context) {
            Outcome::Refused(refusal) if is_denied(refusal) => Some(refusal),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Action, AgentId, Millis, Selector};
    use crate::command::{CommandKind, IssueCommand};
    use crate::testing::Script;

    #[test]
    fn denial_is_detected_without_a_log_entry() {
        let mut script = Script::initialized();
        script.user_with("ops", &[("allow", &["agent:restart"], &["agent:id:001"])]);
        script.pass(1_000);
        let restart = |first| {
            let agents = Selector::Agents((first..100).map(AgentId::new).collect());
            Change::IssueCommand(IssueCommand::new(CommandKind::Restart, agents, None, Millis::from_secs(120)))
        };
        let denial = |user, change: Change| script.control.denial(&change.with_author(script.author(user)));
        assert_eq!(denial("ops", restart(2)), Some(Refusal::Denied(Action::AgentRestart)));
        assert_eq!((denial("ops", restart(1)), denial("wazuh", restart(2))), (None, None));
        assert_eq!(denial("nobody", restart(1)), Some(Refusal::InvalidToken));
        assert_eq!(script.control.commands().count(), 0);
    }
}
