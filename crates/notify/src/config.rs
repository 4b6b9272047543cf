//! Configuration of notifications.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use muster_control::{AgentListener, AgentPorts, CertificateFact, NotificationKind, ReceiverFact, Shared, ShortText};
use muster_net::{Reloadable, setting};
use muster_problems::Limits;
use serde::{Deserialize, Serialize};

/// Configuration of the notifications of one node, with the content of all files.
#[derive(Clone, Debug, Default)]
pub struct NotifyConfig {
    /// Limits above which a condition is reported.
    pub limits: Limits,
    /// Receivers. Without any, the node sends nothing.
    pub receivers: Vec<ReceiverConfig>,
    /// Certificates of this node.
    pub certificates: Reloadable<Vec<CertificateFact>>,
    /// Listener of this node for agents of Wazuh 5.x. `None`: it has none.
    pub agent_listener: Reloadable<Option<Shared<AgentListener>>>,
    /// Ports of this node for agents of Wazuh 4.x.
    pub agent_ports: Option<AgentPorts>,
    /// Address at which other machines can enroll without a password or certificate.
    pub open_enrollment: Option<SocketAddr>,
    /// Whether `open_enrollment` holds only while the cluster records open enrollment.
    pub uses_cluster_password: bool,
    /// Whether this node has no receiver for events, and its configuration does not allow that.
    pub drops_events: bool,
    /// Whether `drops_events` is reported only once events wait, because the node may never get any: it is part of
    /// a trial, or it has an engine for Wazuh 5.x agents.
    pub may_get_no_events: bool,
    /// Whether this node forwards events to an analysis daemon.
    pub has_analysis: bool,
    /// Whether single sign-on is configured.
    pub has_single_sign_on: bool,
    /// Largest size of a change, in bytes: see [`Tuning::change_bytes`](muster_raft::Tuning::change_bytes).
    pub change_bytes: usize,
}

/// A receiver of notifications.
#[derive(Clone, Debug)]
pub struct ReceiverConfig {
    /// Name of the receiver. The log, metrics and the API contain it.
    pub name: String,
    /// Kinds of notifications that the receiver gets. Empty: all.
    pub kinds: Vec<NotificationKind>,
    /// Timeout for one notification.
    pub timeout: Duration,
    /// Address of the receiver.
    pub address: ReceiverAddress,
}

impl ReceiverConfig {
    /// Returns what the other nodes know of the receiver.
    pub(crate) fn fact(&self) -> ReceiverFact {
        ReceiverFact { name: ShortText::truncated(&self.name), kinds: self.kinds.clone() }
    }
}

/// Address of a receiver, with its protocol.
#[derive(Clone, Debug)]
pub enum ReceiverAddress {
    /// HTTP requests.
    Webhook(WebhookConfig),
    /// Mail.
    Mail(MailConfig),
}

/// Format of the body of a webhook.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum WebhookFormat {
    /// The format of muster: see `docs/reference/notifications.md`.
    Json,
    /// Incoming webhooks of Slack. Mattermost and Rocket.Chat accept them too.
    Slack,
    /// Webhooks of Microsoft Teams workflows.
    Teams,
}

/// A webhook. Its URL may contain a secret, so it is never shown.
#[derive(Clone)]
pub struct WebhookConfig {
    /// URL that begins with `https://`.
    pub url: String,
    /// Format of the body.
    pub format: WebhookFormat,
    /// Secret for the signature. `None`: requests are not signed.
    pub secret: Option<String>,
    /// Certificates in PEM that the node trusts. `None`: those of the system.
    pub certificates_pem: Option<String>,
    /// Proxy for all requests. `None`: the node connects directly, whatever its environment says.
    pub proxy: Option<ProxyConfig>,
}

/// An HTTP proxy that opens tunnels with `CONNECT`.
#[derive(Clone)]
pub struct ProxyConfig {
    /// URL that begins with `http://`, without a login. Errors contain it.
    pub url: String,
    /// User name and password. `None`: no login.
    pub login: Option<(String, String)>,
}

impl fmt::Debug for WebhookConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WebhookConfig").field("format", &self.format).finish_non_exhaustive()
    }
}

/// Encryption of the connection to a mail server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum MailEncryption {
    /// The connection begins without encryption, and nothing is sent before STARTTLS has succeeded.
    StartTls,
    /// TLS from the start.
    Tls,
    /// No encryption, for a mail server on the same host.
    None,
}

setting!(plain WebhookFormat, MailEncryption);

/// Mail for one or more addresses.
#[derive(Clone)]
pub struct MailConfig {
    /// Host name of the mail server. Its certificate must match it.
    pub host: String,
    /// Port of the mail server.
    pub port: u16,
    /// Encryption of the connection.
    pub encryption: MailEncryption,
    /// Certificates in PEM that the node trusts. `None`: those of the system.
    pub certificates_pem: Option<String>,
    /// User name and password. `None`: no login.
    pub login: Option<(String, String)>,
    /// Host name or IP address for `EHLO`. `None`: the name of this host, or else its address.
    pub ehlo_name: Option<String>,
    /// Address of the sender.
    pub from: String,
    /// Addresses of the recipients.
    pub to: Vec<String>,
}

impl fmt::Debug for MailConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MailConfig").field("host", &self.host).field("to", &self.to).finish_non_exhaustive()
    }
}
