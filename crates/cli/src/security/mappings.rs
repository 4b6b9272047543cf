//! `muster role-mappings`: rules that give roles to a login with an authorization context.

use anyhow::{Context, ensure};
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use muster_api::wazuh::security::{
    ChangeRule, ChangedRule, CreateRule, LinkRules, ListRules, MappingSource, NewRule, RemoveRules, Rule, UnlinkRules,
};
use muster_wazuh::role_rule::is_readable_rule;
use serde_json::{Map, Value};

use super::directory::{Directory, find, read_all};
use super::objects::{self, RemoveArgs, report};
use crate::client::{Client, CommonArgs, ListArgs, items, sso};
use crate::input::UsageError;
use crate::output::{Column, cell};

type Conditions = Map<String, Value>;

/// Mapping with the names of its roles.
struct Row {
    mapping: Rule,
    roles: Vec<String>,
}

const COLUMNS: [Column<Row>; 5] = [
    ("ID", |row| cell(&row.mapping.id)),
    ("NAME", |row| cell(&row.mapping.name)),
    ("ROLES", |row| cell(&row.roles)),
    ("RULE", |row| cell(&row.mapping.rule)),
    ("SOURCE", |row| cell(&row.mapping.source)),
];

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Source {
    /// Single sign-on. The identity provider signs the claims.
    Sso,
    /// Logins with an authorization context, as from the Wazuh dashboard. The client supplies the claims.
    #[value(name = "run_as", alias = "run-as")]
    RunAs,
}

impl From<Source> for MappingSource {
    fn from(source: Source) -> Self {
        match source {
            Source::Sso => Self::Sso,
            Source::RunAs => Self::RunAs,
        }
    }
}

/// Shows and changes role mappings.
#[derive(Debug, Subcommand)]
pub enum MappingsCommand {
    /// Lists the mappings with their roles and conditions.
    List(ListArgs),
    /// Creates a mapping.
    Create(CreateArgs),
    /// Changes a mapping. Settings that you omit are kept.
    Change(ChangeArgs),
    /// Removes mappings.
    Remove(RemoveArgs),
}

/// Arguments of `muster role-mappings create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Name of the new mapping.
    #[arg(value_name = "NAME")]
    name: String,
    /// Conditions on the authorization context, for example '{"FIND": {"user_name": "alice"}}'.
    #[arg(long, value_name = "JSON", value_parser = conditions)]
    rule: Conditions,
    /// Kind of login that the mapping applies to. Required if the cluster has single sign-on. Default: both kinds.
    #[arg(long, value_enum)]
    source: Option<Source>,
    /// Roles to grant, comma separated.
    #[arg(long, value_name = "ROLE", value_delimiter = ',')]
    role: Vec<String>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster role-mappings change`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").required(true).multiple(true))]
pub struct ChangeArgs {
    /// Current name of the mapping.
    #[arg(value_name = "MAPPING")]
    mapping: String,
    /// New name.
    #[arg(long, value_name = "NAME", group = "change")]
    name: Option<String>,
    /// New conditions on the authorization context.
    #[arg(long, value_name = "JSON", value_parser = conditions, group = "change")]
    rule: Option<Conditions>,
    /// Kind of login that the mapping applies to.
    #[arg(long, value_enum, group = "change")]
    source: Option<Source>,
    /// Complete new list of roles, comma separated.
    #[arg(long, value_name = "ROLE", value_delimiter = ',', group = "change")]
    role: Vec<String>,
    /// Remove all roles from the mapping.
    #[arg(long, conflicts_with = "role", group = "change")]
    no_roles: bool,
    #[command(flatten)]
    common: CommonArgs,
}

fn conditions(text: &str) -> Result<Conditions, String> {
    serde_json::from_str(text).map_err(|error| format!("expected a JSON object: {error}"))
}

/// Runs `muster role-mappings`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(command: &MappingsCommand) -> anyhow::Result<()> {
    match command {
        MappingsCommand::List(args) => list(args).await,
        MappingsCommand::Create(args) => create(args).await,
        MappingsCommand::Change(args) => change(args).await,
        MappingsCommand::Remove(args) => {
            let mut client = args.common.cluster.log_in().await?;
            let mappings = Directory::mappings(&mut client).await?;
            let request = |ids: String| RemoveRules::request().with_parameter("rule_ids", ids);
            args.remove(&mut client, &mappings, ["role mapping", "role mappings"], request).await
        }
    }
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let mappings = items::read_list(&mut client, ListRules::request()).await?;
    let roles = Directory::roles(&mut client).await?;
    let row = |mapping: Rule| Row { roles: roles.names(mapping.roles.as_deref()), mapping };
    let rows = mappings.into_iter().map(|mapping| mapping.map(row)).collect();
    args.output.print(rows, &COLUMNS, |row| cell(&row.mapping.name))
}

async fn create(args: &CreateArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    if args.source.is_none() {
        let has_sso = sso::methods(&mut client).await?.sso.is_some();
        let why =
            "set --source to sso or run_as: otherwise a run_as login could claim a group of the identity provider";
        ensure!(!has_sso, UsageError(why.to_owned()));
    }
    let roles = Directory::roles(&mut client).await?.ids(&args.role)?;
    let source = args.source.map(Into::into);
    let request = CreateRule::request(&NewRule { name: args.name.clone(), rule: args.rule.clone(), source });
    let id = objects::create(&mut client, request, |mapping| mapping.id).await?;
    link(&mut client, id, &roles, &[]).await.context("the mapping was created, but lacks roles")?;
    warn_if_invalid(&args.rule);
    if source.is_none() {
        eprintln!(
            "warning: the mapping applies to single sign-on, and to run_as logins, which state their own claims: \
             run `muster role-mappings change {} --source SOURCE` with sso or run_as",
            args.name
        );
    }
    report(&args.common, "created", id, &args.name)
}

async fn change(args: &ChangeArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let mappings = read_all(&mut client, ListRules::request()).await?;
    let (id, old) = find("role mapping", mappings, |mapping| mapping.name.clone().zip(mapping.id), &args.mapping)?;
    let present = old.roles.unwrap_or_default();
    let keeps_roles = args.role.is_empty() && !args.no_roles;
    let wanted = if keeps_roles { present.clone() } else { Directory::roles(&mut client).await?.ids(&args.role)? };
    // In this order, the old conditions never give a new role, and the new conditions never give an old one.
    for role in present.iter().filter(|role| !wanted.contains(role)) {
        items::affected(client.send_once(UnlinkRules::request(role).with_parameter("rule_ids", id)).await?)?;
    }
    if args.name.is_some() || args.rule.is_some() || args.source.is_some() {
        let source = args.source.map(Into::into);
        let request =
            ChangeRule::request(id, &ChangedRule { name: args.name.clone(), rule: args.rule.clone(), source });
        items::affected(client.send_once(request).await?)?;
    }
    link(&mut client, id, &wanted, &present).await?;
    args.rule.iter().for_each(warn_if_invalid);
    report(&args.common, "changed", id, args.name.as_ref().unwrap_or(&args.mapping))
}

/// The API checks only the patterns of a rule.
fn warn_if_invalid(rule: &Conditions) {
    if !is_readable_rule(rule) {
        eprintln!("warning: the rule is not valid, so it never matches: check its keys, such as MATCH and FIND");
        eprintln!("warning: if one of its roles denies an action, the logins that the mapping applies to are refused");
    }
}

/// Adds the wanted roles that a mapping lacks.
async fn link(client: &mut Client, mapping: u64, wanted: &[u64], present: &[u64]) -> anyhow::Result<()> {
    for role in wanted.iter().filter(|role| !present.contains(role)) {
        items::affected(client.send_once(LinkRules::request(role).with_parameter("rule_ids", mapping)).await?)?;
    }
    Ok(())
}
