//! `muster agents tokens`: tokens with which agents of Wazuh 5.x enroll.

use anyhow::ensure;
use clap::{Args, Subcommand};
use muster_api::wazuh::enrollment_tokens::{
    CreateEnrollmentToken, EnrollmentToken, ListEnrollmentTokens, NewToken, RevokeEnrollmentToken,
};
use muster_control::EnrollmentTokenId;

use crate::client::{CommonArgs, ListArgs, items};
use crate::output::{Column, cell};
use crate::terminal::DryRunArgs;

const COLUMNS: [Column<EnrollmentToken>; 7] = [
    ("ID", |token| cell(&token.id)),
    ("STATE", |token| cell(&token.state)),
    ("USES", |token| cell(&token.uses)),
    ("MAX USES", |token| cell(&token.max_uses)),
    ("CREATED", |token| cell(&token.created_at)),
    ("EXPIRES", |token| cell(&token.expires_at)),
    ("CREATED BY", |token| cell(&token.created_by)),
];

/// Creates, lists and revokes enrollment tokens for Wazuh 5.x agents (experimental).
#[derive(Debug, Subcommand)]
pub enum TokensCommand {
    /// Creates a token, and prints it for use in agent installers.
    ///
    /// The output contains a secret. The cluster does not show it again.
    Create(CreateArgs),
    /// Lists the tokens without their secrets.
    List(ListArgs),
    /// Revokes a token. Agents that enrolled with it stay registered.
    Revoke(RevokeArgs),
}

/// Arguments of `muster agents tokens create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Address at which agents reach the cluster, for example wazuh.example.com. The default port is 1517.
    #[arg(value_name = "ADDRESS")]
    address: String,
    /// Lifetime of the token, at most 365d.
    #[arg(long, value_name = "TIME", default_value = "1d")]
    valid_for: String,
    /// Number of agents that can enroll with the token. Default: no limit.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    max_uses: Option<u32>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster agents tokens revoke`.
#[derive(Debug, Args)]
pub struct RevokeArgs {
    /// Id of the token.
    #[arg(value_name = "ID")]
    id: EnrollmentTokenId,
    #[command(flatten)]
    dry_run: DryRunArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Runs `muster agents tokens`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub(super) async fn run(command: &TokensCommand) -> anyhow::Result<()> {
    match command {
        TokensCommand::Create(args) => create(args).await,
        TokensCommand::List(args) => list(args).await,
        TokensCommand::Revoke(args) => revoke(args).await,
    }
}

async fn create(args: &CreateArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let body = NewToken {
        address: args.address.clone(),
        valid_for: Some(args.valid_for.clone()),
        max_uses: args.max_uses,
        ..NewToken::default()
    };
    let created = client.send_once(CreateEnrollmentToken::request(&body)).await?.data;
    eprintln!("created the token {}, valid for {}", created.id, args.valid_for);
    args.common.output.print(&created, &format!("{}\n", created.token))
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let tokens = items::affected_with_json(client.send(ListEnrollmentTokens::request().keep_json()).await?)?;
    args.output.print(tokens, &COLUMNS, |token| cell(&token.id))
}

async fn revoke(args: &RevokeArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    if args.dry_run.is_set {
        let tokens = items::affected(client.send(ListEnrollmentTokens::request()).await?)?;
        ensure!(tokens.iter().any(|token| cell(&token.id) == args.id.to_string()), "no such token: {}", args.id);
        return args.common.output.print_dry_run(&format!("revoke the token {}", args.id));
    }
    let response = client.send_once(RevokeEnrollmentToken::request(args.id)).await?;
    args.common.output.print(&response, &format!("{}\n", response.message))
}
