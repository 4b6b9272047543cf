//! Reads the files for notifications: URLs, secrets, passwords and certificates.

use muster_control::AgentPorts;
use muster_notify::{MailConfig, NotifyConfig, ProxyConfig, ReceiverAddress, ReceiverConfig, WebhookConfig};

use super::certificates::Certificates;
use super::manager::is_quick_start;
use super::tls::{authorities, secret};
use super::warnings::open_enrollment;
use crate::config::{Config, MailSection, WebhookSection};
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
        limits: config.notify.limits(),
        receivers,
        certificates: certificates.facts(),
        agent_listener: certificates.ports().listener_facts.clone(),
        agent_ports: Some(AgentPorts {
            channel: config.channel.listen.port(),
            has_tcp: config.channel.has_tcp(),
            enrollment: config.enrollment.listen.port(),
        }),
        open_enrollment: open_enrollment(config),
        uses_cluster_password: config.enrollment.uses_cluster_password,
        drops_events: config.lacks_event_receiver(),
        may_get_no_events: is_quick_start() || config.has_engine(),
        has_analysis: config.events.socket.is_some(),
        has_single_sign_on: config.api.oidc.is_some(),
        change_bytes: config.raft.change_bytes,
    }
}

fn webhook(source: &WebhookSection) -> Result<ReceiverConfig, Failure> {
    let key = |key: &str| format!("notify.webhooks.{key} of {}", source.name);
    let from_file = secret(&key("url_file"), &source.url_file)?.map(|url| url.trim().to_owned());
    let url = source.url.as_ref().map(|url| url.reveal().to_owned()).or(from_file).unwrap_or_default();
    let login = source.proxy_user.clone().zip(secret(&key("proxy_password_file"), &source.proxy_password_file)?);
    let config = WebhookConfig {
        url,
        format: source.format,
        secret: secret(&key("secret_file"), &source.secret_file)?,
        certificates_pem: authorities(&key("ca"), &source.ca)?,
        proxy: source.proxy.clone().map(|url| ProxyConfig { url, login }),
    };
    Ok(ReceiverConfig {
        name: source.name.clone(),
        kinds: source.kinds.clone(),
        timeout: source.timeout,
        address: ReceiverAddress::Webhook(config),
    })
}

fn mail(source: &MailSection) -> Result<ReceiverConfig, Failure> {
    let (host, port) = source.host_and_port();
    let config = MailConfig {
        host,
        port,
        encryption: source.encryption,
        certificates_pem: authorities("notify.mail.ca", &source.ca)?,
        login: source.user.clone().zip(secret("notify.mail.password_file", &source.password_file)?),
        ehlo_name: source.ehlo_name.clone(),
        from: source.from.clone(),
        to: source.to.clone(),
    };
    Ok(ReceiverConfig {
        name: MailSection::NAME.to_owned(),
        kinds: source.kinds.clone(),
        timeout: source.timeout,
        address: ReceiverAddress::Mail(config),
    })
}
