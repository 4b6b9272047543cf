//! The conditions whose occurrences have numbers.

use std::time::Duration;

use muster_control::{
    AgentId, AgentInfo, CertificateFact, Change, ChangeGroupFiles, CommandId, CommandKind, ControlRollout,
    FailureThreshold, FileContent, FileEdit, GroupName, IssueCommand, LowDiskSpace, MarkSent, Millis, NewFiles,
    NodeFacts, NodeId, NotificationKind, NotificationText, NotifyChange, Offline, Outcome, PackageFile, Probe,
    RefusedFiles, RemovedNode, ReportConditions, ReportedCondition, RollOut, RolloutAction, RolloutPlan, Selector,
    Send, Shared, StagingPlan, Timestamp, Upgrade,
};
use muster_problems::{Found, kinds};

use crate::cluster::{TestCluster, failed, healthy, label, voter};

const HOUR: u64 = 3_600;

impl TestCluster {
    fn search(&self, kind: NotificationKind) -> Found {
        Found::search(kinds().find(|known| known.stored() == kind).unwrap(), &self.facts())
    }

    fn conditions(&self) -> Vec<ReportedCondition> {
        let released = kinds().filter(|kind| kind.has_occurrences());
        released.flat_map(|kind| self.search(kind.stored()).conditions(&self.facts())).collect()
    }

    fn text(&self, kind: NotificationKind) -> NotificationText {
        let (found, facts) = (self.search(kind), self.facts());
        found.text(&found.conditions(&facts), &facts)
    }
}

/// Returns the objects that have a condition of this kind.
fn found(cluster: &TestCluster, kind: NotificationKind) -> Vec<u64> {
    let found = cluster.conditions().into_iter();
    found.filter(|condition| condition.key.kind == kind).map(|condition| condition.key.object).collect()
}

fn silent(cluster: &TestCluster) -> Vec<u64> {
    found(cluster, NotificationKind::SilentAgents)
}

#[test]
fn silent_agent_limit_comes_from_last_group_with_one() {
    let mut cluster = TestCluster::new();
    for (group, secs) in [("servers", 600), ("laptops", 0)] {
        let group: GroupName = group.parse().unwrap();
        cluster.limits.group_silent_after.insert(group, Duration::from_secs(secs));
    }
    let server = cluster.agent("server", &["servers", "other"], 1);
    cluster.agent("laptop", &["servers", "laptops"], 1);
    let other = cluster.agent("other", &["other"], 1);
    let ids = |agents: &[AgentId]| agents.iter().map(|agent| u64::from(agent.get())).collect::<Vec<_>>();
    cluster.pass(599);
    assert!(silent(&cluster).is_empty());
    cluster.pass(1);
    assert_eq!(silent(&cluster), ids(&[server]));
    cluster.pass(HOUR);
    assert_eq!(silent(&cluster), ids(&[server, other]));
    let before = cluster.conditions();
    cluster.connect(server, 2);
    assert_eq!(silent(&cluster), ids(&[other]));
    cluster.pass(HOUR);
    assert_eq!(silent(&cluster), ids(&[server, other]));
    let after = cluster.conditions();
    assert_ne!(before[0].occurrence, after[0].occurrence, "the agent was heard in between");
    assert_eq!(before[1], after[1]);
}

#[test]
fn an_agent_that_installs_a_package_is_not_silent() {
    let mut cluster = TestCluster::new();
    cluster.limits.group_silent_after.insert("servers".parse().unwrap(), Duration::from_secs(60));
    let agent = cluster.agent("server", &["servers"], 1);
    cluster.report(agent, AgentInfo { version: Some(label("Wazuh v4.14.7")), ..AgentInfo::default() });
    let upgrade = Upgrade::File(PackageFile { name: label("wazuh_agent_v5.0.0_windows.wpk"), installer: None });
    let order = IssueCommand::new(CommandKind::Upgrade, Selector::All, None, Millis::from_secs(HOUR));
    let order = IssueCommand { upgrade: Some(Shared::new(upgrade)), ..order };
    let Outcome::Issued(issued) = cluster.apply(Change::IssueCommand(order)) else { panic!("the agent is refused") };
    let epoch = cluster.control.agents().get(agent).unwrap().epoch;
    let send = Send { agent, epoch, command: issued.command, attempt: Some(1), heard: None, probe: None };
    cluster.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
    cluster.pass(600);
    assert!(silent(&cluster).is_empty());
    cluster.pass(600); // the time for the installation ends
    cluster.apply(Change::Tick);
    assert_eq!(silent(&cluster), [u64::from(agent.get())]);
}

#[test]
fn agents_of_a_lost_node_are_not_reported_as_silent() {
    let mut cluster = TestCluster::new();
    let (agent, moved) = (cluster.agent("agent", &[], 2), cluster.agent("mover", &[], 2));
    cluster.pass(10);
    cluster.lose(2);
    cluster.connect(moved, 3);
    cluster.pass(24 * HOUR);
    assert_eq!(silent(&cluster), [u64::from(moved.get())], "the other agent has a new node");
    assert!(cluster.text(NotificationKind::LostNode).detail.as_str().contains("another node yet: 1."));
    cluster.start(2);
    cluster.pass(HOUR - 1);
    assert_eq!(silent(&cluster), [u64::from(moved.get())]);
    cluster.pass(1);
    assert_eq!(silent(&cluster), [agent, moved].map(|agent| u64::from(agent.get())));
}

#[test]
fn agents_of_a_removed_node_can_be_silent() {
    let mut cluster = TestCluster::new();
    let agent = cluster.agent("agent", &[], 2);
    cluster.lose(2);
    cluster.pass(HOUR);
    assert!(silent(&cluster).is_empty());
    let former = RemovedNode { id: NodeId::new(2), disk: None };
    cluster.control.retire_nodes(cluster.control.index().next(), [former]);
    assert_eq!(silent(&cluster), [u64::from(agent.get())]);
}

#[test]
fn agents_get_a_grace_period_after_a_cluster_outage() {
    let mut cluster = TestCluster::new();
    cluster.agent("agent", &[], 1);
    cluster.pass(10);
    (1..=3).for_each(|node| cluster.lose(node));
    cluster.pass(24 * HOUR);
    assert!(silent(&cluster).is_empty());
    (1..=3).for_each(|node| cluster.start(node));
    cluster.pass(HOUR - 1);
    assert!(silent(&cluster).is_empty());
    cluster.pass(1);
    assert_eq!(silent(&cluster).len(), 1);
}

#[test]
fn a_node_is_lost_after_the_limit() {
    let mut cluster = TestCluster::new();
    cluster.pass(HOUR);
    cluster.lose(3);
    cluster.pass(59);
    assert!(found(&cluster, NotificationKind::LostNode).is_empty(), "it may be a restart");
    cluster.pass(1);
    assert_eq!(found(&cluster, NotificationKind::LostNode), [3]);
}

#[test]
fn nodes_get_a_grace_period_after_a_cluster_outage() {
    let mut cluster = TestCluster::new();
    (1..=3).for_each(|node| cluster.lose(node));
    cluster.pass(HOUR);
    assert!(found(&cluster, NotificationKind::LostNode).is_empty());
    cluster.start(1);
    cluster.pass(59);
    assert!(found(&cluster, NotificationKind::LostNode).is_empty());
    cluster.pass(1);
    assert_eq!(found(&cluster, NotificationKind::LostNode), [2, 3]);
}

#[test]
fn the_quorum_is_at_risk_if_no_further_voter_may_fail() {
    let mut cluster = TestCluster::new();
    let at_risk = |cluster: &TestCluster| !found(cluster, NotificationKind::QuorumAtRisk).is_empty();
    assert!(!at_risk(&cluster));
    cluster.voters[2].health.faults = failed("lagging");
    assert!(at_risk(&cluster));
    cluster.voters[2].health.faults.clear();
    cluster.lose(2);
    assert!(!at_risk(&cluster), "it may be a restart");
    cluster.pass(60);
    assert!(at_risk(&cluster));
    for node in [4, 5] {
        cluster.start(node);
        cluster.voters.push(voter(node));
    }
    assert!(!at_risk(&cluster), "four of five voters run");
    cluster.voters.truncate(1);
    assert!(!at_risk(&cluster), "a single node is a choice of the operator");
}

#[test]
fn low_disk_and_expiring_certificate_are_conditions() {
    let mut cluster = TestCluster::new();
    let certificate = |name, days: u64| CertificateFact {
        name: label(name),
        expires_at: Timestamp::from_secs(1_700_000_000 + days * 24 * HOUR),
        refused: None,
        lifetime: None,
    };
    let low_disk = Some(LowDiskSpace { since: cluster.now, free_bytes: 7 });
    let certificates = vec![certificate("api.certificate", 40), certificate("peers.certificate", 50)];
    cluster.set_facts(NodeFacts { low_disk, certificates, ..healthy(1) });
    assert_eq!(found(&cluster, NotificationKind::LowDiskSpace), [1]);
    assert!(found(&cluster, NotificationKind::ExpiringCertificate).is_empty());
    let occurrence = |cluster: &TestCluster| {
        let found = cluster.conditions().into_iter();
        found
            .map(|found| (found.key.kind, found.occurrence))
            .find(|(kind, _)| *kind == NotificationKind::ExpiringCertificate)
    };
    cluster.pass(10 * 24 * HOUR);
    let first = occurrence(&cluster);
    cluster.pass(10 * 24 * HOUR);
    assert!(first.is_some() && occurrence(&cluster) > first, "the second certificate is reported too");
    cluster.limits.certificate_expiry = Some(Duration::ZERO);
    assert_eq!(occurrence(&cluster), None);
}

#[test]
fn failed_rollout_is_a_condition_unlike_a_cancelled_one() {
    let mut cluster = TestCluster::new();
    let agent = cluster.agent("agent", &[], 1);
    let next = cluster.agent("next", &[], 1);
    let plan = RolloutPlan {
        max_in_flight: Some(1),
        stop_after: Some(FailureThreshold::Count(1)),
        canaries: 0,
        not_before: None,
        deadline: cluster.now.plus(Millis::from_secs(HOUR)),
        offline: Offline::Fail,
        windows: None,
    };
    let roll_out = |cluster: &mut TestCluster, selector| {
        let order = IssueCommand::new(CommandKind::Restart, selector, None, Millis::new(0));
        cluster.apply(Change::RollOut(RollOut { issue: order, plan }));
        CommandId::new(cluster.control.index().get())
    };
    let command = roll_out(&mut cluster, Selector::All);
    assert!(found(&cluster, NotificationKind::StoppedCommand).is_empty());
    let epoch = cluster.control.agents().get(agent).unwrap().epoch;
    let probe = Some(Probe::answered_at(cluster.control.index()));
    let send = Send { agent, epoch, command, attempt: Some(1), heard: None, probe };
    cluster.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
    cluster.pass(180); // the agent proves nothing in time
    cluster.apply(Change::Tick);
    let cancelled = roll_out(&mut cluster, Selector::Agents(vec![next]));
    cluster.apply(Change::ControlRollout(ControlRollout { command: cancelled, action: RolloutAction::Cancel }));
    assert_eq!(found(&cluster, NotificationKind::StoppedCommand), [command.get()]);
    let (revision, reported) = (cluster.control.notifications().revision(), cluster.conditions());
    let report = ReportConditions { revision, notification: None, reported, ended: vec![] };
    cluster.apply(Change::Notify(NotifyChange::Report(report)));
    cluster.pass(24 * HOUR);
    assert!(found(&cluster, NotificationKind::StoppedCommand).is_empty(), "a new receiver gets no old news");
    let ended = cluster.search(NotificationKind::StoppedCommand).ended(&cluster.facts());
    assert!(ended.is_empty(), "if it was reported, this does not end");
}

#[test]
fn refused_files_and_key_conflicts_are_conditions_of_agents() {
    let mut cluster = TestCluster::new();
    let agent = cluster.agent("agent", &[], 1);
    let refused = |sum: &str| AgentInfo {
        merged_sum: Some(label(sum)),
        refused_files: Some(Shared::new(RefusedFiles { checksum: label(sum), part: label("localfile") })),
        ..AgentInfo::default()
    };
    cluster.report(agent, refused("00ff"));
    let first = cluster.conditions();
    cluster.report(agent, refused("00fe"));
    let second = cluster.conditions();
    assert_eq!((first.len(), first[0].key.kind), (1, NotificationKind::RefusedFiles));
    assert_ne!(first[0].occurrence, second[0].occurrence, "the agent refused other files");
    cluster.conflict(agent);
    assert_eq!(found(&cluster, NotificationKind::KeyConflict), [u64::from(agent.get())]);
    cluster.pass(600);
    assert!(found(&cluster, NotificationKind::KeyConflict).is_empty());
}

#[test]
fn a_rollback_names_its_group_and_the_failed_agent() {
    let mut cluster = TestCluster::new();
    let agent = cluster.agent("canary", &["web"], 1);
    let stage = |cluster: &mut TestCluster| {
        let edit = FileEdit { path: "a".parse().unwrap(), content: Some(FileContent::new(b"new".to_vec())) };
        cluster.apply(Change::ChangeGroupFiles(ChangeGroupFiles {
            group: "web".parse().unwrap(),
            files: NewFiles::Edits(vec![edit]),
            message: None,
            staging: Some(StagingPlan::DEFAULT.into()),
            based_on: None,
        }));
        CommandId::new(cluster.control.index().get())
    };
    let cancelled = stage(&mut cluster);
    cluster.apply(Change::ControlRollout(ControlRollout { command: cancelled, action: RolloutAction::Cancel }));
    let command = stage(&mut cluster);
    let bundle = cluster.control.bundle_for(cluster.control.agents().get(agent).unwrap()).unwrap();
    let refused = RefusedFiles { checksum: label(bundle.checksum().as_str()), part: label("localfile") };
    cluster.report(agent, AgentInfo { refused_files: Some(Shared::new(refused)), ..AgentInfo::default() });

    let kind = NotificationKind::RolledBackChange;
    assert_eq!(found(&cluster, kind), [command.get()]);
    assert!(found(&cluster, NotificationKind::StoppedCommand).is_empty(), "one rollback is one notification");
    let text = cluster.text(kind);
    assert_eq!(
        text.title.as_str(),
        format!("The change to version 3 of group web (command {command}) was rolled back")
    );
    assert!(text.examples[0].as_str().ends_with(": canary rejected the <localfile> section"), "{text:?}");
}

#[test]
fn quiet_agent_is_reported_until_its_next_event_on_any_node() {
    let mut cluster = TestCluster::new();
    for (group, secs) in [("servers", 600), ("laptops", 0)] {
        cluster.limits.group_quiet_after.insert(group.parse().unwrap(), Duration::from_secs(secs));
    }
    let server = cluster.agent("server", &["servers"], 1);
    cluster.agent("laptop", &["servers", "laptops"], 1);
    cluster.agent("other", &["other"], 1);
    let quiet = |cluster: &TestCluster| {
        let found = cluster.search(NotificationKind::from_name("quiet_agents").unwrap());
        found.problems.first().map(|problem| (problem.agent, problem.count))
    };
    // The first time, the agent has never sent an event.
    for node in [2, 1] {
        cluster.pass(590);
        assert_eq!(quiet(&cluster), None);
        cluster.connect(server, node);
        cluster.pass(10);
        assert_eq!(quiet(&cluster), Some((Some(server), Some(1))), "a move does not reset the time");
        let mut times = muster_control::AgentTimes::default();
        times.extend([(server, cluster.now)]);
        cluster.control = cluster.control.with_times(muster_control::Activity::Event, times);
    }
}
