//! The body of `POST /v1/commands`.

use std::fmt;

use schemars::JsonSchema;
use serde::de::{Deserializer, Error as _};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A new command.
//
// Nodes compare the serialization of requests with the same idempotency key, so it must not change between versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCommand {
    /// What the agents do.
    pub kind: NewCommandKind,
    /// The agents.
    pub selector: Targets,
    /// Maximum number of deliveries in progress at a time. Default: no limit.
    pub max_in_flight: Option<u32>,
    /// Number of failed deliveries that stops the command, or their percentage, such as `"5%"`. Default: no limit.
    pub stop_after_failures: Option<FailureThreshold>,
    /// Number of agents that receive the command first. If one of them fails, the command stops. Default: none.
    pub canary: Option<u32>,
    /// Time at which the command starts. Default: at once.
    pub not_before: Option<String>,
    /// Time at which unsent deliveries expire, at most 30 days from now. Default: one hour after the start, or one day
    /// for an upgrade to Wazuh 5.x, or longer if the agents need more time to take their turns.
    /// The default counts only time in which the maintenance windows of the agents are open.
    pub deadline: Option<String>,
    /// What happens to agents that are not connected: `fail` (default) leaves them out, `wait` waits for them until the
    /// deadline.
    #[serde(default, deserialize_with = "offline")]
    pub offline: Option<Offline>,
    /// Release to install. Required for upgrades, and not allowed for other commands.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<UpgradeTo>,
    /// Also reaches agents outside their maintenance windows. The audit record says so.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub override_windows: bool,
}

impl NewCommand {
    /// Creates a command with the default rollout plan.
    pub const fn new(kind: NewCommandKind, selector: Targets) -> Self {
        Self {
            kind,
            selector,
            max_in_flight: None,
            stop_after_failures: None,
            canary: None,
            not_before: None,
            deadline: None,
            offline: None,
            upgrade: None,
            override_windows: false,
        }
    }
}

/// Kind of a new command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "with comments, the schema would be one alternative for each keyword")]
pub enum NewCommandKind {
    Restart,
    Reconnect,
    Upgrade,
}

/// Selects the target agents. Exactly one field must be set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Targets {
    /// `true` selects all agents.
    pub all: Option<bool>,
    /// Ids or names of agents. Digits are an id; write `name:1001` for a name that has only digits.
    pub agents: Option<Vec<String>>,
    /// Names of groups. Selects their members.
    pub groups: Option<Vec<String>>,
    /// Names of nodes. Selects the agents that are connected to them.
    pub nodes: Option<Vec<String>>,
    /// Query in the language of the parameter `q` of `GET /agents`.
    pub q: Option<String>,
}

/// Release to install.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UpgradeTo {
    /// Version such as `v4.14.9`. Default: the version of the manager. Wazuh 5.x is experimental. For it,
    /// the response lists the agents that could not use the cluster afterwards, and the command leaves them out.
    pub version: Option<String>,
    /// Also upgrades agents that already have the version, and accepts a 4.x version newer than that of the manager.
    #[serde(default)]
    pub force: bool,
    /// Package type for unknown Linux distributions. With `force`, it applies to all Linux agents.
    pub package_type: Option<PackageType>,
}

/// Package format of Linux agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "with comments, the schema would be one alternative for each keyword")]
pub enum PackageType {
    Deb,
    Rpm,
}

/// A number of failures, or a percentage such as `"5%"`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "stop_after_failures must be a positive number, or a percentage from \"1%\" to \"100%\"")]
#[schemars(inline)]
pub enum FailureThreshold {
    /// Number of failed deliveries.
    Count(u32),
    /// Percentage of all deliveries, such as `"5%"`.
    Percent(String),
}

impl fmt::Display for FailureThreshold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => count.fmt(f),
            Self::Percent(percent) => percent.fmt(f),
        }
    }
}

keywords! {
    /// What happens to agents that are not connected.
    Offline {
        /// The command leaves them out.
        Fail = "fail",
        /// The command waits for them until the deadline.
        Wait = "wait",
    }
}

/// Reads `offline`. Its name suggests a boolean, so the error names the keywords.
fn offline<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Offline>, D::Error> {
    let value = Value::deserialize(deserializer)?;
    match Option::<Offline>::deserialize(&value) {
        Ok(Some(Offline::Other(_))) | Err(_) => {
            Err(D::Error::custom(format_args!("expected \"fail\" or \"wait\", found {value}")))
        }
        Ok(offline) => Ok(offline),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_serialization_for_idempotency_keys_is_stable() {
        let command = NewCommand::new(NewCommandKind::Restart, Targets { all: Some(true), ..Targets::default() });
        let expected = concat!(
            r#"{"kind":"restart","selector":{"all":true,"agents":null,"groups":null,"nodes":null,"q":null},"#,
            r#""max_in_flight":null,"stop_after_failures":null,"canary":null,"not_before":null,"deadline":null,"#,
            r#""offline":null}"#
        );
        assert_eq!(serde_json::to_string(&command).unwrap(), expected);
    }
}
