//! `muster snapshot`: saves the state of a cluster, and starts a new cluster from it.

mod replacement;

use std::io;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use clap::{Args, Subcommand};
use muster_api::ApiTimestamp;
use muster_cli::ClusterArgs;
use muster_cli::input::UsageError;
use muster_cli::input::local_path::is_stream;
use muster_cli::output::{ResultOutput, stream};
use muster_cli::snapshot::download;
use muster_control::LogIndex;
use muster_raft::{ClusterId, Salvaged, SavedState};
use serde_json::json;

use crate::backup::generated_key;
use crate::config::Config;
use crate::failure::{Exit, Failure};
use crate::restore::{Backup, IdentityArgs, Report, RestoreOptions, description, read};
use crate::snapshot_file;
use crate::snapshot_file::{Recipients, Unfinished};
use replacement::{RejoinArgs, ReplaceArgs};

/// Saves the state of a cluster, checks a saved state, and starts a new cluster from it.
#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Saves a consistent snapshot of a running cluster.
    ///
    /// The snapshot contains agent keys and password hashes, so it needs --recipient, or else --unencrypted.
    Save(SaveArgs),
    /// Verifies a snapshot file, and summarizes its content.
    Inspect(InspectArgs),
    /// Starts a new cluster from a snapshot.
    ///
    /// The command is for nodes that were set up by hand. Run it on one of them, with --replace. Without that option, you
    /// first give all nodes a new cluster.id, new certificates and empty data directories yourself. Other installations have
    /// `muster host restore`, `muster container restore` and `muster dev --restore`.
    Restore(RestoreArgs),
    /// Moves a stopped node to the cluster that `muster snapshot restore --replace` has started.
    ///
    /// The node keeps its settings and its waiting events. Its previous state moves to before-TIME in its data directory.
    Rejoin(RejoinArgs),
    /// Recovers a snapshot from the data directory of a stopped node.
    ///
    /// Use it if there is no quorum for `muster snapshot save`, or if a log entry crashes the nodes. The snapshot is
    /// encrypted like a backup: to the node's backup.recipients, or to the key that the node has generated.
    Salvage(SalvageArgs),
}

/// Arguments of `muster snapshot save`.
#[derive(Debug, Args)]
pub(crate) struct SaveArgs {
    /// File to write the snapshot to, or - for standard output. An existing file is not overwritten.
    file: PathBuf,
    /// Encrypt the file to this age public key (age1...), such as that in backup.recipients. Can be repeated.
    #[arg(long = "recipient", value_name = "KEY")]
    recipients: Vec<String>,
    /// Do not encrypt the file. Only its owner can read it.
    #[arg(long, conflicts_with = "recipients")]
    unencrypted: bool,
    #[command(flatten)]
    output: ResultOutput,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster snapshot inspect`.
#[derive(Debug, Args)]
pub(crate) struct InspectArgs {
    /// Snapshot file, a directory for its newest backup, or - for standard input.
    file: PathBuf,
    #[command(flatten)]
    identity: IdentityArgs,
    #[command(flatten)]
    output: ResultOutput,
}

/// Arguments of `muster snapshot restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Snapshot file, a directory for its newest backup, or - for standard input.
    file: PathBuf,
    /// Configuration file of the node.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    #[command(flatten)]
    replace: ReplaceArgs,
    /// The previous cluster.id. Needed only without --replace, for a file copied from raft/snapshots in a data directory.
    #[arg(long, value_name = "ID")]
    from_cluster: Option<ClusterId>,
    #[command(flatten)]
    options: RestoreOptions,
    #[command(flatten)]
    output: ResultOutput,
}

/// Arguments of `muster snapshot salvage`.
#[derive(Debug, Args)]
pub(crate) struct SalvageArgs {
    /// File to write the snapshot to, or - for standard output. An existing file is not overwritten.
    file: PathBuf,
    /// Configuration file of the stopped node.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Recover only the log entries before this index. If the crash at this entry comes from a timer, the data behind
    /// that timer, such as retention policies, is left out too: see "Errors in timers" in docs/reference/recovery.md.
    #[arg(long, value_name = "INDEX", value_parser = clap::value_parser!(u64).range(1..))]
    before: Option<u64>,
    /// Do not encrypt the file. Only its owner can read it.
    #[arg(long)]
    unencrypted: bool,
    #[command(flatten)]
    output: ResultOutput,
}

/// Runs `muster snapshot`.
///
/// # Errors
/// Fails if the file is missing, exists already, or contains no complete snapshot.
pub(crate) async fn run(command: &SnapshotCommand) -> Result<(), Failure> {
    match command {
        SnapshotCommand::Save(args) => {
            let recipients = Recipients::parse(&args.recipients).map_err(|error| Failure::new(Exit::Usage, error))?;
            if recipients.is_none() && !args.unencrypted {
                let why =
                    "a snapshot contains all agent keys: encrypt it with --recipient PUBLIC_KEY, or add --unencrypted";
                return Err(Failure::message(Exit::Usage, why));
            }
            save(args, recipients.as_ref()).await.map_err(|error| Failure::new(Exit::Other, error))
        }
        SnapshotCommand::Inspect(args) => {
            describe(&read(&args.file, &args.identity)?, args.output).map_err(|error| Failure::new(Exit::Other, error))
        }
        SnapshotCommand::Restore(args) => restore(args).await,
        SnapshotCommand::Rejoin(args) => replacement::rejoin(args),
        SnapshotCommand::Salvage(args) => salvage(args).await,
    }
}

async fn save(args: &SaveArgs, recipients: Option<&Recipients>) -> anyhow::Result<()> {
    if streams(&args.file, args.output)? {
        // The reader of a pipe rarely checks this command's exit code, so it gets only a verified snapshot.
        let mut bytes = Vec::new();
        download(&args.cluster, &mut bytes, &args.file).await?;
        let saved = snapshot_file::read(&bytes[..], None).map_err(|error| anyhow!("the download {error}"))?;
        return stream_snapshot(&saved, &bytes, recipients);
    }
    let mut file = Unfinished::create(&args.file, recipients)?;
    download(&args.cluster, &mut file, &args.file).await?;
    describe(&file.keep()?, args.output)
}

/// Returns whether the snapshot goes to standard output.
fn streams(file: &Path, output: ResultOutput) -> anyhow::Result<bool> {
    let binary = UsageError("a snapshot is binary: name a file, or redirect the output".to_owned());
    ensure!(!is_stream(file) || !io::stdout().is_terminal(), binary);
    output.streams(file)
}

fn stream_snapshot(saved: &SavedState, bytes: &[u8], recipients: Option<&Recipients>) -> anyhow::Result<()> {
    let encrypted = recipients.map(|recipients| recipients.encrypt(bytes)).transpose()?;
    stream(encrypted.as_deref().unwrap_or(bytes))?;
    eprintln!("{}", description(saved, &hex::encode(saved.view.state_hash())));
    Ok(())
}

async fn salvage(args: &SalvageArgs) -> Result<(), Failure> {
    let config = Config::load(&args.config)?;
    let recipients = if args.unencrypted { None } else { backup_recipients(&config)? };
    let recipients = recipients.as_ref();
    let other = |error| Failure::new(Exit::Other, error);
    if streams(&args.file, args.output).map_err(other)? {
        let (saved, mut bytes) = (salvaged_state(&config, args.before).await?, Vec::new());
        saved.write(&mut bytes).map_err(|error| other(error.into()))?;
        return stream_snapshot(&saved, &bytes, recipients).map_err(other);
    }
    let mut file = Unfinished::create(&args.file, recipients).map_err(other)?;
    let saved = salvaged_state(&config, args.before).await?;
    let written = saved.write(&mut file).with_context(|| format!("cannot write {}", args.file.display()));
    written.and_then(|()| describe(&file.keep()?, args.output)).map_err(other)
}

/// Returns the keys to which a node encrypts its backups, or `None` if the operator has chosen unencrypted backups.
fn backup_recipients(config: &Config) -> Result<Option<Recipients>, Failure> {
    let why = "a snapshot contains all agent keys: set backup.recipients to encrypt it, or add --unencrypted";
    let no_key = || Failure::message(Exit::Usage, why);
    let backup = config.backup.as_ref().ok_or_else(no_key)?;
    if !backup.lacks_key && !backup.generates_key {
        return Ok(backup.recipients.clone());
    }
    let key = generated_key::public_key(&config.node.data_dir).map_err(|error| Failure::new(Exit::Other, error))?;
    Ok(Some(key.ok_or_else(no_key)?.recipients))
}

/// Reads the state of a stopped node, and reports its failing timers on standard error.
async fn salvaged_state(config: &Config, before: Option<u64>) -> Result<SavedState, Failure> {
    let Salvaged { saved, left_out, has_failing_timer } =
        SavedState::salvage(&config.node.replica_dir(), before.map(LogIndex::new)).await?;
    if !left_out.is_empty() {
        let parts: Vec<_> = left_out.iter().map(ToString::to_string).collect();
        eprintln!("left out, because their timers fail: {}", parts.join(", "));
    }
    if has_failing_timer {
        eprintln!(
            "a failing timer cannot be left out: if the restore or the new cluster fails too, use an earlier state"
        );
    }
    Ok(saved)
}

async fn restore(args: &RestoreArgs) -> Result<(), Failure> {
    let backup = Backup::read(&args.file, &args.options)?;
    let (config, report) = if args.replace.replace {
        replacement::restore(&args.replace, &args.options, &args.config, backup).await?
    } else {
        restore_on_empty_node(args, backup).await?
    };
    let value = json!({
        "data_dir": config.node.data_dir.to_string_lossy(), "cluster": config.cluster.id.as_str(), "agents": report.agents,
        "new_passwords": report.has_new_passwords, "todo": report.todo,
    });
    args.output.print(&value, &report.to_string()).map_err(|error| Failure::new(Exit::Other, error))
}

/// Restores a backup on a node for which the operator has prepared the new identity.
async fn restore_on_empty_node(args: &RestoreArgs, mut backup: Backup) -> Result<(Config, Report), Failure> {
    let config = Config::load(&args.config)?;
    if args.options.new_authority {
        return Err(Failure::message(Exit::Usage, "--new-authority needs --replace"));
    }
    if config.cluster.join {
        let why = "cluster.join = true: a node that starts a new cluster cannot join one; remove the key, and list all nodes in cluster.members";
        return Err(Failure::message(Exit::Usage, why));
    }
    let saved = &mut backup.saved;
    saved.cluster = saved.cluster.take().or_else(|| args.from_cluster.as_ref().map(ToString::to_string));
    muster_raft::check_restore(saved, &config.node.replica_dir(), &config.cluster.id)?;
    let mut report = backup.restore(&config, &[]).await?;
    report
        .todo
        .insert(0, "Start this node, and the other nodes in cluster.members with empty data directories.".to_owned());
    Ok((config, report))
}

/// Prints a summary of a snapshot.
fn describe(saved: &SavedState, output: ResultOutput) -> anyhow::Result<()> {
    let (control, hash) = (&saved.view.control, hex::encode(saved.view.state_hash()));
    let value = json!({
        "cluster": saved.cluster, "index": saved.view.index.get(), "clock": ApiTimestamp::millis(control.clock()),
        "agents": control.agents().len(), "groups": control.groups().count(), "users": control.users().count(),
        "version": saved.version, "sha256": hash,
    });
    output.print(&value, &(description(saved, &hash) + "\n"))
}
