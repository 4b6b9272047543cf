//! Replaces the node of a host with a node of a restored cluster.
//!
//! Only the identity and the Raft data change. The host keeps its settings, its manager's setup and its waiting events.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, ensure};
use muster_manager::setup::{Account, Attributes, Plan, safe_fs};
use muster_raft::ClusterId;
use toml::Value;

use super::copied_files::CopiedFiles;
use super::journal::Journal;
use super::machine::{self, CONFIG, Machine};
use super::manager_files;
use super::state::{Origin, State};
use crate::config::host_files::{AUTHORITY, AUTHORITY_KEY, BACKUP_KEY, CERTIFICATE, KEY, PREDECESSORS};
use crate::config::shared_settings::node_sections::KeyChange;
use crate::manager::config_file::ConfigFile;
use crate::manager::{safe_input, settings_copy, steps};

/// What distinguishes the new node from the previous one.
pub(super) struct Identity {
    pub(super) node_id: u64,
    pub(super) cluster_id: String,
    /// The value of `cluster.members`.
    pub(super) members: Value,
    /// Keys and certificates, by file name. Only the first node has the key of the authority.
    pub(super) files: BTreeMap<String, String>,
}

/// Returns the journal of the replacement, and the first step of its plan. It writes nothing.
pub(super) fn plan(machine: &Machine, previous: &Journal, new: Identity) -> anyhow::Result<(Journal, String)> {
    ensure!(
        previous.state.is_unfinished() || CopiedFiles::unfinished(machine)?.is_none(),
        "an earlier `muster host sync` was interrupted; run it again, so that it restores the previous files"
    );
    let (config, path, is_first) = (machine.config()?, machine.file(CONFIG), new.files.contains_key(AUTHORITY_KEY));
    ensure!(
        !(is_first && config.node.witness),
        "this host is a witness; restore the backup on a host that takes agents"
    );
    if let Some(home) = &config.manager {
        progress!("Validating the configuration of the manager");
        // The backup may be meant to replace the very rules that the manager refuses.
        if let Err(error) = settings_copy::validate(home) {
            progress!("warning: the manager may not start again: {error:#}");
        }
    }
    let mut keys = vec![
        ("node.id", Some(Value::try_from(new.node_id)?)),
        ("cluster.id", Some(new.cluster_id.into())),
        ("cluster.join", (!is_first).then_some(true.into())),
        ("cluster.members", Some(new.members)),
        ("peers.ca", Some(AUTHORITY.into())),
        ("peers.ca_key", is_first.then(|| AUTHORITY_KEY.into())),
        ("peers.certificate", Some(CERTIFICATE.into())),
        ("peers.key", Some(KEY.into())),
    ];
    keys.extend(is_first.then_some(("node.voter", None)));
    let mut file = ConfigFile::parse(safe_fs::read(&path)?, &path)?;
    file.change(&Vec::from_iter(keys.into_iter().map(|(name, value)| KeyChange::local(name, value))))?;
    let mut journal = Journal {
        state: State::replacing(),
        home: config.manager.map(|home| home.path().to_owned()),
        data_dir: Some(config.node.data_dir),
        files: previous.files.iter().chain(new.files.keys()).cloned().collect(),
        pending_files: new.files,
        ..Journal::default()
    };
    journal.pending_files.insert(CONFIG.to_owned(), String::from_utf8(file.into_bytes())?);
    let (cluster, archive) = (config.cluster.id, journal.archive(machine));
    let step =
        format!("Permanently stop the present node (cluster {cluster}), and move its data to {}.", archive.display());
    Ok((journal, step))
}

/// Archives the stopped node, and writes the files of the new one.
pub(super) fn apply(machine: &Machine, journal: &mut Journal) -> anyhow::Result<()> {
    let archive = journal.archive(machine);
    progress!("Moving the previous node's data to {}", archive.display());
    let copies = archive.join("config");
    [&archive, &copies].into_iter().try_for_each(|path| machine::create_private_dir(path))?;
    let names = journal.files.iter().map(String::as_str).chain([AUTHORITY_KEY]);
    // The backups keep their key, and the operator would not find a copy of it.
    for name in names.filter(|name| *name != BACKUP_KEY && !copies.join(name).exists()) {
        let content = safe_fs::read_optional(&machine.file(name))?;
        content.iter().try_for_each(|content| safe_fs::write_private(&copies.join(name), content))?;
    }
    journal.home().iter().try_for_each(|home| manager_files::archive_keys(home, &archive))?;
    machine::move_into(&archive.join("data"), journal.node_data()?)?;
    provide_data_dir(machine, journal)?;
    if journal.origin() == Origin::Restore
        && let Err(error) = keep_predecessor(&copies, journal)
    {
        progress!(
            "warning: stop the other hosts' nodes, because this host cannot notify them of the restore: {error:#}"
        );
    }
    safe_fs::remove(&machine.file(AUTHORITY_KEY))?;
    let mut config = Plan::default();
    for (name, content) in &journal.pending_files {
        if name == CONFIG {
            config.write(&machine.file(name), content.clone().into_bytes(), machine.readable()?)?;
        } else {
            machine.write(name, content)?;
        }
    }
    steps::write_config(journal.home().as_ref(), &config)
}

/// Gives the new node the certificate of the previous one, with which it notifies the other hosts that their cluster is replaced.
/// The archive has the previous files also if an interrupted command has already written the new ones.
fn keep_predecessor(archived: &Path, journal: &Journal) -> anyhow::Result<()> {
    let config: toml::Table = safe_input::text(&archived.join(CONFIG))?.parse()?;
    let cluster = config.get("cluster").and_then(|section| section.get("id")?.as_str());
    let cluster: ClusterId = cluster.context("the previous configuration has no cluster.id")?.parse()?;
    let pem =
        safe_input::certificates(&archived.join(CERTIFICATE))? + "\n" + &safe_input::private_key(&archived.join(KEY))?;
    let data_dir = journal.data_dir.as_deref().context("the node has no data directory")?;
    let folder = data_dir.join(PREDECESSORS);
    let write = || {
        safe_fs::create_dir(&folder, 0o700)?;
        safe_fs::write_private(&folder.join(cluster.as_str()), pem.as_bytes())
    };
    Ok(Account::of_owner(data_dir)?.run(write)??)
}

/// After the loss of a disk, the directory is missing or belongs to root. The temporary node runs as its owner.
fn provide_data_dir(machine: &Machine, journal: &Journal) -> anyhow::Result<()> {
    let Some(path) = &journal.data_dir else { return Ok(()) };
    let folder = safe_fs::create_dir(path, 0o700)?;
    let service = match journal.home() {
        Some(home) => Account::of_manager(&home),
        None => Account::of_owner(&machine.path("var/lib/muster-backups")),
    };
    if let (0, Ok(Account { user, group, .. })) = (Account::of_owner(path)?.user, service)
        && safe_fs::entries(path)?.is_empty()
    {
        Attributes { user, group, mode: 0o700 }.give_to(&folder)?;
    }
    Ok(())
}
