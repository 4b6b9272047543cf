//! What agents have reported about a version that was rolled back.

use muster_api::commands::RollbackProgress;
use muster_control::{Agent, AgentId, Command, CommandId, Control, Delivery, Reason, RolloutState, Stage};

use super::affected::add_affected;

/// A staged version whose command has stopped.
#[derive(Clone, Copy)]
pub(super) struct Rollback<'a> {
    control: &'a Control,
    id: CommandId,
    /// Command of the staged version of the group. It is this one until all its deliveries have ended.
    next: Option<CommandId>,
}

/// Reports of an agent that the version was released to.
#[derive(Clone, Copy)]
pub(super) struct Reports<'a> {
    agent: &'a Agent,
    pub(super) has_received: bool,
    /// `None` if the agent reports the files of a later staged version.
    pub(super) is_restored: Option<bool>,
}

impl<'a> Rollback<'a> {
    /// Returns `None` for other commands.
    pub(super) fn of(command: &Command, control: &'a Control) -> Option<Self> {
        let staged = command.head.configuration()?;
        let next = control.staged_version(&staged.group).and_then(|version| version.command());
        matches!(command.head.state, RolloutState::Stopped(_)).then_some(Self { control, id: command.head.id, next })
    }

    /// Returns `None` if the agent had no turn, or was removed. It may compute the checksum of a bundle.
    pub(super) fn reports(self, agent: AgentId, delivery: &Delivery) -> Option<Reports<'a>> {
        let Self { control, id, next } = self;
        let agent: &Agent = delivery.sent_at.and_then(|_| control.agents().get(agent))?;
        // Deliveries of earlier releases have only their results.
        let has_checksum = delivery.has_reported.is_some() || delivery.stage == Stage::Confirmed;
        let has_received = has_checksum || matches!(delivery.reason, Some(Reason::FilesRejected(_)));
        // Otherwise the agent's checksum may be from before the release.
        let is_new = has_checksum || control.latest_keepalive(agent) > Some(delivery.since);
        let is_synced = is_new && control.is_synced(agent);
        let is_restored = match next.filter(|next| control.released_commands(agent).contains(next)) {
            Some(next) if next != id && is_synced => None,
            Some(_) => Some(false),
            None => Some(is_synced),
        };
        Some(Reports { agent, has_received, is_restored })
    }

    /// Counts and names the agents of these deliveries.
    pub(super) fn progress<'d>(self, deliveries: impl Iterator<Item = (AgentId, &'d Delivery)>) -> RollbackProgress {
        let mut all = RollbackProgress::default();
        for reports in deliveries.filter_map(|(agent, delivery)| self.reports(agent, delivery)) {
            add_affected(if reports.has_received { &mut all.received } else { &mut all.offered }, reports.agent);
            if let Some(is_restored) = reports.is_restored {
                add_affected(if is_restored { &mut all.restored } else { &mut all.outstanding }, reports.agent);
            }
        }
        all
    }
}
