//! Active responses that rules triggered. An analysis daemon wrote them, and they are worth little when they are late.
//!
//! They do not wait behind other commands in the queue of their agent. The entry of the command is also the send permit
//! for all agents that are connected. For the others, it is the entry that opens their session. The owner uses a permit
//! once. It returns the permit if it wrote nothing, and the next session gets a new one. All open deliveries end when
//! the command expires.
//!
//! The queue is used only for programs that may restart the agent. Otherwise their effect would count as evidence for a
//! restart command.
//!
//! A node that has delivered a response by itself issues the command afterwards, as a record: see
//! [`DirectDelivery`](crate::DirectDelivery).
//!
//! Agents without a connection get the messages as tasks: all nodes offer them in each response, as in `task_offer`.

use std::sync::Arc;

use crate::agent::apply::selection::{SelectedAgents, sorted};
use crate::agent::{Agent, RefusedAgent};
use crate::base::{
    AgentId, CommandId, FeatureLevel, LogIndex, Millis, NodeId, Refusal, Selector, ShortText, Timestamp,
};
use crate::command::{
    ActiveResponse, Command, CommandKind, Delivery, Evidence, IssueCommand, MessageFormat, Reason, Receipt, Stage,
    TriggeredResponse,
};
use crate::control::{ApplyContext, Control};
use crate::log::{Dispatch, Event};

/// Shortest time for which a response is offered to an agent without a connection. The agent sends a request every 10 s, so
/// it gets at least two offers before the command expires.
const OFFERED_FOR: Millis = Millis::from_secs(15);

/// Largest number of messages that are offered to one agent at a time, unless a single command has more. It limits the size
/// of responses, and agents remember a limited number of tasks.
const OFFERED_AT_ONCE: usize = 256;

impl Control {
    /// Checks whether a command only records what a node has delivered by itself. This is a fact, so it is not refused,
    /// even if a majority has removed the agent while the node was cut off.
    pub(super) fn is_record_of_delivery(&self, issue: &IssueCommand) -> bool {
        self.level >= FeatureLevel::V0_6 && issue.direct.is_some() && issue.triggered.is_some()
    }

    /// Returns the agents of a triggered response, and refusals for the others.
    ///
    /// Listed agents may be offline: they have until the command expires. "All" are the active agents that can read the
    /// format, as for other commands (`docs/internals/wazuh-api.md`, section 2.15).
    pub(super) fn triggered_targets(
        &self,
        selector: &Selector,
        program: &ActiveResponse,
        response: &TriggeredResponse,
    ) -> Result<SelectedAgents, Refusal> {
        let task_refusal = self.triggered_refusal(program, response);
        let can_read = |agent: &Agent| {
            let version = agent.info.version.as_ref();
            if agent.is_polling() {
                task_refusal.is_none()
            } else {
                response.format.is_none_or(|format| format == MessageFormat::execd(version))
            }
        };
        let (targets, refused): (Vec<_>, Vec<_>) = match selector {
            Selector::All => {
                let active = self.agents.iter().filter(|agent| self.takes_commands(agent) && can_read(agent));
                (active.map(|agent| agent.id).collect(), Vec::new())
            }
            Selector::Agents(ids) => {
                let (mut targets, mut refused) = (sorted(ids), Vec::new());
                targets.retain(|id| {
                    let refusal = match self.agents.get(*id) {
                        None => Some(Refusal::UnknownAgent),
                        Some(_) => task_refusal.filter(|_| self.gets_tasks(*id)),
                    };
                    refused.extend(refusal.map(|refusal| RefusedAgent { agent: *id, refusal }));
                    refusal.is_none()
                });
                (targets, refused)
            }
            _ => return Err(Refusal::Incomplete),
        };
        if targets.is_empty() {
            return Err(refused.first().map_or(Refusal::NotActive, |first| first.refusal));
        }
        Ok((targets, refused))
    }

    /// Returns the reason why agents without a connection cannot run a triggered response. Messages for other parts of
    /// earlier agents mean nothing to them.
    pub(super) fn triggered_refusal(&self, program: &ActiveResponse, response: &TriggeredResponse) -> Option<Refusal> {
        match response.format {
            None => Some(Refusal::RetiredResponse),
            Some(_) => program.triggered_program(&self.ar_conf).err(),
        }
    }

    /// Returns the delivery of a new triggered response. It has the send permit if the agent is connected.
    pub(super) fn response_delivery(
        &self,
        agent: AgentId,
        command: CommandId,
        format: Option<MessageFormat>,
        context: &mut ApplyContext,
    ) -> Delivery {
        let mut delivery = Delivery::queued(context.now, context.index, None);
        self.permit_response(agent, command, format, &mut delivery, context);
        delivery
    }

    /// Permits the responses that wait for a session of this agent.
    pub(crate) fn permit_waiting_responses(&mut self, agent: AgentId, context: &mut ApplyContext) {
        for command in self.commands.open_responses(agent).collect::<Vec<_>>() {
            self.permit_waiting_response(agent, command, context);
        }
    }

    fn permit_waiting_response(&mut self, agent: AgentId, id: CommandId, context: &mut ApplyContext) {
        let Some(command) = self.commands.get(id) else { return };
        let format = command.head.triggered().and_then(|response| response.format);
        let Some(delivery) = command.deliveries.get(&agent).filter(|delivery| delivery.stage == Stage::Queued) else {
            return;
        };
        if let Some(refusal) = self.response_refusal(id).filter(|_| self.gets_tasks(agent)) {
            let reason = Reason::Refused(ShortText::truncated(&refusal.to_string())); // the agent was upgraded meanwhile
            return self.end(agent, id, Stage::Failed, &reason, context);
        }
        let mut permitted = delivery.clone();
        self.permit_response(agent, id, format, &mut permitted, context);
        self.commands.update(agent, id, context.at(), |delivery| *delivery = permitted);
    }

    /// Gives the permit to send a delivery, if the agent has a session: to its owner, or to all nodes if it has none.
    fn permit_response(
        &self,
        agent: AgentId,
        command: CommandId,
        format: Option<MessageFormat>,
        delivery: &mut Delivery,
        context: &mut ApplyContext,
    ) {
        let Some(record) = self.agents.get(agent) else { return };
        let Some(epoch) = record.open_epoch() else { return };
        let owner = record.session_node();
        let format = if owner.is_some() { format } else { Some(MessageFormat::Task) };
        delivery.mark_sent(epoch, context.now, format, None);
        if let Some(owner) = owner {
            context.events.push(Event::ResponsePermitted(dispatch(agent, owner, command, delivery)));
        }
    }

    /// Returns the triggered responses that nodes offer to an agent without a connection, the oldest first.
    pub fn offered_responses(&self, agent: AgentId) -> impl Iterator<Item = (&Arc<Command>, &Delivery)> {
        let is_polling = self.agents.get(agent).is_some_and(|agent| agent.is_polling());
        let open = self.commands.open_responses(agent).take_while(move |_| is_polling);
        let offered = open.filter_map(move |id| {
            let command = self.commands.get(id).filter(|command| !command.head.is_over(self.clock))?;
            let delivery = command.deliveries.get(&agent)?;
            let is_offered = delivery.stage == Stage::Sent && delivery.format == Some(MessageFormat::Task);
            is_offered.then_some((command, delivery))
        });
        let mut messages = 0;
        offered.take_while(move |(command, _)| {
            let is_first = messages == 0;
            messages += command.head.triggered().map_or(0, |response| response.payloads_for(agent).count());
            is_first || messages <= OFFERED_AT_ONCE
        })
    }

    /// Returns the offered responses that end with a request, because the agent had several offers. `at` is its time, and
    /// `read_at` the log index of the state with which the node answers it.
    pub(super) fn written_responses(
        &self,
        agent: AgentId,
        at: Timestamp,
        read_at: LogIndex,
    ) -> impl Iterator<Item = CommandId> {
        let polling = self.agents.get(agent).and_then(|agent| agent.polling.as_deref());
        let started_at = polling.and_then(|polling| polling.started_at);
        let has_ended = move |delivery: &Delivery| {
            let since = delivery.sent_at.max(started_at).unwrap_or_default();
            delivery.revision <= read_at && at.since(since) >= OFFERED_FOR
        };
        let offered = self.offered_responses(agent);
        offered.filter(move |(_, delivery)| has_ended(delivery)).map(|(command, _)| command.head.id)
    }

    /// Handles the owner's report about a permit: it wrote the messages, or nothing of them.
    pub(super) fn response_receipt(
        &mut self,
        receipt: &Receipt,
        command: CommandId,
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        let agent = receipt.agent;
        let delivery = self.commands.get(command).and_then(|command| command.deliveries.get(&agent));
        let is_reported = |delivery: &&Delivery| {
            delivery.stage == Stage::Sent
                && delivery.format != Some(MessageFormat::Task)
                && delivery.epoch == Some(receipt.epoch)
                && receipt.attempt == Some(delivery.attempts)
        };
        delivery.filter(is_reported).ok_or(Refusal::NoOpenDelivery)?;
        match receipt.evidence {
            Evidence::Written => self.end(agent, command, Stage::Written, &Reason::NoReplyExpected, context),
            Evidence::Unwritten => self.response_unwritten(agent, command, context),
            _ => return Err(Refusal::NoOpenDelivery),
        }
        Ok(())
    }

    /// Lets a response wait for the next session. If the agent already has one, it is permitted at once.
    fn response_unwritten(&mut self, agent: AgentId, id: CommandId, context: &mut ApplyContext) {
        let Some(command) = self.commands.get(id) else { return };
        if command.head.is_over(context.now) {
            let (stage, reason) = command.head.end_of_unsent(None);
            return self.end(agent, id, stage, &reason, context);
        }
        let previous = self.commands.update(agent, id, context.at(), |delivery| {
            delivery.stage = Stage::Queued;
            delivery.reason = Some(Reason::Unwritten);
            delivery.epoch
        });
        let epoch = self.agents.get(agent).and_then(|agent| agent.open_epoch());
        if epoch.is_some() && epoch != previous.flatten() {
            self.permit_waiting_response(agent, id, context);
        }
    }

    /// Ends the deliveries of a triggered response that expired or was cancelled. After a cancellation, the owner may
    /// still report that it used a permit. After the expiry, it is unknown.
    pub(super) fn stop_response(&mut self, id: CommandId, context: &mut ApplyContext) {
        let Some(command) = self.commands.get(id) else { return };
        let (unsent, is_expired) = (command.head.end_of_unsent(None), command.head.send_before <= context.now);
        let open = command.deliveries.iter().filter_map(|(agent, delivery)| match delivery.stage {
            Stage::Queued => Some((*agent, unsent.clone())),
            Stage::Sent if is_expired => Some((*agent, (Stage::Unproven, Reason::NoEvidence))),
            _ => None,
        });
        for (agent, (stage, reason)) in open.collect::<Vec<_>>() {
            self.end(agent, id, stage, &reason, context);
        }
    }

    /// Ends the open responses of a removed agent.
    pub(crate) fn end_responses(&mut self, agent: AgentId, context: &mut ApplyContext) {
        for command in self.commands.open_responses(agent).collect::<Vec<_>>() {
            self.end(agent, command, Stage::Cancelled, &Reason::AgentRemoved, context);
        }
    }

    /// Returns the permits for triggered responses in the open session of this agent. Its owner reads them if it missed
    /// events.
    pub fn responses_of(&self, agent: AgentId) -> impl Iterator<Item = Dispatch> {
        self.commands.open_responses(agent).filter_map(move |command| self.permit(agent, command))
    }

    fn permit(&self, agent: AgentId, command: CommandId) -> Option<Dispatch> {
        let session = self.agents.get(agent)?.session.as_ref()?;
        let delivery = self.commands.get(command)?.deliveries.get(&agent)?;
        let is_permitted = delivery.stage == Stage::Sent && delivery.epoch == Some(session.epoch);
        is_permitted.then(|| dispatch(agent, session.node, command, delivery))
    }
}

/// Returns the permit of a delivery that is marked as sent.
fn dispatch(agent: AgentId, node: NodeId, command: CommandId, delivery: &Delivery) -> Dispatch {
    let kind = CommandKind::ActiveResponse;
    let (epoch, format) = (delivery.epoch.unwrap_or_default(), delivery.format.unwrap_or(kind.format()));
    Dispatch { agent, node, epoch, command, kind, format, attempt: delivery.attempts }
}

#[cfg(test)]
mod tests;
