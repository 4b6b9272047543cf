//! Wall clocks that jump, and the real cluster clock on top of them.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use muster_control::{LogIndex, NodeId};
use openraft::async_runtime::WatchReceiver;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use tokio::sync::watch;
use tokio::time::sleep;

use super::injected_bug::InjectedBug;
use super::network::Link;
use super::node::{DurableNode, NODES, SimulatedRaft};
use crate::clock::{ClusterClock, LeaderClock, Reading, VoterClocks};
use crate::engine::monitor::leading_in;
use crate::state_machine::AppliedState;

/// Largest time by which a correct clock is ahead.
pub(super) const SKEW: Duration = Duration::from_millis(800);

/// Sizes of jumps in seconds, from a few seconds to ten years.
const JUMPS: [i64; 7] = [3, 45, 600, 36_000, 30 * 86_400, 365 * 86_400, 3_650 * 86_400];

/// Shortest time between two changes of clocks. It is longer than a survey, which could otherwise see two wrong clocks.
const JUMP_INTERVAL: Duration = Duration::from_millis(1_200);

/// Returns the true time since the Unix epoch.
pub(super) fn true_time() -> Duration {
    turmoil::since_epoch().expect("the test runs in a simulation")
}

/// The wall clock of a node. Clones share its error.
#[derive(Clone, Default)]
pub(super) struct WallClock {
    skew: Duration,
    error_seconds: Arc<AtomicI64>,
}

impl WallClock {
    pub(super) fn new(seed: u64) -> Self {
        Self { skew: SKEW * (seed % 100) as u32 / 100, ..Self::default() }
    }

    pub(super) fn read(&self) -> Duration {
        let (correct, error) = (true_time() + self.skew, self.error_seconds.load(Ordering::Relaxed));
        Duration::new(correct.as_secs().saturating_add_signed(error), correct.subsec_nanos())
    }
}

/// Moves the clock of one voter at a time, also while this node is down.
pub(super) struct ClockFaults {
    clocks: Vec<WallClock>,
    random: StdRng,
    wrong: Option<WallClock>,
    next: Duration,
}

impl ClockFaults {
    pub(super) fn new(clocks: Vec<WallClock>, random: StdRng) -> Self {
        Self { clocks, random, wrong: None, next: Duration::ZERO }
    }

    /// Moves a clock or corrects the wrong one, if this is due.
    pub(super) fn advance(&mut self, elapsed: Duration) {
        if elapsed < self.next {
            return;
        }
        self.next = elapsed + JUMP_INTERVAL;
        if let Some(wrong) = self.wrong.take() {
            return wrong.error_seconds.store(0, Ordering::Relaxed);
        }
        let jump = *JUMPS.choose(&mut self.random).expect("the list is not empty");
        let clock = self.clocks.choose(&mut self.random).expect("the list is not empty");
        clock.error_seconds.store(if self.random.random() { jump } else { -jump }, Ordering::Relaxed);
        self.wrong = Some(clock.clone());
        self.next += Duration::from_millis(self.random.random_range(0..6_000));
    }
}

impl VoterClocks for Arc<DurableNode> {
    fn read(&self) -> Vec<BoxFuture<'static, Reading>> {
        let read = |voter| {
            let own = (voter == self.id || self.bug == Some(InjectedBug::TrustsItsClock)).then(|| self.wall.read());
            let reading = async move {
                let clock = if own.is_some() { own } else { Link::to(voter).wall_clock().await };
                clock.map_or(Reading::Failed, Reading::Clock)
            };
            reading.boxed()
        };
        NODES.map(read).into()
    }
}

/// Starts the tasks of a node's cluster clock.
pub(super) fn start(durable: &Arc<DurableNode>, raft: &SimulatedRaft, state: &Arc<AppliedState>) -> LeaderClock {
    let (cluster, term) = (Arc::new(ClusterClock::new(Arc::clone(state))), watch::Sender::new(None));
    let clock = LeaderClock::new(Arc::clone(&cluster), term.subscribe());
    tokio::spawn(clock.clone().follow_majority(Arc::clone(durable)));
    let (raft, me) = (raft.clone(), NodeId::new(durable.id));
    tokio::spawn(async move {
        loop {
            let leading = leading_in(&raft.server_metrics().borrow_watched());
            term.send_if_modified(|led| std::mem::replace(led, leading.term_led_by(me)) != *led);
            let known = raft.metrics().borrow_watched().last_log_index.map(LogIndex::new);
            cluster.refresh(leading.leader.and(known));
            sleep(Duration::from_millis(20)).await;
        }
    });
    clock
}
