//! Checks the section `[api.oidc]`: single sign-on.

use muster_control::UserName;
use muster_http::OidcSettings;
use muster_net::settings::InvalidSetting;
use reqwest::Url;

use super::proxy;

/// Checks the section, and removes the scope that every request has anyway.
pub(super) fn check(oidc: &mut OidcSettings) -> Result<(), InvalidSetting> {
    issuer(&oidc.issuer)?;
    word("api.oidc.client_id", &oidc.client_id)?;
    word("api.oidc.user_claim", &oidc.user_claim)?;
    oidc.scopes.retain(|scope| scope != "openid");
    oidc.scopes.iter().try_for_each(|scope| word("api.oidc.scopes", scope))?;
    oidc.password_users.as_deref().map_or(Ok(()), password_users)?;
    proxy::check("api.oidc", &mut oidc.proxy, oidc.proxy_user.as_deref(), oidc.proxy_password_file.is_some())
}

fn issuer(text: &str) -> Result<(), InvalidSetting> {
    let key = "api.oidc.issuer";
    word(key, text)?;
    let is_good = Url::parse(text).is_ok_and(|url| {
        let is_loopback = matches!(url.host_str(), Some("127.0.0.1" | "[::1]" | "localhost"));
        let has_more = !url.username().is_empty() || url.password().is_some() || text.contains(['?', '#']);
        (url.scheme() == "https" || url.scheme() == "http" && is_loopback) && !has_more
    });
    if !is_good {
        return Err(InvalidSetting::new(key, "[not shown]", "expected https://host/path, without a user or a query"));
    }
    if text.contains("/.well-known/") {
        return Err(InvalidSetting::new(
            key,
            format!("{text:?}"),
            "expected the issuer, not its /.well-known/ document",
        ));
    }
    Ok(())
}

fn password_users(names: &[UserName]) -> Result<(), InvalidSetting> {
    let key = "api.oidc.password_users";
    if names.is_empty() {
        return Err(InvalidSetting::new(
            key,
            "[]",
            "expected at least one user, who can log in while the provider is down",
        ));
    }
    if let Some(name) = names.iter().find(|name| name.is_of_sso()) {
        return Err(InvalidSetting::new(
            key,
            format!("{:?}", name.as_str()),
            "a user of single sign-on has no password",
        ));
    }
    Ok(())
}

fn word(key: &'static str, text: &str) -> Result<(), InvalidSetting> {
    if text.is_empty() || text.contains(char::is_whitespace) {
        return Err(InvalidSetting::new(key, format!("{text:?}"), "expected a value without spaces"));
    }
    Ok(())
}
