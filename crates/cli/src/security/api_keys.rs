//! `muster api-keys`: bearer tokens for scripts.

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use muster_api::received_field;
use muster_api::security::api_keys::{ApiKey, ApiKeyPermission, CreateApiKey, ListApiKeys, NewApiKey, RevokeApiKey};

use crate::client::CommonArgs;
use crate::output::{Column, ListOutput, cell};
use crate::terminal::DryRunArgs;

const COLUMNS: [Column<ApiKey>; 7] = [
    ("ID", |key| cell(&key.id)),
    ("NAME", |key| cell(&key.name)),
    ("OWNER", |key| cell(&key.owner)),
    ("STATE", |key| if key.expired { "expired" } else { "valid" }.to_owned()),
    ("EXPIRES", |key| cell(&key.expires_at)),
    ("LAST USED", |key| cell(&key.last_used_at)),
    ("ALLOWS", |key| cell(&key.permissions.iter().map(permission_text).collect::<Vec<_>>().join(" "))),
];

/// Creates, lists and revokes API keys.
#[derive(Debug, Subcommand)]
pub enum ApiKeysCommand {
    /// Creates a key for your user, and prints it once.
    ///
    /// Scripts send the key as a bearer token, or pass it to muster in MUSTER_TOKEN. The key is limited to the actions
    /// in --allow, and never has more permissions than you currently have. You must be logged in with a password.
    Create(CreateArgs),
    /// Lists your keys, and the keys of users that you have permission to view.
    List(ListArgs),
    /// Revokes a key on all nodes.
    Revoke(RevokeArgs),
}

/// Arguments of `muster api-keys create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Name of the key, shown in lists and audit records.
    #[arg(value_name = "NAME")]
    name: String,
    /// Actions that the key may perform, comma separated, such as agent:read, 'agent:*' or '*:read'. To limit them to a
    /// resource, append =RESOURCE, as in agent:restart=agent:group:web. Can be repeated.
    #[arg(long, value_name = "ACTIONS[=RESOURCES]", required = true, value_parser = permission)]
    allow: Vec<ApiKeyPermission>,
    /// Time until the key expires, at most 365d.
    #[arg(long, value_name = "TIME", default_value = "30d")]
    lifetime: String,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster api-keys list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Only the keys of this user.
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

/// Arguments of `muster api-keys revoke`.
#[derive(Debug, Args)]
pub struct RevokeArgs {
    /// Id or name of the key.
    #[arg(value_name = "KEY")]
    key: String,
    /// Owner of the key, if several users have a key with this name.
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
    #[command(flatten)]
    dry_run: DryRunArgs,
    #[command(flatten)]
    common: CommonArgs,
}

fn permission(text: &str) -> Result<ApiKeyPermission, String> {
    let list = |text: &str| {
        let items: Vec<String> = text.split(',').map(|item| item.trim().to_owned()).collect();
        let expected = || "expected for example agent:read, or agent:read,agent:restart=agent:group:web".to_owned();
        if items.iter().any(String::is_empty) { Err(expected()) } else { Ok(items) }
    };
    Ok(match text.split_once('=') {
        Some((actions, resources)) => ApiKeyPermission { actions: list(actions)?, resources: list(resources)? },
        None => ApiKeyPermission { actions: list(text)?, resources: Vec::new() },
    })
}

/// Returns a permission in the form of `--allow`.
pub(crate) fn permission_text(ApiKeyPermission { actions, resources }: &ApiKeyPermission) -> String {
    let separator = if resources.is_empty() { "" } else { "=" };
    format!("{}{separator}{}", actions.join(","), resources.join(","))
}

/// Runs `muster api-keys`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(command: &ApiKeysCommand) -> anyhow::Result<()> {
    match command {
        ApiKeysCommand::Create(args) => create(args).await,
        ApiKeysCommand::List(args) => list(args).await,
        ApiKeysCommand::Revoke(args) => revoke(args).await,
    }
}

async fn create(args: &CreateArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let body =
        NewApiKey { name: args.name.clone(), lifetime: Some(args.lifetime.clone()), permissions: args.allow.clone() };
    let created = client.send_once(CreateApiKey::request(&body)).await?;
    let ApiKey { id, name, expires_at, .. } = &created.key;
    eprintln!("created the API key {name} ({id}), valid until {expires_at}; the cluster does not show it again");
    args.common.output.print(&created, &format!("{}\n", created.token))
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let response = args.common.cluster.log_in().await?.send(ListApiKeys::request().keep_json()).await?;
    let mut keys = received_field!(response, items).into_items();
    keys.retain(|key| args.owner.as_ref().is_none_or(|owner| *owner == key.value.owner));
    args.common.output.print(keys, &COLUMNS, |key| cell(&key.id))
}

async fn revoke(args: &RevokeArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let mut keys = client.send(ListApiKeys::request()).await?.items;
    keys.retain(|key| args.owner.as_ref().is_none_or(|owner| *owner == key.owner));
    let named: Vec<&ApiKey> = keys.iter().filter(|key| key.name == args.key).collect();
    let id = match named[..] {
        // The permission to revoke a key does not include the one to list it.
        _ if args.key.parse::<muster_control::ApiKeyId>().is_ok() => &args.key,
        [key] => &key.id,
        // The text may be a whole key, so the message does not repeat it.
        [] => bail!("no API key has this id or name: `muster api-keys list` shows them"),
        _ => {
            let owners: Vec<&str> = named.iter().map(|key| key.owner.as_str()).collect();
            bail!("the users {} have a key with this name: add --owner", cell(&owners))
        }
    };
    if args.dry_run.is_set {
        let key = keys.iter().find(|key| key.id == *id).context("no such API key, or you may not read it")?;
        return args.common.output.print_dry_run(&format!("revoke the API key {} ({id}) of {}", key.name, key.owner));
    }
    let response = client.send_once(RevokeApiKey::request(id)).await?;
    args.common.output.print(&response, &format!("revoked the API key {id}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permission_of_an_api_key_is_printed_as_typed() {
        for text in ["*:read", "agent:read,agent:restart=agent:group:web,agent:id:001"] {
            assert_eq!(permission_text(&permission(text).unwrap()), text);
        }
        assert_eq!(permission("agent:read, group:read").unwrap().actions, ["agent:read", "group:read"]);
        // An empty shell variable must not widen a key to all resources.
        for text in ["", "agent:read=", "=agent:id:001", "agent:read,"] {
            assert!(permission(text).is_err(), "{text}");
        }
    }
}
