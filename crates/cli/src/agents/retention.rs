//! `muster agents retention`: policies that remove agents which have been gone for a long time.

use anyhow::bail;
use clap::{Args, Subcommand};
use muster_api::agents::{
    ConfirmRetentionPolicy, DueAgent, GetRetentionPolicy, ListRetentionPolicies, NewPolicy, RemoveRetentionPolicy,
    RetentionPolicy, RetentionPreview, SetRetentionPolicy, SetRetentionQuery, SetRetentionResult,
};
use muster_api::query::PageQuery;
use muster_api::{Confirmation, Request, received_field};
use serde_json::{Value, json};

use super::listing::{Listing, Target};
use super::selection::word;
use crate::client::{Client, ClusterArgs, CommonArgs, ListArgs, MAX_LIMIT, UNEXPECTED_RESPONSE};
use crate::input::duration;
use crate::output::{Column, Format, OutputArgs, agents, cell, print, structured, table};
use crate::terminal::{ConfirmArgs, DryRunArgs, confirm};

const COLUMNS: [Column<RetentionPolicy>; 7] = [
    ("GROUP", |policy| cell(&policy.group)),
    ("DISCONNECTED", |policy| cell(&policy.disconnected_for)),
    ("NEVER CONNECTED", |policy| cell(&policy.never_connected_for)),
    ("MAX %", |policy| cell(&policy.max_percent)),
    ("DUE", |policy| cell(&policy.due)),
    ("WITHIN 7 DAYS", |policy| cell(&policy.due_within_7_days)),
    ("PAUSED SINCE", |policy| cell(&policy.paused_since)),
];

const AGENTS: [Column<DueAgent>; 4] = [
    ("ID", |agent| cell(&agent.id)),
    ("NAME", |agent| cell(&agent.name)),
    ("STATUS", |agent| cell(&agent.status)),
    ("REMOVED FROM", |agent| cell(&agent.due_at)),
];

/// Shows and changes the policies that remove agents.
#[derive(Debug, Subcommand)]
pub enum RetentionCommand {
    /// Lists the retention policies, and how many agents each policy would remove.
    List(ListArgs),
    /// Lists the agents that are due for removal under a policy, now or in the next 7 days.
    Show(ShowArgs),
    /// Sets the policy for a group, or for all agents.
    ///
    /// A policy never removes a connected agent. If an agent is in several groups with a policy, the longest period
    /// applies. The policy for all agents applies only to agents without a group policy. If you omit --disconnected or
    /// --never-connected, agents with that status are kept.
    Set(SetArgs),
    /// Resumes a paused policy, which then removes the agents that are due for removal.
    Confirm(PolicyArgs),
    /// Removes a policy. No agent is removed.
    Remove(PolicyArgs),
}

/// Arguments of `muster agents retention show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Group that the policy applies to, or `all`.
    #[arg(value_name = "GROUP", value_parser = policy)]
    group: String,
    #[command(flatten)]
    common: CommonArgs<OutputArgs>,
}

/// Arguments of `muster agents retention set`.
#[derive(Debug, Args)]
pub struct SetArgs {
    /// Group that the policy applies to, or `all`.
    #[arg(value_name = "GROUP", value_parser = policy)]
    group: String,
    /// Remove agents that have been disconnected for this long, for example 30d. Units: d, h, m and s.
    #[arg(long, value_name = "TIME", value_parser = time)]
    disconnected: Option<String>,
    /// Remove agents that have never connected and were registered at least this long ago, for example 7d.
    #[arg(long, value_name = "TIME", value_parser = time)]
    never_connected: Option<String>,
    /// Pause the policy if, in one day, it would remove more than this percentage of all agents and more than 20
    /// agents.
    #[arg(long, value_name = "PERCENT", default_value_t = 10, value_parser = clap::value_parser!(u8).range(1..=100))]
    max_percent: u8,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster agents retention confirm` and `remove`.
#[derive(Debug, Args)]
pub struct PolicyArgs {
    /// Group that the policy applies to, or `all`.
    #[arg(value_name = "GROUP", value_parser = policy)]
    group: String,
    #[command(flatten)]
    dry_run: DryRunArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Parses the name of a group, or `all`.
fn policy(text: &str) -> Result<String, String> {
    if text == "all" { Ok(text.to_owned()) } else { word(text) }
}

/// Parses a time with a unit.
fn time(text: &str) -> Result<String, String> {
    let is_time = duration::parse_with_unit(text).is_ok() && !text.ends_with("ms"); // the API has no milliseconds
    if is_time { Ok(text.to_owned()) } else { Err("expected a number with a unit, such as 30d, 12h or 90m".to_owned()) }
}

/// Runs `muster agents retention`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub(super) async fn run(command: &RetentionCommand) -> anyhow::Result<()> {
    match command {
        RetentionCommand::List(args) => list(args).await,
        RetentionCommand::Show(args) => show(args).await,
        RetentionCommand::Set(args) => set(args).await,
        RetentionCommand::Confirm(args) => change(args, "resume", ConfirmRetentionPolicy::request(&args.group)).await,
        RetentionCommand::Remove(args) => change(args, "remove", RemoveRetentionPolicy::request(&args.group)).await,
    }
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let response = client.send(ListRetentionPolicies::request().keep_json()).await?;
    let mut policies = received_field!(response, policies).into_items();
    if let Some(general) = policies.iter_mut().find(|policy| policy.value.group.is_none()) {
        general.value.group = Some("all".to_owned());
    }
    args.output.print(policies, &COLUMNS, |policy| cell(&policy.group))
}

async fn show(args: &ShowArgs) -> anyhow::Result<()> {
    let mut client = log_in(&args.common.cluster, &args.group).await?;
    let request = GetRetentionPolicy::request(&args.group, &PageQuery::first(MAX_LIMIT));
    let response = client.send(request.keep_json()).await?;
    let preview = &response.value;
    let text = match args.common.output.format {
        Format::Table => format!("{}\n{}", summary(preview, &args.group), table(&preview.agents, &AGENTS)),
        Format::Name => preview.agents.iter().map(|agent| cell(&agent.id) + "\n").collect(),
        format => structured(&response, format)?,
    };
    Ok(print(&text)?)
}

async fn set(args: &SetArgs) -> anyhow::Result<()> {
    let mut client = log_in(&args.common.cluster, &args.group).await?;
    let policy = NewPolicy {
        disconnected_for: args.disconnected.clone(),
        never_connected_for: args.never_connected.clone(),
        max_percent: Some(args.max_percent),
    };
    let request = SetRetentionPolicy::request(&args.group, &SetRetentionQuery::default(), &policy);
    let query = SetRetentionQuery { dry_run: true, page: PageQuery::first(MAX_LIMIT) };
    let dry_run = SetRetentionPolicy::request(&args.group, &query, &policy);
    let SetRetentionResult::DryRun(preview) = client.send(dry_run).await? else { bail!(UNEXPECTED_RESPONSE) };
    let effect = format!("remove {}", due_agents(&preview.policy));
    if args.confirm.dry_run {
        let due = if preview.agents.is_empty() { String::new() } else { table(&preview.agents, &AGENTS) };
        return args.common.output.print(&result(&preview, true), &format!("would {effect}\n{due}"));
    }
    let due = preview.agents.iter().map(|agent| Target::new(&agent.id, &agent.name));
    eprint!("{}", Listing::new(&due.collect::<Result<Vec<_>, _>>()?).short());
    if preview.policy.due_within_7_days > 0 && !args.confirm.yes {
        confirm(&effect)?;
    }
    let SetRetentionResult::Set(done) = client.send_once(request).await? else { bail!(UNEXPECTED_RESPONSE) };
    args.common.output.print(&result(&preview, false), &format!("{}\n{}", done.message, summary(&preview, &args.group)))
}

async fn change(args: &PolicyArgs, verb: &str, request: Request<Confirmation>) -> anyhow::Result<()> {
    let mut client = log_in(&args.common.cluster, &args.group).await?;
    if args.dry_run.is_set {
        let due =
            due_agents(&client.send(GetRetentionPolicy::request(&args.group, &PageQuery::default())).await?.policy);
        return args.common.output.print_dry_run(&format!("{verb} the policy for {}, which removes {due}", args.group));
    }
    let done = client.send_once(request).await?;
    args.common.output.print(&done, &format!("{}\n", done.message))
}

/// Logs in, and checks that the group of a policy exists.
async fn log_in(cluster: &ClusterArgs, group: &str) -> anyhow::Result<Client> {
    if group == "all" { cluster.log_in().await } else { cluster.log_in_for_group(group).await }
}

/// Returns the result of `set` for `-o json`.
fn result(preview: &RetentionPreview, is_dry_run: bool) -> Value {
    json!({ "dry_run": is_dry_run, "policy": preview.policy, "agents": preview.agents })
}

/// Returns how many agents the policy for `group` removes, and what it waits for, in one line each.
fn summary(preview: &RetentionPreview, group: &str) -> String {
    let mut text = format!("Due for removal: {}\n", due_agents(&preview.policy));
    if let Some(since) = &preview.policy.paused_since {
        text += &format!("Paused since {since}. To continue: muster agents retention confirm {group}\n");
    }
    if let Some(until) = &preview.waits_until {
        text += &format!("All nodes started recently, so no agent is removed before {until}.\n");
    }
    text
}

/// Returns the agents that a policy removes, for example `3 agents now, and 12 more within 7 days`.
fn due_agents(policy: &RetentionPolicy) -> String {
    let later = policy.due_within_7_days.saturating_sub(policy.due);
    format!("{} now, and {later} more within 7 days", agents(policy.due))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_name_accepts_all_and_refuses_a_path() {
        assert_eq!(policy("all").as_deref(), Ok("all"));
        assert_eq!(policy("web").as_deref(), Ok("web"));
        assert!(policy("a/b").is_err() && policy("").is_err());
    }

    #[test]
    fn policy_preview_counts_each_agent_once() {
        let effect = |due: usize, within: usize| {
            let policy = json!({ "max_percent": 10, "due": due, "due_within_7_days": within });
            due_agents(&serde_json::from_value(policy).unwrap())
        };
        assert_eq!(effect(1, 1), "1 agent now, and 0 more within 7 days");
        assert_eq!(effect(3, 15), "3 agents now, and 12 more within 7 days");
    }

    #[test]
    fn a_time_has_a_unit() {
        assert_eq!(time("30d").as_deref(), Ok("30d"));
        for text in ["30", "d", "", "1w", "1.5h", "-1d"] {
            assert!(time(text).is_err_and(|error| error.contains("30d")), "{text}");
        }
    }

    #[test]
    fn the_summary_names_what_removals_wait_for() {
        let preview = |paused_since: Option<&str>, waits_until: Option<&str>| {
            let policy = json!({ "max_percent": 10, "due": 5, "due_within_7_days": 5, "paused_since": paused_since });
            let preview = json!({ "policy": policy, "agents": [], "waits_until": waits_until, "total": 5, "index": 7 });
            summary(&serde_json::from_value(preview).unwrap(), "web")
        };
        assert_eq!(preview(None, None), "Due for removal: 5 agents now, and 0 more within 7 days\n");
        assert!(preview(None, Some("2027-01-15T08:15:00Z")).contains("before 2027-01-15T08:15:00Z"));
        assert!(preview(Some("2027-01-15T08:00:00Z"), None).contains("muster agents retention confirm web"));
    }
}
