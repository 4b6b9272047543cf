//! What a command does if it cannot finish: it starts again what served the agents before it.

use anyhow::{Context, anyhow};
use muster_manager::Home;
use muster_manager::setup::{Account, Plan};

use super::copied_files::CopiedFiles;
use super::journal::{self, Journal, Stage};
use super::machine::{self, CONFIG, MANAGER, Machine, STOP_TIMEOUT, interruptible, retry, systemctl};
use super::{cutover, hand_back};
use crate::config::Config;
use crate::manager::steps;

/// Runs the steps of `init` or `join`. If they fail, Wazuh runs again as before.
///
/// That holds only for the run that sets up the manager. After an earlier one, the node may have served for any time, and
/// other hosts may have joined it.
pub(super) async fn or_to_wazuh<T>(
    machine: &Machine,
    journal: &mut Journal,
    steps: impl AsyncFnOnce(&mut Journal) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let home = journal.home().filter(|_| journal.stage == Stage::Confirmed);
    if home.is_some() && !journal.is_manager_set_up()? {
        // The operator may have started Wazuh since an earlier attempt.
        journal.was_manager_stopped &= machine::is_stopped(MANAGER)?;
        journal.was_manager_disabled &= !machine::is_enabled(MANAGER)?;
    }
    let error = match interruptible(steps(journal)).await {
        Ok(result) => return Ok(result),
        Err(error) => error,
    };
    let Some(home) = home else {
        if journal.stage == Stage::Configured {
            CopiedFiles::finish(machine)?;
        }
        return Err(journal.explain(&error));
    };
    progress!("That failed, so the host returns to Wazuh: {error:#}");
    let outcome = to_wazuh(machine, journal, &home).await;
    let outcome = outcome.unwrap_or_else(|further| format!("The return to Wazuh has failed too: {further:#}"));
    Err(journal.explain(&anyhow!("{error:#}. {outcome}")))
}

/// Returns what the operator has to know.
async fn to_wazuh(machine: &Machine, journal: &mut Journal, home: &Home) -> anyhow::Result<String> {
    let (has_started, has_joined) = (journal.stage == Stage::Configured, journal.token.is_some());
    // The token of a host stays valid for its node. A first node has the only copy of its data, so that is archived.
    let (config, archive) = (machine.config()?, (has_started && !has_joined).then(|| journal.archive(machine)));
    if has_started {
        hand_back::stop_node()?;
        if let Some(keys) = &journal.own_keys {
            let path = home.client_keys();
            let written = Account::of_manager(home)?.run(|| std::fs::write(&path, keys))?;
            written.with_context(|| format!("cannot write {}", path.display()))?;
        }
        journal.advance(machine, if has_joined { Stage::Confirmed } else { Stage::Removed })?;
    }
    if steps::has_setup(home)? {
        cutover::stop_manager(home)?;
        if let Some(copied) = CopiedFiles::unfinished(machine)? {
            copied.restore()?;
            CopiedFiles::finish(machine)?;
        }
        progress!("Restoring the manager");
        steps::undo_manager(&machine.file(CONFIG), home, false, &mut Plan::default())?;
    }
    if archive.is_some() {
        journal.advance(machine, Stage::Restored)?;
    }
    if journal.was_manager_disabled {
        systemctl(&["disable", "--quiet", MANAGER])?;
    }
    if !journal.was_manager_stopped {
        progress!("Starting the Wazuh manager");
        machine::start(MANAGER)?;
    }
    let mut sentences = vec!["The manager has its previous configuration".to_owned()];
    let waiting = if has_started { interruptible(hand_back::deliver_events(&config, home)).await? } else { 0 };
    if waiting > 0 {
        sentences.push(format!("{waiting} events have not reached it, and stay in the spool of the node"));
    }
    if let Some(archive) = archive {
        hand_back::archive_node(machine, journal, &archive, false)?;
        sentences.push(format!(
            "It has the agents and rules that the node last wrote. Any other change that the node has accepted is only in {}",
            archive.display()
        ));
        return Ok(sentences.join(". "));
    }
    hand_back::undo_node(machine, journal, false)?;
    if has_joined && config.node.replica_dir().exists() {
        let id = config.node.id;
        sentences.push(format!("The cluster may list node {id} as down until it joins, or until you remove it there"));
    }
    Ok(sentences.join(". "))
}

/// What `leave` needs to start muster again.
pub(super) struct ToMuster {
    /// The stage before the command. `None` if the node cannot run again, or if it did not run before.
    pub(super) stage: Option<Stage>,
    /// The files of the manager before the command.
    pub(super) files: Plan,
}

impl ToMuster {
    /// Starts muster again if that is possible. Returns the error, with the state of the host.
    pub(super) async fn take(self, machine: &Machine, journal: &mut Journal, error: &anyhow::Error) -> anyhow::Error {
        let Some(stage) = self.stage else {
            let vote = ". The node may still be a member, and a cluster of two voters has no quorum without it, so use \
                        --local only if the cluster works or is gone";
            return journal.explain(&anyhow!("{error:#}{}", if journal.is_member { vote } else { "" }));
        };
        progress!("That failed, so the host returns to muster: {error:#}");
        let outcome = match self.restart(machine, journal, stage) {
            Ok(config) => match retry(STOP_TIMEOUT, async || machine::check_ready(&config).await).await {
                Ok(_) => "The node runs as before, and is ready".to_owned(),
                Err(reason) => format!("The node runs again, but is not ready: {reason:#}"),
            },
            Err(further) => format!("The return to muster has failed too: {further:#}"),
        };
        journal.explain(&anyhow!("{error:#}. {outcome}"))
    }

    fn restart(&self, machine: &Machine, journal: &mut Journal, stage: Stage) -> anyhow::Result<Config> {
        if let Some(home) = journal.home()
            && !(self.files.is_empty() && journal.is_manager_set_up()?)
        {
            cutover::stop_manager(&home)?;
            journal.advance(machine, Stage::Leaving)?;
            progress!("Setting up the manager");
            steps::redo_manager(&machine.file(CONFIG), &home, &self.files)?;
        }
        machine::remove(&journal.archive(machine))?; // it has only the export, which would be outdated next time
        (journal.archive, journal.no_start, journal.new_master, journal.is_member) = (None, false, None, false);
        journal.advance(machine, if stage == Stage::Configured { stage } else { Stage::Complete })?;
        if !journal.files.contains(CONFIG) {
            machine::remove(&machine.file(journal::FILE))?; // the host was set up by hand
        }
        cutover::start_services(journal)?;
        machine.config()
    }
}
