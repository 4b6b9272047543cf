//! The interfaces of the Wazuh 4.x manager on the host of a node: what remoted, authd and clusterd do for the other
//! daemons. `docs/internals/manager-interfaces.md` describes them.
//!
//! [`Manager`] starts the parts. `mirror` writes agents and groups. [`router`] publishes inventory.
//! [`ruleset`] writes rules, decoders and lists. [`scans`] finds the results that a host has. [`setup`] prepares a
//! host, and [`check`] tests it. Each part reports its faults to [`Health`].
//! Events and messages to agents are in the gateway.

#[cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root
pub mod check;
mod database;
mod files;
mod health;
mod home;
mod local_edits;
mod manager;
mod metrics;
mod mirror;
pub mod router;
pub mod ruleset;
pub mod scans;
#[cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root
pub mod setup;
pub mod sized;

pub use health::{Health, Interface};
pub use home::Home;
pub use local_edits::LocalEdits;
pub use manager::{Manager, ManagerConfig};
pub use metrics::sample_metrics;
pub use mirror::{ApiAccess, ApiObject, ApiRole, ApiUser, ignored_edits};
