//! Settings that all agents of a cluster get at their startup (`docs/internals/agent-protocol-5.md`, sections 3.1 and 3.2).

use std::collections::BTreeMap;

use serde::Serialize;

use super::digest::sha256_hex;
use super::json_text;

/// Limit for each kind of data that an agent collects, in entries.
const LIMIT: u32 = 30_000;

/// Kinds of data with a limit, by module. An agent ignores all limits if one of them is missing.
const LIMITED: [(&str, &[&str]); 3] = [
    ("fim", &["file", "registry_key", "registry_value"]),
    ("sca", &["checks"]),
    (
        "syscollector",
        &[
            "browser_extensions",
            "groups",
            "hardware",
            "hotfixes",
            "network_address",
            "network_iface",
            "network_protocol",
            "os_info",
            "packages",
            "ports",
            "processes",
            "services",
            "users",
        ],
    ),
];

/// Name of the cluster, and limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Settings {
    cluster: Cluster,
    limits: BTreeMap<&'static str, BTreeMap<&'static str, u32>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Cluster {
    name: String,
}

impl Settings {
    /// Returns the settings of the cluster with this name.
    pub fn new(cluster: &str) -> Self {
        let limits = LIMITED
            .map(|(module, kinds)| (module, kinds.iter().map(|kind| (*kind, LIMIT)).collect::<BTreeMap<_, _>>()));
        Self { cluster: Cluster { name: cluster.to_owned() }, limits: limits.into() }
    }

    /// Returns the hash from which an agent knows whether it has these settings. If it has others, it sends a startup.
    ///
    /// The agent computes it again from what it got: SHA-256 of compact JSON with sorted members.
    pub fn hash(&self) -> String {
        sha256_hex([json_text::write(self).as_bytes()])
    }
}
