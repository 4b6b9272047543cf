//! A Compose project as its service `admin` sees it: the folder with secrets and backups, and the volumes of the nodes.
//!
//! The service runs as root. The folder belongs to the operator, and each node gets a copy of its own secrets in a volume. So
//! the user of the nodes needs no access to the originals.

#[cfg(test)]
mod tests;

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Parser;
use muster_cli::private_files::create_dir;
use muster_manager::Home;
use muster_manager::setup::Account;
use muster_net::host::{certificate_host, host};

use super::compose_settings::{ENROLLMENT_PASSWORD, Settings};
use super::file_tree::{copy, entries, give, give_alone, give_one_level, is_owned_by, remove, walk, write};
use super::secrets::{Secrets, Wishes, host_name};
use crate::certs::with_port;
use crate::restore::{newest_backup, set_aside};

/// How the operator calls the commands.
pub(super) const ADMIN: &str = "docker compose run --rm admin";

const BACKUPS: &str = "backups";

/// File in a data directory that was emptied on purpose.
const EMPTIED: &str = "emptied";

/// File in a data directory with the id of the node that the data belongs to.
const NODE_ID: &str = "node-id";

/// Options of the commands for Compose projects. The Compose files set their variables.
#[derive(Debug, Parser)]
pub(crate) struct Project {
    /// Directory with the secrets and backups.
    #[arg(long, value_name = "DIRECTORY", default_value = "/state")]
    pub(super) state: PathBuf,
    /// Names and addresses at which agents and clients reach this machine, comma separated. New agents use the first one.
    #[arg(long, env = "MUSTER_HOSTS", default_value = "", hide_default_value = true)]
    hosts: String,
    /// First digits of the published ports, instead of 55 and 1.
    #[arg(long, env = "MUSTER_PORT_PREFIX", default_value = "", hide = true)]
    port_prefix: String,
    /// Services of the nodes, in their order.
    #[arg(long, env = "MUSTER_SERVICES", default_value = "node-1,node-2,node-3", value_delimiter = ',', hide = true)]
    pub(super) services: Vec<String>,
    /// Addresses of the nodes, if each has its own machine.
    #[arg(long, env = "MUSTER_MACHINES", value_delimiter = ',', value_parser = host, hide = true)]
    machines: Vec<String>,
    /// The only service that runs on this machine.
    #[arg(long, env = "MUSTER_LOCAL_SERVICE", hide = true)]
    local_service: Option<String>,
    /// User and group of the nodes.
    #[arg(long, env = "MUSTER_NODE_USER", default_value = "10001:10001", value_parser = account, hide = true)]
    pub(super) node_user: Account,
    /// Name of the state directory outside the container.
    #[arg(long, env = "MUSTER_STATE_NAME", hide = true)]
    state_name: Option<String>,
    /// Directory with `node-N/data` and optionally `node-N/config`.
    #[arg(long, default_value = "/volumes", hide = true)]
    pub(super) volumes: PathBuf,
    /// Directory of the Compose file.
    #[arg(long, default_value = "/clone", hide = true)]
    clone: PathBuf,
    /// Whether deploy/move-cluster.sh runs the command.
    #[arg(long, hide = true)]
    moving: bool,
}

fn account(text: &str) -> anyhow::Result<Account> {
    let (user, group) = text.split_once(':').context("expected UID:GID")?;
    Ok(Account::new(user.parse()?, group.parse()?))
}

impl Project {
    /// Returns the secrets.
    pub(super) fn secrets(&self) -> Secrets {
        Secrets::new(&self.state)
    }

    /// Returns the folder of the backups.
    pub(super) fn backups(&self) -> PathBuf {
        self.state.join(BACKUPS)
    }

    /// Returns a path in the state directory as the operator knows it.
    pub(super) fn show(&self, path: impl AsRef<Path>) -> String {
        let path = path.as_ref();
        let state = self.state_name.as_deref().map_or(self.state.as_path(), Path::new);
        state.join(path.strip_prefix(&self.state).unwrap_or(path)).display().to_string()
    }

    /// Replaces the paths of this container in a text by the places that the operator knows.
    pub(super) fn show_text(&self, text: &str) -> String {
        let prefix = |folder: &Path| folder.join("").display().to_string();
        let mut text = text.replace(&prefix(&self.state), &self.show(""));
        for (number, service) in (1..).zip(&self.services) {
            text = text.replace(&prefix(&self.volume(number, "data")), &format!("the volume of {service}, in "));
        }
        text
    }

    /// Returns the number of the node in a service, from 1.
    pub(super) fn number_of(&self, service: &str) -> anyhow::Result<usize> {
        let position = self.services.iter().position(|known| known == service);
        Ok(1 + position.with_context(|| format!("{service} is not one of the nodes: {}", self.services.join(", ")))?)
    }

    /// Returns the numbers of the nodes on this machine.
    pub(super) fn local_nodes(&self) -> anyhow::Result<Vec<usize>> {
        match &self.local_service {
            Some(service) => Ok(vec![self.number_of(service)?]),
            None => Ok((1..=self.services.len()).collect()),
        }
    }

    fn volume(&self, number: usize, name: &str) -> PathBuf {
        self.volumes.join(host_name(number)).join(name)
    }

    /// Returns `node.data_dir` of a node, as this process sees it.
    pub(super) fn data_dir(&self, number: usize) -> PathBuf {
        self.volume(number, "data").join("data")
    }

    /// Returns the manager in the container of a node, if its volumes are mounted.
    pub(super) fn manager(&self, number: usize) -> Option<Home> {
        Some(Home::new(self.volume(number, "manager"))).filter(|home| home.client_keys().exists())
    }

    /// Returns the public addresses that follow from the options.
    pub(super) fn wishes(&self) -> anyhow::Result<Wishes> {
        let names = self.hosts.split([',', ' ']).filter(|name| !name.is_empty());
        let hosts = names.map(certificate_host).collect::<Result<Vec<_>, _>>().context("MUSTER_HOSTS")?;
        let prefix = self.port_prefix.parse::<u16>().ok().filter(|prefix| (2..=64).contains(prefix));
        ensure!(prefix.is_some() || self.port_prefix.is_empty(), "MUSTER_PORT_PREFIX must be a number from 2 to 64");
        let addresses = |first_port: u16| -> Vec<String> {
            if self.machines.is_empty() {
                let ports = (first_port..).step_by(10).take(self.services.len());
                ports.filter_map(|port| Some(with_port(hosts.first()?, port))).collect()
            } else {
                self.machines.iter().map(|machine| with_port(machine, first_port)).collect()
            }
        };
        Ok(Wishes {
            nodes: self.services.len(),
            console_nodes: addresses(prefix.unwrap_or(55) * 1000).iter().map(|api| format!("https://{api}")).collect(),
            agent_addresses: addresses(prefix.unwrap_or(1) * 1000 + 514),
            hosts: [&hosts[..], &self.machines[..]].concat(),
            machines: self.machines.clone(),
        })
    }

    /// Prepares the state directory for any command.
    pub(super) fn open(&self) -> anyhow::Result<()> {
        let (backups, has_nodes) = (self.backups(), self.volumes.exists());
        if has_nodes && !backups.exists() {
            // The operator can list the backups, although they belong to the user of the nodes.
            let created =
                create_dir(&backups).and_then(|()| fs::set_permissions(&backups, Permissions::from_mode(0o755)));
            created.with_context(|| format!("cannot create {}", self.show(BACKUPS)))?;
        }
        self.take_over_clone()?;
        if has_nodes { give_one_level(&backups, &self.node_user) } else { Ok(()) }
    }

    /// Moves the folder `state` of version 0.7.0 out of the clone. Nothing is deleted before all files are copied and synced.
    fn take_over_clone(&self) -> anyhow::Result<()> {
        let former = self.clone.join("state");
        if entries(&former.join("secrets"))?.is_empty() && entries(&former.join(BACKUPS))?.is_empty() {
            return Ok(());
        }
        // The state directory may be this very folder. Two mounts of a folder need not have the same inode numbers.
        let probe = format!(".probe-{}", rand::random::<u64>());
        write(&self.state.join(&probe), "")?;
        let files = walk(&former);
        remove(&self.state.join(&probe))?;
        let files = files?;
        if files.iter().any(|file| file.ends_with(&probe)) {
            return Ok(());
        }
        for file in &files {
            let target = self.state.join(file.strip_prefix(&former)?);
            ensure!(
                !target.is_file() || fs::read(&target)? == fs::read(file)?,
                "state/ in the clone would replace {}, so they may be different clusters: set MUSTER_STATE in .env to a \
                 new directory",
                self.show(&target)
            );
        }
        // The operator has chosen such a place, and it may be the only one that survives this machine.
        let device = |path: &Path| fs::metadata(path).ok().map(|file| file.dev());
        ensure!(
            !files.iter().any(|file| file.is_symlink() || device(file) != device(&self.clone)),
            "state/ in the clone has links or other file systems: move it yourself, and set MUSTER_STATE in .env to its place"
        );
        for entry in entries(&former)?.iter().filter(|entry| !entry.ends_with(".git")) {
            copy(entry, &self.state.join(entry.file_name().unwrap_or_default()))?;
        }
        fs::remove_dir_all(&former).context("cannot delete state/ in the clone")?;
        eprintln!("muster: the secrets and backups have moved from state/ in the clone to {}", self.show(""));
        Ok(())
    }

    /// Gives the files that a command has written as root to the operator. Docker creates a missing state directory for
    /// root, so the owner of the clone counts first.
    pub(super) fn close(&self) -> anyhow::Result<()> {
        let Ok(model) = fs::metadata(&self.clone).or_else(|_| fs::metadata(&self.state)) else { return Ok(()) };
        if model.uid() == 0 || !rustix::process::geteuid().is_root() {
            return Ok(());
        }
        let (root, operator, backups) = (Account::new(0, 0), Account::new(model.uid(), model.gid()), self.backups());
        let files = walk(&self.state)?;
        let mut of_root = files.iter().filter(|file| !file.starts_with(&backups) && is_owned_by(file, &root));
        of_root.try_for_each(|file| give_alone(file, &operator))
    }

    /// Returns whether the secrets are created on another machine.
    pub(super) fn is_further_machine(&self) -> anyhow::Result<bool> {
        let (secrets, number) = (self.secrets(), self.local_nodes()?[0]);
        Ok(self.local_service.is_some() && !secrets.exist() && (number != 1 || secrets.config(number).exists()))
    }

    /// Creates missing secrets, and hands them to the nodes.
    ///
    /// # Errors
    /// Fails without a change if the nodes would start an empty cluster in place of a lost one, or get the secrets of another.
    pub(super) fn set_up(&self) -> anyhow::Result<()> {
        let mut has_data = false;
        for number in self.local_nodes()? {
            has_data |= ["raft", EMPTIED].iter().any(|name| self.data_dir(number).join(name).exists());
        }
        ensure!(
            self.secrets().path("").exists() || !self.clone.join("deploy/secrets").exists(),
            "deploy/secrets belongs to a cluster of an earlier version: move that cluster with deploy/move-cluster.sh"
        );
        ensure!(
            self.moving || !self.clone.join(".moving").exists(),
            "some nodes still have their data in the former volumes: run deploy/move-cluster.sh again"
        );
        ensure!(
            has_data || newest_backup(&self.backups())?.is_none(),
            "the volumes are empty, but {backups} has backups. Restore the newest with `{ADMIN} restore`. To start an empty \
             cluster instead, rename {backups}",
            backups = self.show(BACKUPS)
        );
        ensure!(
            !has_data || self.secrets().exist() || self.is_further_machine()?,
            "the volumes hold a cluster, but {} is missing. Put it back, or set MUSTER_STATE in .env to the directory that \
             has it. With sudo, ~ is another directory",
            self.show("secrets")
        );
        self.hand_out()
    }

    /// Updates the secrets, and the volumes of the nodes on this machine.
    pub(super) fn hand_out(&self) -> anyhow::Result<()> {
        if !self.is_further_machine()? {
            self.secrets().write(&self.wishes()?, &|_, _| {})?;
        }
        if self.volumes.exists() { self.fill_volumes() } else { Ok(()) }
    }

    fn fill_volumes(&self) -> anyhow::Result<()> {
        let (secrets, user) = (self.secrets(), &self.node_user);
        for number in self.local_nodes()? {
            let (folder, config, data) =
                (secrets.path(host_name(number)), self.volume(number, "config"), self.data_dir(number));
            ensure!(secrets.config(number).exists(), "copy {} from the first machine", self.show(&folder));
            create_dir(&data).with_context(|| format!("cannot create {}", data.display()))?;
            if !data.join(NODE_ID).exists() {
                write(&data.join(NODE_ID), Settings::read(&secrets.config(number))?.node_id()?.to_string())?;
                give_alone(&data.join(NODE_ID), user)?;
            }
            if config.exists() {
                copy(&folder, &config)?;
                give(&config, user)?;
            }
            // In a manager's container, the node reads the originals, and only root may change the rest of the volume.
            let own = if config.exists() { self.volume(number, "data") } else { data.clone() };
            if !is_owned_by(&own, user) || !is_owned_by(&data, user) {
                give(&own, user)?;
            }
        }
        let agents = self.volumes.join("agents");
        if agents.exists() && secrets.exist() {
            copy(&secrets.path(ENROLLMENT_PASSWORD), &agents.join(ENROLLMENT_PASSWORD))?;
            give_one_level(&agents, user)?;
        }
        Ok(())
    }

    /// Moves the data of a stopped node aside, so that the node starts as a new one.
    pub(super) fn empty(&self, number: usize) -> anyhow::Result<()> {
        let (data, service) = (self.data_dir(number), &self.services[number - 1]);
        if let Some(previous) = set_aside(&data).map_err(anyhow::Error::msg)? {
            let folder = previous.file_name().unwrap_or_default().display();
            println!("The previous data of {service} stays in its volume, in data/{folder}.");
        }
        // With this file, the setup does not take the volume for lost.
        write(&data.join(EMPTIED), "")?;
        remove(&data.join(NODE_ID))?;
        give_one_level(&data, &self.node_user)
    }

    /// Returns whether the settings of a node have another id than the node that its data belongs to.
    pub(super) fn is_replaced(&self, number: usize) -> anyhow::Result<bool> {
        let id = Settings::read(&self.secrets().config(number))?.node_id()?.to_string();
        Ok(fs::read_to_string(self.data_dir(number).join(NODE_ID)).is_ok_and(|recorded| recorded != id))
    }
}
