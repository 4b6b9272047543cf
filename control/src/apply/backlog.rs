//! Works off the backlog. Only ticks do this: the leader proposes one at a time, so the steps cannot pile up in front of
//! other writes.

use crate::base::Backlog;
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;

impl Control {
    /// Returns whether earlier entries have left work to the next ticks.
    pub fn has_backlog(&self) -> bool {
        !self.backlog.is_empty()
    }

    /// Takes one step, if it is due.
    pub(super) fn continue_backlog(&mut self, context: &mut ApplyContext) -> Outcome {
        if self.backlog.due().is_none_or(|due| due > context.now) {
            return Outcome::Done;
        }
        while context.work.allows_rules()
            && let Some((agent, ())) = self.backlog.agents.pop()
        {
            context.work.rules.add(self.update_cost(agent));
            self.follow_group_rules(&[agent], context);
        }
        self.record_postponed_ends(context);
        self.continue_postponed(context);
        if self.backlog.begins_with_rollouts {
            self.continue_rollouts(context);
        }
        self.judge_waiting_reports(context);
        self.continue_rollouts(context);
        self.backlog.begins_with_rollouts ^= true;
        self.backlog.not_before = context.now.plus(context.work.pause());
        if self.backlog.is_empty() {
            self.backlog = Backlog::default(); // a snapshot has no record of it
        }
        Outcome::Done
    }

    fn continue_rollouts(&mut self, context: &mut ApplyContext) {
        while context.work.allows_checksums()
            && self.allows_deliveries(context)
            && self.allows_kinds(&context.work)
            && let Some((command, ())) = self.backlog.rollouts.pop()
        {
            self.continue_or_postpone(command, context);
            self.advance_commands(context);
        }
    }
}
