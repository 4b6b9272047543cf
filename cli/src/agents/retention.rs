//! `muster agents retention`: policies that remove agents which have been gone for a long time.

use clap::{Args, Subcommand};
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::listing::{Listing, Target};
use super::selection::word;
use crate::client::{Client, ClusterArgs};
use crate::input::duration;
use crate::output::{Column, Format, OutputArgs, agents, print, print_list, structured, table};
use crate::terminal::confirm;

const POLICIES: &str = "/v1/agents/retention";

const COLUMNS: [Column; 7] = [
    ("GROUP", "/group"),
    ("DISCONNECTED", "/disconnected_for"),
    ("NEVER CONNECTED", "/never_connected_for"),
    ("MAX %", "/max_percent"),
    ("DUE", "/due"),
    ("WITHIN 7 DAYS", "/due_within_7_days"),
    ("PAUSED SINCE", "/paused_since"),
];

const AGENTS: [Column; 4] = [("ID", "/id"), ("NAME", "/name"), ("STATUS", "/status"), ("REMOVED FROM", "/due_at")];

/// Shows and changes the policies that remove agents.
#[derive(Debug, Subcommand)]
pub enum RetentionCommand {
    /// Lists the policies, and the number of agents that they remove.
    List(ListArgs),
    /// Lists the agents that a policy removes now and within the next 7 days.
    Show(ShowArgs),
    /// Sets the policy for a group, or for all agents.
    ///
    /// A policy never removes a connected agent. If an agent is in several groups with a policy, the longest time counts.
    /// The policy for all agents concerns only agents that no other policy concerns. Without a time, the agents stay.
    Set(SetArgs),
    /// Lets a paused policy remove the agents that are due.
    Confirm(PolicyArgs),
    /// Removes a policy. No agent is removed.
    Remove(PolicyArgs),
}

/// Arguments of `muster agents retention list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster agents retention show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Group of the policy, or all.
    #[arg(value_name = "GROUP", value_parser = policy)]
    group: String,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster agents retention set`.
#[derive(Debug, Args)]
pub struct SetArgs {
    /// Group whose agents are removed, or all.
    #[arg(value_name = "GROUP", value_parser = policy)]
    group: String,
    /// Remove agents that are disconnected for this time, for example 30d. Units: d, h, m and s.
    #[arg(long, value_name = "TIME", value_parser = time)]
    disconnected: Option<String>,
    /// Remove agents that never connected in this time since their registration, for example 7d.
    #[arg(long, value_name = "TIME", value_parser = time)]
    never_connected: Option<String>,
    /// Share of all agents, in percent. If the policy would remove more, and more than 20, within a day, it pauses.
    #[arg(long, value_name = "PERCENT", default_value_t = 10, value_parser = clap::value_parser!(u8).range(1..=100))]
    max_percent: u8,
    /// Only list the agents that the policy would remove.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for a confirmation if the policy removes agents within 7 days.
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster agents retention confirm` and `remove`.
#[derive(Debug, Args)]
pub struct PolicyArgs {
    /// Group of the policy, or all.
    #[arg(value_name = "GROUP", value_parser = policy)]
    group: String,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Response to the request for one policy.
#[derive(Deserialize)]
struct Preview {
    policy: Counts,
    /// Time until which no agent is removed.
    waits_until: Option<String>,
}

#[derive(Deserialize)]
struct Counts {
    due: usize,
    due_within_7_days: usize,
    paused_since: Option<String>,
}

/// Response to a change.
#[derive(Deserialize)]
struct Done {
    message: String,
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
        RetentionCommand::Confirm(args) => change(args, Method::POST, "/confirm").await,
        RetentionCommand::Remove(args) => change(args, Method::DELETE, "").await,
    }
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let mut response: Value = client.ask_for(Method::GET, POLICIES).await?;
    let mut policies: Vec<Value> = serde_json::from_value(response["policies"].take())?;
    if matches!(args.output.format, Format::Table | Format::Name)
        && let Some(general) = policies.iter_mut().find(|policy| policy["group"].is_null())
    {
        general["group"] = json!("all");
    }
    print_list(&policies, args.output.format, &COLUMNS, "group")
}

async fn show(args: &ShowArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let path = format!("{POLICIES}/{}?limit=100000", args.group);
    let response: Value = client.ask_for(Method::GET, &path).await?;
    let agents = response["agents"].as_array().map(Vec::as_slice).unwrap_or_default();
    let text = match args.output.format {
        Format::Table => {
            let preview = Preview::deserialize(&response)?;
            format!("{}\n{}", preview.summary(&args.group), table(agents, &AGENTS))
        }
        Format::Name => return print_list(agents, Format::Name, &AGENTS, "id"),
        format => structured(&response, format)?,
    };
    Ok(print(&text)?)
}

async fn set(args: &SetArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let path = format!("{POLICIES}/{}", args.group);
    let body = args.body();
    let response: Value = client.send(Method::PUT, &format!("{path}?dry_run=true&limit=100000"), &body).await?;
    let preview = Preview::deserialize(&response)?;
    let due = response["agents"].as_array().map(Vec::as_slice).unwrap_or_default();
    let effect = preview.policy.effect();
    if args.dry_run {
        let due = if due.is_empty() { String::new() } else { table(due, &AGENTS) };
        return Ok(print(&format!("would {effect}\n{due}"))?);
    }
    let due: Vec<Target> = due.iter().map(Target::of).collect::<Result<_, _>>()?;
    eprint!("{}", Listing::new(&due).short());
    if preview.policy.due_within_7_days > 0 && !args.yes {
        confirm(&effect)?;
    }
    let done: Done = client.send_once(Method::PUT, &path, Some(&body)).await?;
    Ok(print(&format!("{}\n{}", done.message, preview.summary(&args.group)))?)
}

async fn change(args: &PolicyArgs, method: Method, action: &str) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let done: Done = client.send_once(method, &format!("{POLICIES}/{}{action}", args.group), None).await?;
    Ok(print(&format!("{}\n", done.message))?)
}

impl SetArgs {
    fn body(&self) -> Value {
        json!({
            "disconnected_for": self.disconnected,
            "never_connected_for": self.never_connected,
            "max_percent": self.max_percent,
        })
    }
}

impl Preview {
    /// Returns how many agents the policy for `group` removes, and what it waits for, in one line each.
    fn summary(&self, group: &str) -> String {
        let mut text = format!("Due for removal: {}\n", self.policy.agents());
        if let Some(since) = &self.policy.paused_since {
            text += &format!("Paused since {since}. To continue: muster agents retention confirm {group}\n");
        }
        if let Some(until) = &self.waits_until {
            text +=
                &format!("All nodes started recently. Agents can connect until {until}, and none is removed before.\n");
        }
        text
    }
}

impl Counts {
    /// Returns what the policy does, for example `remove 3 agents now, and 12 more within 7 days`.
    fn effect(&self) -> String {
        format!("remove {}", self.agents())
    }

    fn agents(&self) -> String {
        let later = self.due_within_7_days.saturating_sub(self.due);
        format!("{} now, and {later} more within 7 days", agents(self.due))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_is_a_policy_and_a_path_is_none() {
        assert_eq!(policy("all").as_deref(), Ok("all"));
        assert_eq!(policy("web").as_deref(), Ok("web"));
        assert!(policy("a/b").is_err() && policy("").is_err());
    }

    #[test]
    fn the_effect_counts_each_agent_once() {
        let effect = |due, due_within_7_days| Counts { due, due_within_7_days, paused_since: None }.effect();
        assert_eq!(effect(1, 1), "remove 1 agent now, and 0 more within 7 days");
        assert_eq!(effect(3, 15), "remove 3 agents now, and 12 more within 7 days");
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
            let policy = json!({ "due": 5, "due_within_7_days": 5, "paused_since": paused_since });
            Preview::deserialize(json!({ "policy": policy, "waits_until": waits_until })).unwrap().summary("web")
        };
        assert_eq!(preview(None, None), "Due for removal: 5 agents now, and 0 more within 7 days\n");
        assert!(preview(None, Some("2027-01-15T08:15:00Z")).contains("until 2027-01-15T08:15:00Z"));
        assert!(preview(Some("2027-01-15T08:00:00Z"), None).contains("muster agents retention confirm web"));
    }
}
