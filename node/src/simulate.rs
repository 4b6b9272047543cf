//! Simulated agents that use the real protocol, for `muster simulate` and the system tests.
//!
//! Each agent is one task without a thread of its own, so a process can run tens of thousands. An agent enrolls, sends
//! keepalives, replies to requests, receives group files and restarts like a real agent of its [`Release`]
//! (`docs/internals/agent-protocol.md`, sections 4.2 to 4.9). [`InjectedFaults`] add deliberate errors. [`AgentStats`] counts
//! what the agent received and did, and can be read at any time.
//!
//! [`run()`] is the command, [`Fleet`] contains many agents, and [`Agent`] is one of them. [`Behaviour`] implements the
//! behaviour of an agent without sockets and without a clock. `https` does the same for agents of version 5.0 or later,
//! which use another protocol.

mod agent;
mod args;
mod behaviour;
mod bundle;
mod config;
mod drive;
pub(crate) mod duration;
mod enroll;
mod fault_profile;
mod faults;
mod fleet;
mod fleet_spec;
mod help;
mod https;
mod identities;
mod limits;
mod link;
mod log_line;
mod mover;
mod operator_action;
mod progress;
mod release;
mod run;
mod stats;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod unverified_tls;

pub use agent::{Agent, Member};
pub use args::SimulateArgs;
pub use behaviour::{Behaviour, Effect, Input};
pub use config::{AgentConfig, AgentTimings, EventLoad, ReceivedResponse, Transport};
pub use enroll::{EnrollError, Enroller};
pub use faults::{InjectedFaults, Offence, RestartFault};
pub use fleet::Fleet;
pub use https::HttpsNodes;
pub use mover::Mover;
pub use operator_action::Order;
pub use release::Release;
pub use run::run;
pub use stats::{AgentStats, Count};
