//! Notifications, with the paths of their files.

use std::path::PathBuf;
use std::time::Duration;

use muster_cli::input::Secret;
use muster_control::NotificationKind;
use muster_notify::{MailEncryption, WebhookFormat};
use muster_problems::Limits;

/// Limits and receivers of notifications.
#[derive(Clone, Debug)]
pub struct NotifySource {
    /// Limits above which a condition is reported.
    pub limits: Limits,
    /// Webhooks.
    pub webhooks: Vec<WebhookSource>,
    /// Mail. `None`: no mail.
    pub mail: Option<MailSource>,
}

impl NotifySource {
    /// Returns the files that contain secrets.
    pub(crate) fn files(&self) -> impl Iterator<Item = &PathBuf> {
        let webhooks = self.webhooks.iter().flat_map(|webhook| {
            let url = if let WebhookUrl::InFile(path) = &webhook.url { Some(path) } else { None };
            url.into_iter().chain(&webhook.secret).chain(webhook.proxy_login.as_ref().map(|(_, password)| password))
        });
        let login = self.mail.iter().filter_map(|mail| mail.login.as_ref());
        webhooks.chain(login.map(|(_, password)| password))
    }
}

/// A webhook.
#[derive(Clone, Debug)]
pub struct WebhookSource {
    /// Name of the receiver.
    pub name: String,
    /// URL, which may contain a secret.
    pub url: WebhookUrl,
    /// Format of the body.
    pub format: WebhookFormat,
    /// File with the secret for signatures. `None`: requests are not signed.
    pub secret: Option<PathBuf>,
    /// PEM file with the certificates that the node trusts. `None`: those of the system.
    pub ca: Option<PathBuf>,
    /// URL of the HTTP proxy, without a login. `None`: no proxy.
    pub proxy: Option<String>,
    /// User name for the proxy, and the file with the password. `None`: no login.
    pub proxy_login: Option<(String, PathBuf)>,
    /// Kinds of notifications that the receiver gets. Empty: all.
    pub kinds: Vec<NotificationKind>,
    /// Timeout for one notification.
    pub timeout: Duration,
}

impl WebhookSource {
    /// Returns whether the configuration itself contains a URL that gives access to a channel of a chat.
    pub(crate) fn has_secret_url(&self) -> bool {
        self.format != WebhookFormat::Json && matches!(self.url, WebhookUrl::Inline(_))
    }
}

/// URL in the configuration or in a separate file.
#[derive(Clone, Debug)]
pub enum WebhookUrl {
    /// URL from the configuration.
    Inline(Secret),
    /// File with the URL in its first line.
    InFile(PathBuf),
}

/// A mail server, and the addresses of the mail. The name of this receiver is `mail`.
#[derive(Clone, Debug)]
pub struct MailSource {
    /// Host name of the server.
    pub host: String,
    /// Port of the server.
    pub port: u16,
    /// Encryption of the connection.
    pub encryption: MailEncryption,
    /// PEM file with the certificates that the node trusts. `None`: those of the system.
    pub ca: Option<PathBuf>,
    /// User name, and the file with the password. `None`: no login.
    pub login: Option<(String, PathBuf)>,
    /// Host name or IP address for `EHLO`. `None`: that of this host.
    pub ehlo_name: Option<String>,
    /// Address of the sender.
    pub from: String,
    /// Addresses of the recipients.
    pub to: Vec<String>,
    /// Kinds of notifications that the recipients get. Empty: all.
    pub kinds: Vec<NotificationKind>,
    /// Timeout for one notification.
    pub timeout: Duration,
}

impl MailSource {
    /// Name of the receiver.
    pub const NAME: &'static str = "mail";
}
