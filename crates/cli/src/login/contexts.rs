//! `muster contexts`: the logins at several clusters.

use clap::{Args, Subcommand};
use muster_api::Received;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::client::{ContextName, SavedLogin};
use crate::output::{Column, ListOutput, ResultOutput, cell};

const COLUMNS: [Column<Row>; 4] = [
    ("NAME", |row| cell(&row.name)),
    ("CURRENT", |row| cell(&row.current.then_some("yes"))),
    ("USER", |row| cell(&row.user)),
    ("NODES", |row| cell(&row.nodes)),
];

/// Lists the stored logins, and selects one.
#[derive(Debug, Subcommand)]
pub enum ContextsCommand {
    /// Lists the contexts with their users and nodes.
    List(ListOutput),
    /// Selects the context for later commands, in all terminals.
    Use(UseArgs),
}

/// Arguments of `muster contexts use`.
#[derive(Debug, Args)]
pub struct UseArgs {
    /// Name of the context.
    #[arg(value_name = "CONTEXT")]
    context: ContextName,
    #[command(flatten)]
    output: ResultOutput,
}

/// Context without its token. A damaged login has no user and no nodes.
#[derive(Deserialize, Serialize)]
struct Row {
    name: String,
    current: bool,
    user: Option<String>,
    nodes: Vec<String>,
}

/// Runs `muster contexts`.
///
/// # Errors
/// Fails if the context is unknown, or if a file cannot be used.
pub fn run(command: &ContextsCommand) -> anyhow::Result<()> {
    match command {
        ContextsCommand::List(args) => list(args),
        ContextsCommand::Use(args) => select(args),
    }
}

fn list(output: &ListOutput) -> anyhow::Result<()> {
    let current = ContextName::selected(None).ok().map(|(name, _)| name);
    let row = |name: ContextName| {
        let (user, nodes) = SavedLogin::load(&name).unwrap_or_default().map(|login| (login.user, login.nodes)).unzip();
        Row { current: current.as_ref() == Some(&name), name: name.to_string(), user, nodes: nodes.unwrap_or_default() }
    };
    let rows: Vec<Row> = ContextName::all().into_iter().map(row).collect();
    let rows: Vec<Received<Row>> = serde_json::from_value(json!(rows))?;
    output.print(rows, &COLUMNS, |row| cell(&row.name))
}

fn select(UseArgs { context, output }: &UseArgs) -> anyhow::Result<()> {
    let login = SavedLogin::load(context)?.ok_or_else(|| context.not_logged_in())?;
    context.make_current()?;
    let (selected, source) = ContextName::selected(None)?;
    if selected != *context {
        eprintln!("muster: warning: {source} selects the context {selected} in this terminal");
    }
    let text = format!("context: {context}; user: {}; nodes: {}\n", login.user, login.nodes.join(", "));
    output.print(&json!({ "context": context, "user": login.user, "nodes": login.nodes }), &text)
}
