//! `muster security`: security settings of a running cluster.

use clap::{Args, Subcommand, ValueEnum};
use reqwest::Method;
use serde::{Deserialize, Serialize};

use crate::client::{Client, ClusterArgs};
use crate::failure::{Exit, Failure};

const CONFIG: &str = "/v1/security/config";

/// Shows and changes the security settings of a running cluster.
#[derive(Debug, Subcommand)]
pub enum SecurityCommand {
    /// Shows the settings.
    Status(StatusArgs),
    /// Turns strict permissions on or off.
    ///
    /// On: the permission agent:export is required to read the key of an agent; agent:read is not enough. Users can
    /// change only users, roles, policies and rules that have no permissions beyond their own. New clusters start with
    /// this setting.
    ///
    /// Off: the same rules as in Wazuh. Users with agent:read can read the keys of agents, and can then impersonate the
    /// agents. Users who may change other users can set the password of an administrator, and can then log in as this
    /// administrator. Only an administrator can turn strict permissions off.
    StrictPermissions(StrictPermissionsArgs),
}

/// Arguments of `muster security status`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster security strict-permissions`.
#[derive(Debug, Args)]
pub struct StrictPermissionsArgs {
    /// New value of the setting.
    #[arg(value_enum)]
    state: Switch,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Switch {
    On,
    Off,
}

/// Security settings in the format of the API.
#[derive(Debug, Deserialize, Serialize)]
struct Config {
    strict_permissions: bool,
}

/// Runs `muster security`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(command: &SecurityCommand) -> Result<(), Failure> {
    let config = match command {
        SecurityCommand::Status(args) => status(&args.cluster).await,
        SecurityCommand::StrictPermissions(args) => set(&args.cluster, args.state == Switch::On).await,
    };
    let Config { strict_permissions } = config.map_err(|error| Failure::new(Exit::Other, error))?;
    println!("strict permissions: {}", if strict_permissions { "on" } else { "off" });
    Ok(())
}

async fn status(cluster: &ClusterArgs) -> anyhow::Result<Config> {
    Client::log_in(cluster).await?.ask_for(Method::GET, CONFIG).await
}

async fn set(cluster: &ClusterArgs, strict_permissions: bool) -> anyhow::Result<Config> {
    let mut client = Client::log_in(cluster).await?;
    let config = Config { strict_permissions };
    let _: serde_json::Value = client.send(Method::PUT, CONFIG, &config).await?;
    Ok(config)
}
