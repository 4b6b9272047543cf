//! Warnings about settings that work but that an operator should correct. They do not prevent the start.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use muster_cli::input::exposed_file::ExposedFile;
use muster_cli::input::password_file;
use muster_cli::input::password_file::has_outer_space;
use time::OffsetDateTime;

use super::certificates::{self, Expiry};
use super::tls;
use crate::config::{Config, UpstreamPassword, UpstreamSource, WebhookSection};
use crate::new_passwords::PASSWORDS;

/// Setting that an operator should correct.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Warning {
    /// Every user of this machine can read a private key or a password.
    ExposedFile(ExposedFile),
    /// Agents need neither a password nor a certificate to enroll at this address.
    OpenEnrollment(SocketAddr),
    /// The password of the upstream manager in this file begins or ends with a space.
    OuterSpace(PathBuf),
    /// The listener with this configuration key has an IPv6 address, but the kernel has no IPv6.
    NoIpv6(&'static str),
    /// The certificate with this configuration key has expired.
    Expired(String, OffsetDateTime),
    /// The certificate with this configuration key expires soon.
    Expiring(String, OffsetDateTime),
}

impl Warning {
    /// Checks a configuration, the file that it comes from, and the private files that it names.
    pub(super) fn all(config: &Config, path: &Path) -> Vec<Self> {
        let mut private = config.private_files();
        private.extend(config.peers.ca_key.clone());
        private.push(config.node.data_dir.join(PASSWORDS));
        for (name, key) in [("api", &config.api.key), ("enrollment", &config.enrollment.key)] {
            private.extend(key.is_none().then(|| tls::own_key(name, &config.node)));
        }
        if has_password(config) {
            private.push(path.to_owned());
        }
        private.sort_unstable();
        private.dedup(); // API and enrollment often share a key
        let mut warnings: Vec<_> =
            private.iter().filter_map(|path| ExposedFile::check(path)).map(Self::ExposedFile).collect();

        warnings
            .extend(open_enrollment(config).filter(|_| config.enrollment.allow_no_password).map(Self::OpenEnrollment));
        let upstream = config.upstream.as_ref().and_then(UpstreamSource::password_file);
        let has_space = |file: &&PathBuf| password_file::read(file).is_ok_and(|found| has_outer_space(&found));
        warnings.extend(upstream.filter(has_space).cloned().map(Self::OuterSpace));
        warnings.extend(config.reduced_to_ipv4.iter().copied().map(Self::NoIpv6));
        warnings
    }

    /// Checks when certificates expire.
    pub(super) fn expiring(config: &Config, certificates: &[(&'static str, Expiry)]) -> Vec<Self> {
        let now = OffsetDateTime::now_utc();
        let check = |&(name, Expiry { end, lifetime }): &(&str, Expiry)| {
            let (setting, end) = (certificates::setting(name), OffsetDateTime::from_unix_timestamp(end).ok()?);
            if end < now {
                return Some(Self::Expired(setting, end));
            }
            let before = config.notify.limits().certificate_warning(Some(lifetime));
            ((end - now).whole_milliseconds() <= i128::from(before.get())).then_some(Self::Expiring(setting, end))
        };
        certificates.iter().filter_map(check).collect()
    }

    /// Writes the warning to the log.
    pub(super) fn log(&self) {
        match self {
            Self::ExposedFile(file) => tracing::warn!(
                file = %file.path.display(), mode = file.mode(), fix = file.fix(),
                "other users can read a private file"
            ),
            Self::OpenEnrollment(listen) => tracing::warn!(
                %listen, fix = "set enrollment.password_file",
                "enrollment needs no password, every machine that reaches the port can become an agent"
            ),
            Self::OuterSpace(file) => tracing::warn!(
                file = %file.display(), "the password of the upstream manager begins or ends with a space"
            ),
            Self::NoIpv6(setting) => tracing::warn!(setting, "the kernel has no IPv6, listening only on IPv4"),
            Self::Expired(setting, end) => tracing::warn!(setting, date = %end.date(), "a certificate has expired"),
            Self::Expiring(setting, end) => tracing::warn!(setting, date = %end.date(), "a certificate expires soon"),
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ExposedFile(file) => file.fmt(f),
            Self::OpenEnrollment(listen) => write!(
                f,
                "enrollment.password_file is not set: every machine that reaches {listen} can become an agent"
            ),
            Self::OuterSpace(file) => {
                write!(f, "the password in upstream.password_file = {} begins or ends with a space", file.display())
            }
            Self::NoIpv6(setting) => write!(f, "the kernel has no IPv6, so {setting} accepts only IPv4"),
            Self::Expired(setting, end) => write!(f, "{setting} expired on {}: replace it", end.date()),
            Self::Expiring(setting, end) => write!(f, "{setting} expires on {}: replace it", end.date()),
        }
    }
}

/// Returns the address at which other machines can enroll, if the configuration has neither a password nor an authority.
/// Of two such listeners, it prefers one on all addresses.
pub(super) fn open_enrollment(config: &Config) -> Option<SocketAddr> {
    let enrollment = &config.enrollment;
    let is_open = !config.has_enrollment_credentials();
    let listeners = (!config.node.witness).then_some(enrollment.listen).into_iter().chain(config.https_agents.listen);
    let open = listeners.filter(|listen| is_open && !listen.ip().to_canonical().is_loopback());
    open.min_by_key(|listen| !listen.ip().is_unspecified())
}

/// Returns whether the configuration file itself contains a password.
fn has_password(config: &Config) -> bool {
    let upstream = config.upstream.as_ref().map(|upstream| &upstream.password);
    config.users.wazuh.is_some()
        || config.users.wazuh_wui.is_some()
        || config.enrollment.password.is_some()
        || matches!(upstream, Some(UpstreamPassword::Inline(_)))
        || config.notify.webhooks.iter().any(WebhookSection::has_secret_url)
}
