//! The agent side of a node: enrollment and the secure channel, in the Wazuh 4.x protocol.
//!
//! `channel` reads messages, finds the agent's key and sends the ack. `session` commits updates about agents in batches
//! and sends committed deliveries to their connections. `enrollment` handles one request per connection. `events` sends
//! agent events to the analysis daemon, and `analysis_replies` returns its replies. `relay` sends agent queries to the
//! node that has the agent's connection. `packages` provides upgrade packages. `drain` and `moves` move agents to other
//! nodes. [`muster_wazuh::v4`] implements the protocol without IO.

mod analysis_replies;
mod packages;

mod channel;
mod config;
mod drain;
mod enrollment;
mod events;
mod gateway;
mod limits;
mod listener;
mod metrics;
mod moves;
mod relay;
mod session;
pub mod v5;

pub use analysis_replies::{SocketKind, SocketStatus};
pub use config::{
    ChannelConfig, DrainConfig, EnrollmentConfig, EventObserver, EventsConfig, GatewayConfig, PushConfig,
    RebalanceConfig, SessionConfig, SocketStore, UpgradeConfig,
};
pub use events::{EventForwarder, EventsStatus};
pub use gateway::{Gateway, StartError};
pub use limits::AgentRate;
pub use packages::{Package, Packages};
pub use relay::{Relay, RelayError};
pub use session::{
    BestEffortMessage, BundlePush, NotAQuestion, OutgoingMessage, QueryNumber, SendPermit, SendRejected,
    SessionMessage, Sink, VirtualAgent,
};
