//! Restores the ruleset from a snapshot.

use crate::base::Timer;
use crate::control::Control;
use crate::ruleset::RulesetRecord;

impl Control {
    pub(crate) fn restore_ruleset(&mut self, record: RulesetRecord) {
        let ruleset = &mut self.ruleset;
        match record {
            RulesetRecord::Revision(revision, is_tried) => (ruleset.revision, ruleset.is_tried) = (revision, is_tried),
            RulesetRecord::TakenOver(kind) => _ = ruleset.files.taken_over.insert(kind),
            RulesetRecord::File(file) => _ = ruleset.files.files.insert(file.path.clone(), file),
            RulesetRecord::Deleted(path) => _ = ruleset.files.deleted.insert(path),
            RulesetRecord::Trial(trial) => {
                self.timers.set(trial.until, Timer::RulesetTrial);
                ruleset.trial = Some(trial);
            }
            RulesetRecord::Edit(edit) => {
                if let Some(trial) = &mut ruleset.trial {
                    trial.edits.make_mut().push(edit);
                }
            }
            RulesetRecord::Result(result) => ruleset.results.push_back(result),
            RulesetRecord::Host(host) => _ = ruleset.hosts.insert(host.node, host),
        }
    }
}
