//! The setup, its check and its undo as steps of `muster host`. They print nothing and ask nothing.

use std::path::Path;

use anyhow::bail;
use muster_manager::Home;
use muster_manager::setup::{OssecConf, Record};

use super::host::{Host, HostArgs, identity, ports};
pub(crate) use super::manager_api::upstream_port;
use super::planning::{self, Setup};
pub(crate) use super::preview::text as describe;
use crate::config::Config;

/// A setup that is not written yet.
pub(crate) struct PlannedSetup {
    host: Host,
    setup: Setup,
}

impl PlannedSetup {
    pub(crate) fn new(config: &Path, home: &Home) -> anyhow::Result<Self> {
        let mut host = Host::load(&HostArgs::new(config, home))?;
        host.has_shared_settings = host.config.cluster.join;
        Ok(Self { setup: planning::plan(&mut host)?, host })
    }

    /// Returns the configuration that the node has after the setup.
    pub(crate) fn config(&self) -> &Config {
        &self.host.config
    }

    pub(crate) fn write(self) -> anyhow::Result<()> {
        Record::read(&self.host.home)?.set_up(&self.setup.plan)?;
        self.setup.passwords.write(&self.host.home)
    }
}

/// What a setup would do.
pub(crate) struct Preview {
    pub(crate) config: Config,
    pub(crate) changes: String,
    pub(crate) notes: Vec<String>,
}

/// Describes the setup, either with every changed line or only with the names of the files.
pub(crate) fn preview(config: &Path, home: &Home, with_lines: bool) -> anyhow::Result<Preview> {
    let PlannedSetup { host, setup: Setup { mut plan, .. } } = PlannedSetup::new(config, home)?;
    let notes = std::mem::take(&mut plan.notes);
    let changes = if with_lines {
        super::preview::text(&plan)
    } else {
        let files: Vec<String> = plan.files.iter().map(|file| format!("  {}\n", file.path.display())).collect();
        format!("The setup writes these files (--dry-run shows each line):\n{}\n", files.concat())
    };
    Ok(Preview { config: host.config, changes, notes })
}

/// Runs `muster manager check`, and fails with the first fault among the checks whose names start with `prefix`.
pub(crate) async fn check(config: &Path, home: &Home, prefix: &str) -> anyhow::Result<()> {
    let findings = super::check::findings(&Host::load(&HostArgs::new(config, home))?).await?;
    // The checks of `ossec.conf` cover the setup, and a host may leave without it.
    let mut findings = findings.into_iter().filter(|finding| finding.check != "node: setup");
    match findings.find(|finding| !finding.ok && finding.check.starts_with(prefix)) {
        Some(fault) => {
            bail!("the check \"{}\" fails: {}; {}", fault.check, fault.detail, fault.fix.unwrap_or_default())
        }
        None => Ok(()),
    }
}

/// Checks that an `ossec.conf` leaves the agents to the node with this configuration.
pub(crate) fn check_setup(config: &Config, conf: &OssecConf) -> Result<(), String> {
    conf.check_setup(identity(config), ports(config))
}

/// Returns whether there is a setup to undo.
pub(crate) fn has_setup(home: &Home) -> anyhow::Result<bool> {
    Ok(!Record::read(home)?.is_empty())
}

/// Checks the undo while the node still runs. Returns the restored `ossec.conf`, and notes for the operator.
pub(crate) fn preview_undo(config: &Path, home: &Home, force: bool) -> anyhow::Result<(OssecConf, Vec<String>)> {
    let (plan, _) = planning::plan_undo(&Record::read(home)?.without_access(), home, config, force)?;
    let restored = plan.files.into_iter().find(|file| file.path.ends_with("ossec.conf")).and_then(|file| file.after);
    Ok((restored.map_or_else(|| OssecConf::read(home), |content| OssecConf::parse(home, content))?, plan.notes))
}

pub(crate) fn undo(config: &Path, home: &Home, force: bool) -> anyhow::Result<()> {
    let record = Record::read(home)?;
    let (plan, passwords) = planning::plan_undo(&record, home, config, force)?;
    passwords.write(home)?; // first, because nothing repeats this once the record is gone
    Ok(record.undo(&plan)?)
}
