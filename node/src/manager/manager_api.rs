//! The manager's own API, to which the node forwards requests about the analysis.

use std::path::Path;

use anyhow::{Context, bail};
use muster_cli::input::password_file;
use muster_manager::Home;
use muster_manager::setup::{Account, ApiYaml, Attributes, Plan, Setting, Settings};
use muster_wazuh::password_hash::is_imported_password;
use reqwest::Url;
use rusqlite::{Connection, OpenFlags, OptionalExtension};

use super::host::Host;
use crate::certs::Pair;
use crate::config::{Config, UpstreamPassword, UpstreamSource};

/// User that every manager has, with all permissions. Its first password is its name.
const USER: &str = "wazuh-wui";

/// File with the password of this user, beside the configuration of the node.
const PASSWORD_FILE: &str = "manager-api.password";

/// Returns the port of `upstream.url` if that is on this host.
pub(super) fn upstream_port(config: &Config) -> Option<u16> {
    let url = Url::parse(&config.upstream.as_ref()?.url).ok()?;
    url.port_or_known_default().filter(|_| matches!(url.host_str(), Some("127.0.0.1" | "localhost")))
}

/// Returns the section `[upstream]` for the API on this port, and plans its password file.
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
    let file = host.path.with_file_name(PASSWORD_FILE);
    let (name, fix) = (file.display(), format!("write the password of {USER} of this manager's API to"));
    if file.exists() {
        let password = password_file::read(&file).with_context(|| name.to_string())?;
        if is_password(&host.home, USER, password.reveal())? == Some(false) {
            bail!("wrong password: {fix} {name}");
        }
    } else if is_password(&host.home, USER, USER)? == Some(false) {
        bail!("the node needs a login for requests about the analysis: {fix} {name} (mode 0600), and run this again");
    } else {
        plan.write_secret(&file, &format!("{USER}\n"), account.readable())?;
        plan.notes.push(format!("{USER} of the manager's API has its default password; if you change it, edit {name}"));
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
        UpstreamPassword::InFile(path) => password_file::read(path).with_context(|| path.display().to_string())?,
    };
    is_password(home, &upstream.user, password.reveal())
}

/// Compares a password with the database of the API, which need not run, and counts no failed login. Returns `None` for
/// a hash in an unknown format.
fn is_password(home: &Home, user: &str, password: &str) -> anyhow::Result<Option<bool>> {
    let path = home.join("api/configuration/security/rbac.db");
    if !path.exists() {
        return Ok(Some(["wazuh", USER].contains(&user) && password == user)); // the first start creates these users
    }
    let hash = Connection::open_with_flags(&path, OpenFlags::SQLITE_OPEN_READ_ONLY).and_then(|database| {
        database.query_row("SELECT password FROM users WHERE username = ?1", [user], |row| row.get(0)).optional()
    });
    let hash: Option<String> = hash.with_context(|| format!("cannot read {}", path.display()))?;
    Ok(hash.map_or(Some(false), |hash| is_imported_password(&hash, password)))
}
