//! The steps with which a node gives its host back to Wazuh.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Context;
use muster_cli::private_files::create_dir;
use muster_gateway::events::Leftovers;
use muster_manager::Home;
use muster_manager::setup::{Account, Attributes};

use super::journal::{self, Journal};
use super::machine::{self, CONFIG, MANAGER, Machine, NODE, systemctl};
use crate::config::Config;
use crate::manager::steps;
use crate::serve::gateways;

/// Time in which a running manager has to take one more event. It may still be loading its rules.
const EVENT_TIMEOUT: Duration = Duration::from_secs(120);

/// Interval for counting the events that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn stop_node() -> anyhow::Result<()> {
    progress!("Stopping muster");
    systemctl(&["disable", "--quiet", "--now", NODE]).map(drop)
}

/// Sends the spool of the stopped node to the manager, if that runs. Returns the number of events that still wait.
pub(super) async fn deliver_events(config: &Config, home: &Home) -> anyhow::Result<u64> {
    let Some(spool) = gateways::spool(config, "analysis").filter(|spool| spool.directory.exists()) else {
        return Ok(0);
    };
    // The node must be able to read what is written here.
    let owner = Attributes::read(&config.node.data_dir)?;
    let (account, socket) = (Account::new(owner.user, owner.group), home.events_socket());
    let timeout = if machine::is_stopped(MANAGER)? { Duration::ZERO } else { EVENT_TIMEOUT };
    let events = account.run(|| Leftovers::send(spool, socket))?.context("cannot read the spool")?;
    let mut last = (events.waiting(), Instant::now());
    if last.0 > 0 && !timeout.is_zero() {
        progress!("Sending {} waiting events to the manager", last.0);
    }
    while last.0 > 0 && last.1.elapsed() < timeout {
        tokio::time::sleep(POLL_INTERVAL).await;
        let waiting = events.waiting();
        if waiting < last.0 {
            last = (waiting, Instant::now());
        }
    }
    Ok(account.run(|| events.stop())?)
}

/// Undoes the part of the setup that concerns the node.
pub(super) fn undo_node(machine: &Machine, journal: &Journal, force: bool) -> anyhow::Result<()> {
    journal.home().iter().try_for_each(|home| steps::undo_node(&machine.file(CONFIG), home, force))?;
    systemctl(&["daemon-reload"])?;
    let _ = systemctl(&["reset-failed", NODE]); // this fails if systemd has unloaded the service
    Ok(())
}

/// Moves the files of the node to the archive. Afterwards the host has no node and no journal.
pub(super) fn archive_node(machine: &Machine, journal: &Journal, archive: &Path, force: bool) -> anyhow::Result<()> {
    undo_node(machine, journal, force)?;
    // The data directory may be a mount point, so its entries move one by one.
    let data = journal.data_dir.as_deref().map(machine::contents).transpose()?.unwrap_or_default();
    move_into(&archive.join("data"), data)?;
    let files = journal.files.iter().map(String::as_str).chain([CONFIG]).map(|name| machine.file(name));
    move_into(&archive.join("config"), files.collect())?;
    machine::remove(&machine.file(journal::FILE))
}

/// Uses `mv`, which also moves between file systems.
fn move_into(directory: &Path, paths: Vec<PathBuf>) -> anyhow::Result<()> {
    create_dir(directory).with_context(|| format!("cannot create {}", directory.display()))?;
    for path in paths.into_iter().filter(|path| path.exists()) {
        machine::output(Command::new("mv").args(["--backup=numbered", "--target-directory"]).arg(directory).arg(path))?;
    }
    Ok(())
}
