//! Changes of users.

use std::collections::{BTreeMap, BTreeSet};

use super::api_keys::password_user;
use super::{Changed, OBJECTS_LIMIT, each};
use crate::base::{Action, Refusal, SecurityRefusal, ShortText, UserId, UserName};
use crate::control::ApplyContext;
use crate::security::{ObjectId, PerObject, Rehash, Resource, Security, User, UserAccess};

impl Security {
    pub(super) fn create_user(&mut self, name: &UserName, hash: &ShortText, context: &ApplyContext) -> Changed {
        context.permissions.authorize(Action::SecurityCreateUser, Resource::Nothing)?;
        self.authorize_access(&[], false, context)?;
        if self.users.contains_key(name) {
            return Err(Refusal::UserExists);
        }
        if self.users.len() >= OBJECTS_LIMIT {
            return Err(SecurityRefusal::TooMany.into());
        }
        self.head.last_user = self.head.last_user.next();
        let user = User {
            id: self.head.last_user,
            name: name.clone(),
            password_hash: hash.clone(),
            // Tokens of an earlier, removed user with this name stay revoked.
            revoked_at: Some(self.head.removed_until.unwrap_or_default().max(context.now)),
            revision: context.index,
            access: UserAccess { roles: Vec::new(), allow_run_as: false },
            password_imported_at: None,
            sso_subject: None,
        };
        let object = self.user_object(&user);
        self.users.insert(name.clone(), user);
        Ok(object)
    }

    pub(super) fn set_password(&mut self, id: UserId, hash: &ShortText, context: &ApplyContext) -> Changed {
        context.permissions.authorize(Action::SecurityUpdate, Resource::User(id))?;
        if id.is_reserved() && !context.permissions.is_reserved() {
            return Err(SecurityRefusal::ReservedPassword.into());
        }
        self.authorize_object(ObjectId::User(id), context)?;
        self.check_is_local(id)?;
        let changed = self.change_user(id, context, |user| user.password_hash = hash.clone())?;
        self.revoke_keys_after_reset(id, context);
        Ok(changed)
    }

    pub(super) fn set_own_password(
        &mut self,
        id: UserId,
        hash: &ShortText,
        keeps_keys: bool,
        context: &ApplyContext,
    ) -> Changed {
        if password_user(context).and_then(|name| self.user(name)).is_none_or(|author| author.id != id) {
            return Err(Refusal::Denied(Action::SecurityUpdate));
        }
        self.check_is_local(id)?;
        let changed = self.change_user(id, context, |user| user.password_hash = hash.clone())?;
        if !keeps_keys {
            self.remove_api_keys(|key| key.owner_id == id);
        }
        Ok(changed)
    }

    pub(super) fn set_run_as(&mut self, id: UserId, allow: bool, context: &ApplyContext) -> Changed {
        context.permissions.authorize(Action::SecurityEditRunAs, Resource::Nothing)?;
        self.authorize_object(ObjectId::User(id), context)?;
        if let Some(user) = self.user_with_id(id).filter(|user| allow && !user.access.allow_run_as) {
            self.authorize_access(&user.access.roles, true, context)?;
        }
        self.change_user(id, context, |user| user.access.allow_run_as = allow)
    }

    pub(super) fn remove_users(
        &mut self,
        users: Option<&[UserId]>,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        let names: BTreeMap<_, _> = self.users.values().map(|user| (user.id, user.name.clone())).collect();
        let scope = context.permissions.scope(Action::SecurityDelete);
        let mut gone = BTreeSet::new();
        let result = each(
            users,
            || names.keys().copied().collect(),
            &scope,
            ObjectId::User,
            |id| {
                let name = names.get(&id).ok_or(Refusal::UnknownUser)?;
                if id.is_reserved() {
                    return Err(SecurityRefusal::ReservedUser.into());
                }
                if context.permissions.user() == Some(name) {
                    return Err(SecurityRefusal::OwnAccount.into());
                }
                self.authorize_user(&self.users[name], context)?;
                gone.insert(id);
                Ok(Some(self.user_object(&self.users[name])))
            },
        )?;
        if !gone.is_empty() {
            let until = self.reach(context.now, |user| gone.contains(&user.id));
            self.head.removed_until = self.head.removed_until.max(Some(until));
        }
        self.remove_api_keys(|key| gone.contains(&key.owner_id));
        for id in gone {
            self.users.remove(&names[&id]);
        }
        Ok(result)
    }

    /// Replaces the hash of the same password. No token is revoked. The change is refused if the password has changed
    /// meanwhile.
    pub(super) fn rehash(&mut self, rehash: &Rehash, context: &ApplyContext) -> Result<(), Refusal> {
        if context.permissions.user().is_some() {
            return Err(Refusal::NotForUsers); // a caller that knows the hash need not know the password
        }
        let user = self.users.get_mut(&rehash.user).ok_or(Refusal::UnknownUser)?;
        if user.password_hash != rehash.from {
            return Err(SecurityRefusal::PasswordChanged.into());
        }
        user.password_hash = rehash.to.clone();
        user.revision = context.index;
        Ok(())
    }

    /// Changes a user and revokes its tokens.
    pub(super) fn change_user(
        &mut self,
        id: UserId,
        context: &ApplyContext,
        change: impl FnOnce(&mut User),
    ) -> Changed {
        let name = self.user_with_id(id).ok_or(Refusal::UnknownUser)?.name.clone();
        self.end_tokens_of(id, context); // before the change, while the user still has the roles of its tokens
        let user = self.users.get_mut(&name).expect("the user exists");
        change(user);
        Ok(self.user_object(&self.users[&name]))
    }
}
