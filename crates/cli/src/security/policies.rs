//! `muster policies`: policies, which allow or deny actions on resources.

use std::collections::BTreeMap;

use anyhow::bail;
use clap::{ArgGroup, Args, Subcommand};
use muster_api::Received;
use muster_api::wazuh::catalog::ListActions;
use muster_api::wazuh::security::{
    ChangePolicy, ChangedPolicy, CreatePolicy, ListPolicies, NewPolicy, Policy, PolicyText, RemovePolicies,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::directory::{Directory, find, read_all};
use super::objects::{self, RemoveArgs, report};
use crate::client::{Client, CommonArgs, ListArgs, items};
use crate::input::suggestion;
use crate::output::{Column, cell};

const EFFECTS: [&str; 2] = ["allow", "deny"];

const COLUMNS: [Column<Policy>; 5] = [
    ("ID", |policy| cell(&policy.id)),
    ("NAME", |policy| cell(&policy.name)),
    ("EFFECT", |policy| cell(&policy.policy.as_ref().map(|text| &text.effect))),
    ("ACTIONS", |policy| cell(&policy.policy.as_ref().map(|text| &text.actions))),
    ("RESOURCES", |policy| cell(&policy.policy.as_ref().map(|text| &text.resources))),
];

#[derive(Deserialize, Serialize)]
struct Action {
    name: String,
    resources: Vec<String>,
    description: String,
}

const ACTIONS: [Column<Action>; 3] = [
    ("ACTION", |action| cell(&action.name)),
    ("RESOURCES", |action| cell(&action.resources)),
    ("DESCRIPTION", |action| cell(&action.description)),
];

/// Shows and changes policies.
#[derive(Debug, Subcommand)]
pub enum PoliciesCommand {
    /// Lists policies with their actions and resources.
    List(ListArgs),
    /// Lists the actions that a policy can allow or deny.
    Actions(ListArgs),
    /// Creates a policy. To add it to a role, run `muster roles set-policies`.
    Create(CreateArgs),
    /// Changes a policy. Settings that you omit are kept.
    Change(ChangeArgs),
    /// Removes policies, and detaches them from their roles.
    Remove(RemoveArgs),
}

/// Arguments of `muster policies create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Name of the new policy.
    #[arg(value_name = "NAME")]
    name: String,
    /// Actions, comma separated, for example agent:read,agent:restart.
    #[arg(long, value_name = "ACTION", value_delimiter = ',', required = true)]
    action: Vec<String>,
    /// Resources, comma separated, for example agent:group:web or "agent:id:*".
    #[arg(long, value_name = "RESOURCE", value_delimiter = ',', required = true)]
    resource: Vec<String>,
    /// Whether the policy allows or denies the actions.
    #[arg(long, value_parser = EFFECTS, default_value = "allow")]
    effect: String,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster policies change`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").required(true).multiple(true))]
pub struct ChangeArgs {
    /// Current name of the policy.
    #[arg(value_name = "POLICY")]
    policy: String,
    /// New name.
    #[arg(long, value_name = "NAME", group = "change")]
    name: Option<String>,
    /// Complete new list of actions, comma separated.
    #[arg(long, value_name = "ACTION", value_delimiter = ',', group = "change")]
    action: Option<Vec<String>>,
    /// Complete new list of resources, comma separated.
    #[arg(long, value_name = "RESOURCE", value_delimiter = ',', group = "change")]
    resource: Option<Vec<String>>,
    /// Whether the policy allows or denies the actions.
    #[arg(long, value_parser = EFFECTS, group = "change")]
    effect: Option<String>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Runs `muster policies`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(command: &PoliciesCommand) -> anyhow::Result<()> {
    match command {
        PoliciesCommand::List(args) => {
            let policies = items::read_list(&mut args.cluster.log_in().await?, ListPolicies::request()).await?;
            args.output.print(policies, &COLUMNS, |policy| cell(&policy.name))
        }
        PoliciesCommand::Actions(args) => {
            let actions = read_actions(&mut args.cluster.log_in().await?).await?;
            let actions: Vec<Received<Action>> = serde_json::from_value(json!(actions))?;
            args.output.print(actions, &ACTIONS, |action| cell(&action.name))
        }
        PoliciesCommand::Create(args) => create(args).await,
        PoliciesCommand::Change(args) => change(args).await,
        PoliciesCommand::Remove(args) => {
            let mut client = args.common.cluster.log_in().await?;
            let policies = Directory::policies(&mut client).await?;
            let request = |ids: String| RemovePolicies::request().with_parameter("policy_ids", ids);
            args.remove(&mut client, &policies, ["policy", "policies"], request).await
        }
    }
}

async fn read_actions(client: &mut Client) -> anyhow::Result<Vec<Action>> {
    let by_name: BTreeMap<_, _> = client.send(ListActions::request()).await?.data.0.into_iter().collect();
    Ok(by_name
        .into_iter()
        .map(|(name, entry)| Action { name, resources: entry.resources, description: entry.description })
        .collect())
}

/// Checks that actions exist. A policy that denies a misspelled action would deny nothing.
async fn check_actions(client: &mut Client, actions: &[String]) -> anyhow::Result<()> {
    let known: Vec<String> = read_actions(client).await?.into_iter().map(|action| action.name).collect();
    if let Some(unknown) = actions.iter().find(|action| !known.contains(action)) {
        bail!("no such action: {unknown}{}; `muster policies actions` lists all", suggestion::hint(unknown, &known));
    }
    Ok(())
}

fn content(text: &PolicyText) -> anyhow::Result<Map<String, Value>> {
    Ok(serde_json::from_value(json!(text))?)
}

async fn create(args: &CreateArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    check_actions(&mut client, &args.action).await?;
    let (actions, resources) = (Some(args.action.clone()), Some(args.resource.clone()));
    let policy = content(&PolicyText { actions, resources, effect: Some(args.effect.clone()) })?;
    let request = CreatePolicy::request(&NewPolicy { name: args.name.clone(), policy });
    let id = objects::create(&mut client, request, |policy| policy.id).await?;
    report(&args.common, "created", id, &args.name)
}

async fn change(args: &ChangeArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let policies = read_all(&mut client, ListPolicies::request()).await?;
    let (id, old) = find("policy", policies, |policy| policy.name.clone().zip(policy.id), &args.policy)?;
    check_actions(&mut client, args.action.as_deref().unwrap_or_default()).await?;
    let old = old.policy.unwrap_or_default();
    let policy = Some(content(&PolicyText {
        actions: args.action.clone().or(old.actions),
        resources: args.resource.clone().or(old.resources),
        effect: args.effect.clone().or(old.effect),
    })?);
    let request = ChangePolicy::request(id, &ChangedPolicy { name: args.name.clone(), policy });
    items::affected(client.send_once(request).await?)?;
    report(&args.common, "changed", id, args.name.as_ref().unwrap_or(&args.policy))
}
