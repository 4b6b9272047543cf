//! The settings that `muster host join` copies from the cluster, beyond those that every new node gets.

use muster_api::cluster::hosts::SharedSettings;
use muster_manager::Home;
use muster_manager::setup::OssecConf;
use toml::Table;

use super::copied_files::CopiedFiles;
use super::cutover;
use super::draft::Draft;
use super::journal::Journal;
use super::machine::{self, CONFIG, MANAGER, Machine, NODE, systemctl};
use crate::config::Config;
use crate::config::shared_settings::node_sections::NodeSections;
use crate::manager::config_file::ConfigFile;
use crate::manager::settings_copy::{self, AcceptedScripts};
use crate::manager::{indexer, steps};

/// Adds the `sections` of the other node to the drafted configuration, unless the operator has set them. Returns the
/// names of those that it has added.
pub(super) fn add_node_sections(
    machine: &Machine,
    journal: &mut Journal,
    shared: &SharedSettings,
    sections: &[String],
) -> anyhow::Result<Vec<String>> {
    let (path, config) = (machine.file(CONFIG), machine.config()?);
    let drafted = toml::Value::Table(std::fs::read_to_string(&path)?.parse::<Table>()?);
    let is_unset = |name: &str| name.split('.').try_fold(&drafted, |table, key| table.get(key)).is_none();
    let mut keys = NodeSections::import(&shared.sections)?.changes_for(&NodeSections::empty(&config));
    keys.retain(|key| sections.iter().any(|name| name == key.section) && is_unset(key.section));
    let mut file = ConfigFile::parse(std::fs::read(&path)?, &path)?;
    file.change(&keys)?;
    for (name, content) in keys.iter().flat_map(|key| &key.files) {
        journal.write(machine, name, content)?;
    }
    journal.write(machine, CONFIG, std::str::from_utf8(&file.into_bytes())?)?;
    let mut added: Vec<_> = keys.iter().map(|key| key.section.to_owned()).collect();
    added.dedup();
    Ok(added)
}

/// Plans the copy to the manager, and tests the indexer with its result. Returns the changed lines.
pub(super) async fn plan_manager(
    draft: &mut Draft<'_>,
    config: &Config,
    shared: Option<&(SharedSettings, AcceptedScripts)>,
) -> anyhow::Result<String> {
    let Some((home, conf)) = &draft.manager else { return Ok(String::new()) };
    let mut plan = shared
        .map(|(shared, scripts)| settings_copy::plan(config, home, shared, scripts))
        .transpose()?
        .unwrap_or_default();
    draft.notes.append(&mut plan.notes);
    if shared.is_none() {
        draft
            .notes
            .push("the first host runs an earlier version, so ossec.conf is neither compared nor copied".to_owned());
    }
    let changed =
        plan.files.iter().find(|file| file.before.as_deref() == Some(conf.bytes())).and_then(|it| it.after.clone());
    let conf = changed.map_or_else(|| Ok(conf.clone()), |content| OssecConf::parse(home, content))?;
    for finding in indexer::check(&conf).await.into_iter().filter(|finding| !finding.ok || !finding.checked) {
        let result = if finding.checked { "fails" } else { "is not checked" };
        draft.notes.push(format!("{} {result}: {}", finding.check, finding.detail));
    }
    Ok(match shared.filter(|_| !plan.is_empty()) {
        Some((shared, _)) => format!("The manager gets these settings of {}:\n{}", shared.node, steps::describe(&plan)),
        None => String::new(),
    })
}

/// Copies the settings to the manager, and starts both services. If the manager works only with its own settings, it
/// keeps them, and the difference becomes a problem.
pub(super) async fn start(machine: &Machine, journal: &Journal, config: &Config) -> anyhow::Result<()> {
    let Some((home, (shared, scripts))) = journal.home().zip(journal.shared.as_ref()) else {
        return cutover::start(machine, journal).await;
    };
    let warn = |error: anyhow::Error| {
        let remedy = format!("`muster host sync --from {}` tries again", shared.node);
        progress!("warning: the manager keeps its own settings: {error:#}; {remedy}");
    };
    if let Some(interrupted) = CopiedFiles::unfinished(machine)? {
        systemctl(&["stop", MANAGER])?;
        interrupted.restore()?;
        CopiedFiles::finish(machine)?;
    }
    let manager = settings_copy::plan(config, &home, shared, scripts)?;
    let files = CopiedFiles { home: Some(home.path().to_owned()), manager, ..CopiedFiles::default() };
    if files.manager.is_empty() {
        return cutover::start(machine, journal).await;
    }
    systemctl(&["stop", MANAGER])?; // an earlier attempt may have started it
    match files.begin(machine) {
        Ok(copies) => progress!("Copied the settings. The previous files are in {}", copies.display()),
        Err(error) => {
            warn(error);
            return cutover::start(machine, journal).await;
        }
    }
    if let Err(error) = cutover::start(machine, journal).await {
        // Once it runs, the manager has accepted the settings, and the fault is elsewhere.
        if machine::is_stopped(MANAGER)? && !machine::is_stopped(NODE)? {
            progress!("That failed, so the manager tries its own settings");
            files.restore()?;
            if systemctl(&["start", MANAGER]).is_ok() {
                warn(error);
                CopiedFiles::finish(machine)?;
                return cutover::start(machine, journal).await;
            }
            files.manager.write_files()?; // they are not the cause
        }
        return Err(error); // the way back restores the files
    }
    CopiedFiles::finish(machine)
}

/// Returns a line for each way to the indexer that does not work.
pub(super) async fn indexer_faults(home: &Home) -> Vec<String> {
    let Ok(conf) = OssecConf::read(home) else { return Vec::new() };
    let failed = indexer::check(&conf).await.into_iter().filter(|finding| !finding.ok);
    failed
        .map(|finding| format!("{}: {}; {}", finding.check, finding.detail, finding.fix.unwrap_or_default()))
        .collect()
}
