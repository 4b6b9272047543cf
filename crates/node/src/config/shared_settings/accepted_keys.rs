//! Decides which keys of `muster.toml` may pass from one host to another. The declaration of each key has the answer.
//!
//! Root writes what it receives, and the sending node is not root. So the receiver checks every key itself.

use anyhow::{Context, bail, ensure};
use muster_net::settings::{Declaration, Setting, Shape, Sharing};
use toml::{Table, Value};

use crate::config::Config;
use crate::config::host_files::{AGENT_AUTHORITY, ENROLLMENT_PASSWORD};

/// Declarations of all keys.
pub(crate) const ALL_KEYS: Shape = <Config as Setting>::SHAPE;

/// Sections that every node needs, but that have secrets or name files. A new host asks for them in a step of its own.
pub(crate) const UNSHARED: [&str; 6] = ["api.oidc", "https_agents", "stream", "backup", "upgrades", "notify"];

/// The only paths that the settings for a new host may contain. The files arrive with its certificate.
const FILES_OF_A_JOIN: [(&str, &str); 2] =
    [("enrollment.password_file", ENROLLMENT_PASSWORD), ("enrollment.ssl_agent_ca", AGENT_AUTHORITY)];

/// Returns whether a key belongs to the settings that the cluster compares. A secret is compared as its key for a file.
pub(super) fn is_compared(key: Declaration) -> bool {
    !matches!(key.sharing, Sharing::Local | Sharing::Initial) && !matches!(key.shape, Shape::Secret)
}

/// Returns whether a new host may receive a key with its value as it is.
pub(crate) fn is_for_new_host(key: Declaration) -> bool {
    matches!(key.sharing, Sharing::Equal | Sharing::Initial) && !matches!(key.shape, Shape::Secret | Shape::Path)
}

/// Removes the keys that `keep` rejects, at any depth, and the tables that become empty.
pub(crate) fn retain(table: &mut Table, shape: Shape, keep: fn(Declaration) -> bool) {
    table.retain(|name, value| {
        let Some(key) = shape.key(name).filter(|key| keep(*key)) else { return false };
        for (_, nested) in nested_tables(value, key.shape).unwrap_or_default() {
            retain(nested, key.shape, keep);
        }
        value.as_table().is_none_or(|table| !table.is_empty())
    });
}

/// Calls `visit` with the full name, the declaration and the value of each key. `prefix` starts each name.
///
/// # Errors
/// Fails at a key that is not declared, and at a section that is not a table.
pub(super) fn walk(
    table: &mut Table,
    shape: Shape,
    prefix: &str,
    visit: &mut dyn FnMut(&str, Declaration, &mut Value) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    for (name, value) in table {
        let place = format!("{prefix}{}", name.escape_default());
        let key = shape.key(name).with_context(|| format!("this version of muster has no setting {place}"))?;
        visit(&place, key, value)?;
        for (number, nested) in nested_tables(value, key.shape).with_context(|| format!("{place} is not a table"))? {
            walk(nested, key.shape, &format!("{place}.{number}"), visit)?;
        }
    }
    Ok(())
}

/// Returns the tables of a section, each with its part of a key's name. Returns `None` if the section has another form:
/// serde would also read it from a list of values without keys.
fn nested_tables(value: &mut Value, shape: Shape) -> Option<Vec<(String, &mut Table)>> {
    match value {
        _ if shape.keys().is_empty() => Some(Vec::new()),
        Value::Table(table) => Some(vec![(String::new(), table)]),
        Value::Array(items) => {
            (1..).zip(items).map(|(n, item)| Some((format!("{n}."), item.as_table_mut()?))).collect()
        }
        _ => None,
    }
}

/// Reads the settings that a new host has received from the cluster.
///
/// # Errors
/// Names the first key that no other host may set.
pub(crate) fn of_new_host(text: &str) -> anyhow::Result<Table> {
    let Ok(mut table) = text.parse::<Table>() else { bail!("the cluster sent settings that are not valid TOML") };
    let mut check = |place: &str, key: Declaration, value: &mut Value| {
        let is_known_file = value.as_str().is_some_and(|name| FILES_OF_A_JOIN.contains(&(place, name)));
        ensure!(
            (is_for_new_host(key) && !UNSHARED.contains(&place)) || is_known_file,
            "only this host may set {place}"
        );
        Ok(())
    };
    walk(&mut table, ALL_KEYS, "", &mut check).context("refusing the settings that the cluster sent")?;
    Ok(table)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_cannot_choose_a_path_on_a_new_host() {
        for (text, place) in [
            ("node.data_dir = '/root/x'", "node.data_dir"),
            ("node = [1, 'a', 'a', '/root/x']", "node is not a table"),
            ("manager.home = '/root'", "set manager"),
            ("backup.directory = '/root/x'", "set backup"),
            ("stream.audit = '/var/ossec/etc/x'", "set stream"),
            ("enrollment.password_file = '/etc/shadow'", "enrollment.password_file"),
            ("notify.webhooks = [{ name = 'a', url_file = '/etc/shadow' }]", "set notify"),
            ("'node.data_dir' = '/root/x'", "no setting node.data_dir"),
        ] {
            let error = format!("{:#}", of_new_host(text).unwrap_err());
            assert!(error.contains(place), "{error}");
        }
    }

    #[test]
    fn new_host_accepts_shared_settings() {
        let text = "cluster = { id = 'a', name = 'b' }\nagents.manager_version = 'v4.14.1'\n\
                    enrollment = { password_file = 'enrollment-password', force.enabled = false }";
        assert_eq!(of_new_host(text).unwrap(), text.parse().unwrap());
    }

    /// `NodeSections` moves these two to their keys for files. A further one would not be compared.
    #[test]
    fn shared_sections_have_two_inline_secrets() {
        let shared = ALL_KEYS.keys().iter().filter(|section| is_compared(**section));
        assert_eq!(Vec::from_iter(shared.flat_map(|section| section.shape.secret_keys())), ["password", "url"]);
    }
}
