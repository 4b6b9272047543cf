//! `muster agents show`

use muster_api::agents::{AgentHistoryQuery, AgentTransition, GetAgentHistory};
use muster_api::wazuh::agents::Agent;
use muster_api::{ApiTimestamp, received_field};
use serde_json::json;

use super::label;
use super::selection::AgentArgs;
use super::warnings::warnings;
use crate::output::{Column, Format, OutputArgs, cell, print, structured, table};

/// Properties in the output.
const PROPERTIES: [Column<Agent>; 10] = [
    ("id", |agent| cell(&agent.id)),
    ("name", |agent| cell(&agent.name)),
    ("address", |agent| cell(&agent.ip)),
    ("version", |agent| cell(&agent.version)),
    ("system", |agent| cell(&agent.os.as_ref().and_then(|os| os.name.as_ref()))),
    ("groups", |agent| cell(&agent.group)),
    ("labels", label::cell_of),
    ("group files", |agent| cell(&agent.group_config_status)),
    ("last event", |agent| cell(&agent.last_event.map(ApiTimestamp::to_short_text))),
    ("registered", |agent| cell(&agent.date_add.map(ApiTimestamp::to_short_text))),
];

const HISTORY: [Column<AgentTransition>; 4] = [
    ("SINCE", |change| change.at.to_short_text()),
    ("STATUS", |change| cell(change.shown_status.as_ref().unwrap_or(&change.status))),
    ("NODE", |change| cell(&change.node)),
    (
        "REASON",
        |change| if change.shown_status.is_some() { "no keepalive yet".to_owned() } else { cell(&change.reason) },
    ),
];

pub(super) async fn run(args: &AgentArgs<OutputArgs>) -> anyhow::Result<()> {
    let (mut client, id, _) = args.log_in().await?;
    let response = client.send(GetAgentHistory::request(id, &AgentHistoryQuery::default()).keep_json()).await?;
    // The status may have changed since the first request. The record is from the same state as the history.
    let agent = received_field!(response.clone(), record);
    let facts = &response.value;
    let text = match args.output.format {
        Format::Table => description(&agent.value, &facts.history, facts.explanation.as_deref(), &warnings(facts)),
        Format::Name => format!("{id}\n"),
        format => {
            let mut all = serde_json::to_value(&response)?;
            all["agent"] = json!(agent);
            if let Some(fields) = all.as_object_mut() {
                fields.remove("record");
            }
            structured(&all, format)?
        }
    };
    Ok(print(&text)?)
}

/// Returns the explanation of the status, the warnings, the properties and the history, newest first.
fn description(agent: &Agent, history: &[AgentTransition], explanation: Option<&str>, warnings: &[String]) -> String {
    let warnings: String = warnings.iter().map(|warning| cell(warning) + "\n\n").collect();
    // Nodes of 0.7.0 send no explanation.
    let explanation =
        explanation.map_or_else(|| format!("{} is {}.", cell(&agent.name), cell(&agent.status)), |text| cell(&text));
    let properties: String = PROPERTIES.iter().map(|(name, cell)| format!("{name:<13}{}\n", cell(agent))).collect();
    let changes =
        if history.is_empty() { String::new() } else { format!("\n{}", table(history.iter().rev(), &HISTORY)) };
    format!("{explanation}\n\n{warnings}{properties}{changes}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explanation_precedes_the_history_in_newest_first_order() {
        let agent =
            json!({ "id": "007", "name": "web-07", "status": "disconnected", "status_code": 3, "group": ["web"] });
        let history = json!([
            { "index": 1, "epoch": 1, "at": "2027-01-15T08:00:00Z", "status": "active", "node": "n" },
            { "index": 2, "epoch": 1, "at": "2027-01-15T09:00:00Z", "status": "disconnected", "reason": "shutdown" },
        ]);
        let history: Vec<AgentTransition> = serde_json::from_value(history).unwrap();
        let text = description(
            &serde_json::from_value(agent).unwrap(),
            &history,
            Some("It shut down."),
            &["Check it.".to_owned()],
        );
        assert!(text.starts_with("It shut down.\n\nCheck it.\n\nid "), "{text}");
        assert!(text.contains("\ngroups       web\n"), "{text}");
        let changes = "\
SINCE                    STATUS        NODE  REASON
2027-01-15 09:00:00 UTC  disconnected  -     shutdown
2027-01-15 08:00:00 UTC  active        n     -
";
        assert!(text.ends_with(changes), "{text}");
    }

    #[test]
    fn history_of_a_new_agent_agrees_with_its_status() {
        let agent = json!({ "name": "web-07", "status": "pending", "node_name": "n", "labels": { "env": "prod" } });
        let at = "2027-01-15T08:00:00Z";
        let change = json!({ "index": 1, "epoch": 1, "at": at, "status": "active", "shown_status": "pending" });
        let text =
            description(&serde_json::from_value(agent).unwrap(), &[serde_json::from_value(change).unwrap()], None, &[]);
        assert!(text.starts_with("web-07 is pending.\n\nid "), "{text}");
        assert!(text.ends_with("pending  -     no keepalive yet\n") && !text.contains("active"), "{text}");
        assert!(text.contains("\nlabels       env=prod\n"), "{text}");
    }
}
