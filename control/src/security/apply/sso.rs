//! Users of people who log in with single sign-on.
//!
//! Such a user has no password and no roles of its own. Its tokens are those of `run_as` logins, so a change of the
//! rules revokes them.

use crate::base::{Refusal, SecurityRefusal, ShortText, UserId, UserName};
use crate::control::ApplyContext;
use crate::security::{Security, User};

impl Security {
    /// Returns the user of the person that has this [subject](User::sso_subject).
    pub fn sso_user(&self, subject: &ShortText) -> Option<&User> {
        self.users.values().find(|user| user.sso_subject.as_ref() == Some(subject))
    }

    /// Adds the user of a person, unless the person has one under any name.
    pub(super) fn add_sso_user(
        &mut self,
        name: &UserName,
        subject: &ShortText,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        if context.permissions.user().is_some() {
            return Err(Refusal::NotForUsers);
        }
        if self.sso_user(subject).is_none() {
            self.create_user(name, &ShortText::truncated(""), context)?;
            let user = self.users.get_mut(name).expect("the user was just created");
            (user.sso_subject, user.access.allow_run_as) = (Some(subject.clone()), true);
        }
        Ok(())
    }

    /// Checks that the user may have a password and roles of its own.
    pub(super) fn check_is_local(&self, id: UserId) -> Result<(), Refusal> {
        let is_sso = self.user_with_id(id).is_some_and(|user| user.sso_subject.is_some());
        if is_sso { Err(SecurityRefusal::SsoUser.into()) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::RoleId;
    use crate::log::{Change, Outcome};
    use crate::security::SecurityChange;
    use crate::testing::Script;

    fn add(name: &str, subject: &str) -> Change {
        let name = UserName::of_sso(name).expect("a user name");
        Change::Security(SecurityChange::AddSsoUser(name, ShortText::truncated(subject)))
    }

    fn script() -> Script {
        let mut script = Script::initialized();
        assert_eq!(script.apply(add("alice", "1")), Outcome::Done);
        script
    }

    #[test]
    fn person_has_one_user_that_no_other_person_gets() {
        let mut script = script();
        assert_eq!(script.apply(add("renamed", "1")), Outcome::Done);
        assert_eq!(script.apply(add("alice", "2")), Outcome::Refused(Refusal::UserExists));
        assert_eq!(script.apply_by("wazuh", add("bob", "3")), Outcome::Refused(Refusal::NotForUsers));
        let people = script.control.users().filter(|user| user.sso_subject.is_some());
        assert_eq!(people.map(|user| user.name.as_str()).collect::<Vec<_>>(), ["sso/alice"]);
    }

    #[test]
    fn sso_user_gets_no_password_and_no_own_roles() {
        let mut script = script();
        let id = script.control.security().sso_user(&ShortText::truncated("1")).expect("just added").id;
        for change in [
            SecurityChange::SetPassword(id, ShortText::truncated("$argon2id$")),
            SecurityChange::LinkRoles(id, vec![RoleId::ADMINISTRATOR], None),
        ] {
            assert_eq!(script.apply(Change::Security(change)), Outcome::Refused(SecurityRefusal::SsoUser.into()));
        }
    }
}
