//! `muster agents register`, `key`, `rename` and `approve`: the registration of single agents.

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use muster_api::agents::{ApproveReenrollment, NewName, ReenrollmentQuery, RenameAgent};
use muster_api::wazuh::agents::{GetAgentKey, InsertAgent, RegisterAgent};
use serde_json::json;

use super::change::{change, log_in, prepare};
use super::selection::{AgentArgs, TargetArgs};
use crate::client::{CommonArgs, UNEXPECTED_RESPONSE, items};
use crate::input::password_file;
use crate::output::ResultOutput;

/// Arguments of `muster agents register`.
#[derive(Debug, Args)]
pub struct RegisterArgs {
    /// Name of the new agent.
    #[arg(value_name = "NAME")]
    name: String,
    /// Address or network from which the agent may connect.
    #[arg(long, value_name = "ADDRESS", default_value = "any")]
    address: String,
    /// Id of the new agent, for example 042. Default: the next free id.
    #[arg(long, value_name = "ID")]
    id: Option<String>,
    /// File with the key on its first line: 64 letters and digits, as in client.keys. Default: a random key.
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster agents rename`.
#[derive(Debug, Args)]
pub struct RenameArgs {
    #[command(flatten)]
    agent: AgentArgs<ResultOutput>,
    /// New name: 1 to 128 letters, digits and - _ . %
    #[arg(help_heading = None, value_name = "NAME")]
    name: String,
}

/// Arguments of `muster agents approve`.
#[derive(Debug, Args)]
pub struct ApproveArgs {
    #[command(flatten)]
    targets: TargetArgs,
    /// How long the approval lasts, for example 2h, at most 30d. Use 0s to withdraw an approval.
    #[arg(long, value_name = "TIME", default_value = "1d")]
    valid_for: String,
    /// Address or network that the agents must re-enroll from, for example 10.0.0.0/24. While the approval lasts,
    /// machines at other addresses cannot replace these agents. Default: any address, so the first machine that enrolls
    /// with the agent's name is accepted. If enrollment needs no password, an agent in a group with secrets must
    /// by default use the address of its last enrollment.
    #[arg(long, value_name = "ADDRESS")]
    address: Option<String>,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) async fn register(args: &RegisterArgs) -> anyhow::Result<()> {
    let mut body = json!({ "name": args.name, "ip": args.address });
    if let Some(id) = &args.id {
        body["id"] = json!(id);
    }
    if let Some(file) = &args.key_file {
        let key = password_file::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        body["key"] = json!(key.reveal());
    }
    let request = if args.id.is_some() || args.key_file.is_some() {
        body["force"] = json!({ "enabled": false }); // by default, this operation replaces an agent with the same name
        InsertAgent::request().with_json(&body)
    } else {
        RegisterAgent::request().with_json(&body)
    };
    let agent = args.common.cluster.log_in().await?.send_once(request).await?.data;
    eprintln!("registered {} with the id {}; import this key on the agent with manage_agents -i", args.name, agent.id);
    args.common.output.print(&agent, &format!("{}\n", agent.key))
}

pub(super) async fn key(args: &AgentArgs<ResultOutput>) -> anyhow::Result<()> {
    let (mut client, id, _) = args.log_in().await?;
    let agent = items::affected(client.send(GetAgentKey::request(id)).await?)?.pop().context(UNEXPECTED_RESPONSE)?;
    args.output.print(&agent, &format!("{}\n", agent.key))
}

pub(super) async fn rename(args: &RenameArgs) -> anyhow::Result<()> {
    let (mut client, id, _) = args.agent.log_in().await?;
    client.send_once(RenameAgent::request(id, &NewName { name: args.name.clone() })).await?;
    let text = format!("renamed: {id} is now {}\n", args.name);
    args.agent.output.print(&json!({ "id": id.to_string(), "name": args.name }), &text)
}

pub(super) async fn approve(args: &ApproveArgs) -> anyhow::Result<()> {
    let mut client = log_in(&args.targets, &args.common).await?;
    let effect = |agents: &str| format!("approve {agents}");
    let Some(agents) = prepare(&mut client, &args.targets, args.common.output, effect, 2).await? else { return Ok(()) };
    // `change` adds the ids of each batch of agents.
    let (valid_for, address) = (Some(args.valid_for.clone()), args.address.clone());
    let request = ApproveReenrollment::request(&ReenrollmentQuery { agents_list: Vec::new(), valid_for, address });
    let done = format!("re-enrollment approved (valid for {})", args.valid_for);
    change(&mut client, &[(request, done)], &agents, args.common.output).await
}
