//! The sections for agents: `[enrollment]`, `[channel]`, `[agents]`, `[events]` and `[upgrades]`.

use std::net::SocketAddr;
use std::path::PathBuf;

use muster_cli::input::Secret;
use muster_gateway::packages::UpgradeConfig;
use muster_gateway::v4::GatewayConfig;
use serde::{Deserialize, Serialize};

use super::everywhere;
use crate::config::unit::{DurationValue, Size};

/// The enrollment server.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawEnrollment {
    pub(crate) listen: SocketAddr,
    pub(crate) balancers: Vec<String>,
    pub(crate) certificate: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) ssl_agent_ca: Option<PathBuf>,
    pub(crate) ssl_verify_host: bool,
    pub(crate) password: Option<Secret>,
    pub(crate) password_file: Option<PathBuf>,
    pub(crate) failed_passwords: u32,
    pub(crate) password_block: DurationValue,
    pub(crate) enrollments_per_address: u32,
    pub(crate) enrollments_window: DurationValue,
    pub(crate) use_source_ip: bool,
    pub(crate) max_in_flight: usize,
    pub(crate) max_per_peer: usize,
    pub(crate) request_within: DurationValue,
    pub(crate) commit_within: DurationValue,
    pub(crate) reenroll_with_key: bool,
    pub(crate) force: RawForce,
}

/// When a new agent replaces an existing agent.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawForce {
    pub(crate) enabled: bool,
    pub(crate) disconnected_time_enabled: bool,
    pub(crate) disconnected_time: DurationValue,
    pub(crate) after_registration_time: DurationValue,
    pub(crate) key_mismatch: bool,
}

/// The secure channel.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawChannel {
    pub(crate) listen: SocketAddr,
    pub(crate) protocol: Vec<Protocol>,
    pub(crate) balancers: Vec<String>,
    pub(crate) max_connections: usize,
    pub(crate) max_strangers: usize,
    pub(crate) strangers_backlog: Size,
    pub(crate) startup_within: DurationValue,
    pub(crate) write_within: DurationValue,
    pub(crate) write_backlog: Size,
    pub(crate) identify_within: DurationValue,
    pub(crate) connection_overtake_time: DurationValue,
    pub(crate) verify_msg_id: bool,
    pub(crate) udp_backlog: Size,
    pub(crate) udp_receive_buffer: Size,
}

/// Transport protocol of agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
}

/// Settings for all agents.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawAgents {
    pub(crate) manager_version: String,
    pub(crate) allow_higher_versions: bool,
    pub(crate) seen_interval: DurationValue,
    pub(crate) disconnection_time: DurationValue,
    pub(crate) lost_after: DurationValue,
    pub(crate) disconnection_alert_time: DurationValue,
    pub(crate) batch_limit: usize,
    pub(crate) commit_within: DurationValue,
    pub(crate) pushes_at_once: usize,
    pub(crate) pushes_per_second: usize,
    pub(crate) push_again_after: DurationValue,
    pub(crate) drain_at_once: usize,
    pub(crate) drain_pause: DurationValue,
    pub(crate) drain_within: DurationValue,
    pub(crate) rebalance: bool,
    pub(crate) rebalance_per_second: u32,
    pub(crate) return_after: DurationValue,
}

/// Sockets of the analysis daemon.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawEvents {
    pub(crate) socket: Option<PathBuf>,
    pub(crate) answers: Option<PathBuf>,
    pub(crate) active_responses: Option<PathBuf>,
    pub(crate) engine_socket: Option<PathBuf>,
    pub(crate) allow_no_receiver: bool,
    pub(crate) backlog: Size,
    pub(crate) spool_size: Size,
}

/// Sources of packages for agent upgrades.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawUpgrades {
    pub(crate) directory: Option<PathBuf>,
    pub(crate) repository: Option<String>,
    pub(crate) at_once: usize,
}

/// Returns the defaults of the gateway. The node name is a placeholder, because `node.name` is required.
fn gateway() -> GatewayConfig {
    GatewayConfig::new("node".parse().expect("a node name"), everywhere(1515), everywhere(1514))
}

impl Default for RawEnrollment {
    fn default() -> Self {
        let enrollment = gateway().enrollment;
        Self {
            listen: enrollment.listen,
            balancers: Vec::new(),
            certificate: None,
            key: None,
            ssl_agent_ca: None,
            ssl_verify_host: enrollment.verify_host,
            password: None,
            password_file: None,
            failed_passwords: enrollment.failed_passwords,
            password_block: DurationValue(enrollment.password_block),
            enrollments_per_address: enrollment.enrollments_per_address,
            enrollments_window: DurationValue(enrollment.enrollments_window),
            use_source_ip: enrollment.use_source_ip,
            max_in_flight: enrollment.max_in_flight,
            max_per_peer: enrollment.max_per_peer,
            request_within: DurationValue(enrollment.request_within),
            commit_within: DurationValue(enrollment.commit_within),
            reenroll_with_key: enrollment.reenroll_with_key,
            force: RawForce::default(),
        }
    }
}

impl Default for RawForce {
    fn default() -> Self {
        let force = gateway().enrollment.force;
        Self {
            enabled: force.enabled,
            disconnected_time_enabled: force.disconnected_for.is_some(),
            disconnected_time: DurationValue(force.disconnected_for.unwrap_or_default().into()),
            after_registration_time: DurationValue(force.registered_for.into()),
            key_mismatch: force.key_mismatch,
        }
    }
}

impl Default for RawChannel {
    fn default() -> Self {
        let channel = gateway().channel;
        Self {
            listen: channel.listen,
            protocol: [(channel.tcp, Protocol::Tcp), (channel.udp, Protocol::Udp)]
                .into_iter()
                .filter_map(|(is_on, protocol)| is_on.then_some(protocol))
                .collect(),
            balancers: Vec::new(),
            max_connections: channel.max_connections,
            max_strangers: channel.max_unauthenticated,
            strangers_backlog: Size(channel.unauthenticated_backlog as u64),
            startup_within: DurationValue(channel.startup_within),
            write_within: DurationValue(channel.write_within),
            write_backlog: Size(channel.write_backlog as u64),
            identify_within: DurationValue(channel.identify_within),
            connection_overtake_time: DurationValue(channel.connection_overtake_time),
            verify_msg_id: channel.verify_msg_id,
            udp_backlog: Size(channel.udp_backlog as u64),
            udp_receive_buffer: Size(channel.udp_receive_buffer as u64),
        }
    }
}

impl Default for RawAgents {
    fn default() -> Self {
        let GatewayConfig { manager_version, allow_higher_versions, sessions, pushes, drain, rebalance, .. } =
            gateway();
        Self {
            manager_version: manager_version.to_string(),
            allow_higher_versions,
            seen_interval: DurationValue(sessions.seen_interval),
            disconnection_time: DurationValue(sessions.disconnection_time),
            lost_after: DurationValue(sessions.lost_after),
            disconnection_alert_time: DurationValue(sessions.disconnection_alert_time),
            batch_limit: sessions.batch_limit,
            commit_within: DurationValue(sessions.commit_within),
            pushes_at_once: pushes.at_once,
            pushes_per_second: pushes.per_second,
            push_again_after: DurationValue(pushes.again_after),
            drain_at_once: drain.at_once,
            drain_pause: DurationValue(drain.pause),
            drain_within: DurationValue(drain.within),
            rebalance: rebalance.automatic,
            rebalance_per_second: rebalance.per_second,
            return_after: DurationValue(rebalance.return_after.unwrap_or_default()),
        }
    }
}

impl Default for RawEvents {
    fn default() -> Self {
        let events = gateway().events;
        Self {
            socket: events.socket,
            answers: events.answers,
            active_responses: None,
            engine_socket: None,
            allow_no_receiver: false,
            backlog: Size(events.backlog as u64),
            spool_size: Size(1 << 30),
        }
    }
}

impl Default for RawUpgrades {
    fn default() -> Self {
        let UpgradeConfig { directory, repository, at_once, .. } = gateway().upgrades;
        Self { directory, repository, at_once }
    }
}
