//! Observes the host, and performs the steps that the planner returns.

mod addresses;
pub(super) mod first_node;
mod joining;
mod removal;
mod services;
mod teardown;

use anyhow::{Context, anyhow, bail};
use muster_manager::Home;
use muster_manager::setup::Plan;

use super::copied_files::CopiedFiles;
use super::journal::Journal;
use super::login::{Login, LoginArgs};
use super::machine::{self, CONFIG, MANAGER, Machine, NODE, Signals, systemctl};
use super::planner::{Facts, Goal, Run, Step, with_current_manager};
use super::replacement;
use super::state::{Membership, Origin, Stage};
use super::temporary_node::TemporaryNode;
use crate::manager::steps;
use crate::serve::manager::is_analysing;
use first_node::Backup;

/// What the steps need from the command line.
#[derive(Default)]
pub(super) struct Options<'a> {
    /// Number of hosts that a new cluster will have.
    pub(super) hosts: u8,
    pub(super) backup: Option<Backup<'a>>,
    pub(super) login: Option<&'a LoginArgs>,
    pub(super) force: bool,
    pub(super) abandon_events: bool,
}

/// A command whose plan is confirmed.
pub(super) struct Runner<'a> {
    machine: &'a Machine,
    journal: &'a mut Journal,
    options: Options<'a>,
    node: Option<TemporaryNode<'a>>,
    pub(super) login: Option<Login>,
    membership: Membership,
    /// The manager's files before their setup was undone.
    undone_files: Plan,
    /// Number of events that the manager has not taken.
    pub(super) waiting_events: u64,
    /// What the operator still has to do about the addresses that the host keeps, as lines.
    pub(super) address_notes: String,
    /// Describes the vote of a node that has just joined.
    pub(super) role: Option<String>,
}

pub(super) fn observe(journal: &Journal) -> anyhow::Result<Facts> {
    let has_manager = journal.home.is_some();
    Ok(Facts {
        origin: journal.origin(),
        is_node_running: !machine::is_stopped(NODE)?,
        has_manager,
        is_manager_running: has_manager && (!machine::is_stopped(MANAGER)? || journal.home().iter().any(is_analysing)),
        is_manager_enabled: has_manager && machine::is_enabled(MANAGER)?,
        // A damaged ossec.conf serves no agents either, and must not prevent its own undo.
        is_manager_set_up: match journal.is_manager_set_up() {
            Err(_) if journal.state.stage != Stage::Confirmed => true,
            result => result?,
        },
        has_setup_record: journal.home().map_or(Ok(false), |home| steps::has_setup(&home))?,
        has_taken_address: !journal.taken.addresses.is_empty(),
        membership: Membership::Unknown,
    })
}

impl<'a> Runner<'a> {
    pub(super) fn new(machine: &'a Machine, journal: &'a mut Journal, options: Options<'a>) -> Self {
        let (node, login, membership, undone_files, waiting_events, address_notes, role) = Default::default();
        Self { machine, journal, options, node, login, membership, undone_files, waiting_events, address_notes, role }
    }

    /// Performs the steps of `init`, `join` or `restore`.
    pub(super) async fn set_up(&mut self) -> anyhow::Result<()> {
        let facts = observe(self.journal)?;
        self.journal.record(self.machine, with_current_manager(self.journal.state, facts))?;
        let result = self.execute(Run::set_up(self.journal.state, facts)).await;
        if result.is_err() && self.journal.state.stage == Stage::Configured {
            CopiedFiles::finish(self.machine)?; // the node stays, so `sync` must not undo the copy
        }
        result
    }

    /// Performs a run, and its rollback if it fails. The error describes the state of the host.
    pub(super) async fn execute(&mut self, mut run: Run) -> anyhow::Result<()> {
        let Err(error) = self.pass(&mut run).await else { return Ok(()) };
        self.node = None;
        let Some(mut rollback) = run.rollback(self.membership) else {
            let vote = ". The node may still be a member, and a cluster of two voters has no quorum without it, so use \
                        --local only if the cluster works or is gone";
            return Err(self
                .journal
                .explain(&anyhow!("{error:#}{}", if self.journal.state.is_member { vote } else { "" })));
        };
        let returns_to_wazuh = rollback.goal == Goal::RollBackSetup;
        let previous = if returns_to_wazuh { "Wazuh" } else { "muster" };
        progress!("That failed, so the host returns to {previous}: {error:#}");
        self.options.abandon_events = true; // they stay on the disk, and the message counts them
        let outcome = match self.pass(&mut rollback).await {
            Ok(()) if returns_to_wazuh => self.describe_rollback(),
            Ok(()) => "The node runs as before, and is ready".to_owned(),
            Err(further) => format!("The return to {previous} has failed too: {further:#}"),
        };
        Err(self.journal.explain(&anyhow!("{error:#}. {outcome}")))
    }

    async fn pass(&mut self, run: &mut Run) -> anyhow::Result<()> {
        let mut signals = Signals::listen()?;
        loop {
            let (state, facts) = (self.journal.state, Facts { membership: self.membership, ..observe(self.journal)? });
            let Some(step) = run.next(state, facts) else { return Ok(()) };
            run.begin(step);
            let work = Box::pin(self.perform(step));
            if run.is_interruptible(state) { signals.guard(work).await? } else { work.await? }
        }
    }

    async fn perform(&mut self, step: Step) -> anyhow::Result<()> {
        let config = self.machine.file(CONFIG);
        match step {
            Step::Record(state) => self.journal.record(self.machine, state),
            Step::StartNode => self.start_node(),
            Step::StopNode => services::stop_node(),
            Step::AwaitNode => self.await_node().await,
            Step::StopTemporaryNode => match self.node.take() {
                Some(node) => node.stop().await,
                None => Ok(()),
            },
            Step::EnableManager => systemctl(&["enable", "--quiet", MANAGER]).map(drop),
            Step::DisableManager => systemctl(&["disable", "--quiet", MANAGER]).map(drop),
            Step::StartManager => self.start_manager(),
            Step::StopManager => self.stop_manager().await,
            Step::ReleaseAddresses => self.release_addresses(),
            Step::KeepAddresses => self.keep_addresses(),

            Step::ReplaceNode => replacement::apply(self.machine, self.journal),
            Step::CreateCluster => self.create_cluster().await,
            Step::RestoreBackup => self.restore_backup().await,
            Step::CatchUp => self.catch_up().await,
            Step::ImportManager => self.import_manager(),
            Step::SaveOwnKeys => self.save_own_keys(),
            Step::SetUpManager => self.set_up_manager().await,
            Step::CopySettings => self.copy_settings(),
            Step::AwaitChecks => self.await_checks().await,
            Step::RequestVote => self.request_vote().await,

            Step::ContactCluster => Signals::listen()?.guard(self.contact_cluster()).await,
            Step::RefuseOutdatedPlan => bail!("another host has joined since you confirmed the plan"),
            Step::CheckOtherNodes => self.check_other_nodes().await,
            Step::ExportGroups => self.export_groups().await,
            Step::FlushEvents | Step::DeliverEvents => Signals::listen()?.guard(self.deliver_events()).await,
            Step::RestoreGroups => self.restore_groups(),
            Step::RestoreOwnFiles => self.restore_own_files(),
            Step::UndoManagerSetup => self.undo_manager_setup(),
            Step::SetWazuhMaster => self.set_wazuh_master(),
            Step::RemoveMember => self.remove_member().await,
            Step::UndoNodeSetup => self.undo_node_setup(),
            Step::ArchiveNode => self.archive_node(),
            Step::RedoManagerSetup => {
                progress!("Setting up the manager");
                steps::redo_manager(&config, &self.home()?, &self.undone_files)
            }
            Step::DiscardExport => self.discard_export(),
        }
    }

    fn home(&self) -> anyhow::Result<Home> {
        self.journal.home().context("this host has no Wazuh manager")
    }

    /// Returns the temporary node, and the login there.
    fn session(&mut self) -> anyhow::Result<(&mut TemporaryNode<'a>, &mut Login)> {
        self.node.as_mut().zip(self.login.as_mut()).context("the temporary node is not running")
    }

    /// Returns what the operator has to know after the rollback of a setup.
    fn describe_rollback(&mut self) -> String {
        let mut sentences = vec!["The manager has its previous configuration".to_owned()];
        if self.waiting_events > 0 {
            sentences.push(format!("{} events have not reached it, and stay in the node's spool", self.waiting_events));
        }
        sentences.extend(self.address_notes.lines().map(|line| line.trim_end_matches('.').to_owned()));
        let origin = self.journal.origin();
        if self.journal.state.stage == Stage::ManagerRestored {
            sentences.push(format!(
                "It has the agents and rules that the node last wrote. Any other change that the node has accepted is only in {}",
                self.journal.archive(self.machine).display()
            ));
        } else if let (Origin::Join, Ok(config)) = (origin, self.machine.config())
            && config.node.replica_dir().exists()
        {
            let id = config.node.id;
            sentences
                .push(format!("The cluster may list node {id} as down until it joins, or until you remove it there"));
        }
        sentences.join(". ")
    }
}
