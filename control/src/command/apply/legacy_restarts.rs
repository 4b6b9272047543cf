//! When a restart is sent again, and when it is sent in another message format.
//!
//! The first format is `com restart`. It works with any agent configuration, and it is the only format that agents
//! reply to. An agent executes every restart that it receives (`docs/internals/agent-protocol.md`, section 4.7). Therefore the
//! second format is sent only if the earlier messages can no longer take effect:
//!
//! 1. The agent replied `err` to every attempt for [`RETRY_FOR`]. An `err` counts only for the attempt that it names.
//! 2. The time for evidence has passed, and the agent is still on the same connection. Since the restart was written,
//!    it has sent two keepalives one minute apart: see [`EffectWindow`]. If it did not reply to the first attempt, the
//!    first format is repeated before.
//!
//! In case 2 only the owner of that session may send the second format, within [`FALL_BACK_WITHIN`]. The permission
//! ends with the session, and when all commands that share the restart are stopped or expired. Until the owner uses it,
//! evidence still counts for the first message.
//!
//! A message of either format is lost if its owner fails before the write, or if the agent leaves the connection before
//! it reads it. The agent is then in a later session. Its process state shows by its message numbers that it is the
//! process of before the send. If the message can no longer take effect, the agent has not restarted and will not. The
//! restart then begins again with the first format: see `process_survived`. The delivery stays open while this proof can still
//! come: see `awaits_proof`.
//!
//! In all other cases the delivery ends as unproven.

use crate::agent::RETURN_WITHIN;
use crate::base::{AgentId, FeatureLevel, Millis, ShortText, Timestamp};
#[cfg(doc)]
use crate::command::EffectWindow;
use crate::command::{CommandKind, DeliveryQueueItem, Reason, Stage};
use crate::control::{ApplyContext, Control};

/// Delay before the next attempt after an `err`.
pub(crate) const RETRY_AFTER: Millis = Millis::from_secs(2);

/// Time for which the first format is tried again, from the first `err` on.
const RETRY_FOR: Millis = Millis::from_secs(15);

/// Time in which the owner may send the second format. It is longer than the time for which the owner defers commands
/// after a push of group files.
pub(crate) const FALL_BACK_WITHIN: Millis = Millis::from_secs(30);

/// Additional time for evidence if the agent proved that its process did not restart yet. It is long enough for the end
/// of the effect window after a change of the node.
const SURVIVAL_PROOF_WITHIN: Millis = Millis::from_secs(120);

/// Interval of the checks whether a proof can still come, after the time for evidence.
pub(crate) const AWAIT_STEP: Millis = Millis::from_secs(10);

/// Longest time from the send to the proof. The agent has to leave a failed node, and the effect window has to end.
pub(crate) const AWAIT_WITHIN: Millis = Millis::new(RETURN_WITHIN.get() + SURVIVAL_PROOF_WITHIN.get());

impl Control {
    /// Returns whether the log has the rules that wait for a late proof, and that use it for both formats.
    pub(super) fn waits_for_late_proofs(&self) -> bool {
        self.level >= FeatureLevel::LIMITS_AND_AUDIT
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
            let is_watched = head.sent().is_some_and(|sent| sent.watch.is_some());
            is_watched.then(|| {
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

    /// Handles the proof, in a later session, that the process to which a restart was sent still runs. If the message can
    /// no longer take effect, the restart is sent again. Otherwise the first format gets more time, once.
    pub(super) fn process_survived(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let is_for_both_formats = self.waits_for_late_proofs();
        let is_lost = self.commands.change_head(agent, context.now, |head| {
            let is_first_format = head.fallback_reason.is_none();
            let Some(sent) = head.sent_mut().filter(|_| is_first_format || is_for_both_formats) else { return false };
            if is_first_format && sent.survived_at.is_none() {
                sent.survived_at = Some(context.index);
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
    pub(super) fn awaits_state(&self, agent: AgentId) -> bool {
        let head = self.commands.head(agent).filter(|head| head.kind == CommandKind::Restart);
        let (Some(sent), Some(record)) = (head.and_then(DeliveryQueueItem::sent), self.agents.get(agent)) else {
            return false;
        };
        self.waits_for_late_proofs() && sent.heard.is_some() && sent.undecided_at.is_none() && !record.holds(sent.epoch)
    }

    /// Checks whether a restart stays open after its time for evidence. The agent has to be in a later session, or on its
    /// way from a failed node. One of the commands must still allow another attempt.
    fn awaits_proof(&self, agent: AgentId, now: Timestamp) -> bool {
        let (Some(head), Some(record)) = (self.commands.head(agent), self.agents.get(agent)) else { return false };
        let sent_at = self.head_delivery(agent).and_then(|delivery| delivery.sent_at);
        self.awaits_state(agent)
            && (record.session.is_some() || record.return_by().is_some())
            && self.allows_attempt(head, now)
            && sent_at.is_some_and(|sent_at| now.since(sent_at) < AWAIT_WITHIN)
    }

    /// Handles the timeout for evidence.
    pub(super) fn no_evidence(&mut self, agent: AgentId, context: &mut ApplyContext) {
        if self.awaits_download(agent) {
            return self.not_downloaded(agent, context);
        }
        if self.awaits_proof(agent, context.now) {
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

    /// Checks whether any of the commands that share this item may be queued again.
    fn allows_attempt(&self, item: &DeliveryQueueItem, now: Timestamp) -> bool {
        item.commands().filter_map(|id| self.commands.get(id)).any(|command| !command.head.is_over(now))
    }

    /// Checks whether the sent message had no effect and can no longer have one, as far as the owner can see.
    fn may_fall_back(&self, agent: AgentId) -> bool {
        let Some(head) = self.commands.head(agent) else { return false };
        let Some(sent) = head.sent() else { return false };
        head.kind == CommandKind::Restart
            && head.fallback_reason.is_none()
            && self.allows_fallback(head)
            && sent.watch.as_ref().is_some_and(|watch| watch.is_over())
            && self.agents.get(agent).is_some_and(|agent| agent.holds(sent.epoch))
    }

    /// Checks whether any of the commands that share this item may still be sent in another format.
    pub(super) fn allows_fallback(&self, item: &DeliveryQueueItem) -> bool {
        let mut heads = item.commands().filter_map(|id| self.commands.get(id)).map(|command| &command.head);
        heads.any(|head| !head.ends_with_what_was_sent(self.clock))
    }

    /// Handles a message that the owner did not write: the delivery is queued again. If this was the second format after
    /// a first message without an effect, logs below [`FeatureLevel::LIMITS_AND_AUDIT`] end it as unproven.
    pub(super) fn unwritten(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let Some(head) = self.commands.head(agent) else { return };
        if head.fallback_reason != Some(Reason::NoEvidence) {
            return self.requeue(agent, context.now, &Reason::Unwritten, context);
        }
        let first = head.kind.format();
        self.commands.change_head(agent, context.now, |head| {
            if let Some(sent) = head.sent_mut() {
                sent.watch = None;
            }
        });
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
