//! The sections of `muster.toml` that must be equal on all nodes.
//!
//! Their shared form has no defaults and no keys of one host. A key that names a file has the content of the file, so
//! that another host never makes root open a path.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use muster_cli::input::{local_path, text_file};
use muster_manager::setup::safe_fs;
use muster_net::settings::{Declaration, Shape, Sharing};
use toml::{Table, Value};

use super::accepted_keys::{self, ALL_KEYS, is_compared};
use crate::config::Config;

/// A nested section that is compared on its own.
const OIDC: &str = "api.oidc";

/// Returns all sections that are not declared as local. A nested section comes before its parent.
fn sections() -> impl Iterator<Item = &'static str> {
    [OIDC].into_iter().chain(ALL_KEYS.keys().iter().filter(|section| is_compared(**section)).map(|section| section.key))
}

fn shape(section: &str) -> Shape {
    ALL_KEYS.find(section).expect("the section is declared").shape
}

fn keys_with(section: &str, sharing: Sharing) -> impl Iterator<Item = &'static str> {
    shape(section).keys().iter().filter(move |key| key.sharing == sharing).map(|key| key.key)
}

/// Returns the names of the sections, such as `[notify]`.
pub(super) fn names() -> impl Iterator<Item = String> {
    sections().map(|name| format!("[{name}]"))
}

/// Removes a section such as `api.oidc` from a configuration, and returns it.
pub(crate) fn take_section(table: &mut Table, name: &str) -> Option<Table> {
    match name.split_once('.') {
        Some((parent, rest)) => take_section(table.get_mut(parent)?.as_table_mut()?, rest),
        None => table.remove(name)?.try_into().ok(),
    }
}

/// The shared form of the sections that are not the node's own, by their names.
#[derive(Clone, Default)]
pub(crate) struct NodeSections(BTreeMap<&'static str, Table>);

impl NodeSections {
    /// Returns the sections that are not the node's own, with the defaults of all keys.
    pub(crate) fn empty(config: &Config) -> Self {
        let is_unused = |name: &str| config.node.witness && ["channel", "floating"].contains(&name);
        let shared =
            sections().filter(|name| !config.node.own_settings.contains(&format!("[{name}]")) && !is_unused(name));
        Self(shared.map(|name| (name, Table::new())).collect())
    }

    /// Reads the files that the sections name.
    ///
    /// # Errors
    /// Fails if one is unreadable.
    pub(crate) fn read(config: &Config) -> anyhow::Result<Self> {
        let (mut changed, effective) = (config.changed_keys(), config.effective().parse::<Table>()?);
        let mut shared = Self::empty(config);
        for name in sections() {
            let mut table = take_section(&mut changed, name).unwrap_or_default();
            let Some(result) = shared.0.get_mut(name) else { continue };
            accepted_keys::retain(&mut table, shape(name), is_compared);
            for key in keys_with(name, Sharing::Port) {
                table.remove(key);
                // No agent fails over to a loopback port, and nodes on one machine cannot have the same port.
                let listen = address(effective.get(name).and_then(|section| section.get(key)));
                let open = listen.filter(|listen| !listen.ip().is_loopback() && !config.node.witness);
                table.extend(open.map(|listen| (key.to_owned(), listen.to_string().into())));
            }
            replace_files(&mut table, name, |_, path| {
                let path = config.base.join(local_path::expand(Path::new(path)).map_err(|rule| anyhow!("{rule}"))?);
                let content = read_text(&path)?;
                Ok(content.lines().collect::<Vec<_>>().join("\n").trim_end_matches('\n').to_owned())
            })?;
            *result = table;
        }
        shared.add_inline_secrets(config);
        Ok(shared)
    }

    /// Reads and checks the sections of another node.
    ///
    /// # Errors
    /// Fails if one is not TOML, or has a key that no other host may set.
    pub(crate) fn import(exported: &BTreeMap<String, String>) -> anyhow::Result<Self> {
        let mut imported = Self::default();
        for (name, text) in sections().filter_map(|name| Some((name, exported.get(&format!("[{name}]"))?))) {
            let mut table: Table = text.parse().map_err(|_| anyhow!("the other node sent an invalid [{name}]"))?;
            let mut check = |place: &str, key: Declaration, _: &mut Value| {
                ensure!(is_compared(key) && place != OIDC, "only this host may set {place}");
                Ok(())
            };
            accepted_keys::walk(&mut table, shape(name), &format!("{name}."), &mut check)
                .context("refusing the settings that the other node sent")?;
            imported.0.insert(name, table);
        }
        Ok(imported)
    }

    pub(super) fn export(&self) -> BTreeMap<String, String> {
        self.0.iter().map(|(name, table)| (format!("[{name}]"), table.to_string())).collect()
    }

    /// Returns whether the node shares a section.
    pub(crate) fn has(&self, section: &str) -> bool {
        self.0.contains_key(section)
    }

    /// Returns the section, the key and the port of each listener for agents.
    pub(crate) fn ports(&self) -> impl Iterator<Item = (&'static str, &'static str, u16)> {
        self.0.iter().flat_map(|(name, table)| {
            keys_with(name, Sharing::Port).filter_map(|key| Some((*name, key, address(table.get(key))?.port())))
        })
    }

    /// Returns the name of each part, and the text that is compared. Ports are separate parts, which a node may lack.
    pub(super) fn canonical(&self) -> impl Iterator<Item = (String, String)> {
        let text = |name: &str, table: &Table| {
            let mut table = table.clone();
            keys_with(name, Sharing::Port).for_each(|key| _ = table.remove(key));
            for key in keys_with(name, Sharing::Presence) {
                table.get_mut(key).into_iter().for_each(|value| *value = true.into());
            }
            table.to_string()
        };
        let ports = self.ports().map(|(name, _, port)| (format!("the port in [{name}]"), port.to_string()));
        self.0.iter().map(move |(name, table)| (format!("[{name}]"), text(name, table))).chain(ports)
    }

    /// Returns the changes that give the sections of `own` the values of these. Its directories and IP addresses stay.
    pub(crate) fn changes_for(&self, own: &Self) -> Vec<KeyChange> {
        let mut changes = Vec::new();
        for (section, old, new) in self.0.iter().filter_map(|(name, new)| Some((*name, own.0.get(name)?, new))) {
            for &key in shape(section).keys() {
                let (old, new) = (old.get(key.key), new.get(key.key));
                let wanted = match (key.sharing, address(old).zip(address(new))) {
                    (Sharing::Port, Some((old, new))) => Some(SocketAddr::new(old.ip(), new.port()).to_string().into()),
                    (Sharing::Port, None) => continue,
                    (Sharing::Presence, _) => new.and(old.or(new)).cloned(),
                    _ => new.cloned(),
                };
                changes.extend((wanted.as_ref() != old).then(|| KeyChange::new(section, key, wanted)));
            }
        }
        changes
    }

    /// Moves the secrets that stand in the configuration itself to the keys for their files.
    fn add_inline_secrets(&mut self, config: &Config) {
        if let Some((table, password)) = self.0.get_mut("enrollment").zip(config.enrollment.password.as_ref()) {
            table.insert("password_file".to_owned(), password.reveal().into());
        }
        let hooks = self.0.get_mut("notify").and_then(|table| table.get_mut("webhooks")?.as_array_mut());
        for (table, hook) in hooks.into_iter().flatten().filter_map(Value::as_table_mut).zip(&config.notify.webhooks) {
            if let Some(url) = &hook.url {
                table.insert("url_file".to_owned(), url.reveal().into());
            }
        }
    }
}

/// A new value of one key.
pub(crate) struct KeyChange {
    /// Name of the table, such as `api.oidc`.
    pub(crate) section: &'static str,
    pub(crate) declaration: Declaration,
    /// `None` restores the default.
    pub(crate) value: Option<Value>,
    /// Names and contents of the files that the value names, beside the configuration.
    pub(crate) files: Vec<(String, String)>,
}

impl KeyChange {
    /// Returns the change to a value that this host has chosen. `name` is a declared key, such as `node.id`.
    pub(crate) fn local(name: &'static str, value: Option<Value>) -> Self {
        let ((section, _), declaration) = name.rsplit_once('.').zip(ALL_KEYS.find(name)).expect("the key is declared");
        Self { section, declaration, value, files: Vec::new() }
    }

    /// Returns the change to a value in the shared form. This host chooses the names of its files.
    fn new(section: &'static str, declaration: Declaration, value: Option<Value>) -> Self {
        let (mut table, mut files) =
            (Table::from_iter(value.map(|value| (declaration.key.to_owned(), value))), Vec::new());
        let store = |place: &str, content: &str| {
            let name = format!("shared.{place}");
            files.push((name.clone(), format!("{content}\n")));
            Ok(name)
        };
        replace_files(&mut table, section, store).expect("the keys have been checked");
        Self { section, declaration, value: table.remove(declaration.key), files }
    }
}

/// Root follows no link of another user. The node may, because it has no privileges.
fn read_text(path: &Path) -> anyhow::Result<String> {
    #[expect(clippy::disallowed_methods, reason = "root takes the other branch")]
    let text = if rustix::process::geteuid().is_root() {
        text_file::decode(safe_fs::read(path)?)
    } else {
        text_file::read(path)
    };
    text.with_context(|| format!("cannot read {}", path.display()))
}

fn address(value: Option<&Value>) -> Option<SocketAddr> {
    value?.as_str()?.parse().ok()
}

/// Replaces the value of each key that names a file. `replace` gets the full name of the key, and its value.
fn replace_files(
    table: &mut Table,
    section: &str,
    mut replace: impl FnMut(&str, &str) -> anyhow::Result<String>,
) -> anyhow::Result<()> {
    accepted_keys::walk(table, shape(section), &format!("{section}."), &mut |place, key, value| {
        if let (Shape::Path, Sharing::Equal, Value::String(text)) = (key.shape, key.sharing, value) {
            *text = replace(place, text)?;
        }
        Ok(())
    })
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

    fn read(text: &str) -> NodeSections {
        NodeSections::read(&config(Path::new("/etc"), text)).unwrap()
    }

    /// Returns the lines that a host with the settings `own` gets from another host.
    fn copied(other: &BTreeMap<String, String>, own: &str) -> Vec<String> {
        let line = |change: KeyChange| {
            let value = change.value.map_or("default".to_owned(), |value| value.to_string());
            format!("{}.{} = {value}", change.section, change.declaration.key)
        };
        NodeSections::import(other).unwrap().changes_for(&read(own)).into_iter().map(line).collect()
    }

    #[test]
    fn another_node_cannot_name_a_file_of_this_host() {
        let sent = |section: &str, text: &str| BTreeMap::from([(section.to_owned(), text.to_owned())]);
        let lines = copied(&sent("[enrollment]", "password_file = '/etc/shadow'"), "");
        assert_eq!(lines, [r#"enrollment.password_file = "shared.enrollment.password_file""#]);
        for (section, text) in [
            ("[enrollment]", "key = '/etc/shadow'"),
            ("[enrollment]", "'../x_file' = 'a'"),
            ("[node]", "data_dir = '/root'"),
            ("[notify]", "mail = ['mail:25', 'none', '/etc/shadow']"),
        ] {
            assert!(NodeSections::import(&sent(section, text)).is_err(), "{text}");
        }
    }

    /// Nodes of different versions compare the digests of these texts.
    #[test]
    fn compared_text_is_that_of_earlier_releases() {
        let text = "enrollment = { listen = '0.0.0.0:1', password = 'abc', force.enabled = false }\n\
                    backup = { directory = '/a', keep = 3 }\nagents.manager_version = 'v4.14.1'";
        let parts = BTreeMap::from_iter(read(text).canonical());
        assert_eq!(parts["[enrollment]"], "password_file = \"abc\"\n\n[force]\nenabled = false\n");
        assert_eq!([&parts["[backup]"], &parts["[agents]"]], ["directory = true\nkeep = 3\n", ""]);
    }

    #[test]
    fn group_may_have_the_name_of_any_key() {
        for group in ["ca", "key", "listen", "log_file"] {
            let text = format!("notify.group_silent_after.{group} = '2h'");
            assert_eq!(differences(&read(&text), &read("")), ["[notify]"]);
            let line = format!(r#"notify.group_silent_after = {{ {group} = "2h" }}"#);
            assert_eq!(copied(&read(&text).export(), ""), [line]);
        }
    }

    #[test]
    fn protocol_and_ports_for_agents_are_compared_and_copied() {
        let (first, own) =
            (read("channel.listen = '192.0.2.1:2514'"), "channel = { listen = '[::]:1514', protocol = ['tcp'] }");
        assert_eq!(differences(&first, &read(own)), ["[channel]", "the port in [channel]"]);
        assert_eq!(copied(&first.export(), own), [r#"channel.listen = "[::]:2514""#, "channel.protocol = default"]);
        assert_eq!(differences(&first, &read("channel.listen = '192.0.2.2:2514'")), [""; 0]);
    }
}
