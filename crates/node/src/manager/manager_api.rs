//! The manager's own API, to which the node forwards requests about the analysis.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use muster_manager::Home;
use muster_manager::setup::{Account, ApiYaml, Attributes, Plan, Setting, Settings};
use reqwest::Url;

use super::host::Host;
use super::safe_input;
use crate::certs::Pair;
use crate::config::{Config, UpstreamPassword, UpstreamSource};
use crate::manager_users::ManagerUsers;

/// User that every manager has, with all permissions. Its first password is its name.
pub(super) const USER: &str = "wazuh-wui";

/// Name of the file with the password of this user, beside the configuration of the node.
pub(super) const PASSWORD_FILE: &str = "manager-api.password";

/// Returns the file with the password of this user, beside the configuration of the node.
pub(super) fn password_path(host: &Host) -> PathBuf {
    host.path.with_file_name(PASSWORD_FILE)
}

/// Returns the port of `upstream.url` if that is on this host.
pub(crate) fn upstream_port(config: &Config) -> Option<u16> {
    let url = Url::parse(&config.upstream.as_ref()?.url).ok()?;
    url.port_or_known_default().filter(|_| matches!(url.host_str(), Some("127.0.0.1" | "localhost")))
}

/// Returns the section `[upstream]` for the API on this port.
///
/// # Errors
/// Fails if the user has to provide the password.
pub(super) fn upstream(
    host: &Host,
    api: &ApiYaml,
    port: u16,
    account: &Account,
    plan: &mut Plan,
) -> anyhow::Result<Settings> {
    let (file, users) = (password_path(host), ManagerUsers::of(&host.home));
    let (name, fix) = (file.display(), format!("write the password of {USER} of this manager's API to"));
    // In place of a default password, the user gets the one in the file: see `passwords`.
    let has_default = users.has_default_password(USER)?;
    if file.exists() {
        let password = safe_input::password(&file).with_context(|| name.to_string())?;
        if !has_default && users.accepts(USER, password.reveal())? == Some(false) {
            bail!("wrong password: {fix} {name}");
        }
    } else if !has_default {
        let Some(password) = super::passwords::handed_over(&host.home, USER) else {
            bail!(
                "the node needs a login for requests about the analysis: {fix} {name} (mode 0600), and run this again"
            );
        };
        plan.write_secret(&file, &format!("{}\n", password.reveal()), account.readable())?;
    } else if !users.is_available() {
        plan.write_secret(&file, &format!("{USER}\n"), account.readable())?;
    }
    let text = |path: &Path| path.to_string_lossy().into();
    let values = vec![
        ("url", format!("https://127.0.0.1:{port}").into()),
        ("ca", text(&api.certificate().0)),
        ("user", USER.into()),
        ("password_file", text(&file)),
    ];
    Ok(Settings { list: vec![Setting { table: "upstream", values, is_explicit: true }], notes: Vec::new() })
}

/// Plans a certificate for a manager whose API has never run, because the node starts first and needs it.
///
/// # Errors
/// Fails if it cannot be created, if only one of its files exists, or if they belong into another directory.
pub(super) fn keep_certificate(host: &Host, api: &ApiYaml, account: &Account, plan: &mut Plan) -> anyhow::Result<()> {
    let (certificate, key) = api.certificate();
    if let Some(missing) = [&certificate, &key].into_iter().find(|path| !path.exists()) {
        // The user of the manager can edit these paths. It must not make root create or replace any other file.
        let directory = api.path().with_file_name("ssl");
        if [&certificate, &key].iter().any(|path| path.exists() || path.parent() != Some(&directory)) {
            bail!("{} is missing: create it, or correct https in {}", missing.display(), api.path().display());
        }
        let pair = Pair::self_signed(&[host.config.node.address.clone(), "localhost".into(), "127.0.0.1".into()])?;
        let attributes = Attributes { user: account.user, group: account.group, mode: 0o400 };
        plan.write_secret(&key, &pair.key, attributes)?;
        plan.write_secret(&certificate, &pair.certificate, attributes)?;
    }
    Ok(())
}

/// Returns whether the manager would accept the login of the node. `None` if that is unknown.
///
/// # Errors
/// Fails if a file is unreadable.
pub(super) fn accepts_login(home: &Home, upstream: &UpstreamSource) -> anyhow::Result<Option<bool>> {
    let password = match &upstream.password {
        UpstreamPassword::Inline(password) => password.clone(),
        UpstreamPassword::InFile(path) => safe_input::password(path).with_context(|| path.display().to_string())?,
    };
    ManagerUsers::of(home).accepts(&upstream.user, password.reveal())
}
