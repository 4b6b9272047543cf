//! `muster security`: security settings of a running cluster. The modules have the commands for permissions.

pub mod api_keys;
pub(crate) mod differences;
pub(crate) mod directory;
pub(crate) mod links;
pub mod mappings;
pub(crate) mod objects;
pub mod policies;
pub mod roles;
pub mod users;

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use muster_api::security::{GetSecuritySettings, NewConfig, SetSecuritySettings};
use muster_api::wazuh::login::RevokeAllTokens;
use muster_api::wazuh::security::{
    self as wazuh, ChangeSecurityConfiguration, GetSecurityConfiguration, RbacMode, ResetSecurityConfiguration,
};
use muster_api::{Confirmation, Request};
use serde_json::json;

use crate::client::CommonArgs;
use crate::failure::{Exit, Failure};
use crate::input::duration;
use crate::output::cell;
use crate::terminal::ConfirmArgs;

/// Shows and changes the security settings of a running cluster.
#[derive(Debug, Subcommand)]
pub enum SecurityCommand {
    /// Shows the settings.
    Status(CommonArgs),
    /// Lists the role mappings and policies that have another effect than in Wazuh, with their replacements.
    Differences(CommonArgs),
    /// Turns strict permissions on or off.
    ///
    /// On: reading an agent's key requires the agent:export permission; agent:read is not enough. Users cannot change a
    /// user, role, policy or rule that has permissions they lack themselves. This is the default for new clusters.
    ///
    /// Off: the same rules as in Wazuh. Users with agent:read can read agent keys, and use them to impersonate agents.
    /// Users who can edit other users can reset an administrator's password, and then log in as that administrator.
    /// Only an administrator can turn strict permissions off.
    StrictPermissions(StrictPermissionsArgs),
    /// Changes the token lifetime or the RBAC mode.
    Configure(ConfigureArgs),
    /// Resets the token lifetime to the value in the node configuration, and the RBAC mode to white.
    Reset(ConfirmedArgs),
    /// Revokes all users' login tokens and API keys. Everyone has to log in again, and scripts need new keys.
    ///
    /// To log everyone out but keep the API keys, use `muster cluster replace-signing-key`.
    RevokeTokens(ConfirmedArgs),
}

/// Arguments of a command that asks for a confirmation.
#[derive(Debug, Args)]
pub struct ConfirmedArgs {
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster security configure`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("setting").required(true).multiple(true))]
pub struct ConfigureArgs {
    /// Lifetime of a login token, at least 30s.
    #[arg(long, value_name = "TIME", value_parser = duration::parse, group = "setting")]
    token_lifetime: Option<Duration>,
    /// What happens if no policy matches.
    #[arg(long, value_name = "MODE", value_enum, group = "setting")]
    rbac_mode: Option<Mode>,
    #[command(flatten)]
    confirmed: ConfirmedArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// The action is denied.
    White,
    /// The action is allowed.
    Black,
}

/// Arguments of `muster security strict-permissions`.
#[derive(Debug, Args)]
pub struct StrictPermissionsArgs {
    /// New value of the setting.
    #[arg(value_enum)]
    state: Switch,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Switch {
    On,
    Off,
}

/// Runs `muster security`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(command: &SecurityCommand) -> Result<(), Failure> {
    let result = match command {
        SecurityCommand::Status(args) => status(args).await,
        SecurityCommand::Differences(args) => differences::run(args).await,
        SecurityCommand::StrictPermissions(args) => set(&args.common, args.state == Switch::On).await,
        SecurityCommand::Configure(args) => configure(args).await,
        SecurityCommand::Reset(args) => {
            change(args, "reset the token lifetime and the RBAC mode", ResetSecurityConfiguration::request()).await
        }
        SecurityCommand::RevokeTokens(args) => {
            change(args, "log out all users, and revoke all API keys", RevokeAllTokens::request()).await
        }
    };
    result.map_err(|error| Failure::new(Exit::Other, error))
}

fn strict_line(is_strict: bool) -> String {
    format!("strict permissions: {}\n", if is_strict { "on" } else { "off" })
}

async fn status(args: &CommonArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let is_strict = client.send(GetSecuritySettings::request()).await?.strict_permissions;
    let config = client.send(GetSecurityConfiguration::request()).await?.data;
    let (seconds, mode) = (config.auth_token_exp_timeout, cell(&config.rbac_mode));
    let text = format!("{}token lifetime: {seconds}s\nRBAC mode: {mode}\n", strict_line(is_strict));
    args.output
        .print(&json!({ "strict_permissions": is_strict, "auth_token_exp_timeout": seconds, "rbac_mode": mode }), &text)
}

async fn set(args: &CommonArgs, strict_permissions: bool) -> anyhow::Result<()> {
    let config = NewConfig { strict_permissions };
    args.cluster.log_in().await?.execute(SetSecuritySettings::request(&config)).await?;
    args.output.print(&config, &strict_line(strict_permissions))
}

async fn configure(args: &ConfigureArgs) -> anyhow::Result<()> {
    let auth_token_exp_timeout = args.token_lifetime.map(|lifetime| lifetime.as_secs());
    let mode = args.rbac_mode.map(|mode| match mode {
        Mode::White => (RbacMode::White, "deny all actions that no policy allows".to_owned()),
        Mode::Black => (RbacMode::Black, "allow every action that no policy denies".to_owned()),
    });
    let (rbac_mode, mode_effect) = mode.unzip();
    let lifetime_effect = auth_token_exp_timeout.map(|seconds| format!("set the token lifetime to {seconds}s"));
    let effects: Vec<String> = mode_effect.into_iter().chain(lifetime_effect).collect();
    let request = ChangeSecurityConfiguration::request(&wazuh::NewConfig { auth_token_exp_timeout, rbac_mode });
    change(&args.confirmed, &effects.join(", and "), request).await
}

/// Asks, and sends a change. It may end the login of this command.
async fn change(args: &ConfirmedArgs, effect: &str, request: Request<Confirmation>) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    if !args.confirm.proceeds(effect, args.common.output)? {
        return Ok(());
    }
    let done = client.send_once(request).await?;
    args.common.output.print(&done, &format!("{}\n", done.message))
}
