//! The HTTP API of a node: its operations, and the types of their requests and responses.
//!
//! Each operation is declared once, in the module of its subject: see [`Operation`]. The server reads the declared
//! [`query`] and must return the declared response, which [`client::Client`] gets. The OpenAPI document and the types of
//! the console derive from the declarations.
//!
//! Clients and nodes can have different versions. Therefore a response ignores unknown fields, and a field that the
//! previous release lacks has a default. The comments on types and fields are descriptions in the OpenAPI document.

// A macro applies only to the modules after it.
#[macro_use]
mod keyword;
#[macro_use]
mod operation;

pub mod add_command;
pub mod agents;
pub mod audit;
pub mod client;
pub mod cluster;
pub mod commands;
pub mod config;
mod envelope;
pub mod groups;
pub mod history;
pub mod import;
pub mod notifications;
pub mod probes;
mod problem_details;
pub mod problems;
pub mod query;
mod received;
pub mod ruleset;
pub mod security;
mod timestamp;
pub mod watch;
pub mod wazuh;

pub use envelope::{Confirmation, Failure, FailureCause, ItemId, Items, ItemsData, Object};
pub use operation::request::Request;
pub use operation::{Declaration, HasQuery, Operation, Raw};
pub use problem_details::{NodeError, ProblemDetails, Retry};
pub use received::Received;
pub use timestamp::ApiTimestamp;
pub use timestamp::point_in_time::{NotAPointInTime, PointInTime, parse_timestamp, timeframe, timeframe_with_unit};

/// Returns the declarations of all operations.
pub fn declarations() -> impl Iterator<Item = &'static Declaration> {
    let own = [
        add_command::OPERATIONS,
        agents::OPERATIONS,
        security::api_keys::OPERATIONS,
        audit::OPERATIONS,
        cluster::OPERATIONS,
        commands::OPERATIONS,
        groups::OPERATIONS,
        groups::merged::OPERATIONS,
        groups::rule::OPERATIONS,
        groups::staging::OPERATIONS,
        groups::versions::OPERATIONS,
        groups::windows::OPERATIONS,
        history::OPERATIONS,
        import::OPERATIONS,
        cluster::diagnostics::OPERATIONS,
        cluster::hosts::OPERATIONS,
        cluster::join::OPERATIONS,
        config::OPERATIONS,
        notifications::OPERATIONS,
        probes::OPERATIONS,
        problems::OPERATIONS,
        ruleset::OPERATIONS,
        security::OPERATIONS,
        security::sso::OPERATIONS,
        watch::OPERATIONS,
    ];
    wazuh::declarations().chain(own.into_iter().flatten())
}
