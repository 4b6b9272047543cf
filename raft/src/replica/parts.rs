//! The components of a running replica.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use muster_control::Generation;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::clock::ClusterClock;
use crate::config::ReplicaConfig;
use crate::counters::Counters;
use crate::election::leadership_transfer::LeadershipTransfer;
use crate::engine::Raft;
use crate::engine::monitor::RaftMonitor;
use crate::fatal::FatalSignal;
use crate::membership::Membership;
use crate::membership::health::SelfCheck;
use crate::node_rpc::NodeRpc;
use crate::peer::restore_guard::RestoreGuard;
use crate::peer::{ClientTls, ServerTls};
use crate::proposer::Proposer;
use crate::reads::ReadIndexBatcher;
use crate::state_machine::AppliedState;
use crate::store::LogStore;
use crate::store::disk_space::DiskSpace;

/// Components of a running replica.
pub(crate) struct ReplicaParts {
    pub(crate) config: ReplicaConfig,
    pub(crate) generation: Generation,
    pub(crate) raft: Raft,
    pub(crate) log: LogStore,
    pub(crate) monitor: RaftMonitor,
    pub(crate) leadership: LeadershipTransfer,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) membership: Membership,
    pub(crate) reads: ReadIndexBatcher,
    pub(crate) node_rpc: NodeRpc,
    pub(crate) guard: RestoreGuard,
    pub(crate) server_tls: ServerTls,
    pub(crate) client_tls: ClientTls,
    pub(crate) disk: DiskSpace,
    pub(crate) counters: Arc<Counters>,
    pub(crate) fatal: FatalSignal,
    pub(crate) self_check: Arc<SelfCheck>,
    /// Cancelled when the node accepts no new work.
    pub(crate) stopping: CancellationToken,
    /// Cancelled when the node no longer responds to peers.
    pub(crate) disconnecting: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

impl ReplicaParts {
    /// Runs a task until the replica stops.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // With the box, the code of a task is compiled once for all of them.
        self.tasks.spawn(self.stopping.clone().run_until_cancelled_owned(task.boxed()));
    }
}

/// Longest time after the end of the leader lease for which a leader still counts as in contact.
const CONTACT_MARGIN: Duration = Duration::from_millis(600);

/// Returns the contact limit. The leader sends a heartbeat every interval, so a leader that was silent for longer is
/// not in contact.
pub(crate) fn contact_timeout(election_max: Duration) -> Duration {
    election_max + election_max.min(CONTACT_MARGIN)
}
