//! Simulated agents that use the real protocol, for `muster simulate`, `muster drill` and the system tests.
//!
//! Each agent is one task without a thread of its own, so a process can run tens of thousands. An agent enrolls, sends
//! keepalives, replies to requests, receives group files and restarts like a real agent of its [`Release`]
//! (`docs/internals/agent-protocol.md`, sections 4.2 to 4.9). [`InjectedFaults`] add deliberate errors. [`AgentStats`] counts
//! what the agent received and did, and can be read at any time.
//!
//! [`run()`] is the command, [`Fleet`] contains many agents, and [`Agent`] is one of them. [`Behaviour`] implements the
//! behaviour of a 4.x agent without sockets and without a clock. `v5` does the same for 5.x agents, which use
//! another protocol.

#[macro_use]
extern crate muster_cli; // print macros that escape control characters

mod agent;
mod bundle;
mod clock;
mod command;
mod config;
mod demo;
pub mod drill;
mod enroll;
mod faults;
mod fleet;
mod https;
mod log_line;
mod operator_action;
mod pending;
mod release;
mod stats;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod unverified_tls;
mod v4;
mod v5;

pub use agent::{Agent, Member};
pub use bundle::{REJECT_MARK, STOP_COLLECTOR_MARK};
pub use command::args::SimulateArgs;
pub use command::run;
pub use config::{AgentConfig, AgentTimings, EventLoad, ReceivedResponse, Transport};
pub use demo::DemoFleet;
pub use enroll::{EnrollError, Enroller};
pub use faults::{InjectedFaults, RecurringFault, RestartFault};
pub use fleet::Fleet;
pub use fleet::mover::Mover;
pub use https::HttpsNodes;
pub use log_line::parse_log_line;
pub use operator_action::OperatorAction;
pub use release::Release;
pub use stats::{AgentStats, Count, ProcessStart, ReceivedFiles};
pub use v4::behaviour::{Behaviour, Effect, Input};
