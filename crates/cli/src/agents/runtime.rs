//! `muster agents config`, `stats` and `deliveries`: what one agent runs, and which commands it got.

use clap::Args;
use muster_api::agents::ListAgentDeliveries;
use muster_api::commands::AgentDelivery;
use muster_api::query::PageQuery;
use muster_api::received_field;
use muster_api::wazuh::agent_queries::{GetAgentConfiguration, GetAgentStatistics};
use serde::Serialize;

use super::selection::AgentArgs;
use crate::client::{MAX_LIMIT, items};
use crate::output::{Column, Format, ListOutput, ResultOutput, cell, structured};

/// Components of an agent that report their configuration.
const COMPONENTS: [&str; 5] = ["agent", "com", "logcollector", "syscheck", "wmodules"];

const DELIVERIES: [Column<AgentDelivery>; 6] = [
    ("COMMAND", |row| cell(&row.command)),
    ("KIND", |row| cell(&row.kind)),
    ("STAGE", |row| cell(&row.delivery.stage)),
    ("SINCE", |row| cell(&row.delivery.since)),
    ("USER", |row| cell(&row.issuer)),
    ("REASON", |row| cell(&row.delivery.reason)),
];

/// Arguments of `muster agents config`.
#[derive(Debug, Args)]
pub struct ConfigArgs {
    #[command(flatten)]
    agent: AgentArgs<ResultOutput>,
    /// Component of the agent.
    #[arg(help_heading = None, value_name = "COMPONENT", value_parser = COMPONENTS)]
    component: String,
    /// Section of its configuration, as in `agent client`, `logcollector localfile` or `syscheck syscheck`.
    #[arg(help_heading = None, value_name = "SECTION")]
    section: String,
}

/// Arguments of `muster agents stats`.
#[derive(Debug, Args)]
pub struct StatsArgs {
    #[command(flatten)]
    agent: AgentArgs<ResultOutput>,
    /// Component of the agent.
    #[arg(help_heading = None, value_name = "COMPONENT", value_parser = ["agent", "logcollector"], default_value = "agent")]
    component: String,
}

pub(super) async fn config(args: &ConfigArgs) -> anyhow::Result<()> {
    let (mut client, id, _) = args.agent.log_in().await?;
    let request = GetAgentConfiguration::request(id, &args.component, &args.section);
    show(args.agent.output, &client.send(request).await?.data)
}

pub(super) async fn stats(args: &StatsArgs) -> anyhow::Result<()> {
    let (mut client, id, _) = args.agent.log_in().await?;
    let statistics = items::affected(client.send(GetAgentStatistics::request(id, &args.component)).await?)?.pop();
    show(args.agent.output, &statistics)
}

pub(super) async fn deliveries(args: &AgentArgs<ListOutput>) -> anyhow::Result<()> {
    let (mut client, id, _) = args.log_in().await?;
    let response = client.send(ListAgentDeliveries::request(id, &PageQuery::first(MAX_LIMIT)).keep_json()).await?;
    args.output.print(received_field!(response, deliveries).into_items(), &DELIVERIES, |row| cell(&row.command))
}

/// Prints a reply of an agent. It has no fixed fields, so people get YAML.
fn show(output: ResultOutput, reply: &impl Serialize) -> anyhow::Result<()> {
    output.print(reply, &structured(reply, Format::Yaml)?)
}
