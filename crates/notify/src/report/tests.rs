use muster_control::{
    BackupFailure, BackupStatus, CertificateFact, Change, FeatureLevel, InterfaceFault, LowDiskSpace, NodeFacts,
    NodeId, Notification, NotifyChange, ReportBackups,
};
use muster_problems::{Problem, Severity, kinds};

use super::*;
use crate::testing::{TestCluster, failed, healthy, label};

fn receiver(name: &str, kinds: &[NotificationKind]) -> ReceiverFact {
    ReceiverFact { name: label(name), kinds: kinds.to_vec() }
}

/// A leader with its own delays, and the reports that it adds to the log.
#[derive(Default)]
struct Leader(ReportSchedule);

impl Leader {
    fn next(&mut self, cluster: &TestCluster, settings: ReportSettings<'_>) -> Option<ReportConditions> {
        let facts = cluster.facts();
        // The agents of these tests never take their group files.
        let kinds = kinds().filter(|kind| kind.name != "outstanding_files");
        self.0.next(&kinds.map(|kind| Found::search(kind, &facts)).collect::<Vec<_>>(), &facts, settings)
    }

    /// Reports once a minute. Returns the titles of the notifications.
    fn report_for(&mut self, cluster: &mut TestCluster, minutes: u64) -> Vec<String> {
        let minute = |_| {
            cluster.pass(60);
            self.report(cluster)
        };
        (0..minutes).flat_map(minute).collect()
    }

    /// Reports everything that is due. Returns the titles of the notifications.
    fn report(&mut self, cluster: &mut TestCluster) -> Vec<String> {
        let receivers = [receiver("all", &[]), receiver("pager", &[NotificationKind::QuorumAtRisk])];
        let before = cluster.control.notifications().iter().next_back().map(|last| last.id);
        let settings = ReportSettings { receivers: &receivers, change_bytes: 16 << 20 };
        while let Some(report) = self.next(cluster, settings) {
            cluster.apply(Change::Notify(NotifyChange::Report(report)));
        }
        let all = cluster.control.notifications().iter();
        all.filter(|new| Some(new.id) > before).map(|new| new.text.title.to_string()).collect()
    }
}

fn last(cluster: &TestCluster) -> &Notification {
    cluster.control.notifications().iter().next_back().unwrap()
}

#[test]
fn node_loss_and_return_cause_one_notification_each() {
    let mut cluster = TestCluster::new();
    for number in 0..50 {
        cluster.agent(&format!("agent-{number}"), &[], 2);
    }
    let mut leader = Leader::default();
    assert!(leader.report(&mut cluster).is_empty());
    cluster.lose(2);
    assert!(leader.report(&mut cluster).is_empty(), "it may be a restart");
    cluster.pass(60);
    assert_eq!(leader.report(&mut cluster), ["node-2 is unreachable"]);
    let text = &last(&cluster).text;
    assert!(text.is_critical && text.detail.as_str().contains("yet: 50. If one more node fails"), "{text:?}");
    for _ in 0..100 {
        cluster.pass(600);
        assert!(leader.report(&mut cluster).is_empty(), "one notification for the node and its agents");
    }
    cluster.start(2);
    assert_eq!(leader.report(&mut cluster), ["node-2 is back"]);
    assert_eq!(cluster.control.notifications().reported().count(), 0);
    cluster.lose(2);
    cluster.pass(60);
    assert_eq!(leader.report(&mut cluster), ["node-2 is unreachable"]);
}

#[test]
fn flapping_node_causes_few_notifications() {
    let mut cluster = TestCluster::new();
    let (mut leader, mut titles) = (Leader::default(), Vec::new());
    let mut pass_minutes = |cluster: &mut TestCluster, minutes: u64| {
        for _ in 0..minutes {
            cluster.pass(60);
            titles.extend(leader.report(cluster));
        }
        titles.len()
    };
    for _ in 0..48 {
        cluster.lose(2);
        pass_minutes(&mut cluster, 5);
        cluster.start(2);
        pass_minutes(&mut cluster, 5);
    }
    // It was back at once, after 2 min and after 4 min. The next time, it has to run for 8 min.
    assert_eq!(pass_minutes(&mut cluster, 2), 7);
    assert_eq!(pass_minutes(&mut cluster, 1), 8);
    assert_eq!(titles, ["node-2 is unreachable", "node-2 is back"].repeat(4));
    assert_eq!(cluster.control.notifications().reported().count(), 0);
}

#[test]
fn silent_agents_are_batched_into_one_notification() {
    let mut cluster = TestCluster::new();
    for number in 0..30 {
        cluster.agent(&format!("agent-{number:02}"), &[], 1);
        cluster.pass(1);
    }
    let mut leader = Leader::default();
    cluster.pass(3_600 - 30);
    let mut titles = Vec::new();
    for _ in 0..60 {
        titles.extend(leader.report(&mut cluster));
        cluster.pass(2);
    }
    assert_eq!(titles, ["30 agents are silent"]);
    let text = &last(&cluster).text;
    assert_eq!((text.count, text.examples.len()), (30, 10));
    assert!(text.examples[0].as_str().starts_with("agent-00: last message at 2023-11-14T22:13:20Z"), "{text:?}");

    let ids: Vec<_> = cluster.control.agents().iter().map(|agent| agent.id).take(2).collect();
    ids.iter().for_each(|agent| _ = cluster.connect(*agent, 1));
    cluster.pass(3_600);
    assert!(leader.report(&mut cluster).is_empty(), "others may follow");
    cluster.pass(60);
    assert_eq!(leader.report(&mut cluster), ["2 agents are silent"], "the others were reported before");
}

#[test]
fn silent_agent_reports_back_off_except_for_an_outage() {
    let mut cluster = TestCluster::new();
    let (mut leader, mut titles) = (Leader::default(), Vec::new());
    // For one day, an agent becomes silent every 10 minutes.
    for minute in 0..25 * 60 {
        if minute % 10 == 0 && minute < 24 * 60 {
            cluster.agent(&format!("agent-{minute}"), &[], 1);
        }
        cluster.pass(60);
        titles.extend(leader.report(&mut cluster));
    }
    assert!((5..=12).contains(&titles.len()), "{titles:?}");
    let reported: u32 = cluster.control.notifications().iter().map(|sent| sent.text.count).sum();
    for number in 0..reported + 24 {
        cluster.agent(&format!("other-{number}"), &[], 1);
    }
    cluster.pass(3_600);
    assert!(leader.report(&mut cluster).is_empty(), "others may follow");
    cluster.pass(60);
    assert_eq!(leader.report(&mut cluster).len(), 1, "they are more than all before");
}

#[test]
fn earlier_notifications_do_not_delay_a_large_outage() {
    for (agents, expected) in [(99, 0), (100, 1)] {
        let (mut cluster, mut leader) = (TestCluster::new(), Leader::default());
        let mut sent = Vec::new();
        for (group, count) in [("a", 300), ("b", 1), ("c", 1), ("d", 1), ("e", agents)] {
            for number in 0..count {
                cluster.agent(&format!("{group}-{number}"), &[], 1);
            }
            cluster.pass(3_600);
            assert!(leader.report(&mut cluster).is_empty(), "others may follow");
            cluster.pass(60);
            sent.push(leader.report(&mut cluster).len());
        }
        assert_eq!(sent, [1, 1, 1, 1, expected], "{agents} agents");
    }
}

#[test]
fn a_new_leader_neither_repeats_nor_loses_a_notification() {
    let mut cluster = TestCluster::new();
    cluster.agent("agent", &[], 1);
    cluster.lose(3);
    cluster.pass(3_600);
    let (mut old, mut new) = (Leader::default(), Leader::default());
    assert_eq!(old.report(&mut cluster), ["node-3 is unreachable"]);
    assert!(new.report(&mut cluster).is_empty());
    cluster.pass(60);
    // The previous leader found the agent before it lost the leadership, and its report arrives late.
    let receivers = [receiver("all", &[])];
    let settings = ReportSettings { receivers: &receivers, change_bytes: 0 };
    let late = old.next(&cluster, settings).unwrap();
    assert_eq!(new.report(&mut cluster), ["Agent agent is silent"]);
    cluster.apply(Change::Notify(NotifyChange::Report(late)));
    assert_eq!(cluster.control.notifications().iter().count(), 2);
}

#[test]
fn receiver_gets_only_its_configured_kinds() {
    let mut cluster = TestCluster::new();
    let low_disk = Some(LowDiskSpace { since: cluster.now, free_bytes: 700 << 20 });
    cluster.set_facts(NodeFacts { low_disk, ..healthy(1) });
    let mut leader = Leader::default();
    let names = |cluster: &TestCluster| -> Vec<String> {
        last(cluster).receivers.iter().map(|receiver| receiver.name.to_string()).collect()
    };
    assert_eq!(leader.report(&mut cluster), ["node-1 is low on disk space"]);
    assert_eq!(
        (names(&cluster), &last(&cluster).text.examples[0]),
        (vec!["all".to_owned()], &label("node-1: 700 MiB free"))
    );
    cluster.lose(3);
    cluster.pass(60);
    leader.report(&mut cluster);
    assert_eq!(names(&cluster), ["all", "pager"], "the notification also says that the quorum is at risk");
}

#[test]
fn lost_learner_is_never_critical() {
    let mut cluster = TestCluster::new();
    let mut leader = Leader::default();
    cluster.start(4);
    cluster.lose(3);
    cluster.pass(60);
    assert_eq!(leader.report(&mut cluster), ["node-3 is unreachable"]);
    cluster.lose(4);
    cluster.pass(3_600);
    assert_eq!(leader.report(&mut cluster), ["node-4 is unreachable"]);
    let text = &last(&cluster).text;
    assert!(!text.is_critical && text.detail.as_str().ends_with("the quorum is not affected."), "{text:?}");
}

#[test]
fn recurring_condition_is_reported_again() {
    let mut cluster = TestCluster::new();
    let mut leader = Leader::default();
    let mut reported = Vec::new();
    for is_behind in [true, false, true] {
        cluster.voters[1].health.faults = if is_behind { failed("lagging") } else { Vec::new() };
        for _ in 0..20 {
            reported.extend(leader.report(&mut cluster));
            cluster.pass(60);
        }
    }
    assert_eq!(reported, ["Quorum at risk: no fault tolerance left", "node-2 is unhealthy"].repeat(2));
    assert_eq!(last(&cluster).text.examples, [label("node-2 has a fault.")]);
}

/// The tests of `muster-problems` find the conditions of the other kinds in a state.
#[test]
fn each_named_kind_is_reported_once() {
    for kind in kinds().filter(|kind| !kind.has_occurrences()) {
        let (mut cluster, mut schedule) = (TestCluster::new(), ReportSchedule::default());
        let problems = vec![Problem::new(7, "one", Severity::Critical, None, "It is broken.".to_owned())];
        let (found, receivers) = ([Found { kind, problems }], [receiver("chat", &[kind.stored()])]);
        for minute in 0..60 {
            // Most searches leave the kind out.
            let found = if minute % 20 == 0 { &found[..] } else { &[] };
            let report =
                schedule.next(found, &cluster.facts(), ReportSettings { receivers: &receivers, change_bytes: 0 });
            if let Some(report) = report {
                cluster.apply(Change::Notify(NotifyChange::Report(report)));
            }
            cluster.pass(60);
        }
        assert_eq!(cluster.control.notifications().iter().count(), 1, "{}", kind.name);
        let Notification { text, receivers, .. } = last(&cluster);
        assert_eq!((text.kind.as_str(), text.is_critical, receivers.len()), (kind.name, true, 1));
        assert_eq!(text.examples, [label("It is broken.")]);
    }
}

#[test]
fn interface_that_comes_and_goes_is_reported_once() {
    let (mut cluster, mut leader) = (TestCluster::new(), Leader::default());
    let mut messages = |broken_minutes, working_minutes| {
        let fault = InterfaceFault { interface: label("events"), detail: label("Down."), since: Some(cluster.now) };
        cluster.set_facts(NodeFacts { faults: Some(vec![fault]), ..healthy(1) });
        let sent = leader.report_for(&mut cluster, broken_minutes).len();
        cluster.set_facts(healthy(1));
        sent + leader.report_for(&mut cluster, working_minutes).len()
    };
    assert_eq!(messages(2, 5), 0, "the manager restarts");
    assert_eq!([messages(3, 9), messages(5, 9), messages(5, 20)], [1, 0, 0]);
    assert_eq!(messages(3, 0), 1, "it had ended");
}

#[test]
fn upgrade_adds_the_new_kinds_and_repeats_nothing() {
    let (mut cluster, days) = (TestCluster::at_level(FeatureLevel::V0_3), |days: u64| Millis::from_secs(days * 86_400));
    let since = cluster.now;
    let facts = |lifetime| {
        let one =
            |left| CertificateFact { name: label("a"), expires_at: since.plus(days(left)), refused: None, lifetime };
        NodeFacts { certificates: vec![one(20), one(28)], ..healthy(1) }
    };
    cluster.set_facts(facts(None));
    let failure = Some(BackupFailure { since, error: label("no space") });
    let status =
        Some(BackupStatus { interval: days(1), since, newest: None, failure, lacks_key: None, exposes_key: None });
    cluster.apply(Change::Notify(NotifyChange::Backups(Shared::new(ReportBackups { node: NodeId::new(1), status }))));
    cluster.voters[2].is_restored = true;
    cluster.lose(3);
    let expected = ["node-3 is unreachable", "A certificate on node-1 expires soon"];
    assert_eq!(Leader::default().report_for(&mut cluster, 30), expected);

    cluster.apply(Change::RaiseLevel(FeatureLevel::V0_4));
    cluster.set_facts(facts(Some(days(90))));
    let expected = ["node-3 was restored from an older copy", "Backup failed on node-1"];
    assert_eq!(Leader::default().report_for(&mut cluster, 30), expected);
    cluster.pass(10 * 86_400);
    assert!(Leader::default().report_for(&mut cluster, 30).is_empty());
}

#[test]
fn reported_certificate_does_not_hide_a_shorter_one() {
    let (mut cluster, days) = (TestCluster::new(), |days: u64| Millis::from_secs(days * 86_400));
    let one = |left, lifetime| CertificateFact {
        name: label("a"),
        expires_at: cluster.now.plus(days(left)),
        refused: None,
        lifetime: Some(days(lifetime)),
    };
    let certificates = vec![one(29, 3_650), one(6, 6)];
    cluster.set_facts(NodeFacts { certificates, ..healthy(1) });
    assert_eq!(Leader::default().report_for(&mut cluster, 5).len(), 1);
    cluster.pass(5 * 86_400);
    assert_eq!(Leader::default().report_for(&mut cluster, 5).len(), 1);
}
