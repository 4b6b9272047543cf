//! Postpones changes that affect very many deliveries to later ticks. One timer or one lost node can affect all unfinished
//! commands.
//!
//! A *review* updates the deliveries of one agent after its connection, groups or windows have changed. An agent gets no send
//! permit while its review is postponed, and a command gets none while its stop is postponed. Rollouts release nothing while any
//! review is postponed, because the review may find a failure. Deliveries that were already released to other agents can still be
//! sent.

use crate::base::{AgentId, CommandId, FeatureLevel};
use crate::command::{DeliveryQueueItem, Stage};
use crate::control::{ApplyContext, Control};

impl Control {
    /// Returns whether the entry may change this many deliveries of an agent. If not, a tick reviews the agent.
    pub(crate) fn review_or_postpone(&mut self, agent: AgentId, deliveries: usize, context: &ApplyContext) -> bool {
        let is_now = self.count_review(deliveries, context);
        if !is_now {
            self.backlog.reviews.insert(agent, deliveries);
        }
        is_now
    }

    /// Returns whether the entry may end the unsent deliveries of a command. If not, a tick ends them.
    pub(super) fn stop_or_postpone(&mut self, id: CommandId, context: &ApplyContext) -> bool {
        let unsent =
            self.commands.get(id).map_or(0, |command| command.count(Stage::Held) + command.count(Stage::Queued));
        // After a restore from a snapshot, the timer of a postponed command can fire once more.
        let is_now = !self.backlog.stops.contains(id) && self.count_review(unsent as usize, context);
        if !is_now {
            self.backlog.stops.insert(id, ());
        }
        is_now
    }

    /// Returns whether the entry may end the held deliveries of a staged version. If not, a tick decides again, and
    /// nothing is released until then. For other commands, [`Control::stop_or_postpone`] is asked during the stop.
    pub(super) fn end_version_or_postpone(&mut self, id: CommandId, context: &ApplyContext) -> bool {
        let command = self.commands.get(id).filter(|_| context.level >= FeatureLevel::V0_6);
        let holds = command.is_some_and(|it| it.head.configuration().is_some() && it.count(Stage::Held) > 0);
        !holds || self.stop_or_postpone(id, context)
    }

    /// Lets a rollout look for its next deliveries, in this entry or in a later tick.
    pub(crate) fn continue_or_postpone(&mut self, id: CommandId, context: &mut ApplyContext) {
        if self.allows_deliveries(context) {
            self.count_search(self.commands.get(id).map_or(0, |command| command.count(Stage::Held) as usize), context);
            context.concerned.insert(id);
        } else {
            self.backlog.rollouts.insert(id, ());
        }
    }

    /// Checks whether the head of an agent's queue must not be sent before postponed work is done.
    pub(super) fn awaits_backlog(&self, agent: AgentId, head: &DeliveryQueueItem) -> bool {
        self.backlog.reviews.contains(agent)
            || (head.sent().is_none() && head.commands().any(|command| self.backlog.stops.contains(command)))
    }

    /// Does as much of the postponed work as one entry may.
    pub(crate) fn continue_postponed(&mut self, context: &mut ApplyContext) {
        while self.allows_reviews(context)
            && let Some((command, ())) = self.backlog.stops.pop()
        {
            self.stop_sending(&[command], context);
        }
        let had_reviews = !self.backlog.reviews.is_empty();
        while self.allows_reviews(context)
            && let Some((agent, deliveries)) = self.backlog.reviews.pop()
        {
            // Each step does only what the present state requires, so the cause of the review is not needed.
            self.end_waiting_for(agent, context);
            self.take_back_from_absent(agent, context);
            self.take_back_from_closed(agent, context);
            self.wake_queue(agent, context);
            self.offer(agent, context);
            self.count_review(deliveries, context);
        }
        if had_reviews && self.backlog.reviews.is_empty() {
            for command in self.commands.iter().filter(|command| command.count(Stage::Held) > 0) {
                self.backlog.rollouts.insert(command.head.id, ());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Epoch, Millis, Refusal, Selector};
    use crate::command::{CommandKind, Offline, RolloutAction, RolloutPlan};
    use crate::log::Change;
    use crate::testing::{Script, node};

    /// Returns a rollout that has released the first of two agents, and this agent with its epoch.
    fn rollout() -> (Script, CommandId, (AgentId, Epoch)) {
        let mut script = Script::new();
        script.lease = Millis::from_secs(365 * 86_400);
        let [first, _] = [1, 2].map(|node| {
            script.node(node);
            script.connected(node)
        });
        let plan = RolloutPlan { max_in_flight: Some(1), offline: Offline::Wait, ..script.plan() };
        let command = script.roll_out(Selector::All, plan).unwrap().command;
        (script, command, first)
    }

    /// Runs a transition in an entry that has reached its limit, and continues from a snapshot.
    fn at_the_limit(script: &mut Script, transition: impl FnOnce(&mut Control, &mut ApplyContext)) {
        let mut context = ApplyContext::new(script.control.index, script.now, script.control.level);
        context.work.reviews.add(usize::MAX / 2);
        script.control.clock = script.now;
        transition(&mut script.control, &mut context);
        script.control.advance_commands(&mut context);
        script.control = script.control.without_parts(&[]);
        assert!(script.control.has_backlog());
    }

    fn stages(script: &Script, command: CommandId) -> [Stage; 2] {
        [1, 2].map(|agent| script.delivery(command, AgentId::new(agent)).stage)
    }

    #[test]
    fn command_is_not_sent_while_its_stop_waits() {
        let (mut script, command, (agent, epoch)) = rollout();
        script.now = script.plan().deadline.plus(Millis::new(1));
        at_the_limit(&mut script, Control::run_due_timers);
        assert_eq!(script.send(agent, epoch, command), Err(Refusal::NotQueued));
        assert_eq!(stages(&script, command), [Stage::Queued, Stage::Held]);
        script.pass(1);
        assert_eq!((stages(&script, command), script.control.has_backlog()), ([Stage::Expired; 2], false));
    }

    #[test]
    fn timers_before_a_change_leave_most_work_to_a_tick() {
        for (level, is_postponed) in [(FeatureLevel::V0_5, false), (FeatureLevel::NEWEST, true)] {
            let mut script = Script::at_level(level);
            script.lease = Millis::from_secs(365 * 86_400);
            script.node(1);
            (0..500).for_each(|_| _ = script.connected(1));
            let plan = RolloutPlan { max_in_flight: Some(1), ..script.plan() };
            (0..40).for_each(|_| _ = script.roll_out(Selector::All, plan).unwrap());
            script.now = plan.deadline.plus(Millis::new(1));
            let is_finished = |script: &Script| script.control.commands().all(|command| command.is_finished());
            let mut ticked = script.clone();
            ticked.apply(Change::Tick);
            script.apply(Change::CreateGroup("web".parse().unwrap()));
            assert_eq!([&ticked, &script].map(is_finished), [true, !is_postponed]);
            script.pass(1);
            assert!(is_finished(&script));
        }
    }

    #[test]
    fn cancel_of_a_widely_shared_send_takes_several_entries() {
        let mut script = Script::new();
        script.lease = Millis::from_secs(86_400);
        script.node(1);
        let agents: Vec<_> = (0..1_100).map(|_| script.connected(1)).collect();
        let commands: Vec<_> =
            (0..101).map(|_| script.issue(CommandKind::Restart, Selector::All).unwrap().command).collect();
        let (last, epoch) = agents[1_099];

        script.control_rollout(commands[0], RolloutAction::Cancel);
        assert_eq!(script.control.command(commands[0]).unwrap().count(Stage::Queued), 100);
        assert_eq!(script.send(last, epoch, commands[0]), Err(Refusal::NotQueued));

        script.pass(2_000);
        assert_eq!(script.delivery(commands[0], last).stage, Stage::Cancelled);
        assert_eq!(script.delivery(commands[2], last).coalesced_into, Some(commands[1]));
        assert_eq!(script.send(last, epoch, commands[1]), Ok(()));
    }

    #[test]
    fn rollout_continues_after_a_postponed_review() {
        let (mut script, command, _) = rollout();
        at_the_limit(&mut script, |control, context| control.lose_node(node(1), context));
        assert_eq!(stages(&script, command), [Stage::Queued, Stage::Held]);
        script.pass(1);
        assert_eq!((stages(&script, command), script.control.has_backlog()), ([Stage::Held, Stage::Queued], false));
    }

    #[test]
    fn returning_agent_gets_its_delivery_after_the_review() {
        let (mut script, command, (agent, _)) = rollout();
        at_the_limit(&mut script, |control, context| control.lose_node(node(1), context));
        let epoch = script.connect(agent, 2);
        assert_eq!(script.send(agent, epoch, command), Err(Refusal::NotQueued));
        script.pass(1);
        assert!(script.offered().iter().any(|dispatch| dispatch.agent == agent));
        assert_eq!(script.send(agent, epoch, command), Ok(()));
    }

    #[test]
    fn postponed_timeout_has_the_usual_effect() {
        let (mut script, command, (agent, epoch)) = rollout();
        script.send(agent, epoch, command).unwrap();
        script.now = script.control.next_due().unwrap();
        let mut usual = script.clone();
        at_the_limit(&mut script, Control::run_due_timers);
        let before = script.control.delivery_queue(agent).cloned();
        script.pass(0);
        usual.pass(0);
        assert_ne!(script.control.delivery_queue(agent), before.as_ref());
        assert_eq!(script.control.delivery_queue(agent), usual.control.delivery_queue(agent));
    }
}
