//! The accounts of a spool. Every record that it receives ends in exactly one place:
//!
//! ```text
//! received = delivered + waiting + lost
//! ```
//!
//! The ledger is part of the queue, so a record moves and is counted under one lock. A loss cannot be counted without its
//! cause. `balance` carries the waiting records over to the next process, which receives them again.

use std::fmt;

use muster_control::AgentId;

use crate::losses::{LossCause, Losses};
use crate::metrics::SpoolMetrics;
use crate::record;

/// Gets the cause and the number of records for each loss. It runs under the lock of the spool, so it must not block.
pub(crate) type OnLoss = Box<dyn Fn(LossCause, u64) + Send + Sync>;

/// What has become of the records since the start of this process.
pub(crate) struct Ledger {
    received: u64,
    delivered: u64,
    lost: u64,
    /// The losses of the last hour, also those of earlier processes.
    pub(crate) recent: Losses,
    metrics: SpoolMetrics,
    on_loss: OnLoss,
}

impl Ledger {
    pub(crate) fn new(metrics: SpoolMetrics, on_loss: OnLoss) -> Self {
        Self { received: 0, delivered: 0, lost: 0, recent: Losses::default(), metrics, on_loss }
    }

    /// Counts records that enter the spool: new ones, those of the previous process, and those that were put back.
    pub(crate) fn receive(&mut self, records: u64) {
        self.received += records;
        self.metrics.received.inc_by(records);
    }

    /// Counts a record that the receiver has accepted.
    pub(crate) fn deliver(&mut self) {
        self.delivered += 1;
        self.metrics.delivered.inc();
    }

    /// Counts received records that will never be delivered.
    pub(crate) fn lose(&mut self, agents: impl IntoIterator<Item = AgentId>, cause: LossCause, records: u64) {
        if records > 0 {
            self.recent.record_at(agents, cause, records, record::now());
            self.count_lost(cause, records);
        }
    }

    /// Counts a loss that [`Ledger::recent`] already has, because the previous process has recorded it.
    pub(crate) fn count_lost(&mut self, cause: LossCause, records: u64) {
        self.lost += records;
        (self.on_loss)(cause, records);
    }

    /// Returns whether the sum holds with this number of waiting records.
    pub(crate) fn is_balanced(&self, waiting: u64) -> bool {
        self.received == self.delivered + waiting + self.lost
    }
}

impl fmt::Debug for Ledger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} received, {} delivered, {} lost", self.received, self.delivered, self.lost)
    }
}
