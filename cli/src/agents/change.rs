//! `muster agents remove` and `assign`: changes of the registration of agents.

use anyhow::ensure;
use clap::Args;
use muster_api::wazuh::agents::RemoveAgents;
use muster_api::wazuh::membership::{AssignAgents, UnassignAgents};
use muster_api::{Items, Request};

use super::listing::{Listing, Target};
use super::selection::{TargetArgs, word};
use crate::client::{Client, ClusterArgs, items};
use crate::input::UsageError;
use crate::output;
use crate::output::print;
use crate::terminal::confirm_unless;

/// Number of agents per request. Their ids must fit into a URL.
const BATCH: usize = 4_000;

/// Arguments of `muster agents remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    #[command(flatten)]
    targets: TargetArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster agents assign`.
#[derive(Debug, Args)]
pub struct AssignArgs {
    #[command(flatten)]
    targets: TargetArgs,
    /// Group to which the agents are added.
    #[arg(long, value_name = "GROUP", value_parser = word, required_unless_present = "from")]
    to: Option<String>,
    /// Group from which the agents are removed. With --to, the agents move.
    #[arg(long, value_name = "GROUP", value_parser = word)]
    from: Option<String>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub(super) async fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    // A removal cannot be undone, so also that of one agent needs a confirmation.
    let Some((mut client, agents)) =
        prepare(&args.targets, &args.cluster, |agents| format!("remove {agents}"), 1).await?
    else {
        return Ok(());
    };
    let request = RemoveAgents::request().with_parameter("status", "all").with_parameter("older_than", "0s");
    change(&mut client, request, &agents, "removed").await
}

pub(super) async fn assign(args: &AssignArgs) -> anyhow::Result<()> {
    if args.to == args.from {
        return Err(UsageError("--from and --to name the same group".to_owned()).into()); // the agents would leave it
    }
    let from = args.from.as_ref().map(|group| format!(" from {group}")).unwrap_or_default();
    let effect = |agents: &str| match &args.to {
        Some(group) => format!("assign {agents}{from} to {group}"),
        None => format!("take {agents}{from}"),
    };
    let Some((mut client, agents)) = prepare(&args.targets, &args.cluster, effect, 2).await? else { return Ok(()) };
    if let Some(group) = &args.to {
        let done = format!("added to {group}");
        change(&mut client, AssignAgents::request().with_parameter("group_id", group), &agents, &done).await?;
    }
    if let Some(group) = &args.from {
        let done = format!("removed from {group}");
        change(&mut client, UnassignAgents::request().with_parameter("group_id", group), &agents, &done).await?;
    }
    Ok(())
}

/// Reads and names the agents, and prompts for a confirmation if there are at least `confirm_from`. Returns `None` after
/// a dry run.
///
/// `effect` describes the operation for a number of agents such as `3 agents`.
pub(super) async fn prepare(
    targets: &TargetArgs,
    cluster: &ClusterArgs,
    effect: impl Fn(&str) -> String,
    confirm_from: usize,
) -> anyhow::Result<Option<(Client, Vec<Target>)>> {
    targets.check()?;
    let mut client = cluster.log_in().await?;
    let agents = targets.read(&mut client).await?;
    let effect = effect(&output::agents(agents.len()));
    let listing = Listing::new(&agents);
    if targets.dry_run {
        print(&format!("would {effect}\n{}", listing.whole()))?;
        return Ok(None);
    }
    eprint!("{}", listing.short());
    if agents.len() >= confirm_from {
        confirm_unless(targets.yes, &effect)?;
    }
    Ok(Some((client, agents)))
}

/// Sends the agents in batches, and prints the result.
///
/// An agent that already is in the group to which it is added is no failure. Otherwise it could not leave the other group.
///
/// # Errors
/// Fails if the change fails for an agent, or if the cluster refuses a batch. Then the error contains the number of agents
/// that were changed before.
pub(super) async fn change(
    client: &mut Client,
    request: Request<Items<String>>,
    agents: &[Target],
    done: &str,
) -> anyhow::Result<()> {
    let (mut succeeded, mut unchanged) = (0, 0);
    let mut listing = Listing::new(agents);
    for batch in agents.chunks(BATCH) {
        let ids: Vec<String> = batch.iter().map(|agent| agent.id.to_string()).collect();
        let sent = client.send_once(request.clone().with_compact_parameter("agents_list", ids.join(","))).await;
        let response =
            sent.inspect_err(|_| eprint!("{}", listing.short_skipped())).map_err(|error| match succeeded {
                0 => error,
                _ => error.context(format!("{done}: {succeeded} of {} agents before this error", agents.len())),
            })?;
        succeeded += response.data.affected_items.len();
        unchanged += items::failed_with(&response.data.failed_items, items::IS_MEMBER).count();
        listing.skip_failed(&response.data.failed_items);
    }
    eprint!("{}", listing.short_skipped());
    print(&format!("{done}: {succeeded} of {} agents\n", agents.len()))?;
    let failed = agents.len().saturating_sub(succeeded + unchanged);
    ensure!(failed == 0, "the change failed for {failed} agents");
    Ok(())
}
