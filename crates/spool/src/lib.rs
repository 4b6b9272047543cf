//! Events of agents that wait for another process: first in memory, then in files. `docs/operations/events.md` describes
//! the behaviour.
//!
//! [`Spool`] takes events, and its [`Reader`] returns them. `lane` explains their order. `queue` has the newest events,
//! and `segments` has the files with the older ones. The thread of `disk_writer` moves events from the first to the
//! second. `shares` decides whose events are dropped at the limit. `position` stores how far the reader is.
//! `ledger` counts where each record ends. `checkpoint` makes the files durable, and `recovery` reads them at the next start.
//!
//! [`AgentShares`] limits each agent in the other buffers of a node.

mod agent_shares;
mod balance;
mod capacity;
mod checkpoint;
mod config;
mod delay;
mod disk_writer;
mod fault;
mod lane;
mod ledger;
mod losses;
mod metrics;
mod position;
mod queue;
mod reader;
mod record;
mod recovery;
mod segments;
mod shared;
mod shares;
mod spare_files;
mod spool;

pub use agent_shares::{AgentShare, AgentShares, ShareExceeded};
pub use config::{DiskConfig, SpoolConfig};
pub use losses::{LossCause, Losses};
pub use metrics::SpoolMetrics;
pub use queue::Refusal;
pub use reader::Reader;
pub use record::Record;
pub use spool::Spool;

#[cfg(test)]
mod tests;
