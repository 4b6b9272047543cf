//! Notifications: the cluster sends webhooks and mail about conditions that an operator has to know.
//!
//! The leader does this. [`Notifier`] starts its tasks on every node, and they wait while another node leads:
//!
//! 1. `reporter.rs` searches for the problems that the crate `muster-problems` defines. `report.rs` compares them with
//!    the conditions that the log contains as reported, and decides what is due. One log entry stores the notification
//!    and the conditions that it reports.
//! 2. `sender.rs` sends the stored notifications, one task for each receiver, and records in the log what was accepted.
//!    If the leader lacks a receiver, `cluster_receivers.rs` selects another node for it.
//! 3. `node_facts.rs` adds facts to the log that only one node knows. This task runs on all nodes.
//! 4. `quorum_alarm.rs` reports the loss of the quorum, on all nodes and without the log.
//!
//! A new leader finds everything in the log and continues: see `docs/reference/notifications.md`.

mod cluster_receivers;
mod config;
mod message;
mod metrics;
mod node_facts;
mod notifier;
mod quorum_alarm;
mod receiver;
mod report;
mod reporter;
mod sender;
mod signature;
#[cfg(test)]
#[path = "../../problems/tests/kinds/cluster.rs"]
#[expect(dead_code, reason = "the tests of problems use the rest")]
mod testing;

pub use config::{
    MailConfig, MailEncryption, NotifyConfig, ProxyConfig, ReceiverAddress, ReceiverConfig, WebhookConfig,
    WebhookFormat,
};
pub use metrics::sample_metrics;
pub use notifier::{Notifier, check_receivers, send_test};
pub use receiver::ReceiverError;
