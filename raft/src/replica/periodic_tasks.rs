//! Periodic tasks of a node: clock, disk space, log retention and engine failures.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use muster_control::{Change, LogIndex};
use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use crate::clock::{ClusterClock, LeaderClock};
use crate::election::leadership_transfer::LeadershipTransfer;
use crate::engine::monitor::RaftMonitor;
use crate::engine::{Raft, end_of};
use crate::fatal::FatalSignal;
use crate::proposer::{Proposer, WritePriority, random_change_id};
use crate::state_machine::AppliedState;
use crate::store::LogStore;
use crate::store::disk_space::DiskSpace;
use crate::store::log_retention::LogRetention;
use crate::types::index_of;

/// Interval of the tasks. Timers that are due may run about this much later.
const TICK_INTERVAL: Duration = Duration::from_millis(100);
const TICK_DEADLINE: Duration = Duration::from_secs(2);
/// Ticks between two checks of the log size.
const LOG_CHECK_TICKS: u32 = 10;

/// Periodically runs due timers of the state machine, and checks the disk space and whether openraft still runs.
pub(crate) struct Ticker {
    pub(crate) raft: Raft,
    pub(crate) monitor: RaftMonitor,
    pub(crate) leadership: LeadershipTransfer,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) clock: LeaderClock,
    pub(crate) cluster_clock: Arc<ClusterClock>,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) log: LogStore,
    pub(crate) disk: DiskSpace,
    pub(crate) fatal: FatalSignal,
    /// Contact limit. A leader that was silent for longer may have failed.
    pub(crate) contact: Duration,
    pub(crate) stopping: CancellationToken,
}

impl Ticker {
    pub(crate) async fn run(self) {
        let mut interval = tokio::time::interval(TICK_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut ticks = 0_u32;
        let mut retention = LogRetention::default();
        loop {
            interval.tick().await;
            fail::fail_point!("replica::tick");
            ticks = ticks.wrapping_add(1);
            if ticks.is_multiple_of(LOG_CHECK_TICKS) {
                self.shorten_log(&mut retention).await;
            }
            if let Some(cause) = end_of(&self.raft) {
                if !self.stopping.is_cancelled() {
                    self.fatal.raise(cause);
                }
                return;
            }
            self.log.trim_cache();
            self.update_cluster_clock();
            self.leadership.check_disk_space();
            if self.monitor.leads() {
                self.tick().await;
                self.yield_leadership().await;
            }
        }
    }

    fn update_cluster_clock(&self) {
        let known = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let in_log = LogIndex::new(metrics.last_log_index.unwrap_or_default());
            index_of(metrics.cluster_committed.as_ref()).max(in_log)
        };
        let has_leader_contact = self.monitor.has_leader_contact(self.contact);
        self.cluster_clock.refresh(has_leader_contact.then_some(known));
    }

    /// Purges log entries that a snapshot contains and that followers probably do not need.
    async fn shorten_log(&self, retention: &mut LogRetention) {
        let newest = self.raft.metrics().borrow_watched().snapshot.map(|last| last.index);
        if let Some(last) = newest.and_then(|newest| retention.purge_to(newest, self.disk.is_full())) {
            self.raft.trigger().purge_log(last).await.ok(); // if openraft has ended, the next tick reports it
        }
    }

    /// Proposes a tick if this node leads and a timer of the state machine is due.
    async fn tick(&self) {
        let view = self.applied_state.view();
        let Some(now) = self.clock.now() else { return };
        if view.control.next_due().is_some_and(|due| due <= now) {
            let change = Bytes::from(Change::Tick.to_bytes());
            let led = self
                .proposer
                .lead(random_change_id(), change, WritePriority::Essential, Instant::now() + TICK_DEADLINE)
                .await;
            tracing::debug!(?led, "tick proposed"); // after a failure, the next tick tries again
        }
    }

    /// Transfers the leadership if this node's disk is nearly full and another voter has free disk space. Otherwise
    /// this leader would refuse every change of the cluster.
    async fn yield_leadership(&self) {
        if !self.disk.is_full() {
            return;
        }
        if let Some(next) = self.leadership.with_disk_space() {
            tracing::warn!(
                to = self.applied_state.view().control.node_label(next),
                "disk nearly full, transferring the leadership"
            );
            self.leadership.transfer_leadership(next).await;
        }
    }
}
