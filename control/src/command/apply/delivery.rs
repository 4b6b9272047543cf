//! State transitions of deliveries: when a delivery may be sent, and how it ends.
//!
//! A delivery that may have reached its agent is sent again in four cases only:
//!
//! - The agent reported that it did nothing.
//! - The owner reported that it wrote nothing.
//! - The agent proved in a later session that it did not execute the message and no longer can: see `fallback`.
//! - The earlier message can no longer take effect: see `fallback`.
//!
//! `evidence` checks the reports of agents and owners. `task_offer` has the rules for agents without a connection.

use std::collections::BTreeMap;

use crate::agent::apply::refused;
use crate::base::{AgentId, CommandId, Millis, NodeId, Refusal, Timestamp};
use crate::command::apply::upgrade::INSTALL_WITHIN;
use crate::command::{
    CommandKind, Deliveries, Delivery, DeliveryQueue, EffectWindow, MarkSent, MessageFormat, Reason, Rollout, Send,
    SendRecord, SendState, Stage,
};
use crate::control::{ApplyContext, Control};
use crate::log::{Dispatch, Event, Outcome};

/// Timeout for the evidence of a sent delivery: 120 s. A restart may include a slow stop, a retry and a change of the
/// node.
pub(crate) const PROVE_WITHIN: Millis = Millis::from_secs(120);

impl Control {
    /// Adds a command to the delivery queue of an agent. Returns the earlier command that shares its send with this
    /// one, if there is one.
    pub(crate) fn enqueue(
        &mut self,
        agent: AgentId,
        command: CommandId,
        kind: CommandKind,
        context: &mut ApplyContext,
    ) -> Option<CommandId> {
        let coalesces = match kind {
            CommandKind::Restart | CommandKind::Reconnect => true,
            // Each of them has content of its own, and a connection carries one message for each send.
            CommandKind::ActiveResponse => self.agents.get(agent).is_some_and(|agent| agent.is_polling()),
            CommandKind::Upgrade | CommandKind::Configuration => false,
        };
        let added = self.commands.enqueue(agent, command, kind, coalesces, context.now);
        if added.has_new_head {
            self.offer(agent, context);
        }
        added.coalesced_into
    }

    /// Like [`Control::enqueue`], for all agents of a new command. Their ids must ascend. Returns the deliveries.
    ///
    /// Most agents have no queue yet. They all share one, until it changes for an agent. No record of an agent is read:
    /// with 100,000 agents, the cache misses would take most of the time.
    pub(super) fn enqueue_all(
        &mut self,
        agents: &[AgentId],
        command: CommandId,
        kind: CommandKind,
        context: &mut ApplyContext,
    ) -> Deliveries {
        let mut deliveries = Deliveries::all(agents, Delivery::queued(context.now, context.index, None));
        let mut queue = DeliveryQueue::default();
        queue.add(command, kind, 0, false, context.now);
        for busy in self.commands.start_queues(agents, queue) {
            if let Some(carrier) = self.enqueue(busy, command, kind, context)
                && let Some(delivery) = deliveries.get_mut(&busy)
            {
                delivery.coalesced_into = Some(carrier);
            }
        }
        context.events.push(Event::CommandQueued { command });
        deliveries
    }

    /// Reports the next delivery to the agent's owner, if the agent has one.
    pub(super) fn offer(&self, agent: AgentId, context: &mut ApplyContext) {
        context.events.extend(self.sendable(agent).map(Event::DeliveryQueued));
    }

    /// Returns the next delivery for this agent, if its owner may send it now.
    pub fn sendable(&self, agent: AgentId) -> Option<Dispatch> {
        let queue = self.commands.queue(agent)?;
        let (record, head) = (self.agents.get(agent)?, queue.head()?);
        let session = record.session.as_ref().filter(|_| !self.awaits_backlog(agent, head))?;
        let may_be_sent = match &head.sending {
            SendState::Waiting(from) => *from <= self.clock && !queue.is_blocked(),
            SendState::Sent(sent) => {
                head.is_falling_back() && sent.epoch == session.epoch && self.allows_fallback(head)
            }
        };
        let format = match (head.kind, &head.fallback_reason) {
            (CommandKind::ActiveResponse, _) | (_, Some(_)) => MessageFormat::execd(record.info.version.as_ref()),
            (kind, None) => kind.format(),
        };
        let (node, epoch) = (session.node, session.epoch);
        let (command, kind, attempt) = (head.command, head.kind, head.attempts + 1);
        may_be_sent.then_some(Dispatch { agent, node, epoch, command, kind, format, attempt })
    }

    pub(crate) fn mark_sent(&mut self, mark: &MarkSent, context: &mut ApplyContext) -> Outcome {
        refused(mark.sends.iter().map(|send| (send.agent, self.send(send, context))))
    }

    fn send(&mut self, send: &Send, context: &mut ApplyContext) -> Result<(), Refusal> {
        if self.agents.get(send.agent).is_some_and(|agent| agent.is_polling()) {
            return self.permit_offer(send, context);
        }
        self.check_epoch(send.agent, send.epoch)?;
        let is_requested = |dispatch: &Dispatch| {
            dispatch.command == send.command && send.attempt.is_none_or(|attempt| attempt == dispatch.attempt)
        };
        let dispatch = self.sendable(send.agent).filter(is_requested).ok_or(Refusal::NotQueued)?;
        let had_version = dispatch.kind == CommandKind::Upgrade && self.reports_target_version(send.agent);
        // Entries of earlier versions keep their meaning: they have no attempt numbers and one message format for each
        // kind. A snapshot that such a version took after the entry restores the same state.
        let is_counted = send.attempt.is_some();
        let format = is_counted.then_some(dispatch.format);
        let is_watched = dispatch.kind == CommandKind::Restart && is_counted;
        let prove_within = if dispatch.kind == CommandKind::Upgrade { INSTALL_WITHIN } else { PROVE_WITHIN };
        let fresh = SendRecord {
            epoch: send.epoch,
            prove_by: context.now.plus(prove_within),
            kept_alive: false,
            shutdown_seen: false,
            index: context.index,
            was_heard: false,
            format,
            watch: is_watched.then(|| EffectWindow::since(context.now)),
            late_startup: None,
            had_version,
            heard: send.heard,
            survived_at: None,
            undecided_at: None,
            is_downloaded: None,
        };
        let fallback_reason = self.commands.change_head(send.agent, context.now, |head| {
            if is_counted {
                head.attempts = dispatch.attempt;
            }
            let sent = match head.sent() {
                // A second message for the same restart in the same session: evidence for one counts for the other.
                Some(first) => {
                    SendRecord { prove_by: fresh.prove_by, format: fresh.format, watch: fresh.watch, ..first.clone() }
                }
                None => fresh,
            };
            head.sending = SendState::Sent(sent);
            head.fallback_reason.clone()
        });
        let fallback_reason = fallback_reason.ok_or(Refusal::NotQueued)?;
        self.note_process(send.agent);
        self.commands.update_head(send.agent, context.at(), |delivery| {
            delivery.mark_sent(send.epoch, context.now, format, fallback_reason.as_ref());
        });
        context.events.push(Event::DeliverySent(dispatch));
        Ok(())
    }

    /// Allows the next attempt for the head at `from`. Ends the deliveries of commands whose deadline has passed.
    pub(super) fn requeue(&mut self, agent: AgentId, from: Timestamp, reason: &Reason, context: &mut ApplyContext) {
        self.commands.change_head(agent, context.now, |head| head.sending = SendState::Waiting(from));
        self.commands.update_head(agent, context.at(), |delivery| {
            delivery.stage = Stage::Queued;
            delivery.reason = Some(reason.clone());
        });
        let Some(head) = self.commands.head(agent) else { return };
        let late = |id: &CommandId| self.commands.get(*id).is_none_or(|command| command.head.is_over(context.now));
        let late: Vec<_> = head.commands().filter(late).collect();
        self.end_unsent(agent, &late, context);
        self.take_back_from_absent(agent, context);
        self.offer(agent, context);
    }

    /// Handles the timer of a queue's head.
    pub(crate) fn wake_queue(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let Some(head) = self.commands.head(agent) else { return };
        match &head.sending {
            SendState::Sent(sent) if sent.prove_by <= context.now => {
                if self.review_or_postpone(agent, head.commands().count(), context) {
                    self.no_evidence(agent, context);
                }
            }
            SendState::Sent(_) => {}
            SendState::Waiting(_) => self.offer(agent, context),
        }
    }

    /// Ends the unsent deliveries of commands that have expired or were stopped. The commands are processed in this
    /// order.
    pub(crate) fn stop_sending(&mut self, commands: &[CommandId], context: &mut ApplyContext) {
        let mut queued: BTreeMap<AgentId, Vec<CommandId>> = BTreeMap::new();
        for id in commands {
            if self.commands.is_sent_directly(*id) {
                self.stop_response(*id, context);
                continue;
            }
            let Some(command) = self.commands.get(*id) else { continue };
            if command.head.configuration.is_some() {
                self.stop_configuration(*id, context);
                continue;
            }
            let (stage, reason) = command.head.end_of_unsent(None);
            if !self.stop_or_postpone(*id, context) {
                continue;
            }
            let Some(command) = self.commands.get(*id) else { continue };
            let mut held = Vec::new();
            for (agent, delivery) in &command.deliveries {
                match delivery.stage {
                    Stage::Held => held.push(*agent),
                    Stage::Queued => queued.entry(*agent).or_default().push(*id),
                    _ => {}
                }
            }
            for agent in held {
                self.commands.stop_waiting_for(agent, *id);
                self.end(agent, *id, stage, &reason, context);
            }
        }
        // The other commands in the queue of an agent may share the send, and then their deliveries change too.
        let mut others = 0;
        for (agent, commands) in queued {
            if self.fits_in_one_review(others, context) {
                let waiting = self.commands.queue(agent).map_or(0, |queue| queue.commands().count());
                others += waiting.saturating_sub(commands.len());
                self.end_unsent(agent, &commands, context);
            } else {
                commands.into_iter().for_each(|id| _ = self.backlog.stops.insert(id, ()));
            }
        }
        self.count_review(others, context);
    }

    /// Ends the deliveries of these commands that wait in a queue. Other commands that share their send stay.
    fn end_unsent(&mut self, agent: AgentId, commands: &[CommandId], context: &mut ApplyContext) {
        let (commands, has_new_head) = self.commands.take_out(agent, commands, context.at());
        for command in commands {
            let reason =
                self.commands.update(agent, command, context.at(), |delivery| delivery.reason.clone()).flatten();
            if let Some((stage, reason)) = self.commands.get(command).map(|command| command.head.end_of_unsent(reason))
            {
                self.end(agent, command, stage, &reason, context);
            }
        }
        if has_new_head {
            self.offer(agent, context);
        }
    }

    /// Ends all open deliveries of a removed agent. They prove nothing, so other agents replace it as canaries.
    pub(crate) fn end_queue(&mut self, agent: AgentId, stage: Stage, reason: &Reason, context: &mut ApplyContext) {
        self.withdraw_configuration(agent, reason, context);
        let Some(queue) = self.commands.remove_queue(agent) else { return };
        for command in queue.commands() {
            self.end(agent, command, stage, reason, context);
            self.commands.progress(command, Rollout::take_back);
        }
    }

    /// Ends the head of a queue, and reports the next item to the owner. The next item may have to wait until the
    /// effect of the ended one is certain.
    pub(super) fn settle(&mut self, agent: AgentId, stage: Stage, reason: &Reason, context: &mut ApplyContext) {
        let Some(head) = self.commands.remove_head(agent, stage, context.now) else { return };
        for command in head.commands() {
            self.end(agent, command, stage, reason, context);
        }
        self.take_back_from_absent(agent, context);
        self.offer(agent, context);
    }

    pub(crate) fn end(
        &mut self,
        agent: AgentId,
        command: CommandId,
        stage: Stage,
        reason: &Reason,
        context: &mut ApplyContext,
    ) {
        self.commands.update(agent, command, context.at(), |delivery| {
            delivery.stage = stage;
            delivery.reason = Some(reason.clone());
        });
        context.events.push(Event::DeliveryEnded { agent, command, stage });
        context.concerned.insert(command);
    }

    /// Returns the deliveries that this node may request to send. A node reads them if it missed events.
    pub fn queued_on(&self, node: NodeId) -> impl Iterator<Item = Dispatch> {
        let dispatches = self.commands.queues().filter_map(|(agent, _)| self.sendable(agent));
        dispatches.filter(move |dispatch| dispatch.node == node)
    }

    /// Like [`Control::queued_on`], for the deliveries of one command.
    pub fn queued_of(&self, command: CommandId, node: NodeId) -> impl Iterator<Item = Dispatch> {
        let agents = self.commands.get(command).into_iter().flat_map(|command| command.deliveries.keys().copied());
        let owned = agents.filter(move |agent| self.agents.has_session_on(*agent, node));
        owned.filter_map(|agent| self.sendable(agent)).filter(move |dispatch| dispatch.command == command)
    }
}

#[cfg(test)]
mod active_response_tests;
#[cfg(test)]
mod tests;
