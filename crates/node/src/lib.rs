//! The `muster` program: command line, configuration, certificates, startup and shutdown.
//!
//! [`serve`] runs one node, and [`dev`] a local cluster of three nodes. [`muster_cli`] has the commands that use only the
//! API, and [`muster_simulator`] the simulated agents.

#[macro_use]
extern crate muster_cli; // print macros that escape control characters

mod backup;
mod certs;
mod cli;
mod config;
#[cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root
mod container;
mod dev;
mod failure;
mod health;
#[cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root
mod host;
mod join_signer;
#[cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root
mod manager;
#[cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root
mod manager_users;
mod metrics;
mod new_passwords;
mod notify;
mod password_generator;
mod restore;
mod run;
mod serve;
mod snapshot;
mod snapshot_file;
mod sockets;
mod usage;

pub use certs::{Authority, CertError, Pair};
pub use cli::command_line;
pub use metrics::sample_metrics;
pub use run::main;
