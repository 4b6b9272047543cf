//! `muster whoami`: the user and the cluster that other commands would use.

use anyhow::Context;
use muster_api::security::api_keys::ListApiKeys;
use muster_api::wazuh::login::{Effect, GetMe, GetMyPolicies};
use serde_json::json;

use crate::client::{CommonArgs, ContextName, UNEXPECTED_RESPONSE, items};
use crate::output::{aligned, cell};
use crate::security::api_keys::permission_text;

/// Runs `muster whoami`.
///
/// # Errors
/// Fails without a valid login, or if the cluster is unreachable.
pub async fn run(CommonArgs { output, cluster }: &CommonArgs) -> anyhow::Result<()> {
    let mut client = cluster.log_in().await?;
    let me = items::affected(client.send(GetMe::request()).await?)?.pop().context(UNEXPECTED_RESPONSE)?;
    let roles: Vec<&str> = me.roles.iter().map(|role| role.name.as_str()).collect();
    let selected = cluster.ca.is_none().then(|| ContextName::selected(cluster.context.as_ref())).transpose()?;
    let context = match &selected {
        Some((name, "default")) => name.to_string(),
        Some((name, source)) => format!("{name}, selected by {source}"),
        None => "none, because --ca is set".to_owned(),
    };
    let token = cluster.token()?;
    let user = format!("{}{}", cell(&me.username), if token.is_some() { " (from MUSTER_TOKEN)" } else { "" });
    let mut rows = vec![("user", user), ("context", context), ("nodes", client.nodes().join(", "))];
    let (context, selected_by) = selected.unzip();
    let mut value = json!({
        "user": me.username, "roles": roles, "context": context, "selected_by": selected_by, "nodes": client.nodes(),
    });
    // The roles of its owner would overstate what a key may do.
    if let Some((id, _)) = token.as_ref().and_then(|token| token.reveal().strip_prefix("muster_")?.split_once('_')) {
        let mut keys = client.send(ListApiKeys::request()).await?.items.into_iter();
        let key = keys.find(|key| key.id == id).context(UNEXPECTED_RESPONSE)?;
        let permissions = client.send(GetMyPolicies::request()).await?.data;
        rows.push(("API key", format!("{} ({id}), expires {}", cell(&key.name), key.expires_at)));
        rows.extend(key.permissions.iter().map(|permission| ("scope", cell(&permission_text(permission)))));
        for (action, effects) in &permissions.actions {
            for (label, effect) in [("allowed", Effect::Allow), ("denied", Effect::Deny)] {
                let resources: Vec<_> = effects.0.iter().filter(|it| *it.1 == effect).map(|it| it.0).collect();
                rows.extend((!resources.is_empty()).then(|| (label, format!("{action} on {}", cell(&resources)))));
            }
        }
        (value["api_key"], value["permissions"]) = (json!(key), json!(permissions));
    } else {
        rows.insert(1, ("roles", cell(&roles)));
    }
    let rows: Vec<_> = rows.into_iter().map(|(name, value)| [name.to_owned(), value]).collect();
    output.print(&value, &aligned(&rows))
}
