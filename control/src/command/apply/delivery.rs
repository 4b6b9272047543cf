//! State transitions of deliveries: when a delivery may be sent, and how it ends.
//!
//! `evidence` checks the reports of agents and owners, and `command::restart` decides when a restart is sent again. Any other
//! delivery is repeated only if its owner wrote nothing. `task_offer` has the rules for agents without a connection.

use std::collections::BTreeMap;

use crate::agent::apply::refused;
use crate::base::{AgentId, CommandId, FeatureLevel, LogIndex, NodeId, Refusal, Timestamp};
use crate::command::apply::upgrade::INSTALL_WITHIN;
use crate::command::{
    Arrivals, Attempt, CommandKind, Deliveries, Delivery, DeliveryQueue, EffectWindow, Input, MarkSent, MessageFormat,
    PROVE_WITHIN, Probe, Proof, Reason, RestartProof, Rollout, Send, SendState, Stage,
};
use crate::control::{ApplyContext, Control};
use crate::log::{Dispatch, Event, Outcome};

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
            // Each active response has its own content, and a connection carries one message per send, so only tasks can share a
            // send.
            CommandKind::ActiveResponse => self.agents.get(agent).is_some_and(|agent| agent.is_polling()),
            CommandKind::Upgrade | CommandKind::Configuration => false,
        };
        let added = self.commands.enqueue(agent, command, kind, coalesces, context.now);
        if added.has_new_head {
            self.check_restart_grace(agent, context);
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
        let mut dispatch = self.sendable(send.agent).filter(is_requested).ok_or(Refusal::NotQueued)?;
        if self.level >= FeatureLevel::V0_7 && dispatch.kind.needs_probe() != send.probe.is_some() {
            return Err(Refusal::NotQueued);
        }
        let mut later = Vec::new();
        match send.probe {
            Some(Probe::Answered(reply, _)) => later = self.take_out_later_than(send.agent, reply.asked_at, context)?,
            // `com restart` would wait behind the probe.
            Some(Probe::Unanswered) if dispatch.kind == CommandKind::Restart => {
                self.commands
                    .change_head(send.agent, context.now, |head| head.fallback_reason = Some(Reason::NoEvidence));
                dispatch = self.sendable(send.agent).unwrap_or(dispatch);
            }
            Some(Probe::Unanswered) | None => {}
        }
        let fresh = self.new_attempt(send, &dispatch, context);
        let format = fresh.format;
        let fallback_reason = self.commands.change_head(send.agent, context.now, |head| {
            if send.attempt.is_some() {
                head.attempts = dispatch.attempt;
            }
            match (head.sent_mut(), &fresh.proof) {
                // Below level 11, a second message can follow in the same session. Evidence for one counts for the other.
                (Some(Attempt { prove_by, format, proof: Proof::Unprobed(first), .. }), Proof::Unprobed(second)) => {
                    (*prove_by, *format, first.window) = (fresh.prove_by, fresh.format, second.window.clone());
                }
                _ => head.sending = SendState::Sent(fresh),
            }
            head.fallback_reason.clone()
        });
        let fallback_reason = fallback_reason.ok_or(Refusal::NotQueued)?;
        self.note_process(send.agent);
        self.commands.update_head(send.agent, context.at(), |delivery| {
            delivery.mark_sent(send.epoch, context.now, format, fallback_reason.as_ref());
        });
        for command in later {
            let carrier = self.enqueue(send.agent, command, dispatch.kind, context);
            self.commands.update(send.agent, command, context.at(), |delivery| delivery.coalesced_into = carrier);
        }
        context.events.push(Event::DeliverySent(dispatch));
        Ok(())
    }

    /// Moves the commands that were issued after the probe out of the head. The probe proves nothing about those commands, so they
    /// need a separate send.
    fn take_out_later_than(
        &mut self,
        agent: AgentId,
        probed_at: LogIndex,
        context: &ApplyContext,
    ) -> Result<Vec<CommandId>, Refusal> {
        let is_later = |command: &CommandId| command.get() > probed_at.get();
        let head = self.commands.head(agent).filter(|head| !is_later(&head.command)).ok_or(Refusal::NotQueued)?;
        let later: Vec<_> = head.commands().filter(is_later).collect();
        if !later.is_empty() {
            self.commands.take_out(agent, &later, context.at());
        }
        Ok(later)
    }

    fn new_attempt(&self, send: &Send, dispatch: &Dispatch, context: &ApplyContext) -> Attempt {
        let (is_restart, is_upgrade) = (dispatch.kind == CommandKind::Restart, dispatch.kind == CommandKind::Upgrade);
        let prove_by = context.now.plus(if is_upgrade { INSTALL_WITHIN } else { PROVE_WITHIN });
        // Entries of earlier versions keep their meaning: they have no attempt numbers and one message format for each
        // kind. A snapshot that such a version took after the entry restores the same state.
        let format = send.attempt.map(|_| dispatch.format);
        let proof = match send.probe {
            Some(Probe::Answered(reply, markers)) if is_restart => {
                Proof::Restart(RestartProof::new(reply, markers, context.index, context.now))
            }
            probe if probe.is_some() || (is_upgrade && self.level >= FeatureLevel::V0_7) => {
                Proof::Startup { probe, has_later_startup: false }
            }
            _ => {
                let window = (is_restart && format.is_some()).then(|| EffectWindow::since(context.now));
                Proof::Unprobed(Arrivals { window, ..Arrivals::default() })
            }
        };
        let heard = if let Some(Probe::Answered(reply, _)) = send.probe { Some(reply.number) } else { send.heard };
        let had_version = is_upgrade && self.reports_target_version(send.agent);
        Attempt { heard, had_version, ..Attempt::new(send.epoch, context.index, prove_by, format, proof) }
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
            SendState::Sent(_) if head.due() > context.now => {}
            SendState::Sent(_) => {
                if self.review_or_postpone(agent, head.commands().count(), context) {
                    _ = self.advance_attempt(agent, Input::Timer(context.index), context);
                }
            }
            SendState::Waiting(_) => {
                self.check_restart_grace(agent, context);
                self.offer(agent, context);
            }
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
            if command.head.configuration().is_some() {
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
            self.check_restart_grace(agent, context);
            self.offer(agent, context);
        }
    }

    /// Ends all open deliveries of a removed agent. These deliveries have tested nothing, so other agents become canaries instead.
    pub(crate) fn end_queue(&mut self, agent: AgentId, stage: Stage, reason: &Reason, context: &mut ApplyContext) {
        self.withdraw_configuration(agent, reason, context);
        let Some(queue) = self.commands.remove_queue(agent) else { return };
        for command in queue.commands() {
            self.end(agent, command, stage, reason, context);
            self.commands.progress(command, Rollout::take_back);
        }
    }

    /// Ends the head of a queue, and reports the next item to the owner.
    pub(super) fn settle(&mut self, agent: AgentId, stage: Stage, reason: &Reason, context: &mut ApplyContext) {
        let has_no_probes =
            self.level < FeatureLevel::V0_7 || self.agents.get(agent).is_some_and(|it| it.polling.is_some());
        let Some(head) = self.commands.remove_head(agent, stage, has_no_probes.then_some(context.now)) else { return };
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
