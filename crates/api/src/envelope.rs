//! Formats of successful responses of the Wazuh API (`docs/internals/wazuh-api.md`, sections 1.10 and 1.11).

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Affected items and failed items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Items<T> {
    /// The items.
    pub data: ItemsData<T>,
    /// Summary of the result.
    pub message: String,
    /// 0 if no item failed, 1 if all failed, 2 if some failed.
    pub error: u8,
}

/// One page of the affected items, and all failed items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ItemsData<T> {
    /// Items that the request returned or changed.
    pub affected_items: Vec<T>,
    /// Number of affected items on all pages.
    pub total_affected_items: usize,
    /// Number of failed items.
    pub total_failed_items: usize,
    /// Failed items, grouped by cause.
    pub failed_items: Vec<Failure>,
}

/// Items that failed for the same cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Failure {
    /// The cause.
    pub error: FailureCause,
    /// Ids or names of the items.
    pub id: Vec<ItemId>,
}

/// Cause of a failed item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct FailureCause {
    /// Error code of Wazuh.
    pub code: u16,
    /// Description of the error.
    pub message: String,
    /// What the client can do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remediation: Option<String>,
}

/// Id of a failed item.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum ItemId {
    /// Id of a user, role, policy or rule.
    Number(u64),
    /// Agent id, or a name.
    Text(String),
}

impl From<u64> for ItemId {
    fn from(number: u64) -> Self {
        Self::Number(number)
    }
}

impl From<String> for ItemId {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl fmt::Display for ItemId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Text(text) => text.fmt(f),
        }
    }
}

/// One object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Object<T> {
    /// The object.
    pub data: T,
    /// Always 0.
    pub error: u8,
}

impl<T> Object<T> {
    /// Creates a response with one object.
    pub const fn new(data: T) -> Self {
        Self { data, error: 0 }
    }
}

/// Confirmation of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Confirmation {
    /// What the request did.
    pub message: String,
    /// Always 0.
    pub error: u8,
    /// Warnings. Only operations of muster and uploads of a configuration have them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl Confirmation {
    /// Creates a confirmation without warnings.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), error: 0, warnings: Vec::new() }
    }

    /// Adds warnings.
    pub fn with_warnings(self, warnings: Vec<String>) -> Self {
        Self { warnings, ..self }
    }
}
