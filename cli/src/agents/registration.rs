//! `muster agents rename` and `approve`: changes of a registration that keep id, groups and history.

use clap::Args;
use muster_api::agents::{ApproveReenrollment, NewName, RenameAgent};

use super::change::{change, prepare};
use super::reference::AgentReference;
use super::selection::{TargetArgs, read_one};
use crate::client::ClusterArgs;
use crate::output::print;

/// Arguments of `muster agents rename`.
#[derive(Debug, Args)]
pub struct RenameArgs {
    /// Id or present name of the agent. If digits are both, write id:1001 or name:1001.
    #[arg(value_name = "AGENT")]
    agent: AgentReference,
    /// New name: 2 to 128 letters, digits and - _ . %
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster agents approve`.
#[derive(Debug, Args)]
pub struct ApproveArgs {
    #[command(flatten)]
    targets: TargetArgs,
    /// Time for which the agents may enroll again, for example 2h, at most 30d. 0s withdraws the permission.
    #[arg(long, value_name = "TIME", default_value = "1d")]
    valid_for: String,
    /// Address or network from which the machines have to enroll, for example 10.0.0.0/24. Until the permission ends, no
    /// machine elsewhere can replace the agents. Default: any address, and the first machine with the name is accepted.
    #[arg(long, value_name = "ADDRESS")]
    address: Option<String>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub(super) async fn rename(args: &RenameArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let (id, _) = read_one(&mut client, &args.agent).await?;
    client.send_once(RenameAgent::request(id, &NewName { name: args.name.clone() })).await?;
    Ok(print(&format!("renamed: {id} is now {}\n", args.name))?)
}

pub(super) async fn approve(args: &ApproveArgs) -> anyhow::Result<()> {
    let effect = |agents: &str| format!("approve {agents}");
    let Some((mut client, agents)) = prepare(&args.targets, &args.cluster, effect, 2).await? else { return Ok(()) };
    let request = ApproveReenrollment::request().with_parameter("valid_for", &args.valid_for);
    let request = request.with_optional_parameter("address", args.address.as_ref());
    let done = format!("may enroll again for {}", args.valid_for);
    change(&mut client, request, &agents, &done).await
}
