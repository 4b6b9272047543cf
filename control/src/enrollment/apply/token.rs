//! Creates, revokes, removes and counts enrollment tokens (`docs/internals/agent-protocol-5.md`, section 2.5).

use std::collections::BTreeSet;

use crate::base::{EnrollmentTokenId, EnrollmentTokenRefusal, Millis, Refusal, Timestamp};
use crate::control::{ApplyContext, Control};
use crate::enrollment::{
    EnrollmentToken, EnrollmentTokenChange, NewEnrollmentToken, TokenAuthor, TokenDetails, TokenSelection,
};
use crate::log::Outcome;
use crate::security::Registrars;

/// Largest number of tokens.
const MAX_TOKENS: usize = 1_000;

/// Time for which a token stays after its end, so that agents and operators learn the reason for a refusal.
const KEPT_FOR: Millis = Millis::from_secs(7 * 86_400);

impl Control {
    pub(crate) fn change_enrollment_token(
        &mut self,
        change: &EnrollmentTokenChange,
        context: &ApplyContext,
    ) -> Outcome {
        let changed = match change {
            EnrollmentTokenChange::Create(new) => self.create_enrollment_token(new, None, context),
            EnrollmentTokenChange::CreateWithDetails(new, details) => {
                self.create_enrollment_token(new, Some(details), context)
            }
            EnrollmentTokenChange::Remove(selection) => return self.remove_enrollment_tokens(*selection, context.now),
            EnrollmentTokenChange::Revoke(id) => self.revoke_enrollment_token(*id, context.now).map_err(Refusal::from),
        };
        changed.into()
    }

    fn create_enrollment_token(
        &mut self,
        new: &NewEnrollmentToken,
        details: Option<&TokenDetails>,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        let is_over =
            |token: &&EnrollmentToken| context.now.since(self.clock_jumps.shifted(token.ends_at())) >= KEPT_FOR;
        let over: Vec<_> = self.enrollment_tokens.values().filter(is_over).map(|token| token.id).collect();
        for id in &over {
            self.enrollment_tokens.remove(id);
        }
        if self.enrollment_tokens.len() >= MAX_TOKENS {
            return Err(EnrollmentTokenRefusal::TooMany.into());
        }
        self.check_token_quota(&context.permissions)?;
        let user = context.permissions.user().filter(|_| self.has_shares());
        let (key, expires_at) = (context.permissions.api_key(), context.now.plus(new.valid_for));
        let api_key = key.map(|key| key.label.id);
        let token = EnrollmentToken {
            id: new.id,
            secret: new.secret,
            created_in: context.index,
            created_at: context.now,
            expires_at: key.map_or(expires_at, |key| expires_at.min(key.expires_at)),
            max_uses: new.max_uses,
            uses: 0,
            revoked_at: None,
            author: user.map(|user| TokenAuthor { user: user.clone(), run_as: context.run_as.clone(), api_key }),
            details: details.cloned(),
        };
        self.enrollment_tokens.insert(new.id, token);
        Ok(())
    }

    fn revoke_enrollment_token(&mut self, id: EnrollmentTokenId, now: Timestamp) -> Result<(), EnrollmentTokenRefusal> {
        let token = self.enrollment_tokens.get_mut(&id).ok_or(EnrollmentTokenRefusal::Unknown)?;
        token.revoked_at.get_or_insert(now);
        Ok(())
    }

    fn remove_enrollment_tokens(&mut self, selection: TokenSelection, now: Timestamp) -> Outcome {
        let is_selected = |token: &&EnrollmentToken| selection == TokenSelection::All || token.check(now).is_err();
        let removed: Vec<_> = self.enrollment_tokens.values().filter(is_selected).map(|token| token.id).collect();
        for id in &removed {
            self.enrollment_tokens.remove(id);
        }
        Outcome::RemovedEnrollmentTokens(removed)
    }

    /// Revokes the tokens whose author was removed, or may not register agents any more. Every change of users or
    /// permissions calls it. A token stays revoked if the author gets the permission again.
    ///
    /// A new password and a revocation of API tokens do not count. They are routine, and installers depend on the token.
    /// If they revoke an API key, however, the tokens that this key has created lose their author.
    pub(crate) fn revoke_orphaned_tokens(&mut self, now: Timestamp) {
        self.revoke_orphaned_join_tokens(now);
        let valid = || self.enrollment_tokens.values().filter(|token| now < token.ends_at());
        let mut gone: BTreeSet<&TokenAuthor> = valid().filter_map(|token| token.author.as_ref()).collect();
        let mut registrars = Registrars::new(&self.security);
        gone.retain(|author| match author.api_key {
            Some(key) => !registrars.has_key(key),
            None => !registrars.has_user(&author.user, author.run_as.as_deref()),
        });
        let orphaned = valid().filter(|token| token.author.as_ref().is_some_and(|author| gone.contains(author)));
        for id in orphaned.map(|token| token.id).collect::<Vec<_>>() {
            self.enrollment_tokens[&id].revoked_at = Some(now);
        }
    }

    /// Checks whether an agent may enroll with this token. A repeated request is no further use of it.
    pub(super) fn check_enrollment_token(
        &self,
        id: EnrollmentTokenId,
        is_repeated: bool,
        now: Timestamp,
    ) -> Result<(), EnrollmentTokenRefusal> {
        match self.enrollment_token(id).ok_or(EnrollmentTokenRefusal::Unknown)?.check(now) {
            Err(EnrollmentTokenRefusal::UsedUp) if is_repeated => Ok(()),
            result => result,
        }
    }

    /// Counts an agent that enrolled with this token.
    pub(super) fn count_enrollment(&mut self, id: EnrollmentTokenId) {
        if let Some(token) = self.enrollment_tokens.get_mut(&id) {
            token.uses += 1;
        }
    }
}

impl From<EnrollmentTokenRefusal> for Refusal {
    fn from(refusal: EnrollmentTokenRefusal) -> Self {
        Self::EnrollmentToken(refusal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Action, FeatureLevel};
    use crate::enrollment::EnrollmentTokenSecret;
    use crate::log::Change;
    use crate::security::{Author, SecurityChange};
    use crate::testing::Script;

    const DAY: u64 = 86_400_000;

    fn id(number: u16) -> EnrollmentTokenId {
        let mut bytes = [0; 16];
        bytes[..2].copy_from_slice(&number.to_be_bytes());
        EnrollmentTokenId::new(bytes)
    }

    fn create(number: u16, days: u64) -> Change {
        let (secret, valid_for) = (EnrollmentTokenSecret::new([1; 16]), Millis::new(days * DAY));
        let new = NewEnrollmentToken { id: id(number), secret, valid_for, max_uses: None };
        Change::EnrollmentToken(EnrollmentTokenChange::Create(new))
    }

    fn revoke(number: u16) -> Change {
        Change::EnrollmentToken(EnrollmentTokenChange::Revoke(id(number)))
    }

    fn refused(refusal: EnrollmentTokenRefusal) -> Outcome {
        Outcome::Refused(Refusal::EnrollmentToken(refusal))
    }

    #[test]
    fn a_revoked_token_stays_for_a_week() {
        let mut script = Script::initialized();
        assert_eq!(script.apply(create(1, 30)), Outcome::Done);
        assert_eq!(script.apply(revoke(1)), Outcome::Done);
        for (days, next, expected) in [(6, 2, Some(Err(EnrollmentTokenRefusal::Revoked))), (1, 3, None)] {
            script.run(days * DAY);
            script.apply(create(next, 30));
            let token = script.control.enrollment_token(id(1));
            assert_eq!(token.map(|token| token.check(script.control.clock())), expected, "after {days} more days");
        }
    }

    #[test]
    fn token_changes_require_the_agent_create_permission() {
        let mut script = Script::initialized();
        script.user_with("reader", &[("allow", &["agent:read"], &["agent:id:*"])]);
        let denied = Outcome::Refused(Refusal::Denied(Action::AgentCreate));
        assert_eq!(script.apply_by("reader", create(1, 1)), denied);
        assert_eq!(script.apply_by("wazuh", create(1, 1)), Outcome::Done);
        assert_eq!(script.apply_by("reader", revoke(1)), denied);
        assert_eq!(script.apply_by("wazuh", revoke(2)), refused(EnrollmentTokenRefusal::Unknown));
        assert_eq!(script.apply_by("wazuh", revoke(1)), Outcome::Done);
        let targets: Vec<_> = script.control.audit_log().iter().map(|record| record.target.to_string()).collect();
        assert_eq!(targets[0], "AAEAAAAAAAAAAAAAAAAAAA: revoked");
        assert!(
            targets.contains(&"AAEAAAAAAAAAAAAAAAAAAA: valid for 1d, any number of uses".to_owned()),
            "{targets:?}"
        );
    }

    #[test]
    fn the_number_of_tokens_has_a_limit() {
        let mut script = Script::initialized();
        for number in 0..1_000 {
            assert_eq!(script.apply(create(number, 1)), Outcome::Done);
        }
        assert_eq!(script.apply(create(1_000, 1)), refused(EnrollmentTokenRefusal::TooMany));
        script.run(8 * DAY);
        assert_eq!(script.apply(create(1_000, 1)), Outcome::Done);
        assert_eq!(script.control.enrollment_tokens().count(), 1);
    }

    #[test]
    fn removal_of_unusable_tokens_keeps_the_valid_ones() {
        let mut script = Script::initialized();
        let remove = |selection| Change::EnrollmentToken(EnrollmentTokenChange::Remove(selection));
        assert_eq!(remove(TokenSelection::All).needs(), FeatureLevel::V0_3);
        for (number, days) in [(1, 1), (2, 30), (3, 30), (4, 30)] {
            assert_eq!(script.apply(create(number, days)), Outcome::Done);
        }
        script.apply(revoke(2));
        script.control.enrollment_tokens[&id(3)].max_uses = Some(1);
        script.control.count_enrollment(id(3));
        script.pass(2 * DAY);
        let removed = |numbers: &[u16]| Outcome::RemovedEnrollmentTokens(numbers.iter().copied().map(id).collect());
        assert_eq!(script.apply_by("wazuh", remove(TokenSelection::Unusable)), removed(&[1, 2, 3]));
        assert_eq!(state(&script, 4), Ok(()));
        assert_eq!(script.apply_by("wazuh", remove(TokenSelection::All)), removed(&[4]));
        assert_eq!(state(&script, 4), Err(EnrollmentTokenRefusal::Unknown));
    }

    fn state(script: &Script, number: u16) -> Result<(), EnrollmentTokenRefusal> {
        script.control.check_enrollment_token(id(number), false, script.control.clock())
    }

    #[test]
    fn a_token_ends_with_the_permission_of_its_author() {
        let mut script = Script::initialized();
        let users = ["removed", "demoted", "stays"];
        let ids = users.map(|user| script.user_with(user, &[("allow", &["agent:create", user], &["*:*:*"])]));
        for (number, user) in (0..).zip(users) {
            assert_eq!(script.apply_by(user, create(number, 30)), Outcome::Done);
        }
        let roles = script.control.security().user_with_id(ids[1]).expect("a user").access.roles.clone();
        let person = Author { run_as: Some(roles.clone()), ..script.author("wazuh") };
        assert_eq!(script.apply(create(3, 30).with_author(person)), Outcome::Done);

        let revoked = Err(EnrollmentTokenRefusal::Revoked);
        script.secure(SecurityChange::RemoveUsers(Some(vec![ids[0]]))).expect("a user");
        script.secure(SecurityChange::UnlinkRoles(ids[1], None)).expect("a role");
        script.secure(SecurityChange::LinkRoles(ids[1], roles.clone(), None)).expect("a role");
        script.secure(SecurityChange::SetPassword(ids[2], "$argon2id$".parse().expect("a text"))).expect("a user");
        assert_eq!([0, 1, 2, 3].map(|number| state(&script, number)), [revoked, revoked, Ok(()), Ok(())]);
        script.secure(SecurityChange::UnlinkPolicies(roles[0], None)).expect("a policy");
        assert_eq!([2, 3].map(|number| state(&script, number)), [Ok(()), revoked], "the role of the run_as login");
    }
}
