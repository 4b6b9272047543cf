//! `muster agents watch`

use std::collections::BTreeMap;

use clap::Args;
use serde_json::Value;

use super::selection::SelectionArgs;
use crate::client::{Client, ClusterArgs};
use crate::events::follow;
use crate::output::{cell, write};

/// Arguments of `muster agents watch`.
#[derive(Debug, Args)]
pub struct WatchArgs {
    #[command(flatten)]
    selection: SelectionArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub(super) async fn run(args: &WatchArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let agents = args.selection.read(&mut client).await?;
    let names: BTreeMap<String, String> =
        agents.iter().map(|agent| (cell(&agent["id"]), cell(&agent["name"]))).collect();
    eprintln!("watching {} agents", names.len());
    let is_all = args.selection.is_empty();
    follow(&mut client, "session", |event| match line(&event.data, &names, is_all) {
        Some(line) => Ok(write(&line)?),
        None => Ok(()),
    })
    .await
}

/// Returns a line for the new or ended session of an agent. `None` if the agent is not selected. With `is_all`, agents
/// without a name are selected too: they enrolled later.
fn line(session: &Value, names: &BTreeMap<String, String>, is_all: bool) -> Option<String> {
    let id = cell(&session["agent"]);
    let name = names.get(&id).map(String::as_str).or(is_all.then_some("(new)"))?;
    Some(match &session["node"] {
        Value::Null => format!("{id} {name} disconnected\n"),
        node => format!("{id} {name} connected to {} at {}\n", cell(node), cell(&session["opened_at"])),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_selected_agents_are_shown() {
        let names = BTreeMap::from([("001".to_owned(), "web-01".to_owned())]);
        let opened = json!({ "agent": "001", "node": "node-2", "opened_at": "now" });
        assert_eq!(line(&opened, &names, false).unwrap(), "001 web-01 connected to node-2 at now\n");
        let ended = json!({ "agent": "002", "removed": true });
        assert_eq!(line(&ended, &names, false), None);
        assert_eq!(line(&ended, &names, true).unwrap(), "002 (new) disconnected\n");
    }
}
