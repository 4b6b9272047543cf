//! Validates the configuration file and converts it to [`Config`]. It opens no files and resolves no host names.

mod backup;
mod https_agents;
mod notify;
mod oidc;
mod proxy;
mod stream;
mod upstream;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use muster_cli::input::local_path;
use muster_control::{Force, NodeId, NodeName};
use muster_gateway::events::EventsConfig;
use muster_gateway::packages::UpgradeConfig;
use muster_gateway::v4::{
    ChannelConfig, DrainConfig, EnrollmentConfig, GatewayConfig, PushConfig, RebalanceConfig, SessionConfig,
};
use muster_http::{ApiConfig, ManagerSettings, ProcessLog};
use muster_manager::Home;
use muster_net::host::{host, host_and_port};
use muster_net::{Balancer, Reloadable};
use muster_problems::Limits;
use muster_raft::{MemberConfig, Tuning};
use muster_spool::DiskConfig;
use muster_wazuh::v4::enrollment::Password;
use tokio_util::sync::CancellationToken;

use super::error::ConfigError;
use super::log_targets::with_present_paths;
use super::raw::{Protocol, RawCluster, RawConfig, RawEnrollment, RawEvents, RawMember};
use super::relations;
use super::unit::{DurationValue, Size};
use super::{Config, EnrollmentFiles, LogConfig, NodeConfig, PeersConfig, TlsFiles, UsersConfig};

impl RawConfig {
    /// Checks every value and the relations between values. Relative paths start in `base`.
    ///
    /// # Errors
    /// Returns the first error.
    pub(crate) fn validate(self, base: &Path) -> Result<Config, ConfigError> {
        relations::check(&self)?;
        let name: NodeName = parse("node.name", &self.node.name)?;
        let node_id = NodeId::new(self.node.id);
        let members = members(&self.cluster, node_id)?;
        if !self.node.voter && !self.cluster.join && members.len() == 1 {
            return Err(value("node.voter", "false", "the only one of cluster.members must be a voter"));
        }
        let path = |key, path: &Path| resolve(key, path, base);
        let manager = resolve_option("manager.home", &self.manager.home, base)?.map(Home::new);
        let active_responses = active_responses(&self.events, manager.as_ref());
        let notify = notify::source(&self.notify, self.raft.disk_reserve, self.agents.seen_interval, base)?;
        Ok(Config {
            node: NodeConfig {
                id: node_id,
                name: name.clone(),
                address: host(&self.node.address)
                    .map_err(|rule| value("node.address", format!("{:?}", self.node.address), rule.to_string()))?,
                data_dir: path("node.data_dir", &self.node.data_dir)?,
                session_lease: positive("node.session_lease", self.node.session_lease.0)?,
                stop_within: positive("node.stop_within", self.node.stop_within.0)?,
                active_responses: resolve_option("events.active_responses", &active_responses, base)?,
                may_drop_events: self.events.allow_no_receiver,
            },
            cluster_id: parse("cluster.id", &self.cluster.id)?,
            peers: PeersConfig {
                listen: self.peers.listen,
                members,
                joins: self.cluster.join,
                may_vote: self.node.voter,
                ca: path("peers.ca", &self.peers.ca)?,
                tls: TlsFiles {
                    certificate: path("peers.certificate", &self.peers.certificate)?,
                    key: path("peers.key", &self.peers.key)?,
                },
                tuning: tuning(&self)?,
            },
            api: api(&self, name.clone(), notify.limits.clone())?,
            api_tls: tls("api.certificate", "api.key", &self.api.certificate, &self.api.key, base)?,
            oidc: self.api.oidc.as_ref().map(|raw| oidc::source(raw, base)).transpose()?,
            gateway: gateway(&self, name, manager.as_ref(), base)?,
            manager,
            enrollment: enrollment_files(&self.enrollment, base)?,
            https_agents: https_agents::config(&self, base)?,
            stream: stream::config(&self.stream, base)?,
            backup: backup::config(&self.backup, base)?,
            upstream: upstream::source(&self.upstream, base)?,
            notify,
            users: UsersConfig {
                wazuh: self.users.wazuh_password.clone(),
                wazuh_wui: self.users.wazuh_wui_password.clone(),
            },
            log: LogConfig {
                format: self.log.format,
                filter: with_present_paths(parse("log.filter", &self.log.filter)?),
            },
            effective: self,
        })
    }
}

fn members(cluster: &RawCluster, this: NodeId) -> Result<Vec<MemberConfig>, ConfigError> {
    let key = "cluster.members";
    let mut ids = BTreeSet::new();
    let mut addresses = BTreeSet::new();
    for member in &cluster.members {
        if member.id == 0 || !ids.insert(member.id) {
            return Err(value(key, format!("id {}", member.id), "ids must be unique and at least 1"));
        }
        host_and_port(&member.address).map_err(|rule| value(key, &member.address, rule.to_string()))?;
        if !addresses.insert(&member.address) {
            return Err(value(key, &member.address, "addresses must be unique"));
        }
    }
    if cluster.join {
        if ids.iter().all(|id| *id == this.get()) {
            return Err(value(key, "no other node", "a node that joins needs the address of at least one other node"));
        }
    } else if !ids.contains(&this.get()) {
        return Err(ConfigError::Relation {
            left: "node.id",
            left_value: this.to_string(),
            relation: "one of the ids in",
            right: key,
            right_value: format!("{:?}", ids.iter().collect::<Vec<_>>()),
            why: "a node must be a member of its cluster",
        });
    }
    let config = |member: &RawMember| MemberConfig { node_id: NodeId::new(member.id), address: member.address.clone() };
    Ok(cluster.members.iter().map(config).collect())
}

fn tuning(raw: &RawConfig) -> Result<Tuning, ConfigError> {
    let raft = &raw.raft;
    Ok(Tuning {
        heartbeat: positive("raft.heartbeat", raft.heartbeat.0)?,
        election_min: raft.election_min.0,
        election_max: raft.election_max.0,
        propose_deadline: raft.propose_deadline.0,
        read_deadline: raft.read_deadline.0,
        proposals_in_flight: at_least("raft.proposals_in_flight", raft.proposals_in_flight, 1)?,
        change_bytes: change_size(raft.change_size)?,
        snapshot_bytes: bytes("raft.snapshot_size", raft.snapshot_size.0, 64 << 10)? as u64,
        logs_to_keep: raft.logs_to_keep,
        disk_reserve_bytes: raft.disk_reserve.0,
        tail_cache_bytes: bytes("raft.tail_cache", raft.tail_cache.0, 1 << 20)?,
        notice_backlog: at_least("raft.notice_backlog", raft.notice_backlog, 16)?,
        watch_backlog: at_least("raft.watch_backlog", raft.watch_backlog, 16)?,
    })
}

/// Checks the size of a change. The upper limit is the largest message between nodes.
fn change_size(size: Size) -> Result<usize, ConfigError> {
    let most = Size(32 << 20);
    if size > most {
        return Err(value("raft.change_size", size, format!("at most {most}")));
    }
    bytes("raft.change_size", size.0, 64 << 10)
}

fn api(raw: &RawConfig, node_name: NodeName, problem_limits: Limits) -> Result<ApiConfig, ConfigError> {
    let api = &raw.api;
    if api.listen.is_empty() {
        return Err(value("api.listen", "[]", "expected at least one address"));
    }
    if raw.cluster.name.is_empty() {
        return Err(value("cluster.name", "\"\"", "must not be empty"));
    }
    if api.token_lifetime.0.subsec_nanos() != 0 {
        return Err(value(
            "api.token_lifetime",
            api.token_lifetime,
            "expected whole seconds, because tokens have no fractions of a second",
        ));
    }
    Ok(ApiConfig {
        listen: api.listen.clone(),
        node_name,
        cluster_name: raw.cluster.name.clone(),
        manager_version: parse("agents.manager_version", &raw.agents.manager_version)?,
        request_timeout: api.request_timeout.0,
        max_body_bytes: bytes("api.max_body", api.max_body.0, 0)?,
        requests_per_minute: api.requests_per_minute,
        failed_logins: api.failed_logins,
        failed_logins_per_address: api.failed_logins_per_address,
        login_block: api.login_block.0,
        token_lifetime: positive("api.token_lifetime", api.token_lifetime.0)?,
        logins_at_once: at_least("api.logins_at_once", api.logins_at_once, 1)?,
        send_within: api.send_within.0,
        max_connections: at_least("api.max_connections", api.max_connections, 1)?,
        connections_per_user: at_least("api.connections_per_user", api.connections_per_user, 1)?,
        balancers: balancers("api.balancers", &api.balancers)?,
        problem_limits,
        handshake_timeout: positive("api.handshake_timeout", api.handshake_timeout.0)?,
        header_timeout: positive("api.header_timeout", api.header_timeout.0)?,
        write_timeout: positive("api.write_timeout", api.write_timeout.0)?,
        max_watchers: api.max_watchers,
        console_nodes: api
            .console_nodes
            .iter()
            .map(|text| parse("api.console_nodes", text))
            .collect::<Result<_, _>>()?,
        oidc: None,                                          // read from files at startup
        upstream: None,                                      // read from files at startup
        manager: ManagerSettings::default(),                 // read from files at startup
        log: ProcessLog::default(),                          // replaced when the log starts
        restart_handler: Arc::new(CancellationToken::new()), // replaced when the node starts
        enrollment_lines: Reloadable::default(),             // read from files at startup
        packages: None,                                      // set when the gateway starts
        scans: None,                                         // set when the API starts
    })
}

fn balancers(key: &'static str, listed: &[String]) -> Result<Vec<Balancer>, ConfigError> {
    listed.iter().map(|text| parse(key, text)).collect()
}

fn gateway(
    raw: &RawConfig,
    node_name: NodeName,
    manager: Option<&Home>,
    base: &Path,
) -> Result<GatewayConfig, ConfigError> {
    let (enrollment, channel, agents) = (&raw.enrollment, &raw.channel, &raw.agents);
    if channel.protocol.is_empty() {
        return Err(value("channel.protocol", "[]", "expected \"tcp\", \"udp\" or both"));
    }
    Ok(GatewayConfig {
        host_name: node_name.to_string(),
        node_name,
        manager_version: parse("agents.manager_version", &agents.manager_version)?,
        allow_higher_versions: agents.allow_higher_versions,
        enrollment: EnrollmentConfig {
            listen: enrollment.listen,
            balancers: balancers("enrollment.balancers", &enrollment.balancers)?,
            password: password(enrollment)?,
            failed_passwords: enrollment.failed_passwords,
            password_block: positive("enrollment.password_block", enrollment.password_block.0)?,
            enrollments_per_address: enrollment.enrollments_per_address,
            enrollments_window: positive("enrollment.enrollments_window", enrollment.enrollments_window.0)?,
            verify_host: enrollment.ssl_verify_host,
            use_source_ip: enrollment.use_source_ip,
            force: Force {
                enabled: enrollment.force.enabled,
                disconnected_for: enrollment
                    .force
                    .disconnected_time_enabled
                    .then_some(enrollment.force.disconnected_time.0.into()),
                registered_for: enrollment.force.after_registration_time.0.into(),
                key_mismatch: enrollment.force.key_mismatch,
            },
            reenroll_with_key: enrollment.reenroll_with_key,
            max_in_flight: at_least("enrollment.max_in_flight", enrollment.max_in_flight, 1)?,
            max_per_peer: at_least("enrollment.max_per_peer", enrollment.max_per_peer, 1)?,
            request_within: positive("enrollment.request_within", enrollment.request_within.0)?,
            commit_within: positive("enrollment.commit_within", enrollment.commit_within.0)?,
        },
        channel: ChannelConfig {
            listen: channel.listen,
            balancers: balancers("channel.balancers", &channel.balancers)?,
            tcp: channel.protocol.contains(&Protocol::Tcp),
            udp: channel.protocol.contains(&Protocol::Udp),
            max_connections: at_least("channel.max_connections", channel.max_connections, 1)?,
            max_unauthenticated: at_least("channel.max_strangers", channel.max_strangers, 1)?,
            unauthenticated_backlog: bytes("channel.strangers_backlog", channel.strangers_backlog.0, 64 << 10)?,
            startup_within: positive("channel.startup_within", channel.startup_within.0)?,
            write_within: positive("channel.write_within", channel.write_within.0)?,
            write_backlog: bytes("channel.write_backlog", channel.write_backlog.0, 4 << 10)?,
            identify_within: positive("channel.identify_within", channel.identify_within.0)?,
            connection_overtake_time: overtake_time(channel.connection_overtake_time)?,
            verify_msg_id: channel.verify_msg_id,
            udp_backlog: bytes("channel.udp_backlog", channel.udp_backlog.0, 64 << 10)?,
            udp_receive_buffer: bytes("channel.udp_receive_buffer", channel.udp_receive_buffer.0, 64 << 10)?,
        },
        sessions: SessionConfig {
            seen_interval: positive("agents.seen_interval", agents.seen_interval.0)?,
            disconnection_time: agents.disconnection_time.0,
            lost_after: agents.lost_after.0,
            disconnection_alert_time: agents.disconnection_alert_time.0,
            batch_limit: at_least("agents.batch_limit", agents.batch_limit, 1)?,
            commit_within: positive("agents.commit_within", agents.commit_within.0)?,
        },
        pushes: PushConfig {
            at_once: agents.pushes_at_once,
            per_second: at_least("agents.pushes_per_second", agents.pushes_per_second, 1)?,
            again_after: positive("agents.push_again_after", agents.push_again_after.0)?,
            ..PushConfig::default()
        },
        drain: DrainConfig {
            at_once: at_least("agents.drain_at_once", agents.drain_at_once, 1)?,
            pause: agents.drain_pause.0,
            within: positive("agents.drain_within", agents.drain_within.0)?,
        },
        rebalance: RebalanceConfig {
            automatic: agents.rebalance,
            return_after: Some(agents.return_after.0).filter(|delay| !delay.is_zero()),
            per_second: match agents.rebalance_per_second {
                0 => return Err(value("agents.rebalance_per_second", 0, "at least 1")),
                number => number,
            },
        },
        events: EventsConfig {
            socket: resolve_option("events.socket", &raw.events.socket, base)?.or(manager.map(Home::events_socket)),
            answers: answers(&raw.events, base)?,
            manager_sockets: manager.map(Home::alerts_dir),
            observer: None, // the router, which needs the replica
            backlog: bytes("events.backlog", raw.events.backlog.0, 64 << 10)?,
            spool: spool(raw, "analysis", base)?,
        },
        upgrades: UpgradeConfig {
            directory: resolve_option("upgrades.directory", &raw.upgrades.directory, base)?,
            repository: repository(raw.upgrades.repository.as_deref())?,
            at_once: at_least("upgrades.at_once", raw.upgrades.at_once, 1)?,
            authority: Reloadable::default(), // from the files of `https_agents`, which are read at the start
        },
        socket_store: None, // it belongs to the process
    })
}

/// Returns the files for the events that wait for one receiver. `None`: the spool is off.
fn spool(raw: &RawConfig, receiver: &str, base: &Path) -> Result<Option<DiskConfig>, ConfigError> {
    let directory = resolve("node.data_dir", &raw.node.data_dir, base)?.join("spool").join(receiver);
    match raw.events.spool_size.0 {
        0 => Ok(None),
        size if size >= 1 << 20 => Ok(Some(DiskConfig { directory, size, disk_reserve: raw.raft.disk_reserve.0 })),
        size => Err(value("events.spool_size", Size(size), "at least 1MiB, or \"0B\" to turn the spool off")),
    }
}

/// Returns the `ar.conf` of the manager on this host. Default: that of `manager.home`, or of the manager to which the
/// socket for replies belongs.
fn active_responses(events: &RawEvents, manager: Option<&Home>) -> Option<PathBuf> {
    let of_manager = || {
        let manager = events.answers.as_ref()?.to_str()?.strip_suffix("queue/alerts/ar")?;
        Some(Path::new(manager).join("etc/shared/ar.conf"))
    };
    events.active_responses.clone().or(manager.map(Home::ar_conf)).or_else(of_manager)
}

/// Checks that the two sockets have different paths.
fn answers(events: &RawEvents, base: &Path) -> Result<Option<PathBuf>, ConfigError> {
    match &events.answers {
        Some(answers) if events.socket.as_ref() == Some(answers) => {
            Err(value("events.answers", answers.display(), "must differ from events.socket"))
        }
        answers => resolve_option("events.answers", answers, base),
    }
}

/// Checks the URL of the package repository. It must not contain a password, because logs and API responses contain the
/// URL.
fn repository(url: Option<&str>) -> Result<Option<String>, ConfigError> {
    let host = |url: &str| url.split('/').nth(2).map(str::to_owned).unwrap_or_default();
    match url {
        Some(url) if host(url).contains('@') => {
            Err(value("upgrades.repository", "a URL with a user", "expected a URL without user and password"))
        }
        Some(url) if !["http://", "https://"].iter().any(|scheme| url.starts_with(scheme)) => {
            Err(value("upgrades.repository", format!("{url:?}"), "expected a URL that begins with https:// or http://"))
        }
        url => Ok(url.map(str::to_owned)),
    }
}

/// Returns the password from the configuration itself.
fn password(enrollment: &RawEnrollment) -> Result<Option<Password>, ConfigError> {
    let Some(secret) = &enrollment.password else { return Ok(None) };
    if enrollment.password_file.is_some() {
        return Err(value(
            "enrollment.password_file",
            "a file",
            "cannot be combined with enrollment.password, remove one of them",
        ));
    }
    let password = secret.reveal().parse().ok().filter(|_| !secret.reveal().contains('\r'));
    let rule = "expected one line of at least 3 characters; remove the key to use no password";
    password.map(Some).ok_or_else(|| value("enrollment.password", "[secret]", rule))
}

fn enrollment_files(enrollment: &RawEnrollment, base: &Path) -> Result<EnrollmentFiles, ConfigError> {
    let RawEnrollment { certificate, key, ssl_agent_ca, password_file, .. } = enrollment;
    if enrollment.ssl_verify_host && ssl_agent_ca.is_none() {
        return Err(value("enrollment.ssl_agent_ca", "missing", "required with enrollment.ssl_verify_host"));
    }
    Ok(EnrollmentFiles {
        tls: tls("enrollment.certificate", "enrollment.key", certificate, key, base)?,
        agent_ca: resolve_option("enrollment.ssl_agent_ca", ssl_agent_ca, base)?,
        password: resolve_option("enrollment.password_file", password_file, base)?,
    })
}

/// Checks the overtake time. The upper limit is one hour, as in Wazuh.
fn overtake_time(duration: DurationValue) -> Result<Duration, ConfigError> {
    let most = DurationValue(Duration::from_secs(3600));
    if duration > most {
        return Err(value(
            "channel.connection_overtake_time",
            duration,
            format!("expected at most {most}, or \"0s\" for no time limit"),
        ));
    }
    Ok(duration.0)
}

fn tls(
    certificate_key: &'static str,
    key_key: &'static str,
    certificate: &Option<PathBuf>,
    key: &Option<PathBuf>,
    base: &Path,
) -> Result<Option<TlsFiles>, ConfigError> {
    match (certificate, key) {
        (Some(certificate), Some(key)) => Ok(Some(TlsFiles {
            certificate: resolve(certificate_key, certificate, base)?,
            key: resolve(key_key, key, base)?,
        })),
        (None, None) => Ok(None),
        (Some(_), None) => Err(value(key_key, "missing", format!("required with {certificate_key}"))),
        (None, Some(_)) => Err(value(certificate_key, "missing", format!("required with {key_key}"))),
    }
}

/// Returns the absolute path for a path in the configuration. Relative paths start in `base`.
fn resolve(key: &'static str, path: &Path, base: &Path) -> Result<PathBuf, ConfigError> {
    local_path::expand(path)
        .map(|path| base.join(path))
        .map_err(|rule| value(key, format!("{path:?}"), rule.to_string()))
}

fn resolve_option(key: &'static str, path: &Option<PathBuf>, base: &Path) -> Result<Option<PathBuf>, ConfigError> {
    path.as_ref().map(|path| resolve(key, path, base)).transpose()
}

fn parse<T: FromStr<Err: Display>>(key: &'static str, text: &str) -> Result<T, ConfigError> {
    text.parse().map_err(|rule: T::Err| value(key, format!("{text:?}"), rule.to_string()))
}

fn positive(key: &'static str, duration: Duration) -> Result<Duration, ConfigError> {
    if duration.is_zero() { Err(value(key, "0", "must be greater than 0")) } else { Ok(duration) }
}

fn at_least(key: &'static str, number: usize, least: usize) -> Result<usize, ConfigError> {
    if number < least { Err(value(key, number, format!("at least {least}"))) } else { Ok(number) }
}

fn bytes(key: &'static str, number: u64, least: u64) -> Result<usize, ConfigError> {
    match usize::try_from(number) {
        Ok(fits) if number >= least => Ok(fits),
        Ok(_) => Err(value(key, Size(number), format!("at least {}", Size(least)))),
        Err(_) => Err(value(key, Size(number), "too large for the address space of this machine")),
    }
}

fn value(key: &'static str, value: impl Display, rule: impl Into<String>) -> ConfigError {
    ConfigError::Value { key, value: value.to_string(), rule: rule.into() }
}
