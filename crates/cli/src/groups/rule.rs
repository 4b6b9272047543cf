//! `muster groups rule`: rules that select members of groups.

use anyhow::Context;
use clap::{Args, Subcommand};
use muster_api::groups::rule::{
    GetGroupRule, GroupRule, GroupRuleAgents, GroupRulePreview, GroupRuleProgress, ListGroupRules, NewGroupRule,
    PreviewGroupRule, RemoveGroupRule, RulePreviewQuery, SetGroupRule,
};
use muster_api::query::PageQuery;
use muster_api::received_field;
use serde_json::json;

use super::manage::group;
use crate::client::{Client, CommonArgs, ListArgs, MAX_LIMIT, POLL_INTERVAL};
use crate::output::{Column, agents, cell};
use crate::terminal::{ConfirmArgs, ProgressLine, confirm_unless};

/// Number of joining and of leaving agents that a question lists.
const LISTED: u32 = 10;

const COLUMNS: [Column<GroupRule>; 4] = [
    ("GROUP", |rule| cell(&rule.group)),
    ("AUTOMATIC", |rule| cell(&rule.automatic_members)),
    ("MANUAL", |rule| cell(&rule.manual_members)),
    ("RULE", |rule| cell(&rule.rule)),
];

/// Manages the rules that assign agents to groups automatically.
#[derive(Debug, Subcommand)]
pub enum RuleCommand {
    /// Lists the membership rules, and how many agents in each group were assigned automatically or manually.
    List(ListArgs),
    /// Shows a group's membership rule.
    Show(ShowArgs),
    /// Sets a group's membership rule, after showing which agents would join or leave the group.
    ///
    /// The rule is evaluated when an agent enrolls and when its attributes change. Manually assigned agents stay in the
    /// group. Agents report their own attributes and could fake them to join, so the rule adds no members while the
    /// group's files contain a secret.
    Set(SetArgs),
    /// Removes a group's membership rule. Only manually assigned agents stay in the group.
    Remove(RemoveArgs),
}

/// Arguments of `muster groups rule show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster groups rule set`.
#[derive(Debug, Args)]
pub struct SetArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    /// Query on the fields name, ip, registerIP, version and os.*, for example 'os.platform=windows;name=dc-*'.
    ///
    /// Join conditions with ; (and) or , (or). With = and !=, * matches any text, and a network such as 10.1.0.0/16
    /// matches any address in it. ~ means "contains".
    #[arg(value_name = "RULE")]
    rule: String,
    #[command(flatten)]
    change: ChangeArgs,
}

/// Arguments of `muster groups rule remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    #[command(flatten)]
    change: ChangeArgs,
}

/// Options of `muster groups rule set` and `remove`.
#[derive(Debug, Args)]
struct ChangeArgs {
    #[command(flatten)]
    confirm: ConfirmArgs,
    /// Do not wait until the rules have been applied to all agents.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// Runs `muster groups rule`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub(super) async fn run(command: &RuleCommand) -> anyhow::Result<()> {
    match command {
        RuleCommand::List(args) => list(args).await,
        RuleCommand::Show(args) => show(args).await,
        RuleCommand::Set(args) => change(&args.group, Some(&args.rule), &args.change).await,
        RuleCommand::Remove(args) => change(&args.group, None, &args.change).await,
    }
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let response = args.cluster.log_in().await?.send(ListGroupRules::request().keep_json()).await?;
    if let Some(progress) = response.value.progress {
        eprintln!("{}", progress_text(progress));
    }
    response.value.rules.iter().for_each(warn);
    args.output.print(received_field!(response, rules).into_items(), &COLUMNS, |rule| cell(&rule.group))
}

async fn show(args: &ShowArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in_for_group(&args.group).await?;
    let response = client.send(GetGroupRule::request(&args.group).keep_json()).await?;
    response.value.rule.iter().for_each(warn);
    let mut text = match &response.value.rule {
        Some(GroupRule { rule, automatic_members, manual_members, .. }) => {
            format!("Rule: {rule}\nMembers: {automatic_members} automatic, {manual_members} manual\n")
        }
        None => format!("The group {} has no rule.\n", args.group),
    };
    text.extend(response.value.progress.map(|progress| progress_text(progress) + "\n"));
    args.common.output.print(&response, &text)
}

fn warn(rule: &GroupRule) {
    if let Some(warning) = &rule.warning {
        eprintln!("warning: {}: {}", cell(&rule.group), cell(warning));
    }
}

/// Sets the rule, or removes it.
async fn change(group: &str, rule: Option<&String>, args: &ChangeArgs) -> anyhow::Result<()> {
    let output = args.common.output;
    let mut client = args.common.cluster.log_in_for_group(group).await?;
    let page = PageQuery::first(if args.confirm.dry_run { MAX_LIMIT } else { LISTED });
    let preview =
        client.send(PreviewGroupRule::request(group, &RulePreviewQuery { rule: rule.cloned(), page })).await?;
    let effect = format!("{} the rule of the group {group}", if rule.is_some() { "set" } else { "remove" });
    let mut result = json!({ "dry_run": args.confirm.dry_run, "preview": preview });
    if args.confirm.dry_run {
        return output.print(&result, &format!("would {effect}\n{}", description(&preview)));
    }
    eprint!("{}", description(&preview));
    confirm_unless(args.confirm.yes, &effect)?;
    let request = match rule {
        Some(rule) => SetGroupRule::request(group, &NewGroupRule { rule: rule.clone() }),
        None => RemoveGroupRule::request(group),
    };
    let done = client.send_once(request).await?;
    if !args.no_wait {
        let unknown =
            || format!("the change is stored, but its progress is unknown: see `muster groups rule show {group}`");
        wait(&mut client, group).await.with_context(unknown)?;
    }
    result["message"] = json!(done.message);
    // The message for a new rule repeats the warning of the preview.
    output.print(&result, &format!("{}\n", done.message.trim_end_matches(preview.warning.as_str()).trim_end()))
}

/// Shows the progress until all agents follow the rules.
async fn wait(client: &mut Client, group: &str) -> anyhow::Result<()> {
    let mut line: Option<ProgressLine> = None;
    while let Some(progress) = client.send(GetGroupRule::request(group)).await?.progress {
        line.get_or_insert_with(ProgressLine::new).show(&progress_text(progress));
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if let Some(line) = &mut line {
        line.show("The rules have been applied to all agents.");
        line.end();
    }
    Ok(())
}

fn progress_text(GroupRuleProgress { checked, total }: GroupRuleProgress) -> String {
    format!("Applying changed rules: {checked} of {total} agents checked.")
}

/// Returns who joins, leaves and stays, and the warning for a new rule.
fn description(preview: &GroupRulePreview) -> String {
    let mut text = listing("Joining", &preview.joining) + &listing("Leaving", &preview.leaving);
    text += &format!("Staying: {} automatic, {} manual\n", preview.staying, preview.manual_members);
    if preview.over_limit > 0 {
        text += &format!("Matching, but already in too many groups: {}\n", agents(preview.over_limit));
    }
    text.extend(preview.warnings.iter().map(|warning| format!("Warning: {}\n", cell(warning))));
    if preview.rule.is_some() {
        text += &format!("Warning: {}\n", preview.warning);
    }
    text
}

fn listing(title: &str, list: &GroupRuleAgents) -> String {
    let mut text = format!("{title}: {}\n", agents(list.total));
    text.extend(list.agents.iter().map(|agent| format!("  {} {}\n", agent.id, agent.name)));
    if list.total > list.agents.len() {
        text += &format!("  and {} more\n", list.total - list.agents.len());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preview_counts_unlisted_agents_and_warns() {
        let mut preview: GroupRulePreview = serde_json::from_value(json!({
            "group": "dc", "rule": "name~dc-", "staying": 2, "manual_members": 1, "over_limit": 1, "index": 7,
            "joining": {"total": 3, "agents": [{"id": "001", "name": "dc-1"}]}, "leaving": {"total": 0, "agents": []},
            "warning": "No secrets.",
        }))
        .unwrap();
        let expected = "Joining: 3 agents\n  001 dc-1\n  and 2 more\nLeaving: 0 agents\nStaying: 2 automatic, 1 manual\n\
            Matching, but already in too many groups: 1 agent\nWarning: No secrets.\n";
        assert_eq!(description(&preview), expected);
        preview.rule = None;
        assert!(!description(&preview).contains("Warning"));
        preview.warnings.push("the rule selects no agent".to_owned());
        assert!(description(&preview).ends_with("Warning: the rule selects no agent\n"));
    }
}
