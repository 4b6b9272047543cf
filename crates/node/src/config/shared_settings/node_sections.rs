//! The sections of `muster.toml` that must be equal on all nodes.
//!
//! Their shared form has no defaults and no keys of one host. A key that names a file has the content of the file, so
//! that another host never makes root open a path.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, anyhow};
use muster_cli::input::{local_path, text_file};
use toml::{Table, Value};

use crate::config::Config;

const SECTIONS: [&str; 8] = ["raft", "agents", "enrollment", "api.oidc", "stream", "backup", "upgrades", "notify"];

/// Keys that describe one host.
pub(crate) const LOCAL_KEYS: [&str; 5] = ["ehlo_name", "listen", "certificate", "key", "manager_version"];

/// Key that all hosts need, but may give different values.
const DIRECTORY: &str = "directory";

/// Returns the names of the sections, such as `[notify]`.
pub(super) fn names() -> impl Iterator<Item = String> {
    SECTIONS.into_iter().map(|name| format!("[{name}]"))
}

/// The shared form of the sections that are not the node's own, by their names.
#[derive(Clone, Default)]
pub(crate) struct NodeSections(BTreeMap<&'static str, Table>);

impl NodeSections {
    /// Returns the sections that are not the node's own, with the defaults of all keys.
    pub(crate) fn empty(config: &Config) -> Self {
        let shared = SECTIONS.into_iter().filter(|name| !config.node.own_settings.contains(&format!("[{name}]")));
        Self(shared.map(|name| (name, Table::new())).collect())
    }

    /// Reads the files that the sections name.
    ///
    /// # Errors
    /// Fails if one is unreadable.
    pub(crate) fn read(config: &Config) -> anyhow::Result<Self> {
        let (changed, mut sections) = (Value::Table(config.changed_keys()), BTreeMap::new());
        for name in Self::empty(config).0.into_keys() {
            let table = name.split('.').try_fold(&changed, |table, key| table.get(key)).and_then(Value::as_table);
            let mut table = without_local_keys(table.cloned().unwrap_or_default());
            visit_files(&mut table, name, &mut |_, path| {
                let path = config.base.join(local_path::expand(Path::new(path)).map_err(|rule| anyhow!("{rule}"))?);
                let content = text_file::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
                Ok(content.lines().collect::<Vec<_>>().join("\n").trim_end_matches('\n').to_owned())
            })?;
            sections.insert(name, table);
        }
        let mut sections = Self(sections);
        sections.add_inline_secrets(config);
        Ok(sections)
    }

    /// Reads the sections of another node.
    ///
    /// # Errors
    /// Fails if one is not TOML.
    pub(crate) fn import(exported: &BTreeMap<String, String>) -> anyhow::Result<Self> {
        let section = |name: &'static str| {
            let table = exported.get(&format!("[{name}]"))?.parse().map(without_local_keys);
            Some(table.map(|table| (name, table)).map_err(|_| anyhow!("the other node sent an invalid [{name}]")))
        };
        SECTIONS.into_iter().filter_map(section).collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn export(&self) -> BTreeMap<String, String> {
        self.0.iter().map(|(name, table)| (format!("[{name}]"), table.to_string())).collect()
    }

    /// Returns the name of each section, and the text that is compared.
    pub(super) fn canonical(&self) -> impl Iterator<Item = (String, String)> {
        let text = |table: &Table| {
            let mut table = table.clone();
            if let Some(directory) = table.get_mut(DIRECTORY) {
                *directory = true.into();
            }
            table.to_string()
        };
        self.0.iter().map(move |(name, table)| (format!("[{name}]"), text(table)))
    }

    /// Returns the changes that give the sections of `own` the values of these. A directory that `own` has stays.
    pub(crate) fn changes_for(&self, own: &Self) -> Vec<KeyChange> {
        let mut changes = Vec::new();
        for (section, old, new) in self.0.iter().filter_map(|(name, new)| Some((*name, own.0.get(name)?, new))) {
            for key in new.keys().chain(old.keys().filter(|key| !new.contains_key(*key))) {
                let is_same = if key == DIRECTORY {
                    old.contains_key(key) == new.contains_key(key)
                } else {
                    old.get(key) == new.get(key)
                };
                if is_same {
                    continue;
                }
                let mut table: Table = new.get(key).map(|value| (key.clone(), value.clone())).into_iter().collect();
                let mut files = Vec::new();
                let mut store = |place: &str, content: &str| {
                    let is_plain = |character: char| character.is_ascii_alphanumeric() || "._".contains(character);
                    let name = format!("shared.{}", place.replace(|character| !is_plain(character), "_"));
                    files.push((name.clone(), format!("{content}\n")));
                    Ok(name)
                };
                visit_files(&mut table, section, &mut store).expect("storing cannot fail");
                changes.push(KeyChange { section, key: key.clone(), value: table.remove(key), files });
            }
        }
        changes
    }

    /// Moves the secrets that stand in the configuration itself to the keys for their files.
    fn add_inline_secrets(&mut self, config: &Config) {
        if let Some((table, password)) = self.0.get_mut("enrollment").zip(config.enrollment.password.as_ref()) {
            table.remove("password");
            table.insert("password_file".to_owned(), password.reveal().into());
        }
        let hooks = self.0.get_mut("notify").and_then(|table| table.get_mut("webhooks")?.as_array_mut());
        for (table, hook) in hooks.into_iter().flatten().filter_map(Value::as_table_mut).zip(&config.notify.webhooks) {
            if let Some(url) = &hook.url {
                table.remove("url");
                table.insert("url_file".to_owned(), url.reveal().into());
            }
        }
    }
}

/// A new value of one key.
pub(crate) struct KeyChange {
    /// Name of the table, such as `api.oidc`.
    pub(crate) section: &'static str,
    pub(crate) key: String,
    /// `None` restores the default.
    pub(crate) value: Option<Value>,
    /// Names and contents of the files that the value names, beside the configuration.
    pub(crate) files: Vec<(String, String)>,
}

fn without_local_keys(mut table: Table) -> Table {
    for nested in table.iter_mut().filter_map(|(_, value)| value.as_table_mut()) {
        *nested = without_local_keys(std::mem::take(nested));
    }
    table.retain(|key, value| !LOCAL_KEYS.contains(&key) && value.as_table().is_none_or(|table| !table.is_empty()));
    table
}

/// Replaces the value of each key that names a file. `replace` gets the place of the key, and its value.
fn visit_files(
    table: &mut Table,
    place: &str,
    replace: &mut dyn FnMut(&str, &str) -> anyhow::Result<String>,
) -> anyhow::Result<()> {
    for (key, value) in table {
        let place = format!("{place}.{key}");
        match value {
            Value::String(text) if key.ends_with("_file") || ["ca", "ssl_agent_ca"].contains(&key.as_str()) => {
                *text = replace(&place, text)?;
            }
            Value::Table(table) => visit_files(table, &place, replace)?,
            Value::Array(items) => {
                for (number, table) in (1..).zip(items.iter_mut().filter_map(Value::as_table_mut)) {
                    visit_files(table, &format!("{place}.{number}"), replace)?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::MINIMAL;

    fn config(directory: &Path, text: &str) -> Config {
        Config::parse(&format!("{MINIMAL}{text}"), &directory.join("muster.toml")).unwrap()
    }

    fn differences(one: &NodeSections, other: &NodeSections) -> Vec<String> {
        one.canonical().zip(other.canonical()).filter(|(one, other)| one != other).map(|(one, _)| one.0).collect()
    }

    #[test]
    fn values_are_compared_but_not_where_they_stand() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("url"), "\u{feff}https://chat.example/a\r\n").unwrap();
        let sections = |text: &str| NodeSections::read(&config(directory.path(), text)).unwrap();
        let hook = |url: &str| format!("notify.webhooks = [{{ name = 'chat', format = 'slack', {url} }}]\n");
        let first =
            sections(&(hook("url = 'https://chat.example/a'") + "backup.directory = '/a'\nagents.lost_after = '3m'"));
        let rest = "backup.directory = '/b'\nagents.lost_after = '180s'\nenrollment.listen = '127.0.0.1:1'";
        assert_eq!(differences(&first, &sections(&(hook("url_file = 'url'") + rest))), [""; 0]);
        let other = sections(&hook("url = 'https://chat.example/b'"));
        assert_eq!(differences(&first, &other), ["[agents]", "[backup]", "[notify]"]);
    }

    #[test]
    fn another_node_cannot_name_a_file_of_this_host() {
        let text = "key = '/etc/shadow'\npassword_file = '/etc/shadow'\n'../x_file' = 'a'";
        let other = NodeSections::import(&[("[enrollment]".to_owned(), text.to_owned())].into()).unwrap();
        let changes = other.changes_for(&NodeSections::read(&config(Path::new("/etc"), "")).unwrap());
        let mut values: Vec<_> = changes.iter().filter_map(|change| change.value.as_ref()?.as_str()).collect();
        values.sort_unstable();
        assert_eq!(values, ["shared.enrollment..._x_file", "shared.enrollment.password_file"]);
    }

    #[test]
    fn each_key_that_names_a_file_is_known() {
        let example = include_str!("../../../../../deploy/muster.example.toml");
        let mut section = "";
        for line in example.lines().map(|line| line.trim_start_matches("# ")) {
            if line.starts_with('[') && line.ends_with(']') {
                section = line.trim_matches(['[', ']']);
            }
            let Some((key, _)) = line.split_once(" = ").filter(|(_, value)| value.ends_with(".pem\"")) else {
                continue;
            };
            if SECTIONS.iter().any(|shared| section.starts_with(shared)) {
                let mut table = without_local_keys(Table::from_iter([(key.to_owned(), "path".into())]));
                visit_files(&mut table, section, &mut |_, _| Ok(String::new())).unwrap();
                assert_ne!(table.get(key), Some(&"path".into()), "{section}.{key}");
            }
        }
    }
}
