//! Notifications: conditions that were reported, results of sending, and facts of nodes.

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
            NotifyChange::Node(facts) if self.nodes.contains_key(&facts.node) => self.notifications.set_node(facts),
            NotifyChange::Backups(report) if self.nodes.contains_key(&report.node) => {
                self.notifications.set_backups(report)
            }
            NotifyChange::Node(_) | NotifyChange::Backups(_) => {}
        }
        Outcome::Done
    }
}
