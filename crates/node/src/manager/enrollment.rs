//! How machines enroll at a manager, and what the node takes over from that.

use std::net::SocketAddr;
use std::path::Path;

use muster_manager::Home;
use muster_manager::setup::{OssecConf, Settings};
use serde_json::Value;

use super::safe_input;
use crate::certs::is_from_wazuh_installer;
use crate::config::{Config, TlsFiles};

/// Note for the operator of a fleet that enrolls without a password.
pub(crate) const STAYS_OPEN: &str = "the fleet enrolls without a password, so enrollment stays open: set enrollment.password_file when its installers have one";

/// What a manager requires from new agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ManagerEnrollment {
    /// A password or a certificate.
    Protected,
    /// Nothing, and it has agents. Their installers have no password.
    UsedOpenly,
    /// Nothing, but no machine depends on that.
    Unused,
}

impl ManagerEnrollment {
    /// Inspects a manager that is not set up yet.
    ///
    /// # Errors
    /// Fails if its `ossec.conf` has an invalid value.
    pub(crate) fn of(home: &Home, conf: &OssecConf) -> anyhow::Result<Self> {
        let mut settings = Settings::default();
        conf.translate(&mut settings)?;
        let listen = value(&settings, "listen").and_then(|listen| listen.parse::<SocketAddr>().ok());
        Ok(if value(&settings, "password_file").or(value(&settings, "ssl_agent_ca")).is_some() {
            Self::Protected
        } else if has_agents(home) && listen.is_some_and(|listen| !listen.ip().is_loopback()) {
            Self::UsedOpenly
        } else {
            Self::Unused
        })
    }
}

pub(crate) fn has_agents(home: &Home) -> bool {
    std::fs::metadata(home.client_keys()).is_ok_and(|keys| keys.len() > 0)
}

/// Replaces the certificate of Wazuh's installer by that of the node. The former names no host, so no agent can verify it.
pub(super) fn use_verifiable_certificate(config: &Config, settings: &mut Settings) {
    let certificate = value(settings, "certificate").and_then(|path| safe_input::certificates(Path::new(path)).ok());
    if !certificate.is_some_and(|certificate| is_from_wazuh_installer(&certificate)) {
        return;
    }
    settings.list.retain(|setting| (setting.table, setting.values[0].0) != ("enrollment", "certificate"));
    if config.enrollment.certificate.is_none() {
        let of_peers = TlsFiles { certificate: config.peers.certificate.clone(), key: config.peers.key.clone() };
        let TlsFiles { certificate, key } = config.api_tls().unwrap_or(of_peers);
        let [certificate, key] = [certificate, key].map(|path| std::path::absolute(&path).unwrap_or(path));
        settings.set_certificate("enrollment", &certificate, &key);
    }
}

fn value<'a>(settings: &'a Settings, key: &str) -> Option<&'a str> {
    let mut values = settings.list.iter().filter(|setting| setting.table == "enrollment").flat_map(|it| &it.values);
    values.find(|(name, _)| *name == key).map(|(_, value)| value).and_then(Value::as_str)
}
