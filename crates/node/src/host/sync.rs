//! `muster host sync`: copies the shared settings of another node to this host.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use muster_api::cluster::hosts::{GetFailureImpact, GetSharedSettings, SharedSettings};
use muster_cli::output::ResultOutput;
use muster_cli::terminal::confirm;
use muster_manager::check;
use muster_manager::setup::safe_fs;
use serde_json::json;

use super::copied_files::CopiedFiles;
use super::draft::plan_text;
use super::login::LoginArgs;
use super::machine::{self, CONFIG, MANAGER, Machine, MachineArgs, NODE, START_TIMEOUT, systemctl, wait_for};
use crate::config::Config;
use crate::config::shared_settings::node_sections::NodeSections;
use crate::manager::config_file::ConfigFile;
use crate::manager::settings_copy::{self, AcceptedScripts};
use crate::manager::steps;

/// Arguments of `muster host sync`.
#[derive(Debug, Args)]
pub(crate) struct SyncArgs {
    /// Id or name of the node to copy the settings from.
    #[arg(long, value_name = "NODE")]
    from: String,
    #[command(flatten)]
    scripts: AcceptedScripts,
    /// Do not ask for confirmation.
    #[arg(short = 'y', long)]
    yes: bool,
    /// Show the differences, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    login: LoginArgs,
    #[command(flatten)]
    output: ResultOutput,
    #[command(flatten)]
    machine: MachineArgs,
}

pub(super) async fn run(args: &SyncArgs) -> anyhow::Result<()> {
    let machine = Machine::lock(&args.machine).await?;
    undo_interrupted(&machine, args.dry_run).await?;
    let config = machine.config()?;
    let (shared, is_needed_for_quorum) = fetch(args, &config).await?;
    let mut files = plan(&machine, &config, &shared, &args.scripts).context("nothing was changed")?;
    let (source, notes) = (&shared.node, &mut files.manager.notes);
    if is_needed_for_quorum && files.services.iter().any(|service| service == NODE) {
        notes.push("the cluster has no quorum while this node restarts".to_owned());
    }
    let notes = std::mem::take(notes);
    let result = |is_changed: bool| json!({ "changed": is_changed, "notes": notes });
    if files.all().is_empty() {
        let notes: String = notes.iter().flat_map(|note| ["note: ", note, "\n"]).collect();
        return args.output.print(&result(false), &format!("{notes}There is nothing to copy from {source}.\n"));
    }
    let mut steps = vec![format!("Write these settings of {source}, and validate them.")];
    steps.extend(files.services.iter().map(|service| format!("Restart {service}, and go back if it fails.")));
    args.output.note(&(steps::describe(&files.all()) + &plan_text(&notes, config.node.name.as_str(), &steps)))?;
    if args.dry_run {
        return args.output.print(&result(false), "This was a dry run. Nothing was changed.\n");
    }
    if !args.yes {
        confirm("Continue")?;
    }
    let copies = apply(&machine, files).await?;
    let text = format!("\nThe settings of {source} are copied. The previous files are in {}.\n", copies.display());
    args.output.print(&result(true), &text)
}

/// Restores the files and services from before an interrupted change, if there was one.
pub(super) async fn undo_interrupted(machine: &Machine, is_dry_run: bool) -> anyhow::Result<()> {
    if let Some(earlier) = CopiedFiles::unfinished(machine)? {
        ensure!(!is_dry_run, "an earlier copy was interrupted; run the command without --dry-run to undo it first");
        progress!("An earlier copy was interrupted, so the previous files return first");
        go_back(machine, &earlier, &earlier.services).await?;
    }
    Ok(())
}

/// Writes the files and restarts their services, or goes back. Returns the directory with the previous files.
pub(super) async fn apply(machine: &Machine, mut files: CopiedFiles) -> anyhow::Result<PathBuf> {
    files.known_faults = daemon_faults(&files).await;
    progress!("Validating the settings");
    let copies = files.begin(machine).context("the host keeps its settings")?;
    for (done, service) in files.services.iter().enumerate() {
        let Err(error) = restart(machine, &files, service).await else { continue };
        progress!("That failed, so the previous files return");
        go_back(machine, &files, &files.services[..=done]).await.with_context(|| format!("{error:#}"))?;
        return Err(error.context("the host has its previous settings again"));
    }
    CopiedFiles::finish(machine)?;
    Ok(copies)
}

/// Returns the settings of the other node, and whether the quorum needs this one.
async fn fetch(args: &SyncArgs, config: &Config) -> anyhow::Result<(SharedSettings, bool)> {
    let mut client = args.login.log_in(config).await?.client;
    let hosts = client.send(GetFailureImpact::request()).await?.items;
    let source = hosts.iter().find(|host| host.name == args.from || host.node_id.to_string() == args.from);
    let source = source.with_context(|| format!("{} is no node: `muster cluster status` lists them", args.from))?;
    ensure!(source.node_id != config.node.id.get(), "{} is this node; name the one to copy from", args.from);
    let mut effects = hosts.iter().filter(|host| host.node_id == config.node.id.get()).flat_map(|host| &host.effects);
    Ok((client.send(GetSharedSettings::request(source.node_id)).await?, effects.any(|effect| effect.kind == "quorum")))
}

fn plan(
    machine: &Machine,
    config: &Config,
    shared: &SharedSettings,
    scripts: &AcceptedScripts,
) -> anyhow::Result<CopiedFiles> {
    let keys = NodeSections::import(&shared.sections)?.changes_for(&NodeSections::read(config)?);
    let (path, mut files) = (machine.file(CONFIG), CopiedFiles::default());
    let mut file = ConfigFile::parse(safe_fs::read(&path)?, &path)?;
    file.change(&keys).context("this node cannot use the settings")?;
    let readable = machine.readable()?;
    ensure!(
        file.config().floating.addresses == config.floating.addresses,
        "floating.addresses differs; run `muster host floating-address` with the addresses of {} first",
        shared.node
    );
    files.node.write(&path, file.into_bytes(), readable)?;
    for (name, content) in keys.iter().flat_map(|key| &key.files) {
        files.secrets.write_secret(&machine.file(name), content, readable)?;
    }
    files.services.extend((!keys.is_empty()).then(|| NODE.to_owned()));
    if let Some(home) = &config.manager {
        (files.home, files.manager) =
            (Some(home.path().to_owned()), settings_copy::plan(config, home, shared, scripts)?);
        // Scripts are secret. The manager reads one each time that it runs it.
        files.services.extend(files.manager.files.iter().any(|file| !file.is_secret).then(|| MANAGER.to_owned()));
    }
    Ok(files)
}

/// Restores the previous files, and restarts the services that may have read the new ones.
async fn go_back(machine: &Machine, files: &CopiedFiles, services: &[String]) -> anyhow::Result<()> {
    files.restore().context("the previous files cannot return")?;
    let mut result = Ok(());
    for service in services {
        result = result.and(restart(machine, files, service).await);
    }
    CopiedFiles::finish(machine)?;
    result.context("the previous files are back, but do not work either")
}

/// Restarts a service, and waits until it works as well as before the copy.
async fn restart(machine: &Machine, files: &CopiedFiles, service: &str) -> anyhow::Result<()> {
    progress!("Restarting {service}");
    systemctl(&["restart", service])?;
    let works = async || {
        if service == NODE {
            return machine::check_ready(&machine.config()?).await.map(drop);
        }
        let new = daemon_faults(files).await.difference(&files.known_faults).next().cloned();
        new.map_or(Ok(()), |check| Err(anyhow!("`muster manager check` finds a fault in \"{check}\"")))
    };
    wait_for(service, START_TIMEOUT, works).await.with_context(|| format!("{service} does not work after the restart"))
}

async fn daemon_faults(files: &CopiedFiles) -> BTreeSet<String> {
    let Some(home) = files.home() else { return BTreeSet::new() };
    check::daemons(&home)
        .await
        .into_iter()
        .filter(|finding| finding.has_failed())
        .map(|finding| finding.check)
        .collect()
}
