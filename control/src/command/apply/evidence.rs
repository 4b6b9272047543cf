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
//! Receipts, startups, shutdowns and timers all become an [`Input`]. [`Control::advance_attempt`] passes it to the rules that the
//! attempt's [`Proof`] names.

use crate::agent::Session;
use crate::agent::apply::refused;
use crate::base::{AgentId, Refusal};
use crate::command::{
    Attempt, CommandKind, Delivery, DeliveryQueueItem, Evidence, Input, MessageFormat, Probe, Proof, Reason, Receipt,
    Receipts, Stage,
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
        let is_upgrade = head.kind == CommandKind::Upgrade;
        // Only the owner of the send permit can report how it has used it.
        let is_from_sender = names_head && receipt.epoch == sent.epoch;
        let input = match &receipt.evidence {
            // These two end the delivery under all rules.
            Evidence::Written if is_from_sender && head.kind == CommandKind::ActiveResponse => {
                self.settle(agent, Stage::Written, &Reason::NoReplyExpected, context);
                return Ok(());
            }
            Evidence::Refused(error) if names_head && is_upgrade => {
                self.settle(agent, Stage::Failed, &Reason::UpgradeFailed(error.clone()), context);
                return Ok(());
            }
            Evidence::Unwritten if is_from_sender => Input::Unwritten,
            Evidence::Replied if is_reply => Input::Accepted(receipt.epoch),
            Evidence::Refused(error) if is_reply => Input::Refused(error),
            Evidence::ProcessStarted(number) => Input::Started(Some(*number), receipt.epoch),
            Evidence::Started => Input::Started(None, receipt.epoch),
            Evidence::StateReplied(reply) => Input::StateReplied(reply, receipt.epoch),
            Evidence::State(state) if names_head => Input::LegacyState(*state, receipt.epoch),
            Evidence::Upgraded if is_upgrade => Input::Installed(Ok(())),
            Evidence::NotUpgraded(error) if is_upgrade => Input::Installed(Err(error)),
            _ => return Err(Refusal::NoOpenDelivery),
        };
        self.advance_attempt(agent, input, context)
    }

    /// Passes an input to the rules of the agent's open attempt. Fails if there is none, or the input says nothing about it.
    pub(super) fn advance_attempt(
        &mut self,
        agent: AgentId,
        input: Input,
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        let sent = self.commands.head(agent).and_then(DeliveryQueueItem::sent).ok_or(Refusal::NoOpenDelivery)?;
        match (&sent.proof, input) {
            (Proof::Restart(proof), _) => return self.advance_restart(agent, proof.clone(), input, context),
            (&Proof::Startup { probe, has_later_startup }, _) => {
                return self.advance_to_startup(agent, probe, has_later_startup, input, context);
            }
            (Proof::Offer { is_downloaded: Some(false), .. }, Input::Timer(_)) => self.not_downloaded(agent, context),
            (Proof::Offer { .. }, Input::Timer(_)) => self.settle(agent, Stage::Unproven, &Reason::NoEvidence, context),
            (Proof::Offer { .. } | Proof::Unprobed(_), _) => return self.advance_legacy(agent, input, context),
        }
        Ok(())
    }

    /// Handles an input for an attempt with [`Proof::Startup`].
    fn advance_to_startup(
        &mut self,
        agent: AgentId,
        probe: Option<Probe>,
        has_later_startup: bool,
        input: Input,
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        let head = self.commands.head(agent).ok_or(Refusal::NoOpenDelivery)?;
        let (kind, is_unanswered) = (head.kind, probe == Some(Probe::Unanswered));
        debug_assert!(kind != CommandKind::Restart || is_unanswered);
        match input {
            Input::Unwritten => {
                if is_unanswered {
                    // The next probe decides about the format.
                    self.commands.change_head(agent, context.now, |head| head.fallback_reason = None);
                }
                self.requeue(agent, context.now, &Reason::Unwritten, context);
            }
            Input::Accepted(_) => self.acknowledge(agent, context),
            Input::Shutdown => self.change_sent(agent, |sent| sent.shutdown_seen |= !has_later_startup),
            Input::Startup(number) => {
                // A real agent never repeats a number. Some simulators give all messages the same one.
                let is_later =
                    !is_unanswered && (number.is_none() || number >= head.sent().and_then(|sent| sent.heard));
                if is_later {
                    self.change_sent(agent, |sent| sent.proof = Proof::Startup { probe, has_later_startup: true });
                }
                match kind {
                    CommandKind::Reconnect if is_later => {
                        self.settle(agent, Stage::Confirmed, &Reason::Reconnected, context)
                    }
                    CommandKind::Upgrade => self.version_reported(agent, context),
                    _ => {}
                }
            }
            Input::Installed(result) => return self.installer_reported(agent, result, has_later_startup, context),
            Input::Timer(_) => self.settle(agent, Stage::Unproven, &Reason::NoEvidence, context),
            Input::Refused(_) | Input::Started(..) | Input::StateReplied(..) | Input::LegacyState(..) => {
                return Err(Refusal::NoOpenDelivery);
            }
        }
        Ok(())
    }

    /// Checks whether evidence for a restart counts although its session has ended, or was never opened. An `ok` names its
    /// attempt and "Agent started" has its number. The agent repeats neither, and may have moved before they are committed.
    pub fn counts_without_session(&self, receipt: &Receipt) -> bool {
        let head = self.commands.head(receipt.agent).filter(|head| head.kind == CommandKind::Restart);
        head.and_then(DeliveryQueueItem::sent).is_some_and(|sent| match sent.proof {
            Proof::Restart(_) | Proof::Startup { .. } => {
                matches!(receipt.evidence, Evidence::Replied | Evidence::ProcessStarted(_))
            }
            Proof::Offer { .. } => false,
            Proof::Unprobed(_) => self.is_legacy_late_ok(receipt),
        })
    }

    /// Returns the delivery of the command whose id the message at the head of the queue has.
    pub(super) fn head_delivery(&self, agent: AgentId) -> Option<&Delivery> {
        self.commands.get(self.commands.head(agent)?.command)?.deliveries.get(&agent)
    }

    /// Records that the agent accepted the command.
    pub(super) fn acknowledge(&mut self, agent: AgentId, context: &mut ApplyContext) {
        self.commands.update_head(agent, context.at(), |delivery| delivery.stage = Stage::Acknowledged);
    }

    /// Handles a new session: the next delivery can be sent, or the session proves an earlier one.
    pub(crate) fn advance_queue_on_session(&mut self, agent: AgentId, is_startup: bool, context: &mut ApplyContext) {
        let Some(head) = self.commands.head(agent) else { return };
        if head.sent().is_none() {
            self.end_restart_grace(agent, context);
            self.offer(agent, context);
        } else if is_startup {
            let number = self.session(agent).and_then(|session| session.counter);
            _ = self.advance_attempt(agent, Input::Startup(number), context);
        }
    }

    /// Records that the agent announced its shutdown.
    pub(crate) fn note_shutdown(&mut self, agent: AgentId, context: &mut ApplyContext) {
        _ = self.advance_attempt(agent, Input::Shutdown, context);
    }

    /// Changes the agent's open attempt, if there is one.
    pub(super) fn change_sent(&mut self, agent: AgentId, change: impl FnOnce(&mut Attempt)) {
        self.commands.change_head(agent, self.clock, |head| head.sent_mut().map(change));
    }

    pub(super) fn session(&self, agent: AgentId) -> Option<&Session> {
        self.agents.get(agent).and_then(|agent| agent.session.as_deref())
    }
}
