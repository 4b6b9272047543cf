//! What agents have reported about a version that was rolled back.

use muster_api::commands::RollbackProgress;
use muster_control::{Agent, AgentId, Command, CommandId, Control, Delivery, Reason, RolloutState, Stage};

use super::affected::add_affected;

/// A staged version whose command has stopped.
#[derive(Clone, Copy)]
pub(super) struct Rollback<'a> {
    control: &'a Control,
    /// Command of the version that the group has staged since.
    next: Option<CommandId>,
}

/// Reports of an agent that the version was released to.
#[derive(Clone, Copy)]
pub(super) struct Reports<'a> {
    agent: &'a Agent,
    pub(super) has_received: bool,
    pub(super) is_restored: bool,
}

impl<'a> Rollback<'a> {
    /// Returns `None` for other commands.
    pub(super) fn of(command: &Command, control: &'a Control) -> Option<Self> {
        let staged = command.head.configuration.as_deref()?;
        let next = control.staged_version(&staged.group).and_then(|version| version.command());
        matches!(command.head.state, RolloutState::Stopped(_)).then_some(Self { control, next })
    }

    /// Returns `None` if the agent had no turn, or was removed. It may compute the checksum of a bundle.
    pub(super) fn reports(self, agent: AgentId, delivery: &Delivery) -> Option<Reports<'a>> {
        let Self { control, next } = self;
        let agent: &Agent = delivery.sent_at.and_then(|_| control.agents().get(agent))?;
        // Deliveries of earlier releases have only their results.
        let has_checksum = delivery.has_reported.is_some() || delivery.stage == Stage::Confirmed;
        let has_received = has_checksum || matches!(delivery.reason, Some(Reason::FilesRejected(_)));
        // Otherwise the agent's checksum may be from before the release.
        let is_new = has_checksum || control.latest_keepalive(agent) > Some(delivery.since);
        let tests_next = next.is_some_and(|next| control.released_commands(agent).contains(&next));
        Some(Reports { agent, has_received, is_restored: is_new && !tests_next && control.is_synced(agent) })
    }

    /// Counts and names the agents of these deliveries.
    pub(super) fn progress<'d>(self, deliveries: impl Iterator<Item = (AgentId, &'d Delivery)>) -> RollbackProgress {
        let mut all = RollbackProgress::default();
        for reports in deliveries.filter_map(|(agent, delivery)| self.reports(agent, delivery)) {
            add_affected(if reports.has_received { &mut all.received } else { &mut all.offered }, reports.agent);
            add_affected(if reports.is_restored { &mut all.restored } else { &mut all.outstanding }, reports.agent);
        }
        all
    }
}
