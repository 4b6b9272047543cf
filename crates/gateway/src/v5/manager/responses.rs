//! Fetches the active responses that monitors of the indexer have triggered.
//!
//! The manager hands out each task once. Therefore a request to it never ends with the request of the agent, and the
//! node sends none while it has no space for the result.

use std::sync::Arc;
use std::time::Duration;

use muster_control::AgentId;
use muster_spool::AgentShares;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_util::task::TaskTracker;

use super::faults::{Faults, Purpose};
use super::held_tasks::HeldTasks;
use super::socket::{Failure, Socket, accepted};
use crate::limits::RefusalThrottle;
use crate::v5::config::ManagerConfig;

/// Longest delay of the response to a notify message. Later tasks are in the next one.
const NOTIFY_DELAY: Duration = Duration::from_secs(1);

/// Timeout for the manager. It is long, because the tasks in a later response are lost.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);

/// Requests that wait for the manager. Other agents get their tasks with a later notify message.
const MAX_FETCHES: usize = 32;

/// Largest response of the manager, in bytes. It has at most 100 tasks, and agents accept 64 KiB for each.
const MAX_TASK_BYTES: usize = 8 << 20;

/// The socket for tasks.
pub(crate) struct Responses {
    socket: Socket,
    held: Arc<HeldTasks>,
    slots: AgentShares,
    fetches: TaskTracker,
    faults: Arc<Faults>,
    throttle: RefusalThrottle,
}

#[derive(Deserialize)]
struct Pending {
    tasks: Vec<Value>,
}

impl Responses {
    /// Reads the tasks that an earlier process has left.
    pub(super) fn open(config: &ManagerConfig, faults: Arc<Faults>) -> Self {
        Self {
            socket: Socket { path: config.sockets.join("task-http.sock"), max_response: MAX_TASK_BYTES },
            held: Arc::new(HeldTasks::open(&config.task_directory)),
            slots: AgentShares::new(1, MAX_FETCHES),
            fetches: TaskTracker::new(),
            faults,
            throttle: RefusalThrottle::default(),
        }
    }

    /// Returns the tasks for the response to a notify message.
    pub(crate) async fn for_agent(self: &Arc<Self>, agent: AgentId) -> Vec<Value> {
        if self.held.has_space(agent)
            && let Ok(slot) = self.slots.take(agent, 1)
        {
            let this = Arc::clone(self);
            let fetch = self.fetches.spawn(async move {
                let result = this.fetch(agent).await;
                this.faults.record(Purpose::Responses, Some(agent), result.err());
                drop(slot);
            });
            _ = timeout(NOTIFY_DELAY, fetch).await;
        }
        self.held.offer(agent, self.held.now())
    }

    async fn fetch(&self, agent: AgentId) -> Result<(), Failure> {
        let request = json!({ "agent_id": agent.to_string() });
        let body = accepted(self.socket.post("/v1/tasks/pending", &request, FETCH_TIMEOUT).await?)?;
        let Pending { tasks } = serde_json::from_slice(&body).map_err(|_| Failure::Invalid)?;
        // Restarts and upgrades from the manager would bypass permissions, rollouts and the audit log.
        let (responses, others): (Vec<_>, Vec<_>) =
            tasks.into_iter().partition(|task| task["task_type"] == "active_response");
        for task in others {
            if let Some(suppressed) = self.throttle.pass_agent("task", agent) {
                let (id, kind) = (&task["task_id"], &task["task_type"]);
                tracing::warn!(
                    agent_id = %agent, task_id = %id, task_type = %kind, suppressed,
                    "task of the Wazuh 5.0 manager refused, use a command of the cluster"
                );
            }
        }
        if !responses.is_empty() {
            let held = Arc::clone(&self.held);
            _ = spawn_blocking(move || held.add(agent, &responses, held.now())).await;
        }
        Ok(())
    }

    /// Removes the tasks that need no further offer.
    pub(super) async fn remove_finished(&self) {
        let held = Arc::clone(&self.held);
        _ = spawn_blocking(move || held.remove_finished(held.now())).await;
    }

    /// Waits until the tasks of all open requests are stored.
    pub(super) async fn close(&self) {
        self.fetches.close();
        self.fetches.wait().await;
    }
}
