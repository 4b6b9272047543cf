//! `muster cluster tokens`: the tokens with which hosts join.

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use muster_api::cluster::join::{JoinToken, ListJoinTokens};
use muster_api::cluster::{RemovalQuery, RemoveMember};
use muster_api::received_field;
use serde_json::json;

use super::{members, read_members};
use crate::client::CommonArgs;
use crate::output::{Column, ListOutput, cell};
use crate::terminal::DryRunArgs;

const COLUMNS: [Column<JoinToken>; 5] = [
    ("NODE", |token| cell(&token.node_id)),
    ("STATE", |token| cell(&token.state)),
    ("EXPIRES", |token| cell(&token.expires_at)),
    ("CREATED BY", |token| cell(&token.created_by)),
    ("API KEY", |token| cell(&token.api_key)),
];

/// Commands of `muster cluster tokens`.
#[derive(Debug, Subcommand)]
pub enum TokensCommand {
    /// Lists the join tokens, without their secrets.
    List(CommonArgs<ListOutput>),
    /// Revokes a join token, and any certificate that was issued with it.
    Revoke(RevokeArgs),
}

/// Arguments of `muster cluster tokens revoke`.
#[derive(Debug, Args)]
pub struct RevokeArgs {
    /// Id of the node that the token was created for.
    #[arg(value_name = "ID")]
    node: u64,
    #[command(flatten)]
    dry_run: DryRunArgs,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) async fn run(command: &TokensCommand) -> anyhow::Result<()> {
    match command {
        TokensCommand::List(common) => {
            let response = common.cluster.log_in().await?.send(ListJoinTokens::request().keep_json()).await?;
            common.output.print(received_field!(response, items).into_items(), &COLUMNS, |token| cell(&token.node_id))
        }
        TokensCommand::Revoke(args) => revoke(args).await,
    }
}

async fn revoke(RevokeArgs { node, dry_run, common }: &RevokeArgs) -> anyhow::Result<()> {
    let mut client = common.cluster.log_in().await?;
    let tokens = client.send(ListJoinTokens::request()).await?.items;
    let token = tokens.iter().find(|token| token.node_id == *node);
    token.context("no join token has this node id: `muster cluster tokens list` shows them")?;
    let seen = read_members(&mut client).await?;
    ensure!(
        members::find(&seen, *node).is_none(),
        "a host has already joined with this token; to remove it, run `muster cluster remove --node {node}`"
    );
    if dry_run.is_set {
        return common.output.print_dry_run(&format!("revoke the join token for node {node}"));
    }
    // This blocks the id. With `set_at`, it cannot remove a host that joins at this moment.
    client
        .send(RemoveMember::request(node, &RemovalQuery { set_at: Some(seen.set_at), discard_events: false }))
        .await?;
    common.output.print(&json!({ "node_id": node }), &format!("the join token for node {node} is revoked\n"))
}
