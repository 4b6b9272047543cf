//! `muster agents tokens`: tokens with which agents of Wazuh 5.x enroll.

use clap::{Args, Subcommand};
use muster_control::EnrollmentTokenId;
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::client::{Client, ClusterArgs, ItemResponse};
use crate::output::{Column, OutputArgs, print, print_list};

const TOKENS: &str = "/agents/enrollment-tokens";

const COLUMNS: [Column; 7] = [
    ("ID", "/id"),
    ("STATE", "/state"),
    ("USES", "/uses"),
    ("MAX USES", "/max_uses"),
    ("CREATED", "/created_at"),
    ("EXPIRES", "/expires_at"),
    ("CREATED BY", "/created_by"),
];

/// Creates, lists and revokes enrollment tokens for agents of Wazuh 5.x.
#[derive(Debug, Subcommand)]
pub enum TokensCommand {
    /// Creates a token, and prints it for the installers of agents.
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
    /// Time for which agents can enroll with the token, at most 365d.
    #[arg(long, value_name = "TIME", default_value = "1d")]
    valid_for: String,
    /// Number of agents that can enroll with the token. Default: no limit.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    max_uses: Option<u32>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster agents tokens list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster agents tokens revoke`.
#[derive(Debug, Args)]
pub struct RevokeArgs {
    /// Id of the token.
    #[arg(value_name = "ID")]
    id: EnrollmentTokenId,
    #[command(flatten)]
    cluster: ClusterArgs,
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
    #[derive(Deserialize)]
    struct Response {
        data: Created,
    }
    #[derive(Deserialize)]
    struct Created {
        id: String,
        token: String,
    }
    let mut client = Client::log_in(&args.cluster).await?;
    let body = json!({"address": args.address, "valid_for": args.valid_for, "max_uses": args.max_uses});
    let Response { data: Created { id, token } } = client.send_once(Method::POST, TOKENS, Some(&body)).await?;
    eprintln!("created the token {id}, valid for {}", args.valid_for);
    Ok(print(&format!("{token}\n"))?)
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let tokens: Vec<Value> = client.ask_for::<ItemResponse>(Method::GET, TOKENS).await?.into_items()?;
    print_list(&tokens, args.output.format, &COLUMNS, "id")
}

async fn revoke(args: &RevokeArgs) -> anyhow::Result<()> {
    #[derive(Deserialize)]
    struct Response {
        message: String,
    }
    let mut client = Client::log_in(&args.cluster).await?;
    let response: Response = client.send_once(Method::DELETE, &format!("{TOKENS}/{}", args.id), None).await?;
    Ok(print(&format!("{}\n", response.message))?)
}
