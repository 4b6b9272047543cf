//! `muster agents labels`, and labels of agents in arguments and tables.

use clap::Args;
use muster_api::agents::{LabelCount, LabelsQuery, ListAgentLabels};
use muster_api::query::PageQuery;
use muster_api::received_field;
use muster_api::wazuh::agents::Agent;

use crate::client::{CommonArgs, MAX_LIMIT};
use crate::output::{Column, ListOutput, cell};

const COLUMNS: [Column<LabelCount>; 3] =
    [("KEY", |label| cell(&label.key)), ("VALUE", |label| cell(&label.value)), ("AGENTS", |label| cell(&label.agents))];

/// Arguments of `muster agents labels`.
#[derive(Debug, Args)]
pub struct LabelsArgs {
    /// Only labels whose KEY=VALUE contains this text, ignoring case.
    #[arg(long, value_name = "TEXT")]
    contains: Option<String>,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

pub(super) async fn list(args: &LabelsArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let query = LabelsQuery { contains: args.contains.clone(), page: PageQuery::first(MAX_LIMIT) };
    let response = client.send(ListAgentLabels::request(&query).keep_json()).await?;
    let (total, shown) = (response.value.total, response.value.labels.len());
    if total > shown {
        eprintln!("muster: warning: these are the {shown} most frequent of {total} labels; --contains finds others");
    }
    let labels = received_field!(response, labels).into_items();
    args.common.output.print(labels, &COLUMNS, |label| cell(&format!("{}={}", label.key, label.value)))
}

/// Converts `KEY` or `KEY=VALUE` to a condition in the query language of the API.
///
/// An empty value is refused, because it is usually a variable of a script that is not set.
pub(super) fn condition(text: &str) -> Result<String, String> {
    let parts: Vec<&str> = text.splitn(2, '=').map(str::trim).collect();
    if parts.contains(&"") {
        return Err("expected KEY or KEY=VALUE, such as env=prod".to_owned());
    }
    if parts[0].ends_with('!') {
        return Err("expected KEY or KEY=VALUE; to exclude a label, use -q 'labels!=env=prod,labels=null'".to_owned());
    }
    Ok(format!("labels=`{}`", parts.join("=").replace('`', "``")))
}

/// Returns the labels of an agent as one cell.
pub(super) fn cell_of(agent: &Agent) -> String {
    cell(&agent.labels.iter().flatten().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_cannot_change_the_query() {
        assert_eq!(condition(" site = a`,id>0;b=c\r").as_deref(), Ok("labels=`site=a``,id>0;b=c`"));
        assert_eq!(condition("all").as_deref(), Ok("labels=`all`"));
        assert!(condition("=prod").is_err() && condition("env!=prod").is_err());
    }
}
