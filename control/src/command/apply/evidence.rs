//! Evidence for deliveries, from agents and their owners. A delivery counts as done only if the agent proved it.
//!
//! These are the proofs for agents with a connection. `task_offer` has those for agents without one. A *later startup*
//! has a higher message number than a reply that the agent sent after the command was issued.
//!
//! | command | evidence | [`Reason`] |
//! | --- | --- | --- |
//! | restart | See `command::restart`. | |
//! | reconnect | A later startup. | `Reconnected` |
//! | upgrade | A later startup, and then the result of the installer, with the target version if that is known. | `Upgraded` |
//! | upgrade | A later startup, and the new version. | `Upgraded` |
//!
//! The reply `ok` only acknowledges a delivery. An active response has no proof: it ends as written when its owner
//! reports the write.
//!
//! An attempt without a [`Proof`] was sent below feature level 11, and follows the rules in `legacy_restarts`.

use crate::agent::Session;
use crate::agent::apply::refused;
use crate::base::{AgentId, Refusal};
use crate::command::restart::Input;
use crate::command::{
    CommandKind, Delivery, DeliveryQueueItem, Evidence, MessageFormat, Probe, Proof, Reason, Receipt, Receipts,
    SendRecord, Stage,
};
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;

impl Control {
    pub(crate) fn receipts(&mut self, receipts: &Receipts, context: &mut ApplyContext) -> Outcome {
        refused(receipts.receipts.iter().map(|receipt| (receipt.agent, self.receipt(receipt, context))))
    }

    fn receipt(&mut self, receipt: &Receipt, context: &mut ApplyContext) -> Result<(), Refusal> {
        let agent = receipt.agent;
        // Reports of the owner about its own writes count even after the session has ended.
        let is_from_agent = !matches!(receipt.evidence, Evidence::Unwritten | Evidence::Written);
        if is_from_agent {
            if self.agents.get(agent).is_some_and(|agent| agent.is_polling()) {
                return self.task_receipt(receipt, context);
            }
            if self.is_legacy_late_ok(receipt) {
                self.accept_legacy_late_ok(agent, context);
                return Ok(());
            }
            if !self.counts_without_session(receipt) {
                self.check_epoch(agent, receipt.epoch)?;
            }
        }
        match receipt.evidence {
            Evidence::Preparing | Evidence::Unprepared(_) => return self.prepared(receipt, context),
            Evidence::Daemons(report) => return self.daemons_reported(agent, receipt.command, report, context),
            _ if is_from_agent && self.check_epoch(agent, receipt.epoch).is_ok() => self.heard(agent, context),
            _ => {}
        }
        if let Some(command) = receipt.command.filter(|command| self.commands.is_sent_directly(*command)) {
            return self.response_receipt(receipt, command, context);
        }
        let head = self.commands.head(agent).ok_or(Refusal::NoOpenDelivery)?;
        let sent = head.sent().ok_or(Refusal::NoOpenDelivery)?;
        let is_of_this_attempt = receipt.attempt.is_none_or(|attempt| attempt == head.attempts);
        let names_head = receipt.command == Some(head.command) && is_of_this_attempt;
        let is_reply = names_head && head.format().is_some_and(MessageFormat::gets_reply);
        let (is_restart, is_upgrade) = (head.kind == CommandKind::Restart, head.kind == CommandKind::Upgrade);
        let has_later_startup = self.has_startup_after_send(agent);
        // Only the owner of the send permit can report how it has used it.
        let is_from_sender = names_head && receipt.epoch == sent.epoch;
        if sent.request_at().is_some() {
            let input = match &receipt.evidence {
                Evidence::Unwritten if is_from_sender => Input::Unwritten,
                Evidence::Replied if is_reply => Input::Accepted,
                Evidence::Refused(error) if is_reply => Input::Refused(error),
                Evidence::ProcessStarted(number) => Input::Started(*number, receipt.epoch),
                Evidence::StateReplied(reply) => Input::StateReplied(reply, receipt.epoch),
                _ => return Err(Refusal::NoOpenDelivery),
            };
            return self.advance_restart(agent, input, context);
        }
        match &receipt.evidence {
            Evidence::Replied if is_reply => self.acknowledge(agent, context),
            Evidence::Refused(text) if names_head && is_upgrade => {
                self.settle(agent, Stage::Failed, &Reason::UpgradeFailed(text.clone()), context);
            }
            Evidence::Upgraded if is_upgrade && has_later_startup => self.installer_succeeded(agent, context),
            Evidence::NotUpgraded(text)
                if is_upgrade && (has_later_startup || self.may_have_stopped_migration(agent)) =>
            {
                self.settle(agent, Stage::Failed, &Reason::UpgradeFailed(text.clone()), context);
            }
            Evidence::Unwritten if is_from_sender && sent.proof.is_none() => self.legacy_unwritten(agent, context),
            Evidence::Unwritten if is_from_sender => self.unwritten(agent, context),
            Evidence::Written if is_from_sender && head.kind == CommandKind::ActiveResponse => {
                self.settle(agent, Stage::Written, &Reason::NoReplyExpected, context);
            }
            _ if is_restart && sent.proof.is_none() => return self.legacy_evidence(receipt, names_head, context),
            _ => return Err(Refusal::NoOpenDelivery),
        }
        Ok(())
    }

    /// Checks whether evidence for a restart counts although its session has ended, or was never opened. An `ok` names its
    /// attempt and "Agent started" has its number. The agent repeats neither, and may have moved before they are committed.
    pub fn counts_without_session(&self, receipt: &Receipt) -> bool {
        let head = self.commands.head(receipt.agent).filter(|head| head.kind == CommandKind::Restart);
        let has_proof = head.and_then(DeliveryQueueItem::sent).is_some_and(|sent| sent.proof.is_some());
        (has_proof && matches!(receipt.evidence, Evidence::Replied | Evidence::ProcessStarted(_)))
            || self.is_legacy_late_ok(receipt)
    }

    /// Checks whether the agent has opened a connection after the one that carried the command.
    pub(super) fn has_startup_after_send(&self, agent: AgentId) -> bool {
        let proof = self.commands.head(agent).and_then(DeliveryQueueItem::sent).and_then(|sent| sent.proof.as_ref());
        proof.map_or_else(|| self.has_legacy_startup_after_send(agent), |proof| proof.has_later_startup)
    }

    /// Returns the delivery of the command whose id the message at the head of the queue has.
    pub(super) fn head_delivery(&self, agent: AgentId) -> Option<&Delivery> {
        self.commands.get(self.commands.head(agent)?.command)?.deliveries.get(&agent)
    }

    /// Records that the agent accepted the command.
    pub(super) fn acknowledge(&mut self, agent: AgentId, context: &mut ApplyContext) {
        self.note_legacy_ok(agent, context);
        self.commands.update_head(agent, context.at(), |delivery| delivery.stage = Stage::Acknowledged);
    }

    /// Handles a new session: the next delivery can be sent, or the session proves an earlier one.
    pub(crate) fn advance_queue_on_session(&mut self, agent: AgentId, is_startup: bool, context: &mut ApplyContext) {
        let Some(head) = self.commands.head(agent) else { return };
        let Some(sent) = head.sent() else {
            self.end_restart_grace(agent, context);
            return self.offer(agent, context);
        };
        if !is_startup {
            return;
        }
        let kind = head.kind;
        let Some(proof) = &sent.proof else { return self.legacy_startup(agent, kind, context) };
        let number = self.session(agent).and_then(|session| session.counter);
        if proof.watch.is_some() {
            _ = self.advance_restart(agent, Input::Startup(number), context);
            return;
        }
        // A real agent never repeats a number. Some simulators give all messages the same one.
        let is_later = proof.probe != Some(Probe::Unanswered) && (number.is_none() || number >= sent.heard);
        self.change_proof(agent, |proof| proof.has_later_startup |= is_later);
        match kind {
            CommandKind::Reconnect if is_later => self.settle(agent, Stage::Confirmed, &Reason::Reconnected, context),
            CommandKind::Upgrade => self.version_reported(agent, context),
            CommandKind::Restart
            | CommandKind::Reconnect
            | CommandKind::ActiveResponse
            | CommandKind::Configuration => {}
        }
    }

    /// Records that the agent announced its shutdown.
    pub(crate) fn note_shutdown(&mut self, agent: AgentId, context: &mut ApplyContext) {
        if self.advance_restart(agent, Input::Shutdown, context).is_err() {
            self.change_sent(agent, |sent| {
                sent.shutdown_seen |=
                    sent.proof.as_ref().map_or(sent.legacy_shutdown_counts(), |it| !it.has_later_startup);
            });
        }
    }

    /// Queues a delivery again whose owner wrote nothing. After an unanswered probe, the next probe decides about the format.
    fn unwritten(&mut self, agent: AgentId, context: &mut ApplyContext) {
        if self.change_proof(agent, |proof| proof.probe == Some(Probe::Unanswered)) == Some(true) {
            self.commands.change_head(agent, context.now, |head| head.fallback_reason = None);
        }
        self.requeue(agent, context.now, &Reason::Unwritten, context);
    }

    /// Changes the record of the last send to an agent, if the result is open.
    pub(super) fn change_sent(&mut self, agent: AgentId, change: impl FnOnce(&mut SendRecord)) {
        self.commands.change_head(agent, self.clock, |head| head.sent_mut().map(change));
    }

    /// Changes the proof of the last send to an agent. Returns `None` if there is none.
    pub(super) fn change_proof<R>(&mut self, agent: AgentId, change: impl FnOnce(&mut Proof) -> R) -> Option<R> {
        self.commands.change_head(agent, self.clock, |head| head.sent_mut()?.proof.as_deref_mut().map(change))?
    }

    pub(super) fn session(&self, agent: AgentId) -> Option<&Session> {
        self.agents.get(agent).and_then(|agent| agent.session.as_deref())
    }
}
