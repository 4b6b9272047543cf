//! Shares in agents, security objects and the ruleset, from [`FeatureLevel::V0_4`] on.
//!
//! Most charges follow from a comparison of the states before and after a change, so a new way to write these objects
//! needs no code here.

use super::ledger::{Item, Ledger, Pool};
use crate::base::{AgentId, BeforeAfter, FeatureLevel, Refusal, UserId, encoded_len, versions};
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;
use crate::ruleset::RulesetFiles;
use crate::security::ObjectId;

impl Control {
    /// Returns the user for whom the objects of this change count, unless the author has no shares.
    pub(crate) fn charged_user(&self, context: &ApplyContext) -> Option<UserId> {
        let is_charged = self.level >= FeatureLevel::V0_4 && self.is_limited(&context.permissions);
        is_charged.then(|| self.share_owner(context)).flatten()
    }

    /// Checks that the author's share has room for a new agent, unless it replaces one of the author's agents.
    pub(crate) fn check_agent_share(&self, replaced: &[AgentId], context: &ApplyContext) -> Result<(), Refusal> {
        let Some(user) = self.charged_user(context) else { return Ok(()) };
        let replaces_own = replaced.iter().any(|agent| self.ledger.user_of(&Item::Agent(*agent)) == Some(user));
        if replaces_own { Ok(()) } else { self.ledger.check_room(Pool::Agents, user, 1) }
    }

    /// Counts a new agent for the author's share.
    pub(crate) fn charge_agent(&mut self, id: AgentId, context: &ApplyContext) {
        if let Some(user) = self.charged_user(context) {
            self.ledger.charge(Item::Agent(id), Some(user), 0);
        }
    }

    /// Frees the share that a removed agent has used.
    pub(crate) fn release_agent(&mut self, id: AgentId) {
        self.ledger.release(&Item::Agent(id));
    }

    /// Applies a change of security objects or an import of agents, and takes it back if it exceeds a share.
    pub(crate) fn within_shares(
        &mut self,
        context: &mut ApplyContext,
        change: impl FnOnce(&mut Self, &mut ApplyContext) -> Outcome,
    ) -> Outcome {
        let user = self.charged_user(context);
        if user.is_none() && self.ledger.is_empty() {
            return change(self, context);
        }
        let (before, events) = (self.clone(), context.events.len());
        let outcome = change(self, context);
        let Err(refusal) = self.charge_since(&before, user) else { return outcome };
        self.continue_as(before);
        context.events.truncate(events);
        Outcome::Refused(refusal)
    }

    /// Counts the agents, security objects and files of the ruleset that differ from those in `before`.
    ///
    /// # Errors
    /// If they exceed a share. The caller must then discard this state.
    pub(crate) fn charge_since(&mut self, before: &Self, user: Option<UserId>) -> Result<(), Refusal> {
        let mut next = if self.ruleset.revision == before.ruleset.revision {
            self.ledger.clone()
        } else {
            self.ledger.with_ruleset(&before.ruleset.files, &self.ruleset.files, user)?
        };
        if let (Some(user), added @ 1..) = (user, self.agents.len().saturating_sub(before.agents.len())) {
            next.check_room(Pool::Agents, user, added)?; // first, because an import can have millions
            let new = self.agents.versions_since(&before.agents).filter(|agent| agent.before.is_none());
            new.filter_map(|agent| agent.after).for_each(|agent| next.charge(Item::Agent(agent.id), Some(user), 0));
        }
        let (old, new) = (&before.security, &self.security);
        next.follow(versions(&old.users, &new.users), user, |it| (ObjectId::User(it.id), ()));
        next.follow(versions(&old.roles, &new.roles), user, |it| (ObjectId::Role(it.id), ()));
        next.follow(versions(&old.policies, &new.policies), user, |it| (ObjectId::Policy(it.id), &it.body));
        next.follow(versions(&old.rules, &new.rules), user, |it| (ObjectId::Rule(it.id), &it.body));
        self.ledger = self.ledger.accept(next, user)?;
        Ok(())
    }
}

impl Ledger {
    /// Counts changed security objects. `content` returns the id of one, and the part of it that needs space.
    fn follow<T, C: PartialEq + minicbor::Encode<()>>(
        &mut self,
        changes: impl Iterator<Item = BeforeAfter<T>>,
        user: Option<UserId>,
        content: impl Fn(T) -> (ObjectId, C),
    ) {
        let changes = changes.map(|change| (change.before.map(&content), change.after.map(&content)));
        for (before, after) in changes.filter(|(before, after)| before != after) {
            if let Some((id, _)) = before {
                self.release(&Item::Security(id));
            }
            if let Some((id, content)) = after {
                self.charge(Item::Security(id), user, encoded_len(&content));
            }
        }
    }

    /// Returns the ledger after a user has edited the ruleset.
    ///
    /// # Errors
    /// If the files exceed a share.
    pub(crate) fn with_ruleset(
        &self,
        before: &RulesetFiles,
        after: &RulesetFiles,
        user: Option<UserId>,
    ) -> Result<Self, Refusal> {
        let mut next = self.clone();
        for path in before.stored_paths().filter(|path| !after.stores(path)) {
            next.release(&Item::RulesetFile(path.clone()));
        }
        for path in after.stored_paths() {
            let item = Item::RulesetFile(path.clone());
            match (before.get(path), after.get(path)) {
                (Some(old), Some(new)) if old.revision == new.revision => {}
                (_, Some(new)) => next.charge(item, user, new.content.len()),
                // The path of a deleted file stays with its user, so a full share prevents no deletion.
                (Some(_), None) => next.charge(item.clone(), self.user_of(&item), 0),
                (None, None) if before.stores(path) => {}
                (None, None) => next.charge(item, user, 0),
            }
        }
        self.accept(next, user)
    }
}

#[cfg(test)]
mod tests;
