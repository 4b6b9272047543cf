//! `muster agents show`

use clap::Args;
use reqwest::Method;
use serde_json::{Value, json};

use super::explanation::AgentStatus;
use super::reference::AgentReference;
use super::selection::read_one;
use crate::client::{Client, ClusterArgs};
use crate::output::{Column, Format, OutputArgs, cell, print, structured, table};

/// Properties in the output: name and JSON pointer.
const PROPERTIES: [Column; 8] = [
    ("id", "/id"),
    ("name", "/name"),
    ("address", "/ip"),
    ("version", "/version"),
    ("system", "/os/name"),
    ("groups", "/group"),
    ("group files", "/group_config_status"),
    ("registered", "/dateAdd"),
];

const HISTORY: [Column; 4] = [("SINCE", "/at"), ("STATUS", "/status"), ("NODE", "/node"), ("REASON", "/reason")];

/// Arguments of `muster agents show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Id or name of the agent. If digits are both, write id:1001 or name:1001.
    #[arg(value_name = "AGENT")]
    agent: AgentReference,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub(super) async fn run(args: &ShowArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let (id, agent) = read_one(&mut client, &args.agent).await?;
    let mut changes: Value = client.ask_for(Method::GET, &format!("/v1/agents/{id}/history")).await?;
    let history = changes["history"].take();
    let text = match args.output.format {
        Format::Table => description(&agent, &history)?,
        Format::Name => format!("{id}\n"),
        format => structured(&json!({ "agent": agent, "history": history }), format)?,
    };
    Ok(print(&text)?)
}

/// Returns the explanation of the status, the properties and the history, newest first.
fn description(agent: &Value, history: &Value) -> anyhow::Result<String> {
    let status: AgentStatus = serde_json::from_value(agent.clone())?;
    let last_change = history.as_array().and_then(|changes| changes.last());
    let explanation = cell(&Value::String(status.explain(last_change)));
    let property = |(name, at): &Column| format!("{name:<13}{}\n", agent.pointer(at).map_or("-".to_owned(), cell));
    let properties: String = PROPERTIES.iter().map(property).collect();
    let changes: Vec<Value> = history.as_array().into_iter().flatten().rev().cloned().collect();
    let changes = if changes.is_empty() { String::new() } else { format!("\n{}", table(&changes, &HISTORY)) };
    Ok(format!("{explanation}\n\n{properties}{changes}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_explanation_comes_first_and_the_newest_change_before_older_ones() {
        let agent =
            json!({ "id": "007", "name": "web-07", "status": "disconnected", "status_code": 3, "group": ["web"] });
        let history = json!([
            { "at": "first", "status": "active", "node": "n" },
            { "at": "last", "status": "disconnected", "reason": "shutdown" },
        ]);
        let text = description(&agent, &history).unwrap();
        assert!(text.starts_with("web-07 is disconnected since"), "{text}");
        assert!(text.contains("\ngroups       web\n"), "{text}");
        assert!(
            text.ends_with(
                "SINCE  STATUS        NODE  REASON\nlast   disconnected  -     shutdown\nfirst  active        n     -\n"
            ),
            "{text}"
        );
    }
}
