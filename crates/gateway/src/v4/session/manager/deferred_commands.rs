//! Commands that wait while an agent applies pushed group files (`docs/internals/agent-protocol.md`, sections 4.7 and 4.8).
//!
//! - Commands for execd would be lost without notice.
//! - Some agents restart because of the files, and would lose a restart command in that moment.
//!
//! A restart or reconnect also waits for the reply to its probe: see `probes`.

use std::collections::BTreeSet;

use muster_control::{AgentId, AgentVersion, CommandKind, CommonInfo, Control, Dispatch};
use tokio::time::Instant;

use super::SessionManager;
use super::deliveries::send_permit;

/// From this version on, agents reload after a push and do not restart. Agents on Windows still restart.
const RELOAD_SINCE: AgentVersion = AgentVersion::new(4, 14, 0);

/// Agents with such commands, for which no send permit was requested yet. The state provides the command when it can be
/// sent: the deferred one may have ended by then, and another one may be next.
#[derive(Debug, Default)]
pub(super) struct DeferredCommands {
    /// Agents with a new command since the last check.
    new: BTreeSet<AgentId>,
    /// Agents with a deferred command.
    held: BTreeSet<AgentId>,
}

impl DeferredCommands {
    /// Adds an agent with a command that can be sent.
    pub(super) fn add(&mut self, agent: AgentId) {
        self.new.insert(agent);
    }

    /// Checks the deferred command of this agent with the new ones, if it has one.
    pub(super) fn check_again(&mut self, agent: AgentId) {
        if self.held.remove(&agent) {
            self.add(agent);
        }
    }

    /// Returns whether this agent has a command that was not checked yet.
    pub(super) fn is_new(&self, agent: AgentId) -> bool {
        self.new.contains(&agent)
    }

    /// Returns whether there are commands that were not checked yet.
    pub(super) fn has_new(&self) -> bool {
        !self.new.is_empty()
    }
}

/// Returns whether this command may have to wait for group files or for a probe.
pub(super) const fn may_be_deferred(dispatch: &Dispatch) -> bool {
    dispatch.format.is_execd() || dispatch.kind.needs_probe()
}

impl SessionManager {
    /// Requests send permits for new commands, unless the agent may be applying group files.
    pub(super) fn check_new_commands(&mut self, control: &Control, now: Instant) {
        let new = std::mem::take(&mut self.deferred.new);
        self.request_or_defer(new, control, now);
    }

    /// Returns whether commands are deferred.
    pub(crate) fn has_deferred(&self) -> bool {
        !self.deferred.held.is_empty()
    }

    /// Requests send permits for the deferred commands whose agents have finished.
    pub(crate) fn release_deferred(&mut self, control: &Control, now: Instant) {
        let held = std::mem::take(&mut self.deferred.held);
        self.request_or_defer(held, control, now);
    }

    fn request_or_defer(&mut self, agents: BTreeSet<AgentId>, control: &Control, now: Instant) {
        for agent in agents {
            let dispatch = control.sendable(agent).filter(|dispatch| dispatch.node == self.config.node);
            let Some(dispatch) = dispatch else { continue };
            let Some(local) = self.agents.get_mut(&agent) else { continue };
            // The next session offers the command again.
            if local.connection_in(dispatch.epoch).is_none() || local.requested_permit == Some(send_permit(&dispatch)) {
                continue;
            }
            if !may_be_deferred(&dispatch) {
                self.queued(&dispatch); // the deferred command has ended, and one of another kind is next
            } else if self.must_wait(&dispatch, control, now) {
                self.deferred.held.insert(agent);
            } else if !dispatch.kind.needs_probe() {
                self.request_permit(&dispatch, None);
            } else if let Some(probe) = self.probe(&dispatch, control, now) {
                self.request_permit(&dispatch, Some(probe));
            } else {
                self.deferred.held.insert(agent);
            }
        }
    }

    fn must_wait(&self, dispatch: &Dispatch, control: &Control, now: Instant) -> bool {
        let Some(files) = self.agents.get(&dispatch.agent).map(|local| &local.group_files) else { return false };
        if dispatch.kind == CommandKind::ActiveResponse {
            return files.may_reload(now, &self.config.agents);
        }
        let reloads = || control.agents().get(dispatch.agent).is_some_and(|agent| reloads_for_files(&agent.info));
        // A restart does not wait for a long download. A short one ends before the reply to the probe.
        let may_overtake = files.is_under_way();
        files.is_settling(now, &self.config.agents)
            && (dispatch.format.is_execd() || (dispatch.kind == CommandKind::Restart && !may_overtake && !reloads()))
    }
}

/// Returns whether this agent reloads after a push. All others are assumed to restart.
fn reloads_for_files(info: &CommonInfo) -> bool {
    let version = info.version.as_ref().and_then(|version| version.as_str().parse::<AgentVersion>().ok());
    let platform = info.os.platform.as_ref();
    version.is_some_and(|version| version >= RELOAD_SINCE)
        && platform.is_some_and(|platform| platform.as_str() != "windows")
}
