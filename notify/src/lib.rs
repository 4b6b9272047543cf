//! Notifications: the cluster sends webhooks and mail about conditions that an operator has to know.
//!
//! Only the leader does this. [`Notifier`] starts its tasks on every node, and they wait while another node leads:
//!
//! 1. `reporter.rs` compares the conditions (`conditions.rs`) with those that the log contains as reported. `report.rs`
//!    decides what is due, and `text.rs` writes the notification. One log entry stores the notification and the
//!    conditions that it reports.
//! 2. `sender.rs` sends the stored notifications, one task for each receiver, and records in the log what was accepted.
//! 3. `node_facts.rs` adds facts to the log that only one node knows. This task runs on all nodes.
//!
//! A new leader finds everything in the log and continues: see `docs/operations/notifications.md`.

mod conditions;
mod config;
mod leader;
mod message;
mod metrics;
mod node_facts;
mod notifier;
mod receiver;
mod report;
mod reporter;
mod sender;
mod signature;
#[cfg(test)]
mod testing;
mod text;
mod time_format;

pub use config::{
    Limits, MailConfig, MailEncryption, NotifyConfig, ProxyConfig, ReceiverAddress, ReceiverConfig, WebhookConfig,
    WebhookFormat,
};
pub use metrics::sample_metrics;
pub use notifier::{Notifier, check_receivers, send_test};
pub use receiver::ReceiverError;
