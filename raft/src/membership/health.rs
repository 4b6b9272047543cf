//! The health verdicts of all members.
//!
//! Each node judges itself in `self_check`. `exchange` collects the verdicts without the log, so it needs no quorum.
//! `reports` holds them until they are too old, and `links` adds the faults that a node cannot see itself.
//! `history` keeps the last hour for the console.

mod exchange;
mod fault_ages;
mod history;
mod links;
mod readiness;
mod reports;
mod self_check;
mod wire;

pub(crate) use exchange::HealthExchange;
pub use history::HealthPeriod;
pub(crate) use readiness::Readiness;
pub(crate) use self_check::SelfCheck;
