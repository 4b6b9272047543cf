//! The rules for attempts that were sent below feature level 11. **Skip this module unless you work on the replay of old
//! logs.** `command::restart` has the present rules.
//!
//! These rules infer the order of events on the agent from the order of arrival, so a slow network can mislead them. They must
//! stay as they are, because entries up to level 10 have this meaning. An attempt that is open when the level rises ends under
//! them, and the next attempt has a probe. Active responses and offers have no probe at any level, so they also pass through
//! [`Control::advance_legacy`].
//!
//! | evidence for a restart | condition |
//! | --- | --- |
//! | shutdown, then startup | The shutdown arrived after the send. |
//! | start event | A startup arrived after the send, and the old process had sent a message. |
//! | state without a keepalive | A startup arrived after the send, and the old process had sent a keepalive. |
//!
//! When the [`EffectWindow`] of a message has ended, the restart is sent again in two cases. If the agent is still in the session
//! of the send, its owner may send the second format within [`FALL_BACK_WITHIN`]. If the agent is in a later session and its
//! state shows the old process, the restart begins again with the first format.

use crate::agent::Status;
use crate::base::{AgentId, Epoch, FeatureLevel, Millis, Refusal, Timestamp};
use crate::command::restart::{Decision, after_harmless_error, may_still_answer};
use crate::command::{
    Arrivals, Attempt, CommandKind, DeliveryQueueItem, EffectWindow, Evidence, Input, MessageFormat, ProcessNumbers,
    ProcessState, Reason, Receipt, Stage, StateReply,
};
use crate::control::{ApplyContext, Control};

/// Time in which the owner may send the second format. It is longer than the time for which the owner defers commands
/// after a push of group files.
pub(crate) const FALL_BACK_WITHIN: Millis = Millis::from_secs(30);

/// Additional time for evidence if the agent proved that its process did not restart yet. It is long enough for the end
/// of the effect window after a change of the node.
const SURVIVAL_PROOF_WITHIN: Millis = Millis::from_secs(120);

/// Interval of the checks whether a proof can still come, after the time for evidence.
pub(crate) const AWAIT_STEP: Millis = Millis::from_secs(10);

impl Attempt {
    /// Returns whether the agent may still execute the message.
    fn may_take_effect(&self) -> bool {
        self.window().is_none_or(|window| !window.is_over())
    }

    /// Returns whether this is the state of the process to which the message was sent.
    fn was_sent_to(&self, state: &ProcessState) -> bool {
        state.numbers.zip(self.heard).is_some_and(|(numbers, heard)| numbers.include(heard))
    }
}

impl Control {
    /// Returns the state in a reply, if it was requested after the send.
    fn legacy_state(&self, agent: AgentId, reply: &StateReply) -> Option<ProcessState> {
        let sent = self.commands.head(agent)?.sent()?;
        let process = reply.process.filter(|_| reply.asked_at >= sent.index)?;
        let first = process.first_number.filter(|_| self.level >= FeatureLevel::WAZUH_COMPATIBILITY);
        let numbers = first.map(|first| ProcessNumbers { first, reply: reply.number });
        Some(ProcessState { has_sent_keepalive: process.has_sent_keepalive, numbers })
    }

    /// Handles an input for an attempt that has [`Arrivals`].
    pub(super) fn advance_legacy(
        &mut self,
        agent: AgentId,
        input: Input,
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        let head = self.commands.head(agent).ok_or(Refusal::NoOpenDelivery)?;
        let arrivals = head.sent().and_then(Attempt::arrivals).ok_or(Refusal::NoOpenDelivery)?;
        let has_later_startup = self.has_legacy_startup_after_send(agent);
        match input {
            Input::Unwritten => self.legacy_unwritten(agent, context),
            Input::Accepted(epoch) => self.legacy_ok(agent, epoch, context),
            Input::Shutdown => {
                // If the startup of this session arrived before the send, the session may also have ended before it.
                let counts = arrivals.late_startup.is_none();
                self.change_sent(agent, |sent| sent.shutdown_seen |= counts);
            }
            Input::Startup(_) => self.legacy_startup(agent, head.kind, context),
            Input::Installed(result) => return self.installer_reported(agent, result, has_later_startup, context),
            Input::Timer(_) => self.legacy_timeout(agent, context),
            _ if head.kind != CommandKind::Restart => return Err(Refusal::NoOpenDelivery),
            Input::Refused(error) => {
                let decision = match after_harmless_error(head, error, context.now) {
                    // An attempt without an effect window has no second format.
                    Decision::SendAgain { fallback_reason: Some(reason), .. } if arrivals.window.is_none() => {
                        Decision::End(Stage::Failed, reason)
                    }
                    decision => decision,
                };
                return self.carry_out_decision(agent, decision, context);
            }
            // If the old process was never heard, the event may be that of its own start.
            Input::Started(..) if has_later_startup && arrivals.was_heard => {
                self.settle(agent, Stage::Confirmed, &Reason::Started, context);
            }
            Input::Started(..) => return Err(Refusal::NoOpenDelivery),
            Input::StateReplied(reply, epoch) => {
                let state = self.legacy_state(agent, reply).ok_or(Refusal::NoOpenDelivery)?;
                return self.legacy_state_reported(agent, &state, epoch, context);
            }
            Input::LegacyState(state, epoch) => return self.legacy_state_reported(agent, &state, epoch, context),
        }
        Ok(())
    }

    /// Handles the process state that the agent reported in this session, while a restart is open.
    fn legacy_state_reported(
        &mut self,
        agent: AgentId,
        state: &ProcessState,
        epoch: Epoch,
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        let sent = self.commands.head(agent).and_then(DeliveryQueueItem::sent).ok_or(Refusal::NoOpenDelivery)?;
        let (has_later_startup, in_send_session) = (self.has_legacy_startup_after_send(agent), epoch == sent.epoch);
        if !in_send_session && sent.was_sent_to(state) {
            // The process that received the message still runs.
            self.process_survived(agent, context);
        } else if has_later_startup && sent.arrivals().is_some_and(|it| it.kept_alive) && !state.has_sent_keepalive {
            // The old process had sent a keepalive, and this one has not.
            self.settle(agent, Stage::Confirmed, &Reason::NewProcess, context);
        } else if !in_send_session && self.waits_for_late_proofs() {
            // The state fits the old process and a new one.
            let undecided_at = (!sent.may_take_effect()).then_some(context.index);
            self.change_arrivals(agent, |arrivals| arrivals.undecided_at = undecided_at);
        } else if !has_later_startup {
            return Err(Refusal::NoOpenDelivery);
        }
        Ok(())
    }

    /// Checks whether this is the agent's `ok` to the open restart, from the ended session of the send. If the agent moves
    /// right after its reply, its next session can reach the log first. The restart may have no proof without the reply.
    pub(super) fn is_legacy_late_ok(&self, receipt: &Receipt) -> bool {
        let is_for = |head: &DeliveryQueueItem| {
            (receipt.command, receipt.attempt) == (Some(head.command), Some(head.attempts))
                && head.format() == Some(MessageFormat::ComRestart)
                && head.sent().is_some_and(|sent| sent.epoch == receipt.epoch)
        };
        self.level >= FeatureLevel::V0_6
            && receipt.evidence == Evidence::Replied
            && self.agents.get(receipt.agent).is_some_and(|agent| !agent.holds(receipt.epoch))
            && self.commands.head(receipt.agent).is_some_and(is_for)
    }

    /// Checks whether the agent's newest startup is known to be later than the send. A session may open long after its
    /// startup arrived, so its epoch does not show which came first.
    ///
    /// The log index at the startup shows it, unless the node was behind. The agent's `ok` to a restart shows it too: the
    /// agent was still on the connection of the send, and it has only one. So a startup with a higher number is later.
    fn has_legacy_startup_after_send(&self, agent: AgentId) -> bool {
        let (Some(record), Some(head)) = (self.agents.get(agent), self.commands.head(agent)) else { return false };
        let Some(sent) = head.sent() else { return false };
        let is_accepted = || {
            let delivery = self.head_delivery(agent);
            head.kind == CommandKind::Restart && delivery.is_some_and(|delivery| delivery.stage == Stage::Acknowledged)
        };
        let number = self.session(agent).and_then(|session| session.counter);
        let has_higher_number = number.zip(sent.heard).is_some_and(|(number, heard)| number > heard);
        record.startup_at >= sent.index || (self.waits_for_late_proofs() && has_higher_number && is_accepted())
    }

    /// Handles an `ok` that arrived in this session. An agent sends it only after the ack of its startup. It may execute the
    /// command from now on, so the effect window starts again.
    fn legacy_ok(&mut self, agent: AgentId, epoch: Epoch, context: &mut ApplyContext) {
        self.commands.change_head(agent, context.now, |head| {
            if head.is_falling_back() {
                head.fallback_reason = None;
            }
        });
        self.change_arrivals(agent, |arrivals| {
            arrivals.was_heard = true;
            arrivals.window = arrivals.window.is_some().then(|| EffectWindow::since(context.now));
        });
        self.acknowledge(agent, context);
        let has_session_ended = self.check_epoch(agent, epoch).is_err();
        if has_session_ended && self.has_legacy_startup_after_send(agent) {
            self.change_arrivals(agent, |arrivals| arrivals.late_startup = None); // a shutdown in the new session counts
        }
    }

    /// Handles a startup after the send of a command of this kind.
    fn legacy_startup(&mut self, agent: AgentId, kind: CommandKind, context: &mut ApplyContext) {
        self.discard_process(agent);
        let sent = self.commands.head(agent).and_then(DeliveryQueueItem::sent);
        match kind {
            CommandKind::ActiveResponse | CommandKind::Configuration => {}
            CommandKind::Upgrade => self.version_reported(agent, context),
            CommandKind::Reconnect => self.settle(agent, Stage::Confirmed, &Reason::Reconnected, context),
            CommandKind::Restart if sent.is_some_and(|sent| sent.shutdown_seen) => {
                self.settle(agent, Stage::Confirmed, &Reason::ShutdownThenStartup, context);
            }
            CommandKind::Restart => context.events.extend(self.state_request(agent)),
        }
    }

    /// Returns the agent's open attempt, if it follows these rules.
    fn legacy_attempt(&self, agent: AgentId) -> Option<&Attempt> {
        self.commands.head(agent)?.sent().filter(|sent| sent.arrivals().is_some())
    }

    fn change_arrivals(&mut self, agent: AgentId, change: impl FnOnce(&mut Arrivals)) {
        self.change_sent(agent, |sent| sent.arrivals_mut().map_or((), change));
    }

    /// Discards what is known about the process that received the message, if the newest startup arrived before the
    /// send. The agent had then already left the session of the send, and may have had another process.
    fn discard_process(&mut self, agent: AgentId) {
        let Some(startup_at) = self.agents.get(agent).map(|agent| agent.startup_at) else { return };
        let is_later = self.has_legacy_startup_after_send(agent);
        self.change_arrivals(agent, |arrivals| {
            arrivals.late_startup = (!is_later).then_some(startup_at);
            if !is_later {
                (arrivals.kept_alive, arrivals.was_heard) = (false, false);
            }
        });
    }

    /// Copies what the session shows about the agent's process to the attempt. Evidence from later sessions is
    /// checked against it. Called at the send and at the end of its session.
    pub(crate) fn note_process(&mut self, agent: AgentId) {
        let (Some(sent), Some(record)) = (self.legacy_attempt(agent), self.agents.get(agent)) else { return };
        let Some(session) = record.session.as_deref().filter(|session| session.epoch == sent.epoch) else { return };
        let (kept_alive, was_heard) = (session.kept_alive, record.status == Status::Active);
        self.change_arrivals(agent, |arrivals| {
            arrivals.kept_alive |= kept_alive;
            arrivals.was_heard |= was_heard;
        });
    }

    /// Handles a keepalive. It may show that an earlier message can no longer take effect.
    pub(crate) fn watch_keepalive(&mut self, agent: AgentId, at: Timestamp, context: &mut ApplyContext) {
        let may_have_taken_effect = self.may_still_take_effect(agent);
        if self.commands.note_keepalive(agent, at) {
            self.offer(agent, context);
        }
        if self.legacy_attempt(agent).is_none() {
            return;
        }
        // The reply shows whether the restart has to be sent again. Over UDP, a request or its reply can get lost.
        let needs_state = may_have_taken_effect || self.awaits_state(agent);
        if needs_state && !self.may_still_take_effect(agent) {
            context.events.extend(self.state_request(agent));
        }
    }

    /// Checks whether the agent may still execute a restart that was sent in an earlier session.
    fn may_still_take_effect(&self, agent: AgentId) -> bool {
        let sent = self.commands.head(agent).filter(|head| head.kind == CommandKind::Restart);
        let sent = sent.and_then(DeliveryQueueItem::sent).filter(|sent| sent.heard.is_some());
        let epoch = self.session(agent).map(|session| session.epoch);
        sent.is_some_and(|sent| Some(sent.epoch) != epoch && sent.may_take_effect())
    }

    /// Returns whether the log has the rules that wait for a late proof, and that use it for both formats.
    fn waits_for_late_proofs(&self) -> bool {
        self.level >= FeatureLevel::LIMITS_AND_AUDIT
    }

    /// Handles the proof, in a later session, that the process to which a restart was sent still runs. If the message can
    /// no longer take effect, the restart is sent again. Otherwise the first format gets more time, once.
    fn process_survived(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let is_for_both_formats = self.waits_for_late_proofs();
        let is_lost = self.commands.change_head(agent, context.now, |head| {
            let is_first_format = head.fallback_reason.is_none();
            let Some(sent) = head.sent_mut().filter(|_| is_first_format || is_for_both_formats) else { return false };
            if let Some(arrivals) = sent.arrivals_mut().filter(|it| is_first_format && it.survived_at.is_none()) {
                arrivals.survived_at = Some(context.index);
                sent.prove_by = sent.prove_by.plus(SURVIVAL_PROOF_WITHIN);
            }
            !sent.may_take_effect()
        });
        if is_lost == Some(true) {
            self.begin_again(agent, &Reason::NotReceived, context);
        }
    }

    /// Queues a restart whose messages had no effect and can no longer have one. It begins with the first format, and
    /// earlier refusals do not count.
    fn begin_again(&mut self, agent: AgentId, reason: &Reason, context: &mut ApplyContext) {
        if self.waits_for_late_proofs() {
            self.commands.change_head(agent, context.now, |head| {
                (head.fallback_reason, head.first_refused_at) = (None, None);
            });
        }
        self.requeue(agent, context.now, reason, context);
    }

    /// Checks whether the agent's process state may still show that a restart was lost. The agent has left the session
    /// of the send, and has not reported its state since the end of the effect window.
    fn awaits_state(&self, agent: AgentId) -> bool {
        let head = self.commands.head(agent).filter(|head| head.kind == CommandKind::Restart);
        let (Some(sent), Some(record)) = (head.and_then(DeliveryQueueItem::sent), self.agents.get(agent)) else {
            return false;
        };
        let is_undecided = sent.arrivals().is_some_and(|arrivals| arrivals.undecided_at.is_some());
        self.waits_for_late_proofs() && sent.heard.is_some() && !is_undecided && !record.holds(sent.epoch)
    }

    /// Checks whether a restart stays open after its time for evidence.
    fn may_still_report(&self, agent: AgentId, now: Timestamp) -> bool {
        let open = self.agents.get(agent).zip(self.head_delivery(agent));
        open.is_some_and(|(record, delivery)| may_still_answer(record, delivery, now))
            && self.commands.head(agent).is_some_and(|head| self.allows_attempt(head, now))
    }

    /// Handles the timeout for evidence.
    fn legacy_timeout(&mut self, agent: AgentId, context: &mut ApplyContext) {
        if self.awaits_state(agent) && self.may_still_report(agent, context.now) {
            return self.change_sent(agent, |sent| sent.prove_by = context.now.plus(AWAIT_STEP));
        }
        if !self.may_fall_back(agent) {
            return self.settle(agent, Stage::Unproven, &Reason::NoEvidence, context);
        }
        if self.may_repeat_first_attempt(agent, context.now) {
            return self.begin_again(agent, &Reason::NotReceived, context);
        }
        self.commands.change_head(agent, context.now, |head| {
            head.fallback_reason = Some(Reason::NoEvidence);
            if let Some(sent) = head.sent_mut() {
                sent.prove_by = context.now.plus(FALL_BACK_WITHIN);
            }
        });
        self.offer(agent, context);
    }

    /// Checks whether a first attempt without an effect is repeated before the second format. Agents reply to each `com
    /// restart`, so a message without a reply was lost, and the second format may not work for this agent.
    fn may_repeat_first_attempt(&self, agent: AgentId, now: Timestamp) -> bool {
        let is_unanswered = self.head_delivery(agent).is_some_and(|delivery| delivery.stage == Stage::Sent);
        let may_repeat = |head| DeliveryQueueItem::attempts(head) == 1 && self.allows_attempt(head, now);
        self.waits_for_late_proofs() && is_unanswered && self.commands.head(agent).is_some_and(may_repeat)
    }

    /// Checks whether the sent message had no effect and can no longer have one, as far as the owner can see.
    fn may_fall_back(&self, agent: AgentId) -> bool {
        let Some(head) = self.commands.head(agent) else { return false };
        let Some(sent) = head.sent() else { return false };
        head.kind == CommandKind::Restart
            && head.fallback_reason.is_none()
            && self.allows_fallback(head)
            && !sent.may_take_effect()
            && self.agents.get(agent).is_some_and(|agent| agent.holds(sent.epoch))
    }

    /// Checks whether any of the commands that share this item may still be sent in another format.
    pub(super) fn allows_fallback(&self, item: &DeliveryQueueItem) -> bool {
        let mut heads = item.commands().filter_map(|id| self.commands.get(id)).map(|command| &command.head);
        heads.any(|head| !head.ends_with_what_was_sent(self.clock))
    }

    /// Handles a message that the owner did not write: the delivery is queued again. If this was the second format after
    /// a first message without an effect, logs below [`FeatureLevel::LIMITS_AND_AUDIT`] end it as unproven.
    fn legacy_unwritten(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let Some(head) = self.commands.head(agent) else { return };
        if head.fallback_reason != Some(Reason::NoEvidence) {
            return self.requeue(agent, context.now, &Reason::Unwritten, context);
        }
        let first = head.kind.format();
        self.change_arrivals(agent, |arrivals| arrivals.window = None);
        self.commands.update_head(agent, context.at(), |delivery| {
            delivery.format = Some(first);
            delivery.fallback_reason = None;
        });
        if self.waits_for_late_proofs() {
            return self.begin_again(agent, &Reason::Unwritten, context);
        }
        self.settle(agent, Stage::Unproven, &Reason::NoEvidence, context);
    }
}

#[cfg(test)]
mod tests;
