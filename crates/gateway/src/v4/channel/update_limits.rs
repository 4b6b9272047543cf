//! Limits the startups and the evidence of each agent, because each of them causes log entries on all nodes. The session
//! manager limits changes of the agent info.

use muster_control::{AgentId, CommandKind, Control, DeliveryQueueItem};
use muster_raft::Replica;
use tokio::time::Instant;

use crate::limits::{AgentRate, RefusalThrottle};
use crate::v4::session::SessionMessage;

/// Limits of the agents on this node. Startups and evidence count separately, so one does not block the other.
#[derive(Default)]
pub(super) struct UpdateLimits {
    startups: AgentRate,
    evidence: AgentRate,
    log: RefusalThrottle,
}

impl UpdateLimits {
    /// Returns whether [`UpdateLimits::allows_startup`] would succeed. It counts nothing.
    pub(super) fn has_startups_left(&self, agent: AgentId, control: &Control) -> bool {
        self.startups.has_capacity(agent, head(agent, control).map(|head| head.command), Instant::now())
    }

    /// Counts a startup. Returns `false` above the limit. An agent without an ack repeats its startup.
    pub(super) fn allows_startup(&self, agent: AgentId, control: &Control) -> bool {
        self.startups.take(agent, head(agent, control).map(|head| head.command), Instant::now())
    }

    /// Counts a message if it is evidence. Returns `false` above the limit. Evidence for the open command of the agent has
    /// a limit of its own, which other messages do not use.
    pub(super) fn allows_message(&self, agent: AgentId, message: &SessionMessage, replica: &Replica) -> bool {
        let (named, kind) = match message {
            SessionMessage::Replied(command, _) | SessionMessage::Refused(command, ..) => (Some(*command), None),
            SessionMessage::Started(_) | SessionMessage::State(_) => (None, Some(CommandKind::Restart)),
            SessionMessage::Upgraded(_) => (None, Some(CommandKind::Upgrade)),
            _ => return true,
        };
        let control = replica.view().control;
        let proven = head(agent, &control).filter(|head| named == Some(head.command) || kind == Some(head.kind));
        let is_allowed = self.evidence.take(agent, proven.map(|head| head.command), Instant::now());
        if !is_allowed && let Some(suppressed) = self.log.pass_agent("evidence", agent) {
            tracing::warn!(agent_id = %agent, suppressed, "agent sends too many command results, ignoring further ones");
        }
        is_allowed
    }
}

/// Returns the open command of an agent.
fn head(agent: AgentId, control: &Control) -> Option<&DeliveryQueueItem> {
    control.delivery_queue(agent)?.head()
}
