//! Random changes of notifications.

use muster_control::{
    ConditionKey, Control, LogIndex, NewNotification, NodeFacts, NodeId, NotificationKind, NotificationText,
    NotifyChange, ReceiverFailure, RecordNotification, RecordRecipients, ReportConditions, ReportedCondition, Shared,
    ShortText,
};

/// Returns a change of the kind `pick` about this object. A late report comes from a leader that does not know the last
/// one.
pub(crate) fn notification_change(control: &Control, pick: u8, object: u64, is_late: bool) -> NotifyChange {
    let at = control.clock();
    let label = |text: &str| ShortText::truncated(text);
    let named = NotificationKind::from_name("old_backup")
        .filter(|kind| object.is_multiple_of(2) && kind.needs() <= control.feature_level());
    let kind = named.unwrap_or(NotificationKind::NUMBERED[usize::from(pick) % NotificationKind::NUMBERED.len()]);
    let key = ConditionKey { kind, object };
    let seen = if is_late { LogIndex::new(1) } else { control.notifications().revision() };
    match pick % 5 {
        0 => {
            let (title, detail, examples) = (label("lost"), label(""), vec![label("node")]);
            let text = NotificationText { kind, is_critical: is_late, title, detail, count: 1, examples };
            NotifyChange::Report(ReportConditions {
                revision: seen,
                notification: Some(NewNotification { text: Shared::new(text), receivers: vec![label("ops")] }),
                reported: vec![ReportedCondition { key, occurrence: at.as_millis() }],
                ended: vec![],
            })
        }
        1 => NotifyChange::Report(ReportConditions {
            revision: seen,
            notification: None,
            reported: vec![],
            ended: vec![key],
        }),
        2 => {
            let sent = control.notifications().iter().map(|known| known.id).collect();
            let failure = is_late.then(|| ReceiverFailure { since: at, error: label("timeout") });
            NotifyChange::Record(RecordNotification { receiver: label("ops"), sent, failure })
        }
        3 => {
            let recipients = vec![label(&object.to_string())];
            NotifyChange::RecordRecipients(RecordRecipients { receiver: label("ops"), notification: seen, recipients })
        }
        _ => {
            let node = NodeId::new(object);
            let facts = NodeFacts {
                node,
                low_disk: None,
                certificates: vec![],
                agent_listener: None,
                faults: None,
                open_enrollment: None,
                wrong_clock: None,
                drops_events_since: None,
                analysis: None,
                host: None,
                agent_ports: None,
            };
            NotifyChange::Node(Shared::new(facts))
        }
    }
}
