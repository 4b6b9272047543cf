//! Keeps users and permissions across a restore, which would otherwise revive removed users and replaced passwords.
//!
//! None of these functions is an entry.

use crate::base::{LogIndex, Shared, Timestamp};
use crate::control::Control;
use crate::security::Security;

impl Control {
    /// Returns a state with only the users, roles, policies and role mappings of this one.
    #[must_use]
    pub fn access_only(&self) -> Self {
        let Self { index, clock, level, .. } = *self;
        Self { index, clock, level, security: self.security.without_api_keys(), ..Self::at_first_level() }
    }

    /// Returns whether both states share what [`Control::access_only`] returns. It compares no content, so it is fast at any
    /// size, and equal copies can count as different.
    pub fn shares_access_with(&self, other: &Self) -> bool {
        let (own, other) = (&self.security, &other.security);
        own.head == other.head
            && own.users.ptr_eq(&other.users)
            && own.roles.ptr_eq(&other.roles)
            && own.policies.ptr_eq(&other.policies)
            && own.rules.ptr_eq(&other.rules)
    }

    /// Returns whether this state and an earlier one come from the same new cluster, also through restores.
    pub fn has_origin_of(&self, earlier: &Self) -> bool {
        match (self.security.head.log_mark, earlier.security.head.log_mark) {
            (Some(mark), None) => mark.index > earlier.index,
            (own, other) => own == other,
        }
    }

    /// Takes the users, roles, policies and role mappings of a later state. The API keys go, as in every restore.
    pub fn take_access_of(&mut self, later: &Self) {
        let (before, mut security) = (self.clone(), later.security.without_api_keys());
        // This belongs to the feature level, which stays.
        security.head.enforces_manager_denials = self.security.head.enforces_manager_denials;
        security.cap(self.index, self.clock);
        self.security = security;
        self.revoke_orphaned_tokens(self.clock);
        self.charge_since(&before, None).expect("objects that count for no user exceed no share");
    }
}

impl Security {
    fn without_api_keys(&self) -> Self {
        let mut copy = Self::empty(self.head.clone());
        (copy.users, copy.roles) = (self.users.clone(), self.roles.clone());
        (copy.policies, copy.rules) = (self.policies.clone(), self.rules.clone());
        copy
    }

    /// The new cluster continues at this index and time. A later change must get another revision than the object has, and the
    /// later clock may have been wrong. The new signing key ends all earlier tokens anyway.
    fn cap(&mut self, index: LogIndex, now: Timestamp) {
        fn cap<K: Ord + Clone, V: Clone>(map: &mut imbl::OrdMap<K, V>, change: impl Fn(&mut V)) {
            let capped = map.iter().map(|(key, value)| {
                let mut value = value.clone();
                change(&mut value);
                (key.clone(), value)
            });
            *map = capped.collect();
        }
        let head = &mut self.head;
        now.cap([&mut head.revoked_at, &mut head.run_as_revoked_at, &mut head.removed_until].into_iter().flatten());
        cap(&mut self.users, |user| {
            user.revision = user.revision.min(index);
            now.cap(user.revoked_at.iter_mut().chain(&mut user.password_imported_at));
        });
        cap(&mut self.roles, |role| {
            role.revision = role.revision.min(index);
            now.cap(&mut role.revoked_at);
        });
        cap(&mut self.policies, |policy| Shared::make_mut(policy).revision = policy.revision.min(index));
        cap(&mut self.rules, |rule| rule.revision = rule.revision.min(index));
    }
}

#[cfg(test)]
mod tests {
    use crate::base::{FeatureLevel, UserName};
    use crate::control::Control;
    use crate::log::{Change, Outcome};
    use crate::security::{SecurityChange, SigningKey};
    use crate::testing::Script;

    const READS: &[(&str, &[&str], &[&str])] = &[("allow", &["agent:read"], &["agent:id:001"])];

    fn names(control: &Control) -> Vec<&str> {
        control.users().map(|user| user.name.as_str()).collect()
    }

    #[test]
    fn restore_takes_later_users_and_nothing_else() {
        let mut script = Script::initialized();
        script.user_with("alice", READS);
        let mut backup = script.control.clone();
        let alice = backup.user(&"alice".parse::<UserName>().unwrap()).unwrap().id;
        script.apply(Change::Security(SecurityChange::RemoveUsers(Some(vec![alice]))));
        script.user_with("carol", &[("allow", &["group:read"], &["group:id:web"])]);
        script.enroll();
        let later = script.control.access_only().restored();
        assert!(later.agents().is_empty() && later.signing_key().is_none() && later.has_origin_of(&backup));

        backup.take_access_of(&later);
        let seed = backup.into_new_cluster(SigningKey { pkcs8: vec![2] }).restored();
        assert_eq!(names(&seed), ["carol", "wazuh"]);
        assert_eq!(seed.security().policies().count(), script.control.security().policies().count());
        assert!(seed.agents().is_empty() && seed.users().all(|user| user.revision <= seed.index()));
    }

    #[test]
    fn only_changes_of_access_count() {
        let mut script = Script::initialized();
        let before = script.control.access_only();
        script.enroll();
        assert!(script.control.shares_access_with(&before));
        script.user_with("alice", READS);
        assert!(!script.control.shares_access_with(&before));
    }

    #[test]
    fn cluster_that_started_empty_has_another_origin() {
        let raised = |entries_before: usize| {
            let mut script = Script::at_level(FeatureLevel::V0_7);
            (0..entries_before).for_each(|_| _ = script.apply(Change::Tick));
            let before = script.control.clone();
            assert_eq!(script.apply(Change::RaiseLevel(FeatureLevel::V0_8)), Outcome::Done);
            let after = script.control.clone();
            (0..100).for_each(|_| _ = script.apply(Change::Tick));
            (before, after, script.control)
        };
        let ((old_backup, backup, later), (.., other)) = (raised(10), raised(0));
        assert!(later.has_origin_of(&old_backup) && later.has_origin_of(&backup));
        assert!(!other.has_origin_of(&old_backup) && !other.has_origin_of(&backup));
    }
}
