//! Reads the files for notifications: URLs, secrets, passwords and certificates.

use std::path::PathBuf;

use muster_cli::input::password_file;
use muster_notify::{MailConfig, NotifyConfig, ProxyConfig, ReceiverAddress, ReceiverConfig, WebhookConfig};

use super::certificates::Certificates;
use super::tls::{certificates, of_file};
use super::warnings::open_enrollment;
use crate::config::{Config, MailSource, WebhookSource, WebhookUrl};
use crate::failure::Failure;

/// Returns the receivers of notifications, and checks their addresses.
///
/// # Errors
/// Fails if a file is unreadable, or if it contains something else.
pub(crate) fn receivers(config: &Config) -> Result<Vec<ReceiverConfig>, Failure> {
    let webhooks = config.notify.webhooks.iter().map(webhook);
    let receivers: Vec<_> = webhooks.chain(config.notify.mail.as_ref().map(mail)).collect::<Result<_, _>>()?;
    muster_notify::check_receivers(&receivers)?;
    Ok(receivers)
}

/// Returns the configuration of notifications.
pub(super) fn config(config: &Config, receivers: Vec<ReceiverConfig>, certificates: &Certificates) -> NotifyConfig {
    NotifyConfig {
        limits: config.notify.limits.clone(),
        receivers,
        certificates: certificates.facts(),
        agent_listener: certificates.ports().listener_facts.clone(),
        open_enrollment: open_enrollment(config),
        drops_events: !config.node.may_drop_events && !has_event_receiver(config),
        has_single_sign_on: config.oidc.is_some(),
        change_bytes: config.peers.tuning.change_bytes,
    }
}

/// Returns whether the node forwards events to an analysis daemon or an engine.
fn has_event_receiver(config: &Config) -> bool {
    let has_engine = config.https_agents.as_ref().is_some_and(|agents| agents.gateway.engine.socket.is_some());
    config.gateway.events.socket.is_some() || has_engine
}

fn webhook(source: &WebhookSource) -> Result<ReceiverConfig, Failure> {
    let key = |key: &str| format!("notify.webhooks.{key} of {}", source.name);
    let url = match &source.url {
        WebhookUrl::Inline(url) => url.reveal().to_owned(),
        WebhookUrl::InFile(path) => {
            of_file(&key("url_file"), path, password_file::read(path))?.reveal().trim().to_owned()
        }
    };
    let secret = source.secret.as_ref().map(|path| of_file(&key("secret_file"), path, password_file::read(path)));
    let login = login(&key("proxy_password_file"), &source.proxy_login)?;
    let config = WebhookConfig {
        url,
        format: source.format,
        secret: secret.transpose()?.map(|secret| secret.reveal().to_owned()),
        certificates_pem: pem(&key("ca"), &source.ca)?,
        proxy: source.proxy.clone().map(|url| ProxyConfig { url, login }),
    };
    Ok(ReceiverConfig {
        name: source.name.clone(),
        kinds: source.kinds.clone(),
        timeout: source.timeout,
        address: ReceiverAddress::Webhook(config),
    })
}

fn mail(source: &MailSource) -> Result<ReceiverConfig, Failure> {
    let config = MailConfig {
        host: source.host.clone(),
        port: source.port,
        encryption: source.encryption,
        certificates_pem: pem("notify.mail.ca", &source.ca)?,
        login: login("notify.mail.password_file", &source.login)?,
        ehlo_name: source.ehlo_name.clone(),
        from: source.from.clone(),
        to: source.to.clone(),
    };
    Ok(ReceiverConfig {
        name: MailSource::NAME.to_owned(),
        kinds: source.kinds.clone(),
        timeout: source.timeout,
        address: ReceiverAddress::Mail(config),
    })
}

/// Returns the user name and the password of a login. `key` is that of the file with the password.
fn login(key: &str, source: &Option<(String, PathBuf)>) -> Result<Option<(String, String)>, Failure> {
    let Some((user, path)) = source else { return Ok(None) };
    Ok(Some((user.clone(), of_file(key, path, password_file::read(path))?.reveal().to_owned())))
}

fn pem(key: &str, path: &Option<PathBuf>) -> Result<Option<String>, Failure> {
    path.as_ref().map(|path| certificates(key, path)).transpose()
}
