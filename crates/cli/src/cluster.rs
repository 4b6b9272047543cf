//! `muster cluster`: shows and changes the members of a running cluster.

mod args;
mod comparison;
pub mod debug;
mod drain;
mod host;
mod impact;
mod join_tokens;
mod member;
mod members;
mod node_view;
mod node_wait;
pub mod readiness;
mod rebalance;
mod wait;

use std::time::Duration;

use anyhow::{anyhow, bail};
use muster_api::Request;
use muster_api::client::{NoMajority, Refusal, is_unavailable};
use muster_api::cluster::{
    AddMember, AddMemberQuery, GetCluster, GetMembers, LeadershipQuery, Members, PromoteMember, PromotionQuery,
    RemovalQuery, RemoveMember, ReplaceSigningKey, TransferLeadership,
};

pub use args::ClusterCommand;
pub use wait::check_reconnected;

use crate::client::{Client, ClusterArgs, CommonArgs, names};
use crate::failure::{Exit, Failure};
use crate::terminal::confirm_at_terminal;
use args::{AddArgs, PromoteArgs, RemoveArgs, ReplaceArgs, SetAddressArgs};
use node_view::REMEDY;
use node_wait::NodeWait;

/// Runs `muster cluster`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(command: &ClusterCommand) -> Result<(), Failure> {
    execute(command).await.map_err(|error| Failure::new(Exit::Other, error))
}

async fn execute(command: &ClusterCommand) -> anyhow::Result<()> {
    let (common, members) = match command {
        ClusterCommand::Logs(args) => return host::logs(args).await,
        ClusterCommand::Daemons(args) => return host::daemons(args).await,
        ClusterCommand::Stats(args) => return host::statistics(args).await,
        ClusterCommand::CheckConfig(args) => return host::check_config(args).await,
        ClusterCommand::ShowConfig(args) => return host::show_config(args).await,
        ClusterCommand::PutConfig(args) => return host::put_config(args).await,
        ClusterCommand::Drain(args) => return drain::run(args).await,
        ClusterCommand::Impact(args) => return impact::run(args).await,
        ClusterCommand::Compare(args) => return comparison::compare(args).await,
        ClusterCommand::Tokens(command) => return join_tokens::run(command).await,
        ClusterCommand::Remove(args) if args.confirm.dry_run => return preview(&args.common, &args.node, "").await,
        ClusterCommand::Replace(args) if args.confirm.dry_run => {
            return preview(&args.common, &args.old, &format!("add node {} and ", args.new)).await;
        }
        ClusterCommand::Status(common) => (common, status(&common.cluster).await?),
        ClusterCommand::Add(args) => (&args.common, add(args).await?),
        ClusterCommand::Promote(args) => (&args.common, promote(args).await?),
        ClusterCommand::Replace(args) => (&args.common, replace(args).await?),
        ClusterCommand::SetAddress(args) => (&args.common, set_address(args).await?),
        ClusterCommand::Wait(args) => (&args.common, wait::wait(&args.common.cluster, args.timeout).await?),
        ClusterCommand::Restart(args) => (&args.wait.common, wait::restart(args).await?),
        ClusterCommand::Rebalance(args) => {
            (&args.common, rebalance::rebalance(&args.common.cluster, args.dry_run).await?)
        }
        ClusterCommand::Remove(args) => (&args.common, remove(args).await?),
        ClusterCommand::TransferLeader(args) => {
            (&args.common, transfer_leader(&args.common.cluster, args.to.as_deref()).await?)
        }
        ClusterCommand::ReplaceSigningKey(common) => (common, replace_signing_key(&common.cluster).await?),
    };
    common.output.print(&members, &members::table(&members))
}

/// Returns the id of a node to remove, and a description of the removal.
///
/// An id need not belong to a member: the removal then blocks it, or repeats an earlier removal.
fn removal(members: &Members, node: &str) -> anyhow::Result<(u64, String)> {
    let (id, name) = match names::member(&members.members, node) {
        Ok(member) => (member.node_id, names::id_and_name(member)),
        Err(unknown) => (node.parse().map_err(|_| unknown)?, format!("{node} (not a member)")),
    };
    Ok((id, format!("remove node {name}, which can never join again")))
}

/// Prints the dry run of a removal. `before` describes an earlier step.
async fn preview(common: &CommonArgs, node: &str, before: &str) -> anyhow::Result<()> {
    let (_, effect) = removal(&current_status(&common.cluster).await?, node)?;
    common.output.print_dry_run(&format!("{before}{effect}, unless the leader refuses this to protect the quorum"))
}

/// Returns the id of the member with this id or name.
async fn member_id(client: &mut Client, node: &str) -> anyhow::Result<u64> {
    Ok(names::member(&read_members(client).await?.members, node)?.node_id)
}

async fn read_members(client: &mut Client) -> anyhow::Result<Members> {
    client.send(GetMembers::request()).await
}

async fn status(cluster: &ClusterArgs) -> anyhow::Result<Members> {
    let error = match current_status(cluster).await {
        Err(error) if is_unavailable(&error) => error,
        result => return result,
    };
    let Some(view) = cluster.read_stale(GetCluster::request()).await else {
        let hint = "logging in needs a quorum, so the last known status is available only with a stored login";
        return Err(match error.downcast_ref::<NoMajority>() {
            Some(lost) => anyhow!("{}; {REMEDY}; {hint}", lost.describe()),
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
    AddMember::request(node, &AddMemberQuery { peer_address: peer_address.to_owned(), set_at: None })
}

async fn add(AddArgs { node, peer_address, wait, common }: &AddArgs) -> anyhow::Result<Members> {
    let mut client = common.cluster.log_in().await?;
    client.send(add_member(*node, peer_address)).await?;
    eprintln!("node {node} added, waiting for it to catch up");
    caught_up(&mut client, *node, wait.timeout).await
}

async fn set_address(SetAddressArgs { node, peer_address, common }: &SetAddressArgs) -> anyhow::Result<Members> {
    let mut client = common.cluster.log_in().await?;
    let node = member_id(&mut client, node).await?;
    client.send(add_member(node, peer_address)).await
}

async fn promote(PromoteArgs { node, wait, common }: &PromoteArgs) -> anyhow::Result<Members> {
    let mut client = common.cluster.log_in().await?;
    let node = member_id(&mut client, node).await?;
    let seen = caught_up(&mut client, node, wait.timeout).await?;
    let conditions = RemovalQuery { set_at: Some(seen.set_at), discard_events: false };
    client.send(PromoteMember::request(node, &PromotionQuery { instead_of: None, conditions })).await
}

async fn replace(args: &ReplaceArgs) -> anyhow::Result<Members> {
    let ReplaceArgs { old, new, peer_address, .. } = args;
    let mut client = args.common.cluster.log_in().await?;
    let before = read_members(&mut client).await?;
    let (old, effect) = removal(&before, old)?;
    confirm_at_terminal(args.confirm.yes, &effect)?;
    let exchange = |set_at| {
        PromoteMember::request(new, &PromotionQuery { instead_of: Some(old), conditions: args.spool.removal(set_at) })
    };
    if members::find(&before, old).is_none() {
        // The first attempt may have removed the old node, and its response was lost. Then the new node is a member,
        // and the leader confirms the change.
        return client.send(exchange(None)).await;
    }
    client.send(add_member(*new, peer_address)).await?;
    eprintln!("node {new} added, waiting for it to catch up");
    let seen = caught_up(&mut client, *new, args.wait.timeout).await?;
    client.send(exchange(Some(seen.set_at))).await
}

async fn remove(args: &RemoveArgs) -> anyhow::Result<Members> {
    let mut client = args.common.cluster.log_in().await?;
    let seen = read_members(&mut client).await?;
    let (node, effect) = removal(&seen, &args.node)?;
    confirm_at_terminal(args.confirm.yes, &effect)?;
    let left = client.send(RemoveMember::request(node, &args.spool.removal(Some(seen.set_at)))).await?;
    if members::find(&seen, node).is_none() {
        eprintln!("node {node} is not a member; its id is blocked, so no node can join with it");
    }
    Ok(left)
}

async fn transfer_leader(cluster: &ClusterArgs, to: Option<&str>) -> anyhow::Result<Members> {
    let mut client = cluster.log_in().await?;
    let Members { leader: from, members, .. } = read_members(&mut client).await?;
    let to = to.map(|node| names::member(&members, node)).transpose()?.map(|member| member.node_id);
    client.send(TransferLeadership::request(&LeadershipQuery { from: Some(from), to })).await
}

async fn replace_signing_key(cluster: &ClusterArgs) -> anyhow::Result<Members> {
    let mut client = cluster.log_in().await?;
    client.send_once(ReplaceSigningKey::request()).await?;
    eprintln!("signing key replaced, all users have to log in again");
    read_members(&mut client).await
}

/// Waits until a node has the log entries of the leader, and prints the progress.
async fn caught_up(client: &mut Client, node: u64, timeout: Duration) -> anyhow::Result<Members> {
    let mut wait = NodeWait::new(timeout);
    loop {
        let members = read_members(client).await?;
        let Some(member) = members::find(&members, node) else { bail!("node {node} is not a member of the cluster") };
        // With a short log, even an empty node has little lag. So it must also have the entry that set the members.
        let has_membership = member.matched_index >= Some(members.set_at);
        if has_membership && member::has_caught_up(member) && member::is_running(member) {
            return Ok(members);
        }
        wait.next_poll(member, member::progress(member)).await?;
    }
}
