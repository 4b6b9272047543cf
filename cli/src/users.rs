//! `muster users`: users of the API.

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use reqwest::Method;
use serde_json::{Value, json};

use crate::client::{Client, ClusterArgs, ItemResponse, encoded_path};
use crate::input::Secret;
use crate::input::password_file;
use crate::output::{Column, Format, OutputArgs, print, print_list};
use crate::terminal;

const USERS: &str = "/security/users";

const COLUMNS: [Column; 3] = [("ID", "/id"), ("NAME", "/username"), ("ROLES", "/roles")];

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
        let password = terminal::ask_password(&format!("New password of {user}: "))?;
        let password = password.context("no new password: set --new-password-file")?;
        let again = terminal::ask_password("The same password again: ")?;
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

async fn read(client: &mut Client, path: &str) -> anyhow::Result<Vec<Value>> {
    client.ask_for::<ItemResponse>(Method::GET, &encoded_path(path, &[("limit", "100000")])).await?.into_items()
}

/// Returns the ids of the objects with these names.
///
/// # Errors
/// Fails if there is no object with a name.
fn ids(objects: &[Value], field: &str, names: &[String]) -> anyhow::Result<Vec<String>> {
    let id = |name: &String| {
        let found = objects.iter().find(|object| object[field] == name.as_str());
        let known = || objects.iter().filter_map(|object| object[field].as_str()).collect::<Vec<_>>().join(", ");
        found.map(|object| object["id"].to_string()).with_context(|| format!("unknown: {name}; known: {}", known()))
    };
    names.iter().map(id).collect()
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let mut users = read(&mut client, USERS).await?;
    if args.output.format == Format::Table {
        let roles = read(&mut client, "/security/roles").await?;
        users.iter_mut().for_each(|user| name_roles(user, &roles));
    }
    print_list(&users, args.output.format, &COLUMNS, "username")
}

/// Replaces the ids of the user's roles by their names.
fn name_roles(user: &mut Value, roles: &[Value]) {
    for role in user["roles"].as_array_mut().into_iter().flatten() {
        if let Some(known) = roles.iter().find(|known| known["id"] == *role) {
            *role = known["name"].clone();
        }
    }
}

async fn create(args: &CreateArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let roles = ids(&read(&mut client, "/security/roles").await?, "name", &args.role)?;
    let password = args.password.read(&args.name)?;
    let user = json!({ "username": args.name, "password": password.reveal() });
    client.send_once::<ItemResponse>(Method::POST, USERS, Some(&user)).await?.into_items()?;
    if !roles.is_empty() {
        let users = read(&mut client, USERS).await?;
        let id = ids(&users, "username", std::slice::from_ref(&args.name))?.concat();
        let path = encoded_path(&format!("{USERS}/{id}/roles"), &[("role_ids", &roles.join(","))]);
        client.send_once::<ItemResponse>(Method::POST, &path, None).await?.into_items()?;
    }
    Ok(print(&format!("created: {}\n", args.name))?)
}

async fn set_password(args: &SetPasswordArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let users = read(&mut client, USERS).await?;
    let id = ids(&users, "username", std::slice::from_ref(&args.name))?.concat();
    let password = args.password.read(&args.name)?;
    let body = json!({ "password": password.reveal() });
    client.send_once::<ItemResponse>(Method::PUT, &format!("{USERS}/{id}"), Some(&body)).await?.into_items()?;
    Ok(print(&format!("changed: {}\n", args.name))?)
}

async fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let users = ids(&read(&mut client, USERS).await?, "username", &args.names)?;
    let names = args.names.join(", ");
    terminal::confirm_unless(args.yes, &format!("remove the user{} {names}", if users.len() == 1 { "" } else { "s" }))?;
    let path = encoded_path(USERS, &[("user_ids", &users.join(","))]);
    client.send_once::<ItemResponse>(Method::DELETE, &path, None).await?.into_items()?;
    Ok(print(&format!("removed: {names}\n"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_converted_to_ids_and_back() {
        let roles = [json!({ "id": 1, "name": "administrator" }), json!({ "id": 2, "name": "readonly" })];
        assert_eq!(ids(&roles, "name", &["readonly".to_owned()]).unwrap(), ["2"]);
        let error = ids(&roles, "name", &["reader".to_owned()]).unwrap_err().to_string();
        assert_eq!(error, "unknown: reader; known: administrator, readonly");
        let mut user = json!({ "username": "ops", "roles": [2, 7] });
        name_roles(&mut user, &roles);
        assert_eq!(user["roles"], json!(["readonly", 7]));
    }
}
