//! Authorization of the author of a change.

use crate::audit::AuditChange;
use crate::base::{Action, ApiKeyRefusal, Refusal};
use crate::cluster::{JoinTokenChange, MaintainNodes, MaintenanceStep, ReplacementCause};
use crate::control::{ApplyContext, Control};
use crate::enrollment::EnrollmentTokenChange;
use crate::group_version::{ChangeGroupFiles, RequireStaging};
use crate::import::ImportPart;
use crate::log::{Authored, Change, only_from_nodes};
use crate::maintenance_window::WindowChange;
use crate::ruleset::RulesetChange;
use crate::security::{ApiKeyChange, Permissions, Resource, SecurityChange};

impl Control {
    /// Checks the author at the log index of the change. Therefore a revocation that was acknowledged earlier applies,
    /// whichever node proposed the change.
    pub(crate) fn authorize_author(&self, authored: &Authored) -> Result<Permissions, Refusal> {
        let permissions = match &authored.author.api_key {
            Some(key) => self.security.permissions_of_key_at(key.id, self.clock)?,
            None => self.permissions_of_login(authored)?,
        };
        if !is_remedy(&permissions, &authored.change) {
            permissions.check_size(self.level)?;
        }
        authorize_change(&permissions, &authored.change)?;
        Ok(permissions)
    }

    fn permissions_of_login(&self, authored: &Authored) -> Result<Permissions, Refusal> {
        if authored.author.key_set_at != self.key_set_at {
            return Err(Refusal::InvalidToken); // a former key signed the token, so its time of issue proves nothing
        }
        if authored.login.is_some_and(|login| self.has_ended(&authored.author.user, login)) {
            return Err(Refusal::InvalidToken);
        }
        self.security.permissions_of(&authored.author)
    }

    /// Checks the author of a change, and puts it into the context.
    pub(crate) fn set_author(&self, authored: &Authored, context: &mut ApplyContext) -> Result<(), Refusal> {
        context.set_permissions(self.authorize_author(authored)?);
        context.run_as = authored.author.run_as.clone();
        context.address = authored.origin.as_ref().and_then(|origin| origin.address.clone());
        Ok(())
    }
}

/// Returns whether a change must work with policies of any size: a revocation, or an administrator's repair.
fn is_remedy(permissions: &Permissions, change: &Change) -> bool {
    match change {
        Change::Idempotent(idempotent) => is_remedy(permissions, &idempotent.change),
        Change::RevokeTokens(_)
        | Change::EndLogin(_)
        | Change::ReplaceSigningKey(_)
        | Change::ApiKey(ApiKeyChange::Revoke(_))
        | Change::EnrollmentToken(EnrollmentTokenChange::Revoke(_) | EnrollmentTokenChange::Remove(_))
        | Change::Security(SecurityChange::RevokeAll) => true,
        Change::Security(_) => permissions.is_administrator(),
        _ => false,
    }
}

/// Checks the permission that a change requires as a whole. Permissions for single agents, groups or objects are
/// checked where the change is applied. Changes that only nodes propose are refused.
pub(crate) fn authorize_change(permissions: &Permissions, change: &Change) -> Result<(), Refusal> {
    let authorize = |action| permissions.authorize(action, Resource::Nothing);
    match change {
        Change::EnrollAgent(_) | Change::EnrollAgents(_) | Change::EnrollmentToken(_) => authorize(Action::AgentCreate),
        Change::ImportAgents(_) | Change::CommitImport(_) | Change::DiscardImport(_) => authorize(Action::AgentImport),
        Change::CreateGroup(_) => authorize(Action::GroupCreate),
        // A new node gets the whole state.
        Change::JoinToken(JoinTokenChange::Create { .. }) => authorize(Action::ClusterSnapshot),
        Change::Audit(AuditChange::Keep(_)) => authorize(Action::SecurityUpdateConfig),
        Change::PutGroupFile(put) => permissions.authorize(Action::GroupUpdateConfig, Resource::Group(&put.group)),
        Change::RemoveGroupFile(remove) => {
            permissions.authorize(Action::GroupUpdateConfig, Resource::Group(&remove.group))
        }
        Change::ChangeGroupFiles(ChangeGroupFiles { group, .. })
        | Change::RequireStaging(RequireStaging { group, .. }) => {
            permissions.authorize(Action::GroupUpdateConfig, Resource::Group(group))
        }
        Change::RevokeTokens(_) | Change::EndLogin(_) if permissions.api_key().is_some() => {
            Err(ApiKeyRefusal::NoLogin.into())
        }
        Change::RevokeTokens(user) if permissions.user() == Some(user) => Ok(()),
        Change::EndLogin(end) if permissions.user() == Some(&end.user) => Ok(()),
        Change::EndLogin(_) => authorize(Action::SecurityRevoke),
        Change::ReplaceSigningKey(replace) if replace.cause == ReplacementCause::Exposed => Err(Refusal::NotForUsers),
        Change::RevokeTokens(_) | Change::ReplaceSigningKey(_) => authorize(Action::SecurityRevoke),
        Change::Idempotent(idempotent) => authorize_change(permissions, &idempotent.change),
        // Only the analysis daemon of a node triggers responses.
        Change::IssueCommand(issue) if issue.triggered.is_some() => Err(Refusal::NotForUsers),
        Change::RollOut(roll_out) if roll_out.issue.triggered.is_some() => Err(Refusal::NotForUsers),
        // The leader and the nodes propose the other steps.
        Change::MaintainNodes(MaintainNodes { step, .. }) => match step {
            MaintenanceStep::OrderRestarts
            | MaintenanceStep::OrderRestartsWithManagers
            | MaintenanceStep::Rebalance => Ok(()),
            MaintenanceStep::BeginRestart
            | MaintenanceStep::CancelRestarts
            | MaintenanceStep::EndRebalance
            | MaintenanceStep::RecordManagerRestart => Err(Refusal::NotForUsers),
        },
        Change::StageImport(stage) => match &*stage.part {
            // A large change of the ruleset has parts too, and is not an import.
            ImportPart::Ruleset(edits) if !edits.is_empty() => authorize_part(permissions, &stage.part),
            part => authorize(Action::AgentImport).and_then(|()| authorize_part(permissions, part)),
        },
        Change::Ruleset(RulesetChange::Propose(propose)) if propose.staged.is_none() && propose.edits.is_empty() => {
            Err(Refusal::Incomplete)
        }
        Change::Ruleset(RulesetChange::Propose(propose)) => {
            propose.edits.iter().try_for_each(|edit| edit.authorize(permissions))
        }
        Change::RemoveAgents(_)
        | Change::RemoveGroups(_)
        | Change::AssignGroup(_)
        | Change::UnassignGroup(_)
        | Change::LeaveGroups(_)
        | Change::IssueCommand(_)
        | Change::RollOut(_)
        | Change::ControlRollout(_)
        | Change::DrainNode(_)
        | Change::RenameAgent(_)
        | Change::ApproveEnrollment(_)
        | Change::Retention(_)
        | Change::SetGroupRule(_)
        | Change::ApplyConfig(_)
        | Change::MaintenanceWindows(WindowChange::Set(_) | WindowChange::Remove(_))
        | Change::UndoGroupChange(_)
        | Change::PurgeGroupHistory(_)
        | Change::ApiKey(ApiKeyChange::Create(_) | ApiKeyChange::Revoke(_))
        | Change::Security(_) => Ok(()),
        only_from_nodes!()
        | Change::ApiKey(ApiKeyChange::Used(_))
        | Change::MaintenanceWindows(WindowChange::RefreshZone(_))
        | Change::Authored(_) => Err(Refusal::NotForUsers),
    }
}

/// Checks the permission that this part would require as a change of its own.
pub(crate) fn authorize_part(permissions: &Permissions, part: &ImportPart) -> Result<(), Refusal> {
    match part {
        ImportPart::Agents(_) | ImportPart::NewAgents(_) => {
            permissions.authorize(Action::AgentImport, Resource::Nothing)
        }
        ImportPart::File(put) => permissions.authorize(Action::GroupUpdateConfig, Resource::Group(&put.group)),
        ImportPart::Security(_) => permissions.authorize(Action::SecurityImport, Resource::Nothing),
        ImportPart::Ruleset(edits) => edits.iter().try_for_each(|edit| edit.authorize(permissions)),
    }
}

#[cfg(test)]
mod tests {
    use crate::base::{Action, ChangeId, GroupName, Millis, Refusal, RoleId};
    use crate::log::{Change, Outcome};
    use crate::security::SecurityChange;
    use crate::testing::Script;

    const REFUSED: Outcome = Outcome::Refused(Refusal::InvalidToken);

    fn create(name: &str) -> Change {
        Change::CreateGroup(name.parse().expect("a group name"))
    }

    fn revoke() -> Change {
        Change::RevokeTokens("wazuh".parse().expect("a user name"))
    }

    fn has(script: &Script, name: &str) -> bool {
        script.control.group(&name.parse::<GroupName>().expect("a group name")).is_some()
    }

    #[test]
    fn authorized_change_has_the_same_effect_as_a_plain_one() {
        let mut script = Script::initialized();
        let wazuh = script.author("wazuh");
        assert_eq!(script.apply(create("web").with_author(wazuh.clone())), Outcome::Done);
        assert!(has(&script, "web"));
        assert_eq!(script.apply(create("web").with_author(wazuh)), Outcome::Refused(Refusal::GroupExists));
    }

    #[test]
    fn revocation_refuses_later_changes_with_older_tokens() {
        let mut script = Script::initialized();
        let before = script.author("wazuh");
        script.pass(1_000);
        let same_second = script.author("wazuh");
        assert_eq!(script.apply(revoke().with_author(before.clone())), Outcome::Done);
        for revoked in [before, same_second] {
            assert_eq!(script.apply(create("web").with_author(revoked)), REFUSED);
        }
        assert!(!has(&script, "web"));
        script.pass(1_000);
        let fresh = script.author("wazuh");
        assert_eq!(script.apply(create("web").with_author(fresh)), Outcome::Done);
    }

    #[test]
    fn change_of_an_unknown_user_is_refused() {
        let mut script = Script::initialized();
        let nobody = script.author("nobody");
        assert_eq!(script.apply(create("web").with_author(nobody)), REFUSED);
        let mut unfounded = Script::new();
        let early = unfounded.author("wazuh");
        assert_eq!(unfounded.apply(create("web").with_author(early)), REFUSED);
        assert!(!has(&script, "web") && !has(&unfounded, "web"));
    }

    #[test]
    fn retry_after_a_revocation_gets_the_first_outcome() {
        let mut script = Script::initialized();
        let (id, wazuh) = (ChangeId::new([7; 16]), script.author("wazuh"));
        assert_eq!(script.apply_as(id, create("web").with_author(wazuh.clone())), Outcome::Done);
        script.apply(revoke());
        assert_eq!(script.apply_as(id, create("web").with_author(wazuh)), Outcome::Done);
    }

    #[test]
    fn change_with_an_invalid_token_can_be_retried() {
        let mut script = Script::initialized();
        let (id, wazuh) = (ChangeId::new([7; 16]), script.author("wazuh"));
        script.apply(revoke());
        assert_eq!(script.apply_as(id, create("web").with_author(wazuh.clone())), REFUSED);
        script.pass(Millis::from_secs(1).get());
        let fresh = script.author("wazuh");
        assert_eq!(script.apply_as(id, create("web").with_author(fresh.clone())), Outcome::Done);
        assert_eq!(script.apply_as(id, create("web").with_author(fresh)), Outcome::Done);
    }

    #[test]
    fn removed_permission_never_takes_effect_late() {
        let mut script = Script::initialized();
        let user = script.user_with("ops", &[("allow", &["group:create"], &["*:*:*"])]);
        script.pass(1_000);
        let author = script.author("ops");
        assert_eq!(script.apply(create("one").with_author(author.clone())), Outcome::Done);
        script.secure(SecurityChange::UnlinkRoles(user, None)).expect("it has a role");
        assert_eq!(script.apply(create("two").with_author(author)), REFUSED, "the token is revoked");
        let denied = Outcome::Refused(Refusal::Denied(Action::GroupCreate));
        assert_eq!(script.apply_by("ops", create("two")), denied, "the permission was removed");
        assert!(has(&script, "one") && !has(&script, "two"));
    }

    #[test]
    fn denied_change_can_be_retried_once_permitted() {
        let mut script = Script::initialized();
        let user = script.user("ops");
        let id = ChangeId::new([7; 16]);
        script.pass(1_000);
        let author = script.author("ops");
        let denied = Outcome::Refused(Refusal::Denied(Action::GroupCreate));
        assert_eq!(script.apply_as(id, create("web").with_author(author)), denied);
        script
            .secure(SecurityChange::LinkRoles(user, vec![RoleId::new(5)], None))
            .expect("every cluster has agents_admin");
        script.pass(1_000);
        let author = script.author("ops");
        assert_eq!(script.apply_as(id, create("web").with_author(author)), Outcome::Done);
    }

    #[test]
    fn users_cannot_propose_changes_of_nodes() {
        let mut script = Script::initialized();
        let renewal = script.renewal(1);
        assert_eq!(script.apply_by("wazuh", renewal), Outcome::Refused(Refusal::NotForUsers));
        assert_eq!(script.control.nodes().count(), 0);
    }

    #[test]
    fn user_revokes_only_its_own_tokens() {
        let mut script = Script::initialized();
        script.user("ops");
        let denied = Outcome::Refused(Refusal::Denied(Action::SecurityRevoke));
        assert_eq!(script.apply_by("ops", revoke()), denied);
        assert_eq!(script.apply_by("ops", Change::RevokeTokens("ops".parse().expect("a user name"))), Outcome::Done);
    }
}
