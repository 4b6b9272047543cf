//! The gateway for Wazuh 5.x agents, which send HTTPS requests to port 1517.
//!
//! `server` accepts connections and limits them, and `client` counts each one for its agent. `service` answers each
//! request: `authentication` finds the agent, and `group_files` serves the files of its groups. `enrollment` gives new
//! agents their identities. `enrollment_lines` writes tokens for them. `tasks` offers them their commands.
//! `events` reads their events, and forwards them to `engine` and to the analysis daemon.
//! `manager` passes their state to a Wazuh 5.0 manager, and fetches its active responses.
//! `poll_recorder` and `delivery_recorder` report to the log which agents run, and what became of commands.
//! [`muster_wazuh::v5`] implements the protocol without IO.

mod agent_info;
mod authentication;
mod client;
mod config;
mod delivery_recorder;
mod download_slots;
mod engine;
mod enrollment;
mod enrollment_lines;
mod events;
mod gateway;
mod group_file_hashes;
mod group_files;
mod manager;
mod metrics;
mod package_check;
mod pieces;
mod poll_recorder;
mod request_body;
mod response;
mod server;
mod service;
mod tasks;
mod tls;

pub use config::{EngineConfig, EnrollmentRules, HttpsGatewayConfig, ManagerConfig};
pub use enrollment_lines::{AddressError, EnrollmentLines};
pub use gateway::{HttpsGateway, StartError};
pub(crate) use metrics::sample_metrics;
pub use tls::{ListenerTls, TlsError, TlsIdentity};
