use super::*;
use crate::base::{FeatureLevel, Refusal};
use crate::cluster::{DrainNode, RemovedNode};
use crate::log::{Change, Outcome};
use crate::notification::NotifyChange;
use crate::testing::{Script, node};

fn label(text: &str) -> ShortText {
    ShortText::truncated(text)
}

fn condition(object: u64, occurrence: u64) -> ReportedCondition {
    ReportedCondition { key: ConditionKey { kind: NotificationKind::LostNode, object }, occurrence }
}

/// Returns a report by a leader that knows this revision.
fn report(seen: LogIndex, reported: ReportedCondition) -> Change {
    let text = NotificationText {
        kind: NotificationKind::LostNode,
        is_critical: false,
        title: label("Node node-2 is lost"),
        detail: label(""),
        count: 1,
        examples: vec![label("node-2")],
    };
    let notification = NewNotification { text: Shared::new(text), receivers: vec![label("ops"), label("mail")] };
    let reported = vec![reported];
    Change::Notify(NotifyChange::Report(ReportConditions {
        revision: seen,
        notification: Some(notification),
        reported,
        ended: vec![],
    }))
}

fn record(receiver: &str, sent: Vec<LogIndex>, failure: Option<ReceiverFailure>) -> Change {
    Change::Notify(NotifyChange::Record(RecordNotification { receiver: label(receiver), sent, failure }))
}

#[test]
fn report_from_an_outdated_revision_has_no_effect() {
    let mut script = Script::initialized();
    let seen = script.control.notifications().revision();
    for occurrence in [7, 7] {
        assert_eq!(script.apply(report(seen, condition(2, occurrence))), Outcome::Done);
    }
    assert_eq!(script.control.notifications().iter().count(), 1);
    let revision = script.control.notifications().revision();
    assert_eq!(script.control.notifications().iter().next().map(|notification| notification.id), Some(revision));
    script.apply(report(revision, condition(3, 8)));
    assert_eq!(script.control.notifications().iter().count(), 2);
    let reported: Vec<_> = script.control.notifications().reported().collect();
    assert_eq!(reported, [condition(2, 7), condition(3, 8)]);
}

#[test]
fn notification_waits_per_receiver_for_at_most_a_day() {
    let mut script = Script::initialized();
    script.apply(report(LogIndex::default(), condition(2, 7)));
    let id = script.control.notifications().revision();
    let at = script.control.clock();
    let failure = ReceiverFailure { since: at, error: label("connection refused") };
    script.apply(record("mail", vec![], Some(failure.clone())));
    assert_eq!(script.control.notifications().failure("mail"), Some(&failure));
    script.apply(record("ops", vec![id], None));
    script.pass(1_000);
    script.apply(record("ops", vec![id, id.next()], None)); // a former leader reports late
    script.apply(record("mail", vec![], None));
    assert_eq!(script.control.notifications().failure("mail"), None);
    let notification = script.control.notifications().iter().next().expect("stored above");
    assert_eq!(notification.receivers[0].sent_at, Some(at));
    let waits = |name: &str, hours: u64| notification.waits_for(name, at.plus(Millis::from_secs(hours * 3_600)));
    assert!(waits("mail", 23) && !waits("mail", 24) && !waits("ops", 0) && !waits("other", 0));
}

#[test]
fn delivered_mail_recipients_survive_a_leader_change() {
    let mut script = Script::initialized();
    script.apply(report(LogIndex::default(), condition(2, 7)));
    let notification = script.control.notifications().revision();
    for recipients in [["a@example.com", "b@example.com"], ["b@example.com", "c@example.com"]] {
        let (receiver, recipients) = (label("mail"), recipients.map(label).to_vec());
        let record = RecordRecipients { receiver, notification, recipients };
        script.apply(Change::Notify(NotifyChange::RecordRecipients(record)));
    }
    let notification = script.control.notifications().iter().next().expect("stored above");
    assert_eq!(notification.recipients("mail"), ["a@example.com", "b@example.com", "c@example.com"].map(label));
    assert!(notification.recipients("ops").is_empty());
    assert!(notification.waits_for("mail", script.control.clock()), "other recipients have to get the mail");
}

#[test]
fn the_oldest_notifications_are_removed() {
    let mut script = Script::initialized();
    for object in 0..=MAX_NOTIFICATIONS as u64 {
        let seen = script.control.notifications().revision();
        script.apply(report(seen, condition(object, 0)));
    }
    assert_eq!(script.control.notifications().iter().count(), MAX_NOTIFICATIONS);
    assert_eq!(script.control.notifications().reported().count(), MAX_NOTIFICATIONS + 1);
}

#[test]
fn former_witness_stops_draining() {
    for (level, stays_drained) in [(FeatureLevel::V0_7, true), (FeatureLevel::NEWEST, false)] {
        let mut script = Script::at_level(level);
        [1, 2].into_iter().for_each(|number| script.node(number));
        script.apply(Change::DrainNode(DrainNode { node: node(2), drains: true }));
        let drains_after = |is_witness| {
            let facts = NodeFacts {
                node: node(2),
                low_disk: None,
                certificates: vec![],
                agent_listener: None,
                faults: None,
                open_enrollment: None,
                wrong_clock: None,
                drops_events_since: None,
                analysis: None,
                host: Some(Shared::new(HostFacts { is_witness, ..HostFacts::default() })),
                agent_ports: None,
            };
            script.apply(Change::Notify(NotifyChange::Node(Shared::new(facts))));
            script.control.node(node(2)).unwrap().draining_since.is_some()
        };
        assert_eq!([false, true, true, false].map(drains_after), [true, true, true, stays_drained]);
    }
}

#[test]
fn a_snapshot_contains_all_that_the_next_leader_needs() {
    let mut script = Script::initialized();
    assert_eq!(script.control.notifications().records().count(), 0, "earlier versions can read the snapshot");
    script.node(1);
    let low_disk = Some(super::LowDiskSpace { since: script.control.clock(), free_bytes: 7 });
    for number in [1, 9] {
        let facts = NodeFacts {
            node: node(number),
            low_disk,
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
        script.apply(Change::Notify(NotifyChange::Node(Shared::new(facts))));
        let status = BackupStatus {
            interval: Millis::new(1),
            since: Timestamp::default(),
            newest: None,
            failure: None,
            lacks_key: None,
            exposes_key: None,
        };
        let report = ReportBackups { node: node(number), status: Some(status) };
        script.apply(Change::Notify(NotifyChange::Backups(Shared::new(report))));
    }
    assert_eq!([1, 9].map(|number| script.control.notifications().backups(node(number)).is_some()), [true, false]);
    assert!(script.control.notifications().node(node(9)).is_none(), "node 9 is no member");
    script.apply(report(LogIndex::default(), condition(2, 7)));
    let failure = ReceiverFailure { since: script.control.clock(), error: label("timeout") };
    script.apply(record("ops", vec![], Some(failure)));

    let bytes = |control: &crate::Control| control.records().map(|record| record.to_bytes()).collect::<Vec<_>>();
    let mut other = script.clone();
    other.control = script.control.restored();
    assert_eq!(bytes(&other.control), bytes(&script.control));
    for script in [&mut script, &mut other] {
        script.apply(report(LogIndex::default(), condition(3, 7)));
        assert_eq!(script.control.notifications().iter().count(), 1, "the revision is in the snapshot");
    }
    let previous = RemovedNode { id: node(1), disk: None };
    script.control.retire_nodes(script.control.index().next(), [previous]);
    assert!(script.control.notifications().node(node(1)).is_none());
}

#[test]
fn users_cannot_write_notifications() {
    let mut script = Script::initialized();
    let refused = script.apply_by("wazuh", report(LogIndex::default(), condition(2, 7)));
    assert_eq!(refused, Outcome::Refused(Refusal::NotForUsers));
}

#[test]
fn node_stores_the_time_of_its_last_lease_change() {
    let mut script = Script::initialized();
    let changed_at = |script: &Script| script.control.node(node(1)).expect("registered").lease_changed_at;
    script.node(1);
    let first = script.control.clock();
    script.keep_leases(60_000);
    assert_eq!(changed_at(&script), Some(first), "renewals change nothing");
    script.pass(60_000);
    let lost = script.control.clock();
    script.pass(60_000);
    assert_eq!(changed_at(&script), Some(lost));
    script.node(1);
    assert_eq!(changed_at(&script), Some(script.control.clock()), "the same process has a lease again");
    script.pass(1_000);
    script.restart_node(1);
    assert_eq!(changed_at(&script), Some(script.control.clock()));
}
