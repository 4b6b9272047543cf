//! The steps that give a host back to Wazuh.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use muster_gateway::events::{EventObserver, Leftovers};
use muster_manager::router::InventoryLeftovers;
use muster_manager::setup::{Account, Attributes, OssecConf, safe_fs};
use muster_manager::{ApiAccess, Home};

use super::Runner;
use crate::config::Config;
use crate::config::host_files::{AUTHORITY_KEY, BACKUP_KEY};
use crate::host::copied_files::CopiedFiles;
use crate::host::machine::{self, CONFIG, MANAGER, NODE, systemctl};
use crate::host::{address, group_files, journal, manager_files};
use crate::manager::steps;
use crate::manager_users::ManagerUsers;
use crate::serve::gateways;
use crate::serve::manager::Inventory;

/// Time in which a running manager has to take one more event. It may still be loading its rules.
const EVENT_TIMEOUT: Duration = Duration::from_secs(120);

/// Interval for counting the events that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Runner<'_> {
    /// Creates the directory for the node's files, if it is missing.
    pub(super) fn archive(&mut self) -> anyhow::Result<PathBuf> {
        let archive = self.journal.archive(self.machine);
        machine::create_private_dir(&archive).map(|()| archive)
    }

    pub(super) async fn deliver_events(&mut self) -> anyhow::Result<()> {
        // An earlier attempt may have archived the configuration already.
        let Ok(config) = self.machine.config() else { return Ok(()) };
        self.waiting_events = send_spool(&config, &self.home()?).await?;
        if self.waiting_events == 0 || self.options.abandon_events {
            return Ok(());
        }
        let would_assign_ids =
            OssecConf::read(&self.home()?).is_ok_and(|conf| conf.serves_agents() && !conf.is_worker());
        let start = if would_assign_ids && !self.journal.state.starts_manager() { "" } else { "start it, or " };
        bail!(
            "{} events of agents still wait, because the manager does not take them; {start}add --abandon-events to do \
             without their alerts",
            self.waiting_events
        )
    }

    pub(super) fn restore_groups(&mut self) -> anyhow::Result<()> {
        let (home, archive) = (self.home()?, self.archive()?);
        let (export, name) = (archive.join("groups"), archive.file_name().unwrap_or_default());
        if export.exists() {
            group_files::restore(&export, &home, &home.join("etc/muster-previous-groups").join(name))?;
        }
        manager_files::archive_keys(&home, &archive)
    }

    pub(super) fn save_own_keys(&mut self) -> anyhow::Result<()> {
        let home = self.home()?;
        let keys = (!OssecConf::read(&home)?.is_worker()).then(|| manager_files::keys(&home)).transpose()?;
        self.journal.own_keys = keys.map(|keys| String::from_utf8_lossy(&keys).into_owned());
        self.journal.save(self.machine)
    }

    pub(super) fn restore_own_files(&self) -> anyhow::Result<()> {
        if let Some(keys) = &self.journal.own_keys {
            let home = self.home()?;
            let write = || safe_fs::write(&home.client_keys(), keys.as_bytes(), Attributes::own(0o640));
            Account::of_manager(&home)?.run(write)??;
        }
        CopiedFiles::undo_unfinished(self.machine)
    }

    pub(super) fn undo_manager_setup(&mut self) -> anyhow::Result<()> {
        let home = self.home()?;
        if steps::has_setup(&home)? {
            progress!("Restoring the manager");
            let undo = self.journal.state.undo();
            // The node may have stopped before it wrote its last change. If its state is unreadable, its file is the newest.
            // After a partial undo, Wazuh may have run, and have newer users than the node.
            if undo == steps::Undo::Leave
                && self.node.is_none()
                && ManagerUsers::of(&home).path().exists()
                && self.journal.is_manager_set_up().unwrap_or(true)
                && let Ok(saved) = self.stored_state()
            {
                let control = &saved.view.control;
                Account::of_manager(&home)?.run(|| ApiAccess::write(&home, control))??;
            }
            steps::undo_manager(&self.machine.file(CONFIG), &home, self.options.force, undo, &mut self.undone_files)?;
        }
        let is_set_up = self.journal.is_manager_set_up()?;
        ensure!(!is_set_up, "ossec.conf has no <remote> block for agents, and there is no copy to restore it from");
        Ok(())
    }

    pub(super) fn set_wazuh_master(&self) -> anyhow::Result<()> {
        let Some(master) = &self.journal.new_master else { return Ok(()) };
        let conf = OssecConf::read(&self.home()?)?;
        if conf.cluster_name().is_none() {
            return Ok(()); // a manager without a cluster is its own master
        }
        let rebind = master.is_this_host && address::lost_bind_address(&conf).is_some();
        Ok(conf.set_master(&master.address, master.is_this_host, rebind)?)
    }

    /// Undoes the part of the setup that concerns the node.
    pub(super) fn undo_node_setup(&self) -> anyhow::Result<()> {
        let config = self.machine.file(CONFIG);
        self.journal.home().iter().try_for_each(|home| steps::undo_node(&config, home, self.options.force))?;
        systemctl(&["daemon-reload"])?;
        let _ = systemctl(&["reset-failed", NODE]); // this fails if systemd has unloaded the service
        Ok(())
    }

    pub(super) fn archive_node(&mut self) -> anyhow::Result<()> {
        let archive = self.archive()?;
        self.keep_generated_key(&archive)?;
        // The data directory may be a mount point, so its entries move one by one.
        let data = self.journal.data_dir.as_deref().map(safe_fs::entries).transpose()?.unwrap_or_default();
        machine::move_into(&archive.join("data"), data)?;
        // The operator may have copied the key of the authority to this host.
        let names = self.journal.files.iter().map(String::as_str).chain([AUTHORITY_KEY, CONFIG]);
        let names = names.filter(|name| *name != BACKUP_KEY); // the backups stay, and the archive may be deleted
        machine::move_into(&archive.join("config"), names.map(|name| self.machine.file(name)).collect())?;
        CopiedFiles::finish(self.machine)?;
        Ok(safe_fs::remove(&self.machine.file(journal::FILE))?)
    }

    /// Copies a generated backup key to `/etc/muster`, unless its backups move into the archive together with it.
    fn keep_generated_key(&self, archive: &Path) -> anyhow::Result<()> {
        let Some(data_dir) = &self.journal.data_dir else { return Ok(()) };
        let backup = self.machine.config().ok().and_then(|config| config.backup);
        if backup.is_some_and(|backup| backup.directory.starts_with(data_dir)) {
            return Ok(());
        }
        let Some(key) = safe_fs::read_optional(&data_dir.join(BACKUP_KEY))? else { return Ok(()) };
        // The name of the archive makes it unique: `backup.key` may be the key of other backups.
        let copy = self.machine.file(&format!("backup-{}.key", archive.file_name().unwrap_or_default().display()));
        progress!("Keeping the key of the backups as {}", copy.display());
        Ok(safe_fs::write_private(&copy, &key)?)
    }

    /// Deletes the archive of a host that stays. It has only copies, which would be outdated next time.
    pub(super) fn discard_export(&mut self) -> anyhow::Result<()> {
        let archive = self.journal.archive(self.machine);
        if !archive.join("data").exists() {
            safe_fs::remove(&archive)?;
        }
        (self.journal.archive, self.journal.new_master) = (None, None);
        if self.journal.files.contains(CONFIG) {
            return self.journal.save(self.machine);
        }
        Ok(safe_fs::remove(&self.machine.file(journal::FILE))?) // the host was set up by hand
    }
}

/// Sends the spools of the stopped node to the manager, if that runs. Returns the number of events that still wait.
async fn send_spool(config: &Config, home: &Home) -> anyhow::Result<u64> {
    let spool = gateways::spool(config, "analysis").filter(|spool| spool.directory.exists());
    let Some((spool, inventory_spool)) = spool.zip(gateways::spool(config, "inventory")) else { return Ok(0) };
    // The node must be able to read what is written here.
    let (account, socket) = (Account::of_owner(&config.node.data_dir)?, home.events_socket());
    let timeout = if machine::is_stopped(MANAGER)? { Duration::ZERO } else { EVENT_TIMEOUT };
    let (version, backlog) = (config.agents.manager_version, config.events.backlog);
    let inventory = account
        .run(|| InventoryLeftovers::publish(home, version, backlog, inventory_spool))?
        .context("cannot read the spool of the inventory")?;
    let observer: Arc<dyn EventObserver> = Arc::new(Inventory(inventory.publisher()));
    let events = account.run(|| Leftovers::send(spool, socket, Some(observer)))?.context("cannot read the spool")?;
    // The events add to the inventory, so they end first.
    wait_for_manager("events", || events.waiting(), timeout).await;
    let left = account.run(|| events.stop())?;
    wait_for_manager("inventory events", || inventory.waiting(), timeout).await;
    Ok(left + inventory.stop())
}

/// Waits until nothing is `waiting`, or the manager has taken nothing for `timeout`.
async fn wait_for_manager(what: &str, waiting: impl Fn() -> u64, timeout: Duration) {
    let mut last = (waiting(), Instant::now());
    if last.0 > 0 && !timeout.is_zero() {
        progress!("Sending {} waiting {} to the manager", last.0, what);
    }
    while last.0 > 0 && last.1.elapsed() < timeout {
        tokio::time::sleep(POLL_INTERVAL).await;
        let left = waiting();
        if left < last.0 {
            last = (left, Instant::now());
        }
    }
}
