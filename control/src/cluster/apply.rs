//! Initialization of the cluster, its feature level and its signing key.

mod agent_distribution;
mod ar_conf;
mod join_token;
pub(crate) mod later_agents;
mod new_cluster;
mod node_lease;
mod node_maintenance;

use crate::base::{FeatureLevel, LogIndex, Refusal, Shared, UserId};
use crate::cluster::{InitializeCluster, ReplaceSigningKey, ReplacementCause};
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;
use crate::security::{User, UserAccess};

impl Control {
    pub(crate) fn initialize_cluster(&mut self, initialize: &InitializeCluster, context: &ApplyContext) -> Outcome {
        if self.signing_key.is_some() {
            return Outcome::Refused(Refusal::AlreadyInitialized);
        }
        let mut users = self.security.users.clone();
        for (id, new) in (1..).map(UserId::new).zip(&initialize.users) {
            let user = User {
                id,
                name: new.name.clone(),
                password_hash: new.password_hash.clone(),
                revoked_at: None,
                revision: context.index,
                access: UserAccess::default(),
                password_imported_at: None,
                sso_subject: None,
            };
            if users.insert(new.name.clone(), user).is_some() {
                return Outcome::Refused(Refusal::UserExists);
            }
        }
        self.security.users = users;
        self.signing_key = Some(Shared::new(initialize.signing_key.clone()));
        Outcome::Done
    }

    /// Replaces the signing key and revokes all tokens.
    ///
    /// Tokens of the former key are invalid, whatever their time of issue, because a holder of that key can sign any
    /// time of issue. All users have to log in again.
    pub(crate) fn replace_signing_key(&mut self, replace: &ReplaceSigningKey, context: &ApplyContext) -> Outcome {
        let is_due = match replace.cause {
            ReplacementCause::Exposed => self.key_exposed_at.is_some(),
            ReplacementCause::Revocation | ReplacementCause::Request => self.signing_key.is_some(),
        };
        if is_due {
            self.signing_key = Some(Shared::new(replace.signing_key.clone()));
            (self.key_set_at, self.key_exposed_at) = (Some(context.index), None);
            self.security.end_all_tokens(context.now);
            if replace.cause == ReplacementCause::Revocation {
                self.revoke_all_api_keys(context);
            }
        }
        Outcome::Done
    }

    /// Records that the signing key may be known outside the cluster. The leader then replaces it. This needs an entry
    /// of its own, because the new key is random.
    pub(crate) fn expose_signing_key(&mut self, index: LogIndex) {
        if self.signing_key.is_some() {
            self.key_exposed_at = Some(index);
        }
    }

    pub(crate) fn raise_level(&mut self, level: FeatureLevel, context: &ApplyContext) -> Outcome {
        // Earlier versions wrote the signing key into every backup. A new cluster skips the levels of those versions
        // and keeps its key.
        let had_earlier_version = self.level >= FeatureLevel::RAISES && self.level < FeatureLevel::SECURITY_HARDENING;
        if had_earlier_version && level >= FeatureLevel::SECURITY_HARDENING {
            self.expose_signing_key(context.index);
        }
        self.security.raise_level(self.level, level, context);
        let begins_withholding = self.level < FeatureLevel::V0_4 && level >= FeatureLevel::V0_4;
        if level >= FeatureLevel::V0_8 {
            self.keep_enrollment_access();
        }
        self.level = self.level.max(level);
        let groups: Vec<_> = self.groups.keys().cloned().collect();
        if begins_withholding {
            groups.iter().for_each(|group| self.review_requirement(group, context));
        }
        groups.iter().for_each(|group| self.note_secrets(group, context));
        self.add_agent_confs(groups, context);
        Outcome::Done
    }
}

#[cfg(test)]
mod tests {
    use crate::base::{Action, FeatureLevel, Refusal, Timestamp, UserName};
    use crate::cluster::{InitializeCluster, NewUser, ReplaceSigningKey, ReplacementCause};
    use crate::log::{Change, Outcome};
    use crate::security::{Author, SecurityChange, SigningKey};
    use crate::testing::Script;

    fn initialize(names: &[&str]) -> Change {
        let user = |name: &&str| NewUser {
            name: name.parse().expect("a valid user name"),
            password_hash: "$argon2id$".parse().expect("a short text"),
        };
        Change::InitializeCluster(InitializeCluster {
            users: names.iter().map(user).collect(),
            signing_key: SigningKey { pkcs8: vec![1] },
        })
    }

    #[test]
    fn cluster_is_initialized_once() {
        let mut script = Script::new();
        assert_eq!(script.apply(initialize(&["wazuh", "wazuh-wui"])), Outcome::Done);
        assert_eq!(script.apply(initialize(&["mallory"])), Outcome::Refused(Refusal::AlreadyInitialized));
        let users: Vec<_> = script.control.users().map(|user| (user.name.to_string(), user.id.get())).collect();
        assert_eq!(users, [("wazuh".to_owned(), 1), ("wazuh-wui".to_owned(), 2)]);
    }

    #[test]
    fn initialization_with_a_duplicate_user_changes_nothing() {
        let mut script = Script::new();
        assert_eq!(script.apply(initialize(&["wazuh", "wazuh"])), Outcome::Refused(Refusal::UserExists));
        assert_eq!(script.control.users().count(), 0);
        assert!(script.control.signing_key().is_none());
    }

    fn replace(key: u8, cause: ReplacementCause) -> Change {
        Change::ReplaceSigningKey(ReplaceSigningKey { signing_key: SigningKey { pkcs8: vec![key] }, cause })
    }

    #[test]
    fn token_of_a_previous_signing_key_is_refused() {
        let mut script = Script::initialized();
        let create = |name: &str| Change::CreateGroup(name.parse().expect("a group name"));
        // A holder of the key can sign any time of issue.
        let forged = Author { token_issued_at: Timestamp::from_secs(u64::MAX / 1000), ..script.author("wazuh") };
        assert_eq!(script.apply(create("one").with_author(forged.clone())), Outcome::Done, "the key is in use");
        assert_eq!(script.apply(replace(2, ReplacementCause::Request)), Outcome::Done);
        assert_eq!(script.control.signing_key(), Some(&SigningKey { pkcs8: vec![2] }));
        let invalid = Outcome::Refused(Refusal::InvalidToken);
        assert_eq!(script.apply(create("two").with_author(forged.clone())), invalid);
        assert_eq!(script.apply_by("wazuh", create("two")), Outcome::Done, "a new login gets a valid token");
        script.apply(replace(3, ReplacementCause::Revocation));
        let of_the_second_key = Author { key_set_at: forged.key_set_at, ..script.author("wazuh") };
        for revoked in [forged, of_the_second_key] {
            assert_eq!(script.apply(create("three").with_author(revoked)), invalid);
        }
    }

    #[test]
    fn replacing_the_signing_key_requires_the_revoke_permission() {
        let mut script = Script::initialized();
        script.user("ops");
        let denied = Outcome::Refused(Refusal::Denied(Action::SecurityRevoke));
        for cause in [ReplacementCause::Revocation, ReplacementCause::Request] {
            assert_eq!(script.apply_by("ops", replace(2, cause)), denied);
            assert_eq!(script.control.signing_key(), Some(&SigningKey { pkcs8: vec![1] }));
        }
        let not_for_users = Outcome::Refused(Refusal::NotForUsers);
        assert_eq!(script.apply_by("wazuh", replace(2, ReplacementCause::Exposed)), not_for_users);
        assert_eq!(script.apply_by("wazuh", replace(2, ReplacementCause::Revocation)), Outcome::Done);
        assert_eq!(script.apply_by("wazuh", replace(3, ReplacementCause::Request)), Outcome::Done);
        let words: Vec<_> = script.control.audit_log().iter().take(2).map(|record| record.change.to_string()).collect();
        assert_eq!(words, ["replace_signing_key", "revoke_all"]);
    }

    #[test]
    fn exposed_signing_key_is_replaced_only_once() {
        let mut script = Script::at_level(FeatureLevel::FIRST).with_first_user();
        // An earlier version ran in this cluster, so its backups contain the key.
        script.upgrade(FeatureLevel::RAISES);
        assert_eq!(script.control.signing_key_exposed_at(), None);
        script.upgrade(FeatureLevel::SECURITY_HARDENING);
        assert!(script.control.signing_key_exposed_at().is_some());
        script.apply(replace(2, ReplacementCause::Exposed));
        script.apply(replace(3, ReplacementCause::Exposed));
        assert_eq!(script.control.signing_key(), Some(&SigningKey { pkcs8: vec![2] }));
        assert_eq!(script.control.signing_key_exposed_at(), None);
        script.upgrade(FeatureLevel::SECURITY_HARDENING);
        assert_eq!(script.control.signing_key_exposed_at(), None, "the level was reached before");
    }

    #[test]
    fn uninitialized_cluster_cannot_replace_its_signing_key() {
        let mut script = Script::new();
        for cause in [ReplacementCause::Exposed, ReplacementCause::Request] {
            assert_eq!(script.apply(replace(2, cause)), Outcome::Done);
        }
        assert!(script.control.signing_key().is_none());
        assert_eq!(script.apply(initialize(&["wazuh"])), Outcome::Done);
    }

    #[test]
    fn revocation_uses_the_timestamp_of_its_entry() {
        let mut script = Script::new();
        script.apply(initialize(&["wazuh"]));
        script.pass(5_000);
        let wazuh = "wazuh".parse().expect("a valid user name");
        assert_eq!(script.apply(Change::RevokeTokens(wazuh)), Outcome::Done);
        let revoked = script.control.users().next().and_then(|user| user.revoked_at);
        assert_eq!(revoked, Some(script.control.clock()));
    }

    #[test]
    fn second_revocation_in_one_second_revokes_newer_tokens() {
        let mut script = Script::new();
        script.apply(initialize(&["wazuh"]));
        let wazuh: UserName = "wazuh".parse().expect("a valid user name");
        let fresh = |script: &Script| {
            let security = script.control.security();
            let user = security.user(&wazuh).expect("one of the first users");
            let token_issued_at = Timestamp::from_secs(security.first_second(user, None, script.control.clock()));
            Author { user: wazuh.clone(), token_issued_at, run_as: None, key_set_at: None, api_key: None }
        };
        let mut issued = fresh(&script);
        let revoke_all = Change::Security(SecurityChange::RevokeAll);
        for revoke in
            [Change::RevokeTokens(wazuh.clone()), revoke_all.clone(), revoke_all, Change::RevokeTokens(wazuh.clone())]
        {
            assert_eq!(script.apply(revoke), Outcome::Done);
            assert!(script.control.security().permissions_of(&issued).is_err(), "{issued:?}");
            issued = fresh(&script);
            assert!(script.control.security().permissions_of(&issued).is_ok(), "{issued:?}");
        }
    }
}
