//! Reads and validates the configuration, before the node opens a port or a data file.
//!
//! Each key is declared once, with its default and its rules: see [`section!`]. This module adds the checks that need
//! several keys. `deploy/muster.example.toml` explains the keys to operators.

mod backup;
mod cluster;
pub(crate) mod dev_cluster;
pub(crate) mod enrollment_record;
mod error;
mod events;
pub(crate) mod host_files;
mod https_agents;
mod notify;
mod oidc;
mod proxy;
mod receivers;
mod relations;
#[cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root
pub(crate) mod shared_settings;
mod stream;
#[cfg(test)]
mod tests;
mod tls_files;
mod upstream;
mod urls;
mod without_ipv6;
mod witness;

use std::path::{Path, PathBuf};

use muster_cli::input::{local_path, text_file};
use muster_gateway::packages::UpgradeConfig;
use muster_gateway::v4::{AgentsConfig, ChannelConfig, EnrollmentConfig, FloatingConfig};
use muster_http::ApiSettings;
use muster_manager::Home;
use muster_net::settings::{InvalidSetting, Key, Secret, Setting, Text};
use muster_net::{section, setting};
use muster_raft::Tuning;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};
use tracing_subscriber::filter::Targets;

pub(crate) use backup::BackupConfig;
use backup::BackupSection;
pub(crate) use cluster::NodeConfig;
use cluster::{ClusterConfig, PeersConfig};
pub(crate) use error::ConfigError;
use error::{conflict, missing};
use events::EventsSection;
use https_agents::HttpsAgentsSection;
use notify::NotifySection;
pub(crate) use receivers::{MailSection, WebhookSection};
pub(crate) use stream::{DatagramAddress, StreamTarget};
use stream::{StreamConfig, StreamSection};
pub(crate) use tls_files::TlsFiles;
use upstream::UpstreamSection;
pub(crate) use upstream::{UpstreamPassword, UpstreamSource};

/// A configuration in which everything else has its default.
pub(crate) const MINIMAL: &str = r#"
node = { id = 1, name = "a", address = "a", data_dir = "data" }
cluster = { id = "a", members = [{ id = 1, address = "a:1516" }] }
peers = { ca = "a", certificate = "b", key = "c" }
"#;

section! {
    /// Configuration of one node.
    pub(crate) struct Config {
        node: NodeConfig;
        #[sharing = Initial]
        cluster: ClusterConfig;
        #[sharing = Local]
        peers: PeersConfig;
        raft: Tuning = Tuning::default();
        api: ApiSettings = ApiSettings::default();
        enrollment: EnrollmentConfig = EnrollmentConfig::default();
        channel: ChannelConfig = ChannelConfig::default();
        #[sharing = Local]
        https_agents: HttpsAgentsSection = HttpsAgentsSection::default();
        floating: FloatingConfig = FloatingConfig::default();
        agents: AgentsConfig = AgentsConfig::default();
        /// Wazuh manager on this host. `None`: the node runs without one.
        #[sharing = Local]
        manager: Option<Home> as ManagerSection = None;
        #[sharing = Local]
        events: EventsSection = EventsSection::default();
        stream: StreamConfig as StreamSection = StreamConfig::default();
        /// Scheduled backups. `None`: the node writes none.
        backup: Option<BackupConfig> as BackupSection = None;
        upgrades: UpgradeConfig = UpgradeConfig::default();
        /// Wazuh manager for requests that muster does not support. `None`: the node returns its own values.
        #[sharing = Local]
        upstream: Option<UpstreamSource> as UpstreamSection = None;
        notify: NotifySection = NotifySection::default();
        #[sharing = Local]
        users: UsersConfig = UsersConfig::default();
        #[sharing = Local]
        log: LogConfig = LogConfig::default();
    }
    without keys {
        /// The file with all defaults, before its paths were resolved.
        written: Option<Box<<Config as Setting>::Written>> = None;
        /// Directory in which relative paths start.
        base: PathBuf = PathBuf::new();
        /// Path of the file.
        file: PathBuf = PathBuf::new();
        /// Keys of the listeners that have lost their IPv6 addresses, because the kernel has no IPv6.
        reduced_to_ipv4: Vec<&'static str> = Vec::new();
    }
}

section! {
    /// The section `[manager]`.
    struct ManagerSection {
        home: Option<PathBuf> = None;
    }
}

setting!(from ManagerSection => Option<Home>);

impl ManagerSection {
    fn convert(self) -> Result<Option<Home>, InvalidSetting> {
        Ok(self.home.map(Home::new))
    }
}

section! {
    /// The section `[users]`: passwords of the first users. The node generates missing ones.
    pub(crate) struct UsersConfig {
        #[key = "wazuh_password"]
        wazuh: Option<Secret> = None;
        #[key = "wazuh_wui_password"]
        wazuh_wui: Option<Secret> = None;
    }
}

section! {
    /// The section `[log]`.
    pub(crate) struct LogConfig {
        format: LogFormat = LogFormat::Text;
        /// Levels for each crate.
        filter: String = "info,openraft=error".to_owned() => <Targets as Setting<Text>>::read;
    }
}

impl LogConfig {
    /// Returns the level of each module.
    pub(crate) fn targets(&self) -> Targets {
        self.filter.parse().expect("the rule of the key has parsed it")
    }
}

/// Format of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// Text for people.
    Text,
    /// One JSON object per line.
    Json,
}

setting!(plain LogFormat);

impl Config {
    /// Reads and checks a configuration file.
    ///
    /// # Errors
    /// Returns the first error, with its line or key.
    pub(crate) fn load(path: &Path) -> Result<Self, ConfigError> {
        let text = text_file::read(path).map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
        let mut config = Self::parse(&text, path)?;
        if without_ipv6::applies() {
            config.reduced_to_ipv4 = without_ipv6::adapt(&mut config);
        }
        Ok(config)
    }

    /// Checks the text of a configuration file. Relative paths start in the directory of `path`.
    ///
    /// # Errors
    /// Returns the first error, with its line or key.
    pub(crate) fn parse(text: &str, path: &Path) -> Result<Self, ConfigError> {
        Self::parse_as_written(text, path).or_else(|mut error| {
            // The error reaches the journal and `muster debug`.
            if let ConfigError::Syntax { message, .. } | ConfigError::Value(InvalidSetting(message)) = &mut error {
                urls::hide_in_message(message, text);
            }
            let shortened = relations::with_short_leader_lease(text);
            shortened.and_then(|text| Self::parse_as_written(&text, path).ok()).ok_or(error)
        })
    }

    fn parse_as_written(text: &str, path: &Path) -> Result<Self, ConfigError> {
        let written: <Self as Setting>::Written = toml::from_str(text).map_err(|error| ConfigError::Syntax {
            path: path.to_owned(),
            line: line_of(text, error.span().map_or(0, |span| span.start)),
            message: without_value(error.message()).replace('\n', ", "),
        })?;
        let base = path.parent().unwrap_or(Path::new(""));
        let resolve =
            |path: &Path| local_path::expand(path).map(|path| base.join(path)).map_err(|rule| rule.to_string());
        let mut config = <Self as Setting>::read(&written, &Key { name: String::new(), resolve: &resolve })?;
        (config.written, config.base, config.file) = (Some(Box::new(written)), base.to_owned(), path.to_owned());
        config.check()?;
        Ok(config)
    }

    /// Checks what involves several keys, and fills in the defaults that depend on other keys.
    fn check(&mut self) -> Result<(), InvalidSetting> {
        witness::check(self)?;
        relations::check(self)?;
        self.cluster.check(&self.node)?;
        let has_credentials = self.has_enrollment_credentials();
        let Self { api, enrollment, .. } = self;
        TlsFiles::check("api", &api.certificate, &api.key)?;
        api.oidc.iter_mut().try_for_each(oidc::check)?;
        TlsFiles::check("enrollment", &enrollment.certificate, &enrollment.key)?;
        if enrollment.password.is_some() && enrollment.password_file.is_some() {
            return Err(conflict("enrollment.password_file", "enrollment.password"));
        }
        if enrollment.verify_host && enrollment.agent_ca.is_none() {
            return Err(missing("enrollment.ssl_agent_ca", "enrollment.ssl_verify_host"));
        }
        enrollment.uses_cluster_password = !has_credentials && !enrollment.allow_no_password;
        self.place_backups();
        self.floating.check()?;
        self.https_agents.check(&self.peers)?;
        self.events.check(self.manager.as_ref())?;
        self.notify.check(self.raft.disk_reserve_bytes, self.agents.seen_interval)
    }

    /// Returns the hosts for a node's certificate: its own, if given, and the floating addresses.
    pub(crate) fn certified_hosts(&self, own: Option<&str>) -> Vec<String> {
        own.map(str::to_owned).into_iter().chain(self.floating.addresses.iter().map(ToString::to_string)).collect()
    }

    /// Returns the certificate of the HTTP API. `None`: the node creates one.
    pub(crate) fn api_tls(&self) -> Option<TlsFiles> {
        TlsFiles::of(&self.api.certificate, &self.api.key)
    }

    /// Returns whether the configuration itself requires a password or a certificate from new agents.
    pub(crate) fn has_enrollment_credentials(&self) -> bool {
        let enrollment = &self.enrollment;
        enrollment.password.is_some() || enrollment.password_file.is_some() || enrollment.agent_ca.is_some()
    }

    /// Returns the certificate of the enrollment server. `None`: the node creates one.
    pub(crate) fn enrollment_tls(&self) -> Option<TlsFiles> {
        TlsFiles::of(&self.enrollment.certificate, &self.enrollment.key)
    }

    /// Returns whether the node forwards the events of Wazuh 5.x agents.
    pub(crate) fn has_engine(&self) -> bool {
        self.https_agents.listen.is_some() && self.events.engine_socket.is_some()
    }

    /// Returns whether the node has no receiver for the events of 4.x agents, although it is meant to have one.
    pub(crate) fn lacks_event_receiver(&self) -> bool {
        self.expects_manager() && self.events.socket.is_none()
    }

    /// Returns whether the node is meant to forward events. It then keeps them, even if it has no receiver yet.
    pub(crate) fn expects_manager(&self) -> bool {
        !(self.node.witness || self.events.allow_no_receiver || self.is_in_dev_cluster())
    }

    /// Returns the named files that contain a private key or a password, except `peers.ca_key`, which may be absent.
    pub(crate) fn private_files(&self) -> Vec<PathBuf> {
        let Self { peers, api, enrollment, https_agents, notify, .. } = self;
        let mut files = vec![&api.key, &enrollment.key, &enrollment.password_file, &https_agents.key];
        files.extend(api.oidc.iter().flat_map(|oidc| [&oidc.client_secret_file, &oidc.proxy_password_file]));
        files.extend(
            notify.webhooks.iter().flat_map(|hook| [&hook.url_file, &hook.secret_file, &hook.proxy_password_file]),
        );
        files.extend(notify.mail.iter().map(|mail| &mail.password_file));
        let stream = self.stream.tls.iter().flat_map(|tls| &tls.certificate).map(|files| &files.key);
        let upstream = self.upstream.as_ref().and_then(UpstreamSource::password_file);
        [&peers.key].into_iter().chain(files.into_iter().flatten()).chain(stream).chain(upstream).cloned().collect()
    }

    /// Returns the named files that contain certificates.
    pub(crate) fn certificate_files(&self) -> Vec<PathBuf> {
        let Self { peers, api, enrollment, https_agents: https, notify, .. } = self;
        let mut optional =
            vec![&api.certificate, &enrollment.certificate, &enrollment.agent_ca, &https.certificate, &https.ca];
        optional.extend(api.oidc.iter().map(|oidc| &oidc.ca_file));
        optional.extend(notify.webhooks.iter().map(|hook| &hook.ca).chain(notify.mail.iter().map(|mail| &mail.ca)));
        let mut files = vec![&peers.certificate, &peers.ca];
        files.extend(self.upstream.iter().map(|upstream| &upstream.ca));
        if let Some(tls) = &self.stream.tls {
            files.push(&tls.ca);
            files.extend(tls.certificate.iter().map(|files| &files.certificate));
        }
        files.into_iter().chain(optional.into_iter().flatten()).cloned().collect()
    }

    /// Returns the configuration as TOML, with all defaults and without secrets.
    pub(crate) fn effective(&self) -> String {
        toml::to_string(self.written.as_ref().expect("`parse` has stored it"))
            .expect("the configuration came from TOML")
    }

    /// Returns the [effective](Self::effective) configuration for other people. Its URLs have no part that can hold a
    /// credential.
    pub(crate) fn redacted(&self) -> String {
        let mut table: Table = self.effective().parse().expect("the text is TOML");
        urls::hide_in_table(&mut table);
        table.to_string()
    }

    /// Returns the keys whose values are not the defaults, without secrets.
    pub(crate) fn changed_keys(&self) -> Table {
        let defaults = Self::parse(MINIMAL, Path::new("muster.toml")).expect("the configuration is valid");
        let [own, defaults] = [self, &defaults].map(|config| config.effective().parse().expect("the text is TOML"));
        difference(own, &defaults)
    }
}

/// Returns the values that differ from their defaults.
fn difference(own: Table, defaults: &Table) -> Table {
    let changed = own.into_iter().filter_map(|(key, value)| match (value, defaults.get(&key)) {
        (value, Some(default)) if value == *default => None,
        (Value::Table(table), Some(Value::Table(defaults))) => Some((key, Value::Table(difference(table, defaults)))),
        (value, _) => Some((key, value)),
    });
    changed.collect()
}

/// Removes the value from a message about a wrong type. It may be a password or a key, and the message reaches the log.
fn without_value(message: &str) -> String {
    let parts = message.strip_prefix("invalid type: ").and_then(|rest| rest.rsplit_once(", expected "));
    let Some((found, expected)) = parts else { return message.to_owned() };
    let kind = found.split(['"', '`']).next().unwrap_or_default().trim_end();
    format!("invalid type: {kind}, expected {expected}")
}

fn line_of(text: &str, position: usize) -> usize {
    text.as_bytes().iter().take(position).filter(|byte| **byte == b'\n').count() + 1
}
