//! Checks the keys of an HTTP proxy for outgoing requests.

use muster_net::host::host;
use muster_net::settings::InvalidSetting;
use reqwest::Url;

use super::error::missing;

/// Checks `proxy`, `proxy_user` and `proxy_password_file` of a section, and normalizes the URL. A wrong value may
/// contain a password, so errors do not show it.
pub(super) fn check(
    section: &str,
    url: &mut Option<String>,
    user: Option<&str>,
    has_password: bool,
) -> Result<(), InvalidSetting> {
    let key = |name: &str| format!("{section}.{name}");
    let wrong = |name: &str, rule: &str| InvalidSetting::new(&key(name), "[not shown]", rule);
    if let Some(text) = url.as_mut() {
        if text.contains('@') {
            return Err(wrong("proxy", "must not contain a login; set proxy_user and proxy_password_file"));
        }
        let parsed = Url::parse(text).ok().filter(is_proxy);
        *text = parsed.ok_or_else(|| wrong("proxy", "expected http://HOST:PORT"))?.origin().ascii_serialization();
    }
    match (user, has_password) {
        (None, false) => Ok(()),
        _ if url.is_none() => Err(missing(&key("proxy"), "a login for the proxy")),
        (Some(user), _) if user.contains(':') => Err(wrong("proxy_user", "must not contain a colon")),
        (Some(_), true) => Ok(()),
        (Some(_), false) => Err(missing(&key("proxy_password_file"), "proxy_user")),
        (None, true) => Err(missing(&key("proxy_user"), "proxy_password_file")),
    }
}

fn is_proxy(url: &Url) -> bool {
    let has_host = url.host_str().is_some_and(|name| host(name).is_ok());
    url.scheme() == "http" && has_host && url.path() == "/" && url.query().is_none() && url.fragment().is_none()
}
