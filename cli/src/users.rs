//! `muster users`: users of the API.

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use muster_api::wazuh::security::{
    ChangeUser, ChangedUser, CreateUser, LinkRoles, ListRoles, ListUsers, NewUser, RemoveUsers, Role, User,
};

use crate::client::{Client, ClusterArgs, MAX_LIMIT, items};
use crate::input::Secret;
use crate::input::password_file;
use crate::output::{Column, Format, OutputArgs, cell, print, print_list};
use crate::terminal;

/// User with the names of its roles.
struct Row {
    user: User,
    roles: Vec<String>,
}

const COLUMNS: [Column<Row>; 3] =
    [("ID", |row| cell(&row.user.id)), ("NAME", |row| cell(&row.user.username)), ("ROLES", |row| cell(&row.roles))];

/// Shows and changes the users of the API.
#[derive(Debug, Subcommand)]
pub enum UsersCommand {
    /// Lists users with their roles.
    List(ListArgs),
    /// Creates a user, for example with the role readonly.
    Create(CreateArgs),
    /// Changes the password of a user. The user has to log in again.
    SetPassword(SetPasswordArgs),
    /// Removes users.
    Remove(RemoveArgs),
}

/// Arguments of `muster users list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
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
    cluster: ClusterArgs,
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
    cluster: ClusterArgs,
}

/// Arguments of `muster users remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// Names of the users.
    #[arg(value_name = "NAME", required = true)]
    names: Vec<String>,
    /// Do not ask for a confirmation.
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Source of a new password.
#[derive(Debug, Args)]
struct NewPasswordArgs {
    /// File with the new password in its first line. Default: a question at the terminal.
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
}

impl NewPasswordArgs {
    fn read(&self, user: &str) -> anyhow::Result<Secret> {
        if let Some(file) = &self.new_password_file {
            return password_file::read(file).with_context(|| format!("cannot read {}", file.display()));
        }
        let password = terminal::prompt_password(&format!("New password of {user}: "))?;
        let password = password.context("no new password: set --new-password-file")?;
        let again = terminal::prompt_password("The same password again: ")?;
        ensure!(again.as_ref() == Some(&password), "the passwords differ, nothing was changed");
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
        UsersCommand::Remove(args) => remove(args).await,
    }
}

async fn read_roles(client: &mut Client) -> anyhow::Result<Vec<Role>> {
    items::affected(client.send(ListRoles::request().with_parameter("limit", MAX_LIMIT)).await?)
}

/// Returns the ids of the users with these names.
async fn user_ids(client: &mut Client, names: &[String]) -> anyhow::Result<Vec<String>> {
    let users = items::affected(client.send(ListUsers::request().with_parameter("limit", MAX_LIMIT)).await?)?;
    ids(users.into_iter().filter_map(|user| user.username.zip(user.id)), names)
}

/// Returns the ids of the roles with these names.
fn role_ids(roles: Vec<Role>, names: &[String]) -> anyhow::Result<Vec<String>> {
    ids(roles.into_iter().filter_map(|role| role.name.zip(role.id)), names)
}

/// Returns the ids for these names. `objects` are pairs of a name and an id.
///
/// # Errors
/// Fails if there is no object with a name.
fn ids(objects: impl Iterator<Item = (String, u64)>, names: &[String]) -> anyhow::Result<Vec<String>> {
    let (known, ids): (Vec<String>, Vec<u64>) = objects.unzip();
    let id = |name: &String| {
        let found = known.iter().position(|known| known == name);
        found.map(|at| ids[at].to_string()).with_context(|| format!("unknown: {name}; known: {}", known.join(", ")))
    };
    names.iter().map(id).collect()
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let request = ListUsers::request().with_parameter("limit", MAX_LIMIT);
    let users = items::affected_with_json(client.send(request.keep_json()).await?)?;
    let roles = if args.output.format == Format::Table { read_roles(&mut client).await? } else { Vec::new() };
    let row = |user| Row { roles: role_names(&user, &roles), user };
    let rows: Vec<_> = users.into_iter().map(|user| user.map(row)).collect();
    print_list(&rows, args.output.format, &COLUMNS, |row| cell(&row.user.username))
}

/// Returns the names of the user's roles, or the id of a role that is not listed.
fn role_names(user: &User, roles: &[Role]) -> Vec<String> {
    let name = |id: u64| roles.iter().find(|role| role.id == Some(id))?.name.clone();
    user.roles.iter().flatten().map(|id| name(*id).unwrap_or_else(|| id.to_string())).collect()
}

async fn create(args: &CreateArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let roles = role_ids(read_roles(&mut client).await?, &args.role)?;
    let password = args.password.read(&args.name)?;
    let user = NewUser { username: args.name.clone(), password: password.reveal().to_owned() };
    items::affected(client.send_once(CreateUser::request(&user)).await?)?;
    if !roles.is_empty() {
        let id = user_ids(&mut client, std::slice::from_ref(&args.name)).await?.concat();
        items::affected(client.send_once(LinkRoles::request(id).with_parameter("role_ids", roles.join(","))).await?)?;
    }
    Ok(print(&format!("created: {}\n", args.name))?)
}

async fn set_password(args: &SetPasswordArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let id = user_ids(&mut client, std::slice::from_ref(&args.name)).await?.concat();
    let change = ChangedUser { password: Some(args.password.read(&args.name)?.reveal().to_owned()) };
    items::affected(client.send_once(ChangeUser::request(id, &change)).await?)?;
    Ok(print(&format!("changed: {}\n", args.name))?)
}

async fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let users = user_ids(&mut client, &args.names).await?;
    let names = args.names.join(", ");
    terminal::confirm_unless(args.yes, &format!("remove the user{} {names}", if users.len() == 1 { "" } else { "s" }))?;
    items::affected(client.send_once(RemoveUsers::request().with_parameter("user_ids", users.join(","))).await?)?;
    Ok(print(&format!("removed: {names}\n"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_converted_to_ids_and_back() {
        let role = |id, name: &str| Role { id: Some(id), name: Some(name.to_owned()), ..Role::default() };
        let roles = vec![role(1, "administrator"), role(2, "readonly")];
        assert_eq!(role_ids(roles.clone(), &["readonly".to_owned()]).unwrap(), ["2"]);
        let error = role_ids(roles.clone(), &["reader".to_owned()]).unwrap_err().to_string();
        assert_eq!(error, "unknown: reader; known: administrator, readonly");
        let user = User { roles: Some(vec![2, 7]), ..User::default() };
        assert_eq!(role_names(&user, &roles), ["readonly", "7"]);
    }
}
