//! The receivers of notifications: `[[notify.webhooks]]` and `[notify.mail]`.

use std::path::PathBuf;
use std::time::Duration;

use muster_control::NotificationKind;
use muster_net::host::{host, host_and_port};
use muster_net::settings::{InvalidSetting, Key, Secret, not_empty, positive};
use muster_net::{section, setting};
use muster_notify::{MailEncryption, WebhookFormat};
use muster_problems::notification_kinds;
use reqwest::Url;

use super::error::{conflict, missing};
use super::proxy;

section! {
    /// A webhook. It has either `url` or `url_file`.
    pub(crate) struct WebhookSection {
        name: String => receiver_name;
        url: Option<Secret> = None => https_url;
        url_file: Option<PathBuf> = None;
        format: WebhookFormat = WebhookFormat::Json;
        /// File with the secret for signatures. `None`: requests are not signed.
        secret_file: Option<PathBuf> = None;
        /// Certificates that the node trusts. `None`: those of the system.
        ca: Option<PathBuf> = None;
        proxy: Option<String> = None;
        proxy_user: Option<String> = None;
        proxy_password_file: Option<PathBuf> = None;
        kinds: Vec<NotificationKind> as Kinds = Vec::new();
        timeout: Duration = Duration::from_secs(10) => positive;
    }
}

impl WebhookSection {
    pub(super) fn check(&mut self) -> Result<(), InvalidSetting> {
        match (&self.url, &self.url_file) {
            (None, None) => return Err(missing("notify.webhooks.url or url_file", "each webhook")),
            (Some(_), Some(_)) => return Err(conflict("notify.webhooks.url_file", "url")),
            _ => {}
        }
        if self.format == WebhookFormat::Json && self.secret_file.is_none() {
            return Err(missing("notify.webhooks.secret_file", "format \"json\", whose messages are signed"));
        }
        proxy::check("notify.webhooks", &mut self.proxy, self.proxy_user.as_deref(), self.proxy_password_file.is_some())
    }

    /// Returns whether the configuration itself contains a URL that gives access to a channel of a chat.
    pub(crate) fn has_secret_url(&self) -> bool {
        self.format != WebhookFormat::Json && self.url.is_some()
    }
}

fn receiver_name(name: &str, key: &Key<'_>) -> Result<(), InvalidSetting> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.is_empty() || name.len() > 64 || !name.bytes().all(is_allowed) {
        return Err(key.invalid(format!("{name:?}"), "expected 1 to 64 letters, digits, dots, hyphens or underscores"));
    }
    Ok(())
}

/// The URL may contain a secret, so the error does not show it.
fn https_url(url: &Option<Secret>, key: &Key<'_>) -> Result<(), InvalidSetting> {
    let is_good = |url: &Secret| Url::parse(url.reveal()).is_ok_and(|url| url.scheme() == "https" && url.has_host());
    if url.iter().all(is_good) { Ok(()) } else { Err(key.invalid("[not shown]", "expected a URL with https://")) }
}

section! {
    /// A mail server, and the addresses of the mail.
    pub(crate) struct MailSection {
        server: String;
        encryption: MailEncryption = MailEncryption::StartTls;
        /// Certificates that the node trusts. `None`: those of the system.
        ca: Option<PathBuf> = None;
        user: Option<String> = None;
        password_file: Option<PathBuf> = None;
        /// Host name or IP address for `EHLO`. `None`: that of this host.
        #[sharing = Local]
        ehlo_name: Option<String> = None;
        from: String => mail_address;
        to: Vec<String> => not_empty("at least one mail address"), mail_addresses;
        kinds: Vec<NotificationKind> as Kinds = Vec::new();
        timeout: Duration = Duration::from_secs(10) => positive;
    }
}

impl MailSection {
    /// Name of the receiver.
    pub(crate) const NAME: &'static str = "mail";

    /// Checks the login, and normalizes the host names.
    pub(super) fn check(&mut self) -> Result<(), InvalidSetting> {
        self.server = host_and_port(&self.server)
            .map_err(|rule| InvalidSetting::new("notify.mail.server", format!("{:?}", self.server), rule))?;
        if let Some(name) = &mut self.ehlo_name {
            *name =
                host(name).map_err(|rule| InvalidSetting::new("notify.mail.ehlo_name", format!("{name:?}"), rule))?;
        }
        match (&self.user, &self.password_file) {
            (Some(_), Some(_)) if self.encryption == MailEncryption::None => {
                Err(InvalidSetting::new("notify.mail.encryption", "\"none\"", "the password would be sent unencrypted"))
            }
            (Some(_), None) => Err(missing("notify.mail.password_file", "notify.mail.user")),
            (None, Some(_)) => Err(missing("notify.mail.user", "notify.mail.password_file")),
            _ => Ok(()),
        }
    }

    /// Returns the host and the port of the server.
    pub(crate) fn host_and_port(&self) -> (String, u16) {
        let (host, port) = self.server.rsplit_once(':').expect("`check` has found both");
        (host.trim_matches(['[', ']']).to_owned(), port.parse().expect("`check` has parsed it"))
    }
}

fn mail_address(address: &str, key: &Key<'_>) -> Result<(), InvalidSetting> {
    if address.contains('@') { Ok(()) } else { Err(key.invalid(format!("{address:?}"), "expected a mail address")) }
}

fn mail_addresses(addresses: &[String], key: &Key<'_>) -> Result<(), InvalidSetting> {
    addresses.iter().try_for_each(|address| mail_address(address, key))
}

/// The form of the kinds of notifications that a receiver gets. An empty list means all.
enum Kinds {}

setting!([] Vec<NotificationKind> as Kinds: Vec<String>,
    |names, key| names.iter().map(|name| kind(name, key)).collect(),
    |kinds| kinds.iter().map(|kind| kind.as_str().to_owned()).collect());

fn kind(name: &str, key: &Key<'_>) -> Result<NotificationKind, InvalidSetting> {
    notification_kinds().find(|kind| kind.as_str() == name).ok_or_else(|| {
        let known: Vec<_> = notification_kinds().map(|kind| kind.as_str().to_owned()).collect();
        key.invalid(format!("{name:?}"), format!("expected one of {}", known.join(", ")))
    })
}
