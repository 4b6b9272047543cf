//! The setup, its check and its undo as steps of `muster host`. They print nothing and ask nothing.

use std::path::{Path, PathBuf};

use anyhow::bail;
use muster_control::ResponseTable;
use muster_manager::check::Finding;
use muster_manager::setup::{Account, DropIn, OssecConf, Plan, Record, safe_fs};
use muster_manager::{Home, Interface};

use super::host::{Host, HostArgs, identity, ports};
use super::interruption::SentMessages;
pub(crate) use super::manager_api::upstream_port;
use super::notes::SetupNotes;
pub(crate) use super::passwords::Undo;
use super::passwords::{PasswordChanges, restore_node_login};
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

/// Sets up the manager of a container. Returns the notes that apply there: the container keeps the enrollment closed until the
/// import is done, and its clients use other addresses.
pub(crate) fn set_up_container(config: &Path, home: &Home) -> anyhow::Result<Vec<String>> {
    let mut host = Host::load(&HostArgs::new(config, home))?;
    let sent = SentMessages::check(home, &host.config.node.data_dir)?;
    restore_node_login(home, config)?;
    let mut setup = planning::plan(&mut host)?;
    setup.notes.accept("api.listen");
    setup.notes.uncertified_address = None;
    let notes = setup.notes.lines();
    PlannedSetup { host, setup }.write()?;
    sent.save()?;
    Ok(notes)
}

/// Undoes the whole setup of a container, also over edits. Returns notes for the operator. If the image does not set a
/// password at each start, the operator gets those of the setup.
pub(crate) fn undo_container(config: &Path, home: &Home, has_image_login: bool) -> anyhow::Result<Vec<String>> {
    let record = Record::read(home)?;
    let mut plan = planning::plan_undo(&record, home, config, true)?;
    let undo = if has_image_login { Undo::StopWithImageLogin } else { Undo::Stop };
    // First, because the undo cannot be repeated after the record has gone.
    PasswordChanges::for_undo(home, config, undo, &mut plan)?.write(home)?;
    record.undo(&plan)?;
    Ok(plan.notes)
}

/// What a setup would do.
pub(crate) struct Preview {
    pub(crate) config: Config,
    pub(crate) changes: String,
    pub(crate) notes: SetupNotes,
    /// Text of the drop-in for the service.
    pub(crate) drop_in: String,
    /// Files that the configuration names, and that exist before the setup.
    pub(crate) files: Vec<PathBuf>,
}

/// Describes the setup, either with every changed line or only with the names of the files.
pub(crate) fn preview(config: &Path, home: &Home, with_lines: bool) -> anyhow::Result<Preview> {
    let PlannedSetup { host, setup: Setup { plan, notes, drop_in, account, .. } } = PlannedSetup::new(config, home)?;
    let permissions = host.permissions(account);
    if let Some(obstacle) = permissions.obstacles().iter().find(|(path, _)| !permissions.is_own(path)) {
        bail!("{}, so the node could not start; allow this first", permissions.describe(obstacle));
    }
    check_responses(home)?;
    let changes = if with_lines {
        super::preview::text(&plan)
    } else {
        let files: Vec<String> = plan.files.iter().map(|file| format!("  {}\n", file.path.display())).collect();
        format!("The setup writes these files (--dry-run shows each line):\n{}\n", files.concat())
    };
    let drop_in = drop_in.as_ref().map(DropIn::text).unwrap_or_default().to_owned();
    let files = host.files().into_iter().filter(|path| path.exists()).collect();
    Ok(Preview { config: host.config, changes, notes, drop_in, files })
}

/// Checks that the agents would get all active responses of the manager.
fn check_responses(home: &Home) -> anyhow::Result<()> {
    let ar_conf = safe_fs::read_as(&Account::of_manager(home)?, &home.ar_conf())?.unwrap_or_default();
    if let Some(first) = ResponseTable::parse(&String::from_utf8_lossy(&ar_conf)).left_out().first() {
        bail!(
            "agents would not run the active response {first} and all later ones, because their ar.conf is limited to 64 \
             lines; merge or remove <active-response> blocks in ossec.conf, and restart the manager"
        );
    }
    Ok(())
}

/// A check of `muster manager check` that fails.
#[derive(Debug, thiserror::Error)]
#[error("{}; {}", self.cause(), .0.fix.as_deref().unwrap_or_default())]
pub(crate) struct Fault(Finding);

impl Fault {
    /// Returns what is wrong, without the advice.
    pub(crate) fn cause(&self) -> String {
        format!("the check \"{}\" fails: {}", self.0.check, self.0.detail)
    }

    /// Returns whether the node reports this fault for one of these interfaces.
    pub(crate) fn is_in(&self, interfaces: &[Interface]) -> bool {
        interfaces.iter().any(|interface| self.0.check == super::check::interface_check(interface.as_str()))
    }
}

/// Runs `muster manager check`, and returns its faults.
pub(crate) async fn faults(config: &Path, home: &Home) -> anyhow::Result<Vec<Fault>> {
    let findings = super::check::findings(&Host::load(&HostArgs::new(config, home))?).await?;
    // The checks of `ossec.conf` cover the setup, and a host may leave without it.
    Ok(findings
        .into_iter()
        .filter(Finding::has_failed)
        .map(Fault)
        .filter(|it| !it.is_in(&[Interface::Setup]))
        .collect())
}

/// Writes `muster.toml` as a part of the setup, if there is one. Its undo would refuse an edit of the same lines.
pub(crate) fn write_config(home: Option<&Home>, plan: &Plan) -> anyhow::Result<()> {
    let record = home.filter(|_| !plan.is_empty()).map(Record::read).transpose()?;
    match record.filter(|record| !record.is_empty()) {
        Some(record) => Ok(record.set_up(plan)?),
        None => Ok(plan.write_files()?),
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
pub(crate) fn preview_undo(
    config: &Path,
    home: &Home,
    force: bool,
    undo: Undo,
) -> anyhow::Result<(OssecConf, Vec<String>)> {
    let record = without_config(Record::read(home)?.without_access(), config);
    let mut plan = planning::plan_undo(&record, home, config, force)?;
    PasswordChanges::for_undo(home, config, undo, &mut plan)?;
    let restored = plan.files.into_iter().find(|file| file.path.ends_with("ossec.conf")).and_then(|file| file.after);
    Ok((restored.map_or_else(|| OssecConf::read(home), |content| OssecConf::parse(home, content))?, plan.notes))
}

/// Undoes the setup as far as Wazuh needs it. The node keeps its files and its user, so it could still run.
/// `previous` receives the changes that bring the manager's files back.
pub(crate) fn undo_manager(
    config: &Path,
    home: &Home,
    force: bool,
    undo: Undo,
    previous: &mut Plan,
) -> anyhow::Result<()> {
    let record = Record::read(home)?.without_access().with_files(|path| !belongs_to_node(path, config));
    let mut plan = planning::plan_undo(&record, home, config, force)?;
    let passwords = PasswordChanges::for_undo(home, config, undo, &mut plan)?;
    previous.files.extend(plan.files.iter().rev().filter(|file| file.before.is_some()).cloned());
    passwords.write(home)?;
    Ok(plan.write_files()?)
}

/// Takes [`undo_manager`] back, however far it came.
pub(crate) fn redo_manager(config: &Path, home: &Home, previous: &Plan) -> anyhow::Result<()> {
    let mut plan = Plan::default();
    for file in &previous.files {
        plan.write(&file.path, file.before.clone().unwrap_or_default(), file.attributes)?;
    }
    plan.write_files()?;
    restore_node_login(home, config)?;
    PlannedSetup::new(config, home)?.write()
}

/// Undoes the rest of the setup after [`undo_manager`], and deletes its copies.
pub(crate) fn undo_node(config: &Path, home: &Home, force: bool) -> anyhow::Result<()> {
    let record = Record::read(home)?;
    if record.is_empty() {
        return Ok(());
    }
    let record = record.with_files(|path| belongs_to_node(path, config));
    // A `muster.toml` whose edits cannot be separated from the setup stays as it is. Wazuh does not need it.
    let plan = |record: &Record, force: bool| planning::plan_undo(record, home, config, force);
    let plan = plan(&record, false).or_else(|_| plan(&without_config(record.clone(), config), force))?;
    Ok(record.undo(&plan)?)
}

fn without_config(record: Record, config: &Path) -> Record {
    let resolved = config.canonicalize().ok();
    record.with_files(|path| resolved.as_deref() != Some(path))
}

fn belongs_to_node(path: &Path, config: &Path) -> bool {
    let resolved = |path: &Path| path.canonicalize().ok();
    DropIn::writes(path)
        || resolved(config).as_deref() == Some(path)
        || config.parent().and_then(resolved).is_some_and(|directory| path.starts_with(directory))
}
