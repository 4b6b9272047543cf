//! Sends committed deliveries: requests the send permit, and writes the message when the permit is committed. Also
//! requests the process state of agents.

use muster_control::{
    AgentId, AlertText, ArgumentText, Attempt, CommandId, CommandKind, Control, DeliveryQueue, DeliveryQueueItem,
    Dispatch, Epoch, LogIndex, MessageFormat, Probe, Upgrade, WRITE_WITHIN,
};
use muster_wazuh::v4::{ExecdCommand, ToAgent, UpgradeStep};

use super::SessionManager;
use super::deferred_commands::may_be_deferred;
use super::probes::markers;
use super::upgrades::version_of;
use crate::v4::session::agent_update::AgentUpdate;
use crate::v4::session::request_tag::RequestTag;
use crate::v4::session::sink::{OutgoingMessage, SendPermit};

/// A send permit that the log refused, at an index that this node may not have applied yet.
#[derive(Debug)]
pub(super) struct RejectedPermit {
    agent: AgentId,
    permit: SendPermit,
    index: LogIndex,
}

impl SessionManager {
    /// Handles a delivery that can be sent: requests the send permit, if the agent's connection is here and
    /// acknowledged.
    pub(super) fn queued(&mut self, dispatch: &Dispatch) {
        if dispatch.node != self.config.node {
            return;
        }
        if dispatch.kind == CommandKind::Upgrade {
            self.upgrade_queued(dispatch);
        } else if may_be_deferred(dispatch) {
            self.deferred.add(dispatch.agent);
        } else {
            self.request_permit(dispatch, None);
        }
    }

    /// Requests the send permit for a delivery.
    pub(super) fn request_permit(&mut self, dispatch: &Dispatch, probe: Option<Probe>) {
        let permit = send_permit(dispatch);
        let Some(local) = self.agents.get_mut(&dispatch.agent) else { return };
        if local.connection_in(dispatch.epoch).is_some() && local.requested_permit != Some(permit) {
            local.requested_permit = Some(permit);
            self.queue.push(dispatch.agent, AgentUpdate::Send(permit, probe));
        }
    }

    /// Handles a committed send permit. The delivery itself is sent from the state, which may be older. If the
    /// connection is already closed, nothing will be written, and this must be committed before the end of the session.
    pub(super) fn granted(&mut self, agent: AgentId, permit: SendPermit) {
        let Some(local) = self.agents.get_mut(&agent).filter(|local| local.requested_permit == Some(permit)) else {
            return;
        };
        if local.connection_in(permit.epoch).is_none() {
            local.requested_permit = None;
            self.unwritten(agent, permit);
        }
    }

    /// Sends a delivery whose send permit was applied.
    pub(super) fn may_send(&mut self, dispatch: &Dispatch, control: &Control) {
        let permit = send_permit(dispatch);
        if self.agents.get(&dispatch.agent).is_some_and(|local| local.requested_permit == Some(permit)) {
            self.write(dispatch.agent, permit, control);
        }
    }

    /// Uses a send permit, once. A delivery that has ended meanwhile is not sent.
    fn write(&mut self, agent: AgentId, permit: SendPermit, control: &Control) {
        let Some(local) = self.agents.get_mut(&agent) else { return };
        local.requested_permit = None;
        let Some(item) = head(control, agent).filter(|item| is_sent_with(item, permit)) else { return };
        let Some(format) = item.format() else { return };
        let expects_no_reply = item.kind == CommandKind::ActiveResponse;
        let payloads = if expects_no_reply {
            // Several commands share a send if they were issued while the agent had no connection.
            Some(item.commands().filter_map(|command| respond(control, agent, format, command)).flatten().collect())
        } else {
            let markers = markers(item.sent().map_or(0, Attempt::markers));
            command_message(control, agent, format, permit).map(|payload| Vec::from_iter(markers.chain([payload])))
        };
        // After a pause of this node, the state may be much newer than the send permit.
        let permitted_at = control.command(permit.command).and_then(|command| command.deliveries.get(&agent)?.sent_at);
        let payloads = payloads.filter(|payloads| !payloads.is_empty());
        let (Some(mut payloads), Some(permitted_at)) = (payloads, permitted_at) else {
            return self.unwritten(agent, permit);
        };
        let (payload, write_before) = (payloads.remove(0), Some(permitted_at.plus(WRITE_WITHIN)));
        let outgoing =
            OutgoingMessage { payload, following: payloads, permit: Some(permit), write_before, expects_no_reply };
        match local.connection_in(permit.epoch).map(|connection| connection.sink.send(outgoing)) {
            Some(Ok(())) => {}
            Some(Err(_)) => {
                local.hang_up();
                self.unwritten(agent, permit);
            }
            None => self.unwritten(agent, permit),
        }
    }

    /// Reports that a send permit was not used. This update goes before all waiting ones. Otherwise the agent's
    /// shutdown or next startup would count as evidence for a command that it never received.
    pub(super) fn unwritten(&mut self, agent: AgentId, permit: SendPermit) {
        self.metrics.unwritten.inc();
        self.queue.push_next(agent, AgentUpdate::Unwritten(permit));
    }

    /// Reports that a send permit was used and the whole message was written to the connection.
    pub(super) fn written(&mut self, agent: AgentId, permit: SendPermit) {
        self.queue.push_next(agent, AgentUpdate::Written(permit));
    }

    /// Reads from the state what earlier events reported about this session, before its epoch was known here.
    pub(super) fn catch_up(&mut self, agent: AgentId, epoch: Epoch, control: &Control) {
        control.responses_of(agent).for_each(|permit| self.response_permitted(&permit, control));
        self.responses.check(agent);
        if let Some(dispatch) = control.sendable(agent).filter(|dispatch| dispatch.epoch == epoch) {
            return self.queued(&dispatch);
        }
        let Some(item) = head(control, agent).filter(|item| item.kind == CommandKind::Restart) else { return };
        if item.sent().is_some_and(|sent| sent.epoch < epoch) {
            self.request_state(agent, epoch, control);
        }
    }

    /// Reads the result of a requested send permit from the state.
    pub(super) fn recheck_permit(&mut self, agent: AgentId, control: &Control) {
        let Some(local) = self.agents.get_mut(&agent) else { return };
        let Some(permit) = local.requested_permit else { return };
        match head(control, agent) {
            Some(item) if is_sent_with(item, permit) => self.write(agent, permit, control),
            // The request is still in flight, unless its session has ended.
            Some(item) if awaits(item, permit) && local.epoch == Some(permit.epoch) => {}
            _ => local.requested_permit = None,
        }
    }

    /// Handles a refused send permit. An earlier attempt, whose outcome was lost, may have committed it. The state
    /// shows this when it has reached the index of the refusal.
    pub(super) fn permit_rejected(&mut self, agent: AgentId, permit: SendPermit, index: LogIndex, control: &Control) {
        self.rejected_permits.push(RejectedPermit { agent, permit, index });
        self.settle_rejected_permits(control);
    }

    /// Uses refused permits that an earlier attempt had committed, and removes the others. The log offers the delivery
    /// again when it can be sent.
    pub(super) fn settle_rejected_permits(&mut self, control: &Control) {
        for RejectedPermit { agent, permit, .. } in
            self.rejected_permits.extract_if(.., |refused| refused.index <= control.index()).collect::<Vec<_>>()
        {
            let is_requested = self.agents.get(&agent).is_some_and(|local| local.requested_permit == Some(permit));
            match head(control, agent).filter(|item| is_sent_with(item, permit)) {
                Some(_) if is_requested => self.write(agent, permit, control),
                _ => {
                    self.forget_permit(agent, permit);
                    // A new offer of the same permit can overtake the refusal, and was then taken for a duplicate.
                    if let Some(offer) =
                        control.sendable(agent).filter(|offer| is_requested && send_permit(offer) == permit)
                    {
                        self.queued(&offer);
                    }
                }
            }
        }
    }

    /// Removes a requested send permit, unless the agent has a newer one.
    pub(super) fn forget_permit(&mut self, agent: AgentId, permit: SendPermit) {
        if let Some(local) = self.agents.get_mut(&agent).filter(|local| local.requested_permit == Some(permit)) {
            local.requested_permit = None;
        }
    }

    /// Returns whether "Agent started" in this session can be evidence for a restart.
    ///
    /// Returns `true` if the state is older than the session, because it does not show this yet.
    pub(super) fn is_start_awaited(&self, agent: AgentId, epoch: Epoch, control: &Control) -> bool {
        let is_current = self.agents.get(&agent).is_some_and(|local| control.index() >= local.opened_at);
        let sent = head(control, agent).and_then(DeliveryQueueItem::sent);
        !is_current || sent.is_some_and(|sent| sent.epoch < epoch)
    }
}

/// Returns the send permit of this attempt.
pub(super) fn send_permit(dispatch: &Dispatch) -> SendPermit {
    SendPermit { command: dispatch.command, epoch: dispatch.epoch, attempt: dispatch.attempt }
}

fn head(control: &Control, agent: AgentId) -> Option<&DeliveryQueueItem> {
    control.delivery_queue(agent).and_then(DeliveryQueue::head)
}

fn is_sent_with(item: &DeliveryQueueItem, permit: SendPermit) -> bool {
    (item.command, item.attempts()) == (permit.command, permit.attempt)
        && item.sent().is_some_and(|sent| sent.epoch == permit.epoch)
}

/// Returns whether this send permit may still be committed.
fn awaits(item: &DeliveryQueueItem, permit: SendPermit) -> bool {
    item.command == permit.command && item.attempts() < permit.attempt
}

/// Returns the message for a command, or `None` if the state no longer contains the command.
fn command_message(control: &Control, agent: AgentId, format: MessageFormat, permit: SendPermit) -> Option<Vec<u8>> {
    let SendPermit { command, attempt, .. } = permit;
    Some(match format {
        MessageFormat::ComRestart => {
            RequestTag::Deliver(command, attempt).encode(|number| ToAgent::restart(number).encode())
        }
        MessageFormat::ForceReconnect => ToAgent::ForceReconnect.encode(),
        MessageFormat::ExecdJson => ToAgent::EXECD_RESTART.encode(),
        MessageFormat::ExecdText => ToAgent::EXECD_RESTART_OLD.encode(),
        MessageFormat::Install => return install(control, agent, permit),
        MessageFormat::Task => return None, // agents with a connection get no tasks
    })
}

/// Returns the message that starts the installation of a transferred package.
fn install(control: &Control, agent: AgentId, permit: SendPermit) -> Option<Vec<u8>> {
    let upgrade = control.command(permit.command)?.head.upgrade()?;
    let record = control.agents().get(agent)?;
    let path = match upgrade {
        Upgrade::Release(release) => release.path_for(&record.info.os)?,
        Upgrade::File(file) => file.name.as_str().to_owned(),
    };
    let name = path.rsplit('/').next().unwrap_or(&path);
    let request = UpgradeStep::Install(name, upgrade.installer(&record.info.to_info())).request(version_of(record));
    Some(RequestTag::Deliver(permit.command, permit.attempt).encode(|number| number.in_front_of(&request)))
}

/// Returns the messages for an active response, or `None` if the state no longer contains the command. Only a triggered
/// response can have several.
fn respond(control: &Control, agent: AgentId, format: MessageFormat, command: CommandId) -> Option<Vec<Vec<u8>>> {
    let head = &control.command(command)?.head;
    if let Some(triggered) = head.triggered() {
        return Some(triggered.payloads_for(agent).map(<[u8]>::to_vec).collect());
    }
    let response = head.active_response()?;
    let arguments: Vec<&str> = response.arguments.iter().map(ArgumentText::as_str).collect();
    let alert = response.alert.as_ref().map(AlertText::as_str);
    let order = ExecdCommand { command: response.command.as_str(), arguments: &arguments, alert };
    let body = if format == MessageFormat::ExecdText { order.text() } else { order.json() };
    Some(vec![ToAgent::Execd(&body).encode()])
}
