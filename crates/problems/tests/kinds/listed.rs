//! What the list of problems contains.

use std::ops::Range;
use std::time::Duration;

use muster_control::{
    AgentId, AgentInfo, ApiKeyChange, ApiKeyHash, ApiKeyId, ApiKeyLabel, Author, BackupStatus, CertificateFact, Change,
    ChangeGroupFiles, CommandKind, DaemonReport, EnrollAgent, Evidence, FileContent, FileEdit, GroupName,
    InitializeCluster, InterfaceFault, IssueCommand, KeyGrant, KeyGrants, KnownAgent, LowDiskSpace, Millis, NewApiKey,
    NewFiles, NewUser, NodeFacts, NodeId, NotifyChange, Offline, Outcome, Receipt, Receipts, RemoveGroupFile,
    RenewLease, ReportBackups, RequireStaging, ResponseTable, RollOut, RolloutPlan, Selector, Shared, SigningKey,
    StagingPlan,
};
use muster_problems::{Installation, list};

use crate::cluster::{TestCluster, failed, healthy, label, renewal};

const DAY: u64 = 86_400;

/// Returns the severity and kind of each problem. Its advice must name only objects that it has.
fn listed(cluster: &TestCluster) -> Vec<String> {
    let mut rows = Vec::new();
    for (kind, problem) in list(&cluster.facts()) {
        let advice = problem.advice.unwrap_or(&kind.advice);
        let mut templates = advice.steps.iter().map(|step| step.command).chain(advice.page);
        assert!(
            templates.all(|template| !Installation::Packages.fill(&problem.fill(template), None).contains('{')),
            "{problem:?}"
        );
        rows.push(format!("{} {}", problem.severity.as_str(), kind.name));
    }
    rows
}

#[test]
fn full_disk_is_listed_also_without_a_log_entry() {
    let mut cluster = TestCluster::new();
    assert!(listed(&cluster).is_empty());
    cluster.set_facts(NodeFacts { low_disk: Some(LowDiskSpace { since: cluster.now, free_bytes: 7 }), ..healthy(1) });
    cluster.voters[1].health.faults = failed("disk_full");
    assert_eq!(listed(&cluster), ["critical quorum_at_risk", "critical low_disk_space", "warning low_disk_space"]);
}

#[test]
fn unknown_cause_is_listed_until_the_node_is_lost() {
    let mut cluster = TestCluster::new();
    cluster.voters[1].health.faults = failed("of_a_later_version");
    assert_eq!(listed(&cluster), ["critical quorum_at_risk", "critical unhealthy_node"]);
    cluster.voters[1].health.checked.clear();
    cluster.lose(2);
    assert_eq!(listed(&cluster), ["critical lost_node"]);
}

#[test]
fn restored_node_is_not_also_listed_as_lost() {
    let mut cluster = TestCluster::new();
    cluster.lose(2);
    assert_eq!(listed(&cluster), ["critical lost_node"]);
    cluster.voters[1].is_restored = true;
    cluster.pass(60);
    assert_eq!(listed(&cluster), ["critical restored_node", "critical quorum_at_risk"]);
}

#[test]
fn several_nodes_need_three_voters() {
    let mut cluster = TestCluster::new();
    cluster.voters[2].is_voter = false;
    assert_eq!(listed(&cluster), ["warning too_few_voters"]);
    cluster.voters.truncate(2);
    assert_eq!(listed(&cluster), ["warning too_few_voters"]);
    cluster.voters.truncate(1);
    assert!(listed(&cluster).is_empty());
}

#[test]
fn certificate_warning_follows_the_lifetime() {
    for (days, setting, before) in
        [(90, None, 45 * DAY / 2), (1, None, DAY / 4), (3_650, None, 30 * DAY), (90, Some(60 * DAY), 60 * DAY)]
    {
        let (mut cluster, lifetime) = (TestCluster::new(), Millis::from_secs(days * DAY));
        cluster.limits.certificate_expiry = setting.map(Duration::from_secs);
        let (name, expires_at) = (label("api.certificate"), cluster.now.plus(lifetime));
        let certificates = vec![CertificateFact { name, expires_at, refused: None, lifetime: Some(lifetime) }];
        cluster.set_facts(NodeFacts { certificates, ..healthy(1) });
        cluster.pass(days * DAY - before - 1);
        assert!(listed(&cluster).is_empty(), "{days} days");
        cluster.pass(1);
        assert_eq!(listed(&cluster), ["warning expiring_certificate"], "{days} days");
        cluster.pass(before + 1);
        assert_eq!(listed(&cluster), ["critical expiring_certificate"], "{days} days");
    }
}

#[test]
fn each_fault_of_a_host_has_one_kind() {
    for (interface, expected, command) in [
        ("router", "critical manager_interface", "manager check"),
        (InterfaceFault::MANAGER_5, "critical manager_interface", "systemctl status"),
        (InterfaceFault::API_PASSWORDS, "critical manager_password", "manager setup"),
        (InterfaceFault::RULESET_DRIFT, "warning ruleset_drift", "import --ruleset"),
        (InterfaceFault::LOST_RESPONSES, "warning lost_responses", "muster agents show"),
        ("late_events", "warning late_events", "muster agents"),
        (InterfaceFault::LOST_EVENTS, "critical lost_events", "manager check"),
    ] {
        let mut cluster = TestCluster::new();
        let fault = InterfaceFault { interface: label(interface), detail: label("It fails."), since: None };
        cluster.set_facts(NodeFacts { faults: Some(vec![fault]), ..healthy(1) });
        assert_eq!(listed(&cluster), [expected]);
        let (kind, problem) = list(&cluster.facts()).remove(0);
        assert!(problem.advice.unwrap_or(&kind.advice).steps[0].command.contains(command), "{interface}");
    }
}

#[test]
fn stopped_collector_is_listed_until_it_answers() {
    let mut cluster = TestCluster::new();
    let agent = cluster.agent("web", &[], 1);
    cluster.report(agent, AgentInfo { version: Some(label("Wazuh v4.14.7")), ..AgentInfo::default() });
    let epoch = cluster.control.agents().get(agent).unwrap().epoch;
    for (is_stopped, expected) in [(true, &["critical stopped_collector"][..]), (false, &[])] {
        let evidence = Evidence::Daemons(DaemonReport::Collector { is_stopped });
        let receipts = vec![Receipt { agent, epoch, command: None, attempt: None, evidence }];
        cluster.apply(Change::Receipts(Receipts { receipts }));
        assert_eq!(listed(&cluster), expected);
    }
}

#[test]
fn change_that_waits_for_absent_members_is_listed() {
    let mut cluster = TestCluster::new();
    cluster.limits.agent_silent_after = Duration::ZERO;
    cluster.agent("laptop", &["laptops"], 1);
    cluster.lose(1);
    cluster.start(1);
    cluster.pass(DAY);
    let edit = FileEdit { path: "a".parse().unwrap(), content: Some(FileContent::new(b"new".to_vec())) };
    cluster.apply(Change::ChangeGroupFiles(ChangeGroupFiles {
        group: "laptops".parse().unwrap(),
        files: NewFiles::Edits(vec![edit]),
        message: None,
        staging: Some(StagingPlan::DEFAULT.into()),
        based_on: None,
    }));
    assert!(listed(&cluster).is_empty());
    cluster.pass(DAY);
    assert_eq!(listed(&cluster), ["warning waiting_change"]);
    cluster.now = cluster.control.commands().next().unwrap().head.send_before;
    cluster.apply(Change::Tick);
    assert_eq!(listed(&cluster), ["warning rolled_back_change"]);
}

#[test]
fn api_key_is_listed_before_it_expires() {
    for (days, before, expected) in [(365, 14 * DAY, 1), (8, 2 * DAY, 1), (1, DAY / 4, 0)] {
        let mut cluster = TestCluster::new();
        let users = vec![NewUser { name: "wazuh".parse().unwrap(), password_hash: label("hash") }];
        cluster
            .apply(Change::InitializeCluster(InitializeCluster { users, signing_key: SigningKey { pkcs8: vec![1] } }));
        cluster.pass(1);
        let (user, key_set_at) = ("wazuh".parse().unwrap(), cluster.control.signing_key_set_at());
        let author = Author { user, token_issued_at: cluster.now, run_as: None, key_set_at, api_key: None };
        let key = NewApiKey {
            label: ApiKeyLabel { id: ApiKeyId::new(7), name: "ci".parse().unwrap() },
            hash: ApiKeyHash::of(&[1; 32]),
            grants: KeyGrants(vec![KeyGrant { actions: vec![label("agent:read")], resources: vec![] }]),
            lifetime: Millis::from_secs(days * DAY),
        };
        assert_eq!(cluster.apply(Change::ApiKey(ApiKeyChange::Create(key)).with_author(author)), Outcome::Done);
        cluster.pass(days * DAY - before - 1);
        assert!(listed(&cluster).is_empty(), "{days} days");
        cluster.pass(1);
        assert_eq!(listed(&cluster), ["warning expiring_api_key"].repeat(expected), "{days} days");
        cluster.pass(before);
        assert!(listed(&cluster).is_empty(), "the key for {days} days has expired");
    }
}

#[test]
fn files_that_wait_for_a_free_rollout_are_listed() {
    let (mut cluster, group) = (TestCluster::new(), "web".parse::<GroupName>().unwrap());
    cluster.agent("other", &[], 1);
    cluster.apply(Change::CreateGroup(group.clone()));
    cluster.apply(Change::RequireStaging(RequireStaging { group: group.clone(), plan: Some(StagingPlan::DEFAULT) }));
    let edit = FileEdit { path: "a".parse().unwrap(), content: Some(FileContent::new(b"new".to_vec())) };
    let files = NewFiles::Edits(vec![edit]);
    cluster.apply(Change::ChangeGroupFiles(ChangeGroupFiles {
        group,
        files,
        message: None,
        staging: None,
        based_on: None,
    }));
    let [start, deadline] = [DAY, 2 * DAY].map(|secs| cluster.now.plus(Millis::from_secs(secs)));
    let plan = RolloutPlan {
        max_in_flight: None,
        stop_after: None,
        canaries: 1,
        not_before: Some(start),
        deadline,
        offline: Offline::Fail,
        windows: None,
    };
    let issue = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::new(0));
    let rollout = Change::RollOut(RollOut { issue, plan });
    assert!((0..10_000).any(|_| matches!(cluster.apply(rollout.clone()), Outcome::Refused(_))));
    assert!(listed(&cluster).is_empty(), "the group has no member");
    cluster.agent("first", &["web"], 1);
    assert_eq!(listed(&cluster), ["warning withheld_files"]);
}

#[test]
fn group_that_a_restore_left_without_files_is_listed() {
    let mut cluster = TestCluster::new();
    let (id, group): (_, GroupName) = (AgentId::new(1), "shop".parse().unwrap());
    let EnrollAgent { name, key, address, .. } =
        EnrollAgent::new("later".parse().unwrap(), "00".repeat(32).parse().unwrap());
    let (groups, info) = (vec![group.clone()], Default::default());
    cluster.control.recover_agents(vec![KnownAgent { id, name, key, address, groups, info }]);
    cluster.connect(id, 1);
    let about_files =
        |cluster: &TestCluster| Vec::from_iter(listed(cluster).into_iter().filter(|row| row.ends_with("_files")));
    cluster.pass(301);
    assert_eq!(about_files(&cluster), ["warning lost_files"]);
    cluster.apply(Change::RemoveGroupFile(RemoveGroupFile { group, path: "agent.conf".parse().unwrap() }));
    assert!(about_files(&cluster).is_empty());
}

#[test]
fn production_cluster_without_backups_gets_a_warning() {
    let mut cluster = TestCluster::new();
    cluster.start_at(4, "192.0.2.4");
    let warns = |cluster: &TestCluster| listed(cluster).contains(&"warning no_backups".to_owned());
    assert!(!warns(&cluster));
    cluster.pass(3_600);
    assert!(warns(&cluster));
    cluster.limits.no_backup_after = Duration::ZERO;
    assert!(!warns(&cluster));
}

#[test]
fn agent_with_too_many_labels_is_named() {
    let mut cluster = TestCluster::new();
    let agent = cluster.agent("web-01", &[], 1);
    for (count, expected) in [(300, &[][..]), (400, &["warning too_many_labels"]), (1, &[])] {
        let labels = Some("\"a\":1\n".repeat(count).as_str().into());
        cluster.report(agent, AgentInfo { labels, ..AgentInfo::default() });
        assert_eq!(listed(&cluster), expected);
        assert!(list(&cluster.facts()).iter().all(|(_, problem)| problem.detail.contains("web-01")));
    }
}

#[test]
fn responses_that_agents_cannot_get_are_named() {
    let mut cluster = TestCluster::new();
    let set_responses = |cluster: &mut TestCluster, node, ar_conf: &str| {
        let responses = Some(Shared::new(ResponseTable::parse(ar_conf)));
        cluster.apply(Change::RenewLease(RenewLease { responses, ..renewal(node, "127.0.0.1") }));
    };
    let entries = |numbers: Range<u32>| numbers.map(|it| format!("block{it} - block - {it}\n")).collect::<String>();
    set_responses(&mut cluster, 1, &entries(0..58));
    assert!(listed(&cluster).is_empty());
    set_responses(&mut cluster, 2, &entries(57..60));
    assert_eq!(listed(&cluster), ["critical too_many_responses"]);
    assert!(list(&cluster.facts())[0].1.detail.contains("manager: block58, block59."));
}

#[test]
fn backups_without_a_key_or_beside_it_are_listed() {
    let mut cluster = TestCluster::new();
    let (interval, now) = (Millis::from_secs(DAY), cluster.now);
    for (lacks_key, exposes_key, expected) in [
        (Some(true), None, &["warning plain_backups"][..]),
        (None, Some(true), &["warning exposed_backup_key"]),
        (None, None, &[]),
    ] {
        let status =
            Some(BackupStatus { interval, since: now, newest: Some(now), failure: None, lacks_key, exposes_key });
        cluster
            .apply(Change::Notify(NotifyChange::Backups(Shared::new(ReportBackups { node: NodeId::new(1), status }))));
        assert_eq!(listed(&cluster), expected);
    }
}

#[test]
fn agents_that_wait_for_a_group_with_secrets_are_listed() {
    use muster_control::{AgentSet, AssignGroup, EnrollAgent, FilePath, GroupRule, PutGroupFile, SetGroupRule};

    let mut cluster = TestCluster::new();
    let group: GroupName = "cloud".parse().unwrap();
    cluster.apply(Change::CreateGroup(group.clone()));
    let (path, content) = ("credentials".parse::<FilePath>().unwrap(), FileContent::new(&b"token=abc"[..]));
    cluster.apply(Change::PutGroupFile(PutGroupFile { group: group.clone(), path, content, keep: false }));
    let request = EnrollAgent::new("claims".parse().unwrap(), "key".parse().unwrap());
    cluster.apply(Change::EnrollAgent(EnrollAgent {
        groups: vec![group.clone()],
        is_anonymous: Some(true),
        ..request
    }));
    cluster.apply(Change::EnrollAgent(EnrollAgent::new("selected".parse().unwrap(), "other".parse().unwrap())));
    assert_eq!(listed(&cluster), ["warning waiting_for_group"]);
    let detail = |cluster: &TestCluster| list(&cluster.facts()).into_iter().next().unwrap().1.detail;
    assert!(detail(&cluster).ends_with(": claims."));
    let rule = Some(GroupRule::new(label("all"), None));
    cluster.apply(Change::SetGroupRule(SetGroupRule { group: group.clone(), rule }));
    assert!(detail(&cluster).ends_with(": claims, selected."));
    cluster.apply(Change::AssignGroup(AssignGroup { agents: AgentSet::All, group, replace: false }));
    assert!(listed(&cluster).is_empty());
}

#[test]
fn agent_that_a_restart_has_stopped_is_listed_until_it_returns() {
    use muster_control::{CloseCause, CloseSession, CloseSessions, MarkSent, Probe, Send};

    let mut cluster = TestCluster::new();
    let agent = cluster.agent("web-01", &[], 1);
    let issue = IssueCommand::new(CommandKind::Restart, Selector::Agents(vec![agent]), None, Millis::from_secs(600));
    let Outcome::Issued(issued) = cluster.apply(Change::IssueCommand(issue)) else { panic!("it is connected") };
    let (epoch, command) = (cluster.control.agents().get(agent).unwrap().epoch, issued.command);
    let probe = Some(Probe::answered_at(cluster.control.index()));
    let sends = vec![Send { agent, epoch, command, attempt: Some(1), heard: None, probe }];
    cluster.apply(Change::MarkSent(MarkSent { sends }));
    let closes = vec![CloseSession { agent, epoch, cause: CloseCause::Shutdown, keepalive_at: None }];
    cluster.apply(Change::CloseSessions(CloseSessions { closes }));
    assert!(listed(&cluster).is_empty());
    cluster.pass(120);
    cluster.apply(Change::Tick);
    assert_eq!(listed(&cluster), ["critical stopped_by_restart"]);
    cluster.connect(agent, 1);
    assert!(listed(&cluster).is_empty());
}
