//! `muster security`: security settings of a running cluster.

use clap::{Args, Subcommand, ValueEnum};
use muster_api::security::{GetSecuritySettings, NewConfig, SetSecuritySettings};

use crate::client::ClusterArgs;
use crate::failure::{Exit, Failure};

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

/// Runs `muster security`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(command: &SecurityCommand) -> Result<(), Failure> {
    let setting = match command {
        SecurityCommand::Status(args) => status(&args.cluster).await,
        SecurityCommand::StrictPermissions(args) => set(&args.cluster, args.state == Switch::On).await,
    };
    let strict_permissions = setting.map_err(|error| Failure::new(Exit::Other, error))?;
    println!("strict permissions: {}", if strict_permissions { "on" } else { "off" });
    Ok(())
}

async fn status(cluster: &ClusterArgs) -> anyhow::Result<bool> {
    Ok(cluster.log_in().await?.send(GetSecuritySettings::request()).await?.strict_permissions)
}

async fn set(cluster: &ClusterArgs, strict_permissions: bool) -> anyhow::Result<bool> {
    cluster.log_in().await?.execute(SetSecuritySettings::request(&NewConfig { strict_permissions })).await?;
    Ok(strict_permissions)
}
