//! Configuration of notifications.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use muster_control::{Agent, AgentListener, CertificateFact, GroupName, Millis, NotificationKind, Shared};
use muster_net::Reloadable;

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
    /// Address at which other machines can enroll without a password or certificate.
    pub open_enrollment: Option<SocketAddr>,
    /// Largest size of a change, in bytes: see [`Tuning::change_bytes`](muster_raft::Tuning::change_bytes).
    pub change_bytes: usize,
}

/// Limits above which a condition is reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Time after which a node that does not run is lost. Default: 1 min.
    pub node_lost_after: Duration,
    /// Time without a message after which an agent is silent. Zero: never. Default: 1 h.
    pub agent_silent_after: Duration,
    /// The same for the agents of some groups. If an agent has several of these groups, the last one counts.
    pub group_silent_after: BTreeMap<GroupName, Duration>,
    /// Time in which further agents are added to a notification before it is sent. Default: 1 min.
    pub agents_wait: Duration,
    /// Shortest time between two notifications about agents of the same kind. Default: 10 min.
    pub agents_interval: Duration,
    /// Free disk space below which a node reports little disk space, in bytes. Zero: never. Default: 2 GiB.
    pub disk_space_bytes: u64,
    /// Time before the expiry of a certificate. Zero: never. Default: 30 days.
    pub certificate_expiry: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            node_lost_after: Duration::from_secs(60),
            agent_silent_after: Duration::from_secs(3_600),
            group_silent_after: BTreeMap::new(),
            agents_wait: Duration::from_secs(60),
            agents_interval: Duration::from_secs(600),
            disk_space_bytes: 2 << 30,
            certificate_expiry: Duration::from_secs(30 * 86_400),
        }
    }
}

impl Limits {
    /// Returns the time without a message after which an agent is silent. `None`: never.
    pub(crate) fn silent_after(&self, agent: &Agent) -> Option<Millis> {
        let of_group = || agent.groups.iter().rev().find_map(|group| self.group_silent_after.get(group)).copied();
        let of_group = if self.group_silent_after.is_empty() { None } else { of_group() };
        let limit = of_group.unwrap_or(self.agent_silent_after);
        (!limit.is_zero()).then(|| limit.into())
    }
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
    /// Returns whether the receiver gets notifications of this kind.
    pub(crate) fn wants(&self, kind: NotificationKind) -> bool {
        self.kinds.is_empty() || self.kinds.contains(&kind)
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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WebhookFormat {
    /// The format of muster: see `docs/operations/notifications.md`.
    #[default]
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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MailEncryption {
    /// The connection begins without encryption, and nothing is sent before STARTTLS has succeeded.
    #[default]
    StartTls,
    /// TLS from the start.
    Tls,
    /// No encryption, for a mail server on the same host.
    None,
}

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
