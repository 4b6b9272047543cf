//! Evidence for deliveries, from agents and their owners. A delivery counts as done only if the agent proved it.
//!
//! These are the proofs for agents with a connection. `task_offer` has those for agents without one. A *later startup*
//! is one that is known to have arrived after the send: see `has_startup_after_send`.
//!
//! | command | evidence | condition | [`Reason`] |
//! | --- | --- | --- | --- |
//! | restart | shutdown, then startup | The agent announced the shutdown after the send. | `ShutdownThenStartup` |
//! | restart | start event | Later startup, and the old process had sent a message. | `Started` |
//! | restart | state without a keepalive | Later startup, and the old process had sent a keepalive. | `NewProcess` |
//! | reconnect | startup | None. | `Reconnected` |
//! | upgrade | result of the installer | Later startup, with the target version if that is known. | `Upgraded` |
//! | upgrade | the new version | See `version_reported`. | `Upgraded` |
//!
//! The reply `ok` only acknowledges a delivery. An active response has no proof: it ends as written when its owner
//! reports the write. If the state shows that the old process still runs, `fallback` decides about another attempt.

use crate::agent::apply::refused;
use crate::agent::{Session, Status};
use crate::base::{AgentId, FeatureLevel, Refusal, Timestamp};
use crate::command::{
    CommandKind, Delivery, DeliveryQueueItem, EffectWindow, Evidence, MessageFormat, Reason, Receipt, Receipts,
    SendRecord, Stage,
};
use crate::control::{ApplyContext, Control};
use crate::log::{Dispatch, Event, Outcome};

impl Control {
    pub(crate) fn receipts(&mut self, receipts: &Receipts, context: &mut ApplyContext) -> Outcome {
        refused(receipts.receipts.iter().map(|receipt| (receipt.agent, self.receipt(receipt, context))))
    }

    fn receipt(&mut self, receipt: &Receipt, context: &mut ApplyContext) -> Result<(), Refusal> {
        let agent = receipt.agent;
        // Reports of the owner about its own writes count even after the session has ended.
        if !matches!(receipt.evidence, Evidence::Unwritten | Evidence::Written) {
            if self.agents.get(agent).is_some_and(|agent| agent.is_polling()) {
                return self.task_receipt(receipt, context);
            }
            if self.is_late_acceptance(receipt) {
                self.acknowledge(agent, context);
                if self.has_startup_after_send(agent) {
                    self.change_sent(agent, |sent| sent.late_startup = None); // a shutdown in the new session counts
                }
                return Ok(());
            }
            self.check_epoch(agent, receipt.epoch)?;
        }
        match receipt.evidence {
            Evidence::Preparing | Evidence::Unprepared(_) => return self.prepared(receipt, context),
            Evidence::Daemons(report) => return self.daemons_reported(agent, receipt.command, report, context),
            Evidence::Unwritten | Evidence::Written => {}
            _ => self.heard(agent, context),
        }
        if let Some(command) = receipt.command.filter(|command| self.commands.is_sent_directly(*command)) {
            return self.response_receipt(receipt, command, context);
        }
        let head = self.commands.head(agent).ok_or(Refusal::NoOpenDelivery)?;
        let sent = head.sent().ok_or(Refusal::NoOpenDelivery)?;
        let is_of_this_attempt = receipt.attempt.is_none_or(|attempt| attempt == head.attempts);
        let names_head = receipt.command == Some(head.command) && is_of_this_attempt;
        let gets_reply = head.format().is_some_and(MessageFormat::gets_reply);
        let (is_restart, is_upgrade) = (head.kind == CommandKind::Restart, head.kind == CommandKind::Upgrade);
        let has_later_startup = self.has_startup_after_send(agent);
        let in_send_session = receipt.epoch == sent.epoch;
        match &receipt.evidence {
            Evidence::Replied if names_head && gets_reply => self.acknowledge(agent, context),
            Evidence::Refused(text) if names_head && is_upgrade => {
                self.settle(agent, Stage::Failed, &Reason::UpgradeFailed(text.clone()), context);
            }
            Evidence::Refused(text) if names_head && gets_reply => self.retry(agent, text, context),
            Evidence::Upgraded if is_upgrade && has_later_startup => self.installer_succeeded(agent, context),
            Evidence::NotUpgraded(text)
                if is_upgrade && (has_later_startup || self.may_have_stopped_migration(agent)) =>
            {
                self.settle(agent, Stage::Failed, &Reason::UpgradeFailed(text.clone()), context);
            }
            // Only the owner of the send permit can report that it did not use it.
            Evidence::Unwritten if names_head && in_send_session => self.unwritten(agent, context),
            Evidence::Written if names_head && in_send_session && head.kind == CommandKind::ActiveResponse => {
                self.settle(agent, Stage::Written, &Reason::NoReplyExpected, context);
            }
            // If the old process was never heard, the event may be that of its own start.
            Evidence::Started if is_restart && has_later_startup && sent.was_heard => {
                self.settle(agent, Stage::Confirmed, &Reason::Started, context);
            }
            // The process that received the message still runs.
            Evidence::State(state) if is_restart && names_head && !in_send_session && sent.was_sent_to(state) => {
                self.process_survived(agent, context);
            }
            // The old process had sent a keepalive, and this one has not.
            Evidence::State(state)
                if is_restart && names_head && has_later_startup && sent.kept_alive && !state.has_sent_keepalive =>
            {
                self.settle(agent, Stage::Confirmed, &Reason::NewProcess, context);
            }
            // The state fits the old process and a new one.
            Evidence::State(_) if is_restart && names_head && !in_send_session && self.waits_for_late_proofs() => {
                self.change_sent(agent, |sent| sent.undecided_at = (!sent.may_take_effect()).then_some(context.index));
            }
            Evidence::State(_) if is_restart && names_head && has_later_startup => {}
            _ => return Err(Refusal::NoOpenDelivery),
        }
        Ok(())
    }

    /// Checks whether this is the agent's `ok` to the open restart, from the ended session of the send. If the agent moves
    /// right after its reply, its next session can reach the log first. The restart may have no proof without the reply.
    pub fn is_late_acceptance(&self, receipt: &Receipt) -> bool {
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
    fn has_startup_after_send(&self, agent: AgentId) -> bool {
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

    /// Returns the delivery of the command whose id the message at the head of the queue has.
    pub(super) fn head_delivery(&self, agent: AgentId) -> Option<&Delivery> {
        self.commands.get(self.commands.head(agent)?.command)?.deliveries.get(&agent)
    }

    /// Records that the agent accepted the command. An agent does this only after the ack of its startup. It may
    /// execute the command from now on, so the effect window starts again.
    fn acknowledge(&mut self, agent: AgentId, context: &mut ApplyContext) {
        self.commands.change_head(agent, context.now, |head| {
            if head.is_falling_back() {
                head.fallback_reason = None;
            }
            if let Some(sent) = head.sent_mut() {
                sent.was_heard = true;
                sent.watch = sent.watch.is_some().then(|| EffectWindow::since(context.now));
            }
        });
        self.commands.update_head(agent, context.at(), |delivery| delivery.stage = Stage::Acknowledged);
    }

    /// Handles a new session: the next delivery can be sent, or the session proves an earlier one.
    pub(crate) fn advance_queue_on_session(&mut self, agent: AgentId, is_startup: bool, context: &mut ApplyContext) {
        if is_startup {
            self.discard_process(agent);
        }
        let Some(head) = self.commands.head(agent) else { return };
        match (head.sent(), head.kind) {
            (None, _) => self.offer(agent, context),
            (Some(_), _) if !is_startup => {}
            (Some(_), CommandKind::ActiveResponse | CommandKind::Configuration) => {}
            (Some(_), CommandKind::Upgrade) => self.version_reported(agent, context),
            (Some(_), CommandKind::Reconnect) => self.settle(agent, Stage::Confirmed, &Reason::Reconnected, context),
            (Some(sent), CommandKind::Restart) if sent.shutdown_seen => {
                self.settle(agent, Stage::Confirmed, &Reason::ShutdownThenStartup, context);
            }
            (Some(_), CommandKind::Restart) => context.events.extend(self.state_request(agent)),
        }
    }

    /// Returns the event that makes the owner request the agent's process state, for the restart at the head of its
    /// queue.
    fn state_request(&self, agent: AgentId) -> Option<Event> {
        let (head, session) = (self.commands.head(agent)?, self.session(agent)?);
        let (command, kind, attempt) = (head.command, head.kind, head.attempts);
        let (node, epoch, format) = (session.node, session.epoch, head.format().unwrap_or(kind.format()));
        Some(Event::StateRequested(Dispatch { agent, node, epoch, command, kind, format, attempt }))
    }

    /// Discards what is known about the process that received the message, if the newest startup arrived before the
    /// send. The agent had then already left the session of the send, and may have had another process.
    fn discard_process(&mut self, agent: AgentId) {
        let Some(startup_at) = self.agents.get(agent).map(|agent| agent.startup_at) else { return };
        let is_later = self.has_startup_after_send(agent);
        self.change_sent(agent, |sent| {
            sent.late_startup = (!is_later).then_some(startup_at);
            if sent.late_startup.is_some() {
                (sent.kept_alive, sent.was_heard) = (false, false);
            }
        });
    }

    /// Records that the agent announced its shutdown in the current session. It does not count if the startup of this
    /// session arrived before the send, because the session may also have ended before it.
    pub(crate) fn note_shutdown(&mut self, agent: AgentId) {
        self.change_sent(agent, |sent| sent.shutdown_seen |= sent.late_startup.is_none());
    }

    /// Copies what the session shows about the agent's process to the send record. Evidence from later sessions is
    /// checked against it. Called at the send and at the end of its session.
    pub(crate) fn note_process(&mut self, agent: AgentId) {
        let Some(agent) = self.agents.get(agent) else { return };
        let Some(session) = agent.session.as_deref() else { return };
        let (epoch, kept_alive, was_heard) = (session.epoch, session.kept_alive, agent.status == Status::Active);
        self.change_sent(agent.id, |sent| {
            if sent.epoch == epoch {
                sent.kept_alive |= kept_alive;
                sent.was_heard |= was_heard;
            }
        });
    }

    /// Changes the record of the last send to an agent, if the result is open.
    pub(super) fn change_sent(&mut self, agent: AgentId, change: impl FnOnce(&mut SendRecord)) {
        self.commands.change_head(agent, self.clock, |head| head.sent_mut().map(change));
    }

    /// Handles a keepalive. It may show that an earlier message can no longer take effect.
    pub(crate) fn watch_keepalive(&mut self, agent: AgentId, at: Timestamp, context: &mut ApplyContext) {
        let may_have_taken_effect = self.may_still_take_effect(agent);
        if self.commands.note_keepalive(agent, at) {
            self.offer(agent, context);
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

    fn session(&self, agent: AgentId) -> Option<&Session> {
        self.agents.get(agent).and_then(|agent| agent.session.as_deref())
    }
}
