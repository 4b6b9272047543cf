//! Decides which agents need group files, and starts the pushes.

use std::sync::Arc;
use std::time::Duration;

use muster_control::{Agent, AgentId, AgentInfo, Bundle, Control, RefusedFiles, Shared, ShortText};
use muster_wazuh::refused_files::BUNDLE;
use muster_wazuh::v4::FilePush;
use tokio::time::Instant;

use super::SessionManager;
use crate::refused_files::WITHDRAWN;
use crate::v4::session::agent_update::PendingLiveness;
use crate::v4::session::collector_watch::CollectorWatch;
use crate::v4::session::group_file_sync::SyncDecision;
use crate::v4::session::sink::ConnectionId;

/// File name under which agents store a bundle.
const NAME: &str = "merged.mg";

/// Reason for the limit of log messages. All agents of a group may do the same.
pub(super) const NOT_ACCEPTED: &str = "group files not accepted";

/// Number of pushes that started in the current second.
#[derive(Debug, Default)]
pub(super) struct PushRate {
    since: Option<Instant>,
    started: usize,
}

impl PushRate {
    /// Returns whether another push may start now.
    fn is_free(&mut self, now: Instant, per_second: usize) -> bool {
        if self.started == 0 || self.since.is_none_or(|since| now >= since + Duration::from_secs(1)) {
            (self.since, self.started) = (Some(now), 0);
        }
        self.started < per_second
    }
}

/// Result of the check of one agent.
enum FileCheck {
    Done,
    /// The state is older than the agent's session.
    TooEarly,
    UnknownChecksum(Bundle),
}

impl SessionManager {
    /// Returns whether agents must be checked after a keepalive or a push.
    pub(crate) fn has_file_checks_due(&self) -> bool {
        !self.file_checks_due.is_empty()
    }

    /// Checks the group files of all agents that are due. If the checksum of a bundle is unknown, its agents stay due.
    /// One such bundle is returned, so that the caller computes its checksum on another thread.
    pub(crate) fn check_group_files(&mut self, control: &Control, now: Instant) -> Option<Bundle> {
        let mut unknown = None;
        let mut due = std::mem::take(&mut self.file_checks_due).into_iter();
        while let Some(agent) = self.next_staged_push(now).or_else(|| due.next()) {
            match self.check_agent_files(agent, control, now) {
                FileCheck::Done => {}
                FileCheck::TooEarly => _ = self.file_checks_due.insert(agent),
                FileCheck::UnknownChecksum(bundle) => {
                    self.file_checks_due.insert(agent);
                    unknown.get_or_insert(bundle);
                }
            }
        }
        unknown
    }

    /// Returns an agent whose staged version waits for a push, if another push may start. These agents go first, because their
    /// deliveries have a timeout: behind many other pushes, a sound version would be rolled back. A quarter of the rate is
    /// reserved for other pushes, such as those for new agents and rollbacks.
    fn next_staged_push(&mut self, now: Instant) -> Option<AgentId> {
        let rate = self.config.agents.pushes_per_second;
        if self.may_push(now) && self.push_rate.started < rate - rate / 4 {
            self.staged_pushes.pop_first()
        } else {
            None
        }
    }

    fn may_push(&mut self, now: Instant) -> bool {
        let limits = &self.config.agents;
        self.pushing < limits.pushes_at_once && self.push_rate.is_free(now, limits.pushes_per_second)
    }

    fn check_agent_files(&mut self, agent: AgentId, control: &Control, now: Instant) -> FileCheck {
        let may_push = self.may_push(now);
        let Some(local) = self.agents.get_mut(&agent) else { return FileCheck::Done };
        local.group_files.set_end(now);
        let Some((connection, epoch)) = local.connection.as_ref().map(|connection| (connection.id, connection.epoch))
        else {
            return FileCheck::Done;
        };
        if epoch.is_some() && control.index() < local.opened_at {
            return FileCheck::TooEarly;
        }
        // Only the owner pushes. On other nodes, a connection has no epoch, or an old one. Without a leader, no node can
        // become the owner. A staged version then waits, because this node would not learn of its rollback.
        let is_responsible = |record: &&Arc<Agent>| match epoch {
            Some(epoch) => record.holds(epoch),
            None => {
                !self.has_leader
                    && control.daemon_check(agent).is_none()
                    && control.released_commands(record).is_empty()
            }
        };
        let Some(record) = control.agents().get(agent).filter(is_responsible) else { return FileCheck::Done };
        if let Some(check) = control.daemon_check(agent) {
            self.daemon_checks.add_staged(agent);
            if check.is_baseline() {
                return FileCheck::Done;
            }
        }
        let Some(bundle) = control.bundle_to_send(record) else { return FileCheck::Done };
        let Some(checksum) = bundle.cached_checksum() else { return FileCheck::UnknownChecksum(bundle) };
        let mut decision = local.group_files.check(checksum, now, &self.config.agents);
        // An agent refuses files only once. If that report may be lost, a staged version needs another push as its proof.
        if decision == SyncDecision::UpToDate
            && local.group_files.may_have_missed_refusal(checksum)
            && !control.released_commands(record).is_empty()
        {
            decision = SyncDecision::Push;
        }
        match decision {
            SyncDecision::UpToDate | SyncDecision::Wait => {}
            SyncDecision::NotTaken { tries } => {
                self.metrics.bundles_not_taken.inc();
                if tries == 1
                    && let Some(suppressed) = self.refusals.pass_agent(NOT_ACCEPTED, agent)
                {
                    tracing::warn!(
                        agent_id = %agent, version = record.info.version.as_ref().map(tracing::field::display), sum = %checksum, suppressed,
                        "agent did not accept its group files, retrying later"
                    );
                }
            }
            // A restart or reload because of the files could lose the command.
            SyncDecision::Push if control.delivery_queue(agent).is_some() || local.requested_permit.is_some() => {}
            // Nodes with a quorum may have given the agent newer files than this node knows.
            SyncDecision::Push
                if epoch.is_none() && local.group_files.has_other_than(record.info.merged_sum.as_ref()) => {}
            SyncDecision::Push if !may_push => {
                if self.config.agents.pushes_at_once > 0 && !control.released_commands(record).is_empty() {
                    self.staged_pushes.insert(agent);
                }
            }
            SyncDecision::Push => {
                let push = FilePush::new(NAME, checksum.as_str(), bundle.pieces());
                let failures = local.group_files.failures(checksum);
                if local.connection.as_ref().is_some_and(|connection| connection.sink.push(push, failures).is_ok()) {
                    local.group_files.begun(connection, checksum);
                    self.pushing += 1;
                    self.push_rate.started += 1;
                    self.metrics.bundles_pushed.inc();
                    tracing::debug!(agent_id = %agent, sum = %checksum, "pushing group files");
                    // The agent may unpack the files this time. If it fails again, it reports that again.
                    let could_not_unpack =
                        |it: &RefusedFiles| it.part.as_str() == BUNDLE && it.checksum.as_str() == checksum.as_str();
                    if record.info.refused_files.as_deref().is_some_and(could_not_unpack)
                        && !local.group_files.has_reported(checksum.as_str())
                    {
                        self.record_refusal(agent, WITHDRAWN, ShortText::truncated(BUNDLE));
                    }
                }
            }
        }
        FileCheck::Done
    }

    /// Records that an agent refused a part of its group files. If it could unpack them, it still reports their checksum.
    pub(super) fn files_refused(&mut self, agent: AgentId, part: ShortText) {
        self.spoke(agent);
        let Some(checksum) = self.agents.get_mut(&agent).and_then(|local| local.group_files.refuse()) else { return };
        self.record_refusal(agent, &checksum, part);
    }

    fn record_refusal(&mut self, agent: AgentId, checksum: &str, part: ShortText) {
        let refused_files = Some(Shared::new(RefusedFiles { checksum: ShortText::truncated(checksum), part }));
        let info = Some(Box::new(AgentInfo { refused_files, ..AgentInfo::default() }));
        if self.add_liveness(agent, PendingLiveness { info, ..PendingLiveness::default() }) {
            self.flush_liveness(agent, true);
        }
    }

    /// Checks the files of an agent without waiting for its next keepalive, because a staged version has reached it or
    /// was rolled back.
    pub(super) fn files_changed(&mut self, agent: AgentId) {
        if self.agents.contains_key(&agent) {
            self.file_checks_due.insert(agent);
        }
    }

    /// Records that a new process of an agent has started.
    pub(super) fn process_started(&mut self, agent: AgentId) {
        if let Some(local) = self.agents.get_mut(&agent) {
            local.group_files.started();
        }
    }

    /// Records the end of a push on this connection, if there was one.
    pub(super) fn push_ended(&mut self, agent: AgentId, connection: ConnectionId, is_whole: bool) {
        let Some(local) = self.agents.get_mut(&agent) else { return };
        if local.group_files.ended(connection, is_whole) {
            if let Some(live) = &mut local.connection {
                live.collector = CollectorWatch::pushed();
            }
            self.daemon_checks.forget_collector(agent);
            self.pushing -= 1;
            self.file_checks_due.insert(agent);
        }
    }
}
