//! `muster notify list`: lists the notifications that the cluster has sent.

use clap::Args;
use reqwest::Method;
use serde::Deserialize;
use serde_json::Value;

use crate::client::{Client, ClusterArgs, encoded_path};
use crate::output::{Column, Format, OutputArgs, print_list};

const COLUMNS: [Column; 4] = [("AT", "/at"), ("KIND", "/kind"), ("TITLE", "/title"), ("RECEIVERS", "/state")];

/// Arguments of `muster notify list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Largest number of notifications.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=500))]
    limit: u32,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Runs `muster notify list`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn list(args: &ListArgs) -> anyhow::Result<()> {
    #[derive(Deserialize)]
    struct Notifications {
        notifications: Vec<Value>,
        failures: Vec<Value>,
    }
    let mut client = Client::log_in(&args.cluster).await?;
    let path = encoded_path("/v1/notifications", &[("limit", &*args.limit.to_string())]);
    let Notifications { mut notifications, failures } = client.ask_for(Method::GET, &path).await?;
    if args.output.format == Format::Table {
        notifications.iter_mut().for_each(|notification| notification["state"] = states(notification).into());
    }
    print_list(&notifications, args.output.format, &COLUMNS, "id")?;
    for failure in &failures {
        let [receiver, since, error] = ["receiver", "since", "error"].map(|key| failure[key].as_str().unwrap_or("-"));
        eprintln!("muster: warning: {receiver} accepts no notifications since {since}: {error}");
    }
    Ok(())
}

/// Returns the state of a notification for each receiver.
fn states(notification: &Value) -> String {
    let receivers = notification["receivers"].as_array().into_iter().flatten();
    let state = |receiver: &Value| {
        let [name, state] = ["name", "state"].map(|key| receiver[key].as_str().unwrap_or("-"));
        format!("{name} {state}")
    };
    receivers.map(state).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_names_each_receiver() {
        let receivers = serde_json::json!([{"name": "ops", "state": "sent"}, {"name": "mail", "state": "waiting"}]);
        assert_eq!(states(&serde_json::json!({ "receivers": receivers })), "ops sent, mail waiting");
        assert_eq!(states(&serde_json::json!({})), "");
    }
}
