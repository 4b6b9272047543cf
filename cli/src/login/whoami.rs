//! `muster whoami`: the user and the cluster that other commands would use.

use anyhow::Context;
use muster_api::wazuh::login::GetMe;
use serde_json::json;

use crate::client::{CommonArgs, ContextName, UNEXPECTED_RESPONSE, items};
use crate::output::{aligned, cell};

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
    let nodes = client.nodes();
    let has_token = cluster.token()?.is_some();
    let user = format!("{}{}", cell(&me.username), if has_token { ", by MUSTER_TOKEN" } else { "" });
    let rows = [("user", user), ("roles", cell(&roles)), ("context", context), ("nodes", nodes.join(", "))];
    let text = aligned(&rows.map(|(name, value)| [name.to_owned(), value]));
    let (context, selected_by) = selected.unzip();
    let value =
        json!({ "user": me.username, "roles": roles, "context": context, "selected_by": selected_by, "nodes": nodes });
    output.print(&value, &text)
}
