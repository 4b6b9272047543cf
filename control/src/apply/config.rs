//! Applies a plan of the configuration: all of it, or nothing.
//!
//! Each step becomes the changes that a user would make one by one. They have their usual permissions, checks and audit
//! records, but are applied to a copy of the state.

mod fingerprint;
mod steps;

use crate::base::{ConfigRefusal, Refusal, RulesetRefusal, ShortText};
use crate::config::{ApplyConfig, ConfigSteps, HeldSteps, RefusedStep};
use crate::control::{ApplyContext, Control};
use crate::log::{Change, Outcome};
use crate::ruleset::{ProposeRuleset, RulesetChange, RulesetTrial, TrialReport, Verdict};
use crate::security::Permissions;

/// The state after the steps, and what they have added to the context.
struct Changed {
    state: Control,
    context: ApplyContext,
}

impl Control {
    pub(super) fn apply_config(&mut self, apply: &ApplyConfig, context: &mut ApplyContext) -> Outcome {
        self.try_config(apply, context).map_err(|refused| refused.refusal).into()
    }

    /// Checks whether this state accepts a plan. Without permissions, it makes only the other checks.
    ///
    /// # Errors
    /// The refusal that the change would have, with its step.
    pub fn check_config(&self, apply: &ApplyConfig, permissions: Option<&Permissions>) -> Result<(), RefusedStep> {
        let mut context = ApplyContext::new(self.index.next(), self.clock, self.level);
        if let Some(permissions) = permissions {
            context.permissions = permissions.clone();
        }
        self.clone().try_config(apply, &mut context)
    }

    /// Returns the state after the steps of a plan, unless one is refused. Its rules have moved no agents yet.
    pub fn after_config(&self, steps: &ConfigSteps) -> Option<Self> {
        let context = ApplyContext::new(self.index.next(), self.clock, self.level);
        self.after_steps(steps, &context).ok().map(|changed| changed.state)
    }

    fn try_config(&mut self, apply: &ApplyConfig, context: &mut ApplyContext) -> Result<(), RefusedStep> {
        // The steps also run before a trial: no host should load rules of a plan that cannot be applied.
        let mut changed = self.after_steps(&apply.steps, context)?;
        apply.ruleset.iter().try_for_each(|edit| edit.authorize(&context.permissions))?;
        let files = self.ruleset.files.edited(&apply.ruleset, context.index).map_err(Refusal::from)?;
        if !self.ruleset.files.is_same(&files) {
            let propose = ProposeRuleset { staged: None, edits: apply.ruleset.clone(), is_strict: false };
            if self.ruleset.trial.is_some() || self.ruleset_hosts().next().is_some() {
                let held = HeldSteps { steps: apply.steps.clone(), run_as: context.run_as.clone() };
                return Ok(self.propose_ruleset(&propose, Some(held), context)?);
            }
            // No host can try the files. As after an import, each later one does before it keeps them.
            let charged = self.charged_user(context);
            changed.state.ledger = changed.state.ledger.with_ruleset(&self.ruleset.files, &files, charged)?;
            changed.state.set_ruleset(files, context.index, false);
            let change = Change::Ruleset(RulesetChange::Propose(propose));
            changed.state.record_step(self, (&change, &Outcome::Done), context);
        }
        self.keep_steps(changed, context);
        Ok(())
    }

    /// Applies a verdict. If it accepts a trial with steps, these and the ruleset take effect together, or not at all.
    pub(super) fn judge_with_steps(&mut self, report: &TrialReport, context: &mut ApplyContext) -> Outcome {
        let is_accepted = |trial: &&RulesetTrial| trial.is_judged_by(report) && report.verdict == Verdict::Accepted;
        let trial = self.ruleset.trial.as_ref().filter(is_accepted);
        let changed = trial.and_then(|trial| Some(self.after_held_steps(trial, trial.held.as_ref()?, context)));
        let mut report = report.clone();
        match changed {
            Some(Ok(changed)) => self.keep_steps(changed, context),
            Some(Err(reason)) => {
                report.verdict = Verdict::Refused(RulesetRefusal::PlanRefused);
                report.messages = vec![ShortText::truncated(&reason)];
            }
            None => {}
        }
        self.change_ruleset(&RulesetChange::Judge(report), context)
    }

    /// Like [`Control::after_steps`], with the permissions that the author of a trial has now. The error is a text for
    /// the result of the trial.
    fn after_held_steps(
        &self,
        trial: &RulesetTrial,
        held: &HeldSteps,
        context: &ApplyContext,
    ) -> Result<Changed, String> {
        let mut of_author = ApplyContext::new(context.index, context.now, self.level);
        (of_author.run_as, of_author.address) = (held.run_as.clone(), trial.address.clone());
        if let Some(author) = &trial.author {
            let permissions = match &trial.api_key {
                Some(key) => self.security.permissions_of_key_at(key.id, context.now),
                None => self.security.permissions_with(author, held.run_as.as_deref()),
            };
            of_author.permissions = permissions.map_err(|refusal| refusal.to_string())?;
        }
        let changed = self.after_steps(&held.steps, &of_author);
        context.work.elsewhere.add(of_author.work.total());
        changed.map_err(|RefusedStep { step, refusal }| match step.and_then(|step| held.steps.list.get(step)) {
            Some(step) => format!("{step}: {refusal}"),
            None => refusal.to_string(),
        })
    }

    /// Applies the steps to a copy of the state. It shares all unchanged data.
    fn after_steps(&self, steps: &ConfigSteps, outer: &ApplyContext) -> Result<Changed, RefusedStep> {
        outer.permissions.check_size(self.level)?; // they may have grown during a trial
        if steps.list.len() > ConfigSteps::LIMIT {
            return Err(Refusal::from(ConfigRefusal::TooManySteps).into());
        }
        if self.config_fingerprint(&steps.parts) != steps.fingerprint {
            return Err(Refusal::from(ConfigRefusal::Changed).into());
        }
        let (mut state, mut context) = (self.clone(), ApplyContext::new(outer.index, outer.now, self.level));
        context.set_permissions(outer.permissions.clone());
        context.work.budget = self.entry_budget(outer);
        (context.run_as, context.address) = (outer.run_as.clone(), outer.address.clone());
        // A user may lack a permission between two steps. Only the result can end its enrollment tokens.
        state.enrollment_tokens.clear();
        let taken = steps.list.iter().enumerate().try_for_each(|(number, step)| {
            state.take_config_step(step, &mut context).map_err(|refusal| RefusedStep { step: Some(number), refusal })
        });
        // A refused plan has taken its time too. Both contexts may have counted the policies.
        outer.work.elsewhere.add(context.work.total().saturating_sub(outer.work.permissions.get()));
        taken?;
        state.enrollment_tokens = self.enrollment_tokens.clone();
        state.revoke_orphaned_tokens(context.now);
        Ok(Changed { state, context })
    }

    fn keep_steps(&mut self, changed: Changed, context: &mut ApplyContext) {
        self.continue_as(changed.state);
        context.events.extend(changed.context.events);
        context.concerned.extend(changed.context.concerned);
        context.work.skipped_agents.get_mut().extend(changed.context.work.skipped_agents.take());
    }
}

#[cfg(test)]
mod tests;
