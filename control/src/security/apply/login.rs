//! Ends one login, or all logins of a user.

use crate::base::{Refusal, UserName};
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;
use crate::security::{EndLogin, LoginId};

/// Largest number of ended logins of one user. A further logout revokes all tokens of the user instead.
const MAX_OF_USER: usize = 1_024;

impl Control {
    /// Returns whether the user has ended this login. Its tokens are not valid then.
    pub fn has_ended(&self, user: &UserName, login: LoginId) -> bool {
        self.ended_logins.contains(user, login)
    }

    pub(crate) fn end_login(&mut self, end: &EndLogin, context: &ApplyContext) -> Outcome {
        let Some(user) = self.user(&end.user) else { return Outcome::Refused(Refusal::UnknownUser) };
        let newest_token = self.security.reach(context.now, |other| other.id == user.id);
        self.ended_logins.remove_expired(context.now);
        if self.ended_logins.count_of(&end.user) >= MAX_OF_USER {
            return self.revoke_tokens(&end.user, context);
        }
        self.ended_logins.end(end, newest_token);
        Outcome::Done
    }

    /// Revokes all tokens of the user that were issued before this entry.
    pub(crate) fn revoke_tokens(&mut self, user: &UserName, context: &ApplyContext) -> Outcome {
        match self.security.user(user).map(|user| user.id) {
            None => Outcome::Refused(Refusal::UnknownUser),
            Some(id) => {
                self.security.end_tokens_of(id, context);
                Outcome::Done
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Action, Millis};
    use crate::log::Change;
    use crate::testing::Script;

    fn end(login: u64) -> Change {
        let user = "wazuh".parse().expect("a user name");
        Change::EndLogin(EndLogin { user, login: LoginId::new(login), token_lifetime: Millis::from_secs(900) })
    }

    #[test]
    fn changes_of_an_ended_login_are_refused() {
        let mut script = Script::initialized();
        script.user("ops");
        assert_eq!(script.apply_by("ops", end(1)), Outcome::Refused(Refusal::Denied(Action::SecurityRevoke)));
        assert_eq!(script.apply_by("wazuh", end(1)), Outcome::Done);
        script.control = script.control.restored();
        for (login, expected) in [(1, Outcome::Refused(Refusal::InvalidToken)), (2, Outcome::Done)] {
            let create = Change::CreateGroup("web".parse().expect("a group name"));
            assert_eq!(
                script.apply(create.with_author(script.author("wazuh")).of_login(LoginId::new(login))),
                expected
            );
        }
    }

    #[test]
    fn ended_logins_are_limited_in_number_and_age() {
        let mut script = Script::initialized();
        let other_login = script.author("wazuh");
        for login in 0..MAX_OF_USER as u64 {
            assert_eq!(script.apply(end(login)), Outcome::Done);
        }
        assert!(script.control.security().permissions_of(&other_login).is_ok());
        assert_eq!(script.apply(end(5_000)), Outcome::Done);
        assert!(script.control.security().permissions_of(&other_login).is_err(), "all tokens are revoked");
        for (millis, stored) in [(900_000, MAX_OF_USER), (70_000, 1)] {
            script.pass(millis);
            script.apply(end(5_001));
            assert_eq!(script.control.ended_logins.records().count(), stored);
        }
    }
}
