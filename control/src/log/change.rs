//! Changes that a node can propose to the log.
//!
//! Changes are stored in CBOR with numbered fields and variants. Never reuse a number. A new field is an `Option` or
//! has a default. A node that reads an unknown variant stops. Therefore write a new variant or field only after all
//! members support it: see `base/feature_level.rs`.

use minicbor::{Decode, Encode};

use crate::audit::AuditChange;
use crate::base::{
    CommitImport, FeatureLevel, GroupName, IdempotencyKey, Leveled, LogIndex, NodeId, UserName, encoded_len, levels,
};
use crate::cluster::{
    DrainNode, InitializeCluster, JoinTokenChange, MaintainNodes, ReleaseLease, RenewLease, ReplaceSigningKey,
};
use crate::command::{ControlRollout, IssueCommand, MarkSent, Receipts, RollOut};
use crate::config::ApplyConfig;
use crate::enrollment::{
    ApproveEnrollment, EnrollAgent, EnrollAgents, EnrollHttpsAgent, EnrollmentTokenChange, RecordEnrollmentAccess,
    RemoveAgents, RenameAgent,
};
use crate::group::{AssignGroup, LeaveGroups, PutGroupFile, RemoveGroupFile, RemoveGroups, UnassignGroup};
use crate::group_rule::SetGroupRule;
use crate::group_version::{ChangeGroupFiles, RequireStaging};
use crate::import::{ImportAgents, StageImport};
use crate::log::{Authored, IdempotentChange};
use crate::maintenance_window::WindowChange;
use crate::notification::NotifyChange;
use crate::retention::RetentionChange;
use crate::ruleset::RulesetChange;
use crate::security::{ApiKeyChange, EndLogin, SecurityChange};
use crate::session::{CloseSessions, OpenSessions, RecordLiveness, RecordPolls};

/// A proposal to the log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Change {
    /// Advances the cluster clock past the time at which a timer is due.
    #[n(0)]
    Tick,
    /// Creates the first users and the signing key of a new cluster.
    #[n(1)]
    InitializeCluster(#[n(0)] InitializeCluster),
    /// Registers a generation of a node, or renews the lease of its sessions.
    #[n(2)]
    RenewLease(#[n(0)] RenewLease),
    /// Returns the lease of a node that shuts down.
    #[n(3)]
    ReleaseLease(#[n(0)] ReleaseLease),
    /// Registers an agent.
    #[n(4)]
    EnrollAgent(#[n(0)] EnrollAgent),
    /// Removes agents.
    #[n(5)]
    RemoveAgents(#[n(0)] RemoveAgents),
    /// Opens sessions of agents that connected to one node at the same time.
    #[n(6)]
    OpenSessions(#[n(0)] OpenSessions),
    /// Closes sessions of one node.
    #[n(7)]
    CloseSessions(#[n(0)] CloseSessions),
    /// Records the liveness of the agents on one node.
    #[n(8)]
    RecordLiveness(#[n(0)] RecordLiveness),
    /// Creates a group.
    #[n(9)]
    CreateGroup(#[n(0)] GroupName),
    /// Removes groups.
    #[n(10)]
    RemoveGroups(#[n(0)] RemoveGroups),
    /// Adds agents to a group.
    #[n(11)]
    AssignGroup(#[n(0)] AssignGroup),
    /// Removes agents from a group.
    #[n(12)]
    UnassignGroup(#[n(0)] UnassignGroup),
    /// Removes one agent from several groups.
    #[n(13)]
    LeaveGroups(#[n(0)] LeaveGroups),
    /// Issues a command to agents.
    #[n(14)]
    IssueCommand(#[n(0)] IssueCommand),
    /// Requests send permits for deliveries.
    #[n(15)]
    MarkSent(#[n(0)] MarkSent),
    /// Records evidence from agents and their owners.
    #[n(16)]
    Receipts(#[n(0)] Receipts),
    /// Revokes all tokens of a user that were issued before.
    #[n(17)]
    RevokeTokens(#[n(0)] UserName),
    /// Applies a change that a user of the API requested, if the user has the permission.
    #[n(18)]
    Authored(#[n(0)] Authored),
    /// Registers agents that requested their enrollment from one node at the same time.
    #[n(19)]
    EnrollAgents(#[n(0)] EnrollAgents),
    /// Imports agents of another manager, with their ids and keys.
    #[n(20)]
    ImportAgents(#[n(0)] ImportAgents),
    /// Adds a file to a group, or replaces it.
    #[n(21)]
    PutGroupFile(#[n(0)] PutGroupFile),
    /// Removes a file from a group.
    #[n(22)]
    RemoveGroupFile(#[n(0)] RemoveGroupFile),
    /// Changes users, roles, policies or rules.
    #[n(23)]
    Security(#[n(0)] SecurityChange),
    /// Issues a command to agents in steps.
    #[n(24)]
    RollOut(#[n(0)] RollOut),
    /// Pauses, resumes or cancels a command.
    #[n(25)]
    ControlRollout(#[n(0)] ControlRollout),
    /// Applies a change once for an idempotency key.
    #[n(26)]
    Idempotent(#[n(0)] IdempotentChange),
    /// Starts or stops draining a node. A node that drains accepts no agents.
    #[n(27)]
    DrainNode(#[n(0)] DrainNode),
    /// Stores a part of an import until the import is complete.
    #[n(28)]
    StageImport(#[n(0)] StageImport),
    /// Applies a complete import, or nothing of it.
    #[n(29)]
    CommitImport(#[n(0)] CommitImport),
    /// Removes the parts of an incomplete import.
    #[n(30)]
    DiscardImport(#[n(0)] IdempotencyKey),
    /// Raises the feature level to one that every member supports.
    #[n(31)]
    RaiseLevel(#[n(0)] FeatureLevel),
    /// Replaces the key that signs tokens, and revokes all tokens.
    #[n(32)]
    ReplaceSigningKey(#[n(0)] ReplaceSigningKey),
    /// Bars a node id that was never a member.
    #[n(33)]
    BarNode(#[n(0)] NodeId),
    /// Renames an agent.
    #[n(34)]
    RenameAgent(#[n(0)] RenameAgent),
    /// Permits agents to enroll again and to continue their registrations.
    #[n(35)]
    ApproveEnrollment(#[n(0)] ApproveEnrollment),
    /// Changes a policy that removes agents.
    #[n(36)]
    Retention(#[n(0)] RetentionChange),
    /// Restarts nodes one after the other, or distributes agents evenly over the nodes.
    #[n(37)]
    MaintainNodes(#[n(0)] MaintainNodes),
    /// Stores notifications, and what the leader needs to send each of them.
    #[n(38)]
    Notify(#[n(0)] NotifyChange),
    /// Restores the former version of the group files, or of the groups of agents, that a log entry changed.
    #[n(39)]
    UndoGroupChange(#[n(0)] LogIndex),
    /// Records requests of agents without a connection.
    #[n(40)]
    RecordPolls(#[n(0)] RecordPolls),
    /// Registers an agent of Wazuh 5.x, or replaces its key.
    #[n(41)]
    EnrollHttpsAgent(#[n(0)] EnrollHttpsAgent),
    /// Creates or revokes a token with which agents of Wazuh 5.x enroll.
    #[n(42)]
    EnrollmentToken(#[n(0)] EnrollmentTokenChange),
    /// Changes rules, decoders and lists, or records what a host made of them.
    #[n(43)]
    Ruleset(#[n(0)] RulesetChange),
    /// Adds audit records of requests that are not changes, or sets how long records stay.
    #[n(48)]
    Audit(#[n(0)] AuditChange),
    /// Ends one login of a user, with all its tokens.
    #[n(50)]
    EndLogin(#[n(0)] EndLogin),
    /// Changes several files of a group or restores a version, directly or in a rollout.
    #[n(51)]
    ChangeGroupFiles(#[n(0)] ChangeGroupFiles),
    /// Sets whether all changes of the files of a group are rollouts.
    #[n(52)]
    RequireStaging(#[n(0)] RequireStaging),
    /// Removes all former contents of the files of a group.
    #[n(120)]
    PurgeGroupHistory(#[n(0)] GroupName),
    /// Sets or removes the rule that selects members of a group.
    #[n(56)]
    SetGroupRule(#[n(0)] SetGroupRule),
    /// Changes the times at which rollouts may reach the members of a group.
    #[n(58)]
    MaintenanceWindows(#[n(0)] WindowChange),
    /// Applies a plan of the configuration: all of it, or nothing.
    #[n(60)]
    ApplyConfig(#[n(0)] ApplyConfig),
    /// Creates or revokes an API key, or records its use.
    #[n(61)]
    ApiKey(#[n(0)] ApiKeyChange),
    /// Creates or redeems a token with which a host joins the cluster.
    #[n(62)]
    JoinToken(#[n(0)] JoinTokenChange),
    /// Records whether machines need a password to enroll.
    #[n(70)]
    RecordEnrollmentAccess(#[n(0)] RecordEnrollmentAccess),
}
levels! { enum Change {
    FIRST: Tick, InitializeCluster(a), RenewLease(a), ReleaseLease(a), EnrollAgent(a), RemoveAgents(a),
        OpenSessions(a), CloseSessions(a), RecordLiveness(a), CreateGroup(a), RemoveGroups(a), AssignGroup(a),
        UnassignGroup(a), LeaveGroups(a), IssueCommand(a), MarkSent(a), Receipts(a), RevokeTokens(a), Authored(a),
        EnrollAgents(a), ImportAgents(a), PutGroupFile(a), RemoveGroupFile(a), Security(a), RollOut(a),
        ControlRollout(a), Idempotent(a), DrainNode(a), StageImport(a), CommitImport(a), DiscardImport(a),
        RaiseLevel(a);
    SECURITY_HARDENING: ReplaceSigningKey(a), BarNode(a);
    FLEET_MAINTENANCE: RenameAgent(a), ApproveEnrollment(a), Retention(a), MaintainNodes(a), Notify(a),
        UndoGroupChange(a), RecordPolls(a), EnrollHttpsAgent(a), EnrollmentToken(a);
    MANAGER_HOSTS: Ruleset(a);
    LIMITS_AND_AUDIT: Audit(a), EndLogin(a);
    V0_3: ChangeGroupFiles(a), RequireStaging(a), SetGroupRule(a), MaintenanceWindows(a), ApplyConfig(a), ApiKey(a);
    V0_4: PurgeGroupHistory(a), JoinToken(a);
    V0_8: RecordEnrollmentAccess(a)
} }

/// The pattern of the changes that users cannot request, and for which the audit log has no words.
macro_rules! only_from_nodes {
    () => {
        Change::Tick
            | Change::InitializeCluster(_)
            | Change::RenewLease(_)
            | Change::ReleaseLease(_)
            | Change::OpenSessions(_)
            | Change::CloseSessions(_)
            | Change::RecordLiveness(_)
            | Change::MarkSent(_)
            | Change::Receipts(_)
            | Change::RaiseLevel(_)
            | Change::BarNode(_)
            | Change::RecordEnrollmentAccess(_)
            | Change::JoinToken(JoinTokenChange::Redeem { .. })
            | Change::Notify(_)
            | Change::Audit(AuditChange::Report(_))
            | Change::RecordPolls(_)
            | Change::Ruleset(RulesetChange::Judge(_) | RulesetChange::Report(_))
            | Change::EnrollHttpsAgent(_)
    };
}
pub(crate) use only_from_nodes;

impl Change {
    /// Returns the feature level that the log must have before it may contain this change.
    pub fn needs(&self) -> FeatureLevel {
        self.level(FeatureLevel::FIRST)
    }

    /// Returns the bytes for the log.
    pub fn to_bytes(&self) -> Vec<u8> {
        minicbor::to_vec(self).expect("encoding into memory cannot fail")
    }

    /// Returns the length of [`Change::to_bytes`], without an allocation.
    pub fn encoded_len(&self) -> usize {
        encoded_len(self)
    }

    /// Decodes the bytes of [`Change::to_bytes`], of this or an earlier version.
    ///
    /// # Errors
    /// If the bytes are damaged, or contain a change that this version does not know.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, minicbor::decode::Error> {
        minicbor::decode(bytes)
    }

    /// Returns a constant name for logs and metrics.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Tick => "tick",
            Self::InitializeCluster(_) => "found_cluster",
            Self::RenewLease(_) => "renew_lease",
            Self::ReleaseLease(_) => "release_lease",
            Self::EnrollAgent(_) => "enroll_agent",
            Self::RemoveAgents(_) => "remove_agents",
            Self::OpenSessions(_) => "open_sessions",
            Self::CloseSessions(_) => "close_sessions",
            Self::RecordLiveness(_) => "seen",
            Self::CreateGroup(_) => "create_group",
            Self::RemoveGroups(_) => "remove_groups",
            Self::AssignGroup(_) => "assign_group",
            Self::UnassignGroup(_) => "unassign_group",
            Self::LeaveGroups(_) => "leave_groups",
            Self::IssueCommand(_) => "issue_command",
            Self::MarkSent(_) => "mark_sent",
            Self::Receipts(_) => "receipts",
            Self::RevokeTokens(_) => "revoke_tokens",
            Self::EndLogin(_) => "end_login",
            Self::Authored(_) => "authored",
            Self::EnrollAgents(_) => "enroll_agents",
            Self::ImportAgents(_) => "import_agents",
            Self::PutGroupFile(_) => "put_group_file",
            Self::RemoveGroupFile(_) => "remove_group_file",
            Self::ChangeGroupFiles(_) => "change_group_files",
            Self::RequireStaging(_) => "require_staging",
            Self::PurgeGroupHistory(_) => "purge_group_history",
            Self::Security(_) => "security",
            Self::RollOut(_) => "roll_out",
            Self::ControlRollout(_) => "steer_command",
            Self::Idempotent(_) => "keyed",
            Self::DrainNode(_) => "drain_node",
            Self::StageImport(_) => "stage_import",
            Self::CommitImport(_) => "commit_import",
            Self::DiscardImport(_) => "discard_import",
            Self::RaiseLevel(_) => "raise_level",
            Self::ReplaceSigningKey(_) => "replace_signing_key",
            Self::BarNode(_) => "bar_node",
            Self::JoinToken(JoinTokenChange::Create { .. }) => "create_join_token",
            Self::JoinToken(JoinTokenChange::Redeem { .. }) => "redeem_join_token",
            Self::RenameAgent(_) => "rename_agent",
            Self::ApproveEnrollment(_) => "approve_enrollment",
            Self::Retention(_) => "retention",
            Self::MaintainNodes(_) => "maintain_nodes",
            Self::Notify(_) => "notify",
            Self::Audit(_) => "audit",
            Self::UndoGroupChange(_) => "undo_group_change",
            Self::RecordPolls(_) => "record_polls",
            Self::EnrollHttpsAgent(_) => "enroll_https_agent",
            Self::EnrollmentToken(_) => "enrollment_token",
            Self::RecordEnrollmentAccess(_) => "record_enrollment_access",
            Self::SetGroupRule(SetGroupRule { rule: Some(_), .. }) => "set_group_rule",
            Self::SetGroupRule(SetGroupRule { rule: None, .. }) => "remove_group_rule",
            Self::MaintenanceWindows(_) => "maintenance_windows",
            Self::ApplyConfig(_) => "apply_config",
            Self::ApiKey(ApiKeyChange::Create(_)) => "create_api_key",
            Self::ApiKey(ApiKeyChange::Revoke(_)) => "revoke_api_key",
            Self::ApiKey(ApiKeyChange::Used(_)) => "use_api_key",
            Self::Ruleset(RulesetChange::Propose(_)) => "change_ruleset",
            Self::Ruleset(RulesetChange::Judge(_)) => "judge_ruleset",
            Self::Ruleset(RulesetChange::Report(_)) => "report_ruleset",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Shared;
    use crate::import::ImportPart;
    use crate::log::Outcome;
    use crate::security::{ImportSecurity, ImportedUser};
    use crate::snapshot::Record;
    use crate::testing::Script;

    #[test]
    fn feature_level_only_rises_and_survives_a_snapshot() {
        let mut script = Script::at_level(FeatureLevel::FIRST);
        assert_eq!(script.control.feature_level(), FeatureLevel::FIRST);
        for level in [FeatureLevel::RAISES, FeatureLevel::FIRST] {
            assert_eq!(script.apply(Change::RaiseLevel(level)), Outcome::Done);
            assert_eq!(script.control.feature_level(), FeatureLevel::RAISES);
        }
        assert_eq!(script.control.restored().feature_level(), FeatureLevel::RAISES);
        let first = Script::at_level(FeatureLevel::FIRST).control;
        assert!(
            !first.records().any(|record| matches!(record, Record::Level(_))),
            "earlier versions can read the snapshot"
        );
    }

    #[test]
    fn users_with_scrypt_hashes_wait_until_every_node_can_check_them() {
        let import = |hash: &str| ImportSecurity {
            users: vec![ImportedUser {
                id: crate::base::UserId::new(100),
                name: "ops".parse().expect("a user name"),
                password_hash: hash.parse().expect("a short text"),
                access: crate::security::UserAccess::default(),
            }],
            roles: vec![],
            policies: vec![],
            rules: vec![],
            skip_conflicts: false,
            reserved_passwords: false,
        };
        let hashes = [
            ("pbkdf2:sha256:1000$salt$00", FeatureLevel::FIRST),
            ("scrypt:32768:8:1$salt$00", FeatureLevel::WAZUH_COMPATIBILITY),
        ];
        for (hash, level) in hashes {
            let part = Shared::new(ImportPart::Security(import(hash)));
            let stage = StageImport { import: IdempotencyKey::of("moving"), number: 0, part };
            assert_eq!(Change::Security(SecurityChange::Import(import(hash))).needs(), level);
            assert_eq!(Change::StageImport(stage).needs(), level);
        }
    }

    #[test]
    fn unsupported_feature_level_does_not_decode() {
        let newest = Change::RaiseLevel(FeatureLevel::NEWEST).to_bytes();
        assert_eq!(Change::from_bytes(&newest).expect("known"), Change::RaiseLevel(FeatureLevel::NEWEST));
        let mut beyond = newest;
        *beyond.last_mut().expect("the level is the last byte") += 1;
        let refused = Change::from_bytes(&beyond).expect_err("unknown").to_string();
        let newest = FeatureLevel::NEWEST.get();
        let expected = format!("feature level {} is required, but this program supports only {newest}", newest + 1);
        assert!(refused.contains(&expected), "{refused}");
    }
}
