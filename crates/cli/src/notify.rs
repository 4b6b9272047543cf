//! `muster notify list`: lists the notifications that the cluster has sent.

use clap::Args;
use muster_api::notifications::{ListNotifications, Notification, NotificationReceiver, ReceiverFailure};
use muster_api::query::PageQuery;
use muster_api::received_field;

use crate::client::CommonArgs;
use crate::output::{Column, ListOutput, cell};

const COLUMNS: [Column<Notification>; 4] = [
    ("AT", |notification| cell(&notification.at)),
    ("KIND", |notification| cell(&notification.kind)),
    ("TITLE", |notification| cell(&notification.title)),
    ("RECEIVERS", |notification| cell(&states(&notification.receivers))),
];

/// Arguments of `muster notify list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Maximum number of notifications.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=500))]
    limit: u32,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

/// Runs `muster notify list`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let response = client.send(ListNotifications::request(&PageQuery::first(args.limit)).keep_json()).await?;
    let failures = response.value.failures.clone();
    let notifications = received_field!(response, notifications).into_items();
    args.common.output.print(notifications, &COLUMNS, |notification| cell(&notification.id))?;
    for ReceiverFailure { receiver, since, error } in failures {
        eprintln!("muster: warning: delivery to {receiver} has been failing since {since}: {error}");
    }
    Ok(())
}

/// Returns the state of a notification for each receiver.
fn states(receivers: &[NotificationReceiver]) -> String {
    receivers.iter().map(|receiver| format!("{} {}", receiver.name, receiver.state)).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_names_each_receiver() {
        let receivers = serde_json::json!([{"name": "ops", "state": "sent"}, {"name": "mail", "state": "waiting"}]);
        let receivers: Vec<NotificationReceiver> = serde_json::from_value(receivers).unwrap();
        assert_eq!(states(&receivers), "ops sent, mail waiting");
        assert_eq!(states(&[]), "");
    }
}
