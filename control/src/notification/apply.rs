//! Notifications: conditions that were reported, results of sending, and facts of nodes.

use crate::base::FeatureLevel;
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;
use crate::notification::NotifyChange;

impl Control {
    pub(crate) fn notify(&mut self, change: &NotifyChange, context: &ApplyContext) -> Outcome {
        match change {
            NotifyChange::Report(report) => self.notifications.report(report, context.index, context.now),
            NotifyChange::Record(record) => self.notifications.record(record, context.now),
            NotifyChange::RecordRecipients(record) => self.notifications.record_recipients(record),
            // A node may report late, after its removal.
            NotifyChange::Node(facts) if self.nodes.contains_key(&facts.node) => {
                let was_witness = self.is_witness(facts.node);
                self.notifications.set_node(facts);
                // A witness keeps itself draining. That ends with its role, for example when it gets a manager.
                if self.level >= FeatureLevel::V0_8
                    && was_witness
                    && !self.is_witness(facts.node)
                    && let Some(node) = self.nodes.get_mut(&facts.node)
                {
                    (node.draining_since, node.revision) = (None, context.index);
                }
            }
            NotifyChange::Backups(report) if self.nodes.contains_key(&report.node) => {
                self.notifications.set_backups(report)
            }
            NotifyChange::Node(_) | NotifyChange::Backups(_) => {}
        }
        Outcome::Done
    }
}
