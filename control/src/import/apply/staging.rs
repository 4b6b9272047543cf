//! Imports in several parts. One log entry applies all parts or none.

use crate::base::{CommitImport, FeatureLevel, IdempotencyKey, Refusal, RulesetRefusal, SecurityRefusal, Shared};
use crate::control::{ApplyContext, Control};
use crate::import::{Draft, ImportPart, Imported, StageImport, StagedPart};
use crate::log::Outcome;
use crate::security::apply::authorization::authorize_part;

impl Control {
    pub(crate) fn stage_import(&mut self, stage: &StageImport, context: &ApplyContext) -> Outcome {
        self.stage_part(stage, context).map_or_else(Outcome::Refused, |()| Outcome::Done)
    }

    fn stage_part(&mut self, stage: &StageImport, context: &ApplyContext) -> Result<(), Refusal> {
        let (import, number, bytes) = (self.within_author(stage.import, context), stage.number, stage.part.bytes());
        let (at, author) = (context.now, self.share_owner(context));
        let mut part = StagedPart { import, number, at, bytes, part: stage.part.clone(), author, agents: None };
        let new = if let ImportPart::NewAgents(new) = &*stage.part { Some(new) } else { None };
        self.check_staging_quota(&part, new.is_some(), &context.permissions)?;
        let staging = &self.staging;
        if !new.map_or_else(|| staging.has_capacity_for(&part), |new| staging.has_capacity_for_new(&part, new.count()))
        {
            return Err(Refusal::StagingFull);
        }
        // Parts of all kinds update the draft, so that little is left for the commit.
        let mut draft = staging.draft_before(&part, &self.agents);
        if let Some(new) = new {
            part.part = Shared::new(ImportPart::Agents(new.rest()));
            self.draft_agents(new, draft.get_or_insert_with(|| Draft::new(&self.agents)), &mut part, context)?;
        }
        self.defer_drafted_agents(context);
        self.staging.stage(part, &mut self.timers);
        self.staging.set_draft(import, draft);
        Ok(())
    }

    /// Applies all parts in order, as if each had been proposed alone. If a part is refused, no part has an effect. In
    /// both cases all parts are removed. They stay if the import has to wait for the trial of a ruleset.
    pub(crate) fn commit_import(&mut self, commit: &CommitImport, context: &mut ApplyContext) -> Outcome {
        let import = self.within_author(commit.import, context);
        let Some(parts) = self.staging.whole(import, commit.parts) else {
            return Outcome::Refused(Refusal::ImportIncomplete);
        };
        // The author may have lost a permission since the parts arrived.
        if let Some(refusal) = parts.values().find_map(|part| authorize_part(&context.permissions, &part.part).err()) {
            return Outcome::Refused(refusal);
        }
        let groups = parts.values().flat_map(|part| match &*part.part {
            ImportPart::Agents(import) => &import.groups[..],
            ImportPart::File(_) | ImportPart::Security(_) | ImportPart::Ruleset(_) | ImportPart::NewAgents(_) => &[],
        });
        if let Err(refusal) = self.check_group_quota(&groups.cloned().collect::<Vec<_>>(), context) {
            return Outcome::Refused(refusal);
        }
        // Administrators import whole installations, which cannot be split.
        if !context.permissions.is_administrator()
            && let Err(refusal) =
                self.reserve_work(context, || self.import_cost(parts.values().map(|part| &*part.part)))
        {
            return Outcome::Refused(refusal);
        }
        let before = self.ruleset.clone();
        if let Err(refusal) = self.import_ruleset(parts.values(), context) {
            if refusal != RulesetRefusal::Busy {
                self.staging.discard(import, &mut self.timers);
            }
            return Outcome::Refused(refusal.into());
        }
        let draft = self.staging.draft(import, &self.agents);
        self.staging.discard(import, &mut self.timers);
        // The copy shares all unchanged data, so it costs no more than the import itself.
        let (mut next, events) = (self.clone(), context.events.len());
        if let Some(Err(conflicts)) = draft.map(|draft| next.register_draft(draft, parts.values())) {
            self.ruleset = before;
            return Outcome::Imported(conflicts);
        }
        let mut result = Imported::default();
        for part in parts.values() {
            if !next.take_part(&part.part, &mut result, context) {
                context.events.truncate(events);
                self.ruleset = before;
                result.stopped_by = Some(part.number);
                return Outcome::Imported(result);
            }
        }
        self.ruleset = before;
        if let Err(refusal) = next.charge_since(self, self.charged_user(context)) {
            context.events.truncate(events);
            return Outcome::Refused(refusal);
        }
        let has_agents = parts.values().any(|part| matches!(*part.part, ImportPart::Agents(_)));
        if has_agents && next.level >= FeatureLevel::FLEET_MAINTENANCE {
            next.imported_at = next.imported_at.or(Some(context.index));
        }
        if let Some(at) = parts.values().filter(|part| part.agents.is_some()).map(|part| part.at).min() {
            next.follow_rules_since(at, context);
        }
        self.continue_as(next);
        self.revoke_orphaned_tokens(context.now);
        Outcome::Imported(result)
    }

    pub(crate) fn discard_import(&mut self, import: IdempotencyKey, context: &ApplyContext) -> Outcome {
        let import = self.within_author(import, context);
        self.staging.discard(import, &mut self.timers);
        Outcome::Done
    }

    /// Applies one part. Returns whether it was applied completely, except for the conflicts that it allows to skip.
    fn take_part(&mut self, part: &ImportPart, result: &mut Imported, context: &mut ApplyContext) -> bool {
        match part {
            ImportPart::Agents(import) => {
                let refused = self.import_agents(import, context).refused;
                let is_taken = refused.is_empty() || import.skip_conflicts;
                result.agents.extend(refused);
                is_taken
            }
            ImportPart::File(put) => {
                if let Outcome::Refused(refusal) = self.put_group_file(put, context) {
                    result.file = Some(refusal);
                }
                result.file.is_none()
            }
            ImportPart::Security(import) => {
                let refused = self.security.import(import, context).refused;
                // Earlier levels continue without a part that sets a reserved password.
                let is_ignored = |refusal| {
                    context.level < FeatureLevel::V0_4 && refusal == Refusal::from(SecurityRefusal::ReservedPassword)
                };
                let is_taken =
                    refused.iter().all(|it| import.skip_conflicts && (it.is_conflict() || is_ignored(it.refusal)));
                result.objects.extend(refused);
                is_taken
            }
            ImportPart::Ruleset(_) => true, // a file can have several parts, so they were applied together
            ImportPart::NewAgents(_) => true, // never stored in this form
        }
    }
}

#[cfg(test)]
mod tests;
