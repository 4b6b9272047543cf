//! `muster agents watch`

use std::collections::BTreeMap;

use clap::Args;
use muster_api::watch::{EventKind, SessionEvent, SessionRemoved, Update, WatchEvent};

use super::selection::SelectionArgs;
use crate::client::CommonArgs;
use crate::events::{follow, text};
use crate::output::{Format, OutputArgs, cell, write};

/// Arguments of `muster agents watch`.
#[derive(Debug, Args)]
pub struct WatchArgs {
    #[command(flatten)]
    selection: SelectionArgs,
    #[command(flatten)]
    common: CommonArgs<OutputArgs>,
}

pub(super) async fn run(args: &WatchArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let agents = args.selection.resolved(&mut client).await?.read_fields(&mut client, Some("id,name,group")).await?;
    let names: BTreeMap<String, String> =
        agents.iter().map(|agent| (cell(&agent.value.id), cell(&agent.value.name))).collect();
    eprintln!("watching {} agents", names.len());
    let is_all = args.selection.is_empty();
    follow(&mut client, vec![EventKind::Session], |event| {
        let Some(WatchEvent::Session(session)) = &event.typed else { return Ok(()) };
        let Some(line) = line(session, &names, is_all) else { return Ok(()) };
        let (Update::Changed(SessionEvent { agent, .. }) | Update::Removed(SessionRemoved { agent, .. })) = session;
        Ok(write(&match args.common.output.format {
            Format::Table => line,
            Format::Name => cell(agent) + "\n",
            format => text(event, format)?,
        })?)
    })
    .await
}

/// Returns a line for the new or ended session of an agent. `None` if the agent is not selected. With `is_all`, agents
/// without a name are selected too: they enrolled later.
fn line(
    session: &Update<SessionEvent, SessionRemoved>,
    names: &BTreeMap<String, String>,
    is_all: bool,
) -> Option<String> {
    let (Update::Changed(SessionEvent { agent, .. }) | Update::Removed(SessionRemoved { agent, .. })) = session;
    let id = cell(agent);
    let name = names.get(&id).map(String::as_str).or(is_all.then_some("(new)"))?;
    Some(match session {
        Update::Changed(SessionEvent { node: Some(node), opened_at, .. }) => {
            format!("{id} {name} connected to {} at {}\n", cell(node), cell(opened_at))
        }
        _ => format!("{id} {name} disconnected\n"),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_selected_agents_are_shown() {
        let names = BTreeMap::from([("001".to_owned(), "web-01".to_owned())]);
        let opened = json!({ "agent": "001", "epoch": 1, "node": "node-2", "opened_at": "2027-01-15T08:00:00Z" });
        let opened = serde_json::from_value(opened).unwrap();
        assert_eq!(line(&opened, &names, false).unwrap(), "001 web-01 connected to node-2 at 2027-01-15T08:00:00Z\n");
        let ended = serde_json::from_value(json!({ "agent": "002", "removed": true })).unwrap();
        assert_eq!(line(&ended, &names, false), None);
        assert_eq!(line(&ended, &names, true).unwrap(), "002 (new) disconnected\n");
    }
}
