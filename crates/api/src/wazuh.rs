//! Operations of the Wazuh 4.x REST API that muster implements (`docs/internals/wazuh-api.md`).
//!
//! Wazuh defines most keywords in these responses, such as the roles of nodes. Only an enum that muster defines has a
//! variant for keywords of later versions.

pub mod about;
pub mod agent_queries;
pub mod agents;
pub mod catalog;
pub mod cluster;
pub mod commands;
pub mod enrollment_tokens;
pub mod groups;
pub mod health;
pub mod login;
pub mod manager;
pub mod membership;
pub mod overview;
pub mod ruleset;
pub mod security;
pub mod upgrades;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use crate::Declaration;

/// Returns the declarations of these operations, in the order in which `GET /security/actions` lists them.
pub(crate) fn declarations() -> impl Iterator<Item = &'static Declaration> {
    let modules = [
        about::OPERATIONS,
        agents::OPERATIONS,
        enrollment_tokens::OPERATIONS,
        commands::OPERATIONS,
        membership::OPERATIONS,
        overview::OPERATIONS,
        upgrades::OPERATIONS,
        agent_queries::OPERATIONS,
        groups::OPERATIONS,
        cluster::OPERATIONS,
        login::OPERATIONS,
        security::OPERATIONS,
        catalog::OPERATIONS,
        manager::OPERATIONS,
        ruleset::OPERATIONS,
    ];
    modules.into_iter().flatten()
}

/// Object with any fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Anything(#[schemars(with = "Map<String, Value>")] pub Value);

/// Reads an optional field that must not be `null`.
fn non_null<'de, T: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}
