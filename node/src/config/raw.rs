//! Configuration file as serde reads it. `deploy/muster.example.toml` explains each key.
//!
//! Defaults come from the crates that use the values, so each default has one definition.

mod agents;
mod notify;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use muster_cli::input::Secret;
use muster_http::ApiConfig;
use muster_raft::Tuning;
use serde::{Deserialize, Serialize};

use super::backup::RawBackup;
use super::https_agents::RawHttpsAgents;
use super::oidc::RawOidc;
use super::stream::RawStream;
use super::unit::{DurationValue, Size};
pub(crate) use agents::{Protocol, RawAgents, RawChannel, RawEnrollment, RawEvents, RawUpgrades};
pub(crate) use notify::{RawMail, RawMailEncryption, RawNotify, RawWebhook, RawWebhookFormat};

/// Content of a configuration file.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawConfig {
    pub(crate) node: RawNode,
    pub(crate) cluster: RawCluster,
    pub(crate) peers: RawPeers,
    #[serde(default)]
    pub(crate) raft: RawRaft,
    #[serde(default)]
    pub(crate) api: RawApi,
    #[serde(default)]
    pub(crate) enrollment: RawEnrollment,
    #[serde(default)]
    pub(crate) channel: RawChannel,
    #[serde(default)]
    pub(crate) https_agents: RawHttpsAgents,
    #[serde(default)]
    pub(crate) agents: RawAgents,
    #[serde(default)]
    pub(crate) manager: RawManager,
    #[serde(default)]
    pub(crate) events: RawEvents,
    #[serde(default)]
    pub(crate) stream: RawStream,
    #[serde(default)]
    pub(crate) backup: RawBackup,
    #[serde(default)]
    pub(crate) upgrades: RawUpgrades,
    #[serde(default)]
    pub(crate) upstream: RawUpstream,
    #[serde(default)]
    pub(crate) notify: RawNotify,
    #[serde(default)]
    pub(crate) users: RawUsers,
    #[serde(default)]
    pub(crate) log: RawLog,
}

/// The Wazuh manager on this host.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawManager {
    pub(crate) home: Option<PathBuf>,
}

/// This node.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawNode {
    pub(crate) id: u64,
    pub(crate) name: String,
    pub(crate) address: String,
    pub(crate) data_dir: PathBuf,
    #[serde(default = "yes")]
    pub(crate) voter: bool,
    #[serde(default = "ten_seconds")]
    pub(crate) session_lease: DurationValue,
    #[serde(default = "ten_seconds")]
    pub(crate) stop_within: DurationValue,
}

/// The cluster. The values are the same on every node.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawCluster {
    pub(crate) id: String,
    #[serde(default = "cluster_name")]
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) join: bool,
    pub(crate) members: Vec<RawMember>,
}

/// One member.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawMember {
    pub(crate) id: u64,
    pub(crate) address: String,
}

/// Connections between nodes.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawPeers {
    #[serde(default = "peers_listen")]
    pub(crate) listen: SocketAddr,
    pub(crate) ca: PathBuf,
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

/// Timeouts and limits of replication.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawRaft {
    pub(crate) heartbeat: DurationValue,
    pub(crate) election_min: DurationValue,
    pub(crate) election_max: DurationValue,
    pub(crate) propose_deadline: DurationValue,
    pub(crate) read_deadline: DurationValue,
    pub(crate) proposals_in_flight: usize,
    pub(crate) change_size: Size,
    pub(crate) snapshot_size: Size,
    pub(crate) logs_to_keep: u64,
    pub(crate) disk_reserve: Size,
    pub(crate) tail_cache: Size,
    pub(crate) notice_backlog: usize,
    pub(crate) watch_backlog: usize,
}

/// HTTP API for clients.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawApi {
    pub(crate) listen: Vec<SocketAddr>,
    pub(crate) certificate: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) request_timeout: DurationValue,
    pub(crate) max_body: Size,
    pub(crate) requests_per_minute: u32,
    pub(crate) failed_logins: u32,
    pub(crate) failed_logins_per_address: u32,
    pub(crate) login_block: DurationValue,
    pub(crate) token_lifetime: DurationValue,
    pub(crate) logins_at_once: usize,
    pub(crate) send_within: DurationValue,
    pub(crate) max_connections: usize,
    pub(crate) connections_per_user: usize,
    pub(crate) balancers: Vec<String>,
    pub(crate) handshake_timeout: DurationValue,
    pub(crate) header_timeout: DurationValue,
    pub(crate) write_timeout: DurationValue,
    pub(crate) max_watchers: usize,
    pub(crate) console_nodes: Vec<String>,
    pub(crate) oidc: Option<RawOidc>,
}

/// Wazuh manager for requests that muster does not support.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawUpstream {
    pub(crate) url: Option<String>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<Secret>,
    pub(crate) password_file: Option<PathBuf>,
    pub(crate) timeout: DurationValue,
    pub(crate) max_requests: usize,
}

/// Passwords for a new cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawUsers {
    pub(crate) wazuh_password: Option<Secret>,
    pub(crate) wazuh_wui_password: Option<Secret>,
}

/// Log of the process.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawLog {
    pub(crate) format: LogFormat,
    pub(crate) filter: String,
}

/// Format of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Text for people.
    Text,
    /// One JSON object per line.
    Json,
}

const fn yes() -> bool {
    true
}

fn ten_seconds() -> DurationValue {
    DurationValue(std::time::Duration::from_secs(10))
}

fn cluster_name() -> String {
    "wazuh".to_owned()
}

fn everywhere(port: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), port)
}

fn peers_listen() -> SocketAddr {
    everywhere(1516)
}

impl Default for RawRaft {
    fn default() -> Self {
        let tuning = Tuning::default();
        Self {
            heartbeat: DurationValue(tuning.heartbeat),
            election_min: DurationValue(tuning.election_min),
            election_max: DurationValue(tuning.election_max),
            propose_deadline: DurationValue(tuning.propose_deadline),
            read_deadline: DurationValue(tuning.read_deadline),
            proposals_in_flight: tuning.proposals_in_flight,
            change_size: Size(tuning.change_bytes as u64),
            snapshot_size: Size(tuning.snapshot_bytes),
            logs_to_keep: tuning.logs_to_keep,
            disk_reserve: Size(tuning.disk_reserve_bytes),
            tail_cache: Size(tuning.tail_cache_bytes as u64),
            notice_backlog: tuning.notice_backlog,
            watch_backlog: tuning.watch_backlog,
        }
    }
}

impl Default for RawApi {
    fn default() -> Self {
        let name = "node".parse().expect("a node name");
        let api = ApiConfig::new(vec![everywhere(55000)], name, cluster_name());
        Self {
            listen: api.listen,
            certificate: None,
            key: None,
            request_timeout: DurationValue(api.request_timeout),
            max_body: Size(api.max_body_bytes as u64),
            requests_per_minute: api.requests_per_minute,
            failed_logins: api.failed_logins,
            failed_logins_per_address: api.failed_logins_per_address,
            login_block: DurationValue(api.login_block),
            token_lifetime: DurationValue(api.token_lifetime),
            logins_at_once: api.logins_at_once,
            send_within: DurationValue(api.send_within),
            max_connections: api.max_connections,
            connections_per_user: api.connections_per_user,
            balancers: api.balancers.iter().map(ToString::to_string).collect(),
            handshake_timeout: DurationValue(api.handshake_timeout),
            header_timeout: DurationValue(api.header_timeout),
            write_timeout: DurationValue(api.write_timeout),
            max_watchers: api.max_watchers,
            console_nodes: api.console_nodes.iter().map(ToString::to_string).collect(),
            oidc: None,
        }
    }
}

impl Default for RawUpstream {
    fn default() -> Self {
        Self {
            url: None,
            ca: None,
            user: None,
            password: None,
            password_file: None,
            timeout: ten_seconds(),
            max_requests: 32,
        }
    }
}

impl Default for RawLog {
    fn default() -> Self {
        Self { format: LogFormat::Text, filter: "info,openraft=error".to_owned() }
    }
}
