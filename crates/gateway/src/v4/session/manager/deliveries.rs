//! Sends committed deliveries: requests the send permit, and writes the message when the permit is committed. Also
//! requests the process state of agents.

use muster_control::{
    AgentId, AlertText, ArgumentText, CommandId, CommandKind, Control, DeliveryQueue, DeliveryQueueItem, Dispatch,
    Epoch, FeatureLevel, LogIndex, MessageFormat, Upgrade, WRITE_WITHIN,
};
use muster_wazuh::v4::{ExecdCommand, RequestNumber, ToAgent, UpgradeStep};

use super::SessionManager;
use super::deferred_commands::may_be_deferred;
use super::upgrades::version_of;
use crate::v4::session::agent_update::AgentUpdate;
use crate::v4::session::local_agent::LiveConnection;
use crate::v4::session::request_tag::{Purpose, RequestTag};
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
            self.request_permit(dispatch);
        }
    }

    /// Requests the send permit for a delivery.
    pub(super) fn request_permit(&mut self, dispatch: &Dispatch) {
        let permit = send_permit(dispatch);
        let Some(local) = self.agents.get_mut(&dispatch.agent) else { return };
        if local.connection_in(dispatch.epoch).is_some() && local.requested_permit != Some(permit) {
            local.requested_permit = Some(permit);
            self.queue.push(dispatch.agent, AgentUpdate::Send(permit));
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
            command_message(control, agent, format, permit).map(|payload| vec![payload])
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

    /// Requests the process state of an agent after an unproven restart. The reply shows whether the process is a new
    /// one. While the restart can take effect, one request in each session is enough. After that, the reply decides
    /// whether the restart is sent again, so the request is repeated as often as the log wants it.
    pub(super) fn request_state(&mut self, agent: AgentId, epoch: Epoch, command: CommandId, control: &Control) {
        let sent = head(control, agent).and_then(DeliveryQueueItem::sent);
        let is_over = sent.is_some_and(|sent| !sent.may_take_effect());
        let connection = self.agents.get_mut(&agent).and_then(|local| local.connection_in(epoch));
        let Some(connection) = connection.filter(|connection| is_over || !connection.is_state_requested) else {
            return;
        };
        connection.is_state_requested = true;
        send_state_query(connection, agent, Purpose::RequestState, command);
    }

    /// Returns whether a restart has to wait for the agent's first message on its connection, and requests one.
    ///
    /// Until then, the process may not have read its ack. A later "Agent started" could then come from this process, and
    /// would prove nothing. After a reconnect, an agent sends nothing until its next keepalive.
    pub(super) fn awaits_first_message(&mut self, dispatch: &Dispatch, control: &Control) -> bool {
        if dispatch.kind != CommandKind::Restart || control.feature_level() < FeatureLevel::LIMITS_AND_AUDIT {
            return false;
        }
        let connection = self.agents.get_mut(&dispatch.agent).and_then(|local| local.connection_in(dispatch.epoch));
        let Some(connection) = connection.filter(|connection| !connection.announced) else { return false };
        if !std::mem::replace(&mut connection.is_probed, true) {
            send_state_query(connection, dispatch.agent, Purpose::Probe, dispatch.command);
        }
        true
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
            self.request_state(agent, epoch, item.command, control);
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
            numbered(Purpose::Deliver { attempt }, command, |number| ToAgent::restart(number).encode())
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
    let upgrade = control.command(permit.command)?.head.upgrade.as_ref()?;
    let record = control.agents().get(agent)?;
    let path = match &**upgrade {
        Upgrade::Release(release) => release.path_for(&record.info.os)?,
        Upgrade::File(file) => file.name.as_str().to_owned(),
    };
    let name = path.rsplit('/').next().unwrap_or(&path);
    let request = UpgradeStep::Install(name, upgrade.installer(&record.info.to_info())).request(version_of(record));
    let purpose = Purpose::Deliver { attempt: permit.attempt };
    Some(numbered(purpose, permit.command, |number| number.in_front_of(&request)))
}

/// Returns the messages for an active response, or `None` if the state no longer contains the command. Only a triggered
/// response can have several.
fn respond(control: &Control, agent: AgentId, format: MessageFormat, command: CommandId) -> Option<Vec<Vec<u8>>> {
    let head = &control.command(command)?.head;
    if let Some(triggered) = &head.triggered {
        return Some(triggered.payloads_for(agent).map(<[u8]>::to_vec).collect());
    }
    let response = head.active_response.as_ref()?;
    let arguments: Vec<&str> = response.arguments.iter().map(ArgumentText::as_str).collect();
    let alert = response.alert.as_ref().map(AlertText::as_str);
    let order = ExecdCommand { command: response.command.as_str(), arguments: &arguments, alert };
    let body = if format == MessageFormat::ExecdText { order.text() } else { order.json() };
    Some(vec![ToAgent::Execd(&body).encode()])
}

fn send_state_query(connection: &LiveConnection, agent: AgentId, purpose: Purpose, command: CommandId) {
    let payload = numbered(purpose, command, |number| ToAgent::state_query(number).encode());
    if connection.sink.send(OutgoingMessage { payload, ..OutgoingMessage::default() }).is_err() {
        tracing::debug!(agent_id = %agent, "request for the agent's process state not sent");
    }
}

fn numbered(purpose: Purpose, command: CommandId, encode: impl FnOnce(RequestNumber<'_>) -> Vec<u8>) -> Vec<u8> {
    let tag = RequestTag::new(purpose, command).to_string();
    encode(RequestNumber::new(&tag).expect("a request number has only letters, digits and '-'"))
}
