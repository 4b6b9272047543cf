//! The files that `join` and `sync` take from another host, and the rollback to the previous ones.
//!
//! The whole change is on the disk before the first file is written, until the services work with it. So a later command
//! can undo an interrupted one.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::Context;
use muster_manager::Home;
use muster_manager::setup::{Plan, safe_fs};
use serde::{Deserialize, Serialize};

use super::journal::Journal;
use super::machine::{self, CONFIG, Machine};
use super::state::Stage;
use crate::manager::{settings_copy, steps};

/// Directory with the previous files of each copy, for the operator.
const COPIES: &str = "var/lib/muster-sync";

/// File with the change that is not finished.
const UNFINISHED: &str = "var/lib/muster-sync/unfinished.json";

/// One copy of settings to this host.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct CopiedFiles {
    /// Directory of the manager.
    pub(super) home: Option<PathBuf>,
    /// `ossec.conf` and its scripts.
    pub(super) manager: Plan,
    /// `muster.toml`.
    pub(super) node: Plan,
    /// The files that it names.
    pub(super) secrets: Plan,
    /// Services that restart with the files.
    pub(super) services: Vec<String>,
    /// Checks of the manager's daemons that failed before.
    pub(super) known_faults: BTreeSet<String>,
}

impl CopiedFiles {
    /// Returns the change of a command that was interrupted.
    pub(super) fn unfinished(machine: &Machine) -> anyhow::Result<Option<Self>> {
        let path = machine.path(UNFINISHED);
        let read = || anyhow::Ok(serde_json::from_slice(&safe_fs::read(&path)?)?);
        path.exists().then(read).transpose().with_context(|| format!("cannot read {}", path.display()))
    }

    /// Returns all changes, to show them.
    pub(super) fn all(&self) -> Plan {
        let files = [&self.manager, &self.node, &self.secrets].into_iter().flat_map(|plan| plan.files.clone());
        Plan { files: files.collect(), ..Plan::default() }
    }

    pub(super) fn home(&self) -> Option<Home> {
        self.home.clone().map(Home::new)
    }

    /// Saves the present files in a new directory, and returns it. Then it writes and validates the new ones. If that
    /// fails, the previous ones are back.
    pub(super) fn begin(&self, machine: &Machine) -> anyhow::Result<PathBuf> {
        let mut names = (1_u32..).map(|number| machine.path(COPIES).join(number.to_string()));
        let directory = names.find(|path| !path.exists()).expect("the names do not end");
        machine::create_private_dir(&directory)?;
        for file in self.all().files {
            let copy = directory.join(file.path.file_name().unwrap_or_default());
            file.before.iter().try_for_each(|before| safe_fs::write_private(&copy, before))?;
        }
        safe_fs::write_private(&machine.path(UNFINISHED), &serde_json::to_vec(self)?)?;
        if let Err(error) = self.write(machine) {
            self.restore().with_context(|| format!("{error:#}, and the previous files cannot return"))?;
            Self::finish(machine)?;
            return Err(error);
        }
        Ok(directory)
    }

    /// Ends the change, with the files as they are now.
    pub(super) fn finish(machine: &Machine) -> anyhow::Result<()> {
        Ok(safe_fs::remove(&machine.path(UNFINISHED))?)
    }

    /// Restores the files from before an unfinished change, if there is one.
    pub(super) fn undo_unfinished(machine: &Machine) -> anyhow::Result<()> {
        Self::unfinished(machine)?.iter().try_for_each(Self::restore)?;
        Self::finish(machine)
    }

    fn write(&self, machine: &Machine) -> anyhow::Result<()> {
        // `muster host leave` moves the files of the journal away.
        let mut journal = Journal::read(machine)?;
        if journal.state.stage > Stage::Draft && !self.secrets.is_empty() {
            let names = self.secrets.files.iter().filter_map(|file| file.path.file_name()?.to_str());
            journal.files.extend(names.map(str::to_owned));
            journal.save(machine)?;
        }
        self.secrets.write_files()?;
        steps::write_config(self.home().as_ref(), &self.node)?;
        machine::output(machine::muster()?.args(["serve", "--check", "--config"]).arg(machine.file(CONFIG)))?;
        self.manager.write_files()?;
        self.home().filter(|_| !self.manager.is_empty()).iter().try_for_each(settings_copy::validate)
    }

    /// Restores the previous files. It restarts nothing.
    pub(super) fn restore(&self) -> anyhow::Result<()> {
        let manager = self.manager.reversed()?;
        manager.write_files()?;
        if let Some(home) = self.home().filter(|_| !manager.is_empty()) {
            _ = settings_copy::validate(&home); // only to restore ar.conf
        }
        steps::write_config(self.home().as_ref(), &self.node.reversed()?)?;
        Ok(self.secrets.reversed()?.write_files()?)
    }
}
