//! Predicts whether an entry is applied quickly. A node must not apply other entries on the thread that sends heartbeats.

use crate::control::Control;
use crate::log::{Change, Entry};

/// Deliveries of all unfinished commands up to which any step of a rollout is quick. One receipt can stop a rollout.
const FEW_DELIVERIES: usize = 20_000;

impl Control {
    /// Checks whether the work for an entry grows only with its own size, and not with the size of the state. It
    /// recognizes the frequent kinds of changes, and returns `false` for all others.
    pub fn is_quick(&self, entry: &Entry) -> bool {
        self.is_quick_change(&entry.change)
            && self.next_due().is_none_or(|due| due > self.clock.max(entry.timestamp))
            && !self.commands.may_have_rollout_above(FEW_DELIVERIES)
            // A new session or a keepalive may need the checksum of a new bundle.
            && !self.has_staged_versions()
            && self.versions.untested.due().is_empty()
    }

    fn is_quick_change(&self, change: &Change) -> bool {
        match change {
            Change::Authored(authored) => self.is_quick_change(&authored.change),
            // A new generation ends all sessions of the node.
            Change::RenewLease(renew) => self.node(renew.node).is_some_and(|node| node.generation == renew.generation),
            Change::EnrollAgent(_) => self.group_rules.are_quick_for(1),
            Change::EnrollAgents(enroll) => self.group_rules.are_quick_for(enroll.enrollments.len()),
            Change::OpenSessions(open) => self.group_rules.are_quick_for(open.sessions.len()),
            Change::CloseSessions(close) => self.group_rules.are_quick_for(close.closes.len()),
            Change::RecordLiveness(record) => self.group_rules.are_quick_for(record.updates.len()),
            Change::RecordPolls(record) => self.group_rules.are_quick_for(record.polls.len()),
            Change::CreateGroup(_) | Change::MarkSent(_) | Change::Receipts(_) => true,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{ChangeId, Millis, Selector};
    use crate::command::{CommandKind, IssueCommand};
    use crate::testing::{Script, enrollment};

    fn is_quick(script: &Script, change: Change) -> bool {
        let (index, change_id) = (script.control.index().next(), ChangeId::new([7; 16]));
        script.control.is_quick(&Entry { index, timestamp: script.now, change_id, fingerprint: 0, change })
    }

    #[test]
    fn change_of_all_agents_is_not_quick() {
        let script = Script::initialized();
        assert!(is_quick(&script, Change::EnrollAgent(enrollment("web")).with_author(script.author("wazuh"))));
        let restart = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::new(0));
        assert!(!is_quick(&script, Change::IssueCommand(restart)));
    }

    #[test]
    fn entry_that_ends_the_sessions_of_a_node_is_not_quick() {
        let mut script = Script::new();
        script.node(1);
        let Change::RenewLease(mut renew) = script.renewal(1) else { panic!("a renewal") };
        assert!(is_quick(&script, Change::RenewLease(renew.clone())));
        renew.generation = renew.generation.next();
        assert!(!is_quick(&script, Change::RenewLease(renew)), "the node has restarted");
        script.pass_unnoticed(3_600_000);
        assert!(!is_quick(&script, Change::EnrollAgent(enrollment("web"))), "its lease has expired");
    }
}
