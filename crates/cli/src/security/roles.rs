//! `muster roles`: roles, which give policies to users.

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use muster_api::wazuh::login::GetMe;
use muster_api::wazuh::security::{
    ChangeRole, ChangedRole, CreateRole, LinkPolicies, ListRoles, NewRole, RemoveRoles, Role, UnlinkPolicies,
};

use super::directory::{Directory, find, read_all};
use super::links::{Links, OWN_ORDER, is_reordered};
use super::objects::{self, RemoveArgs, report};
use crate::client::{CommonArgs, ListArgs, items};
use crate::output::{Column, cell};

/// Role with the names of its users and policies.
struct Row {
    role: Role,
    users: Vec<String>,
    policies: Vec<String>,
}

const COLUMNS: [Column<Row>; 4] = [
    ("ID", |row| cell(&row.role.id)),
    ("NAME", |row| cell(&row.role.name)),
    ("USERS", |row| cell(&row.users)),
    ("POLICIES", |row| cell(&row.policies)),
];

/// Shows and changes roles.
#[derive(Debug, Subcommand)]
pub enum RolesCommand {
    /// Lists roles with their users and policies.
    List(ListArgs),
    /// Creates a role.
    Create(CreateArgs),
    /// Renames a role.
    Rename(RenameArgs),
    /// Replaces a role's policies. If two policies conflict, the policy listed later wins.
    SetPolicies(SetPoliciesArgs),
    /// Removes roles. Users lose the permissions that these roles granted.
    Remove(RemoveArgs),
}

/// Arguments of `muster roles create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Name of the new role.
    #[arg(value_name = "NAME")]
    name: String,
    /// Policy names, comma separated, in the order that they apply.
    #[arg(long, value_name = "POLICY", value_delimiter = ',')]
    policy: Vec<String>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster roles rename`.
#[derive(Debug, Args)]
pub struct RenameArgs {
    /// Current name of the role.
    #[arg(value_name = "ROLE")]
    role: String,
    /// New name.
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster roles set-policies`.
#[derive(Debug, Args)]
pub struct SetPoliciesArgs {
    /// Name of the role.
    #[arg(value_name = "ROLE")]
    role: String,
    /// Complete new list of policies, in order.
    #[arg(value_name = "POLICY", value_delimiter = ',', required_unless_present = "none")]
    policies: Vec<String>,
    /// Remove all policies from the role.
    #[arg(long, conflicts_with = "policies")]
    none: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// Runs `muster roles`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(command: &RolesCommand) -> anyhow::Result<()> {
    match command {
        RolesCommand::List(args) => list(args).await,
        RolesCommand::Create(args) => create(args).await,
        RolesCommand::Rename(args) => rename(args).await,
        RolesCommand::SetPolicies(args) => set_policies(args).await,
        RolesCommand::Remove(args) => {
            let mut client = args.common.cluster.log_in().await?;
            let roles = Directory::roles(&mut client).await?;
            let request = |ids: String| RemoveRoles::request().with_parameter("role_ids", ids);
            args.remove(&mut client, &roles, ["role", "roles"], request).await
        }
    }
}

fn policies_of(role: u64) -> Links<Role> {
    Links { link: LinkPolicies::request(role), unlink: UnlinkPolicies::request(role), parameter: "policy_ids" }
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let roles = items::read_list(&mut client, ListRoles::request()).await?;
    let (users, policies) = (Directory::users(&mut client).await?, Directory::policies(&mut client).await?);
    let row = |role: Role| Row {
        users: users.names(role.users.as_deref()),
        policies: policies.names(role.policies.as_deref()),
        role,
    };
    args.output.print(roles.into_iter().map(|role| role.map(row)).collect(), &COLUMNS, |row| cell(&row.role.name))
}

async fn create(args: &CreateArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let policies = Directory::policies(&mut client).await?.ids(&args.policy)?;
    let request = CreateRole::request(&NewRole { name: args.name.clone() });
    let id = objects::create(&mut client, request, |role| role.id).await?;
    policies_of(id).replace(&mut client, &[], &policies).await.context("the role was created")?;
    report(&args.common, "created", id, &args.name)
}

async fn rename(args: &RenameArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let id = Directory::roles(&mut client).await?.id(&args.role)?;
    items::affected(client.send_once(ChangeRole::request(id, &ChangedRole { name: Some(args.name.clone()) })).await?)?;
    report(&args.common, "changed", id, &args.name)
}

async fn set_policies(args: &SetPoliciesArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let roles = read_all(&mut client, ListRoles::request()).await?;
    let (id, role) = find("role", roles, |role| role.name.clone().zip(role.id), &args.role)?;
    let wanted = if args.none { Vec::new() } else { Directory::policies(&mut client).await?.ids(&args.policies)? };
    let present = role.policies.unwrap_or_default();
    if is_reordered(&present, &wanted) {
        let me = items::affected(client.send(GetMe::request()).await?)?;
        ensure!(me.iter().flat_map(|me| &me.roles).all(|own| own.name.as_str() != args.role), OWN_ORDER);
    }
    policies_of(id).replace(&mut client, &present, &wanted).await?;
    report(&args.common, "changed", id, &args.role)
}
