//! The commands of `muster` that use only the API of a cluster, or local files. This crate links no server.
//!
//! Each command has a module with its arguments and a `run` function; the program `muster` dispatches to them. They send
//! the operations of [`muster_api`] with its client, which `client` connects to the options and to the saved login.
//! [`output`] prints tables, JSON and YAML, and [`Failure`] has the exit code.
//! [`input`] parses durations, paths and files, also for the configuration of a node and for the simulator.

#[macro_use]
mod print_macros; // first, because a macro applies only to the modules after it

pub mod agents;
pub mod audit;
mod client;
pub mod cluster;
pub mod commands;
pub mod completion;
pub mod config;
pub mod events;
pub mod export;
mod failure;
pub mod groups;
pub mod history;
pub mod import;
pub mod input;
pub mod login;
pub mod notify;
pub mod output;
pub mod private_files;
pub mod problems;
pub mod ruleset;
pub mod security;
pub mod snapshot;
pub mod terminal;

pub use client::{ClusterArgs, CommonArgs, DirectLogin, SavedLogin, api_url};
pub use failure::{Exit, Failure};
