//! Applies the changes of `muster manager setup` for the lifetime of a container.

use std::os::unix::fs::{fchown, symlink};
use std::os::unix::net::UnixDatagram;
use std::path::Path;

use anyhow::{Context, ensure};
use muster_manager::setup::{Access, Account, Attributes, Record, safe_fs};
use muster_wazuh::password_hash::{hash_for_manager, hash_for_setup, is_from_setup};

use super::layout::{CONFIG, Layout};
use super::node_files::NodeFiles;
use super::node_process::WATCHDOG_SOCKET;
use crate::config::Config;
use crate::manager::steps;
use crate::manager_users::ManagerUsers;
use crate::password_generator;

/// User with which the node logs in at its manager.
const NODE_USER: &str = "wazuh-wui";

/// Folder of the volume with the files from before the setup.
const RECORD: &str = "manager-setup";

/// Returns the user and the password that the image writes to the manager's API at each start. It then gives `wazuh` and
/// `wazuh-wui` random passwords, unless one of them is this user.
pub(super) fn image_login() -> Option<(String, String)> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    variable("API_USERNAME").zip(variable("API_PASSWORD"))
}

/// Sets up the manager, and returns the configuration of the node.
pub(super) fn apply(layout: &Layout, files: &NodeFiles, account: &Account) -> anyhow::Result<Config> {
    let (source, volume) = (layout.source().join(CONFIG), layout.volume());
    let config = Config::load(&source)?;
    ensure!(
        config.node.data_dir.parent().is_some_and(|parent| parent.starts_with(&volume)),
        "node.data_dir must be a folder in the volume, such as {}",
        volume.join("data").display()
    );
    // If the record was lost with the volume, api.yaml still has the loopback address of the last setup.
    let listen = config.api.listen.iter().map(ToString::to_string).collect();
    files.write_config(CONFIG, &source, &[("api", "listen", listen)])?;
    if config.upstream.is_none() {
        provide_password(layout, files)?;
    }
    link_record(layout)?;
    show(&steps::set_up_container(&layout.config(), &layout.home()).context("cannot set up the manager")?);
    let backups = config.backup.map(|backup| backup.directory);
    if let Some(path) = backups.filter(|path| !path.starts_with(&config.node.data_dir)) {
        provide_directory(&path, account).with_context(|| format!("backup.directory = {}", path.display()))?;
    }
    Ok(Config::load(&layout.config())?)
}

/// Creates a directory in which the node can write. A new volume belongs to root.
fn provide_directory(path: &Path, account: &Account) -> anyhow::Result<()> {
    let folder = safe_fs::create_dir(path, 0o755)?;
    if account.obstacles(path, Access::Change).is_empty() {
        return Ok(());
    }
    Ok(fchown(folder, Some(account.user), Some(account.group))?)
}

/// Undoes the setup, if there is one.
pub(super) fn undo(layout: &Layout) -> anyhow::Result<()> {
    let is_running = UnixDatagram::unbound()?.connect(layout.runtime().join(WATCHDOG_SOCKET)).is_ok();
    ensure!(!is_running, "the node is running: stop the container, which also undoes the setup");
    safe_fs::remove(&layout.runtime())?;
    // The image fills new volumes only if they are empty, so they must not get the files of their predecessors.
    if layout.home().join("etc/ossec.conf").exists() && !link_record(layout)?.is_empty() {
        let notes = steps::undo_container(&layout.source().join(CONFIG), &layout.home(), image_login().is_some());
        show(&notes.context("cannot undo the setup of the manager")?);
        eprintln!("muster: the manager has its own configuration again");
    }
    Ok(safe_fs::remove(&layout.volume().join(RECORD))?)
}

/// Gives the node its login at the manager, where the setup could not find it.
fn provide_password(layout: &Layout, files: &NodeFiles) -> anyhow::Result<()> {
    let (users, random) = (ManagerUsers::of(&layout.home()), password_generator::generate());
    let password = match image_login() {
        Some((user, password)) if user == NODE_USER => password,
        // In the next two cases, nobody knows the present password.
        Some(_) => {
            users.set_hash(NODE_USER, &hash_for_manager(random.reveal()))?;
            random.reveal().to_owned()
        }
        None if users.hash(NODE_USER)?.is_some_and(|hash| is_from_setup(&hash)) => {
            users.set_hash(NODE_USER, &hash_for_setup(random.reveal()))?;
            random.reveal().to_owned()
        }
        None => return Ok(()),
    };
    files.write("manager-api.password", format!("{password}\n")).map(drop)
}

/// Puts the record of the setup into the volume of the node, because its usual folder ends with the container.
fn link_record(layout: &Layout) -> anyhow::Result<Record> {
    let (volume, link) = (layout.volume(), Record::read(&layout.home())?.directory().to_owned());
    let create = || -> anyhow::Result<()> {
        // Root writes the files that the record names, so the user of the manager must not be able to replace it.
        Attributes::own(0o755).give_to(&safe_fs::open(&volume)?)?;
        Attributes::own(0o700).give_to(&safe_fs::create_dir(&volume.join(RECORD), 0o700)?)?;
        link.parent().map(|parent| safe_fs::create_dir(parent, 0o755)).transpose()?;
        if link.exists() { Ok(()) } else { Ok(symlink(volume.join(RECORD), &link)?) }
    };
    create().with_context(|| format!("cannot use the volume {}", volume.display()))?;
    Ok(Record::read(&layout.home())?)
}

/// The changes are the same at each start, so only the notes go to the log.
fn show(notes: &[String]) {
    notes.iter().for_each(|note| eprintln!("muster: note: {note}"));
}
