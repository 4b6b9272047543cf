//! Changes of policies.

use std::collections::BTreeSet;

use super::{Changed, OBJECTS_LIMIT, each};
use crate::base::{Action, ObjectName, PolicyId, Refusal, SecurityRefusal, Shared};
use crate::control::ApplyContext;
use crate::security::{ObjectId, PerObject, Policy, PolicyBody, Resource, Security};

impl Security {
    pub(super) fn create_policy(&mut self, name: &ObjectName, body: &PolicyBody, context: &ApplyContext) -> Changed {
        context.permissions.authorize(Action::SecurityCreate, Resource::Nothing)?;
        self.check_policy_is_unique(None, Some(name), Some(body))?;
        if self.policies.len() >= OBJECTS_LIMIT {
            return Err(SecurityRefusal::TooMany.into());
        }
        self.head.last_policy = self.head.last_policy.next();
        let id = self.head.last_policy;
        let policy = Policy { id, name: name.clone(), body: body.clone(), revision: context.index };
        let object = self.policy_object(&policy);
        self.policies.insert(id, Shared::new(policy));
        Ok(object)
    }

    pub(super) fn change_policy(
        &mut self,
        id: PolicyId,
        name: Option<&ObjectName>,
        body: Option<&PolicyBody>,
        context: &ApplyContext,
    ) -> Changed {
        context.permissions.authorize(Action::SecurityUpdate, Resource::Policy(id))?;
        let before = &self.changeable_policy(id)?.body;
        self.authorize_mentioned([before].into_iter().chain(body), context)?;
        self.check_policy_is_unique(Some(id), name, body)?;
        self.end_tokens_under(id, context);
        let policy = self.policies.get_mut(&id).expect("the policy exists").make_mut();
        policy.name = name.unwrap_or(&policy.name).clone();
        policy.body = body.unwrap_or(&policy.body).clone();
        policy.revision = context.index;
        Ok(self.policy_object(&self.policies[&id]))
    }

    pub(super) fn remove_policies(
        &mut self,
        ids: Option<&[PolicyId]>,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        let all = self.policies.keys().copied().collect();
        let scope = context.permissions.scope(Action::SecurityDelete);
        let mut touched = BTreeSet::new();
        let result = each(
            ids,
            || all,
            &scope,
            ObjectId::Policy,
            |id| {
                let object = self.policy_object(self.changeable_policy(id)?);
                self.authorize_policies(&[id], context)?;
                for role in self.roles_where(|role| role.policies.contains(&id)) {
                    touched.insert(role);
                    self.roles[&role].policies.retain(|policy| *policy != id);
                }
                self.policies.remove(&id);
                Ok(Some(object))
            },
        )?;
        self.end_tokens_with_any(&touched, context);
        Ok(result)
    }

    fn changeable_policy(&self, id: PolicyId) -> Result<&Policy, Refusal> {
        let policy = self.policies.get(&id).ok_or(SecurityRefusal::UnknownPolicy)?;
        if id.is_reserved() { Err(SecurityRefusal::Reserved.into()) } else { Ok(policy) }
    }

    fn check_policy_is_unique(
        &self,
        own: Option<PolicyId>,
        name: Option<&ObjectName>,
        body: Option<&PolicyBody>,
    ) -> Result<(), Refusal> {
        let is_like = |policy: &Policy| name == Some(&policy.name) || body == Some(&policy.body);
        let is_taken = self.policies.values().any(|policy| Some(policy.id) != own && is_like(policy));
        if is_taken { Err(SecurityRefusal::PolicyExists.into()) } else { Ok(()) }
    }
}
