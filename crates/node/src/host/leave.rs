//! `muster host leave`: removes the node from its cluster, and lets the manager serve agents again.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use clap::Args;
use muster_api::cluster::{ClusterMember, GetMembers, Members};
use muster_cli::output::ResultOutput;
use muster_cli::private_files::{create_dir, write_private};
use muster_cli::terminal::confirm;
use muster_manager::Home;
use muster_manager::setup::{OssecConf, Plan};
use serde_json::json;

use super::journal::{Journal, Stage};
use super::login::{Login, LoginArgs};
use super::machine::{
    self, CONFIG, MANAGER, Machine, MachineArgs, NODE, START_TIMEOUT, STOP_TIMEOUT, interruptible, retry, systemctl,
};
use super::removal::{Removal, was_refused};
use super::way_back::ToMuster;
use super::wazuh_role::{NewMaster, Succession};
use super::{cutover, group_files, hand_back};
use crate::config::Config;
use crate::failure::Exit;
use crate::manager::steps;

/// Events that have waited longer than this, in seconds, show a backlog that a stopping node may not deliver.
const MAX_EVENT_AGE: f64 = 2.0;

/// Time without contact after which a voter counts as down.
const MAX_SILENCE_MS: u64 = 10_000;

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
    /// Finish even if waiting events cannot be sent to the manager. They then raise no alerts.
    #[arg(long)]
    abandon_events: bool,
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
    login: Login,
    members: Members,
}

pub(super) async fn run(args: &LeaveArgs) -> anyhow::Result<()> {
    let machine = Machine::lock(&args.machine).await?;
    let mut journal = Journal::read(&machine)?;
    if journal.stage == Stage::Draft && !machine.file(CONFIG).exists() {
        return args.output.print(&json!({ "changed": false }), "This host has no node. Nothing was changed.\n");
    }
    let archive = journal.archive(&machine);
    journal.no_start |= args.no_start;
    let mut membership = None;
    if journal.stage < Stage::Leaving {
        let config = machine.config()?;
        journal.home = config.manager.as_ref().map(|home| home.path().to_owned()).or(journal.home.take());
        journal.data_dir = Some(config.node.data_dir.clone());
        membership = contact(args, &machine, &journal, &config).await?;
        ensure!(args.master.is_none() || journal.home.is_some(), "--master needs a Wazuh manager on this host");
        let new_master = |address: String| NewMaster { is_this_host: address == config.node.address, address };
        journal.new_master = args.master.clone().map(new_master);
        args.output.note(&plan(args, &machine, &journal, &config, membership.as_ref(), &archive)?)?;
        if !args.yes && !args.dry_run {
            confirm("Continue")?;
        }
        if membership.is_some() && journal.home.is_some() && !args.dry_run && !machine::is_stopped(MANAGER)? {
            progress!("Waiting until the manager has received all events");
            retry(START_TIMEOUT, async || check_no_backlog(&config).await).await.context("nothing was changed")?;
        }
    }
    if args.dry_run {
        return args.output.print(&json!({ "changed": false }), "This was a dry run. Nothing was changed.\n");
    }
    create_dir(&archive).with_context(|| format!("cannot create {}", archive.display()))?;
    let can_run = !machine::is_stopped(NODE)? || (journal.stage == Stage::Leaving && !args.local);
    let mut way_back = ToMuster { stage: can_run.then_some(journal.stage), files: Plan::default() };
    let login = membership.map(|membership| membership.login);
    let handed_over = async {
        let removal = interruptible(hand_over(args, &machine, &mut journal, login, &mut way_back)).await?;
        // No signal ends this step, because a cluster of two voters has no quorum without this node.
        let Some(removal) = removal else { return Ok(()) };
        let stage = way_back.stage.take();
        removal.finish().await.inspect_err(|error| way_back.stage = stage.filter(|_| was_refused(error)))?;
        journal.is_member = false;
        journal.save(&machine)
    };
    if let Err(error) = handed_over.await {
        return Err(way_back.take(&machine, &mut journal, &error).await);
    }
    let waiting = interruptible(clean_up(args, &machine, &journal, &archive)).await;
    let waiting = waiting.map_err(|error| journal.explain(&error))?;
    let manager =
        if journal.home.is_some() && !journal.no_start { " The Wazuh manager is running without it." } else { "" };
    let lost = if waiting > 0 { format!("{waiting} events have not reached the manager.\n") } else { String::new() };
    let text = format!("\nmuster is stopped.{manager}\n{lost}The node's keys and data are in {}.\n", archive.display());
    args.output.print(&json!({ "changed": true, "archive": archive, "abandoned_events": waiting }), &text)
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
        bail!("the cluster has already removed this node; {otherwise}");
    }
    // The manager itself need not run: that it does not may be the very reason to leave.
    if let Some(home) = journal.home().filter(|_| matches!(journal.stage, Stage::Draft | Stage::Complete)) {
        let checked = steps::check(&machine.file(CONFIG), &home, &["node: keys", "node: ruleset"]).await;
        checked.with_context(|| format!("the manager may lack current agents or rules ({otherwise})"))?;
    }
    let mut login = args.login.log_in(config).await?;
    let members = login.client.send(GetMembers::request()).await?;
    Ok(Some(Membership { login, members }))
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
        let voters = || others.iter().filter(|member| member.voter);
        ensure!(voters().count() > 0, "this is the only voter, so the other hosts must leave first");
        let running = voters().filter(|it| it.leader || it.last_contact_ms.is_some_and(|ago| ago < MAX_SILENCE_MS));
        ensure!(
            running.count() > voters().count() / 2,
            "the cluster would lose its quorum; start or remove the voters that are down first"
        );
        let is_witness = |it: &&ClusterMember| it.registered.as_ref().is_some_and(|node| node.witness);
        ensure!(!others.iter().all(is_witness), "only a witness would remain; run `muster host leave` there first");
        let takes_agents = |it: &&ClusterMember| {
            it.registered.as_ref().is_some_and(|node| node.lease_until.is_some() && node.draining_since.is_none())
        };
        let open = membership.iter().flat_map(|it| &it.members.members).filter(takes_agents);
        ensure!(!open.map(|it| it.node_id).eq([id]), "no other node takes agents; start one, or end its drain");
        if voters().count() < 3 {
            notes.push("the remaining cluster has no fault tolerance".to_owned());
        }
        if config.peers.ca_key.is_some() {
            notes.push("this host has ca.key, which another one needs before further hosts can join".to_owned());
        }
    } else if membership.is_some() {
        notes.push("this is the last node, so the cluster ends".to_owned());
    } else if has_served || journal.token.is_some() {
        notes.push(format!("if the cluster still lists this node, run `muster cluster remove --node {id}` there"));
        notes.push("to join again, this host needs a new token".to_owned());
    }
    steps.push("Stop and disable muster.".to_owned());
    if let Some(home) = journal.home() {
        let (conf, undo_notes) = steps::preview_undo(&machine.file(CONFIG), &home, args.force)?;
        if (has_served && !journal.no_start) || journal.new_master.is_some() {
            let succession = Succession {
                was_worker: conf.is_worker(),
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
    if !others.is_empty() {
        steps.push(format!("Remove node {id} from the cluster for good. All API users have to log in again."));
    }
    steps.push(format!("Move the node's configuration and data to {}.", archive.display()));
    Ok(super::draft::plan_text(&notes, config.node.name.as_str(), &steps))
}

async fn check_no_backlog(config: &Config) -> anyhow::Result<()> {
    let metrics = machine::check_ready(config).await?;
    let age = |line: &str| line.strip_prefix("muster_agent_events_oldest_seconds ")?.parse::<f64>().ok();
    let age = metrics.lines().find_map(age).context("the node does not report its waiting events")?;
    ensure!(age <= MAX_EVENT_AGE, "events have been waiting for the manager for {age:.0} s");
    Ok(())
}

/// Does all that can still be taken back, so that Wazuh serves the agents. Returns the removal, if one is still needed.
async fn hand_over<'a>(
    args: &LeaveArgs,
    machine: &'a Machine,
    journal: &mut Journal,
    login: Option<Login>,
    way_back: &mut ToMuster,
) -> anyhow::Result<Option<Removal<'a>>> {
    let archive = journal.archive(machine);
    journal.is_member &= !args.local;
    if journal.stage < Stage::Removed {
        let has_cluster = login.is_some() || (journal.stage == Stage::Leaving && !args.local);
        journal.advance(machine, if has_cluster { Stage::Leaving } else { Stage::Removed })?;
    }
    hand_back::stop_node()?;
    if journal.stage == Stage::Restored {
        start_manager(journal)?; // the agents must not wait for a cluster that may be down
    }
    let mut removal = None;
    if journal.stage == Stage::Leaving || journal.is_member {
        removal = Removal::begin(machine, journal, login, &args.login).await?;
        way_back.stage.take_if(|_| removal.is_none());
    }
    if let Some(mut begun) = removal.take() {
        if let Some(home) = journal.home().filter(|_| journal.stage == Stage::Leaving) {
            begun.export_groups(&home, &archive.join("groups"))?;
        }
        // The last node gives its port for peers to the Wazuh master.
        if begun.is_needed().await? { removal = Some(begun) } else { begun.skip().await? }
    }
    journal.is_member = removal.is_some();
    if let Some(home) = journal.home().filter(|_| journal.stage < Stage::Restored) {
        restore_manager(args, machine, journal, &home, &archive, &mut way_back.files).await?;
    }
    journal.advance(machine, Stage::Restored)?;
    start_manager(journal)?;
    Ok(removal)
}

/// Gives a restored manager its role, and starts it unless it has to stay stopped.
fn start_manager(journal: &Journal) -> anyhow::Result<()> {
    let Some(home) = journal.home() else { return Ok(()) };
    if let Some(master) = &journal.new_master {
        OssecConf::read(&home)?.set_master(&master.address, master.is_this_host)?;
    }
    if journal.no_start {
        return Ok(());
    }
    progress!("Starting the Wazuh manager");
    machine::start(MANAGER)
}

/// Stops the manager, and gives it the exported groups and its previous configuration.
async fn restore_manager(
    args: &LeaveArgs,
    machine: &Machine,
    journal: &Journal,
    home: &Home,
    archive: &Path,
    previous: &mut Plan,
) -> anyhow::Result<()> {
    if journal.no_start {
        deliver_events(args, machine, home).await?; // this is the last chance
        // After a reboot, a former master would assign agent ids beside the cluster.
        systemctl(&["disable", "--quiet", "--now", MANAGER])?;
    }
    if steps::has_setup(home)? {
        cutover::stop_manager(home)?;
        progress!("Restoring the manager");
        let (export, name) = (archive.join("groups"), archive.file_name().unwrap_or_default());
        if export.exists() {
            group_files::restore(&export, home, &home.join("etc/muster-previous-groups").join(name))?;
        }
        if let Ok(keys) = std::fs::read(home.client_keys()) {
            write_private(&archive.join("client.keys"), &keys)?; // a later `join` compares them
        }
        steps::undo_manager(&machine.file(CONFIG), home, args.force, previous)?;
    }
    let is_set_up = journal.is_manager_set_up()?;
    ensure!(!is_set_up, "ossec.conf has no <remote> block for agents, and there is no copy to restore it from");
    Ok(())
}

/// Returns the number of events that the operator gives up.
async fn deliver_events(args: &LeaveArgs, machine: &Machine, home: &Home) -> anyhow::Result<u64> {
    let waiting = hand_back::deliver_events(&machine.config()?, home).await?;
    ensure!(
        waiting == 0 || args.abandon_events,
        "{waiting} events of agents still wait, because the manager does not take them; start it, or add \
         --abandon-events to do without their alerts"
    );
    Ok(waiting)
}

/// Empties the spool, and archives the node. Returns the number of abandoned events.
async fn clean_up(args: &LeaveArgs, machine: &Machine, journal: &Journal, archive: &Path) -> anyhow::Result<u64> {
    let waiting = match journal.home().filter(|_| machine.config().is_ok()) {
        Some(home) => deliver_events(args, machine, &home).await?,
        None => 0,
    };
    hand_back::archive_node(machine, journal, archive, args.force)?;
    Ok(waiting)
}
