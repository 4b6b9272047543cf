//! `muster notify`: tests the receivers of notifications, and lists what was sent.

use std::path::PathBuf;
use std::time::SystemTime;

use clap::{Args, Subcommand};
use muster_cli::notify::{ListArgs, list};
use muster_cli::output::ResultOutput;
use muster_control::{Millis, Timestamp};
use serde_json::json;

use crate::config::Config;
use crate::failure::{Exit, Failure};
use crate::serve::notify::receivers;

/// Tests the receivers of notifications, and lists what was sent.
#[derive(Debug, Subcommand)]
pub(crate) enum NotifyCommand {
    /// Sends a test message from this machine to each receiver in a configuration file, and shows the responses.
    ///
    /// The node does not have to be running. The exit code is 1 if a receiver did not accept the message.
    Test(TestArgs),
    /// Lists the cluster's notifications, newest first, with the delivery status for each receiver.
    List(ListArgs),
}

/// Arguments of `muster notify test`.
#[derive(Debug, Args)]
pub(crate) struct TestArgs {
    /// Configuration file of the node.
    #[arg(long, value_name = "FILE", default_value = "/etc/muster/muster.toml")]
    config: PathBuf,
    #[command(flatten)]
    output: ResultOutput,
}

/// Runs `muster notify`.
///
/// # Errors
/// Fails if a receiver does not accept the test message, or if the cluster cannot be used.
pub(crate) async fn run(command: &NotifyCommand) -> Result<(), Failure> {
    match command {
        NotifyCommand::Test(args) => test(args).await,
        NotifyCommand::List(args) => list(args).await.map_err(Failure::of_request),
    }
}

async fn test(args: &TestArgs) -> Result<(), Failure> {
    let config = Config::load(&args.config)?;
    let receivers = receivers(&config)?;
    if receivers.is_empty() {
        let path = args.config.display();
        return Err(Failure::message(Exit::Usage, format!("{path} has no webhook or mail receiver in [notify]")));
    }
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let now = Timestamp::default().plus(Millis::from(since_epoch));
    let failed = |error| Failure::new(Exit::Other, error);
    let (mut results, mut refused) = (Vec::new(), 0);
    for receiver in &receivers {
        let (is_accepted, detail) = match muster_notify::send_test(&config.cluster.id, receiver, now).await {
            Ok(response) => (true, response.to_string()),
            Err(error) => (false, error.to_string()),
        };
        let state = if is_accepted { "accepted" } else { "failed" };
        args.output.note(&format!("{}: {state}: {detail}\n", receiver.name)).map_err(failed)?;
        results.push(json!({ "receiver": receiver.name.to_string(), "accepted": is_accepted, "detail": detail }));
        refused += usize::from(!is_accepted);
    }
    args.output.print(&results, "").map_err(failed)?;
    if refused == 0 {
        return Ok(());
    }
    let all = receivers.len();
    Err(Failure::message(Exit::Other, format!("{refused} of {all} receivers did not accept the message")))
}
