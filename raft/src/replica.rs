//! The handle for one node of the Raft group: proposals, reads, change feed, status and membership.

mod assembly;
mod certificates;
mod current_status;
pub(crate) mod openraft_config;
mod parts;
mod periodic_tasks;
mod progress;
mod shared_reads;
mod space_reclaimer;
mod start;

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use muster_control::{
    Activity, AgentId, Change, ChangeId, Event, Generation, LogIndex, NodeFault, NodeHealth, NodeId, Timestamp,
};
use tokio::runtime::{Handle, Runtime};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::blocking::{keep_spare_thread, runtime_builder};
use crate::config::{ClusterId, ReplicaConfig};
use crate::counters::Counters;
use crate::error::{Fatal, ProposeError, ReadError, StartError};
use crate::membership::key_replacement::KeyReplacement;
use crate::membership::{Group, HealthPeriod, MembersChange, MembersError, MembersRequest};
use crate::node_rpc::NodeRpc;
use crate::node_rpc::opaque::Opaque;
use crate::proposer::{Proposed, random_change_id};
use crate::state_machine::change_feed::ChangeFeedReader;
use crate::state_machine::notices::Notices;
use crate::state_machine::view::View;
use crate::status::{Role, Status};
use parts::ReplicaParts;
use start::start;

pub use progress::Progress;
pub use shared_reads::SharedReads;
pub use start::has_data;

/// Threads of the replica's own runtime. Load in the rest of the process cannot delay heartbeats there.
///
/// The steps of a write follow each other, so a second thread would mostly be woken in vain. Work that can take long
/// must use [`run_blocking_if`](crate::blocking::run_blocking_if) or `spawn_blocking`.
const THREADS: usize = 1;

/// Timeout for the tasks to end after the last handle was dropped.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// One node of the Raft group. Clones are handles to the same replica.
///
/// [`Replica::stop`] ends it in an orderly way. Dropping the last handle interrupts its work and blocks until its
/// database is closed, which usually takes a few milliseconds.
#[derive(Clone)]
pub struct Replica(Opaque<Inner>);

struct Inner {
    parts: ReplicaParts,
    handle: Handle,
    runtime: Mutex<Option<Runtime>>,
}

/// A runtime that ends in the background if it is dropped. Waiting for a runtime in async code panics.
struct Starting(Option<Runtime>);

impl Drop for Starting {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.parts.stopping.cancel();
        self.parts.disconnecting.cancel();
        let Ok(Some(runtime)) = self.runtime.get_mut().map(Option::take) else { return };
        let is_inside = Handle::try_current().is_ok_and(|current| current.id() == self.handle.id());
        let log = self.parts.log.clone();
        // A separate thread, because async code and the runtime's own threads must not wait for a runtime.
        let mut runtime = Starting(Some(runtime));
        let closing = std::thread::Builder::new().spawn(move || {
            if let Some(runtime) = runtime.0.take() {
                runtime.shutdown_timeout(CLOSE_TIMEOUT);
            }
            log.close();
        });
        // RocksDB must be closed before the process ends. Otherwise its exit handlers conflict with its threads.
        if !closing.is_ok_and(|closing| is_inside || closing.join().is_ok()) {
            tracing::warn!("closing the database failed");
        }
    }
}

/// Starts all components on this runtime. This function is not async, so that only this crate compiles them, and not
/// each crate that starts a replica.
fn spawn_start(
    runtime: &Handle,
    config: ReplicaConfig,
    stop: CancellationToken,
) -> JoinHandle<Result<ReplicaParts, StartError>> {
    runtime.spawn(start(config, stop))
}

impl Replica {
    /// Opens the data directory, checks its owner, recovers the state, serves peers, and creates the cluster if all
    /// nodes are new.
    ///
    /// Returns when the node takes part in the cluster. It may not have a leader yet: see [`Replica::status`].
    ///
    /// # Errors
    /// If this node must not or cannot take part. No task is left running.
    ///
    /// # Cancel safety
    /// Dropping the future cancels the start. The data directory may stay locked for a moment.
    pub async fn start(config: ReplicaConfig) -> Result<Self, StartError> {
        Self::start_until(config, CancellationToken::new()).await
    }

    /// Like [`Replica::start`], but `stop` can cancel it. A node that brings a restored state into a new cluster waits
    /// for the other nodes, and only this wait can be cancelled.
    ///
    /// # Errors
    /// As for [`Replica::start`], and [`StartError::Stopped`].
    ///
    /// # Cancel safety
    /// As for [`Replica::start`].
    pub async fn start_until(config: ReplicaConfig, stop: CancellationToken) -> Result<Self, StartError> {
        let runtime = runtime_builder("muster-raft").worker_threads(THREADS).build().map_err(StartError::Threads)?;
        let handle = runtime.handle().clone();
        keep_spare_thread(&handle);
        let mut starting = Starting(Some(runtime));
        let started = spawn_start(&handle, config, stop).await;
        let parts = started.unwrap_or_else(|panic| Err(StartError::Consensus(panic.to_string())))?;
        Ok(Self(Opaque::new(Inner { parts, handle, runtime: Mutex::new(starting.0.take()) })))
    }

    /// Returns what a watchdog checks. It does not keep the replica running.
    pub fn progress(&self) -> Progress {
        Progress { runtime: self.0.handle.clone(), sync: self.0.parts.log.sync_timer().clone() }
    }

    /// Id of this node.
    pub fn node_id(&self) -> NodeId {
        self.0.parts.config.node_id
    }

    /// Id of its cluster.
    pub fn cluster_id(&self) -> &ClusterId {
        &self.0.parts.config.cluster_id
    }

    /// Process start number of this node. It grows with each start on this disk, and is synced before the node serves
    /// requests.
    pub fn generation(&self) -> Generation {
        self.0.parts.generation
    }

    /// Proposes a change with a new id and waits until the leader has applied it.
    ///
    /// If another node leads, this node forwards the change. If no node leads, it waits for a leader. The view of
    /// *this* node may be older than the outcome: see [`Replica::view_at`].
    ///
    /// # Errors
    /// After [`Tuning::propose_deadline`](crate::Tuning::propose_deadline) at the latest.
    ///
    /// # Cancel safety
    /// Dropping the future does not cancel the change.
    pub async fn propose(&self, change: Change) -> Result<Proposed, ProposeError> {
        let deadline = Instant::now() + self.0.parts.config.tuning.propose_deadline;
        self.propose_as(random_change_id(), change, deadline).await
    }

    /// Like [`Replica::propose`], with an id from the caller, so that the caller can retry. The same id with the same
    /// change is applied only once while the state machine stores the outcome (two minutes).
    ///
    /// # Errors
    /// At `deadline` at the latest.
    ///
    /// # Cancel safety
    /// As for [`Replica::propose`].
    pub async fn propose_as(&self, id: ChangeId, change: Change, deadline: Instant) -> Result<Proposed, ProposeError> {
        // In a statement of its own, the borrow of the components is no part of the caller's future: see `Opaque`.
        let proposing = Arc::clone(&self.0.parts.proposer).propose_to_the_end(id, change, deadline);
        proposing.await
    }

    /// Returns a view that contains every change that any node reported as applied before this call.
    ///
    /// # Errors
    /// After [`Tuning::read_deadline`](crate::Tuning::read_deadline) at the latest.
    pub async fn read(&self) -> Result<View, ReadError> {
        self.read_by(Instant::now() + self.0.parts.config.tuning.read_deadline).await
    }

    /// Like [`Replica::read`], with a deadline from the caller.
    ///
    /// # Errors
    /// At `deadline` at the latest.
    pub fn read_by(&self, deadline: Instant) -> BoxFuture<'_, Result<View, ReadError>> {
        // The box hides the components from the caller's future: see `Opaque`.
        Box::pin(async move {
            let ReplicaParts { self_check, monitor, stopping, .. } = &self.0.parts;
            // The new cluster has later changes. Callers repeat a failed read, so it takes as long as without a quorum.
            if self_check.readiness.replaced.include_a_member(monitor) {
                return Err(timeout_at(deadline, stopping.cancelled())
                    .await
                    .map_or(ReadError::NoQuorum, |()| ReadError::Stopped));
            }
            let index = self.0.parts.reads.index(deadline).await?;
            let view = self.view_at(index, deadline).await?;
            self.0.parts.counters.reads_answered.increment();
            Ok(view)
        })
    }

    /// Returns the newest state that this node has applied. Other nodes may be ahead. Never waits.
    pub fn view(&self) -> View {
        self.0.parts.applied_state.view()
    }

    /// Adds agents' times that are not in the log to the later views of this node. A time in the future counts as now.
    pub fn add_times(&self, activity: Activity, times: &[(AgentId, Timestamp)]) {
        let now = self.now();
        self.0.parts.applied_state.add_times(activity, times.iter().map(|(agent, at)| (*agent, now.min(*at))));
    }

    /// Returns the cluster time, which does not depend on this node's clock. Until the node has heard from the cluster
    /// after its start, it returns the local time. The result is never earlier than the newest applied timestamp.
    pub fn now(&self) -> Timestamp {
        self.0.parts.clock.now()
    }

    /// Returns the view of this node as soon as it has applied `index`.
    ///
    /// # Errors
    /// At `deadline` at the latest.
    pub async fn view_at(&self, index: LogIndex, deadline: Instant) -> Result<View, ReadError> {
        let view = self.view();
        if view.index >= index {
            return Ok(view);
        }
        let (mut applied, stopping) = (self.0.parts.applied_state.applied(), &self.0.parts.stopping);
        tokio::select! {
            reached = timeout_at(deadline, applied.wait_for(|applied| *applied >= index)) => match reached {
                Ok(Ok(_)) => Ok(self.view()),
                Ok(Err(_)) => Err(ReadError::Stopped),
                Err(_) => Err(ReadError::NoQuorum),
            },
            () = stopping.cancelled() => Err(ReadError::Stopped),
        }
    }

    /// Subscribes to the entries that are applied from now on.
    pub fn notices(&self) -> Notices {
        self.notices_about(|_| true)
    }

    /// Like [`Replica::notices`], but skips entries in which no event passes the filter. They do not wake the reader.
    pub fn notices_about(&self, filter: fn(&Event) -> bool) -> Notices {
        self.0.parts.applied_state.notices(filter)
    }

    /// Returns the changes of all entries after `index`, including applied entries that are still stored.
    pub fn follow(&self, index: LogIndex) -> ChangeFeedReader {
        let ReplicaParts { applied_state, stopping, .. } = &self.0.parts;
        ChangeFeedReader::new(applied_state.change_feed(), stopping.clone(), index)
    }

    /// Returns the log index after which [`Replica::follow`] has all changes.
    pub fn oldest_change(&self) -> LogIndex {
        self.0.parts.applied_state.change_feed().floor()
    }

    /// Returns the status of this node. Never waits and sends no request.
    pub fn status(&self) -> Status {
        Status::of(&self.0.parts)
    }

    /// Returns the health verdict of a member. Never waits and sends no request.
    pub fn health(&self, node: NodeId) -> NodeHealth {
        self.0.parts.membership.health.of(node)
    }

    /// Returns the leaders and sync times that this node has seen in the last hour, oldest first.
    pub fn health_history(&self) -> Vec<HealthPeriod> {
        self.0.parts.membership.health.history()
    }

    /// Sets this node's faults of [`Duty::Alerts`](muster_control::Duty::Alerts). That part of its verdict is unknown unless
    /// the caller repeats the report every few seconds.
    pub fn report_alerting(&self, faults: Vec<NodeFault>) {
        self.0.parts.self_check.report_alerting(faults);
    }

    /// Updates the part of this node's verdict that says how agents reach it. `update` must not use the replica.
    pub fn report_access(&self, update: impl FnOnce(&mut muster_control::AgentAccess)) {
        self.0.parts.self_check.report_access(update);
    }

    /// Returns whether this node is the leader and in contact with a quorum. A former leader needs a moment to notice
    /// its replacement, so a task that depends on this must tolerate running on two nodes.
    pub fn leads(&self) -> bool {
        let status = self.status();
        status.role == Role::Leader && status.leader == Some(status.node_id)
    }

    /// Checks whether the cluster may be about to replace the signing key of this view, which ends all tokens.
    pub fn is_key_replacement_pending(view: &View) -> bool {
        KeyReplacement::is_pending(&view.control)
    }

    /// Returns the members as the leader knows them.
    ///
    /// # Errors
    /// At `deadline` at the latest.
    pub async fn group(&self, deadline: Instant) -> Result<Group, MembersError> {
        self.request_members(MembersRequest { change: None, seen_at: None }, deadline).await
    }

    /// Changes the members or the leader, and returns the new group. The leader makes one change at a time.
    ///
    /// With `seen_at`, the change is made only if [`Group::set_at`] still has this value. A change that is already in
    /// effect succeeds in any case, so a caller that lost the response can repeat its request.
    ///
    /// # Errors
    /// At `deadline` at the latest.
    ///
    /// # Cancel safety
    /// Dropping the future does not cancel the change.
    pub async fn change_members(
        &self,
        change: MembersChange,
        seen_at: Option<LogIndex>,
        deadline: Instant,
    ) -> Result<Group, MembersError> {
        self.request_members(MembersRequest { change: Some(change), seen_at }, deadline).await
    }

    async fn request_members(&self, request: MembersRequest, deadline: Instant) -> Result<Group, MembersError> {
        let sending = self.spawn_members_request(request, deadline);
        sending.await.unwrap_or(Err(MembersError::Stopped)) // the runtime ended
    }

    /// This function is not async, so that only this crate compiles the task.
    fn spawn_members_request(
        &self,
        request: MembersRequest,
        deadline: Instant,
    ) -> JoinHandle<Result<Group, MembersError>> {
        let membership = self.0.parts.membership.clone();
        self.0.handle.spawn(async move { membership.send(&request, deadline).await })
    }

    /// Returns the client for requests between nodes that do not enter the log.
    pub fn node_rpc(&self) -> NodeRpc {
        self.0.parts.node_rpc.clone()
    }

    /// Returns the counters of this node since its start.
    pub fn counters(&self) -> Arc<Counters> {
        Arc::clone(&self.0.parts.counters)
    }

    /// Resolves when this node has failed permanently. The process must then end.
    pub async fn failed(&self) -> Fatal {
        self.0.parts.fatal.raised().await
    }

    /// Reports this node as not ready from now on, so that balancers choose other nodes. It continues to work until
    /// [`Replica::stop`].
    pub fn announce_stop(&self) {
        self.0.parts.self_check.readiness.will_stop.store(true, Ordering::Relaxed);
    }

    /// Stops the node: refuses new work, leaves the Raft group's traffic, writes accepted data and closes the database.
    ///
    /// When it returns, the data directory can be opened again. A second call does nothing.
    pub async fn stop(&self) {
        self.spawn_stop().await.ok(); // the runtime ended, so everything has stopped
    }

    /// This function is not async, so that only this crate compiles the task.
    fn spawn_stop(&self) -> JoinHandle<()> {
        let inner = self.0.clone();
        self.0.handle.spawn(async move { inner.parts.stop().await })
    }
}

impl ReplicaParts {
    async fn stop(&self) {
        self.stopping.cancel();
        if self.monitor.leads()
            && let Some(next) = self.leadership.most_advanced()
        {
            self.leadership.transfer_leadership(next).await;
        }
        // Peers leave first, because openraft logs an error for each message that arrives after its end. Until then, this
        // node must not start an election because it hears no leader.
        self.raft.runtime_config().elect(false);
        self.disconnecting.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        if let Err(error) = self.raft.try_shutdown().await {
            tracing::warn!(%error, "stopping Raft failed");
        }
        self.applied_state.close();
        let log = self.log.clone();
        tokio::task::spawn_blocking(move || log.close()).await.ok(); // a panic in this task was already logged
        tracing::info!(node = %self.config.node_name, node_id = %self.config.node_id, "replica stopped");
    }
}
