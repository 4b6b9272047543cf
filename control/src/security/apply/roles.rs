//! Changes of roles.

use std::collections::BTreeSet;

use super::{Changed, OBJECTS_LIMIT, each};
use crate::base::{Action, ObjectName, Refusal, RoleId, SecurityRefusal};
use crate::control::ApplyContext;
use crate::security::{ObjectId, PerObject, Resource, Role, Security, User};

impl Security {
    pub(super) fn create_role(&mut self, name: &ObjectName, context: &ApplyContext) -> Changed {
        context.permissions.authorize(Action::SecurityCreate, Resource::Nothing)?;
        self.check_role_is_unique(None, name)?;
        if self.roles.len() >= OBJECTS_LIMIT {
            return Err(SecurityRefusal::TooMany.into());
        }
        self.head.last_role = self.head.last_role.next();
        let id = self.head.last_role;
        let (name, policies, rules) = (name.clone(), Vec::new(), Vec::new());
        let role = Role { id, name, policies, rules, revoked_at: None, revision: context.index };
        let object = self.role_object(&role);
        self.roles.insert(id, role);
        Ok(object)
    }

    pub(super) fn rename_role(&mut self, id: RoleId, name: &ObjectName, context: &ApplyContext) -> Changed {
        context.permissions.authorize(Action::SecurityUpdate, Resource::Role(id))?;
        self.changeable_role(id)?;
        self.authorize_role(id, context)?;
        self.check_role_is_unique(Some(id), name)?;
        self.end_tokens_with(id, context);
        let role = self.roles.get_mut(&id).expect("the role exists");
        role.name = name.clone();
        Ok(self.role_object(&self.roles[&id]))
    }

    pub(super) fn remove_roles(
        &mut self,
        roles: Option<&[RoleId]>,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        let all = self.roles.keys().copied().collect();
        let scope = context.permissions.scope(Action::SecurityDelete);
        let mut users = self.users_by_role();
        let mut gone = BTreeSet::new();
        let result = each(
            roles,
            || all,
            &scope,
            ObjectId::Role,
            |id| {
                let role = self.changeable_role(id)?;
                self.authorize_role(id, context)?;
                gone.insert(id);
                Ok(Some(role.object_with(users.remove(&id).unwrap_or_default())))
            },
        )?;
        self.remove_from_users(&gone, context);
        for id in gone {
            self.roles.remove(&id);
        }
        Ok(result)
    }

    /// Removes the roles from their users and revokes the users' tokens. The revocation times of the roles are lost
    /// with them, so each user gets its own. All users get the same time, which is computed while the roles still
    /// exist.
    fn remove_from_users(&mut self, gone: &BTreeSet<RoleId>, context: &ApplyContext) {
        let has_one = |user: &User| user.access.roles.iter().any(|role| gone.contains(role));
        let until = self.reach(context.now, has_one);
        let names: Vec<_> = self.users.values().filter(|user| has_one(user)).map(|user| user.name.clone()).collect();
        for user in names {
            let user = self.users.get_mut(&user).expect("the user exists");
            user.access.roles.retain(|role| !gone.contains(role));
            (user.revoked_at, user.revision) = (Some(until), context.index);
        }
    }

    pub(super) fn changeable_role(&self, id: RoleId) -> Result<&Role, Refusal> {
        let role = self.roles.get(&id).ok_or(SecurityRefusal::UnknownRole)?;
        if id.is_reserved() { Err(SecurityRefusal::Reserved.into()) } else { Ok(role) }
    }

    fn check_role_is_unique(&self, own: Option<RoleId>, name: &ObjectName) -> Result<(), Refusal> {
        let is_taken = self.roles.values().any(|role| Some(role.id) != own && role.name == *name);
        if is_taken { Err(SecurityRefusal::RoleExists.into()) } else { Ok(()) }
    }
}
