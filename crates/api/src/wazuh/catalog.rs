//! Actions and resources that policies can contain.

use indexmap::IndexMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Object;

operations! {
    /// Lists the actions that policies can allow or deny.
    ListActions: GET "/security/actions" -> Object<Actions>;
    /// Lists the kinds of resources that policies can name.
    ListResources: GET "/security/resources" -> Object<Resources>;
}

/// Actions by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Actions(pub IndexMap<String, ActionEntry>);

/// Action that policies can allow or deny.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ActionEntry {
    /// What the action permits.
    pub description: String,
    /// Kinds of resources that the action applies to.
    pub resources: Vec<String>,
    /// Policy that allows the action.
    pub example: PolicyExample,
    /// Operations that require the action.
    pub related_endpoints: Vec<String>,
}

/// Content of a policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct PolicyExample {
    /// Actions.
    pub actions: Vec<String>,
    /// Resources.
    pub resources: Vec<String>,
    /// Always `allow`.
    pub effect: String,
}

/// Kinds of resources by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Resources(pub IndexMap<String, ResourceEntry>);

/// Kind of resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ResourceEntry {
    /// What a resource of this kind selects.
    pub description: String,
}
