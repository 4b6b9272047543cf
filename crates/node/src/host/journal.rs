//! `/etc/muster/host.json`: how far the commands have come, and which files are theirs. Only root can read it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context, anyhow, ensure};
use muster_api::cluster::hosts::SharedSettings;
use muster_api::cluster::join::CreatedJoinToken;
use muster_cli::private_files::write_private;
use muster_manager::Home;
use muster_manager::setup::OssecConf;
use serde::{Deserialize, Serialize};

use super::machine::{self, MANAGER, Machine, NODE};
use super::wazuh_role::NewMaster;
use crate::manager::settings_copy::AcceptedScripts;

pub(super) const FILE: &str = crate::config::host_files::JOURNAL;

/// The decisions of the commands, in their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stage {
    /// The files exist only to check the plan. The next command deletes them.
    #[default]
    Draft,
    /// The operator has confirmed the plan. The node has no data that only it knows.
    Confirmed,
    /// The node has its data, and the manager is set up. From here on, the data is never deleted.
    Configured,
    /// Both services have passed their checks.
    Complete,
    /// The operator has confirmed `leave`, and the node still has to export the group files.
    Leaving,
    /// The host leaves without its cluster.
    Removed,
    /// The manager has its previous configuration, and may have run with it.
    Restored,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Journal {
    pub(super) stage: Stage,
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
    /// Whether `leave` began with `--no-start`. A repeat without the option must not start the manager either.
    #[serde(default)]
    pub(super) no_start: bool,
    /// The `--master` with which `leave` began.
    pub(super) new_master: Option<NewMaster>,
    /// What `join` copies to the manager while it is stopped.
    pub(super) shared: Option<(SharedSettings, AcceptedScripts)>,
    /// Whether the manager was stopped before `init` or `join`. The way back then leaves it stopped.
    #[serde(default)]
    pub(super) was_manager_stopped: bool,
    /// Whether the manager did not start at boot before `init` or `join`.
    #[serde(default)]
    pub(super) was_manager_disabled: bool,
    /// `client.keys` before `join`, unless the manager was a worker. With the agents of the cluster, such a manager would
    /// assign ids beside it.
    pub(super) own_keys: Option<String>,
    /// Whether `leave` still has to remove the node from its cluster.
    #[serde(default)]
    pub(super) is_member: bool,
}

impl Journal {
    /// Reads the journal. It is empty on a host where no plan was confirmed.
    pub(super) fn read(machine: &Machine) -> anyhow::Result<Self> {
        let path = machine.file(FILE);
        if !path.exists() {
            return Ok(Self::default());
        }
        let read = || anyhow::Ok(serde_json::from_slice::<Self>(&std::fs::read(&path)?)?);
        let mut journal = read().with_context(|| format!("cannot read {}", path.display()))?;
        if journal.stage < Stage::Configured {
            // Somebody has continued by hand, so the data may be in use.
            let is_in_use = !machine::is_stopped(NODE)? || machine::is_enabled(NODE)?;
            ensure!(
                !is_in_use,
                "the service muster was started or enabled during an unfinished setup; to keep that node, delete {}; \
                 to give up its data, run `systemctl disable --now muster` and repeat this command",
                path.display()
            );
        }
        if journal.stage == Stage::Draft {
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
        let path = machine.file(FILE);
        write_private(&path, &serde_json::to_vec_pretty(self)?)
            .with_context(|| format!("cannot write {}", path.display()))
    }

    pub(super) fn advance(&mut self, machine: &Machine, stage: Stage) -> anyhow::Result<()> {
        self.stage = stage;
        self.save(machine)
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

    /// Deletes the data that temporary nodes have written.
    pub(super) fn clear_data(&self) -> anyhow::Result<()> {
        let Some(directory) = self.data_dir.as_ref().filter(|_| self.stage < Stage::Configured) else { return Ok(()) };
        machine::contents(directory)?.iter().try_for_each(|path| machine::remove(path))
    }

    /// Deletes the files of a node that has never served, and then the journal.
    pub(super) fn discard(&mut self, machine: &Machine) -> anyhow::Result<()> {
        self.advance(machine, Stage::Draft)?;
        self.clear_data()?;
        self.files
            .iter()
            .map(String::as_str)
            .chain([FILE])
            .try_for_each(|name| machine::remove(&machine.file(name)))?;
        *self = Self::default();
        Ok(())
    }

    /// Returns the directory in which the host keeps the files of its node when it leaves.
    pub(super) fn archive(&mut self, machine: &Machine) -> PathBuf {
        let now = time::OffsetDateTime::now_utc();
        let name = format!("{}T{:02}{:02}{:02}Z", now.date(), now.hour(), now.minute(), now.second());
        machine.path(machine::ARCHIVES).join(self.archive.get_or_insert(name))
    }

    pub(super) fn home(&self) -> Option<Home> {
        self.home.clone().map(Home::new)
    }

    /// Returns whether `ossec.conf` leaves the agents to muster. Until then, Wazuh may start and enroll further ones.
    pub(super) fn is_manager_set_up(&self) -> anyhow::Result<bool> {
        self.home().map_or(Ok(false), |home| Ok(!OssecConf::read(&home)?.serves_agents()))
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
        let back = match self.stage {
            Stage::Configured if machine::is_stopped(NODE).unwrap_or(true) => {
                ", or roll back with `muster host leave --local`"
            }
            Stage::Confirmed | Stage::Configured => ", or roll back with `muster host leave`",
            _ => "",
        };
        anyhow!("{error:#}. The service {NODE} is {}{manager}. Fix the cause and repeat the command{back}", state(NODE))
    }
}
