//! Checks the keys of an HTTP proxy for outgoing requests.

use std::path::{Path, PathBuf};

use muster_net::host::host;
use reqwest::Url;

use super::{resolve, value};
use crate::config::error::ConfigError;

/// Full names of `proxy`, `proxy_user` and `proxy_password_file` in one section.
pub(super) struct ProxyKeys(pub(super) [&'static str; 3]);

impl ProxyKeys {
    /// Checks the URL of a proxy. A wrong one may contain a password, so errors do not show it.
    pub(super) fn url(&self, text: Option<&str>) -> Result<Option<String>, ConfigError> {
        let Some(text) = text else { return Ok(None) };
        let wrong = |rule: &str| value(self.0[0], "[not shown]", rule);
        if text.contains('@') {
            return Err(wrong("must not contain a login, set proxy_user and proxy_password_file"));
        }
        let is_proxy = |url: &Url| {
            let has_host = url.host_str().is_some_and(|name| host(name).is_ok());
            url.scheme() == "http" && has_host && url.path() == "/" && url.query().is_none() && url.fragment().is_none()
        };
        let url = Url::parse(text).ok().filter(is_proxy).ok_or_else(|| wrong("expected http://HOST:PORT"))?;
        Ok(Some(url.origin().ascii_serialization()))
    }

    /// Returns the user name for the proxy, and the file with the password.
    pub(super) fn login(
        &self,
        url: Option<&str>,
        user: Option<&str>,
        file: Option<&Path>,
        base: &Path,
    ) -> Result<Option<(String, PathBuf)>, ConfigError> {
        let [url_key, user_key, file_key] = self.0;
        match (user, file) {
            (None, None) => Ok(None),
            _ if url.is_none() => Err(value(url_key, "missing", "required with a login for the proxy")),
            (Some(user), _) if user.contains(':') => Err(value(user_key, "[not shown]", "must not contain a colon")),
            (Some(user), Some(file)) => Ok(Some((user.to_owned(), resolve(file_key, file, base)?))),
            (Some(_), None) => Err(value(file_key, "missing", "required with proxy_user")),
            (None, Some(_)) => Err(value(user_key, "missing", "required with proxy_password_file")),
        }
    }
}
