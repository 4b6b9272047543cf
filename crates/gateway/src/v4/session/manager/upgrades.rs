//! Waiting upgrades: first the package is transferred, then the send permit for the installation is requested.

use std::collections::BTreeMap;

use muster_control::{Agent, AgentId, AgentVersion, Control, Dispatch, Evidence, ShortText};
use muster_wazuh::v4::{RequestNumber, UpgradeStep};

use super::SessionManager;
use super::deliveries::send_permit;
use crate::v4::session::agent_request::QueryNumber;
use crate::v4::session::agent_update::{AgentUpdate, EvidenceTarget};
use crate::v4::session::package_transfer::{Transfer, TransferResult};
use crate::v4::session::sink::OutgoingMessage;

/// Agents with a package transfer.
#[derive(Debug, Default)]
pub(super) struct Upgrades {
    /// Transfers that have to start or restart.
    waiting: BTreeMap<AgentId, Dispatch>,
    /// Transfers in progress.
    under_way: BTreeMap<AgentId, Dispatch>,
}

impl SessionManager {
    /// Adds an agent of this node that has an upgrade command.
    pub(super) fn upgrade_queued(&mut self, dispatch: &Dispatch) {
        if self.agents.get(&dispatch.agent).is_none_or(|local| local.requested_permit != Some(send_permit(dispatch))) {
            self.upgrades.waiting.insert(dispatch.agent, *dispatch);
        }
    }

    /// Returns the next transfer to start.
    pub(crate) fn next_transfer(&mut self, control: &Control) -> Option<Transfer> {
        let Upgrades { waiting, under_way } = &mut self.upgrades;
        loop {
            let agent = *waiting.keys().find(|agent| !under_way.contains_key(agent))?;
            let dispatch = waiting.remove(&agent).filter(|dispatch| control.sendable(agent) == Some(*dispatch));
            let command = dispatch.and_then(|dispatch| control.command(dispatch.command));
            let upgrade = command.and_then(|command| command.head.shared_upgrade());
            let (Some(dispatch), Some(upgrade), Some(record)) = (dispatch, upgrade, control.agents().get(agent)) else {
                continue; // the command has ended, or another delivery is first: the log offers it again
            };
            if let Some(refusal) = control.upgrade_refusal(record, &upgrade) {
                // The agent has changed since the command was issued, and the upgrade no longer fits.
                let evidence = Evidence::Unprepared(ShortText::truncated(&refusal.to_string()));
                self.queue.push(agent, AgentUpdate::Evidence(EvidenceTarget::command(dispatch.command), evidence));
                continue;
            }
            under_way.insert(agent, dispatch);
            self.queue
                .push(agent, AgentUpdate::Evidence(EvidenceTarget::command(dispatch.command), Evidence::Preparing));
            let version = version_of(record);
            return Some(Transfer { dispatch, upgrade, agent_info: record.info.to_info(), version });
        }
    }

    /// Confirms to an agent that its upgrade result arrived. Without this message, the agent repeats the result.
    pub(super) fn forget_upgrade(&mut self, agent: AgentId) {
        let connection = self.agents.get(&agent).and_then(|local| local.connection.as_ref());
        let request = UpgradeStep::Forget.request(AgentVersion::new(4, 1, 0)); // earlier versions do not report results
        let number = QueryNumber::new(0).to_string(); // the reply is ignored
        let number = RequestNumber::new(&number).expect("a request number has only letters, digits and '-'");
        let payload = number.in_front_of(&request);
        if connection.is_some_and(|connection| {
            connection.sink.send(OutgoingMessage { payload, ..OutgoingMessage::default() }).is_err()
        }) {
            tracing::debug!(agent_id = %agent, "upgrade result not confirmed, the agent will repeat it");
        }
    }

    /// Handles the result of a transfer.
    pub(crate) fn transferred(&mut self, dispatch: &Dispatch, result: TransferResult) {
        let Upgrades { waiting, under_way } = &mut self.upgrades;
        under_way.remove(&dispatch.agent);
        if result != TransferResult::Left && waiting.get(&dispatch.agent) == Some(dispatch) {
            waiting.remove(&dispatch.agent); // the same delivery was queued again meanwhile
        }
        let is_there =
            self.agents.get_mut(&dispatch.agent).is_some_and(|local| local.connection_in(dispatch.epoch).is_some());
        match result {
            TransferResult::Whole => self.request_permit(dispatch, None),
            // If the agent has left meanwhile, the transfer restarts in its next session.
            TransferResult::Failed(reason) if is_there => {
                let subject = EvidenceTarget::command(dispatch.command);
                self.queue.push(dispatch.agent, AgentUpdate::Evidence(subject, Evidence::Unprepared(reason)));
            }
            TransferResult::Left | TransferResult::Failed(_) => {}
        }
    }
}

/// Returns the version that an agent reports. Agents with an upgrade have reported one.
pub(super) fn version_of(agent: &Agent) -> AgentVersion {
    let version = agent.info.version.as_ref().and_then(|version| version.as_str().parse().ok());
    version.unwrap_or(AgentVersion::new(4, 1, 0))
}
