//! Commands for agents without a connection (`docs/internals/agent-protocol-5.md`, section 6).
//!
//! Such an agent gets its commands in the responses to its requests, and it does not confirm them. A response can get
//! lost, and the next request can reach any node. Therefore all nodes offer a command again and again, until it is
//! proven or its time ends. The offers have one id, so the agent executes only the first that it gets.
//!
//! The first offer needs a permit from the log. After it, the command cannot be cancelled.
//!
//! | command | proof |
//! | --- | --- |
//! | restart | The agent stops after the permit and runs again, whatever the cause was. Or a new process reports its start. |
//! | reconnect: the agent reads its configuration again | The same on Windows. None on other systems. |
//! | upgrade | The agent starts with the new version, or reports the result. |
//! | active response | None. |
//!
//! Without a proof, a reconnect or an active response ends as written, when the agent has had several offers.

use crate::agent::{Agent, AnnouncedStop};
use crate::base::{AgentId, CommandId, FeatureLevel, LogIndex, Millis, Refusal, ShortText, Timestamp};
use crate::command::apply::package_download::DOWNLOAD_WITHIN;
use crate::command::apply::upgrade::INSTALL_WITHIN;
use crate::command::{
    Arrivals, Attempt, CommandKind, DeliveryQueueItem, Evidence, MessageFormat, PROVE_WITHIN, Proof, Reason, Receipt,
    Send, SendState, Stage, TaskOffer, Upgrade,
};
use crate::control::{ApplyContext, Control};
use crate::session::Poll;

/// Time after a startup within which the report of that start reaches the cluster. A later report is from a new
/// process.
const REPORTED_WITHIN: Millis = Millis::from_secs(120);

/// Shortest time for which a command without a proof is offered. Agents send a request every 10 s. After a start, they
/// ignore commands until they have their group files.
const OFFERED_FOR: Millis = Millis::from_secs(20);

impl Control {
    /// Returns the command that nodes offer to this agent now.
    pub fn task_offer(&self, agent: AgentId) -> Option<TaskOffer> {
        let epoch = self.agents.get(agent).filter(|agent| agent.is_polling())?.epoch;
        let queue = self.commands.queue(agent)?;
        let head = queue.head()?;
        let (attempt, is_permitted) = match &head.sending {
            SendState::Waiting(_) if self.awaits_backlog(agent, head) => return None,
            SendState::Waiting(from) if *from <= self.clock && !queue.is_blocked() => (head.attempts + 1, false),
            SendState::Sent(sent) if sent.is_offer() => (head.attempts, true),
            _ => return None,
        };
        Some(TaskOffer { agent, epoch, command: head.command, kind: head.kind, attempt, is_permitted })
    }

    /// Permits the nodes to offer a command.
    pub(super) fn permit_offer(&mut self, send: &Send, context: &mut ApplyContext) -> Result<(), Refusal> {
        let requested = (send.epoch, send.command, send.attempt);
        let is_requested =
            |offer: &TaskOffer| !offer.is_permitted && requested == (offer.epoch, offer.command, Some(offer.attempt));
        let offer = self.task_offer(send.agent).filter(is_requested).ok_or(Refusal::NotQueued)?;
        if self.end_impossible_responses(send.agent, context) {
            return Err(Refusal::UnknownResponse); // nodes request the permit for the other commands later
        }
        let polling = self.agents.get(send.agent).and_then(|agent| agent.polling.as_deref());
        let started_at = polling.and_then(|polling| polling.started_at.max(polling.open_since)).unwrap_or_default();
        let is_upgrade = offer.kind == CommandKind::Upgrade;
        let format = Some(MessageFormat::Task);
        // Below the feature level, nodes report no downloads, so there is one attempt.
        let awaits_download = is_upgrade && self.level >= FeatureLevel::V0_3;
        let within = match (is_upgrade, awaits_download) {
            (_, true) => DOWNLOAD_WITHIN,
            (true, false) => INSTALL_WITHIN,
            (false, false) => PROVE_WITHIN,
        };
        let arrivals = Arrivals { was_heard: context.now.since(started_at) >= REPORTED_WITHIN, ..Arrivals::default() };
        let proof = Proof::Offer { is_downloaded: awaits_download.then_some(false), arrivals };
        let had_version = is_upgrade && self.reports_target_version(send.agent);
        let sent = Attempt {
            had_version,
            ..Attempt::new(offer.epoch, context.index, context.now.plus(within), format, proof)
        };
        self.commands.change_head(send.agent, context.now, |head| {
            (head.attempts, head.sending) = (offer.attempt, SendState::Sent(sent));
        });
        self.commands.update_head(send.agent, context.at(), |delivery| {
            delivery.mark_sent(offer.epoch, context.now, format, None)
        });
        Ok(())
    }

    /// Ends the active responses at the head of a queue that the agent cannot run. They were issued when it had an
    /// earlier version, or their entry in `ar.conf` was removed. Returns whether there was one.
    fn end_impossible_responses(&mut self, agent: AgentId, context: &mut ApplyContext) -> bool {
        let Some(head) = self.commands.head(agent) else { return false };
        let refused: Vec<_> = head.commands().filter_map(|id| Some((id, self.response_refusal(id)?))).collect();
        if refused.is_empty() {
            return false;
        }
        let ids: Vec<_> = refused.iter().map(|(id, _)| *id).collect();
        self.commands.take_out(agent, &ids, context.at());
        for (command, refusal) in refused {
            let reason = Reason::Refused(ShortText::truncated(&refusal.to_string()));
            self.end(agent, command, Stage::Failed, &reason, context);
        }
        true
    }

    /// Returns the reason why an agent without a connection cannot run an active response.
    pub(super) fn response_refusal(&self, command: CommandId) -> Option<Refusal> {
        let head = &self.commands.get(command)?.head;
        let program = head.active_response()?;
        match head.triggered() {
            Some(response) => self.triggered_refusal(program, response),
            None => program.program(&self.ar_conf).err(),
        }
    }

    /// Confirms the restart that is offered, if the agent announced this stop after the first offer, and sent a request
    /// after the stop.
    pub(crate) fn prove_restart(
        &mut self,
        agent: AgentId,
        stop: AnnouncedStop,
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        let runs_again = self.agents.get(agent).is_some_and(|agent| agent.last_keepalive > Some(stop.at));
        let sent = self.offered_restart(agent).filter(|sent| runs_again && sent.index <= stop.read_at);
        sent.ok_or(Refusal::StaleEpoch)?;
        self.settle(agent, Stage::Confirmed, &Reason::ShutdownThenStartup, context);
        Ok(())
    }

    /// Handles the report of a process about its start. It proves a restart also if the agent could not announce its
    /// stop.
    ///
    /// Agents repeat reports whose response was lost, and send them late after an interruption. Therefore only a
    /// process that started after all known ones proves something. The start times are compared with each other only,
    /// because they are on the clock of the agent.
    pub(crate) fn heard_start(&mut self, poll: &Poll, context: &mut ApplyContext) -> Result<(), Refusal> {
        let polling = self.agents.get(poll.agent).and_then(|agent| agent.polling.as_deref());
        let known = polling.ok_or(Refusal::StaleEpoch)?.process_started_at;
        if poll.started_at <= known {
            return Err(Refusal::StaleEpoch);
        }
        self.agents.update(poll.agent, |agent| {
            if let Some(polling) = &mut agent.polling {
                polling.make_mut().process_started_at = poll.started_at;
            }
        });
        let is_proof = |sent: &Attempt| {
            known.is_some() && sent.arrivals().is_some_and(|it| it.was_heard) && sent.index <= poll.read_at
        };
        if self.offered_restart(poll.agent).is_some_and(is_proof) {
            self.settle(poll.agent, Stage::Confirmed, &Reason::Started, context);
        }
        Ok(())
    }

    /// Returns whether the events of an agent can contain a report that the log needs: about the start of its process,
    /// or about an upgrade.
    pub fn expects_report(&self, agent: &Agent, now: Timestamp) -> bool {
        let started_at = agent.polling.as_ref().and_then(|polling| polling.started_at);
        let has_just_started = started_at.is_some_and(|started_at| now.since(started_at) < REPORTED_WITHIN);
        let is_awaited = |offer: TaskOffer| offer.is_permitted && offer.kind != CommandKind::ActiveResponse;
        has_just_started || self.task_offer(agent.id).is_some_and(is_awaited)
    }

    /// Returns the permit of the command that is offered, if a restart of the agent proves it.
    fn offered_restart(&self, agent: AgentId) -> Option<&Attempt> {
        let head = self.commands.head(agent)?;
        let is_proven = matches!(head.kind, CommandKind::Restart | CommandKind::Reconnect);
        head.sent().filter(|sent| is_proven && sent.is_offer())
    }

    /// Returns whether a request ends the offer of a command without a proof. `at` is its time, and `read_at` the log
    /// index of the state with which the node answers it.
    pub fn ends_offer(&self, agent: AgentId, at: Timestamp, read_at: LogIndex) -> bool {
        self.ends_queued_offer(agent, at, read_at) || self.written_responses(agent, at, read_at).next().is_some()
    }

    /// Ends the offers that end with this request.
    pub(crate) fn end_offers(&mut self, agent: AgentId, at: Timestamp, read_at: LogIndex, context: &mut ApplyContext) {
        let responses: Vec<_> = self.written_responses(agent, at, read_at).collect();
        for command in responses {
            self.end(agent, command, Stage::Written, &Reason::NoReplyExpected, context);
        }
        if self.ends_queued_offer(agent, at, read_at) {
            self.settle(agent, Stage::Written, &Reason::NoReplyExpected, context);
        }
    }

    /// Returns whether a request ends the offer of the command at the head of the queue.
    fn ends_queued_offer(&self, agent: AgentId, at: Timestamp, read_at: LogIndex) -> bool {
        let since = || {
            let head = self.commands.head(agent)?;
            let has_no_proof = matches!(head.kind, CommandKind::ActiveResponse | CommandKind::Reconnect);
            let sent = head.sent().filter(|_| has_no_proof)?;
            if !sent.is_offer() || sent.index > read_at {
                return None;
            }
            let sent_at = self.commands.get(head.command)?.deliveries.get(&agent)?.sent_at;
            sent_at.max(self.agents.get(agent)?.polling.as_ref()?.started_at)
        };
        since().is_some_and(|since| at.since(since) >= OFFERED_FOR)
    }

    /// Handles what a node knows about an upgrade: it has no package, it sends the package, or the agent reported the
    /// result.
    pub(super) fn task_receipt(&mut self, receipt: &Receipt, context: &mut ApplyContext) -> Result<(), Refusal> {
        let agent = self.agents.get(receipt.agent).filter(|agent| agent.epoch == receipt.epoch);
        let startup_at = agent.ok_or(Refusal::StaleEpoch)?.startup_at;
        if matches!(receipt.evidence, Evidence::Unprepared(_)) {
            return self.prepared(receipt, context);
        }
        let is_named = |head: &&DeliveryQueueItem| {
            head.kind == CommandKind::Upgrade
                && (receipt.command, receipt.attempt) == (Some(head.command), Some(head.attempts))
        };
        let sent = self.commands.head(receipt.agent).filter(is_named).and_then(DeliveryQueueItem::sent);
        let has_restarted = startup_at >= sent.ok_or(Refusal::NoOpenDelivery)?.index;
        let (stage, reason) = match &receipt.evidence {
            Evidence::Downloaded => return self.downloaded(receipt.agent, context),
            // Without a restart, the report may be a repetition from an earlier upgrade.
            Evidence::Upgraded if has_restarted => (Stage::Confirmed, Reason::Upgraded),
            Evidence::NotUpgraded(text) => (Stage::Failed, Reason::UpgradeFailed(text.clone())),
            _ => return Err(Refusal::NoOpenDelivery),
        };
        self.settle(receipt.agent, stage, &reason, context);
        Ok(())
    }

    /// Handles the start of an agent with another version than `previous`. It proves an upgrade with a package file,
    /// because the version in the file is unknown.
    pub(crate) fn changed_version(&mut self, agent: AgentId, previous: Option<&ShortText>, context: &mut ApplyContext) {
        let Some(record) = self.agents.get(agent).filter(|agent| agent.info.version.as_ref() != previous) else {
            return;
        };
        let Some(head) = self.commands.head(agent) else { return };
        let upgrade = self.commands.get(head.command).and_then(|command| command.head.upgrade());
        let has_restarted = head.sent().is_some_and(|sent| record.startup_at >= sent.index);
        if has_restarted && matches!(upgrade, Some(Upgrade::File(_))) {
            self.settle(agent, Stage::Confirmed, &Reason::Upgraded, context);
        }
    }
}

#[cfg(test)]
mod tests;
