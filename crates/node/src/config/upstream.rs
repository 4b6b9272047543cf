//! The section `[upstream]`: the Wazuh manager for requests that muster does not support.

use std::path::PathBuf;
use std::time::Duration;

use muster_net::settings::{InvalidSetting, Secret, at_least, positive};
use muster_net::{section, setting};
use reqwest::Url;

use super::error::{conflict, missing};

section! {
    pub(super) struct UpstreamSection {
        url: Option<String> = None;
        ca: Option<PathBuf> = None;
        user: Option<String> = None;
        password: Option<Secret> = None;
        password_file: Option<PathBuf> = None;
        timeout: Duration = Duration::from_secs(10) => positive;
        max_requests: usize = 32 => at_least(1);
    }
}

setting!(from UpstreamSection => Option<UpstreamSource>);

impl UpstreamSection {
    /// Checks that all required keys are set, or none.
    fn convert(self) -> Result<Option<UpstreamSource>, InvalidSetting> {
        let Self { url, ca, user, password, password_file, timeout, max_requests } = self;
        let Some(url) = url else {
            let others = ca.is_some() || user.is_some() || password.is_some() || password_file.is_some();
            return if others { Err(missing("upstream.url", "the other keys of [upstream]")) } else { Ok(None) };
        };
        check_url(&url)?;
        let password = match (password, password_file) {
            (Some(password), None) => UpstreamPassword::Inline(password),
            (None, Some(file)) => UpstreamPassword::InFile(file),
            (None, None) => return Err(missing("upstream.password or upstream.password_file", "upstream.url")),
            (Some(_), Some(_)) => return Err(conflict("upstream.password_file", "upstream.password")),
        };
        let ca = ca.ok_or_else(|| missing("upstream.ca", "upstream.url"))?;
        let user = user.filter(|user| !user.is_empty()).ok_or_else(|| missing("upstream.user", "upstream.url"))?;
        if user.contains(':') {
            return Err(InvalidSetting::new("upstream.user", "[not shown]", "must not contain a colon"));
        }
        Ok(Some(UpstreamSource { url, ca, user, password, timeout, max_requests }))
    }
}

/// Checks the URL. The error does not contain the URL, because it may include a password.
fn check_url(text: &str) -> Result<(), InvalidSetting> {
    let rule = "expected https://HOST or https://HOST:PORT, without user and query";
    let is_good = Url::parse(text).is_ok_and(|url| {
        let is_bare = url.username().is_empty() && url.password().is_none() && url.query().is_none();
        url.scheme() == "https" && url.has_host() && is_bare && url.fragment().is_none()
    });
    if is_good { Ok(()) } else { Err(InvalidSetting::new("upstream.url", "[not shown]", rule)) }
}

/// Address and credentials of the upstream manager's API.
#[derive(Clone, Debug)]
pub(crate) struct UpstreamSource {
    /// URL of the API.
    pub(crate) url: String,
    /// PEM file with the certificates that the node trusts.
    pub(crate) ca: PathBuf,
    /// User for all requests.
    pub(crate) user: String,
    /// Password of this user.
    pub(crate) password: UpstreamPassword,
    /// Timeout for the start of a response.
    pub(crate) timeout: Duration,
    /// Largest number of requests in flight.
    pub(crate) max_requests: usize,
}

/// Password in the configuration or in a separate file.
#[derive(Clone, Debug)]
pub(crate) enum UpstreamPassword {
    /// Password from the configuration.
    Inline(Secret),
    /// File with the password in its first line.
    InFile(PathBuf),
}

impl UpstreamSource {
    /// Returns the file with the password, unless the configuration contains it.
    pub(crate) fn password_file(&self) -> Option<&PathBuf> {
        if let UpstreamPassword::InFile(path) = &self.password { Some(path) } else { None }
    }
}
