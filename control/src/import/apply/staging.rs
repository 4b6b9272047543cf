//! Imports in several parts. One log entry applies all parts or none.

use crate::base::{CommitImport, FeatureLevel, IdempotencyKey, Refusal, RulesetRefusal};
use crate::control::{ApplyContext, Control};
use crate::import::{ImportPart, Imported, StageImport, StagedPart};
use crate::log::Outcome;
use crate::security::apply::authorization::authorize_part;
use crate::security::apply::is_denied;

impl Control {
    pub(crate) fn stage_import(&mut self, stage: &StageImport, context: &ApplyContext) -> Outcome {
        let StageImport { import, number, part } = stage;
        let (import, bytes) = (self.within_author(*import, context), part.bytes());
        let author = self.share_owner(context);
        let part = StagedPart { import, number: *number, at: context.now, bytes, part: part.clone(), author };
        if let Err(refusal) = self.check_staging_quota(&part, &context.permissions) {
            return Outcome::Refused(refusal);
        }
        if !self.staging.has_capacity_for(&part) {
            return Outcome::Refused(Refusal::StagingFull);
        }
        self.staging.stage(part, &mut self.timers);
        Outcome::Done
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
            ImportPart::File(_) | ImportPart::Security(_) | ImportPart::Ruleset(_) => &[],
        });
        if let Err(refusal) = self.check_group_quota(&groups.cloned().collect::<Vec<_>>(), context) {
            return Outcome::Refused(refusal);
        }
        let before = self.ruleset.clone();
        if let Err(refusal) = self.import_ruleset(parts.values(), context) {
            if refusal != RulesetRefusal::Busy {
                self.staging.discard(import, &mut self.timers);
            }
            return Outcome::Refused(refusal.into());
        }
        self.staging.discard(import, &mut self.timers);
        // The copy shares all unchanged data, so it costs no more than the import itself.
        let (mut next, events) = (self.clone(), context.events.len());
        let mut result = Imported::default();
        for part in parts.values() {
            if !next.take_part(&part.part, &mut result, context) {
                context.events.truncate(events);
                self.ruleset = before;
                result.stopped_by = Some(part.number);
                return Outcome::Imported(result);
            }
        }
        let has_agents = parts.values().any(|part| matches!(*part.part, ImportPart::Agents(_)));
        if has_agents && next.level >= FeatureLevel::FLEET_MAINTENANCE {
            next.imported_at = next.imported_at.or(Some(context.index));
        }
        *self = next;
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
                let is_denied = refused.iter().any(|refused| is_denied(refused.refusal));
                let is_taken = refused.is_empty() || (import.skip_conflicts && !is_denied);
                result.objects.extend(refused);
                is_taken
            }
            ImportPart::Ruleset(_) => true, // a file can have several parts, so they were applied together
        }
    }
}

#[cfg(test)]
mod tests;
