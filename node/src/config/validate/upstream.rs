//! Checks the keys of the upstream manager: all required keys are set, or none.

use std::path::Path;

use reqwest::Url;

use super::{at_least, positive, resolve, value};
use crate::config::error::ConfigError;
use crate::config::raw::RawUpstream;
use crate::config::{UpstreamPassword, UpstreamSource};

pub(super) fn source(raw: &RawUpstream, base: &Path) -> Result<Option<UpstreamSource>, ConfigError> {
    let timeout = positive("upstream.timeout", raw.timeout.0)?;
    let max_requests = at_least("upstream.max_requests", raw.max_requests, 1)?;
    let missing = |key, with| value(key, "missing", format!("required with {with}"));
    let Some(url) = &raw.url else {
        let others = raw.ca.is_some() || raw.user.is_some() || raw.password.is_some() || raw.password_file.is_some();
        return if others { Err(missing("upstream.url", "the other keys of [upstream]")) } else { Ok(None) };
    };
    check_url(url)?;
    let password = match (&raw.password, &raw.password_file) {
        (Some(password), None) => UpstreamPassword::Inline(password.clone()),
        (None, Some(file)) => UpstreamPassword::InFile(resolve("upstream.password_file", file, base)?),
        (None, None) => return Err(missing("upstream.password_file", "upstream.url, or set upstream.password")),
        (Some(_), Some(_)) => {
            return Err(value(
                "upstream.password_file",
                "a file",
                "cannot be combined with upstream.password, remove one of them",
            ));
        }
    };
    let ca = raw.ca.as_ref().ok_or_else(|| missing("upstream.ca", "upstream.url"))?;
    let user = raw.user.clone().filter(|user| !user.is_empty() && !user.contains(':'));
    Ok(Some(UpstreamSource {
        url: url.clone(),
        ca: resolve("upstream.ca", ca, base)?,
        user: user
            .ok_or_else(|| value("upstream.user", "missing", "required with upstream.url, must not contain a colon"))?,
        password,
        timeout,
        max_requests,
    }))
}

/// Checks the URL. The error does not contain the URL, because it may include a password.
fn check_url(text: &str) -> Result<(), ConfigError> {
    let rule = "expected https://HOST or https://HOST:PORT, without user and query";
    let is_good = Url::parse(text).is_ok_and(|url| {
        let is_bare = url.username().is_empty() && url.password().is_none() && url.query().is_none();
        url.scheme() == "https" && url.has_host() && is_bare && url.fragment().is_none()
    });
    if is_good { Ok(()) } else { Err(value("upstream.url", "[not shown]", rule)) }
}
