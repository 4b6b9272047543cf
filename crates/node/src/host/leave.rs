//! `muster host leave`: removes the node from its cluster, and lets the manager serve agents again.
//!
//! A temporary node takes the place of the service, and exports the group files. The command then undoes the manager's
//! setup, and starts the manager. It removes the node only after that, so muster can run again if Wazuh does not start.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use clap::Args;
use muster_api::cluster::{ClusterMember, GetMembers, Members};
use muster_cli::output::ResultOutput;
use muster_cli::terminal::confirm;
use muster_manager::Interface;
use muster_manager::setup::OssecConf;
use serde_json::json;

use super::address;
use super::floating::own_addresses;
use super::journal::Journal;
use super::login::{Login, LoginArgs};
use super::machine::{self, CONFIG, MANAGER, Machine, MachineArgs, NODE, START_TIMEOUT, STOP_TIMEOUT, wait_for};
use super::planner::{Run, with_current_manager};
use super::runner::{Options, Runner, observe};
use super::state::{Membership, Origin, Stage, State};
use super::wazuh_role::{NewMaster, WazuhRole};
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
    /// then gets the group files on the node's disk.
    #[arg(long)]
    local: bool,
    /// Leave the manager stopped and disabled. Use this to retire the host, or before another `muster host join`.
    #[arg(long)]
    no_start: bool,
    /// Address of the Wazuh master, if its host was replaced or has a new address. If you pass this host's own
    /// node.address, its manager becomes the master, and this host must leave last.
    #[arg(long, value_name = "HOST", value_parser = muster_net::host::host, conflicts_with = "no_start")]
    master: Option<String>,
    /// Finish even if events queued on disk cannot be delivered to the manager. These events will raise no alerts.
    #[arg(long)]
    abandon_events: bool,
    /// Restore the original files even if you have edited lines that muster's setup wrote. Your edited copy is kept
    /// next to each file. With --local, also continue if the group files on the node's disk are unreadable.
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
struct Cluster {
    login: Login,
    members: Members,
}

pub(super) async fn run(args: &LeaveArgs) -> anyhow::Result<()> {
    let machine = Machine::lock(&args.machine).await?;
    let mut journal = Journal::read(&machine)?;
    if journal.state.stage == Stage::Draft && !machine.file(CONFIG).exists() {
        return args.output.print(&json!({ "changed": false }), "This host has no node. Nothing was changed.\n");
    }
    let (state, login) = match journal.state.stage < Stage::Leaving {
        true => decide(args, &machine, &mut journal).await?,
        false => (journal.state.leaving(Membership::Unknown, args.local, args.no_start), None),
    };
    if args.dry_run {
        return args.output.print(&json!({ "changed": false }), "This was a dry run. Nothing was changed.\n");
    }
    let (run, archive) = (Run::leave(journal.state, state, observe(&journal)?), journal.archive(&machine));
    let manager =
        if journal.home.is_some() && state.starts_manager() { " The Wazuh manager is running without it." } else { "" };
    journal.record(&machine, state)?;
    let options = Options {
        login: Some(&args.login),
        force: args.force,
        abandon_events: args.abandon_events,
        ..Options::default()
    };
    let mut runner = Runner::new(&machine, &mut journal, options);
    runner.login = login;
    runner.execute(run).await?;
    let waiting = runner.waiting_events;
    let lost = if waiting > 0 { format!("{waiting} events have not reached the manager.\n") } else { String::new() };
    let (addresses, shown) = (&runner.address_notes, archive.display());
    let text = format!("\nmuster is stopped.{manager}\n{lost}The node's keys and data are in {shown}.\n{addresses}");
    args.output.print(&json!({ "changed": true, "archive": archive, "abandoned_events": waiting, "notes": Vec::from_iter(addresses.lines()) }), &text)
}

/// Checks the host, shows the plan, and asks. Returns the state to record, and the login at the node.
async fn decide(args: &LeaveArgs, machine: &Machine, journal: &mut Journal) -> anyhow::Result<(State, Option<Login>)> {
    let config = machine.config()?;
    journal.home = config.manager.as_ref().map(|home| home.path().to_owned()).or(journal.home.take());
    (journal.data_dir, journal.archive) = (Some(config.node.data_dir.clone()), None);
    let cluster = contact(args, machine, journal, &config).await?;
    ensure!(args.master.is_none() || journal.home.is_some(), "--master needs a Wazuh manager on this host");
    let new_master = |address: String| NewMaster { is_this_host: address == config.node.address, address };
    journal.new_master = args.master.clone().map(new_master);
    let membership = match cluster.as_ref().map(|cluster| cluster.members.members.len()) {
        None => Membership::Unknown,
        Some(1) => Membership::Last,
        Some(_) => Membership::WithOthers,
    };
    let state = with_current_manager(journal.state, observe(journal)?).leaving(membership, args.local, args.no_start);
    let has_addresses = !config.floating.addresses.is_empty() && !config.node.witness;
    let state = if has_addresses && journal.becomes_master(machine, args.force)? { state.with_master() } else { state };
    own_addresses::check_no_ssh(&config.floating.addresses)?;
    let archive = journal.archive(machine);
    args.output.note(&plan(args, machine, journal, state, &config, cluster.as_ref(), &archive)?)?;
    if !args.yes && !args.dry_run {
        confirm("Continue")?;
    }
    if cluster.is_some() && journal.home.is_some() && !args.dry_run && !machine::is_stopped(MANAGER)? {
        progress!("Waiting until the manager has received all events");
        let has_no_backlog = async || check_no_backlog(&config).await;
        wait_for("the manager", START_TIMEOUT, has_no_backlog).await.context("nothing was changed")?;
    }
    Ok((state, cluster.map(|cluster| cluster.login)))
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
) -> anyhow::Result<Option<Cluster>> {
    let otherwise = "to leave without the cluster, add --local";
    if args.local || !journal.state.has_served() {
        return Ok(None);
    }
    let is_between_nodes = matches!(journal.state.stage, Stage::Replacing | Stage::Confirmed);
    ensure!(!is_between_nodes, "this host is moving to a restored cluster; repeat that command, or {otherwise}");
    let is_running = async || {
        let is_running = !machine::is_stopped(NODE)?;
        if is_running {
            machine::check_ready(config).await?;
        }
        anyhow::Ok(is_running)
    };
    if !wait_for("the node", STOP_TIMEOUT, is_running)
        .await
        .with_context(|| format!("the node is not ready ({otherwise})"))?
    {
        ensure!(was_removed()?, "the node is not running; start it with `systemctl start muster`, or {otherwise}");
        bail!("the cluster has already removed this node; {otherwise}");
    }
    // The manager itself need not run: that it does not may be the very reason to leave.
    if let Some(home) = journal.home().filter(|_| !journal.state.is_unfinished()) {
        let mut faults = steps::faults(&machine.file(CONFIG), &home).await?.into_iter();
        let checked = faults.find(|fault| fault.is_in(&[Interface::Keys, Interface::Ruleset])).map_or(Ok(()), Err);
        checked.with_context(|| format!("the manager may lack current agents or rules ({otherwise})"))?;
    }
    let mut login = args.login.log_in(config).await?;
    let members = login.client.send(GetMembers::request()).await?;
    Ok(Some(Cluster { login, members }))
}

fn plan(
    args: &LeaveArgs,
    machine: &Machine,
    journal: &Journal,
    state: State,
    config: &Config,
    cluster: Option<&Cluster>,
    archive: &Path,
) -> anyhow::Result<String> {
    let (id, has_served) = (config.node.id.get(), journal.state.has_served());
    let others: Vec<_> = cluster.iter().flat_map(|it| &it.members.members).filter(|it| it.node_id != id).collect();
    let (mut notes, mut steps) = (Vec::new(), Vec::new());
    if !others.is_empty() {
        let voters = || others.iter().filter(|member| member.voter);
        ensure!(
            voters().count() > 0,
            "this is the only voter, so the other hosts must leave first, unless `muster cluster promote` gives one a vote"
        );
        let running = voters().filter(|it| it.leader || it.last_contact_ms.is_some_and(|ago| ago < MAX_SILENCE_MS));
        ensure!(
            running.count() > voters().count() / 2,
            "the cluster would lose its quorum; start or remove the voters that are down first"
        );
        let is_witness = |it: &&ClusterMember| it.registered.as_ref().is_some_and(|node| node.witness && !node.standby);
        ensure!(!others.iter().all(is_witness), "only a witness would remain; run `muster host leave` there first");
        let takes_agents = |it: &&ClusterMember| {
            it.registered
                .as_ref()
                .is_some_and(|node| node.lease_until.is_some() && (node.draining_since.is_none() || node.standby))
        };
        let open = cluster.iter().flat_map(|it| &it.members.members).filter(takes_agents);
        ensure!(!open.map(|it| it.node_id).eq([id]), "no other node takes agents; start one, or end its drain");
        if voters().count() < 3 {
            notes.push("the remaining cluster has no fault tolerance".to_owned());
        }
        if config.peers.ca_key.is_some() {
            notes.push("this host has ca.key, which another one needs before further hosts can join".to_owned());
        }
    } else if cluster.is_some() {
        notes.push("this is the last node, so the cluster ends".to_owned());
    } else if has_served || journal.token.is_some() {
        notes.push(format!(
            "if the cluster still lists this node, run `muster cluster remove --node {id} --discard-events` there"
        ));
        notes.push("to join again, this host needs a new token".to_owned());
    }
    steps.push("Stop and disable muster.".to_owned());
    let kept = journal.taken.kept(state, config);
    for address in config.floating.addresses.iter().filter(|_| !config.node.witness) {
        if kept.addresses.contains(address) {
            let kind = if kept.primary == Some(*address) { "the primary" } else { "an ordinary" };
            steps.push(format!("Make {address} {kind} address of this host, unless another machine responds on it."));
        } else if others.is_empty() {
            notes.push(format!("the floating address {address} ends with the last node, and its agents go offline"));
        }
    }
    if state.keeps_addresses && !kept.addresses.is_empty() && cluster.is_none() {
        if let Some((address, _)) = own_addresses::on_other_machines(&kept.addresses)?.first() {
            bail!(
                "another host still holds {address}, which this manager needs for its agents; run `muster host leave` on \
                 the other hosts first, or add --no-start"
            );
        }
        let warning = "warning: a host that is down now would take the floating addresses again; before such a host is \
                       back on the network, run `systemctl disable --now muster` there";
        notes.push(warning.to_owned());
    }
    if kept.addresses.len() > 1 && config.channel.has_udp() {
        notes.push("Wazuh replies to UDP agents only from the host's primary address".to_owned());
    }
    if let Some(home) = journal.home() {
        let (conf, undo_notes) = steps::preview_undo(&machine.file(CONFIG), &home, args.force, state.undo())?;
        if (has_served && state.may_run_manager(journal.origin())) || journal.new_master.is_some() {
            notes.extend(check_role(journal, &conf, cluster.map(|_| &others[..]))?.map(str::to_owned));
        }
        if has_served && state.is_rollback && journal.own_keys.is_some() {
            notes.push(
                "the setup is unfinished, so the manager gets back the client.keys that it had before".to_owned(),
            );
        }
        notes.extend(undo_notes);
        if cluster.is_some() {
            steps.push("Give the manager the current group files.".to_owned());
        } else if has_served && !state.is_rollback {
            steps.push("Give the manager the group files on this node's disk.".to_owned());
        } else if has_served && state.starts_manager() {
            notes.push("agents will get the group files that this manager had before muster".to_owned());
        }
        let then = match state.starts_manager() {
            true => "start it",
            false if state.no_start => "leave it stopped and disabled",
            false => "leave it stopped, as it was before",
        };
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

/// Checks that the manager may start with its restored `ossec.conf`. `others` are the remaining members, if known.
fn check_role(
    journal: &Journal,
    conf: &OssecConf,
    others: Option<&[&ClusterMember]>,
) -> anyhow::Result<Option<&'static str>> {
    let outdated_address = match others.filter(|_| journal.new_master.is_none()) {
        None => None,
        Some(others) if conf.is_worker() => {
            conf.master_address().filter(|host| !address::leads_to_member(host, others))
        }
        Some(_) => address::lost_bind_address(conf),
    };
    ensure!(
        journal.new_master.as_ref().is_none_or(|master| master.is_this_host) || conf.cluster_name().is_some(),
        "this manager did not belong to a Wazuh cluster, so --master can only be its own node.address"
    );
    let role = WazuhRole {
        was_worker: conf.is_worker(),
        others: others.map(|others| others.iter().map(|member| member.node_id).collect()),
        is_master_node_1: journal.origin() == Origin::Join && !journal.state.replaces_node,
        cluster_continues: was_removed()? || journal.state.is_between_clusters(),
        outdated_address,
        new_master: journal.new_master.as_ref(),
    };
    let note = role.check()?;
    // Without the cluster, the master cannot be asked. The rollback of a `join` takes the cluster's agents back.
    let has_joined = role.is_master_node_1 && !journal.state.is_unfinished();
    ensure!(
        others.is_some() || !has_joined || role.was_worker || role.new_master.is_some(),
        "this manager was never a Wazuh worker, and would start as a second master; add --no-start, or --master with its \
         own node.address if no other host becomes the master"
    );
    Ok(note)
}

async fn check_no_backlog(config: &Config) -> anyhow::Result<()> {
    let metrics = machine::check_ready(config).await?;
    let age = |line: &str| line.strip_prefix("muster_agent_events_oldest_seconds ")?.parse::<f64>().ok();
    let age = metrics.lines().find_map(age).context("the node does not report its waiting events")?;
    ensure!(age <= MAX_EVENT_AGE, "events have been waiting for the manager for {age:.0} s");
    Ok(())
}
