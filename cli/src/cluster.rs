//! `muster cluster`: shows and changes the members of a running cluster.

mod args;
mod member;
mod members;
mod node_view;
mod node_wait;
mod rebalance;
mod wait;

use std::time::Duration;

use anyhow::{anyhow, bail, ensure};
use muster_api::Request;
use muster_api::client::{NoMajority, Refusal, is_unavailable};
use muster_api::cluster::{
    AddMember, DrainNode, EndDraining, GetCluster, GetMembers, Members, PromoteMember, RemoveMember, ReplaceSigningKey,
    TransferLeadership,
};
use muster_control::FeatureLevel;

pub use args::ClusterCommand;

use crate::client::{Client, ClusterArgs};
use crate::failure::{Exit, Failure};
use crate::output::print;
use crate::terminal::confirm_at_terminal;
use args::ReplaceArgs;
use node_view::REMEDY;
use node_wait::NodeWait;

/// Interval at which the state of a node is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Runs `muster cluster`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(command: &ClusterCommand) -> Result<(), Failure> {
    if let Some((yes, effect)) = confirmation(command) {
        confirm_at_terminal(yes, &effect).map_err(|error| Failure::new(Exit::Other, error))?;
    }
    let members = match command {
        ClusterCommand::Status(args) => status(&args.cluster).await,
        ClusterCommand::Add(args) => add(&args.cluster, args.node, &args.peer_address, args.wait.timeout).await,
        ClusterCommand::Promote(args) => promote(&args.cluster, args.node, args.wait.timeout).await,
        ClusterCommand::Replace(args) => replace(args).await,
        ClusterCommand::Drain(args) => drain(&args.cluster, args.node, args.undo, args.wait.timeout).await,
        ClusterCommand::Wait(args) => wait::wait(&args.cluster, args.timeout).await,
        ClusterCommand::Restart(args) => wait::restart(&args.wait.cluster, args.wait.timeout).await,
        ClusterCommand::Rebalance(args) => rebalance::rebalance(&args.cluster, args.dry_run).await,
        ClusterCommand::Remove(args) => remove(&args.cluster, args.node).await,
        ClusterCommand::TransferLeader(args) => transfer_leader(&args.cluster, args.to).await,
        ClusterCommand::ReplaceSigningKey(args) => replace_signing_key(&args.cluster).await,
    };
    let shown = members.and_then(|members| Ok(print(&members::table(&members))?));
    shown.map_err(|error| Failure::new(Exit::Other, error))
}

/// Returns the effect that a user at a terminal has to confirm, and whether `--yes` does so. `None` if the command needs no
/// confirmation.
fn confirmation(command: &ClusterCommand) -> Option<(bool, String)> {
    let removal = |node| format!("remove node {node}, which can never join again");
    match command {
        ClusterCommand::Remove(args) => Some((args.yes, removal(args.node))),
        ClusterCommand::Replace(args) => Some((args.yes, removal(args.old))),
        ClusterCommand::Restart(args) => Some((args.yes, "restart all nodes, one after the other".to_owned())),
        _ => None,
    }
}

async fn read_members(client: &mut Client) -> anyhow::Result<Members> {
    client.send(GetMembers::request()).await
}

/// Checks that the log can contain commands for nodes.
fn check_level(members: &Members) -> anyhow::Result<()> {
    let is_supported = members.feature_level >= FeatureLevel::FLEET_MAINTENANCE.get();
    ensure!(is_supported, "not possible before all nodes run this version; `muster cluster status` shows the others");
    Ok(())
}

async fn status(cluster: &ClusterArgs) -> anyhow::Result<Members> {
    let error = match current_status(cluster).await {
        Err(error) if is_unavailable(&error) => error,
        result => return result,
    };
    let Some(view) = cluster.read_stale(GetCluster::request()).await else {
        let hint = "no login is possible now, and only an earlier `muster login` can show the state of one node";
        return Err(match error.downcast_ref::<NoMajority>() {
            Some(lost) => anyhow!("{}; {REMEDY}; {hint}", lost.cause()),
            None if error.is::<Refusal>() => error.context(hint),
            None => error,
        });
    };
    // Scripts must not take old data for the current state. Therefore it goes to standard error, and the command fails.
    eprint!("{}", node_view::table(&view));
    Err(node_view::obstacle(&view).map_or(error, anyhow::Error::msg))
}

async fn current_status(cluster: &ClusterArgs) -> anyhow::Result<Members> {
    read_members(&mut cluster.log_in().await?).await
}

fn add_member(node: u64, peer_address: &str) -> Request<Members> {
    AddMember::request(node).with_compact_parameter("peer_address", peer_address)
}

async fn add(cluster: &ClusterArgs, node: u64, peer_address: &str, timeout: Duration) -> anyhow::Result<Members> {
    let mut client = cluster.log_in().await?;
    client.send(add_member(node, peer_address)).await?;
    eprintln!("node {node} added, waiting until it has caught up");
    caught_up(&mut client, node, timeout).await
}

async fn promote(cluster: &ClusterArgs, node: u64, timeout: Duration) -> anyhow::Result<Members> {
    let mut client = cluster.log_in().await?;
    let seen = caught_up(&mut client, node, timeout).await?;
    client.send(PromoteMember::request(node).with_parameter("set_at", seen.set_at)).await
}

async fn replace(args: &ReplaceArgs) -> anyhow::Result<Members> {
    let ReplaceArgs { old, new, peer_address, .. } = args;
    let mut client = args.cluster.log_in().await?;
    let exchange = PromoteMember::request(new).with_parameter("instead_of", old);
    if members::find(&read_members(&mut client).await?, *old).is_none() {
        // The first attempt may have removed the old node, and its response was lost. Then the new node is a member,
        // and the leader confirms the change.
        return client.send(exchange).await;
    }
    client.send(add_member(*new, peer_address)).await?;
    eprintln!("node {new} added, waiting until it has caught up");
    let seen = caught_up(&mut client, *new, args.wait.timeout).await?;
    client.send(exchange.with_parameter("set_at", seen.set_at)).await
}

async fn drain(cluster: &ClusterArgs, node: u64, undo: bool, timeout: Duration) -> anyhow::Result<Members> {
    let mut client = cluster.log_in().await?;
    client.execute(if undo { EndDraining::request(node) } else { DrainNode::request(node) }).await?;
    let mut wait = NodeWait::new(node, timeout);
    loop {
        let members = read_members(&mut client).await?;
        let Some(member) = members::find(&members, node).filter(|member| !undo && member::agents(member) > 0) else {
            return Ok(members);
        };
        wait.next_poll(member, format!("{} agents remaining", member::agents(member))).await?;
    }
}

async fn remove(cluster: &ClusterArgs, node: u64) -> anyhow::Result<Members> {
    let mut client = cluster.log_in().await?;
    let seen = read_members(&mut client).await?;
    let left = client.send(RemoveMember::request(node).with_parameter("set_at", seen.set_at)).await?;
    if members::find(&seen, node).is_none() {
        eprintln!("node {node} is not a member; its id is blocked, so no node can join with it");
    }
    Ok(left)
}

async fn transfer_leader(cluster: &ClusterArgs, to: Option<u64>) -> anyhow::Result<Members> {
    let mut client = cluster.log_in().await?;
    let from = read_members(&mut client).await?.leader;
    client.send(TransferLeadership::request().with_parameter("from", from).with_optional_parameter("to", to)).await
}

async fn replace_signing_key(cluster: &ClusterArgs) -> anyhow::Result<Members> {
    let mut client = cluster.log_in().await?;
    if read_members(&mut client).await?.feature_level < FeatureLevel::SECURITY_HARDENING.get() {
        bail!(
            "cannot replace the signing key before all nodes run this version; `muster cluster status` shows the others"
        );
    }
    client.send_once(ReplaceSigningKey::request()).await?;
    eprintln!("signing key replaced, all users have to log in again");
    read_members(&mut client).await
}

/// Waits until a node has the log entries of the leader, and prints the progress.
async fn caught_up(client: &mut Client, node: u64, timeout: Duration) -> anyhow::Result<Members> {
    let mut wait = NodeWait::new(node, timeout);
    loop {
        let members = read_members(client).await?;
        let Some(member) = members::find(&members, node) else { bail!("node {node} is not a member of the cluster") };
        if member::has_caught_up(member) {
            return Ok(members);
        }
        wait.next_poll(member, member::progress(member)).await?;
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches, Subcommand};

    use super::*;

    #[test]
    fn a_restart_of_all_nodes_needs_a_confirmation_at_a_terminal() {
        let confirmation = |line: &[&str]| {
            let command = ClusterCommand::augment_subcommands(Command::new("cluster").no_binary_name(true));
            let matches = command.try_get_matches_from(line).unwrap();
            confirmation(&ClusterCommand::from_arg_matches(&matches).unwrap())
        };
        let effect = "restart all nodes, one after the other".to_owned();
        assert_eq!(confirmation(&["restart"]), Some((false, effect.clone())));
        assert_eq!(confirmation(&["restart", "--yes", "--timeout", "1h"]), Some((true, effect)));
        assert_eq!(confirmation(&["wait"]), None);
    }
}
