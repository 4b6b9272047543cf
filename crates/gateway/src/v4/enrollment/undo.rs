//! Undoes registrations whose agents did not receive their keys.

use std::time::Duration;

use muster_control::{
    Agent, AgentId, AgentName, AgentSet, Change, ChangeId, ClientKey, Millis, Outcome, Refusal, RemoveAgents, Status,
};
use muster_raft::{NotApplied, ProposeError, ReadError, View};
use tokio::time::{Instant, sleep};
use tokio_util::task::TaskTracker;

use super::log_client::Log;

/// Time limit for undoing a registration. The cluster remembers change ids for 2 min.
const UNDO_TIMEOUT: Duration = Duration::from_secs(40);

/// Delay between two attempts.
const UNDO_RETRY_DELAY: Duration = Duration::from_millis(200);

/// Undoes registrations in background tasks. The node waits for these tasks when it stops.
#[derive(Clone)]
pub(crate) struct Undo<L> {
    log: L,
    tasks: TaskTracker,
}

/// Name and key of an agent that got an error. The key is unique, so it identifies the agent if it was registered after
/// all.
pub(crate) type RejectedAgent = (AgentName, ClientKey);

impl<L: Log> Undo<L> {
    /// Creates an instance that proposes changes to `log` and runs in `tasks`.
    pub(crate) fn new(log: L, tasks: TaskTracker) -> Self {
        Self { log, tasks }
    }

    /// Removes an agent that did not receive its key.
    pub(crate) fn enrolled(&self, agent: AgentId) {
        let undo = self.clone();
        self.tasks.spawn(async move { undo.remove(vec![agent]).await });
    }

    /// Ensures that agents that got an error are not registered, now or later. Their proposal with this `id` may still
    /// be pending.
    ///
    /// A second proposal of the same change would return the outcome, but would also register the agents. Therefore a
    /// change without effect uses the same id. If it is applied first, the cluster refuses the pending proposal. If the
    /// proposal was first, its agents are found by their keys and removed.
    ///
    /// This may fail, or the node may stop before. Then a late proposal can only leave agents that never connect. It
    /// replaces no agent that was registered after the request, because it contains
    /// [`requested_at`](muster_control::EnrollAgent::requested_at).
    pub(crate) fn unknown(&self, id: ChangeId, rejected: Vec<RejectedAgent>) {
        let undo = self.clone();
        self.tasks.spawn(async move {
            let no_agents = AgentSet::Only(Vec::new());
            let no_effect = RemoveAgents { agents: no_agents, statuses: None, older_than: Millis::new(0), idle: None };
            match undo.propose_until_done(id, Change::RemoveAgents(no_effect)).await {
                Some(Outcome::Refused(Refusal::ChangeIdReused)) => {}
                Some(_) => return,
                None => return log_failure(rejected.len()),
            }
            let Some(View { control, .. }) = undo.read_until_done().await else {
                return log_failure(rejected.len());
            };
            // An agent that was registered before keeps its registration, and enrolls again.
            let is_new = |agent: &Agent, key: &ClientKey| agent.key == *key && !agent.awaits_new_key();
            let registered =
                |(name, key): RejectedAgent| control.agents().named(&name).filter(|agent| is_new(agent, &key));
            undo.remove(rejected.into_iter().filter_map(registered).map(|agent| agent.id).collect()).await;
        });
    }

    /// Removes agents that have not connected. An agent that has connected did receive its key.
    async fn remove(&self, agents: Vec<AgentId>) {
        if agents.is_empty() {
            return;
        }
        let count = agents.len();
        let change = Change::RemoveAgents(RemoveAgents {
            agents: AgentSet::Only(agents),
            statuses: Some(vec![Status::NeverConnected]),
            older_than: Millis::new(0),
            idle: None,
        });
        if self.propose_until_done(ChangeId::new(rand::random()), change).await.is_none() {
            log_failure(count);
        }
    }

    /// Repeats a proposal until there is an outcome, for at most [`UNDO_TIMEOUT`].
    async fn propose_until_done(&self, id: ChangeId, change: Change) -> Option<Outcome> {
        let end = Instant::now() + UNDO_TIMEOUT;
        while Instant::now() < end {
            match self.log.propose_as(id, change.clone(), end).await {
                Ok(proposed) => return Some(proposed.outcome),
                Err(ProposeError::Stopped | ProposeError::NotApplied(NotApplied::Stopping)) => return None,
                Err(_) => sleep(UNDO_RETRY_DELAY).await,
            }
        }
        None
    }

    /// Repeats a linearizable read until it succeeds, for at most [`UNDO_TIMEOUT`].
    async fn read_until_done(&self) -> Option<View> {
        let end = Instant::now() + UNDO_TIMEOUT;
        while Instant::now() < end {
            match self.log.read().await {
                Ok(view) => return Some(view),
                Err(ReadError::Stopped) => return None,
                Err(_) => sleep(UNDO_RETRY_DELAY).await,
            }
        }
        None
    }
}

fn log_failure(agents: usize) {
    tracing::warn!(agents, "cannot undo enrollments, agents without their keys may stay registered");
}
