//! Checks the keys of single sign-on.

use std::path::Path;
use std::time::Duration;

use muster_control::UserName;
use muster_http::OidcConfig;
use reqwest::Url;

use super::proxy::ProxyKeys;
use super::{parse, resolve_option, value};
use crate::config::error::ConfigError;
use crate::config::oidc::{OidcSource, RawOidc};

/// Longest time for which any login can be renewed.
const MAX_LOGIN_LIFETIME: Duration = Duration::from_secs(12 * 3_600);

const PROXY: ProxyKeys = ProxyKeys(["api.oidc.proxy", "api.oidc.proxy_user", "api.oidc.proxy_password_file"]);

pub(super) fn source(raw: &RawOidc, base: &Path) -> Result<OidcSource, ConfigError> {
    if raw.login_lifetime.0 > MAX_LOGIN_LIFETIME {
        return Err(value("api.oidc.login_lifetime", raw.login_lifetime, "at most 12h"));
    }
    let scopes = raw.scopes.iter().filter(|scope| *scope != "openid").map(|scope| word("api.oidc.scopes", scope));
    let settings = OidcConfig {
        issuer: issuer(&raw.issuer)?,
        client_id: word("api.oidc.client_id", &raw.client_id)?,
        client_secret: None,
        certificates_pem: None,
        proxy: PROXY.url(raw.proxy.as_deref())?,
        proxy_login: None,
        name: raw.name.clone(),
        scopes: scopes.collect::<Result<_, _>>()?,
        user_claim: word("api.oidc.user_claim", &raw.user_claim)?,
        allow_unverified_email: raw.allow_unverified_email,
        login_lifetime: raw.login_lifetime.0,
        password_users: raw.password_users.as_deref().map(password_users).transpose()?,
    };
    Ok(OidcSource {
        settings,
        client_secret_file: resolve_option("api.oidc.client_secret_file", &raw.client_secret_file, base)?,
        ca_file: resolve_option("api.oidc.ca_file", &raw.ca_file, base)?,
        proxy_login: PROXY.login(
            raw.proxy.as_deref(),
            raw.proxy_user.as_deref(),
            raw.proxy_password_file.as_deref(),
            base,
        )?,
    })
}

fn issuer(text: &str) -> Result<String, ConfigError> {
    let key = "api.oidc.issuer";
    let text = word(key, text)?;
    let is_good = Url::parse(&text).is_ok_and(|url| {
        let is_loopback = matches!(url.host_str(), Some("127.0.0.1" | "[::1]" | "localhost"));
        let has_more = !url.username().is_empty() || url.password().is_some() || text.contains(['?', '#']);
        (url.scheme() == "https" || url.scheme() == "http" && is_loopback) && !has_more
    });
    if !is_good {
        return Err(value(key, "[not shown]", "expected https://host/path, without a user or a query"));
    }
    if text.contains("/.well-known/") {
        return Err(value(key, format!("{text:?}"), "expected the issuer in that document, without /.well-known/"));
    }
    Ok(text)
}

fn password_users(names: &[String]) -> Result<Vec<UserName>, ConfigError> {
    let key = "api.oidc.password_users";
    if names.is_empty() {
        return Err(value(key, "[]", "expected at least one user, who can log in while the provider is down"));
    }
    let names: Vec<UserName> = names.iter().map(|name| parse(key, name)).collect::<Result<_, _>>()?;
    if let Some(name) = names.iter().find(|name| name.is_of_sso()) {
        return Err(value(key, format!("{:?}", name.as_str()), "a user of single sign-on has no password"));
    }
    Ok(names)
}

fn word(key: &'static str, text: &str) -> Result<String, ConfigError> {
    if text.is_empty() || text.contains(char::is_whitespace) {
        return Err(value(key, format!("{text:?}"), "expected a value without spaces"));
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(issuer: &str, more: &str) -> Result<OidcSource, ConfigError> {
        let text = format!("issuer = {issuer:?}\nclient_id = \"muster\"\n{more}");
        source(&toml::from_str(&text).unwrap(), Path::new("/nonexistent"))
    }

    #[test]
    fn wrong_oidc_value_is_named_by_its_key() {
        assert!(check("https://a.example/realms/b", "").is_ok() && check("http://127.0.0.1:1", "").is_ok());
        for (issuer, more, key) in [
            ("", "", "issuer"),
            ("http://a.example", "", "issuer"),
            ("https://a.example ", "", "issuer"),
            ("https://a.example/.well-known/openid-configuration", "", "issuer"),
            ("https://a.example", "scopes = [\"profile email\"]", "scopes"),
            ("https://a.example", "login_lifetime = \"13h\"", "login_lifetime"),
            ("https://a.example", "password_users = []", "password_users"),
            ("https://a.example", "password_users = ['sso/alice']", "password_users"),
            ("https://a.example", "ca_file = \"ca.pem\"", "ca_file"),
            ("https://a.example", "client_secret_file = \"secret\"", "client_secret_file"),
            ("https://a.example", "proxy = 'b:3128'", "proxy"),
            ("https://a.example", "proxy = 'http://b'\nproxy_password_file = 'p'", "proxy_user"),
            (
                "https://a.example",
                "proxy = 'http://b'\nproxy_user = 'u'\nproxy_password_file = 'p'",
                "proxy_password_file",
            ),
        ] {
            let error = check(issuer, more).and_then(|source| source.read()).unwrap_err().to_string();
            assert!(error.starts_with(&format!("api.oidc.{key} = ")), "{error}");
        }
    }
}
