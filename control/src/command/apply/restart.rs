//! Carries out the decisions of [`Restart::on`], and finds the agents that a restart has stopped.

use crate::agent::StatusCode;
use crate::base::{AgentId, CommandId, Refusal, Timestamp};
use crate::command::restart::{Decision, Restart};
use crate::command::{CommandKind, Delivery, DeliveryQueueItem, Input, Proof, Reason, RestartProof, Stage};
use crate::control::{ApplyContext, Control};
use crate::log::{Dispatch, Event};

impl Control {
    /// Passes an input to the agent's open restart, which has this proof. Fails if the input says nothing about it.
    pub(super) fn advance_restart(
        &mut self,
        agent: AgentId,
        proof: RestartProof,
        input: Input,
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        let item = self.commands.head(agent).ok_or(Refusal::NoOpenDelivery)?;
        let sent = item.sent().ok_or(Refusal::NoOpenDelivery)?;
        debug_assert_eq!(item.kind, CommandKind::Restart);
        debug_assert_eq!(sent.heard, Some(proof.probe.number));
        let mut restart = Restart {
            proof,
            shutdown_seen: sent.shutdown_seen,
            prove_by: sent.prove_by,
            level: self.level,
            agent: self.agents.get(agent).ok_or(Refusal::NoOpenDelivery)?,
            item,
            sent,
            delivery: self.head_delivery(agent).ok_or(Refusal::NoOpenDelivery)?,
            allows_attempt: &|| self.allows_attempt(item, context.now),
        };
        let decision = restart.on(input, context.now);
        let Restart { proof, shutdown_seen, prove_by, .. } = restart;
        if decision != Decision::Ignore {
            self.change_sent(agent, |sent| {
                (sent.proof, sent.shutdown_seen, sent.prove_by) = (Proof::Restart(proof), shutdown_seen, prove_by);
            });
        }
        self.carry_out_decision(agent, decision, context)
    }

    /// Applies a decision to the agent's queue, its timer and its deliveries.
    pub(super) fn carry_out_decision(
        &mut self,
        agent: AgentId,
        decision: Decision,
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        match decision {
            Decision::Ignore => return Err(Refusal::NoOpenDelivery),
            Decision::Wait => {}
            Decision::RequestState => context.events.extend(self.state_request(agent)),
            Decision::Acknowledge => self.acknowledge(agent, context),
            Decision::SendAgain { from, reason, first_refused_at, fallback_reason } => {
                self.commands.change_head(agent, context.now, |head| {
                    (head.first_refused_at, head.fallback_reason) = (first_refused_at, fallback_reason);
                });
                self.requeue(agent, from, &reason, context);
            }
            Decision::End(stage, reason) => {
                debug_assert!(stage.is_final());
                self.settle(agent, stage, &reason, context);
            }
        }
        Ok(())
    }

    /// Checks whether any of the commands that share this item may be queued again.
    pub(super) fn allows_attempt(&self, item: &DeliveryQueueItem, now: Timestamp) -> bool {
        item.commands().filter_map(|id| self.commands.get(id)).any(|command| !command.head.is_over(now))
    }

    /// Returns the agents that stopped for a restart and have not connected since, each with that command.
    pub fn stopped_by_restarts(&self) -> impl Iterator<Item = (AgentId, CommandId)> {
        self.commands.iter().filter(|command| command.count(Stage::Unproven) > 0).flat_map(move |command| {
            let stopped =
                command.deliveries.iter().filter(move |(agent, delivery)| self.has_stopped(**agent, delivery));
            stopped.map(|(agent, _)| (*agent, command.head.id))
        })
    }

    /// Returns the restart for which this agent stopped, if it has not connected since.
    pub fn stopping_restart(&self, agent: AgentId) -> Option<CommandId> {
        self.agents.get(agent).filter(|agent| agent.status_code == StatusCode::Shutdown)?; // spares all others the search
        let mut unproven = self.commands.iter().filter(|command| command.count(Stage::Unproven) > 0);
        let stopping = unproven.find(|it| it.deliveries.get(&agent).is_some_and(|it| self.has_stopped(agent, it)));
        stopping.map(|command| command.head.id)
    }

    fn has_stopped(&self, agent: AgentId, delivery: &Delivery) -> bool {
        delivery.reason == Some(Reason::NotReturned)
            && self
                .agents
                .get(agent)
                .is_some_and(|agent| agent.session.is_none() && agent.last_keepalive < Some(delivery.since))
    }

    /// Returns the event that makes the owner request the agent's state, for the restart at the head of its queue.
    pub(super) fn state_request(&self, agent: AgentId) -> Option<Event> {
        let (head, session) = (self.commands.head(agent)?, self.session(agent)?);
        let (command, kind, attempt) = (head.command, head.kind, head.attempts);
        let (node, epoch, format) = (session.node, session.epoch, head.format().unwrap_or(kind.format()));
        Some(Event::StateRequested(Dispatch { agent, node, epoch, command, kind, format, attempt }))
    }
}

#[cfg(test)]
mod tests;
