//! The hosts of the nodes: what they must have in common, and what depends on each.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::problems::Severity;

operations! {
    /// Returns what stops working if one host fails, for each host. It asks some agents for their servers, and changes
    /// nothing. The caller must be allowed to read all nodes.
    GetFailureImpact: GET "/v1/cluster/impact" -> FailureImpact { actions: &["cluster:read"] };
    /// Returns the settings of a node that must be equal on all hosts, with their secrets. The caller needs
    /// `cluster:snapshot`, and `cluster:update_config` for all nodes, as for a join token.
    GetSharedSettings(node_id): GET "/v1/cluster/members/{node_id}/shared-settings" -> SharedSettings;
    /// Signs a member's certificate again, with the same key and with the floating addresses of the node that has the key
    /// of the certificate authority. The caller needs the same permissions as for a join token.
    ExtendCertificate: POST "/v1/cluster/node-certificate" with NodeCertificate -> NodeCertificate;
}

/// The certificate of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeCertificate {
    /// The certificate in PEM format.
    pub certificate: String,
}

/// What stops working if one host fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailureImpact {
    /// The hosts, in the order of their node ids.
    pub items: Vec<HostImpact>,
    /// Whether the cluster has only ever had one node. That everything depends on its host is then no fault.
    pub single_host: bool,
}

/// The effects of the failure of one host, while the others stay as they are now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HostImpact {
    /// Id of its node.
    pub node_id: u64,
    /// Name of its node.
    pub name: String,
    /// What stops working, the most serious first.
    pub effects: Vec<FailureEffect>,
    /// What the cluster could not find out, as sentences.
    pub not_checked: Vec<String>,
    /// Whether the settings of the hosts were compared. Otherwise critical effects may be missing.
    #[serde(default)]
    pub hosts_compared: bool,
    /// Whether agents use an address that may send all enrollments to this host, such as a load balancer.
    #[serde(default)]
    pub enrollment_uncertain: bool,
}

/// One thing that stops working.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailureEffect {
    /// `quorum`, `analysis`, `detection`, `collectors`, `notifications`, `agents`, `slow_agents`, `floating_address`,
    /// `dashboard`, `authority` or `backups`.
    pub kind: String,
    /// Critical if changes, events or alerts are lost.
    pub severity: Severity,
    /// Its description, as sentences.
    pub detail: String,
}

/// The settings of one node that must be equal on all hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SharedSettings {
    /// Name of the node.
    pub node: String,
    /// Version of the Wazuh manager on its host, if it has one.
    pub manager_version: Option<String>,
    /// Sections of `ossec.conf` such as `<ruleset>`, and of `muster.toml` such as `[notify]`, in the format of their file.
    /// A key that names a file has the content of that file. The node's own settings are missing.
    pub sections: BTreeMap<String, String>,
    /// Scripts that these sections name, as hexadecimal digits, by their path in the directory of the manager.
    pub scripts: BTreeMap<String, String>,
    /// Paths of further scripts, which are too large or unreadable.
    pub omitted_scripts: Vec<String>,
}
