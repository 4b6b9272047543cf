//! The section `[notify]`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use muster_cli::input::Secret;
use muster_problems::Limits;
use serde::{Deserialize, Serialize};

use super::ten_seconds;
use crate::config::unit::{DurationValue, Size};

/// Notifications by webhook and mail.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawNotify {
    pub(crate) node_lost_after: DurationValue,
    pub(crate) agent_silent_after: DurationValue,
    pub(crate) agents_wait: DurationValue,
    pub(crate) agents_interval: DurationValue,
    pub(crate) disk_space: Size,
    pub(crate) certificate_expiry: Option<DurationValue>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) group_silent_after: BTreeMap<String, DurationValue>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) webhooks: Vec<RawWebhook>,
    pub(crate) mail: Option<RawMail>,
}

/// One webhook.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawWebhook {
    pub(crate) name: String,
    pub(crate) url: Option<Secret>,
    pub(crate) url_file: Option<PathBuf>,
    #[serde(default)]
    pub(crate) format: RawWebhookFormat,
    pub(crate) secret_file: Option<PathBuf>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) proxy: Option<String>,
    pub(crate) proxy_user: Option<String>,
    pub(crate) proxy_password_file: Option<PathBuf>,
    #[serde(default)]
    pub(crate) kinds: Vec<String>,
    #[serde(default = "ten_seconds")]
    pub(crate) timeout: DurationValue,
}

/// Format of the body of a webhook.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RawWebhookFormat {
    /// The format of muster.
    #[default]
    Json,
    /// Slack.
    Slack,
    /// Microsoft Teams.
    Teams,
}

/// Mail.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawMail {
    pub(crate) server: String,
    #[serde(default)]
    pub(crate) encryption: RawMailEncryption,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) user: Option<String>,
    pub(crate) password_file: Option<PathBuf>,
    pub(crate) ehlo_name: Option<String>,
    pub(crate) from: String,
    pub(crate) to: Vec<String>,
    #[serde(default)]
    pub(crate) kinds: Vec<String>,
    #[serde(default = "ten_seconds")]
    pub(crate) timeout: DurationValue,
}

/// Encryption of the connection to a mail server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RawMailEncryption {
    /// STARTTLS.
    #[default]
    StartTls,
    /// TLS from the start.
    Tls,
    /// No encryption.
    None,
}

impl Default for RawNotify {
    fn default() -> Self {
        let limits = Limits::default();
        Self {
            node_lost_after: DurationValue(limits.node_lost_after),
            agent_silent_after: DurationValue(limits.agent_silent_after),
            agents_wait: DurationValue(limits.agents_wait),
            agents_interval: DurationValue(limits.agents_interval),
            disk_space: Size(limits.disk_space_bytes),
            certificate_expiry: limits.certificate_expiry.map(DurationValue),
            group_silent_after: BTreeMap::new(),
            webhooks: Vec::new(),
            mail: None,
        }
    }
}
