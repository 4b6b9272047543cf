//! Assembles the configuration of both gateways, from the file and from the parts that run already.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use muster_gateway::events::EventsConfig;
use muster_gateway::v4::{EnrollmentConfig, Gateway, GatewayConfig};
use muster_gateway::v5::{EngineConfig, EnrollmentRules, HttpsGateway, HttpsGatewayConfig, ManagerConfig};
use muster_manager::Home;
use muster_raft::Replica;
use muster_spool::DiskConfig;
use muster_wazuh::v5::EnrollmentKey;
use prometheus_client::registry::Registry;

use super::certificates::Ports;
use super::kept_socket::KeptSocket;
use super::manager::ManagerHost;
use super::open_file_limit::PortLimits;
use crate::config::Config;
use crate::failure::Failure;

/// Returns the configuration for 4.x agents. `enrollment` has the password, which can come from a file.
pub(super) fn v4_config(
    config: &Config,
    enrollment: &EnrollmentConfig,
    tls: &Ports,
    host: &ManagerHost,
    kept_socket: Arc<KeptSocket>,
) -> GatewayConfig {
    let (limits, mut enrollment, mut channel) = (PortLimits::of(config), enrollment.clone(), config.channel.clone());
    enrollment.max_in_flight = limits.enrollment;
    channel.max_connections = limits.channel;
    channel.max_unauthenticated = limits.strangers;
    GatewayConfig {
        node_name: config.node.name.clone(),
        host_name: host_name().unwrap_or_else(|| config.node.name.to_string()),
        is_witness: config.node.witness,
        enrollment,
        channel,
        agents: config.agents,
        floating: config.floating.clone(),
        uncertified_addresses: tls.uncertified_addresses.clone(),
        events: EventsConfig {
            socket: config.events.socket.clone(),
            expects_socket: config.expects_manager(),
            answers: config.events.answers.clone(),
            manager_sockets: config.manager.as_ref().map(Home::alerts_dir),
            alert_logs: config.manager.as_ref().map(Home::alert_logs),
            observer: host.observer(),
            backlog: config.events.backlog,
            spool: spool(config, "analysis"),
        },
        upgrades: config.upgrades.clone(),
        upgrade_authority: tls.upgrade_authority.clone(),
        socket_store: Some(kept_socket),
        state_dir: Some(config.node.data_dir.clone()),
        uncommitted: host.uncommitted.clone(),
    }
}

/// Opens the port for Wazuh 5.x agents, if the node has one. They share the packages, the analysis daemon, and the rules
/// and limits of enrollment with 4.x agents.
///
/// # Errors
/// Fails if the port is in use.
pub(super) fn start_v5(
    config: &Config,
    enrollment: &EnrollmentConfig,
    tls: &Ports,
    v4: &Gateway,
    replica: &Replica,
    registry: &mut Registry,
) -> Result<Option<HttpsGateway>, Failure> {
    let (https, events) = (config.https_agents.clone(), &config.events);
    let Some((listen, listener)) = https.listen.zip(tls.listener.clone()) else { return Ok(None) };
    let tasks = config.node.data_dir.join("spool/tasks");
    let config = HttpsGatewayConfig {
        balancers: https.balancers,
        prefix: https.prefix,
        max_connections: PortLimits::of(config).https,
        enrollment: EnrollmentRules {
            password: enrollment.password.as_ref().map(|password| EnrollmentKey::of_password(password.reveal())),
            uses_cluster_password: enrollment.uses_cluster_password,
            verifier: tls.agent_verifier.clone(),
            verify_host: enrollment.verify_host,
            limits: v4.enrollment_limits(),
            use_source_ip: enrollment.use_source_ip,
            force: enrollment.force.clone(),
            reenroll_with_key: enrollment.reenroll_with_key,
        },
        max_downloads: config.upgrades.at_once,
        engine: EngineConfig {
            socket: events.engine_socket.clone(),
            backlog: events.backlog,
            spool: spool(config, "engine"),
        },
        cluster_name: config.cluster.name.clone(),
        manager: https.manager_sockets.map(|sockets| ManagerConfig::new(sockets, tasks)),
        ..HttpsGatewayConfig::new(listen)
    };
    Ok(Some(HttpsGateway::start(config, replica.clone(), registry, listener, v4.packages(), v4.event_forwarder())?))
}

/// Returns the files for the events that wait for one receiver. `None`: the spool is off.
pub(crate) fn spool(config: &Config, receiver: &str) -> Option<DiskConfig> {
    let (data_dir, alerts) = (&config.node.data_dir, config.manager.as_ref().map(Home::alert_logs));
    let directory = data_dir.join("spool").join(receiver);
    let size = config.events.spool_size.or_else(|| default_spool_size(data_dir, &alerts?));
    (size != Some(0)).then_some(DiskConfig { directory, size, disk_reserve: config.raft.disk_reserve_bytes })
}

/// Returns no limit if the alerts are known to be on another disk. Otherwise it returns `None`, and the spool leaves half
/// of the free space for the alerts of its events.
fn default_spool_size(data_dir: &Path, alerts: &Path) -> Option<u64> {
    let identify = |path: &Path| Some((path.metadata().ok()?.dev(), rustix::fs::statvfs(path).ok()?.f_blocks));
    let (own, other) = (identify(data_dir)?, identify(alerts)?);
    // The subvolumes of one Btrfs file system have different device numbers, but the same size.
    (own.0 != other.0 && own.1 != other.1).then_some(u64::MAX)
}

/// Returns the host name of this machine.
fn host_name() -> Option<String> {
    rustix::system::uname().nodename().to_str().ok().filter(|name| !name.is_empty()).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spool_has_no_fixed_size_by_default() {
        let example = include_str!("../../../../deploy/muster.example.toml");
        let config = Config::parse(example, Path::new("/etc/muster/muster.toml")).unwrap();
        assert_eq!(spool(&config, "events").map(|disk| disk.size), Some(None));
    }

    #[test]
    fn spool_has_no_limit_if_alerts_are_on_another_disk() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path();
        assert_eq!(default_spool_size(data, Path::new("/proc")), Some(u64::MAX));
        assert_eq!(default_spool_size(data, data), None);
        assert_eq!(default_spool_size(data, &data.join("missing")), None);
    }
}
