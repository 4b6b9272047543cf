//! `muster host leave`: removes the node from its cluster, and lets the manager serve agents again.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use clap::Args;
use muster_api::client::Refusal;
use muster_api::cluster::{GetMembers, Members, RemoveMember};
use muster_cli::output::ResultOutput;
use muster_cli::private_files::{create_dir, write_private};
use muster_cli::terminal::confirm;
use muster_manager::setup::OssecConf;
use serde_json::json;

use super::journal::{self, Journal, Stage};
use super::login::{Login, LoginArgs};
use super::machine::{
    self, CONFIG, MANAGER, Machine, MachineArgs, NODE, START_TIMEOUT, STOP_TIMEOUT, retry, systemctl,
};
use super::succession::{NewMaster, Succession};
use super::{cutover, group_files};
use crate::config::Config;
use crate::failure::Exit;
use crate::manager::steps;

/// Events that have waited longer than this, in seconds, show a backlog that a stopping node may not deliver.
const MAX_EVENT_AGE: f64 = 2.0;

/// Arguments of `muster host leave`.
#[derive(Debug, Args)]
pub(crate) struct LeaveArgs {
    /// Do not contact the cluster, for example because it has no quorum or has already removed this node. The manager
    /// then keeps the group files that it had before muster.
    #[arg(long)]
    local: bool,
    /// Leave the manager stopped and disabled. Use this to retire the host, or before another `muster host join`.
    #[arg(long)]
    no_start: bool,
    /// Address of the Wazuh master, for a former worker whose master's host was replaced. If this is the node.address of
    /// this host, its manager becomes the master, and it must leave last.
    #[arg(long, value_name = "HOST", value_parser = muster_net::host::host, conflicts_with = "no_start")]
    master: Option<String>,
    /// Also restore files in which you edited lines of the setup. Your version is kept beside each of them.
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation.
    #[arg(short = 'y', long)]
    yes: bool,
    /// Run the checks, show the plan, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    login: LoginArgs,
    #[command(flatten)]
    output: ResultOutput,
    #[command(flatten)]
    machine: MachineArgs,
}

/// The node and its cluster.
struct Membership {
    config: Config,
    login: Login,
    members: Members,
}

pub(super) async fn run(args: &LeaveArgs) -> anyhow::Result<()> {
    let machine = Machine::lock(&args.machine).await?;
    let mut journal = Journal::read(&machine)?;
    if journal.stage == Stage::Draft && !machine.file(CONFIG).exists() {
        return args.output.print(&json!({ "changed": false }), "This host has no node. Nothing was changed.\n");
    }
    let now = time::OffsetDateTime::now_utc();
    let name = format!("{}T{:02}{:02}{:02}Z", now.date(), now.hour(), now.minute(), now.second());
    let archive = machine.path(machine::ARCHIVES).join(journal.archive.get_or_insert(name));
    journal.no_start |= args.no_start;
    let mut membership = None;
    if journal.stage < Stage::Removed {
        let config = machine.config()?;
        journal.home = config.manager.as_ref().map(|home| home.path().to_owned()).or(journal.home.take());
        journal.data_dir = Some(config.node.data_dir.clone());
        membership = contact(args, &machine, &journal, &config).await?;
        if journal.stage < Stage::Leaving {
            ensure!(args.master.is_none() || journal.home.is_some(), "--master needs a Wazuh manager on this host");
            let new_master = |address: String| NewMaster { is_this_host: address == config.node.address, address };
            journal.new_master = args.master.clone().map(new_master);
            args.output.note(&plan(args, &machine, &journal, &config, membership.as_ref(), &archive)?)?;
            if !args.yes && !args.dry_run {
                confirm("Continue")?;
            }
        }
    }
    if args.dry_run {
        return args.output.print(&json!({ "changed": false }), "This was a dry run. Nothing was changed.\n");
    }
    create_dir(&archive).with_context(|| format!("cannot create {}", archive.display()))?;
    if let Some(membership) = membership {
        leave_cluster(&machine, &mut journal, membership, &archive).await?;
    }
    restore(args, &machine, &mut journal, &archive).map_err(|error| journal.explain(&error))?;
    let manager =
        if journal.home.is_some() && !journal.no_start { " The Wazuh manager is running without it." } else { "" };
    let text = format!("\nmuster is stopped.{manager}\nThe node's keys and data are in {}.\n", archive.display());
    args.output.print(&json!({ "changed": true, "archive": archive }), &text)
}

/// Returns whether the node has ended because its cluster removed it.
fn was_removed() -> anyhow::Result<bool> {
    Ok(machine::is_stopped(NODE)? && machine::property(NODE, "ExecMainStatus")? == (Exit::Removed as u8).to_string())
}

/// Logs in, unless the host can leave without its cluster.
async fn contact(
    args: &LeaveArgs,
    machine: &Machine,
    journal: &Journal,
    config: &Config,
) -> anyhow::Result<Option<Membership>> {
    if args.local || journal.stage == Stage::Confirmed {
        return Ok(None);
    }
    let is_running = async || {
        let is_running = !machine::is_stopped(NODE)?;
        if is_running {
            machine::check_ready(config).await?;
        }
        anyhow::Ok(is_running)
    };
    let otherwise = "to leave without the cluster and its current group files, add --local";
    if !retry(STOP_TIMEOUT, is_running).await.with_context(|| format!("the node is not ready ({otherwise})"))? {
        ensure!(was_removed()?, "the node is not running; start it with `systemctl start muster`, or {otherwise}");
        ensure!(journal.stage == Stage::Leaving, "the cluster has already removed this node; {otherwise}");
        return Ok(None);
    }
    // After an unfinished setup, a manager that does not start may be the very reason to roll back.
    if let Some(home) = journal.home().filter(|_| matches!(journal.stage, Stage::Draft | Stage::Complete)) {
        let checked = steps::check(&machine.file(CONFIG), &home, "node: ").await;
        checked.with_context(|| format!("the manager may lack current agents or rules ({otherwise})"))?;
    }
    let mut login = args.login.log_in(config).await?;
    let members = login.client.send(GetMembers::request()).await?;
    Ok(Some(Membership { config: config.clone(), login, members }))
}

fn plan(
    args: &LeaveArgs,
    machine: &Machine,
    journal: &Journal,
    config: &Config,
    membership: Option<&Membership>,
    archive: &Path,
) -> anyhow::Result<String> {
    let (id, has_served) = (config.node.id.get(), journal.stage != Stage::Confirmed);
    let others: Vec<_> = membership.iter().flat_map(|it| &it.members.members).filter(|it| it.node_id != id).collect();
    let (mut notes, mut steps) = (Vec::new(), Vec::new());
    if !others.is_empty() {
        ensure!(
            others.iter().any(|member| member.voter),
            "this is the only voter, so the other hosts must leave first"
        );
        steps.push(format!("Remove node {id} from the cluster for good. All API users have to log in again."));
        if others.iter().filter(|member| member.voter).count() < 3 {
            notes.push("the remaining cluster has no fault tolerance".to_owned());
        }
        if config.peers.ca_key.is_some() {
            notes.push("this host has ca.key, which another one needs before further hosts can join".to_owned());
        }
    } else if membership.is_some() {
        notes.push("this is the last node, so the cluster ends".to_owned());
    } else if has_served || journal.token.is_some() {
        notes.push(format!("if the cluster still lists this node, run `muster cluster remove --node {id}` there"));
    }
    steps.push("Stop and disable muster.".to_owned());
    if let Some(home) = journal.home() {
        let (conf, undo_notes) = steps::preview_undo(&machine.file(CONFIG), &home, args.force)?;
        if (has_served && !journal.no_start) || journal.new_master.is_some() {
            let succession = Succession {
                was_worker: conf.cluster_option("node_type").as_deref() == Some("worker"),
                others: membership.map(|_| others.iter().map(|member| member.node_id).collect()),
                has_joined: journal.token.is_some(),
                was_removed: was_removed()?,
                new_master: journal.new_master.as_ref(),
            };
            notes.extend(succession.check()?.map(str::to_owned));
        }
        notes.extend(undo_notes);
        if membership.is_some() {
            steps.push("Give the manager the current group files.".to_owned());
            notes.push("changes to API users and roles since the import do not return to Wazuh".to_owned());
        } else if has_served && !journal.no_start {
            notes.push("agents will get the group files that this manager had before muster".to_owned());
        }
        let then = if journal.no_start { "leave it stopped and disabled" } else { "start it" };
        let role = journal.new_master.as_ref().map_or_else(String::new, |master| match master.is_this_host {
            true => " make it the master,".to_owned(),
            false => format!(" give it the master {},", master.address),
        });
        steps.push(format!("Restore the manager's previous configuration,{role} and {then}."));
    }
    steps.push(format!("Move the node's configuration and data to {}.", archive.display()));
    Ok(super::draft::plan_text(&notes, config.node.name.as_str(), &steps))
}

async fn leave_cluster(
    machine: &Machine,
    journal: &mut Journal,
    Membership { config, mut login, members }: Membership,
    archive: &Path,
) -> anyhow::Result<()> {
    let unchanged = "the node is still a member, and the manager is unchanged";
    if let Some(home) = journal.home() {
        if !machine::is_stopped(MANAGER)? {
            eprintln!("Waiting until the manager has received all events");
            retry(START_TIMEOUT, async || check_no_backlog(&config).await).await.context(unchanged)?;
        }
        eprintln!("Exporting the group files");
        let (fresh, export) = (archive.join("groups.new"), archive.join("groups"));
        machine::remove(&fresh)?;
        machine::output(login.command("export")?.arg("--groups").arg(&fresh)).context(unchanged)?;
        group_files::check_complete(&fresh, &home).context(unchanged)?;
        machine::remove(&export)?;
        std::fs::rename(fresh, export)?;
    }
    let id = config.node.id.get();
    if members.members.iter().all(|member| member.node_id == id) {
        return Ok(());
    }
    let before = journal.stage;
    journal.advance(machine, Stage::Leaving)?;
    eprintln!("Removing the node from the cluster");
    // The node may end before it responds.
    let has_ended = async || was_removed()?.then_some(()).context("the node is still running");
    let result = tokio::select! {
        result = login.client.execute(RemoveMember::request(id)) => result,
        result = retry(START_TIMEOUT, has_ended) => result,
    };
    let refusal = result.as_ref().err().and_then(|error| error.downcast_ref::<Refusal>());
    if refusal.is_some_and(|refusal| matches!(refusal.status.as_u16(), 403 | 409)) {
        machine::remove(archive)?; // it has only the export, which would be outdated next time
        (journal.archive, journal.no_start) = (None, false);
        match before {
            Stage::Draft => machine::remove(&machine.file(journal::FILE))?, // the host was set up by hand
            stage => journal.advance(machine, stage)?,
        }
        return result.context("the cluster refused to remove the node");
    }
    result.map_err(|error| journal.explain(&error))
}

async fn check_no_backlog(config: &Config) -> anyhow::Result<()> {
    let metrics = machine::check_ready(config).await?;
    let age = |line: &str| line.strip_prefix("muster_agent_events_oldest_seconds ")?.parse::<f64>().ok();
    let age = metrics.lines().find_map(age).context("the node does not report its waiting events")?;
    ensure!(age <= MAX_EVENT_AGE, "events have been waiting for the manager for {age:.0} s");
    Ok(())
}

/// Does everything that needs no cluster.
fn restore(args: &LeaveArgs, machine: &Machine, journal: &mut Journal, archive: &Path) -> anyhow::Result<()> {
    if journal.stage < Stage::Restored {
        journal.advance(machine, Stage::Removed)?;
        eprintln!("Stopping muster");
        systemctl(&["disable", "--quiet", "--now", NODE])?;
        if journal.home.is_some() && journal.no_start {
            // After a reboot, a former master would assign agent ids beside the cluster.
            systemctl(&["disable", "--quiet", "--now", MANAGER])?;
        }
        if let Some(home) = journal.home()
            && steps::has_setup(&home)?
        {
            cutover::stop_manager(&home)?;
            eprintln!("Restoring the manager");
            let (export, name) = (archive.join("groups"), archive.file_name().unwrap_or_default());
            if export.exists() {
                group_files::restore(&export, &home, &home.join("etc/muster-previous-groups").join(name))?;
            }
            if let Ok(keys) = std::fs::read(home.client_keys()) {
                write_private(&archive.join("client.keys"), &keys)?; // a later `join` compares them
            }
            steps::undo(&machine.file(CONFIG), &home, args.force)?;
        }
        let is_set_up = journal.is_manager_set_up()?;
        ensure!(!is_set_up, "ossec.conf has no <remote> block for agents, and there is no copy to restore it from");
        if let (Some(home), Some(master)) = (journal.home(), &journal.new_master) {
            OssecConf::read(&home)?.set_master(&master.address, master.is_this_host)?;
        }
        journal.advance(machine, Stage::Restored)?;
    }
    systemctl(&["daemon-reload"])?;
    let _ = systemctl(&["reset-failed", NODE]); // this fails if systemd has unloaded the service
    if journal.home.is_some() && !journal.no_start {
        eprintln!("Starting the Wazuh manager");
        systemctl(&["start", MANAGER])?;
    }
    // The data directory may be a mount point, so its entries move one by one.
    let data = journal.data_dir.as_deref().map(machine::contents).transpose()?.unwrap_or_default();
    move_into(&archive.join("data"), data)?;
    let files = journal.files.iter().map(String::as_str).chain([CONFIG]).map(|name| machine.file(name));
    move_into(&archive.join("config"), files.collect())?;
    machine::remove(&machine.file(journal::FILE))
}

/// Uses `mv`, which also moves between file systems.
fn move_into(directory: &Path, paths: Vec<PathBuf>) -> anyhow::Result<()> {
    create_dir(directory)?;
    for path in paths.into_iter().filter(|path| path.exists()) {
        machine::output(Command::new("mv").args(["--backup=numbered", "--target-directory"]).arg(directory).arg(path))?;
    }
    Ok(())
}
