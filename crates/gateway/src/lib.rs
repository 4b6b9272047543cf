//! The agent side of a node.
//!
//! [`v4`] serves Wazuh 4.x agents, which keep a connection to one node. [`v5`] serves Wazuh 5.x agents, which send HTTPS
//! requests to any node. Neither imports the other, and both use the remaining modules. [`events`] sends agent events to
//! the analysis daemon. [`packages`] provides upgrade packages. [`limits`] limits what one agent or address can cause.
//! `port` opens listening sockets. `refused_files` decides which refusals of group files enter the log. [`muster_wazuh`]
//! implements both protocols without IO.

pub mod events;
pub mod interfaces;
pub mod limits;
pub mod packages;
mod port;
mod refused_files;
mod replaced_agents;
pub mod v4;
pub mod v5;

use prometheus_client::registry::Registry;

/// Registers the metrics of this crate with a sample of each, for the reference. Metrics without a sample are not encoded.
pub fn sample_metrics(registry: &mut Registry) {
    events::sample_metrics(registry);
    v4::sample_metrics(registry);
    v5::sample_metrics(registry);
}
