//! The proof of a restart.
//!
//! **A restart is confirmed only if the agent's present process started after the command was issued. One command never
//! makes an agent restart twice.**
//!
//! The network may delay any message for any time, so the order of arrival proves nothing. The order comes from the agent
//! instead. The owner first sends a *probe*, `agent getstate`, and requests the send permit with the reply. The process that
//! replied was running after the command was issued, so every later process started after the command.
//!
//! | evidence for a later process | [`Reason`] |
//! | --- | --- |
//! | The agent announced its shutdown on the connection of the probe, and a later startup followed. | `ShutdownThenStartup` |
//! | "Agent started" has a higher message number than the probe's reply. | `Started` |
//! | The reply to a later request shows a younger process than the probe's reply. | `NewProcess` |
//!
//! An agent executes every restart that it reads (`docs/internals/agent-protocol.md`, section 4.7). So there is another attempt
//! only if the previous one had no effect, and can no longer have one:
//!
//! - The owner wrote nothing, or the agent replied with one of the [`HARMLESS_ERRORS`].
//! - No reply to the restart has arrived, and the process of the probe still replies when the [`ReplyWatch`] ends. This is the
//!   only assumption about time: an agent whose reply was lost stops within 60 s of reading a restart.
//!
//! A restart whose `ok` has arrived is never repeated. The agent's stop script waits for each hung daemon in turn, so the old
//! process can answer requests for minutes.
//!
//! The first format is `com restart`, which works with any configuration and gets a reply. If the agent refuses it for
//! [`RETRY_FOR`], the next attempt is an active response. In all other cases the delivery ends as unproven.
//! `control/tests/log/proofs.rs` checks these rules against a model of an agent, with the faults that it lists.

use crate::agent::{RETURN_WITHIN, StatusCode};
use crate::base::{AgentId, CommandId, Epoch, FeatureLevel, MessageCounter, Millis, Refusal, ShortText, Timestamp};
use crate::command::apply::delivery::PROVE_WITHIN;
use crate::command::{
    Delivery, DeliveryQueueItem, Evidence, MessageFormat, Probe, Proof, REQUEST_INTERVAL, Reason, Receipt, ReplyWatch,
    SendRecord, Stage, StateReply,
};
use crate::control::{ApplyContext, Control};
use crate::log::{Dispatch, Event};

/// Delay before the next attempt after an `err`.
pub(crate) const RETRY_AFTER: Millis = Millis::from_secs(2);

/// Time for which the first format is tried again, from the first `err` on.
const RETRY_FOR: Millis = Millis::from_secs(15);

/// Longest time from the send to the proof. The agent has to leave a failed node first.
pub(crate) const AWAIT_WITHIN: Millis = Millis::new(RETURN_WITHIN.get() + PROVE_WITHIN.get());

/// Time for which a restart that the agent has accepted stays open while its old process runs. Up to Wazuh 4.14.0, the stop
/// script waits for three daemons in turn, and for each up to 100 s on a busy machine.
const SLOWEST_STOP: Millis = Millis::from_secs(300);

/// Errors that an agent sends before its restart script can have started. After any other error, the script may be running.
const HARMLESS_ERRORS: [&str; 9] = [
    "Connection refused",
    "No such file or directory",
    "Permission denied",
    "Internal error",
    "Too many requests",
    "Send data",
    "Unrecognized command",
    "Cannot fork",
    "Cannot execute restart process",
];

/// Below [`FeatureLevel::V0_8`], all errors but these count as harmless.
const V0_7_UNKNOWN_OUTCOMES: [&str; 3] = ["Receive data", "Empty response", "Disconnected"];

impl Control {
    /// Handles the evidence that only a restart has. `names_attempt` is set if the receipt names the open attempt.
    pub(super) fn restart_evidence(
        &mut self,
        receipt: &Receipt,
        names_attempt: bool,
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        let agent = receipt.agent;
        let sent = self.commands.head(agent).and_then(DeliveryQueueItem::sent).ok_or(Refusal::NoOpenDelivery)?;
        let probe = sent.proof.as_deref().and_then(Proof::probe_reply).ok_or(Refusal::NoOpenDelivery)?;
        let on_probed_connection =
            receipt.epoch == sent.epoch || self.resumes_probed_session(agent, receipt.epoch, sent);
        match &receipt.evidence {
            Evidence::Refused(text) if names_attempt && self.is_harmless(text) => self.retry(agent, text, context),
            Evidence::Refused(_) if names_attempt && self.level >= FeatureLevel::V0_8 => {
                self.acknowledge(agent, context)
            }
            // On the connection of the probe, it can only be a log line with the same text.
            Evidence::ProcessStarted(number) if *number > probe.number && !on_probed_connection => {
                self.settle(agent, Stage::Confirmed, &Reason::Started, context);
            }
            Evidence::StateReplied(reply) if reply.asked_at >= sent.index => {
                if reply.is_from_newer_process_than(&probe) {
                    self.settle(agent, Stage::Confirmed, &Reason::NewProcess, context);
                } else {
                    self.count_reply(agent, reply, on_probed_connection, context);
                }
            }
            _ => return Err(Refusal::NoOpenDelivery),
        }
        Ok(())
    }

    /// Checks whether an error proves that the agent did nothing.
    fn is_harmless(&self, error: &ShortText) -> bool {
        if self.level >= FeatureLevel::V0_8 {
            HARMLESS_ERRORS.contains(&error.as_str())
        } else {
            !V0_7_UNKNOWN_OUTCOMES.contains(&error.as_str())
        }
    }

    /// Checks whether the open session has this epoch, and is still on the connection of the probe. A node whose lease has
    /// lapsed resumes its sessions with new epochs. Every other session begins with a startup.
    fn resumes_probed_session(&self, agent: AgentId, epoch: Epoch, sent: &SendRecord) -> bool {
        self.level >= FeatureLevel::V0_8
            && self.check_epoch(agent, epoch).is_ok()
            && sent.proof.as_ref().is_some_and(|proof| proof.has_no_startup())
    }

    /// Records that the agent announced its shutdown. Without a startup since the send, it is from the process of the probe.
    pub(crate) fn note_shutdown(&mut self, agent: AgentId) {
        // A slow stop has used up the time for evidence, but the next process needs just as long to connect.
        let prove_by = (self.level >= FeatureLevel::V0_8).then(|| self.clock.plus(PROVE_WITHIN));
        self.change_sent(agent, |sent| {
            let has_no_startup = sent.proof.as_ref().map(|proof| proof.has_no_startup());
            sent.shutdown_seen |= has_no_startup.unwrap_or(sent.legacy_shutdown_counts());
            if let Some(prove_by) = prove_by.filter(|_| sent.shutdown_seen && sent.request_at().is_some()) {
                sent.prove_by = prove_by;
            }
        });
    }

    /// Handles a startup with this number, while a restart is open.
    pub(super) fn restart_startup(
        &mut self,
        agent: AgentId,
        number: Option<MessageCounter>,
        context: &mut ApplyContext,
    ) {
        let Some(sent) = self.commands.head(agent).and_then(DeliveryQueueItem::sent) else { return };
        let Some(probe) = sent.proof.as_deref().and_then(Proof::probe_reply) else { return };
        if sent.shutdown_seen && self.has_startup_after_send(agent) {
            return self.settle(agent, Stage::Confirmed, &Reason::ShutdownThenStartup, context);
        }
        if number.is_some_and(|number| number < probe.number) {
            self.change_proof(agent, |proof| proof.may_be_renumbered = true);
        }
        context.events.extend(self.state_request(agent)); // "Agent started" may get lost
    }

    /// Counts a reply that shows no new process. After the last one, the attempt is over.
    fn count_reply(
        &mut self,
        agent: AgentId,
        reply: &StateReply,
        on_probed_connection: bool,
        context: &mut ApplyContext,
    ) {
        let has_survived = self.change_proof(agent, |proof| {
            let is_over = proof.watch.as_mut()?.count(reply, context.now);
            let has_old_numbers = !proof.may_be_renumbered && reply.is_from_process_of(&proof.probe_reply()?);
            // Agents before 4.2 report no numbers. Over TCP, a new process cannot be on the same connection.
            is_over.then_some(has_old_numbers || (reply.process.is_none() && on_probed_connection))
        });
        match has_survived.flatten() {
            None => {}
            Some(true) if self.level >= FeatureLevel::V0_8 => self.repeat_if_lost(agent, context),
            Some(true) => self.v0_7_attempt_again(agent, on_probed_connection, context),
            Some(false) => self.settle(agent, Stage::Unproven, &Reason::NoEvidence, context),
        }
    }

    /// Continues a restart whose old process still runs. An agent replies to each `com restart` that it reads, so one
    /// without a reply was lost. An active response has no reply, so it may have been accepted.
    fn repeat_if_lost(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let Some(delivery) = self.head_delivery(agent) else { return };
        if delivery.stage == Stage::Sent && delivery.format.is_some_and(MessageFormat::gets_reply) {
            self.commands.change_head(agent, context.now, |head| head.first_refused_at = None);
            self.requeue(agent, context.now, &Reason::NotReceived, context);
        } else if delivery.sent_at.is_none_or(|sent_at| context.now.since(sent_at) >= SLOWEST_STOP) {
            self.settle(agent, Stage::Unproven, &Reason::NoEvidence, context);
        }
    }

    /// Like [`Control::repeat_if_lost`], below [`FeatureLevel::V0_8`]. A restart that the agent has read is followed by an
    /// active response, so an agent that stops slowly restarts twice.
    fn v0_7_attempt_again(&mut self, agent: AgentId, on_probed_connection: bool, context: &mut ApplyContext) {
        let Some(head) = self.commands.head(agent) else { return };
        let is_accepted = self.head_delivery(agent).is_some_and(|delivery| delivery.stage == Stage::Acknowledged);
        let was_read = is_accepted || (on_probed_connection && head.attempts > 1); // UDP can lose the first message
        if was_read && (head.format().is_some_and(MessageFormat::is_execd) || !self.allows_attempt(head, context.now)) {
            return self.settle(agent, Stage::Unproven, &Reason::NoEvidence, context);
        }
        self.commands.change_head(agent, context.now, |head| {
            (head.fallback_reason, head.first_refused_at) = (was_read.then_some(Reason::NoEvidence), None);
        });
        self.requeue(agent, context.now, if was_read { &Reason::NoEvidence } else { &Reason::NotReceived }, context);
    }

    /// Queues a delivery again whose owner wrote nothing. After an unanswered probe, the next probe decides about the format.
    pub(super) fn unwritten(&mut self, agent: AgentId, context: &mut ApplyContext) {
        if self.change_proof(agent, |proof| proof.probe == Some(Probe::Unanswered)) == Some(true) {
            self.commands.change_head(agent, context.now, |head| head.fallback_reason = None);
        }
        self.requeue(agent, context.now, &Reason::Unwritten, context);
    }

    /// Handles an `err`: the agent did nothing. The same format is sent again for a limited time, then the second
    /// format.
    pub(super) fn retry(&mut self, agent: AgentId, text: &ShortText, context: &mut ApplyContext) {
        let reason = Reason::Refused(text.clone());
        let again_at = self.commands.change_head(agent, context.now, |head| {
            let since = *head.first_refused_at.get_or_insert(context.now);
            if context.now.since(since) < RETRY_FOR && head.fallback_reason.is_none() {
                return Some(context.now.plus(RETRY_AFTER));
            }
            let has_second_format = head.sent().is_some_and(|sent| sent.proof.is_some() || sent.watch.is_some());
            has_second_format.then(|| {
                head.fallback_reason = Some(reason.clone());
                context.now
            })
        });
        match again_at {
            None => {}
            Some(Some(from)) => self.requeue(agent, from, &reason, context),
            Some(None) => self.settle(agent, Stage::Failed, &reason, context),
        }
    }

    /// Handles the timer of a watched restart: requests the agent's state, or ends the time for evidence.
    pub(super) fn wake_restart(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let now = context.now;
        let sent = self.commands.head(agent).and_then(DeliveryQueueItem::sent);
        if let Some(sent) = sent.filter(|sent| sent.prove_by <= now) {
            let has_replied = sent.proof.as_ref().and_then(|it| it.watch.as_ref()).is_some_and(ReplyWatch::has_begun);
            let is_silent = !has_replied && self.check_epoch(agent, sent.epoch).is_ok();
            if is_silent || !self.may_still_answer(agent, now) {
                let has_stopped =
                    sent.shutdown_seen && self.session(agent).is_none() && self.level >= FeatureLevel::V0_8;
                let reason = if has_stopped { Reason::NotReturned } else { Reason::NoEvidence };
                return self.settle(agent, Stage::Unproven, &reason, context);
            }
            self.change_sent(agent, |sent| sent.prove_by = now.plus(REQUEST_INTERVAL));
        }
        let is_due = self.change_proof(agent, |proof| {
            proof.watch.as_mut().filter(|watch| watch.request_at <= now).map(|watch| watch.request(context.index, now))
        });
        if is_due.flatten().is_some() {
            context.events.extend(self.state_request(agent));
        }
    }

    /// Checks whether a restart stays open after its time for evidence. The agent has to be connected, or on its way from a
    /// failed node. One of the commands must still allow another attempt.
    pub(super) fn may_still_answer(&self, agent: AgentId, now: Timestamp) -> bool {
        let (Some(head), Some(record)) = (self.commands.head(agent), self.agents.get(agent)) else { return false };
        let sent_at = self.head_delivery(agent).and_then(|delivery| delivery.sent_at);
        (record.session.is_some() || record.return_by().is_some())
            && self.allows_attempt(head, now)
            && sent_at.is_some_and(|sent_at| now.since(sent_at) < AWAIT_WITHIN)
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
