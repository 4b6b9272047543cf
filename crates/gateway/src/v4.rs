//! The gateway for Wazuh 4.x agents: enrollment on port 1515, and the secure channel on port 1514.
//!
//! `channel` reads messages, finds the agent's key and sends the ack. `session` commits updates about agents in batches
//! and sends committed deliveries to their connections. `enrollment` handles one request per connection.
//! `analysis_replies` returns the replies of the analysis daemon. `relay` sends agent queries to the node that has the
//! agent's connection. `drain` and `moves` move agents to other nodes. [`muster_wazuh::v4`] implements the protocol
//! without IO.

mod analysis_replies;
mod channel;
mod config;
mod drain;
mod enrollment;
mod floating;
mod gateway;
mod listener;
mod locked_out;
mod metrics;
mod moves;
mod relay;
mod session;

pub use analysis_replies::{ResponseLedger, SocketKind, SocketStatus};
pub use config::{AgentsConfig, ChannelConfig, EnrollmentConfig, GatewayConfig, Protocol, SocketStore};
pub use floating::{FloatingConfig, VrrpInstance};
pub use gateway::{Gateway, StartError};
pub(crate) use metrics::sample_metrics;
pub use relay::{Relay, RelayError};
