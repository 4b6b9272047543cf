//! Import of users, roles, policies and rules.

use std::collections::BTreeSet;

use super::{OBJECTS_LIMIT, is_denied};
use crate::base::{LogIndex, PolicyId, Refusal, RoleId, RuleId, SecurityRefusal, Shared, Timestamp, UserId};
use crate::control::ApplyContext;
use crate::security::{
    ImportSecurity, ImportedPolicy, ImportedRole, ImportedRule, ImportedUser, ObjectId, PerObject, Policy,
    RefusedObject, Role, Rule, Security, SecurityObject, User, UserAccess,
};

/// Result for one object: `None` if it exists already.
type ImportResult = Result<Option<SecurityObject>, Refusal>;

impl Security {
    pub(crate) fn import(&mut self, import: &ImportSecurity, context: &ApplyContext) -> PerObject {
        let (next, result) = self.imported(import, context.now, context.index);
        if !result.refused.is_empty() && !import.skip_conflicts {
            return PerObject { refused: result.refused, ..PerObject::default() };
        }
        let room = self.check_links(next.links().saturating_sub(self.links()), context);
        let denied = result.done.iter().filter_map(|object| {
            let is_first_user = matches!(object.id(), ObjectId::User(id) if id.is_reserved());
            let refusal = if is_first_user && context.permissions.api_key().is_some() {
                SecurityRefusal::ReservedPassword.into()
            } else {
                room.and_then(|()| next.authorize_object(object.id(), context)).err()?
            };
            Some(RefusedObject { object: object.id(), refusal })
        });
        let denied: Vec<_> = denied.collect();
        if !denied.is_empty() {
            return PerObject { refused: denied, ..PerObject::default() };
        }
        *self = next;
        users_with_new_password(&result).for_each(|user| self.revoke_keys_after_reset(user, context));
        result
    }

    /// Returns the state after an import, and the results for its objects. The caller decides whether it accepts a
    /// partial import.
    pub fn imported(&self, import: &ImportSecurity, now: Timestamp, index: LogIndex) -> (Self, PerObject) {
        let mut importer =
            Importer { next: self.clone(), before: self, refused: BTreeSet::new(), has_new_rules: false, now, index };
        let mut result = PerObject::default();
        let mut add_result = |importer: &mut Importer<'_>, object, imported: ImportResult| match imported {
            Ok(done) => {
                result.count += u32::from(done.is_some());
                result.done.extend(done);
            }
            Err(refusal) => {
                importer.refused.insert(object);
                result.refused.push(RefusedObject { object, refusal });
            }
        };
        // In this order, each object follows the objects that it is linked to.
        for policy in &import.policies {
            let imported = importer.policy(policy);
            add_result(&mut importer, ObjectId::Policy(policy.id), imported);
        }
        for rule in &import.rules {
            let imported = importer.rule(rule);
            add_result(&mut importer, ObjectId::Rule(rule.id), imported);
        }
        for role in &import.roles {
            let imported = importer.role(role);
            add_result(&mut importer, ObjectId::Role(role.id), imported);
        }
        if importer.has_new_rules {
            importer.next.end_run_as_tokens(now);
        }
        for user in &import.users {
            let imported = importer.user(user, import.reserved_passwords);
            add_result(&mut importer, ObjectId::User(user.id), imported);
        }
        (importer.next, result)
    }
}

/// Returns the users whose password an import has replaced. It does that only for reserved ones.
pub(super) fn users_with_new_password(result: &PerObject) -> impl Iterator<Item = UserId> {
    result.done.iter().filter_map(|object| match object.id() {
        ObjectId::User(id) if id.is_reserved() => Some(id),
        _ => None,
    })
}

impl RefusedObject {
    /// Returns whether an import can skip the object. A missing permission or a limit stops the whole import.
    pub fn is_conflict(&self) -> bool {
        !is_denied(self.refusal)
            && !matches!(self.refusal, Refusal::Quota(_) | Refusal::Security(SecurityRefusal::ReservedPassword))
    }
}

/// An import in progress.
struct Importer<'a> {
    next: Security,
    /// State before the import, with the ids that are used.
    before: &'a Security,
    /// Rejected objects. The cluster may have an object with the same id, but links of the import do not refer to it.
    refused: BTreeSet<ObjectId>,
    /// Whether a role got new rules. A `run_as` login may then have other roles than before.
    has_new_rules: bool,
    now: Timestamp,
    index: LogIndex,
}

impl Importer<'_> {
    fn policy(&mut self, policy: &ImportedPolicy) -> ImportResult {
        let ImportedPolicy { id, name, body } = policy;
        if let Some(known) = self.next.policies.get(id) {
            return same(known.name == *name, known.body == *body);
        }
        let head = &self.before.head;
        check_id(id.is_reserved(), *id <= head.last_policy, self.next.policies.len())?;
        if self.next.policies.values().any(|other| other.name == *name || other.body == *body) {
            return Err(SecurityRefusal::PolicyExists.into());
        }
        let policy = Policy { id: *id, name: name.clone(), body: body.clone(), revision: self.index };
        let object = self.next.policy_object(&policy);
        self.next.policies.insert(*id, Shared::new(policy));
        self.next.head.last_policy = self.next.head.last_policy.max(*id);
        Ok(Some(object))
    }

    fn rule(&mut self, rule: &ImportedRule) -> ImportResult {
        let ImportedRule { id, name, body } = rule;
        if let Some(known) = self.next.rules.get(id) {
            return same(known.name == *name, known.body == *body);
        }
        check_id(id.is_reserved(), *id <= self.before.head.last_rule, self.next.rules.len())?;
        if self.next.rules.values().any(|other| other.name == *name || other.body == *body) {
            return Err(SecurityRefusal::RuleExists.into());
        }
        let rule = Rule { id: *id, name: name.clone(), body: body.clone(), revision: self.index, source: None };
        let object = self.next.rule_object(&rule);
        self.next.rules.insert(*id, rule);
        self.next.head.last_rule = self.next.head.last_rule.max(*id);
        Ok(Some(object))
    }

    fn role(&mut self, role: &ImportedRole) -> ImportResult {
        let ImportedRole { id, name, policies, rules } = role;
        let mut rules = rules.clone();
        rules.sort_unstable();
        rules.dedup();
        let has_policy = |id: &PolicyId| self.has(ObjectId::Policy(*id), self.next.policies.contains_key(id));
        let has_rule = |id: &RuleId| self.has(ObjectId::Rule(*id), self.next.rules.contains_key(id));
        let is_whole = policies.iter().all(has_policy) && rules.iter().all(has_rule);
        if let Some(known) = self.next.roles.get(id) {
            if id.is_reserved() {
                let more = rules.into_iter().filter(|rule| known.rules.binary_search(rule).is_err()).collect();
                return self.reserved_role(*id, known.name == *name, is_whole, more);
            }
            let is_there = same(known.name == *name, known.policies == *policies && known.rules == rules)?;
            // The ids are the same, but the objects are not.
            return if is_whole { Ok(is_there) } else { Err(SecurityRefusal::DanglingLink.into()) };
        }
        check_id(id.is_reserved(), *id <= self.before.head.last_role, self.next.roles.len())?;
        if self.next.roles.values().any(|other| other.name == *name) {
            return Err(SecurityRefusal::RoleExists.into());
        }
        if !is_whole {
            return Err(SecurityRefusal::DanglingLink.into());
        }
        self.has_new_rules |= !rules.is_empty();
        let (name, policies) = (name.clone(), policies.clone());
        let role = Role { id: *id, name, policies, rules, revoked_at: None, revision: self.index };
        let object = self.next.role_object(&role);
        self.next.roles.insert(*id, role);
        self.next.head.last_role = self.next.head.last_role.max(*id);
        Ok(Some(object))
    }

    /// Adds the rules of the import to a reserved role. Everything else stays as it is.
    fn reserved_role(&mut self, id: RoleId, has_name: bool, is_whole: bool, more: Vec<RuleId>) -> ImportResult {
        if !has_name {
            return Err(SecurityRefusal::Differs.into());
        }
        if !is_whole {
            return Err(SecurityRefusal::DanglingLink.into());
        }
        if more.is_empty() {
            return Ok(None);
        }
        self.has_new_rules = true;
        let role = self.next.roles.get_mut(&id).ok_or(SecurityRefusal::UnknownRole)?;
        role.rules.extend(more);
        role.rules.sort_unstable();
        role.revision = self.index;
        Ok(Some(self.next.role_object(&self.next.roles[&id])))
    }

    fn user(&mut self, user: &ImportedUser, reserved_passwords: bool) -> ImportResult {
        let ImportedUser { id, name, password_hash, access } = user;
        let has_role = |id: &RoleId| self.has(ObjectId::Role(*id), self.next.roles.contains_key(id));
        let is_whole = access.roles.iter().all(has_role);
        let with_id = self.next.user_with_id(*id);
        if let Some(known) = with_id.filter(|known| known.name == *name) {
            if !id.is_reserved() {
                // The password may have been changed or rehashed since, so it stays.
                let is_there = same(true, known.access == *access)?;
                return if is_whole { Ok(is_there) } else { Err(SecurityRefusal::DanglingLink.into()) };
            }
            if !reserved_passwords || known.password_imported_at.is_some() || known.password_hash == *password_hash {
                return Ok(None);
            }
            let until = self.next.reach(self.now, |user| user.id == *id);
            let user = self.next.users.get_mut(name).ok_or(Refusal::UnknownUser)?;
            user.password_hash = password_hash.clone();
            (user.revoked_at, user.revision) = (Some(until), self.index);
            user.password_imported_at = Some(self.now);
            return Ok(Some(self.next.user_object(&self.next.users[name])));
        }
        if with_id.is_some() {
            return Err(SecurityRefusal::IdTaken.into());
        }
        if self.next.users.contains_key(name) {
            return Err(Refusal::UserExists);
        }
        // Reserved users cannot be removed, so an unused reserved id was never assigned.
        let is_used_up = *id <= self.before.head.last_user && !id.is_reserved();
        check_id(false, is_used_up, self.next.users.len())?;
        if !is_whole {
            return Err(SecurityRefusal::DanglingLink.into());
        }
        let user = User {
            id: *id,
            name: name.clone(),
            password_hash: password_hash.clone(),
            // As for a new user: tokens of an earlier user with this name stay revoked.
            revoked_at: Some(self.next.head.removed_until.unwrap_or_default().max(self.now)),
            revision: self.index,
            access: UserAccess::clone(access),
            password_imported_at: None,
            sso_subject: None,
        };
        let object = self.next.user_object(&user);
        self.next.users.insert(name.clone(), user);
        self.next.head.last_user = self.next.head.last_user.max(*id);
        Ok(Some(object))
    }

    fn has(&self, object: ObjectId, is_there: bool) -> bool {
        is_there && !self.refused.contains(&object)
    }
}

fn same(has_name: bool, is_like: bool) -> ImportResult {
    match (has_name, is_like) {
        (true, true) => Ok(None),
        (true, false) => Err(SecurityRefusal::Differs.into()),
        (false, _) => Err(SecurityRefusal::IdTaken.into()),
    }
}

fn check_id(is_reserved: bool, is_used_up: bool, count: usize) -> Result<(), Refusal> {
    if is_reserved {
        return Err(SecurityRefusal::Reserved.into());
    }
    if is_used_up {
        return Err(SecurityRefusal::IdTaken.into());
    }
    if count >= OBJECTS_LIMIT { Err(SecurityRefusal::TooMany.into()) } else { Ok(()) }
}
