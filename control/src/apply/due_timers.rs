//! Handles due timers.

use crate::agent::StatusCode;
use crate::base::{Timer, Timestamp};
use crate::control::{ApplyContext, Control};
use crate::log::EndCause;

impl Control {
    pub(crate) fn run_due_timers(&mut self, context: &mut ApplyContext) {
        // Runs all due timers, even after a long pause. Otherwise the state would have to contain the remaining ones.
        while let Some(timer) = self.take_due(context.now) {
            match timer {
                Timer::Lease(node) => {
                    self.mark_failover(node, context.now);
                    self.lose_node(node, context);
                }
                Timer::SendBefore(command) => {
                    let mut late = vec![command];
                    while let Some((_, Timer::SendBefore(next))) =
                        self.first_timer().filter(|(due, _)| *due <= context.now)
                    {
                        self.take_due(context.now);
                        late.push(next);
                    }
                    self.stop_sending(&late, context);
                }
                Timer::DeliveryQueue(agent) => self.wake_queue(agent, context),
                Timer::Configuration(agent) => self.time_out_configuration(agent, context),
                Timer::Begin(command) => self.continue_or_postpone(command, context),
                Timer::Import(import) => self.staging.discard(import, &mut self.timers),
                Timer::Return(agent) => self.disconnect_missing(agent, context),
                Timer::Retention => self.run_retention(context),
                Timer::GroupRules => self.continue_rule_pass(context),
                Timer::MaintenanceWindows => self.advance_windows(context),
                Timer::RulesetTrial => self.expire_trial(context),
                Timer::PollTimeout(agent) => self.end_session(agent, StatusCode::Silent, EndCause::Silent, context),
            }
        }
    }

    /// Returns the next timer of the whole state, and when it is due.
    pub fn first_timer(&self) -> Option<(Timestamp, Timer)> {
        let missing = self.agents.first_missing().map(|(due, agent)| (due, Timer::Return(agent)));
        let poll = self.next_poll_timeout().map(|(due, agent)| (due, Timer::PollTimeout(agent)));
        self.timers.first().into_iter().chain(self.commands.first_timer()).chain(missing).chain(poll).min()
    }

    fn take_due(&mut self, now: Timestamp) -> Option<Timer> {
        if let Some((due, timer @ (Timer::Return(_) | Timer::PollTimeout(_)))) = self.first_timer() {
            return (due <= now).then_some(timer); // it ends when the agent is disconnected
        }
        let of_commands = self.commands.first_timer();
        let is_first = of_commands.is_some_and(|first| self.timers.first().is_none_or(|other| first < other));
        if is_first { self.commands.take_due(now) } else { self.timers.take_due(now) }
    }

    /// Returns when the next timer is due. The leader then proposes a [`Change::Tick`](crate::Change::Tick).
    pub fn next_due(&self) -> Option<Timestamp> {
        self.first_timer()
            .map(|(due, _)| due)
            .into_iter()
            .chain(self.next_staged_start())
            .chain(self.backlog.due())
            .min()
    }
}
