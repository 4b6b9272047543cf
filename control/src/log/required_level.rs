//! The feature level that each change requires. `base/feature_level.rs` explains how to add a level.

use crate::audit::{AuditChange, AuditReport};
use crate::base::FeatureLevel;
use crate::command::{Evidence, RollOut, RolloutAction};
use crate::enrollment::EnrollmentTokenChange;
use crate::import::ImportPart;
use crate::log::Change;
use crate::security::{ImportSecurity, SecurityChange};
use crate::session::{CloseCause, LivenessUpdate};

impl Change {
    /// Returns the feature level that the log must have before it may contain this change.
    pub fn needs(&self) -> FeatureLevel {
        match self {
            Self::ApiKey(_) => FeatureLevel::V0_3,
            Self::Authored(authored) if authored.author.api_key.is_some() => {
                authored.change.needs().max(FeatureLevel::V0_3)
            }
            _ if self.extended_name().is_some() => FeatureLevel::LIMITS_AND_AUDIT,
            Self::Authored(authored) if authored.login.is_some() || authored.origin.is_some() => {
                authored.change.needs().max(FeatureLevel::LIMITS_AND_AUDIT)
            }
            Self::Audit(AuditChange::Report(reports)) if reports.iter().any(AuditReport::is_about_order) => {
                FeatureLevel::V0_4
            }
            Self::Audit(_) | Self::EndLogin(_) => FeatureLevel::LIMITS_AND_AUDIT,
            // Tokens of the cluster's first key do not need the level.
            Self::Authored(authored) if authored.author.key_set_at.is_some() => {
                authored.change.needs().max(FeatureLevel::SECURITY_HARDENING)
            }
            Self::Authored(authored) => authored.change.needs(),
            Self::Idempotent(idempotent) => idempotent.change.needs(),
            // A cluster has this level only after the change, so other proposals of it are refused. The leader checks
            // the members instead.
            Self::RaiseLevel(level) => *level,
            Self::Security(SecurityChange::CreateRule(.., Some(_)) | SecurityChange::ChangeRule(.., Some(_))) => {
                FeatureLevel::V0_4
            }
            Self::Security(SecurityChange::AddSsoUser(..)) => FeatureLevel::V0_3,
            Self::Security(SecurityChange::SetStrictPermissions(_)) => FeatureLevel::SECURITY_HARDENING,
            Self::RollOut(roll_out) if roll_out.plan.windows.is_some() => FeatureLevel::V0_3,
            Self::ControlRollout(control) if control.action == RolloutAction::OverrideWindows => FeatureLevel::V0_3,
            Self::IssueCommand(issue) | Self::RollOut(RollOut { issue, .. }) if issue.triggered.is_some() => {
                FeatureLevel::WAZUH_COMPATIBILITY
            }
            // After this upgrade, agents send requests without a connection, which needs this level.
            Self::IssueCommand(issue) | Self::RollOut(RollOut { issue, .. })
                if issue.upgrade.as_ref().is_some_and(|upgrade| upgrade.installs_wazuh_5()) =>
            {
                FeatureLevel::FLEET_MAINTENANCE
            }
            Self::Security(SecurityChange::Import(import)) => import.needs(),
            Self::StageImport(stage) => match &*stage.part {
                ImportPart::Security(import) => import.needs(),
                ImportPart::Agents(_) | ImportPart::File(_) => FeatureLevel::FIRST,
                ImportPart::Ruleset(_) => FeatureLevel::MANAGER_HOSTS,
                ImportPart::NewAgents(_) => FeatureLevel::V0_3,
            },
            Self::RemoveAgents(remove) if remove.idle.is_some() => FeatureLevel::V0_3,
            Self::SetGroupRule(set) if set.is_extended() => FeatureLevel::V0_4,
            Self::ApplyConfig(apply) if apply.has_extended_rule() => FeatureLevel::V0_4,
            Self::SetGroupRule(_) | Self::MaintenanceWindows(_) => FeatureLevel::V0_3,
            Self::ChangeGroupFiles(_) | Self::RequireStaging(_) | Self::ApplyConfig(_) => FeatureLevel::V0_3,
            Self::PurgeGroupHistory(_) => FeatureLevel::V0_4,
            Self::Ruleset(_) => FeatureLevel::MANAGER_HOSTS,
            Self::ReplaceSigningKey(_) | Self::BarNode(_) => FeatureLevel::SECURITY_HARDENING,
            Self::MaintainNodes(maintain) if maintain.concerns_managers() => FeatureLevel::V0_4,
            Self::MaintainNodes(_) => FeatureLevel::FLEET_MAINTENANCE,
            Self::Notify(change) => change.needs(),
            Self::RenewLease(renew) if renew.events.is_some() => FeatureLevel::V0_3,
            Self::RenewLease(renew) if renew.responses.is_some() => FeatureLevel::WAZUH_COMPATIBILITY,
            Self::CloseSessions(close) if close.closes.iter().any(|one| one.keepalive_at.is_some()) => {
                FeatureLevel::V0_3
            }
            Self::RecordLiveness(record) if record.updates.iter().any(|update| update.withholds.is_some()) => {
                FeatureLevel::V0_3
            }
            Self::RecordLiveness(record)
                if record.updates.iter().any(has_refused_files)
                    || record.refused.iter().flatten().any(|refused| refused.conflict_address.is_some()) =>
            {
                FeatureLevel::WAZUH_COMPATIBILITY
            }
            Self::MarkSent(mark) if mark.sends.iter().any(|send| send.heard.is_some()) => {
                FeatureLevel::WAZUH_COMPATIBILITY
            }
            Self::Receipts(all) if all.receipts.iter().any(|one| matches!(one.evidence, Evidence::Daemons(_))) => {
                FeatureLevel::V0_4
            }
            Self::Receipts(receipts) if receipts.receipts.iter().any(|one| one.evidence == Evidence::Downloaded) => {
                FeatureLevel::V0_3
            }
            Self::Receipts(receipts) if receipts.receipts.iter().any(|receipt| has_numbers(&receipt.evidence)) => {
                FeatureLevel::WAZUH_COMPATIBILITY
            }
            Self::CloseSessions(close) if close.closes.iter().any(|one| one.cause == CloseCause::ConnectionLost) => {
                FeatureLevel::FLEET_MAINTENANCE
            }
            Self::EnrollAgent(enroll) if enroll.keeps_registration.is_some() => FeatureLevel::FLEET_MAINTENANCE,
            Self::EnrollAgents(enroll) if enroll.enrollments.iter().any(|one| one.keeps_registration.is_some()) => {
                FeatureLevel::FLEET_MAINTENANCE
            }
            Self::EnrollmentToken(EnrollmentTokenChange::CreateWithDetails(..) | EnrollmentTokenChange::Remove(_)) => {
                FeatureLevel::V0_3
            }
            Self::RenameAgent(_) | Self::ApproveEnrollment(_) | Self::Retention(_) => FeatureLevel::FLEET_MAINTENANCE,
            Self::UndoGroupChange(_) | Self::RecordPolls(_) | Self::EnrollHttpsAgent(_) | Self::EnrollmentToken(_) => {
                FeatureLevel::FLEET_MAINTENANCE
            }
            Self::Tick
            | Self::InitializeCluster(_)
            | Self::RenewLease(_)
            | Self::ReleaseLease(_)
            | Self::EnrollAgent(_)
            | Self::EnrollAgents(_)
            | Self::ImportAgents(_)
            | Self::CommitImport(_)
            | Self::DiscardImport(_)
            | Self::RemoveAgents(_)
            | Self::OpenSessions(_)
            | Self::CloseSessions(_)
            | Self::RecordLiveness(_)
            | Self::CreateGroup(_)
            | Self::RemoveGroups(_)
            | Self::AssignGroup(_)
            | Self::UnassignGroup(_)
            | Self::LeaveGroups(_)
            | Self::PutGroupFile(_)
            | Self::RemoveGroupFile(_)
            | Self::IssueCommand(_)
            | Self::RollOut(_)
            | Self::ControlRollout(_)
            | Self::MarkSent(_)
            | Self::Receipts(_)
            | Self::RevokeTokens(_)
            | Self::Security(_)
            | Self::DrainNode(_) => FeatureLevel::FIRST,
        }
    }
}

fn has_refused_files(liveness: &LivenessUpdate) -> bool {
    liveness.info.as_ref().is_some_and(|info| info.refused_files.is_some())
}

fn has_numbers(evidence: &Evidence) -> bool {
    matches!(evidence, Evidence::State(state) if state.numbers.is_some())
}

impl ImportSecurity {
    /// Returns the level at which every node can check the password hashes of the import.
    fn needs(&self) -> FeatureLevel {
        let has_scrypt = self.users.iter().any(|user| user.password_hash.as_str().starts_with("scrypt:"));
        if has_scrypt { FeatureLevel::WAZUH_COMPATIBILITY } else { FeatureLevel::FIRST }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{IdempotencyKey, Shared};
    use crate::import::StageImport;
    use crate::log::Outcome;
    use crate::security::ImportedUser;
    use crate::snapshot::{Record, Restore};
    use crate::testing::Script;

    #[test]
    fn feature_level_only_rises_and_survives_a_snapshot() {
        let mut script = Script::new();
        assert_eq!(script.control.feature_level(), FeatureLevel::FIRST);
        for level in [FeatureLevel::RAISES, FeatureLevel::FIRST] {
            assert_eq!(script.apply(Change::RaiseLevel(level)), Outcome::Done);
            assert_eq!(script.control.feature_level(), FeatureLevel::RAISES);
        }
        let mut restore = Restore::new();
        script.control.records().for_each(|record| restore.push(record).expect("in order"));
        assert_eq!(restore.finish().expect("complete").feature_level(), FeatureLevel::RAISES);
        let first = Script::new().control;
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
        assert!(refused.contains("feature level 9 is required, but this program supports only 8"), "{refused}");
    }
}
