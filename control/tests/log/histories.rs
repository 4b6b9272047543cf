//! Tests with random histories: for all changes in all orders, the invariants hold and replicas agree.

use std::collections::BTreeSet;

use crate::cases::{assert_reached, fixed_cases, for_each_case, with_levels};
use crate::notifications::notification_change;
use crate::permissions::security_change;
use crate::rollouts::{Bounds, bounds, rollout_action};
use crate::ruleset::{RulesetStep, ruleset_change, ruleset_step};
use crate::support::{LEASE, Log, by_snapshot, bytes};
use muster_control::{
    ActiveResponse, AgentId, AgentInfo, AgentSet, AssignGroup, Author, Change, CloseCause, CloseSession, CloseSessions,
    CommandId, CommandKind, CommitImport, Control, ControlRollout, DrainNode, EnrollAgent, EnrollAgents,
    EnrollHttpsAgent, EnrollmentCredential, Epoch, Event, Evidence, FeatureLevel, FileContent, FilePath, Force,
    Generation, GroupName, IdempotencyKey, ImportAgents, ImportPart, ImportedAgent, InitializeCluster, IssueCommand,
    LeaveGroups, LivenessUpdate, LogIndex, MaintainNodes, MaintenanceStep, ManagerRestartState, MarkSent,
    MessageCounter, MessageFormat, Millis, NewUser, NodeId, OpenSession, OpenSessions, PackageFile, Past, Poll,
    PollKind, ProcessAge, ProcessNumbers, ProcessState, PutGroupFile, Receipt, Receipts, Record, RecordLiveness,
    RecordPolls, ReenrollmentSecret, RefusedStartup, RegisteredAddress, ReleaseLease, RemoveAgents, RemoveGroupFile,
    RemoveGroups, ReplaceSigningKey, ReplacementCause, RollOut, RolloutAction, SecurityChange, Selector, Send, Shared,
    ShortText, SigningKey, Stage, StageImport, StateReply, StatusCode, Timestamp, TriggeredMessage, TriggeredResponse,
    Upgrade, UserName,
};
use muster_control::{
    ApproveEnrollment, EnrollmentTokenChange, EnrollmentTokenId, EnrollmentTokenSecret, NewEnrollmentToken,
    RenameAgent, RetentionChange, RetentionPolicy,
};
use proptest::prelude::*;

/// Time after which an unsent command expires: the default of a node.
const SEND_WITHIN: Millis = Millis::from_secs(300);

const TEN_MINUTES: Millis = Millis::from_secs(600);

/// Number of the last message of an agent before a command is sent to it.
const HEARD: MessageCounter = MessageCounter::new(1);

/// One step. Its numbers are mapped to objects that exist when the step is executed.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Pass(u64),
    Renew(u64),
    RestartNode(u64),
    ReleaseLease(u64),
    Drain { node: u64, drains: bool },
    Maintain { nodes: Vec<u64>, step: MaintenanceStep },
    RecordManager { node: u64, state: Option<ManagerRestartState> },
    Enroll { name: u8, force: bool },
    Insert { name: u8, id: u8, force: bool },
    EnrollMany { names: Vec<u8>, force: bool, behind: u64 },
    Remove(u8),
    Rename { agent: u8, name: u8 },
    Approve { agent: u8, valid_for: u64 },
    Retain { group: Option<u8>, limit: u64 },
    Open { agent: u8, node: u64, was_heard: bool },
    Resume { agent: u8, node: u64, behind: u64 },
    Close { agent: u8, behind: u64, cause: CloseCause },
    Seen { agent: u8, behind: u64, keepalive: bool, version: Option<u8> },
    RefuseStartup { agent: u8, code: StatusCode, has_conflict: bool },
    Poll { agent: u8, kind: PollKind, ago: u64 },
    EnrollHttps { name: u8, with_secret_of: Option<u8>, with_token: Option<u8>, behind: u64 },
    CreateToken { id: u8, valid_for: u64, max_uses: Option<u32> },
    RevokeToken(u8),
    Issue { kind: CommandKind, to: Option<Vec<u8>>, plan: Option<Bounds>, key: Option<u8> },
    Trigger { to: Option<Vec<u8>>, restarts: bool },
    ControlRollout { command: usize, action: RolloutAction },
    Send { agent: u8, behind: u64, command: u8 },
    Receipt { agent: u8, behind: u64, command: u8, evidence: Evidence },
    Deliver { agent: u8, kind: CommandKind, evidence: Evidence },
    CreateGroup(u8),
    RemoveGroup(u8),
    Assign { agent: u8, group: u8, replace: bool },
    Leave { agent: u8 },
    PutFile { group: u8, path: u8, content: u8, keep: bool },
    RemoveFile { group: u8, path: u8 },
    UndoGroupChange { behind: u64 },
    Hold { agent: u8, is_right: bool },
    Revoke,
    RaiseLevel,
    ReplaceKey(ReplacementCause),
    Bar(u64),
    Secure(SecurityChange),
    Import { ids: Vec<u8>, removed: u8, further: u8, past: bool, skip: bool },
    Stage { ids: Vec<u8>, file: Option<u8>, number: u32 },
    Commit { parts: u32 },
    Discard,
    Notify { pick: u8, object: u64, is_late: bool },
    Ruleset(RulesetStep),
}

fn evidence() -> impl Strategy<Value = Evidence> {
    prop_oneof![
        Just(Evidence::Replied),
        Just(Evidence::Refused(ShortText::truncated("Connection refused"))),
        Just(Evidence::Started),
        Just(Evidence::ProcessStarted(MessageCounter::new(200))),
        (0..100_u64).prop_map(|messages_sent| {
            let process = Some(ProcessAge { messages_sent, has_sent_keepalive: true, first_number: Some(HEARD) });
            let (asked_at, number) = (LogIndex::new(u64::MAX), MessageCounter::new(200));
            Evidence::StateReplied(StateReply { asked_at, number, process, received: None })
        }),
        (any::<bool>(), proptest::option::of(0..3_u64)).prop_map(|(has_sent_keepalive, first)| {
            // `HEARD` is between the messages of a process that began with 0 or 1.
            let number = |first| ProcessNumbers { first: MessageCounter::new(first), reply: MessageCounter::new(9) };
            Evidence::State(ProcessState { has_sent_keepalive, numbers: first.map(number) })
        }),
        Just(Evidence::Unwritten),
        Just(Evidence::Written),
        Just(Evidence::Preparing),
        Just(Evidence::Unprepared(ShortText::truncated("no such file"))),
        Just(Evidence::Upgraded),
        Just(Evidence::NotUpgraded(ShortText::truncated("signature"))),
    ]
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    let agent = || 0..6_u8;
    let node = || 1..4_u64;
    let behind = || prop_oneof![8 => Just(0_u64), 1 => 1..4_u64];
    let kind = || proptest::sample::select(CommandKind::ALL.to_vec());
    let cause = prop_oneof![
        Just(CloseCause::Shutdown),
        Just(CloseCause::Silent),
        Just(CloseCause::ConnectionLost),
        Just(CloseCause::ConnectionClosed),
        Just(CloseCause::Drained),
    ];
    let to = proptest::option::of(proptest::collection::vec(0..8_u8, 0..4));
    let triggered_to = proptest::option::weighted(0.8, proptest::collection::vec(0..6_u8, 1..4));
    let version = proptest::option::of(0..3_u8);
    let code = prop_oneof![Just(StatusCode::TooNew), Just(StatusCode::NoVersion)];
    let poll_kind = prop_oneof![
        2 => Just(PollKind::Startup),
        4 => Just(PollKind::Notify),
        2 => Just(PollKind::Shutdown),
        1 => Just(PollKind::Started),
    ];
    let maintenance = prop_oneof![
        Just(MaintenanceStep::OrderRestarts),
        Just(MaintenanceStep::BeginRestart),
        Just(MaintenanceStep::CancelRestarts),
        Just(MaintenanceStep::Rebalance),
        Just(MaintenanceStep::EndRebalance),
        Just(MaintenanceStep::OrderRestartsWithManagers),
    ];
    let manager_state = prop_oneof![
        1 => Just(None),
        3 => Just(Some(ManagerRestartState::Begun(ShortText::truncated("03:00")))),
        2 => Just(Some(ManagerRestartState::Restarted)),
        1 => Just(Some(ManagerRestartState::Refused(ShortText::truncated("invalid")))),
        1 => Just(Some(ManagerRestartState::Failed(ShortText::truncated("late")))),
    ];
    prop_oneof![
        2 => prop_oneof![4 => 0..3_000_u64, 4 => 0..200_000_u64, 1 => Just(900_000_u64)].prop_map(Step::Pass),
        6 => node().prop_map(Step::Renew),
        1 => node().prop_map(Step::RestartNode),
        1 => node().prop_map(Step::ReleaseLease),
        1 => (node(), prop_oneof![1 => Just(true), 3 => Just(false)]).prop_map(|(node, drains)| Step::Drain { node, drains }),
        1 => (node(), manager_state).prop_map(|(node, state)| Step::RecordManager { node, state }),
        2 => (proptest::collection::vec(node(), 0..3), maintenance)
            .prop_map(|(nodes, step)| Step::Maintain { nodes, step }),
        3 => (0..5_u8, any::<bool>()).prop_map(|(name, force)| Step::Enroll { name, force }),
        1 => (0..5_u8, 0..12_u8, any::<bool>()).prop_map(|(name, id, force)| Step::Insert { name, id, force }),
        2 => (proptest::collection::vec(0..5_u8, 0..4), any::<bool>(), behind())
            .prop_map(|(names, force, behind)| Step::EnrollMany { names, force, behind }),
        1 => agent().prop_map(Step::Remove),
        1 => (agent(), 0..8_u8).prop_map(|(agent, name)| Step::Rename { agent, name }),
        1 => (agent(), 0..200_000_u64).prop_map(|(agent, valid_for)| Step::Approve { agent, valid_for }),
        1 => (proptest::option::of(0..3_u8), 0..200_000_u64).prop_map(|(group, limit)| Step::Retain { group, limit }),
        8 => (agent(), node(), any::<bool>()).prop_map(|(agent, node, was_heard)| Step::Open { agent, node, was_heard }),
        2 => (agent(), node(), behind()).prop_map(|(agent, node, behind)| Step::Resume { agent, node, behind }),
        2 => (agent(), behind(), cause).prop_map(|(agent, behind, cause)| Step::Close { agent, behind, cause }),
        8 => (agent(), behind(), any::<bool>(), version)
            .prop_map(|(agent, behind, keepalive, version)| Step::Seen { agent, behind, keepalive, version }),
        1 => (agent(), code, any::<bool>())
            .prop_map(|(agent, code, has_conflict)| Step::RefuseStartup { agent, code, has_conflict }),
        4 => (agent(), poll_kind, prop_oneof![3 => Just(0_u64), 1 => 0..60_000_u64])
            .prop_map(|(agent, kind, ago)| Step::Poll { agent, kind, ago }),
        3 => (0..5_u8, proptest::option::of(agent()), proptest::option::of(0..2_u8), behind()).prop_map(
            |(name, with_secret_of, with_token, behind)| Step::EnrollHttps { name, with_secret_of, with_token, behind }
        ),
        1 => (0..2_u8, 0..1_000_000_u64, proptest::option::of(0..3_u32))
            .prop_map(|(id, valid_for, max_uses)| Step::CreateToken { id, valid_for, max_uses }),
        1 => (0..2_u8).prop_map(Step::RevokeToken),
        4 => (kind(), to, proptest::option::of(bounds()), proptest::option::of(0..4_u8))
            .prop_map(|(kind, to, plan, key)| Step::Issue { kind, to, plan, key }),
        2 => (triggered_to, any::<bool>()).prop_map(|(to, restarts)| Step::Trigger { to, restarts }),
        1 => (0..4_usize, rollout_action()).prop_map(|(command, action)| Step::ControlRollout { command, action }),
        8 => (agent(), behind(), 0..8_u8).prop_map(|(agent, behind, command)| Step::Send { agent, behind, command }),
        8 => (agent(), behind(), 0..8_u8, evidence())
            .prop_map(|(agent, behind, command, evidence)| Step::Receipt { agent, behind, command, evidence }),
        4 => (0..3_u8, kind(), evidence()).prop_map(|(agent, kind, evidence)| Step::Deliver { agent, kind, evidence }),
        1 => (0..3_u8).prop_map(Step::CreateGroup),
        1 => (0..3_u8).prop_map(Step::RemoveGroup),
        1 => (agent(), 0..3_u8, any::<bool>()).prop_map(|(agent, group, replace)| Step::Assign { agent, group, replace }),
        1 => agent().prop_map(|agent| Step::Leave { agent }),
        3 => (0..3_u8, 0..5_u8, 0..3_u8, any::<bool>())
            .prop_map(|(group, path, content, keep)| Step::PutFile { group, path, content, keep }),
        1 => (0..3_u8, 0..5_u8).prop_map(|(group, path)| Step::RemoveFile { group, path }),
        2 => (0..8_u64).prop_map(|behind| Step::UndoGroupChange { behind }),
        3 => (agent(), any::<bool>()).prop_map(|(agent, is_right)| Step::Hold { agent, is_right }),
        1 => Just(Step::Revoke),
        1 => prop_oneof![
            Just(ReplacementCause::Exposed),
            Just(ReplacementCause::Revocation),
            Just(ReplacementCause::Request),
        ]
        .prop_map(Step::ReplaceKey),
        1 => (1..6_u64).prop_map(Step::Bar),
        4 => security_change().prop_map(Step::Secure),
        2 => (proptest::collection::vec(0..12_u8, 0..4), 0..12_u8, 0..4_u8, any::<bool>(), any::<bool>())
            .prop_map(|(ids, removed, further, past, skip)| Step::Import { ids, removed, further, past, skip }),
        3 => (proptest::collection::vec(0..12_u8, 0..4), proptest::option::of(0..5_u8), 0..2_u32)
            .prop_map(|(ids, file, number)| Step::Stage { ids, file, number }),
        2 => (1..3_u32).prop_map(|parts| Step::Commit { parts }),
        1 => Just(Step::Discard),
        2 => (0..36_u8, node(), any::<bool>())
            .prop_map(|(pick, object, is_late)| Step::Notify { pick, object, is_late }),
        10 => ruleset_step().prop_map(Step::Ruleset),
    ]
}

/// Returns the first level of a history, and its steps.
fn history(max_steps: usize) -> impl Strategy<Value = (FeatureLevel, Vec<Step>)> {
    with_levels(proptest::collection::vec(step(), 1..max_steps), Step::RaiseLevel)
}

pub(crate) fn id(control: &Control, pick: u8) -> AgentId {
    let known: Vec<_> = control.agents().iter().map(|agent| agent.id).collect();
    known.get(usize::from(pick)).copied().unwrap_or(AgentId::new(u32::from(pick) * 100))
}

/// Returns an id near the highest assigned one.
fn id_around(control: &Control, pick: u8) -> AgentId {
    AgentId::new(u32::from(pick) + control.last_agent().get().saturating_sub(6))
}

fn epoch(control: &Control, agent: AgentId, behind: u64) -> Epoch {
    Epoch::new(control.agents().get(agent).map_or(1, |agent| agent.epoch.get().saturating_sub(behind)))
}

/// Prefers the command at the head of the agent's delivery queue, or a triggered response that the owner may send,
/// because reports about others are usually refused.
fn command(control: &Control, agent: AgentId, pick: u8) -> CommandId {
    let head = control.delivery_queue(agent).and_then(|queue| queue.head()).map(|head| head.command);
    let picked = control.commands().rev().nth(usize::from(pick)).map(|command| command.head.id);
    let permitted = control.responses_of(agent).next().map(|permit| permit.command);
    head.filter(|_| pick < 4).or(permitted.filter(|_| pick < 7)).or(picked).unwrap_or_default()
}

/// Returns the number of attempts of a triggered response, or of the delivery at the head of the agent's queue.
fn attempts(control: &Control, agent: AgentId, command: CommandId) -> Option<u32> {
    if let Some(permit) = control.responses_of(agent).find(|permit| permit.command == command) {
        return Some(permit.attempt);
    }
    control.delivery_queue(agent).and_then(|queue| queue.head()).map(|head| head.attempts())
}

fn response() -> Shared<ActiveResponse> {
    let command = "!firewall-drop".parse().expect("a valid name");
    Shared::new(ActiveResponse { command, arguments: vec!["10.0.0.9".parse().expect("an argument")], alert: None })
}

/// Returns an active response that a rule triggered, for these agents or for all.
fn triggered(log: &Log, to: Option<&[u8]>, restarts: bool) -> IssueCommand {
    let agents: Option<Vec<_>> = to.map(|to| to.iter().map(|pick| id(&log.control, *pick)).collect());
    let message = |agent| TriggeredMessage { agent, payload: b"#!-execd {}".to_vec() };
    let messages = match &agents {
        Some(agents) => agents.iter().copied().map(Some).map(message).collect(),
        None => vec![message(None)],
    };
    let program = if restarts { "restart-wazuh0" } else { "firewall-drop0" };
    let program = ActiveResponse { command: program.parse().expect("a name"), arguments: Vec::new(), alert: None };
    let daemon = UserName::of_analysis_daemon(&"node-1".parse().expect("a node name"));
    let selector = agents.map_or(Selector::All, Selector::Agents);
    IssueCommand {
        active_response: Some(Shared::new(program)),
        triggered: Some(Shared::new(TriggeredResponse { format: Some(MessageFormat::ExecdJson), messages })),
        ..IssueCommand::new(CommandKind::ActiveResponse, selector, Some(daemon), Millis::from_secs(30))
    }
}

fn upgrade() -> Shared<Upgrade> {
    Shared::new(Upgrade::File(PackageFile { name: ShortText::truncated("custom.wpk"), installer: None }))
}

fn group(pick: u8) -> GroupName {
    format!("group-{pick}").parse().expect("a valid group name")
}

/// Returns the default group, or one of two groups that are created and removed.
fn file_group(pick: u8) -> GroupName {
    if pick == 0 { GroupName::default_group() } else { group(pick) }
}

/// Returns a path. Some of the paths conflict with each other.
fn path(pick: u8) -> FilePath {
    let paths = ["agent.conf", "a", "a/b", "a/b/c", "a.txt"];
    paths[usize::from(pick) % paths.len()].parse().expect("a path")
}

/// Returns an author whose token was issued now. If tokens are revoked, it is invalid for the rest of the second.
fn author(log: &Log) -> Author {
    let user = "wazuh".parse().expect("a valid user name");
    Author { user, token_issued_at: log.now, run_as: None, key_set_at: log.control.signing_key_set_at(), api_key: None }
}

pub(crate) fn initialize(log: &mut Log) {
    let user = NewUser { name: author(log).user, password_hash: ShortText::truncated("$argon2id$") };
    log.apply(Change::InitializeCluster(InitializeCluster {
        users: vec![user],
        signing_key: SigningKey { pkcs8: vec![1] },
    }));
}

pub(crate) fn take(log: &mut Log, step: &Step) {
    if let Some(change) = change_of(log, step) {
        log.apply(change);
    }
}

/// Returns the change that a step proposes. Returns `None` for a lease renewal, which is already proposed, and
/// for a change above the feature level, which no node proposes.
pub(crate) fn change_of(log: &mut Log, step: &Step) -> Option<Change> {
    let generation = |log: &Log, node: u64| Generation::new(log.generations.get(&node).copied().unwrap_or(1));
    let change = match step.clone() {
        Step::Pass(millis) => {
            log.now = log.now.plus(Millis::new(millis));
            Change::Tick
        }
        Step::Renew(node) => {
            log.renew(node);
            return None;
        }
        Step::RestartNode(node) => {
            *log.generations.entry(node).or_insert(1) += 1;
            log.renew(node);
            return None;
        }
        Step::ReleaseLease(node) => {
            Change::ReleaseLease(ReleaseLease { node: NodeId::new(node), generation: generation(log, node) })
        }
        Step::Drain { node, drains } => {
            Change::DrainNode(DrainNode { node: NodeId::new(node), drains }).with_author(author(log))
        }
        Step::Maintain { nodes, step } => {
            Change::MaintainNodes(MaintainNodes::new(nodes.into_iter().map(NodeId::new).collect(), step))
        }
        Step::RecordManager { node, state } => {
            let (nodes, step) = (vec![NodeId::new(node)], MaintenanceStep::RecordManagerRestart);
            Change::MaintainNodes(MaintainNodes { nodes, step, manager: state })
        }
        Step::Enroll { name, force } => Change::EnrollAgent(enrollment(name, force)),
        Step::Insert { name, id, force } => {
            let id = Some(if id == 11 { AgentId::LAST } else { id_around(&log.control, id) });
            Change::EnrollAgent(EnrollAgent { id, ..enrollment(name, force) }).with_author(author(log))
        }
        Step::EnrollMany { names, force, behind } => {
            let requested_at = Some(LogIndex::new(log.control.index().get().saturating_sub(behind)));
            let registered_from = Some(ShortText::truncated("10.0.0.5"));
            let one = |name| EnrollAgent {
                requested_at,
                registered_from: registered_from.clone(),
                ..enrollment(name, force)
            };
            Change::EnrollAgents(EnrollAgents { enrollments: names.into_iter().map(one).collect() })
        }
        Step::Remove(pick) => Change::RemoveAgents(RemoveAgents {
            agents: AgentSet::Only(vec![id(&log.control, pick)]),
            statuses: None,
            older_than: Millis::new(0),
            idle: None,
        }),
        Step::Rename { agent, name } => {
            let (agent, name) = (id(&log.control, agent), format!("agent-{name}").parse().expect("a valid agent name"));
            Change::RenameAgent(RenameAgent { agent, name }).with_author(author(log))
        }
        Step::Approve { agent, valid_for } => Change::ApproveEnrollment(ApproveEnrollment {
            agents: AgentSet::Only(vec![id(&log.control, agent)]),
            valid_for: Millis::new(valid_for),
            from: (valid_for % 2 == 1).then(|| "10.0.0.0/24".parse().expect("a network")),
        }),
        Step::Retain { group: pick, limit } => Change::Retention(RetentionChange::Set(RetentionPolicy {
            group: pick.map(group),
            disconnected_for: Some(Millis::new(limit)),
            never_connected_for: Some(Millis::new(limit)),
            max_percent: 100,
        })),
        Step::Open { agent, node, was_heard } => open(log, agent, node, was_heard, None),
        Step::Resume { agent, node, behind } => {
            let old = epoch(&log.control, id(&log.control, agent), behind);
            open(log, agent, node, true, Some(old))
        }
        Step::Close { agent, behind, cause } => {
            let agent = id(&log.control, agent);
            let epoch = epoch(&log.control, agent, behind);
            Change::CloseSessions(CloseSessions {
                closes: vec![CloseSession { agent, epoch, cause, keepalive_at: None }],
            })
        }
        Step::Seen { agent, behind, keepalive, version } => {
            let agent = id(&log.control, agent);
            let epoch = epoch(&log.control, agent, behind);
            let version = version.map(|minor| ShortText::truncated(&format!("Wazuh v4.{minor}.0")));
            let uname = Some(ShortText::truncated("Linux |web-01 |6.1"));
            let info = version.map(|version| AgentInfo { version: Some(version), uname, ..AgentInfo::default() });
            let liveness =
                LivenessUpdate { agent, epoch, keepalive_at: keepalive.then_some(log.now), info, withholds: None };
            Change::RecordLiveness(RecordLiveness { updates: vec![liveness], refused: None })
        }
        Step::RefuseStartup { agent, code, has_conflict } => {
            let conflict_address = has_conflict.then(|| ShortText::truncated("127.0.0.2:40000"));
            let refused = Some(vec![RefusedStartup { agent: id(&log.control, agent), code, conflict_address }]);
            Change::RecordLiveness(RecordLiveness { updates: Vec::new(), refused })
        }
        Step::Poll { agent, kind, ago } => {
            let agent = id(&log.control, agent);
            let at = Timestamp::from_millis(log.now.as_millis() - ago);
            let info = Some(AgentInfo { version: Some(ShortText::truncated("Wazuh v5.0.0")), ..AgentInfo::default() });
            let started_at = (kind == PollKind::Started).then_some(at);
            let poll = Poll { agent, kind, at, read_at: log.control.index(), info, started_at };
            Change::RecordPolls(RecordPolls { polls: vec![poll] })
        }
        Step::EnrollHttps { name, with_secret_of, with_token, behind } => {
            let requested_at = Some(LogIndex::new(log.control.index().get().saturating_sub(behind)));
            let registered_from = Some(ShortText::truncated("10.0.0.5"));
            let enroll = EnrollAgent { requested_at, registered_from, ..enrollment(name, true) };
            let credential = match (with_secret_of, with_token) {
                (Some(agent), _) => {
                    let agent = id(&log.control, agent);
                    let secrets = log.control.agents().get(agent).and_then(|agent| agent.secrets.as_deref());
                    EnrollmentCredential::Secret(agent, secrets.map(|secrets| secrets.newest))
                }
                (None, Some(token)) => EnrollmentCredential::Token(EnrollmentTokenId::new([token; 16])),
                (None, None) => EnrollmentCredential::Password,
            };
            let secret = ReenrollmentSecret::new([name; 32]);
            Change::EnrollHttpsAgent(EnrollHttpsAgent { enroll, secret, credential })
        }
        Step::CreateToken { id, valid_for, max_uses } => {
            let (id, secret) = (EnrollmentTokenId::new([id; 16]), EnrollmentTokenSecret::new([id; 16]));
            let new = NewEnrollmentToken { id, secret, valid_for: Millis::new(valid_for), max_uses };
            Change::EnrollmentToken(EnrollmentTokenChange::Create(new)).with_author(author(log))
        }
        Step::RevokeToken(id) => {
            let id = EnrollmentTokenId::new([id; 16]);
            Change::EnrollmentToken(EnrollmentTokenChange::Revoke(id)).with_author(author(log))
        }
        Step::Issue { kind, to, plan, key } => {
            let ids = |picks: Vec<u8>| picks.into_iter().map(|pick| id(&log.control, pick)).collect();
            let selector = to.map_or(Selector::All, |picks| Selector::Agents(ids(picks)));
            let issue = IssueCommand::new(kind, selector, None, SEND_WITHIN);
            let active_response = (kind == CommandKind::ActiveResponse).then(response);
            let upgrade = (kind == CommandKind::Upgrade).then(upgrade);
            let issue = IssueCommand { active_response, upgrade, ..issue };
            let change = match plan {
                None => Change::IssueCommand(issue),
                Some(bounds) => Change::RollOut(RollOut { issue, plan: bounds.plan(log) }),
            };
            match key {
                None => change,
                Some(key) => change
                    .with_idempotency_key(IdempotencyKey::of(&(key / 2).to_string()), u32::from(key))
                    .with_author(author(log)),
            }
        }
        Step::ControlRollout { command, action } => {
            let picked = log.control.commands().rev().nth(command).map(|command| command.head.id);
            Change::ControlRollout(ControlRollout { command: picked.unwrap_or_default(), action })
        }
        Step::Send { agent, behind, command: pick } => {
            let agent = id(&log.control, agent);
            let (epoch, command) = (epoch(&log.control, agent, behind), command(&log.control, agent, pick));
            let attempt = attempts(&log.control, agent, command).map(|attempts| attempts + 1);
            Change::MarkSent(MarkSent {
                sends: vec![Send { agent, epoch, command, attempt, heard: Some(HEARD), probe: log.probe(agent) }],
            })
        }
        Step::Receipt { agent, behind, command: pick, evidence } => {
            let agent = id(&log.control, agent);
            let (epoch, command) = (epoch(&log.control, agent, behind), command(&log.control, agent, pick));
            let attempt = attempts(&log.control, agent, command);
            let receipt = Receipt { agent, epoch, command: Some(command), evidence, attempt };
            Change::Receipts(Receipts { receipts: vec![receipt] })
        }
        // Single steps rarely come in the order that a delivery needs to reach its evidence.
        Step::Deliver { agent, kind, evidence } => {
            log.renew(1);
            take(log, &Step::Open { agent, node: 1, was_heard: true });
            take(log, &Step::Issue { kind, to: Some(vec![agent]), plan: None, key: None });
            take(log, &Step::Send { agent, behind: 0, command: 0 });
            if matches!(evidence, Evidence::Started | Evidence::ProcessStarted(_) | Evidence::StateReplied(_)) {
                take(log, &Step::Open { agent, node: 1, was_heard: true });
            }
            if matches!(evidence, Evidence::Refused(_)) {
                // A refused restart fails only if its command is over before the next attempt.
                take(log, &Step::Receipt { agent, behind: 0, command: 0, evidence: evidence.clone() });
                log.now = log.now.plus(Millis::from_secs(300));
            }
            return change_of(log, &Step::Receipt { agent, behind: 0, command: 0, evidence });
        }
        Step::Trigger { to, restarts } => Change::IssueCommand(triggered(log, to.as_deref(), restarts)),
        Step::CreateGroup(pick) => Change::CreateGroup(group(pick)).with_author(author(log)),
        Step::RemoveGroup(pick) => {
            Change::RemoveGroups(RemoveGroups { groups: Some(vec![group(pick)]) }).with_author(author(log))
        }
        Step::Assign { agent, group: pick, replace } => {
            let agents = AgentSet::Only(vec![id(&log.control, agent)]);
            Change::AssignGroup(AssignGroup { agents, group: group(pick), replace }).with_author(author(log))
        }
        Step::Import { ids, removed, further, past, skip } => {
            Change::ImportAgents(import(log, &ids, (removed, further), past, skip)).with_author(author(log))
        }
        Step::Stage { ids, file, number } => {
            let part = match file {
                None if !ids.is_empty() && log.control.feature_level() >= FeatureLevel::V0_3 => {
                    ImportPart::NewAgents(import(log, &ids, (0, 0), true, false).into())
                }
                None => ImportPart::Agents(import(log, &ids, (0, 0), false, false)),
                Some(file) => {
                    let content = FileContent::new(vec![b'x'; ids.len()]);
                    ImportPart::File(PutGroupFile { group: group(0), path: path(file), content, keep: true })
                }
            };
            Change::StageImport(StageImport { import: IdempotencyKey::of("moving"), number, part: Shared::new(part) })
                .with_author(author(log))
        }
        Step::Commit { parts } => {
            Change::CommitImport(CommitImport { import: IdempotencyKey::of("moving"), parts }).with_author(author(log))
        }
        Step::Discard => Change::DiscardImport(IdempotencyKey::of("moving")).with_author(author(log)),
        Step::Leave { agent } => Change::LeaveGroups(LeaveGroups { agent: id(&log.control, agent), groups: None }),
        Step::PutFile { group: pick, path: file, content, keep } => {
            let content = FileContent::new(vec![b'x'; usize::from(content)]);
            Change::PutGroupFile(PutGroupFile { group: file_group(pick), path: path(file), content, keep })
                .with_author(author(log))
        }
        Step::RemoveFile { group: pick, path: file } => {
            Change::RemoveGroupFile(RemoveGroupFile { group: file_group(pick), path: path(file) })
                .with_author(author(log))
        }
        Step::UndoGroupChange { behind } => {
            let index = log.control.index().get().saturating_sub(behind);
            Change::UndoGroupChange(LogIndex::new(index)).with_author(author(log))
        }
        Step::Hold { agent, is_right } => {
            let agent = id(&log.control, agent);
            let epoch = epoch(&log.control, agent, 0);
            let groups = log.control.agents().get(agent).map(|agent| agent.groups.clone()).unwrap_or_default();
            let checksum = log.control.bundle(&groups).filter(|_| is_right).map(|bundle| bundle.checksum().to_string());
            let merged_sum = Some(ShortText::truncated(checksum.as_deref().unwrap_or("x")));
            let info = Some(AgentInfo { merged_sum, ..AgentInfo::default() });
            Change::RecordLiveness(RecordLiveness {
                updates: vec![LivenessUpdate { agent, epoch, keepalive_at: None, info, withholds: None }],
                refused: None,
            })
        }
        Step::RaiseLevel => Change::RaiseLevel(FeatureLevel::NEWEST),
        Step::Revoke => Change::RevokeTokens(author(log).user),
        Step::ReplaceKey(cause) => {
            let signing_key = SigningKey { pkcs8: log.control.index().get().to_be_bytes().to_vec() };
            Change::ReplaceSigningKey(ReplaceSigningKey { signing_key, cause })
        }
        Step::Ruleset(step) => ruleset_change(&log.control, step, author(log)),
        Step::Bar(node) => Change::BarNode(NodeId::new(node)),
        Step::Secure(change) => Change::Security(change).with_author(author(log)),
        Step::Notify { pick, object, is_late } => {
            Change::Notify(notification_change(&log.control, pick, object, is_late))
        }
    };
    let is_supported = change.needs() <= log.control.feature_level() || matches!(change, Change::RaiseLevel(_));
    is_supported.then_some(change)
}

fn enrollment(name: u8, force: bool) -> EnrollAgent {
    EnrollAgent {
        force: if force { Force::enrollment_default() } else { Force::never() },
        ..EnrollAgent::new(
            format!("agent-{name}").parse().expect("a valid agent name"),
            "00".repeat(32).parse().expect("a valid key"),
        )
    }
}

fn open(log: &Log, agent: u8, node: u64, was_heard: bool, resume: Option<Epoch>) -> Change {
    Change::OpenSessions(OpenSessions {
        node: NodeId::new(node),
        generation: Generation::new(log.generations.get(&node).copied().unwrap_or(1)),
        sessions: vec![OpenSession {
            agent: id(&log.control, agent),
            peer: ShortText::truncated("127.0.0.1:40000"),
            version: None,
            was_heard,
            resume,
            startup_at: Some(log.control.index()),
            counter: None,
        }],
    })
}

/// Returns agents with ids near the assigned ones. Some names are those of enrolled agents.
fn import(log: &Log, ids: &[u8], (removed, further): (u8, u8), past: bool, skip_conflicts: bool) -> ImportAgents {
    let id = |pick: u8| id_around(&log.control, pick);
    let agent = |pick: &u8| ImportedAgent {
        id: id(*pick),
        name: format!("agent-{pick}").parse().expect("a valid agent name"),
        key: "00".repeat(32).parse().expect("a valid key"),
        address: match pick % 4 {
            0 => RegisteredAddress::any(),
            1 => "10.0.0.0/24".parse().expect("a network"),
            _ => format!("10.0.0.{pick}").parse().expect("an address"),
        },
        groups: vec![group(pick % 3)],
        registered_at: None,
        past: past.then_some(Past {
            last_keepalive: Some(log.now),
            disconnected_at: None,
            status_code: StatusCode::Silent,
            node: Some(format!("node-{}", pick % 5).parse().expect("a valid node name")),
        }),
        info: AgentInfo::default(),
    };
    ImportAgents {
        through: AgentId::new(log.control.last_agent().get() + u32::from(further)),
        groups: vec![group(0)],
        agents: ids.iter().map(agent).collect(),
        removed: vec![id(removed)],
        skip_conflicts,
    }
}

proptest! {
    #![proptest_config(fixed_cases(32))]

    /// In every history, all deliveries end in time: 300 s until the command expires, 120 s for evidence, 30 s until
    /// the fallback is sent, and 120 s for its evidence. The agents stay connected and use all send permits, which
    /// takes the longest time.
    #[test]
    #[ignore = "slow"]
    fn every_delivery_ends_within_ten_minutes((level, steps) in history(120)) {
        let mut log = Log::at_level(level).unchecked();
        for node in 1..4 {
            log.renew(node);
        }
        for name in 0..3 {
            take(&mut log, &Step::Enroll { name, force: false });
            take(&mut log, &Step::Open { agent: name, node: 1, was_heard: true });
        }
        steps.iter().for_each(|step| take(&mut log, step));
        for node in 1..4 {
            log.renew(node);
        }
        for agent in 0..6 {
            take(&mut log, &Step::Open { agent, node: 1, was_heard: true });
        }
        let duration = LEASE.get() / 2;
        let rounds = TEN_MINUTES.get() / duration;
        for round in 0..=2 * rounds {
            if log.control.commands().all(|command| command.is_finished()) {
                break;
            }
            for agent in 0..6 {
                take(&mut log, &Step::Send { agent, behind: 0, command: 0 });
                take(&mut log, &Step::Seen { agent, behind: 0, keepalive: true, version: None });
            }
            take(&mut log, &Step::Pass(duration));
            for node in 1..4 {
                log.renew(node);
            }
            // Installations take longer.
            let mut others = log.control.commands().filter(|command| command.head.kind() != CommandKind::Upgrade);
            prop_assert!(round < rounds || others.all(|command| command.is_finished()));
        }
        prop_assert!(log.control.commands().all(|command| command.is_finished()));
    }

    /// It searches the encoded records, so it also finds a new field that the rewind has forgotten.
    #[test]
    #[ignore = "slow"]
    fn rewind_leaves_no_time_in_the_future((level, steps) in history(80)) {
        const YEAR: u64 = 365 * 86_400_000;
        let mut log = Log::at_level(level).unchecked();
        initialize(&mut log);
        let now = log.now;
        take(&mut log, &Step::Pass(10 * YEAR));
        log.renew(1);
        for name in 0..3 {
            take(&mut log, &Step::Enroll { name, force: false });
            take(&mut log, &Step::Open { agent: name, node: 1, was_heard: true });
        }
        steps.iter().for_each(|step| take(&mut log, step));
        let rewound = log.control.rewound_to(now);
        prop_assert_eq!(rewound.audit_log(), log.control.audit_log());
        let repaired = rewound.into_new_cluster(SigningKey { pkcs8: vec![2] });
        prop_assert_eq!((repaired.clock(), repaired.agents().len()), (now, log.control.agents().len()));
        let future = now.as_millis() + 9 * YEAR..now.as_millis() + 20 * YEAR;
        for record in repaired.records().filter(|record| !matches!(record, Record::AuditRecord(_))) {
            // In CBOR, 0x1b starts a number of eight bytes.
            let is_future = |item: &[u8]| item[0] == 0x1b && future.contains(&u64::from_be_bytes(item[1..].try_into().unwrap()));
            prop_assert!(!record.to_bytes().windows(9).any(is_future), "{record:?}");
        }
    }

    /// A copy of the state does not change while a reader has it.
    #[test]
    #[ignore = "slow"]
    fn state_view_is_immutable((level, steps) in history(80)) {
        let mut log = Log::at_level(level);
        log.renew(1);
        let (first, rest) = steps.split_at(steps.len() / 2);
        first.iter().for_each(|step| take(&mut log, step));
        let held = log.control.clone();
        let before = bytes(&held);
        rest.iter().for_each(|step| take(&mut log, step));
        prop_assert_eq!(bytes(&held), before);
    }
}

/// Checks the invariants of `support` after each entry. Replicas that replay the log or start from a snapshot agree.
#[test]
#[ignore = "slow"]
fn replicas_agree_and_invariants_hold() {
    let (mut levels, mut stages) = (BTreeSet::new(), Vec::new());
    for_each_case(40, (history(160), any::<prop::sample::Index>()), |((level, steps), cut)| {
        let log = check_replicas(Log::at_level(level), &steps, cut.index(steps.len()));
        levels.insert(level);
        for event in &log.events {
            if let Event::DeliveryEnded { stage, .. } = event
                && !stages.contains(stage)
            {
                stages.push(*stage);
            }
        }
    });
    let has_all_ends = Stage::ALL.iter().all(|stage| !stage.is_final() || stages.contains(stage));
    assert_reached(levels.len() > 3 && has_all_ends, (levels, stages));
}

/// Takes the steps. One replica then replays the log, and another one starts from a snapshot after the step `cut`.
fn check_replicas(mut log: Log, steps: &[Step], cut: usize) -> Log {
    initialize(&mut log);
    for node in 1..4 {
        log.renew(node);
    }
    for name in 0..3 {
        take(&mut log, &Step::Enroll { name, force: false });
        take(&mut log, &Step::Open { agent: name, node: u64::from(name) % 3 + 1, was_heard: true });
    }
    let (first, rest) = steps.split_at(cut + 1);
    first.iter().for_each(|step| take(&mut log, step));
    let late = (by_snapshot(&log.control), log.entries.len());
    rest.iter().for_each(|step| take(&mut log, step));
    for (mut replica, from) in [(Control::at_first_level(), 0), late] {
        for entry in &log.entries[from..] {
            replica.apply(entry);
        }
        assert_eq!(bytes(&replica), bytes(&log.control));
        assert_eq!(replica.agents().counters(), log.control.agents().counters());
        assert_eq!((replica.synced(), replica.next_due()), (log.control.synced(), log.control.next_due()));
    }
    log
}
