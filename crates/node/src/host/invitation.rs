//! `muster host token`, and the commands that `init` prints for the other hosts.

use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use muster_api::cluster::join::{CreateJoinToken, CreatedJoinToken, NewJoinToken};
use muster_cli::input::duration;
use muster_cli::output::ResultOutput;

use super::address;
use super::login::{Login, LoginArgs};
use super::machine::{Machine, MachineArgs};
use crate::certs::JoinToken;
use crate::config::Config;
use crate::config::shared_settings::root_script_sums;
use crate::join_signer::api_address;

/// Arguments of `muster host token`.
#[derive(Debug, Args)]
pub(crate) struct TokenArgs {
    /// Time until the token expires, at most 24h.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration::parse_with_unit)]
    lifetime: Duration,
    #[command(flatten)]
    login: LoginArgs,
    #[command(flatten)]
    output: ResultOutput,
    #[command(flatten)]
    machine: MachineArgs,
}

pub(super) async fn run(args: &TokenArgs) -> anyhow::Result<()> {
    let config = Machine::lock(&args.machine).await?.config()?;
    ensure!(
        config.peers.ca_key.is_some(),
        "this host does not have the key of the certificate authority; run the command on the first host, or see \
         docs/operations/certificates.md if that host is lost"
    );
    if let Some(note) = address::foreign_address(&config.node.address) {
        progress!("note: {note}; if it has a new one, see docs/operations/nodes.md#change-the-address-of-a-host");
    }
    let created = create(&mut args.login.log_in(&config).await?, Some(args.lifetime)).await?;
    let CreatedJoinToken { node_id, expires_at, .. } = &created;
    let text = format!(
        "Run this as root on the new host. The token works once, until {expires_at}:\n\n{}\n\
         To revoke it, run `muster cluster tokens revoke {node_id}`.\n",
        command(&created, &config, false)
    );
    args.output.print(&created, &text)
}

pub(super) async fn create(login: &mut Login, lifetime: Option<Duration>) -> anyhow::Result<CreatedJoinToken> {
    let lifetime = lifetime.map(|lifetime| format!("{}s", lifetime.as_secs()));
    login.client.send(CreateJoinToken::request(&NewJoinToken { lifetime })).await
}

/// Points a token of the temporary node at the API of the real one.
pub(super) fn redirected(created: &CreatedJoinToken, config: &Config) -> anyhow::Result<CreatedJoinToken> {
    let token = JoinToken { address: api_address(config), ..created.token.parse::<JoinToken>()? };
    Ok(CreatedJoinToken { token: token.to_string(), ..created.clone() })
}

/// Returns the line for the shell of the new host. With it, root on this host vouches for its active responses.
pub(super) fn command(created: &CreatedJoinToken, config: &Config, rejoins: bool) -> String {
    let scripts: String = root_script_sums(config).iter().flat_map(|sum| [" --accept-script ", sum]).collect();
    let quote = if created.token.contains('[') { "'" } else { "" };
    let rejoin = if rejoins { " --rejoin" } else { "" };
    format!("  muster host join {quote}{}{quote}{rejoin}{scripts}\n", created.token)
}
