//! The replicated state machine of muster.
//!
//! [`Control`] holds the state. [`Control::apply`] is the only function that changes it: it takes a committed [`Entry`]
//! and returns the outcome for the proposer and events for the node. This crate does no IO, reads no clock, uses no
//! random numbers and has no async code. Therefore all replicas, a replay from disk and a simulation reach the same
//! state, byte for byte.
//!
//! Start with [`Change`], which lists what can be proposed. Then read [`Control`] and `apply.rs`.
//!
//! Each subject, such as `session` or `command`, is one folder: its types, its changes (`change.rs`), their results
//! (`outcome.rs`) and its transitions (`apply.rs` and `apply/`). Modules use only lower layers. From the bottom:
//!
//! 1. `base`: identifiers, texts, time and refusals.
//! 2. The types of the subjects. They do not know [`Control`].
//! 3. `log` and `control`, which combine these types into [`Change`], [`Outcome`] and [`Control`].
//! 4. The transitions of the subjects.
//! 5. `apply`, `snapshot` and `state_diff`, which concern all subjects.
//!
//! `tests/log/layers.rs` lists the order of the subjects, and checks it.

mod agent;
mod apply;
mod audit;
mod base;
mod cluster;
mod command;
mod config;
mod control;
mod enrollment;
mod fleet_history;
mod group;
mod group_rule;
mod group_version;
mod import;
mod log;
mod maintenance_window;
mod notification;
mod retention;
mod ruleset;
mod security;
mod session;
mod snapshot;
mod state_diff;
#[cfg(test)]
mod testing;

pub use agent::{
    AddressPattern, Agent, AgentInfo, Agents, AnnouncedStop, ClosedConnection, CommonInfo, Counters, Departure,
    EnrollmentState, History, InvalidAddress, KeyConflict, KeyedAgent, LabelLines, OperatingSystem, PerAgent, Polling,
    PreviousKey, ReenrollmentSecret, ReenrollmentSecrets, RefusedAgent, RefusedFiles, RemovedAgent, Session, Status,
    StatusCode, StoredInfo, Transition, Uname, key_hash, peer_host, wire_address,
};
pub use audit::{
    AttemptWindow, AuditChain, AuditChange, AuditDetails, AuditEnd, AuditFacts, AuditFailure, AuditHash, AuditHead,
    AuditKind, AuditObject, AuditOrder, AuditParameters, AuditPart, AuditRecord, AuditReport, AuditResult,
    AuditRetention, AuditSelector, AuditSubject, AuditTail, AuditValue, AuditVersion, NotAnAuditObject, RequestOrigin,
    SelectorKind, SubjectKind,
};
pub use base::{
    Action, AgentId, AgentName, AgentSet, AgentVersion, AlertText, ApiKeyRefusal, ArgumentText, Backlog, BeforeAfter,
    ChangeId, ClientKey, ClockJumps, CommandId, CommitImport, ConfigRefusal, EnrollmentTokenId, EnrollmentTokenRefusal,
    Epoch, FeatureLevel, Generation, GroupName, GroupRuleRefusal, IdempotencyKey, InvalidText, JoinTokenRefusal,
    LogIndex, MessageCounter, MigrationRefusal, Millis, NodeId, NodeName, NotAVersion, NotAnAgentId,
    NotAnEnrollmentTokenId, ObjectName, PaddedAgentId, PolicyId, QuotaRefusal, Refusal, RegisteredAddress,
    ResponseName, RoleId, RuleId, RuleText, RulesetRefusal, SecurityRefusal, Selector, Shared, ShortText, Timer,
    Timestamp, UserId, UserName, VersionNumber, VersionRefusal, WindowRefusal,
};
pub use cluster::apply::later_agents::{KnownAgent, LaterAgents};
pub use cluster::{
    AR_CONF, AddressClaim, AgentAccess, ConnectionUse, DiskUse, DrainNode, Duty, FaultCause, Fitness,
    InitializeCluster, JoinToken, JoinTokenChange, LockedOut, MaintainNodes, MaintenanceStep, ManagerRestart,
    ManagerRestartState, NewUser, Node, NodeFault, NodeHealth, NodeRestart, NodeSystem, ReleaseLease, RemovedNode,
    RenewLease, ReplaceSigningKey, ReplacementCause, ResponseTable,
};
pub use command::{
    ActiveResponse, Attempt, Canaries, CollectorBaseline, CollectorProcess, Command, CommandHead, CommandKind,
    Configuration, ControlRollout, Daemon, DaemonCheck, DaemonReport, Daemons, Deliveries, Delivery, DeliveryQueue,
    DeliveryQueueItem, DirectDelivery, DirectResult, Evidence, FailureThreshold, IssueCommand, Issued, IssuedUnderKey,
    MarkSent, MessageFormat, Offline, PackageFile, PackageKind, Payload, PlannedCanaries, Probe, ProcessAge,
    ProcessNumbers, ProcessState, REQUEST_INTERVAL, Reason, Receipt, Receipts, ReceivedMessages, Release,
    ResponseProgram, RollOut, Rollout, RolloutAction, RolloutPlan, RolloutState, Send, SendState, Stage, StagedTest,
    StateReply, StopCause, TaskOffer, TriggeredMessage, TriggeredResponse, Upgrade, WRITE_WITHIN,
};
pub use config::{ApplyConfig, ConfigFingerprint, ConfigPart, ConfigStep, ConfigSteps, RefusedStep};
pub use control::{ChargeRecord, Control};
pub use enrollment::{
    ApproveEnrollment, EnrollAgent, EnrollAgents, EnrollHttpsAgent, Enrolled, EnrollmentAccess, EnrollmentCredential,
    EnrollmentOutcome, EnrollmentPassword, EnrollmentToken, EnrollmentTokenChange, EnrollmentTokenSecret, Force,
    NewEnrollmentToken, RecordEnrollmentAccess, RemoveAgents, RenameAgent, TokenAuthor, TokenDetails, TokenSelection,
};
pub use fleet_history::{Bucket, EventReport, FleetHistory, HistoryRange, HistoryRecord, LastRenewal, Mark, MarkKind};
pub use group::{
    AssignGroup, Bundle, BundleChecksum, EMPTY_AGENT_CONF, FILES_OVERDUE_AFTER, FileContent, FilePath, GROUPS_LIMIT,
    Group, GroupFile, GroupFiles, InvalidPath, LOST_AGENT_CONF, LeaveGroups, PerGroup, PreviousContent, PreviousGroups,
    PutGroupFile, RefusedGroup, RemoveGroupFile, RemoveGroups, UnassignGroup, matches_pattern, secrets,
};
pub use group_rule::{AgentFact, FactComparison, GroupRule, GroupRules, RuleCondition, SetGroupRule, comparison};
pub use group_version::{
    AwaitedMembers, ChangeGroupFiles, ConfigurationPart, FileDiff, FileEdit, GroupVersion, NewFiles, NewVersion,
    RequireStaging, StagingPlan, StagingRequest, VersionRecord, VersionRollout, VersionState,
};
pub use import::{
    ImportAgents, ImportPart, ImportVerdict, Imported, ImportedAgent, NewAgents, Past, STAGED_AGENTS_LIMIT,
    StageImport, StagedPart,
};
pub use log::{Applied, Authored, CachedOutcome, Change, Dispatch, EndCause, Entry, Event, IdempotentChange, Outcome};
pub use maintenance_window::{
    Calendar, Cohort, GroupSchedule, InvalidWindow, MaintenanceWindows, OpenSpan, Schedule, WeeklyWindow, WindowChange,
    WindowMode, ZoneOffsets, ZoneTransition,
};
pub use notification::{
    AgentListener, AgentPorts, BackupFailure, BackupStatus, CertificateFact, ConditionKey, HostFacts, InterfaceFault,
    KindName, LocalEdit, LowDiskSpace, NewNotification, NodeFacts, Notification, NotificationKind,
    NotificationReceiver, NotificationRecord, NotificationText, Notifications, NotifyChange, OpenEnrollment,
    ReceiverFact, ReceiverFailure, RecordNotification, RecordRecipients, RefusedCertificate, ReportBackups,
    ReportConditions, ReportedCondition, SettingsDigest, WorkingAnalysis, WrongClock,
};
pub use retention::{Expiry, Retention, RetentionChange, RetentionPolicy, RetentionRecord, RetentionState};
pub use ruleset::{
    HostState, InvalidRulesetPath, ProposeRuleset, Ruleset, RulesetChange, RulesetEdit, RulesetFile, RulesetFiles,
    RulesetHost, RulesetPath, RulesetRecord, RulesetResult, RulesetTrial, TrialReport, Verdict, list_entry,
};
pub use security::{
    ApiKey, ApiKeyChange, ApiKeyHash, ApiKeyId, ApiKeyLabel, Author, Configure, EndLogin, EndedLogin, FileKind,
    ImportSecurity, ImportedPolicy, ImportedRole, ImportedRule, ImportedUser, KeyGrant, KeyGrants, LoginId, Mode,
    NewApiKey, NotAnApiKeyId, ObjectId, PerObject, Permissions, Policy, PolicyBody, Reconfigure, RefusedObject, Rehash,
    Resource, Role, Rule, RuleSource, Scope, Security, SecurityChange, SecurityObject, SigningKey, User, UserAccess,
};
pub use session::{
    Activity, AgentTimes, CloseCause, CloseSession, CloseSessions, LivenessUpdate, OVERDUE_AFTER, OpenSession,
    OpenSessions, Poll, PollKind, RecordLiveness, RecordPolls, RefusedStartup, SessionOutcome, UncommittedSessions,
};
pub use snapshot::{
    DeliveryQueueRecord, DeliveryRecord, FreeIdsRecord, GroupFileRecord, Head, Record, RecordDecoder, Restore,
    RestoreError, TimedPart,
};
pub use state_diff::{ObjectChange, StateDiff};
