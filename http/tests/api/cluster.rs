//! The cluster, its nodes and their upstream managers.

mod nodes;
mod ruleset;
mod snapshot;
mod status;
pub(crate) mod upstream;
