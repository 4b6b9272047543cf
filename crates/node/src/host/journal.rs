//! `/etc/muster/host.json`: how far the commands have come, and which files are theirs. Only root can read it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context, anyhow, ensure};
use muster_api::cluster::hosts::SharedSettings;
use muster_api::cluster::join::CreatedJoinToken;
use muster_manager::Home;
use muster_manager::setup::{OssecConf, safe_fs};
use serde::{Deserialize, Serialize};

use super::floating::own_addresses::OwnAddresses;
use super::machine::{self, CONFIG, MANAGER, Machine, NODE};
use super::state::{Origin, Stage, State};
use super::wazuh_role::NewMaster;
use crate::config::host_files::{ACCESS, BACKUP_KEY, BACKUP_PUBLIC_KEY, DEFAULT_BACKUPS, PREDECESSORS};
use crate::manager::settings_copy::AcceptedScripts;
use crate::manager::steps;
use crate::new_passwords::PASSWORDS;

pub(super) const FILE: &str = crate::config::host_files::JOURNAL;

/// Entries of the data directory that a node takes over from the node that it replaces.
const INHERITED: [&str; 8] =
    ["spool", "tls", ACCESS, PREDECESSORS, PASSWORDS, DEFAULT_BACKUPS, BACKUP_KEY, BACKUP_PUBLIC_KEY];

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Journal {
    #[serde(flatten)]
    pub(super) state: State,
    /// Directory of the Wazuh manager, if the host has one.
    pub(super) home: Option<PathBuf>,
    /// Data directory of the node. `init` and `join` record it only after they have found it empty.
    pub(super) data_dir: Option<PathBuf>,
    /// Names of the files in `/etc/muster` that the commands have created.
    pub(super) files: BTreeSet<String>,
    /// The token that this host joins with. The first host has none.
    pub(super) token: Option<String>,
    /// Tokens that the first host has created for the others.
    pub(super) invitations: Vec<CreatedJoinToken>,
    /// Name of the directories in which `leave` keeps what it replaces.
    pub(super) archive: Option<String>,
    /// The `--master` with which `leave` began.
    pub(super) new_master: Option<NewMaster>,
    /// What `join` copies to the manager while it is stopped.
    pub(super) shared: Option<(SharedSettings, AcceptedScripts)>,
    /// `client.keys` before `join`, unless the manager was a worker. With the agents of the cluster, such a
    /// manager would assign ids beside it.
    pub(super) own_keys: Option<String>,
    /// Identifies the backup and the options with which `restore` began.
    pub(super) backup: Option<String>,
    /// Whether `restore` has kept the key of the previous certificate authority.
    #[serde(default)]
    pub(super) keeps_authority: bool,
    /// Files for `/etc/muster` that wait until the previous node has stopped.
    #[serde(default)]
    pub(super) pending_files: BTreeMap<String, String>,
    /// The floating addresses that were ordinary addresses of this host.
    #[serde(default)]
    pub(super) taken: OwnAddresses,
}

impl Journal {
    /// Reads the journal. It is empty on a host where no plan was confirmed.
    pub(super) fn read(machine: &Machine) -> anyhow::Result<Self> {
        let path = machine.file(FILE);
        if !path.exists() {
            return Ok(Self::default());
        }
        let read = || anyhow::Ok(serde_json::from_slice::<Self>(&safe_fs::read(&path)?)?);
        let mut journal = read().with_context(|| format!("cannot read {}", path.display()))?;
        if matches!(journal.state.stage, Stage::Draft | Stage::Confirmed) {
            // Somebody has continued by hand, so the data may be in use.
            let is_in_use = !machine::is_stopped(NODE)? || machine::is_enabled(NODE)?;
            ensure!(
                !is_in_use,
                "the service muster was started or enabled during an unfinished setup; to keep that node, delete {}; \
                 to give up its data, run `systemctl disable --now muster` and repeat this command",
                path.display()
            );
        }
        if journal.state.stage == Stage::Draft {
            let has_data = || machine.config().is_ok_and(|config| config.node.replica_dir().exists());
            ensure!(
                journal.data_dir.is_some() || !has_data(),
                "a node has run with the files of an unconfirmed plan; delete {} to keep them",
                path.display()
            );
            journal.discard(machine)?;
        }
        Ok(journal)
    }

    pub(super) fn save(&self, machine: &Machine) -> anyhow::Result<()> {
        Ok(safe_fs::write_private(&machine.file(FILE), &serde_json::to_vec_pretty(self)?)?)
    }

    /// Saves a new state, without the data that it no longer needs. After an error, the previous state still counts.
    pub(super) fn record(&mut self, machine: &Machine, state: State) -> anyhow::Result<()> {
        if state.stage == Stage::Complete {
            (self.shared, self.own_keys, self.pending_files) = Default::default();
        }
        let previous = std::mem::replace(&mut self.state, state);
        self.save(machine).inspect_err(|_| self.state = previous)
    }

    pub(super) fn origin(&self) -> Origin {
        match (&self.token, &self.backup) {
            (Some(_), _) => Origin::Join,
            (None, Some(_)) => Origin::Restore,
            (None, None) => Origin::Init,
        }
    }

    /// Writes a file in `/etc/muster`, unless that would replace one of the operator.
    pub(super) fn write(&mut self, machine: &Machine, name: &str, content: &str) -> anyhow::Result<()> {
        if !self.files.contains(name) {
            let path = machine.file(name);
            ensure!(path.symlink_metadata().is_err(), "{} already exists; move it away first", path.display());
            self.files.insert(name.to_owned());
            self.save(machine)?;
        }
        machine.write(name, content)
    }

    /// Returns the entries of the data directory, except for those that a replacement takes over.
    pub(super) fn node_data(&self) -> anyhow::Result<Vec<PathBuf>> {
        let mut entries = self.data_dir.as_deref().map(safe_fs::entries).transpose()?.unwrap_or_default();
        entries.retain(|path| !(self.state.replaces_node && INHERITED.iter().any(|name| path.ends_with(name))));
        Ok(entries)
    }

    /// Deletes the data that temporary nodes have written.
    pub(super) fn clear_data(&self) -> anyhow::Result<()> {
        ensure!(matches!(self.state.stage, Stage::Draft | Stage::Confirmed), "the node's data may be in use");
        Ok(self.node_data()?.iter().try_for_each(|path| safe_fs::remove(path))?)
    }

    /// Deletes the files of a node that has never served, and then the journal.
    pub(super) fn discard(&mut self, machine: &Machine) -> anyhow::Result<()> {
        self.record(machine, self.state.at(Stage::Draft))?;
        self.clear_data()?;
        self.files
            .iter()
            .map(String::as_str)
            .chain([FILE])
            .try_for_each(|name| safe_fs::remove(&machine.file(name)))?;
        *self = Self::default();
        Ok(())
    }

    /// Returns the directory for the files of a node that leaves or is replaced. The first call chooses a new name.
    pub(super) fn archive(&mut self, machine: &Machine) -> PathBuf {
        let (parent, now) = (machine.path(machine::ARCHIVES), time::OffsetDateTime::now_utc());
        let times = (0..).map(|seconds| now + time::Duration::seconds(seconds));
        let mut names = times.map(|at| format!("{}T{:02}{:02}{:02}Z", at.date(), at.hour(), at.minute(), at.second()));
        let unused = || names.find(|name| !parent.join(name).exists()).expect("the names do not end");
        parent.join(self.archive.get_or_insert_with(unused))
    }

    pub(super) fn home(&self) -> Option<Home> {
        self.home.clone().map(Home::new)
    }

    /// Returns whether `ossec.conf` leaves the agents to muster. Until then, Wazuh may start and enroll further ones.
    pub(super) fn is_manager_set_up(&self) -> anyhow::Result<bool> {
        self.home().map_or(Ok(false), |home| Ok(!OssecConf::read(&home)?.serves_agents()))
    }

    /// Returns whether the host has a manager that will be no Wazuh worker.
    pub(super) fn becomes_master(&self, machine: &Machine, force: bool) -> anyhow::Result<bool> {
        let Some(home) = self.home() else { return Ok(false) };
        let (conf, _) = steps::preview_undo(&machine.file(CONFIG), &home, force, steps::Undo::Leave)?;
        Ok(!conf.is_worker() || self.new_master.as_ref().is_some_and(|master| master.is_this_host))
    }

    /// Adds the state of the host to an error, and the ways forward and back.
    pub(super) fn explain(&self, error: &anyhow::Error) -> anyhow::Error {
        let state = |service| machine::property(service, "ActiveState").unwrap_or_else(|_| "unknown".to_owned());
        let manager = match self.is_manager_set_up() {
            _ if self.home.is_none() => String::new(),
            Ok(true) => format!(", and {MANAGER} is {} and set up for muster", state(MANAGER)),
            Ok(false) => format!(", and {MANAGER} is {} with its own ossec.conf", state(MANAGER)),
            Err(_) => format!(", and {MANAGER} is {}", state(MANAGER)),
        };
        let back = match self.state.stage {
            _ if self.state.replaces_node => "",
            Stage::Configured if machine::is_stopped(NODE).unwrap_or(true) => {
                ", or roll back with `muster host leave --local`"
            }
            Stage::Confirmed | Stage::Configured => ", or roll back with `muster host leave`",
            _ => "",
        };
        anyhow!("{error:#}. The service {NODE} is {}{manager}. Fix the cause and repeat the command{back}", state(NODE))
    }
}
