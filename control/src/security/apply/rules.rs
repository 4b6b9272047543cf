//! Changes of rules.

use std::collections::BTreeSet;

use super::{Changed, OBJECTS_LIMIT, each};
use crate::base::{Action, ObjectName, Refusal, RuleId, RuleText, SecurityRefusal};
use crate::control::ApplyContext;
use crate::security::{ObjectId, PerObject, Resource, Rule, RuleSource, Security};

impl Security {
    pub(super) fn create_rule(
        &mut self,
        name: &ObjectName,
        body: &RuleText,
        source: Option<RuleSource>,
        context: &ApplyContext,
    ) -> Changed {
        context.permissions.authorize(Action::SecurityCreate, Resource::Nothing)?;
        self.check_rule_is_unique(None, Some(name), Some((body, source)))?;
        if self.rules.len() >= OBJECTS_LIMIT {
            return Err(SecurityRefusal::TooMany.into());
        }
        self.head.last_rule = self.head.last_rule.next();
        let id = self.head.last_rule;
        let rule = Rule { id, name: name.clone(), body: body.clone(), revision: context.index, source };
        let object = self.rule_object(&rule);
        self.rules.insert(id, rule);
        Ok(object)
    }

    pub(super) fn change_rule(
        &mut self,
        id: RuleId,
        name: Option<&ObjectName>,
        body: Option<&RuleText>,
        source: Option<RuleSource>,
        context: &ApplyContext,
    ) -> Changed {
        context.permissions.authorize(Action::SecurityUpdate, Resource::Rule(id))?;
        let old = self.changeable_rule(id)?;
        self.authorize_rule(id, context)?;
        let has_new_content = body.is_some() || source.is_some();
        let source = source.or(old.source);
        self.check_rule_is_unique(Some(id), name, has_new_content.then_some((body.unwrap_or(&old.body), source)))?;
        self.end_tokens_by(id, context);
        let rule = self.rules.get_mut(&id).expect("the rule exists");
        rule.name = name.unwrap_or(&rule.name).clone();
        rule.body = body.unwrap_or(&rule.body).clone();
        rule.source = source;
        rule.revision = context.index;
        Ok(self.rule_object(&self.rules[&id]))
    }

    pub(super) fn remove_rules(
        &mut self,
        ids: Option<&[RuleId]>,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        let all = self.rules.keys().copied().collect();
        let scope = context.permissions.scope(Action::SecurityDelete);
        let mut touched = BTreeSet::new();
        let result = each(
            ids,
            || all,
            &scope,
            ObjectId::Rule,
            |id| {
                let object = self.rule_object(self.changeable_rule(id)?);
                self.authorize_rule(id, context)?;
                for role in self.roles_where(|role| role.rules.contains(&id)) {
                    touched.insert(role);
                    self.roles[&role].rules.retain(|rule| *rule != id);
                }
                self.rules.remove(&id);
                Ok(Some(object))
            },
        )?;
        self.end_tokens_with_any(&touched, context);
        if result.count > 0 {
            self.end_run_as_tokens(context.now);
        }
        Ok(result)
    }

    pub(super) fn changeable_rule(&self, id: RuleId) -> Result<&Rule, Refusal> {
        let rule = self.rules.get(&id).ok_or(SecurityRefusal::UnknownRule)?;
        if id.is_reserved() { Err(SecurityRefusal::Reserved.into()) } else { Ok(rule) }
    }

    fn check_rule_is_unique(
        &self,
        own: Option<RuleId>,
        name: Option<&ObjectName>,
        content: Option<(&RuleText, Option<RuleSource>)>,
    ) -> Result<(), Refusal> {
        let is_like = |rule: &Rule| name == Some(&rule.name) || content == Some((&rule.body, rule.source));
        let is_taken = self.rules.values().any(|rule| Some(rule.id) != own && is_like(rule));
        if is_taken { Err(SecurityRefusal::RuleExists.into()) } else { Ok(()) }
    }
}
