//! Checks the keys of notifications.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use muster_control::{GroupName, NotificationKind};
use muster_net::host::{self, host_and_port};
use muster_notify::{MailEncryption, WebhookFormat};
use muster_problems::{Limits, notification_kinds};
use reqwest::Url;

use super::proxy::ProxyKeys;
use super::{parse, positive, resolve, resolve_option, value};
use crate::config::error::ConfigError;
use crate::config::raw::{RawMail, RawMailEncryption, RawNotify, RawWebhook, RawWebhookFormat};
use crate::config::unit::{DurationValue, Size};
use crate::config::{MailSource, NotifySource, WebhookSource, WebhookUrl};

const PROXY: ProxyKeys =
    ProxyKeys(["notify.webhooks.proxy", "notify.webhooks.proxy_user", "notify.webhooks.proxy_password_file"]);

/// Shortest limit for silent agents. Agents send a message every 10 to 20 s.
const MIN_SILENT_AFTER: DurationValue = DurationValue(Duration::from_secs(60));

/// Checks the notifications of a configuration. `disk_reserve` is `raft.disk_reserve`, and `seen_interval` is
/// `agents.seen_interval`.
///
/// # Errors
/// Returns the first error.
pub(super) fn source(
    raw: &RawNotify,
    disk_reserve: Size,
    seen_interval: DurationValue,
    base: &Path,
) -> Result<NotifySource, ConfigError> {
    let has_receivers = !raw.webhooks.is_empty() || raw.mail.is_some();
    let of_group = |(group, limit): (&String, &DurationValue)| -> Result<_, ConfigError> {
        let key = "notify.group_silent_after";
        Ok((parse::<GroupName>(key, group)?, silent_after(key, *limit, seen_interval, has_receivers)?))
    };
    if has_receivers && raw.disk_space > Size(0) && raw.disk_space <= disk_reserve {
        return Err(ConfigError::Relation {
            left: "notify.disk_space",
            left_value: raw.disk_space.to_string(),
            relation: "more than",
            right: "raft.disk_reserve",
            right_value: disk_reserve.to_string(),
            why: "below the reserve, the cluster may not be able to store the notification",
        });
    }
    let webhooks = raw.webhooks.iter().map(|raw| webhook(raw, base)).collect::<Result<Vec<_>, _>>()?;
    let mut names = BTreeSet::from([MailSource::NAME]);
    if let Some(twice) = webhooks.iter().find(|webhook| !names.insert(&webhook.name)) {
        return Err(value(
            "notify.webhooks.name",
            format!("{:?}", twice.name),
            "names must be unique and not \"mail\"",
        ));
    }
    Ok(NotifySource {
        limits: Limits {
            node_lost_after: raw.node_lost_after.0,
            agent_silent_after: silent_after(
                "notify.agent_silent_after",
                raw.agent_silent_after,
                seen_interval,
                has_receivers,
            )?,
            group_silent_after: raw.group_silent_after.iter().map(of_group).collect::<Result<_, ConfigError>>()?,
            agents_wait: raw.agents_wait.0,
            agents_interval: raw.agents_interval.0,
            disk_space_bytes: raw.disk_space.0,
            certificate_expiry: raw.certificate_expiry.map(|before| before.0),
        },
        webhooks,
        mail: raw.mail.as_ref().map(|raw| mail(raw, base)).transpose()?,
    })
}

/// Checks a limit for silent agents. Zero disables it. Without receivers, one that is too short for `seen_interval` is raised.
fn silent_after(
    key: &'static str,
    limit: DurationValue,
    seen_interval: DurationValue,
    has_receivers: bool,
) -> Result<Duration, ConfigError> {
    if limit.0.is_zero() {
        return Ok(limit.0);
    }
    if limit < MIN_SILENT_AFTER {
        return Err(value(key, limit, format!("expected at least {MIN_SILENT_AFTER}, or \"0s\" for no limit")));
    }
    match DurationValue(seen_interval.0.saturating_mul(2)) {
        least if has_receivers && limit < least => Err(ConfigError::Relation {
            left: key,
            left_value: limit.to_string(),
            relation: "at least",
            right: "twice agents.seen_interval",
            right_value: least.to_string(),
            why: "the cluster knows only after this interval that an agent has sent a message",
        }),
        least => Ok(limit.0.max(least.0)),
    }
}

fn webhook(raw: &RawWebhook, base: &Path) -> Result<WebhookSource, ConfigError> {
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if raw.name.is_empty() || raw.name.len() > 64 || !raw.name.bytes().all(is_name) {
        return Err(value("notify.webhooks.name", format!("{:?}", raw.name), "expected 1 to 64 of A-Z a-z 0-9 - _ ."));
    }
    let url = match (&raw.url, &raw.url_file) {
        (Some(url), None) if is_url(url.reveal()) => WebhookUrl::Inline(url.clone()),
        // The URL may contain a secret.
        (Some(_), None) => return Err(value("notify.webhooks.url", "[not shown]", "expected a URL with https://")),
        (None, Some(file)) => WebhookUrl::InFile(resolve("notify.webhooks.url_file", file, base)?),
        (None, None) => return Err(value("notify.webhooks.url", "missing", "set url or url_file")),
        (Some(_), Some(_)) => {
            return Err(value("notify.webhooks.url_file", "a file", "cannot be combined with url, remove one of them"));
        }
    };
    let format = match raw.format {
        RawWebhookFormat::Json => WebhookFormat::Json,
        RawWebhookFormat::Slack => WebhookFormat::Slack,
        RawWebhookFormat::Teams => WebhookFormat::Teams,
    };
    if format == WebhookFormat::Json && raw.secret_file.is_none() {
        return Err(value(
            "notify.webhooks.secret_file",
            "missing",
            "required with format \"json\", because the receiver checks the signature",
        ));
    }
    Ok(WebhookSource {
        name: raw.name.clone(),
        url,
        format,
        secret: resolve_option("notify.webhooks.secret_file", &raw.secret_file, base)?,
        ca: resolve_option("notify.webhooks.ca", &raw.ca, base)?,
        proxy: PROXY.url(raw.proxy.as_deref())?,
        proxy_login: PROXY.login(
            raw.proxy.as_deref(),
            raw.proxy_user.as_deref(),
            raw.proxy_password_file.as_deref(),
            base,
        )?,
        kinds: kinds("notify.webhooks.kinds", &raw.kinds)?,
        timeout: positive("notify.webhooks.timeout", raw.timeout.0)?,
    })
}

fn is_url(text: &str) -> bool {
    Url::parse(text).is_ok_and(|url| url.scheme() == "https" && url.has_host())
}

fn mail(raw: &RawMail, base: &Path) -> Result<MailSource, ConfigError> {
    let server = host_and_port(&raw.server);
    let server = server.map_err(|rule| value("notify.mail.server", format!("{:?}", raw.server), rule.to_string()))?;
    let (host, port) = server.rsplit_once(':').expect("`host_and_port` returns both");
    let encryption = match raw.encryption {
        RawMailEncryption::StartTls => MailEncryption::StartTls,
        RawMailEncryption::Tls => MailEncryption::Tls,
        RawMailEncryption::None => MailEncryption::None,
    };
    let login = match (&raw.user, &raw.password_file) {
        (None, None) => None,
        (Some(_), Some(_)) if encryption == MailEncryption::None => {
            return Err(value("notify.mail.encryption", "\"none\"", "the password would be sent without encryption"));
        }
        (Some(user), Some(file)) => Some((user.clone(), resolve("notify.mail.password_file", file, base)?)),
        (Some(_), None) => return Err(value("notify.mail.password_file", "missing", "required with notify.mail.user")),
        (None, Some(_)) => return Err(value("notify.mail.user", "missing", "required with notify.mail.password_file")),
    };
    for (key, address) in
        std::iter::once(("notify.mail.from", &raw.from)).chain(raw.to.iter().map(|to| ("notify.mail.to", to)))
    {
        if !address.contains('@') {
            return Err(value(key, format!("{address:?}"), "expected a mail address"));
        }
    }
    if raw.to.is_empty() {
        return Err(value("notify.mail.to", "[]", "expected at least one mail address"));
    }
    let ehlo_name = |name: &str| {
        host::host(name).map_err(|rule| value("notify.mail.ehlo_name", format!("{name:?}"), rule.to_string()))
    };
    Ok(MailSource {
        host: host.trim_matches(['[', ']']).to_owned(),
        port: parse("notify.mail.server", port)?,
        encryption,
        ca: resolve_option("notify.mail.ca", &raw.ca, base)?,
        login,
        ehlo_name: raw.ehlo_name.as_deref().map(ehlo_name).transpose()?,
        from: raw.from.clone(),
        to: raw.to.clone(),
        kinds: kinds("notify.mail.kinds", &raw.kinds)?,
        timeout: positive("notify.mail.timeout", raw.timeout.0)?,
    })
}

fn kinds(key: &'static str, names: &[String]) -> Result<Vec<NotificationKind>, ConfigError> {
    let named = |name: &String| {
        let known: Vec<_> = notification_kinds().map(|kind| kind.as_str().to_owned()).collect();
        let kind = notification_kinds().find(|kind| kind.as_str() == name);
        kind.ok_or_else(|| value(key, format!("{name:?}"), format!("expected one of {}", known.join(", "))))
    };
    names.iter().map(named).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(keys: &str) -> Result<WebhookSource, String> {
        let raw = toml::from_str(&format!("name = 'a'\nurl = 'https://a'\nformat = 'slack'\n{keys}")).unwrap();
        webhook(&raw, Path::new("/etc/muster")).map_err(|error| error.to_string())
    }

    #[test]
    fn wrong_proxy_is_refused_without_showing_its_password() {
        let source = checked("proxy = 'http://[::1]:3128/'\nproxy_user = 'u'\nproxy_password_file = 'p'").unwrap();
        assert_eq!(source.proxy.as_deref(), Some("http://[::1]:3128"));
        assert_eq!(source.proxy_login, Some(("u".to_owned(), "/etc/muster/p".into())));
        for (keys, expected) in [
            ("proxy = 'http://u:hidden@proxy:3128'", "set proxy_user and proxy_password_file"),
            ("proxy = 'proxy:3128'", "expected http://HOST:PORT"),
            ("proxy = 'socks5://proxy:1080'", "expected http://HOST:PORT"),
            ("proxy = 'http://proxy/hidden.pac'", "expected http://HOST:PORT"),
            ("proxy = 'http://proxy'\nproxy_user = 'u:hidden'", "colon"),
            ("proxy = 'http://proxy'\nproxy_user = 'u'", "required with proxy_user"),
            ("proxy = 'http://proxy'\nproxy_password_file = 'p'", "required with proxy_password_file"),
            ("proxy_user = 'u'\nproxy_password_file = 'p'", "required with a login"),
        ] {
            let error = checked(keys).unwrap_err();
            assert!(error.contains(expected) && !error.contains("hidden"), "{keys}: {error}");
        }
    }
}
