//! `muster host restore`: starts a new cluster from a backup, on a new host or in place of this host's node.

use std::path::{Path, PathBuf};

use anyhow::{Context, Error, ensure};
use clap::Args;
use muster_manager::Home;
use muster_raft::{ClusterId, SavedState};
use serde_json::json;

use super::draft::{Draft, START_STEP, STOP_STEP, plan_text, restart_step};
use super::init::{self, ELSEWHERE, FIRST_NODE, InitArgs};
use super::journal::Journal;
use super::login::{Credentials, LoginArgs};
use super::machine::{CONFIG, Machine};
use super::manager_files;
use super::replacement::{self, Identity};
use super::runner::first_node;
use super::runner::{Options, Runner};
use super::state::{Request, Stage, Start};
use crate::certs::{Authority, with_port};
use crate::config::host_files::{AUTHORITY, AUTHORITY_KEY, DEFAULT_BACKUPS};
use crate::failure::{Exit, Failure};
use crate::restore::{Backup, RestoreOptions, description, new_cluster_id};

const RESTORE_STEP: &str = "Start a new cluster from the backup.";

/// Arguments of `muster host restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Backup file, or a directory such as /var/lib/muster-backups for its newest backup.
    #[arg(value_name = "BACKUP")]
    file: PathBuf,
    /// Key of the certificate authority, so that clients keep trusting the cluster. On a new host, ca.pem must be beside it.
    /// Default: /etc/muster/ca.key. Without a key, the command creates a new authority.
    #[arg(long, value_name = "FILE", conflicts_with = "new_authority")]
    ca_key: Option<PathBuf>,
    #[command(flatten)]
    options: RestoreOptions,
    #[command(flatten)]
    login: LoginArgs,
    #[command(flatten)]
    init: InitArgs,
}

pub(super) async fn run(args: &RestoreArgs) -> Result<(), Failure> {
    let backup = Backup::read(&args.file, &args.options)?;
    restore(args, backup).await.map_err(|error| Failure::new(Exit::Other, error))
}

async fn restore(args: &RestoreArgs, mut backup: Backup) -> anyhow::Result<()> {
    let (saved, seed) = (&mut backup.saved, &args.options.seed);
    let InitArgs { hosts, draft, .. } = &args.init;
    let machine = Machine::lock(&draft.machine).await?;
    let (mut journal, hash) = (Journal::read(&machine)?, hex::encode(saved.view.state_hash()));
    let authority = match &args.ca_key {
        Some(key) => format!(" with the key {}", key.display()),
        None if args.options.new_authority => " with a new authority".to_owned(),
        None => String::new(),
    };
    let source = Some(format!("{hash} {}{authority}", seed.fingerprint()));
    let is_same_backup = journal.backup == source;
    let start = journal.state.admit(journal.origin(), Request::Restore { is_same_backup }).map_err(Error::msg)?;
    ensure!(
        start != Start::NewNode || !machine.file(CONFIG).exists(),
        "this node was set up by hand; follow \"Restore a backup\" in docs/reference/manual-setup.md"
    );
    args.init.check_floating_address(&machine, start)?;
    let is_restored = start == Start::Continue && journal.state.stage == Stage::Configured;
    let needs_password = *hosts > 1 && !seed.new_passwords && !is_restored;
    let administrator = needs_password.then(|| administrator(args, &machine, saved)).transpose()?;
    let mut summary = format!("Backup of {}\n\n", description(saved, &hash));
    if is_same_backup {
        summary += "note: this host was already restored from this backup; if you only need a token, run `muster host token`\n";
    }
    // No earlier cluster has had this id, so a node's own snapshot, which names no cluster, is safe too.
    let cluster = new_cluster_id();
    saved.cluster.get_or_insert_default();
    match start {
        Start::NewNode => {
            journal.backup = source;
            let plan = plan_new_node(args, &machine, &mut journal, saved, &cluster).await;
            draft.decide(&machine, &mut journal, plan.map(|plan| summary + &plan))?;
        }
        Start::Replacement => {
            let (new, plan) =
                plan_replacement(args, &machine, &journal, saved, &cluster).context("nothing was changed")?;
            journal = Journal { backup: source, ..new };
            draft.decide_replacement(&machine, &journal, &(summary + &plan))?;
        }
        Start::Continue => {}
    }
    if !draft.proceeds(&machine, &journal, start)? {
        return Ok(());
    }
    let mut todo = backup.todo(journal.data_dir.as_slice(), journal.home.is_some());
    if !journal.keeps_authority {
        todo.insert(0, format!("Give the new {} to all clients.", machine.file(AUTHORITY).display()));
    }
    if args.ca_key.is_some() {
        let key = machine.file(AUTHORITY_KEY);
        todo.push(format!("Once all hosts have joined, take the CA key off this host, including {}.", key.display()));
    }
    if *hosts > 1 {
        todo.insert(0, "Run the commands above now, because the new cluster tolerates no failure yet.".to_owned());
    }
    let backup = Some(first_node::Backup { saved: backup.saved, args: seed, administrator });
    Runner::new(&machine, &mut journal, Options { hosts: *hosts, backup, ..Options::default() }).set_up().await?;
    init::report(&args.init, &machine, &journal, true, seed.new_passwords, &todo)
}

/// Returns a login that will be valid in the restored cluster.
fn administrator(args: &RestoreArgs, machine: &Machine, saved: &SavedState) -> anyhow::Result<Credentials> {
    let config = machine.config().ok();
    let data_dirs = Vec::from_iter(config.iter().map(|config| config.node.data_dir.clone()));
    let later = args.options.seed.later_users(saved, &data_dirs, &mut Vec::new());
    let password = if later.is_some() { "present password" } else { "password from the time of the backup" };
    let verified = args.login.verify(later.as_ref().unwrap_or(&saved.view.control), config.as_ref());
    verified.with_context(|| {
        format!("the join tokens need an administrator's {password} (if it is lost, add --new-passwords)")
    })
}

/// Returns the authority of the previous cluster with a new certificate, or `None` if the restore has to create another one.
fn kept_authority(args: &RestoreArgs, machine: &Machine, cluster: &ClusterId) -> anyhow::Result<Option<Authority>> {
    let key = args.ca_key.clone().or_else(|| Some(machine.file(AUTHORITY_KEY)).filter(|key| key.exists()));
    let previous = args.options.previous_authority(key.as_deref(), Some(&machine.file(AUTHORITY)), cluster)?;
    Ok(previous.map(Authority::with_new_certificate).transpose()?)
}

async fn plan_new_node(
    args: &RestoreArgs,
    machine: &Machine,
    journal: &mut Journal,
    saved: &SavedState,
    cluster: &ClusterId,
) -> anyhow::Result<String> {
    let mut draft = Draft::new(&args.init.draft, machine, ELSEWHERE, &args.init.floating_address).await?;
    draft.backup_recipient = args.options.identity.public_key()?;
    let authority = kept_authority(args, machine, cluster)?;
    journal.keeps_authority = authority.is_some();
    let details = init::draft_first_node(
        &args.init,
        machine,
        journal,
        &mut draft,
        cluster.as_str(),
        authority,
        crate::config::enrollment_record::of_backup(&saved.view.control),
    )?;
    let config = machine.config()?;
    muster_raft::check_restore(saved, &config.node.replica_dir(), &config.cluster.id)?;
    draft.notes.extend(notes(args, saved, &config.node.data_dir, journal.home().as_ref(), journal.keeps_authority));
    draft.notes.push("this host cannot notify the previous cluster's nodes, so stop any that still run".to_owned());
    draft.notes.push("a backup has no muster.toml or ossec.conf, so this host starts with its own settings".to_owned());
    let steps = match journal.home {
        Some(_) => vec![STOP_STEP, RESTORE_STEP, START_STEP],
        None => vec![RESTORE_STEP, "Enable and start muster."],
    };
    Ok(draft.plan(&details, &Vec::from_iter(steps.into_iter().map(str::to_owned))))
}

fn plan_replacement(
    args: &RestoreArgs,
    machine: &Machine,
    previous: &Journal,
    saved: &SavedState,
    cluster: &ClusterId,
) -> anyhow::Result<(Journal, String)> {
    let config = machine.config()?;
    let (data_dir, file) = (&config.node.data_dir, args.file.canonicalize().unwrap_or_default());
    let is_moved = file.starts_with(data_dir) && !file.starts_with(data_dir.join(DEFAULT_BACKUPS));
    ensure!(
        !is_moved,
        "the backup is in the data directory, which the restore moves away; copy the file elsewhere first"
    );
    let authority = kept_authority(args, machine, cluster)?;
    let keeps_authority = authority.is_some();
    let mut notes = notes(args, saved, data_dir, config.manager.as_ref(), keeps_authority);
    notes.push(format!(
        "any other hosts of the cluster {} keep serving agents, but accept no changes until they rejoin",
        config.cluster.id
    ));
    if !keeps_authority && config.https_agents.certificate.as_ref() == Some(&config.peers.certificate) {
        let link = "docs/operations/certificates.md#replace-the-ca";
        notes.push(format!("Wazuh 5.x agents will refuse the new certificates; see {link}"));
    }
    let other = saved.cluster.as_ref().filter(|id| !id.is_empty() && *id != config.cluster.id.as_str());
    notes.extend(
        other.map(|id| format!("the backup is from the cluster {id}, but this host is in {}", config.cluster.id)),
    );
    let address = with_port(&config.node.address, config.peers.listen.port());
    let members = toml::Value::try_from(json!([{ "id": FIRST_NODE, "address": address }]))?;
    let files = init::certificates(authority, cluster.clone(), &config)?;
    let cluster_id = cluster.to_string();
    let (journal, stop) =
        replacement::plan(machine, previous, Identity { node_id: FIRST_NODE, cluster_id, members, files })?;
    let steps = [stop, RESTORE_STEP.to_owned(), restart_step(&journal)];
    Ok((Journal { keeps_authority, ..journal }, plan_text(&notes, config.node.name.as_str(), &steps)))
}

fn notes(
    args: &RestoreArgs,
    saved: &SavedState,
    data_dir: &Path,
    manager: Option<&Home>,
    keeps_authority: bool,
) -> Vec<String> {
    let mut notes = args.options.seed.prepare(&mut saved.clone(), &[data_dir.to_owned()], manager);
    if !keeps_authority && !args.options.new_authority {
        let remedy = "to keep it, copy ca.key from the first host, and add --ca-key";
        notes.push(format!(
            "this host lacks the key of the certificate authority, so all clients will need a new ca.pem; {remedy}"
        ));
    }
    let ruleset = saved.view.control.ruleset().files().paths_by_folder();
    notes.extend(manager.and_then(|home| manager_files::extra_ruleset_files(home, &ruleset)));
    notes.push(
        "all other changes since the backup are lost, and so are all API keys and unfinished commands".to_owned(),
    );
    notes
}
