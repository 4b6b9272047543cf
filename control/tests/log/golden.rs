//! Tests of the encoding of changes: the first encoding of each change must always decode to the same value.
//!
//! A line of `changes.txt` has a name and the bytes in hex. Add a line when a change gets a new form. Never change a
//! line.

mod agent_ports;
mod api_keys;
mod audit;
mod backups;
mod certificates;
mod client_requests;
mod clocks;
mod config;
mod daemons;
mod enrollment_access;
mod enrollment_tokens;
mod extended_names;
mod group_rules;
mod group_versions;
mod https_enrollment;
mod join_tokens;
mod keepalives;
mod loaded_files;
mod logins;
mod long_labels;
mod lost_agents;
mod maintenance;
mod manager_restarts;
mod new_agents;
mod node_maintenance;
mod notifications;
mod outages;
mod overview;
mod own_password;
mod package_downloads;
mod polling;
mod problems;
mod restart_markers;
mod restart_proofs;
mod ruleset;
mod security;
mod sessions;
mod sso;
mod windows;

use muster_control::{
    ActiveResponse, AgentId, AgentInfo, AgentSet, AssignGroup, Author, Change, CloseCause, CloseSession, CloseSessions,
    CommandId, CommandKind, CommitImport, ControlRollout, DrainNode, EnrollAgent, EnrollAgents, Epoch, Evidence,
    FailureThreshold, FeatureLevel, FileContent, Force, Generation, GroupName, IdempotencyKey, ImportAgents,
    ImportPart, ImportSecurity, ImportedAgent, ImportedUser, InitializeCluster, IssueCommand, LeaveGroups,
    LivenessUpdate, LogIndex, MarkSent, MessageCounter, MessageFormat, Millis, NewUser, NodeId, NodeSystem, Offline,
    OpenSession, OpenSessions, OperatingSystem, PackageFile, PackageKind, Past, ProcessState, PutGroupFile, Receipt,
    Receipts, RecordLiveness, RefusedStartup, Release, ReleaseLease, RemoveAgents, RemoveGroupFile, RemoveGroups,
    RenewLease, ReplaceSigningKey, ReplacementCause, ResponseTable, RoleId, RollOut, RolloutAction, RolloutPlan,
    Selector, Send, Shared, ShortText, SigningKey, StageImport, Status, StatusCode, Timestamp, TriggeredMessage,
    TriggeredResponse, UnassignGroup, Upgrade, UserAccess, UserId, UserName,
};

const GOLDEN: &str = include_str!("changes.txt");

fn label(text: &str) -> ShortText {
    ShortText::truncated(text)
}

fn web() -> GroupName {
    "web".parse().expect("a valid group name")
}

fn receipts() -> Change {
    let evidence = [
        Evidence::Replied,
        Evidence::Refused(label("Connection refused")),
        Evidence::Started,
        Evidence::State(ProcessState { has_sent_keepalive: true, numbers: None }),
        Evidence::Unwritten,
    ];
    let receipt = |evidence| Receipt {
        agent: AgentId::new(7),
        epoch: Epoch::new(3),
        command: Some(CommandId::new(41)),
        evidence,
        attempt: None,
    };
    Change::Receipts(Receipts { receipts: evidence.map(receipt).to_vec() })
}

/// Returns a session with the message number of the startup, which newer gateways send.
fn numbered_startup() -> Change {
    let session = OpenSession {
        agent: AgentId::new(7),
        peer: label("10.0.0.5:40000"),
        version: None,
        was_heard: false,
        resume: None,
        startup_at: Some(LogIndex::new(40)),
        counter: Some(MessageCounter::new(170_010_042)),
    };
    let (node, generation) = (NodeId::new(2), Generation::new(5));
    Change::OpenSessions(OpenSessions { node, generation, sessions: vec![session] })
}

/// Returns changes with the number of the attempt, which newer gateways send.
fn numbered_attempt() -> [Change; 2] {
    let (agent, epoch, command) = (AgentId::new(7), Epoch::new(3), CommandId::new(41));
    let receipt = Receipt { agent, epoch, command: Some(command), evidence: Evidence::Replied, attempt: Some(2) };
    [
        Change::MarkSent(MarkSent {
            sends: vec![Send { agent, epoch, command, attempt: Some(2), heard: None, probe: None }],
        }),
        Change::Receipts(Receipts { receipts: vec![receipt] }),
    ]
}

fn info() -> AgentInfo {
    let os = OperatingSystem { name: Some(label("Debian GNU/Linux")), major: Some(label("12")), ..Default::default() };
    AgentInfo { version: Some(label("Wazuh v4.14.7")), os: Shared::new(os), ..AgentInfo::default() }
}

/// Returns an active response command, and a report of its owner.
fn active_response() -> [Change; 2] {
    let response = ActiveResponse {
        command: "!firewall-drop".parse().expect("valid"),
        arguments: ["-", "10.0.0.9"].map(|text| text.parse().expect("valid")).into(),
        alert: Some(r#"{"data":{"srcip":"10.0.0.9"}}"#.parse().expect("valid")),
    };
    let (agent, epoch, command) = (AgentId::new(7), Epoch::new(3), Some(CommandId::new(41)));
    let receipt = Receipt { agent, epoch, command, evidence: Evidence::Written, attempt: Some(1) };
    let issue = IssueCommand::new(CommandKind::ActiveResponse, Selector::All, None, Millis::from_secs(120));
    [
        Change::IssueCommand(IssueCommand { active_response: Some(Shared::new(response)), ..issue }),
        Change::Receipts(Receipts { receipts: vec![receipt] }),
    ]
}

/// Returns an active response that a rule triggered.
fn triggered_response() -> Change {
    let command = "firewall-drop0".parse().expect("valid");
    let program = ActiveResponse { command, arguments: vec![], alert: None };
    let agent = AgentId::new(7);
    let message = TriggeredMessage { agent: Some(agent), payload: b"#!-execd {}".to_vec() };
    let triggered = TriggeredResponse { format: Some(MessageFormat::ExecdJson), messages: vec![message] };
    let daemon = UserName::of_analysis_daemon(&"node-2".parse().expect("valid"));
    Change::IssueCommand(IssueCommand {
        active_response: Some(Shared::new(program)),
        triggered: Some(Shared::new(triggered)),
        ..IssueCommand::new(
            CommandKind::ActiveResponse,
            Selector::Agents(vec![agent]),
            Some(daemon),
            Millis::from_secs(30),
        )
    })
}

/// Returns a rollout of a restart, and an action of its author.
fn rollout() -> [Change; 2] {
    let issuer = Some("wazuh".parse().expect("valid"));
    let groups = Selector::Groups(vec![web()]);
    let plan = RolloutPlan {
        max_in_flight: Some(50),
        stop_after: Some(FailureThreshold::Percent(5)),
        canaries: 10,
        not_before: Some(Timestamp::from_millis(1_700_000_000_000)),
        deadline: Timestamp::from_millis(1_700_003_600_000),
        offline: Offline::Wait,
        windows: None,
    };
    let issue = IssueCommand::new(CommandKind::Restart, groups, issuer, Millis::from_secs(120));
    let request = ControlRollout { command: CommandId::new(41), action: RolloutAction::Resume };
    [Change::RollOut(RollOut { issue, plan }), Change::ControlRollout(request)]
}

/// Returns an enrollment as a gateway proposes it.
fn enrollment() -> EnrollAgent {
    EnrollAgent {
        name: "web-01".parse().expect("valid"),
        key: "00ff".parse().expect("valid"),
        address: "any".parse().expect("valid"),
        groups: vec![web()],
        registered_from: Some(label("10.0.0.5")),
        force: Force::enrollment_default(),
        key_hash: Some(label("555884dca659ba9efc7e832888d58bc90507b730")),
        requested_at: Some(LogIndex::new(40)),
        id: None,
        keeps_registration: None,
        is_anonymous: None,
    }
}

fn import_of_agents(node: Option<&str>) -> ImportAgents {
    let past = Past {
        last_keepalive: Some(Timestamp::from_millis(1_700_000_000_000)),
        disconnected_at: None,
        status_code: StatusCode::Silent,
        node: node.map(|name| name.parse().expect("valid")),
    };
    let agent = ImportedAgent {
        id: AgentId::new(7),
        name: "web-01".parse().expect("valid"),
        key: "00ff".parse().expect("valid"),
        address: "10.0.0.0/8".parse().expect("valid"),
        groups: vec![web()],
        registered_at: Some(Timestamp::from_millis(1_600_000_000_000)),
        past: Some(past),
        info: info(),
    };
    let never =
        ImportedAgent { groups: vec![], registered_at: None, past: None, info: AgentInfo::default(), ..agent.clone() };
    ImportAgents {
        through: AgentId::new(1000),
        groups: vec![web()],
        agents: vec![agent, never],
        removed: vec![AgentId::new(9)],
        skip_conflicts: true,
    }
}

fn file() -> PutGroupFile {
    let (path, content) = ("rules/local.txt".parse().expect("valid"), FileContent::new(*b"a rule\n"));
    PutGroupFile { group: web(), path, content, keep: true }
}

/// Returns the changes for an import in parts, which is committed or abandoned.
fn import_in_parts() -> [Change; 5] {
    let import = IdempotencyKey::of("moving");
    let user = ImportedUser {
        id: UserId::new(100),
        name: "ops".parse().expect("valid"),
        password_hash: label("pbkdf2:sha256"),
        access: UserAccess { roles: vec![RoleId::new(1)], allow_run_as: true },
    };
    let (roles, policies, rules) = (vec![], vec![], vec![]);
    let security =
        ImportSecurity { users: vec![user], roles, policies, rules, skip_conflicts: true, reserved_passwords: false };
    let stage = |number, part| Change::StageImport(StageImport { import, number, part: Shared::new(part) });
    [
        stage(0, ImportPart::Agents(import_of_agents(None))),
        stage(1, ImportPart::File(file())),
        stage(2, ImportPart::Security(security)),
        Change::CommitImport(CommitImport { import, parts: 3 }),
        Change::DiscardImport(import),
    ]
}

/// Returns upgrades to a release and with a package file, and their results.
fn upgrades() -> [Change; 3] {
    let issue = |upgrade| {
        let issue = IssueCommand::new(CommandKind::Upgrade, Selector::All, None, Millis::from_secs(3_600));
        Change::IssueCommand(IssueCommand { upgrade: Some(Shared::new(upgrade)), ..issue })
    };
    let release = Release { version: label("v4.14.9"), force: true, kind: Some(PackageKind::Rpm), fallback_kind: None };
    let file = PackageFile { name: label("custom.wpk"), installer: Some(label("install.sh")) };
    let (agent, epoch, command) = (AgentId::new(7), Epoch::new(3), Some(CommandId::new(41)));
    let evidence = [
        Evidence::Preparing,
        Evidence::Unprepared(label("no such file")),
        Evidence::Upgraded,
        Evidence::NotUpgraded(label("signature")),
    ];
    let receipts = evidence.map(|evidence| Receipt { agent, epoch, command, evidence, attempt: None }).to_vec();
    [issue(Upgrade::Release(release)), issue(Upgrade::File(file)), Change::Receipts(Receipts { receipts })]
}

/// Returns the changes that require [`FeatureLevel::SECURITY_HARDENING`].
fn security_hardening() -> Vec<Change> {
    let replace = |cause| {
        Change::ReplaceSigningKey(ReplaceSigningKey { signing_key: SigningKey { pkcs8: vec![1, 2, 3] }, cause })
    };
    let author = Author {
        user: "wazuh".parse().expect("valid"),
        token_issued_at: Timestamp::from_millis(1_700_000_000_000),
        run_as: None,
        key_set_at: Some(LogIndex::new(40)),
        api_key: None,
    };
    vec![
        replace(ReplacementCause::Exposed),
        replace(ReplacementCause::Revocation),
        replace(ReplacementCause::Request).with_author(author),
        Change::BarNode(NodeId::new(7)),
    ]
}

/// Returns a renewal with the active responses of an analysis daemon.
fn active_responses_of_a_node() -> Change {
    Change::RenewLease(RenewLease {
        node: NodeId::new(2),
        name: "node-2".parse().expect("valid"),
        generation: Generation::new(5),
        lease: Millis::from_secs(10),
        address: label("127.0.0.1"),
        version: label("0.1.0"),
        system: None,
        responses: Some(Shared::new(ResponseTable::parse("firewall-drop180 - firewall-drop - 180\n"))),
        events: None,
    })
}

/// Returns one change of each kind, by name.
fn changes() -> Vec<Change> {
    let agent = AgentId::new(7);
    let epoch = Epoch::new(3);
    let node = NodeId::new(2);
    let generation = Generation::new(5);
    let some = || AgentSet::Only(vec![agent]);
    let [send, receipt] = numbered_attempt();
    let [respond, written] = active_response();
    let [roll_out, request] = rollout();
    let [upgrade, upgrade_by_file, upgraded] = upgrades();
    let mut changes = vec![
        Change::Tick,
        Change::InitializeCluster(InitializeCluster {
            users: vec![NewUser { name: "wazuh".parse().expect("valid"), password_hash: label("$argon2id$") }],
            signing_key: SigningKey { pkcs8: vec![1, 2, 3] },
        }),
        Change::RenewLease(RenewLease {
            node,
            name: "node-2".parse().expect("valid"),
            generation,
            lease: Millis::from_secs(10),
            address: label("127.0.0.1"),
            version: label("0.1.0"),
            system: None,
            responses: None,
            events: None,
        }),
        Change::ReleaseLease(ReleaseLease { node, generation }),
        Change::EnrollAgent(EnrollAgent {
            name: "web-01".parse().expect("valid"),
            key: "00ff".parse().expect("valid"),
            address: "10.0.0.0/8".parse().expect("valid"),
            groups: vec![web()],
            registered_from: Some(label("10.0.0.5")),
            force: Force::enrollment_default(),
            key_hash: None,
            requested_at: None,
            id: None,
            keeps_registration: None,
            is_anonymous: None,
        }),
        Change::RemoveAgents(RemoveAgents {
            agents: AgentSet::All,
            statuses: Some(vec![Status::NeverConnected, Status::Disconnected]),
            older_than: Millis::from_secs(60),
            idle: None,
        }),
        Change::OpenSessions(OpenSessions {
            node,
            generation,
            sessions: vec![OpenSession {
                agent,
                peer: label("10.0.0.5:40000"),
                version: Some(label("Wazuh v4.14.7")),
                was_heard: true,
                resume: Some(epoch),
                startup_at: None,
                counter: None,
            }],
        }),
        Change::CloseSessions(CloseSessions {
            closes: vec![
                CloseSession { agent, epoch, cause: CloseCause::Shutdown, keepalive_at: None },
                CloseSession { agent, epoch, cause: CloseCause::Silent, keepalive_at: None },
            ],
        }),
        Change::RecordLiveness(RecordLiveness {
            updates: vec![LivenessUpdate {
                agent,
                epoch,
                keepalive_at: Some(Timestamp::from_millis(1_700_000_000_000)),
                info: Some(info()),
                withholds: None,
            }],
            refused: None,
        }),
        Change::CreateGroup(web()),
        Change::RemoveGroups(RemoveGroups { groups: Some(vec![web()]) }),
        Change::AssignGroup(AssignGroup { agents: some(), group: web(), replace: true }),
        Change::UnassignGroup(UnassignGroup { agents: some(), group: web() }),
        Change::LeaveGroups(LeaveGroups { agent, groups: None }),
        Change::IssueCommand(IssueCommand::new(
            CommandKind::Restart,
            Selector::Agents(vec![agent]),
            Some("wazuh".parse().expect("valid")),
            Millis::from_secs(120),
        )),
        Change::IssueCommand(IssueCommand::new(
            CommandKind::Reconnect,
            Selector::Node("node-2".parse().expect("valid")),
            None,
            Millis::from_secs(120),
        )),
        Change::MarkSent(MarkSent {
            sends: vec![Send { agent, epoch, command: CommandId::new(41), attempt: None, heard: None, probe: None }],
        }),
        receipts(),
        Change::RevokeTokens("wazuh".parse().expect("valid")),
        Change::CreateGroup(web()).with_author(Author {
            user: "wazuh".parse().expect("valid"),
            token_issued_at: Timestamp::from_millis(1_700_000_000_000),
            run_as: None,
            key_set_at: None,
            api_key: None,
        }),
        Change::EnrollAgent(enrollment()),
        Change::EnrollAgents(EnrollAgents { enrollments: vec![enrollment(), enrollment()] }),
        Change::RecordLiveness(RecordLiveness {
            updates: Vec::new(),
            refused: Some(vec![RefusedStartup { agent, code: StatusCode::TooNew, conflict_address: None }]),
        }),
        Change::ImportAgents(import_of_agents(None)),
        Change::PutGroupFile(file()),
        Change::RemoveGroupFile(RemoveGroupFile { group: web(), path: "agent.conf".parse().expect("valid") }),
        send,
        receipt,
        respond,
        written,
        Change::EnrollAgent(EnrollAgent { id: Some(agent), requested_at: None, ..enrollment() }),
        roll_out,
        request.clone(),
        request.with_idempotency_key(IdempotencyKey::of("deploy-7"), 7),
        upgrade,
        upgrade_by_file,
        upgraded,
        Change::DrainNode(DrainNode { node, drains: true }),
        Change::RenewLease(RenewLease {
            node,
            name: "node-2".parse().expect("valid"),
            generation,
            lease: Millis::from_secs(10),
            address: label("127.0.0.1"),
            version: label("0.1.0"),
            system: Some(Shared::new(NodeSystem { os: (*info().os).clone(), uname: Some(label("Linux")) })),
            responses: None,
            events: None,
        }),
        Change::ImportAgents(import_of_agents(Some("node-2"))),
        numbered_startup(),
    ];
    changes.extend(import_in_parts());
    changes.push(Change::RaiseLevel(FeatureLevel::RAISES));
    changes.extend(security_hardening());
    changes.push(active_responses_of_a_node());
    changes.push(triggered_response());
    changes.push(Change::UndoGroupChange(LogIndex::new(40)));
    changes
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) fn unhex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).expect("hex digits")).collect()
}

#[test]
fn changes_written_by_earlier_versions_keep_their_meaning() {
    let files = [
        (GOLDEN, changes()),
        (api_keys::GOLDEN, api_keys::changes()),
        (audit::GOLDEN, audit::changes()),
        (backups::GOLDEN, backups::changes()),
        (long_labels::GOLDEN, long_labels::changes()),
        (certificates::GOLDEN, certificates::changes()),
        (client_requests::GOLDEN, client_requests::changes()),
        (clocks::GOLDEN, clocks::changes()),
        (problems::GOLDEN, problems::changes()),
        (config::GOLDEN, config::changes()),
        (extended_names::GOLDEN, extended_names::changes()),
        (group_rules::GOLDEN, group_rules::changes()),
        (group_versions::GOLDEN, group_versions::changes()),
        (https_enrollment::GOLDEN, https_enrollment::changes()),
        (join_tokens::GOLDEN, join_tokens::changes()),
        (keepalives::GOLDEN, keepalives::changes()),
        (loaded_files::GOLDEN, loaded_files::changes()),
        (logins::GOLDEN, logins::changes()),
        (lost_agents::GOLDEN, lost_agents::changes()),
        (restart_markers::GOLDEN, restart_markers::changes()),
        (restart_proofs::GOLDEN, restart_proofs::changes()),
        (new_agents::GOLDEN, new_agents::changes()),
        (notifications::GOLDEN, notifications::changes()),
        (daemons::GOLDEN, daemons::changes()),
        (outages::GOLDEN, outages::changes()),
        (overview::GOLDEN, overview::changes()),
        (package_downloads::GOLDEN, package_downloads::changes()),
        (enrollment_access::GOLDEN, enrollment_access::changes()),
        (enrollment_tokens::GOLDEN, enrollment_tokens::changes()),
        (polling::GOLDEN, polling::changes()),
        (ruleset::GOLDEN, ruleset::changes()),
        (security::GOLDEN, security::changes()),
        (sessions::GOLDEN, sessions::changes()),
        (own_password::GOLDEN, own_password::changes()),
        (sso::GOLDEN, sso::changes()),
        (maintenance::GOLDEN, maintenance::changes()),
        (manager_restarts::GOLDEN, manager_restarts::changes()),
        (node_maintenance::GOLDEN, node_maintenance::changes()),
        (agent_ports::GOLDEN, agent_ports::changes()),
        (windows::GOLDEN, windows::changes()),
    ];
    let without_line = files.iter().flat_map(|(golden, changes)| changes.iter().skip(golden.lines().count()));
    let missing: Vec<_> = without_line.map(|change| format!("{} {}", change.name(), hex(&change.to_bytes()))).collect();
    assert!(missing.is_empty(), "add these lines:\n{}", missing.join("\n"));
    for (golden, changes) in files {
        assert_meaning(golden, changes);
    }
}

fn assert_meaning(golden: &str, changes: Vec<Change>) {
    changes.iter().for_each(|change| assert_eq!(change.encoded_len(), change.to_bytes().len()));
    let lines: Vec<_> = golden.lines().collect();
    assert_eq!(lines.len(), changes.len(), "one line for each change");
    for (line, change) in lines.iter().zip(changes) {
        let (name, bytes) = line.split_once(' ').expect("a name and bytes");
        assert_eq!(name, change.name());
        assert_eq!(Change::from_bytes(&unhex(bytes)).expect("all earlier encodings decode"), change);
    }
}

#[test]
fn a_change_of_an_unknown_kind_does_not_decode() {
    let unknown = [0x82, 0x19, 0x03, 0xe7, 0x80]; // variant 999 without fields
    assert!(Change::from_bytes(&unknown).is_err());
}

#[test]
fn field_of_a_later_version_is_ignored() {
    let mut release =
        Change::ReleaseLease(ReleaseLease { node: NodeId::new(2), generation: Generation::new(5) }).to_bytes();
    let fields = release.iter().rposition(|byte| *byte == 0x82).expect("a record with two fields");
    release[fields] = 0x83;
    release.push(0x07);
    let expected = Change::ReleaseLease(ReleaseLease { node: NodeId::new(2), generation: Generation::new(5) });
    assert_eq!(Change::from_bytes(&release).expect("the two known fields decode"), expected);
}
