//! `muster agents remove`, `assign`, `respond` and `upgrade-custom`: one request for many agents.

use anyhow::ensure;
use clap::Args;
use muster_api::wazuh::agents::RemoveAgents;
use muster_api::wazuh::commands::RunActiveResponse;
use muster_api::wazuh::membership::{AssignAgents, UnassignAgents};
use muster_api::wazuh::upgrades::UpgradeAgentsWithPackage;
use muster_api::{Items, Request};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::listing::{Listing, Target};
use super::selection::{TargetArgs, word};
use crate::client::{Client, CommonArgs, items, names};
use crate::commands::progress::follow;
use crate::input::UsageError;
use crate::output;
use crate::output::ResultOutput;
use crate::terminal::confirm_unless;

/// Number of agents per request. Their ids must fit into a URL.
const BATCH: usize = 4_000;

/// Arguments of `muster agents remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    #[command(flatten)]
    targets: TargetArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster agents assign`.
#[derive(Debug, Args)]
pub struct AssignArgs {
    #[command(flatten)]
    targets: TargetArgs,
    /// Group to add the agents to.
    #[arg(long, value_name = "GROUP", value_parser = word, required_unless_present = "from")]
    to: Option<String>,
    /// Group to remove the agents from. Combine it with --to to move them.
    #[arg(long, value_name = "GROUP", value_parser = word)]
    from: Option<String>,
    /// Remove the agents from all groups except the --to group.
    #[arg(long, requires = "to", conflicts_with = "from")]
    only: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster agents respond`.
#[derive(Debug, Args)]
pub struct RespondArgs {
    #[command(flatten)]
    targets: TargetArgs,
    /// Name of an active response, or !PROGRAM to run an active response program by its file name.
    #[arg(long, value_name = "NAME")]
    command: String,
    /// Argument for the program. Can be repeated.
    #[arg(long = "argument", value_name = "TEXT", allow_hyphen_values = true)]
    arguments: Vec<String>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster agents upgrade-custom`.
#[derive(Debug, Args)]
pub struct CustomUpgradeArgs {
    #[command(flatten)]
    targets: TargetArgs,
    /// Name of a .wpk file. It must already be in upgrades.directory on every node: this command does not upload it.
    #[arg(long, value_name = "NAME", value_parser = package_name)]
    package: String,
    /// Installer script inside the package. Default: upgrade.sh, or upgrade.bat on Windows.
    #[arg(long, value_name = "NAME")]
    installer: Option<String>,
    /// Has no effect. Scripts for version 0.7.0 set it.
    #[arg(long = "wait", hide = true)]
    _wait: bool,
    /// Print the command id, and return without waiting.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// Refuses a path: the nodes would ignore its directory, and could send another file with the same name.
fn package_name(text: &str) -> Result<String, &'static str> {
    if text.contains('/') {
        Err("expected the name of a file in upgrades.directory, not a path")
    } else {
        Ok(text.to_owned())
    }
}

/// Request for a batch of agents, and the words for its result, such as `removed`.
pub(super) type Step<T = String> = (Request<Items<T>>, String);

pub(super) async fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    let mut client = log_in(&args.targets, &args.common).await?;
    let output = args.common.output;
    // A removal cannot be undone, so also that of one agent needs a confirmation.
    let prepared = prepare(&mut client, &args.targets, output, |agents| format!("remove {agents}"), 1).await?;
    let Some(agents) = prepared else { return Ok(()) };
    let request = RemoveAgents::request().with_parameter("status", "all").with_parameter("older_than", "0s");
    change(&mut client, &[(request, "removed".to_owned())], &agents, output).await
}

pub(super) async fn assign(args: &AssignArgs) -> anyhow::Result<()> {
    if args.to == args.from {
        return Err(UsageError("--from and --to name the same group".to_owned()).into()); // the agents would leave it
    }
    let from = args.from.as_ref().map(|group| format!(" from {group}")).unwrap_or_default();
    let effect = |agents: &str| match &args.to {
        Some(group) if args.only => format!("assign {agents} to {group}, and remove them from all other groups"),
        Some(group) => format!("{} {agents}{from} to {group}", if from.is_empty() { "assign" } else { "move" }),
        None => format!("unassign {agents}{from}"),
    };
    let mut client = log_in(&args.targets, &args.common).await?;
    names::check_groups(&mut client, &args.to.iter().chain(&args.from).cloned().collect::<Vec<_>>()).await?;
    let Some(agents) = prepare(&mut client, &args.targets, args.common.output, effect, 2).await? else { return Ok(()) };
    let assign = AssignAgents::request().with_optional_parameter("force_single_group", args.only.then_some(true));
    let join = |group: &String| (assign.clone().with_parameter("group_id", group), format!("added to {group}"));
    let leave =
        |group: &String| (UnassignAgents::request().with_parameter("group_id", group), format!("removed from {group}"));
    let steps: Vec<Step> = args.to.iter().map(join).chain(args.from.iter().map(leave)).collect();
    change(&mut client, &steps, &agents, args.common.output).await
}

pub(super) async fn respond(args: &RespondArgs) -> anyhow::Result<()> {
    let mut client = log_in(&args.targets, &args.common).await?;
    let effect = |agents: &str| format!("run {} on {agents}", args.command);
    let Some(agents) = prepare(&mut client, &args.targets, args.common.output, effect, 1).await? else { return Ok(()) };
    let request =
        RunActiveResponse::request().with_json(&json!({ "command": args.command, "arguments": args.arguments }));
    change(&mut client, &[(request, "accepted".to_owned())], &agents, args.common.output).await
}

pub(super) async fn upgrade_custom(args: &CustomUpgradeArgs) -> anyhow::Result<()> {
    let mut client = log_in(&args.targets, &args.common).await?;
    let effect = |agents: &str| format!("install {} on {agents}, without canaries", args.package);
    let Some(agents) = prepare(&mut client, &args.targets, args.common.output, effect, 1).await? else { return Ok(()) };
    let request = UpgradeAgentsWithPackage::request().with_parameter("file_path", format!("/{}", args.package));
    let request = request.with_optional_parameter("installer", args.installer.as_ref());
    let step = (request, "upgrade queued".to_owned());
    let sent = send(&mut client, &step, &agents, args.common.output).await?;
    let mut result = sent.conclude(args.common.output);
    for command in sent.commands {
        if args.no_wait {
            eprintln!("command {command}: to see its progress, run: muster commands show {command} --follow");
        } else {
            eprintln!("command {command}: install {}", args.package);
            result = result.and(follow(&mut client, command).await);
        }
    }
    result
}

/// Checks that the user has selected agents, and logs in.
pub(super) async fn log_in(targets: &TargetArgs, common: &CommonArgs) -> anyhow::Result<Client> {
    targets.check()?;
    common.cluster.log_in().await
}

/// Reads and names the agents, and prompts for a confirmation if there are at least `confirm_from`. Returns `None` after
/// a dry run.
///
/// `effect` describes the operation for a number of agents such as `3 agents`.
pub(super) async fn prepare(
    client: &mut Client,
    targets: &TargetArgs,
    output: ResultOutput,
    effect: impl Fn(&str) -> String,
    confirm_from: usize,
) -> anyhow::Result<Option<Vec<Target>>> {
    let agents = targets.read(client).await?;
    let effect = effect(&output::agents(agents.len()));
    let listing = Listing::new(&agents);
    if targets.confirm.dry_run {
        let mut result = listing.to_json();
        result["dry_run"] = json!(true);
        output.print_unchecked(&result, &format!("would {effect}\n{}", listing.whole()))?;
        return Ok(None);
    }
    eprint!("{}", listing.short());
    if agents.len() >= confirm_from {
        confirm_unless(targets.confirm.yes, &effect)?;
    }
    Ok(Some(agents))
}

/// Result of a step.
struct Sent<'a> {
    listing: Listing<'a>,
    /// Number of agents for which the step failed.
    failed: usize,
    /// Ids of the issued commands, at most one for each batch.
    commands: Vec<u64>,
}

impl Sent<'_> {
    /// Prints the result, and fails if the step failed for an agent.
    fn conclude(&self, output: ResultOutput) -> anyhow::Result<()> {
        let mut result = self.listing.to_json();
        result["dry_run"] = json!(false);
        if !self.commands.is_empty() {
            result["commands"] = json!(self.commands);
        }
        output.print(&result, "")?;
        ensure!(self.failed == 0, "the change failed for {}", output::agents(self.failed));
        Ok(())
    }
}

/// Makes one step after the other, and prints the result.
///
/// # Errors
/// Fails if a step fails for an agent, or if the cluster refuses a batch. The later steps are left out.
pub(super) async fn change<T: Clone + DeserializeOwned>(
    client: &mut Client,
    steps: &[Step<T>],
    agents: &[Target],
    output: ResultOutput,
) -> anyhow::Result<()> {
    let mut sent = Sent { listing: Listing::new(agents), failed: 0, commands: Vec::new() };
    for step in steps {
        sent = send(client, step, agents, output).await?;
        if sent.failed > 0 {
            break;
        }
    }
    sent.conclude(output)
}

/// Sends the agents in batches.
///
/// An agent that already is in the group to which it is added is no failure. Otherwise it could not leave the other group.
///
/// # Errors
/// Fails if the cluster refuses a batch. Then the error contains the number of agents that were changed before.
async fn send<'a, T: Clone + DeserializeOwned>(
    client: &mut Client,
    (request, done): &Step<T>,
    agents: &'a [Target],
    output: ResultOutput,
) -> anyhow::Result<Sent<'a>> {
    let (mut succeeded, mut unchanged, mut commands) = (0, 0, Vec::new());
    let mut listing = Listing::new(agents);
    for batch in agents.chunks(BATCH) {
        let ids: Vec<String> = batch.iter().map(|agent| agent.id.to_string()).collect();
        let sent = client.send_command(request.clone().with_compact_parameter("agents_list", ids.join(","))).await;
        let (response, command) =
            sent.inspect_err(|_| eprint!("{}", listing.short_skipped())).map_err(|error| match succeeded {
                0 => error,
                _ => error.context(format!("{done}: {succeeded} of {} agents before this error", agents.len())),
            })?;
        commands.extend(command);
        succeeded += response.data.affected_items.len();
        unchanged += items::failed_with(&response.data.failed_items, items::IS_MEMBER).count();
        listing.skip_failed(&response.data.failed_items);
    }
    eprint!("{}", listing.short_skipped());
    let part = if succeeded == agents.len() { String::new() } else { format!("{succeeded} of ") };
    output.note(&format!("{done}: {part}{}\n", output::agents(agents.len())))?;
    Ok(Sent { listing, failed: agents.len().saturating_sub(succeeded + unchanged), commands })
}
