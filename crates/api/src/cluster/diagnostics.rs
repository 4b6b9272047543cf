//! What each node knows about itself, for `muster debug`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

operations! {
    /// Collects the status, problems, metrics, log and redacted configuration of each node.
    GetDiagnostics: GET "/v1/cluster/diagnostics" -> Diagnostics { actions: &["cluster:snapshot"] };
}

/// File with the response of `GET /v1/problems`.
pub const PROBLEMS_FILE: &str = "problems.json";

/// File with one JSON object for each log line, oldest first.
pub const LOG_FILE: &str = "log.jsonl";

/// The diagnostics of all members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Diagnostics {
    /// Whether the responding node is in contact with a leader.
    pub has_quorum: bool,
    /// The responding node, and then the other members.
    pub nodes: Vec<NodeDiagnostics>,
}

/// The diagnostics of one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeDiagnostics {
    /// Id of the node.
    pub node_id: u64,
    /// Name of the node, or its id if it has never started.
    pub name: String,
    /// Text files by name. They are meant for people, and may change between versions.
    pub files: BTreeMap<String, String>,
    /// Why there are no files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Returns the abstract Unix socket on which the node with this configuration file sends [`Diagnostics`] to root and to its own
/// user. Unlike the API, the socket needs no login, and therefore no quorum. Unlike a socket file, it needs no disk space.
///
/// # Errors
/// If the folder of the file is not accessible.
pub fn local_socket(config: &Path) -> io::Result<PathBuf> {
    /// The name of a socket has at most 107 bytes.
    const MAX_PATH_BYTES: usize = 96;
    // The file itself may be a link whose target changes, as in Kubernetes.
    let config = std::path::absolute(config)?;
    let path = config.parent().unwrap_or(&config).canonicalize()?.join(config.file_name().unwrap_or_default());
    let path = path.as_os_str().as_bytes();
    Ok(OsString::from_vec([b"\0muster:", &path[path.len().saturating_sub(MAX_PATH_BYTES)..]].concat()).into())
}
