//! `muster users`: users of the API.

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use muster_api::client::Frontend as _;
use muster_api::security::{ChangeOwnPassword, OwnPassword};
use muster_api::wazuh::login::GetMe;
use muster_api::wazuh::security::{
    ChangeUser, ChangedUser, CreateUser, LinkRoles, ListUsers, NewUser, RemoveUsers, SetRunAs, UnlinkRoles, User,
};
use serde_json::json;

use crate::client::{CommonArgs, ListArgs, items, names};
use crate::input::{Secret, password_file};
use crate::output::{Column, cell};
use crate::security::Switch;
use crate::security::directory::{Directory, find, read_all};
use crate::security::links::{Links, OWN_ORDER, is_reordered};
use crate::security::objects::{self, RemoveArgs, report};
use crate::terminal;

/// User with the names of its roles.
struct Row {
    user: User,
    roles: Vec<String>,
}

const COLUMNS: [Column<Row>; 4] = [
    ("ID", |row| cell(&row.user.id)),
    ("NAME", |row| cell(&row.user.username)),
    ("ROLES", |row| cell(&row.roles)),
    ("RUN AS", |row| cell(&row.user.allow_run_as.filter(|is_allowed| *is_allowed).map(|_| "on"))),
];

/// Shows and changes the users of the API.
#[derive(Debug, Subcommand)]
pub enum UsersCommand {
    /// Lists users with their roles.
    List(ListArgs),
    /// Creates a user, for example with the role readonly.
    Create(CreateArgs),
    /// Changes a user's password. The user has to log in again. Setting another user's password also revokes their API
    /// keys.
    SetPassword(SetPasswordArgs),
    /// Changes your own password, which needs no permission. You have to log in again.
    ChangePassword(ChangePasswordArgs),
    /// Replaces a user's roles. The user has to log in again.
    SetRoles(SetRolesArgs),
    /// Turns `run_as` on or off for a user. This setting allows logins with an authorization context, which the Wazuh
    /// dashboard uses.
    RunAs(RunAsArgs),
    /// Removes users.
    Remove(RemoveArgs),
}

/// Arguments of `muster users create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Name of the new user.
    #[arg(value_name = "NAME")]
    name: String,
    /// Names of roles, comma separated, for example readonly or administrator.
    #[arg(long, value_name = "ROLE", value_delimiter = ',')]
    role: Vec<String>,
    #[command(flatten)]
    password: NewPasswordArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster users set-password`.
#[derive(Debug, Args)]
pub struct SetPasswordArgs {
    /// Name of the user.
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    password: NewPasswordArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster users change-password`.
#[derive(Debug, Args)]
pub struct ChangePasswordArgs {
    /// Revoke your API keys and join tokens. Use this if the password may be stolen.
    #[arg(long)]
    revoke_api_keys: bool,
    /// Keep your API keys and join tokens, so that scripts continue to work.
    #[arg(long, conflicts_with = "revoke_api_keys")]
    keep_api_keys: bool,
    #[command(flatten)]
    password: NewPasswordArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster users set-roles`.
#[derive(Debug, Args)]
pub struct SetRolesArgs {
    /// Name of the user.
    #[arg(value_name = "NAME")]
    name: String,
    /// Complete new list of roles, in order.
    #[arg(value_name = "ROLE", value_delimiter = ',', required_unless_present = "none")]
    roles: Vec<String>,
    /// Remove all roles from the user.
    #[arg(long, conflicts_with = "roles")]
    none: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster users run-as`.
#[derive(Debug, Args)]
pub struct RunAsArgs {
    /// Name of the user.
    #[arg(value_name = "NAME")]
    name: String,
    /// New value of the setting.
    #[arg(value_enum)]
    state: Switch,
    #[command(flatten)]
    common: CommonArgs,
}

/// Source of a new password.
#[derive(Debug, Args)]
struct NewPasswordArgs {
    /// File with the new password on its first line. Default: a prompt.
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
}

impl NewPasswordArgs {
    fn read(&self, user: &str) -> anyhow::Result<Secret> {
        if let Some(file) = &self.new_password_file {
            return password_file::read(file).with_context(|| format!("cannot read {}", file.display()));
        }
        let password = terminal::prompt_password(&format!("New password for {user}: "))?;
        let password = password.context("no new password: set --new-password-file")?;
        let again = terminal::prompt_password("Repeat the password: ")?;
        ensure!(again.as_ref() == Some(&password), "the passwords do not match; nothing was changed");
        Ok(password)
    }
}

/// Runs `muster users`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(command: &UsersCommand) -> anyhow::Result<()> {
    match command {
        UsersCommand::List(args) => list(args).await,
        UsersCommand::Create(args) => create(args).await,
        UsersCommand::SetPassword(args) => set_password(args).await,
        UsersCommand::ChangePassword(args) => change_password(args).await,
        UsersCommand::SetRoles(args) => set_roles(args).await,
        UsersCommand::RunAs(args) => run_as(args).await,
        UsersCommand::Remove(args) => {
            let mut client = args.common.cluster.log_in().await?;
            let users = Directory::users(&mut client).await?;
            let request = |ids: String| RemoveUsers::request().with_parameter("user_ids", ids);
            args.remove(&mut client, &users, ["user", "users"], request).await
        }
    }
}

fn roles_of(user: u64) -> Links<User> {
    Links { link: LinkRoles::request(user), unlink: UnlinkRoles::request(user), parameter: "role_ids" }
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let users = items::read_list(&mut client, ListUsers::request()).await?;
    let roles = names::unless_refused(Directory::roles(&mut client).await)?.unwrap_or_default();
    let row = |user: User| Row { roles: roles.names(user.roles.as_deref()), user };
    args.output.print(users.into_iter().map(|user| user.map(row)).collect(), &COLUMNS, |row| cell(&row.user.username))
}

async fn create(args: &CreateArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let roles = Directory::roles(&mut client).await?.ids(&args.role)?;
    let password = args.password.read(&args.name)?;
    let user = NewUser { username: args.name.clone(), password: password.reveal().to_owned() };
    let id = objects::create(&mut client, CreateUser::request(&user), |user| user.id).await?;
    roles_of(id).replace(&mut client, &[], &roles).await.context("the user was created")?;
    report(&args.common, "created", id, &args.name)
}

async fn set_password(args: &SetPasswordArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let id = Directory::users(&mut client).await?.id(&args.name)?;
    let change = ChangedUser { password: Some(args.password.read(&args.name)?.reveal().to_owned()) };
    items::affected(client.send_once(ChangeUser::request(id, &change)).await?)?;
    report(&args.common, "changed", id, &args.name)
}

async fn change_password(args: &ChangePasswordArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let name = client.frontend().user().to_owned();
    let change = OwnPassword {
        current_password: client.frontend().current_password()?,
        new_password: args.password.read(&name)?.reveal().to_owned(),
        keep_api_keys: (args.keep_api_keys || args.revoke_api_keys).then_some(args.keep_api_keys),
    };
    client.send_once(ChangeOwnPassword::request(&change)).await?;
    args.common.output.print(&json!({ "name": name }), &format!("changed: {name}\n"))
}

async fn set_roles(args: &SetRolesArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let users = read_all(&mut client, ListUsers::request()).await?;
    let (id, user) = find("user", users, |user| user.username.clone().zip(user.id), &args.name)?;
    let wanted = if args.none { Vec::new() } else { Directory::roles(&mut client).await?.ids(&args.roles)? };
    let present = user.roles.unwrap_or_default();
    if is_reordered(&present, &wanted) {
        let me = items::affected(client.send(GetMe::request()).await?)?;
        ensure!(me.iter().all(|me| cell(&me.username) != args.name), OWN_ORDER);
    }
    roles_of(id).replace(&mut client, &present, &wanted).await?;
    report(&args.common, "changed", id, &args.name)
}

async fn run_as(args: &RunAsArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let id = Directory::users(&mut client).await?.id(&args.name)?;
    let request = SetRunAs::request(id).with_parameter("allow_run_as", args.state == Switch::On);
    items::affected(client.send_once(request).await?)?;
    report(&args.common, "changed", id, &args.name)
}
