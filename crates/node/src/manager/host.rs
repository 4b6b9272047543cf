//! A node and the manager on its host.

use std::path::{Path, PathBuf, absolute};

use anyhow::bail;
use clap::Args;
use muster_cli::input::UsageError;
use muster_manager::Home;
use muster_manager::setup::{Account, Identity, Permissions, Ports};

use crate::config::Config;

/// Directory of a manager from the packages of Wazuh.
const DEFAULT_HOME: &str = "/var/ossec";

/// Configuration file of a node from the packages.
const DEFAULT_CONFIG: &str = "/etc/muster/muster.toml";

/// Options that name the node and the manager.
#[derive(Debug, Args)]
pub(crate) struct HostArgs {
    /// Directory of the Wazuh manager. Default: manager.home in muster.toml, or /var/ossec.
    #[arg(long, value_name = "DIRECTORY")]
    home: Option<PathBuf>,
    /// Configuration file of the node. It needs at least the sections node, cluster and peers.
    #[arg(long, value_name = "FILE", default_value = DEFAULT_CONFIG)]
    config: PathBuf,
}

impl HostArgs {
    pub(super) fn new(config: &Path, home: &Home) -> Self {
        Self { home: Some(home.path().to_owned()), config: config.to_owned() }
    }

    pub(super) fn config(&self) -> &Path {
        &self.config
    }

    /// Returns the manager without reading the configuration.
    pub(super) fn home_or_default(&self) -> Home {
        Home::new(self.home.clone().unwrap_or_else(|| DEFAULT_HOME.into()))
    }

    /// Returns the manager, and the absolute path of the configuration file. The file may be missing, as after a purge of
    /// the package, unless it is the only option: a mistake in its name must not select the default manager.
    ///
    /// # Errors
    /// As for [`Host::load`].
    pub(super) fn locate(&self) -> anyhow::Result<(Home, PathBuf)> {
        if self.config.exists() || (self.home.is_none() && self.config != Path::new(DEFAULT_CONFIG)) {
            return Host::load(self).map(|host| (host.home, host.path));
        }
        Ok((Home::new(absolute(self.home_or_default().path())?), absolute(&self.config)?))
    }
}

/// The configuration of a node, and its manager.
pub(super) struct Host {
    pub(super) config: Config,
    /// Absolute path of the configuration file.
    pub(super) path: PathBuf,
    pub(super) home: Home,
    /// Whether `muster host join` has given the configuration the shared sections of the cluster.
    pub(super) has_shared_settings: bool,
    /// Whether the setup may leave enrollment open. `muster host` and containers decide that themselves.
    pub(super) keeps_open_enrollment: bool,
}

impl Host {
    /// Returns whether the node will start a new cluster.
    pub(super) fn starts_cluster(&self) -> bool {
        !self.config.cluster.join && !self.config.node.replica_dir().exists()
    }

    /// Reads the configuration.
    ///
    /// # Errors
    /// Fails if it is invalid, or names another manager than the options.
    pub(super) fn load(args: &HostArgs) -> anyhow::Result<Self> {
        let path = absolute(&args.config)?;
        let config = Config::load(&path).map_err(|error| UsageError(error.to_string()))?;
        let named = args.home.as_deref().map(absolute).transpose()?;
        let is_same = |one: &Path, other: &Path| one == other || one.canonicalize().ok() == other.canonicalize().ok();
        let home = match (&config.manager, named) {
            (Some(home), Some(named)) if !is_same(home.path(), &named) => {
                let (home, named) = (home.path().display(), named.display());
                bail!(UsageError(format!("--home is {named}, but manager.home is {home}; remove one of them")))
            }
            (Some(home), _) => home.clone(),
            (None, named) => Home::new(named.map_or(DEFAULT_HOME.into(), |path| path.components().collect())),
        };
        Ok(Self { config, path, home, has_shared_settings: false, keeps_open_enrollment: false })
    }

    /// Returns the names that the manager needs.
    pub(super) fn identity(&self) -> Identity<'_> {
        identity(&self.config)
    }

    /// Returns the ports of the node.
    pub(super) fn ports(&self) -> Ports {
        ports(&self.config)
    }

    /// Returns the access that the node needs as this user.
    pub(super) fn permissions(&self, account: Account) -> Permissions {
        Permissions::new(account, &self.home, &self.path, self.files(), &self.config.node.data_dir)
    }

    /// Returns the files that the configuration names.
    pub(super) fn files(&self) -> Vec<PathBuf> {
        let authority_key = self.config.peers.ca_key.iter().cloned().collect();
        [self.config.certificate_files(), self.config.private_files(), authority_key].concat()
    }
}

pub(super) fn identity(config: &Config) -> Identity<'_> {
    Identity { cluster: &config.cluster.name, node: config.node.name.as_str(), random: rand::random() }
}

pub(super) fn ports(config: &Config) -> Ports {
    let Config { peers, api, enrollment, channel, https_agents, .. } = config;
    let others = [Some(enrollment.listen), channel.has_tcp().then_some(channel.listen)];
    let tcp = api.listen.iter().copied().chain(others.into_iter().flatten()).chain(https_agents.listen);
    Ports::new(peers.listen.port(), tcp.map(|one| one.port()), channel.has_udp().then_some(channel.listen.port()))
}
