//! Edits the configuration file of a node. Its comments and its other keys stay.

use std::path::{Path, PathBuf};

use anyhow::Context;
use muster_cli::input::text_file;
use muster_manager::setup::{Setting, Settings};
use muster_net::settings::Sharing;
use serde_json::Value;
use toml_edit::{DocumentMut, Item, TableLike};

use super::notes::{KeptSetting, SetupNotes};
use crate::config::Config;
use crate::config::shared_settings::node_sections::KeyChange;

/// The text of a configuration file, and what it means.
pub(crate) struct ConfigFile {
    path: PathBuf,
    original: Vec<u8>,
    document: DocumentMut,
    config: Config,
    is_changed: bool,
}

impl ConfigFile {
    /// Parses the content of a file.
    ///
    /// # Errors
    /// Fails if the configuration is invalid.
    pub(crate) fn parse(original: Vec<u8>, path: &Path) -> anyhow::Result<Self> {
        let text = String::from_utf8(text_file::to_utf8(original.clone()))?.replace("\r\n", "\n");
        let config = Config::parse(&text, path)?;
        Ok(Self { path: path.to_owned(), original, document: text.parse()?, config, is_changed: false })
    }

    /// Adds the settings that the file does not have, and returns the configuration with them.
    ///
    /// # Errors
    /// Fails if muster does not accept a value.
    pub(crate) fn add(&mut self, settings: Settings, notes: &mut SetupNotes) -> anyhow::Result<Config> {
        notes.general.extend(settings.notes);
        for setting in &settings.list {
            let mut document = self.document.clone();
            let was_set = set(&mut document, setting)?;
            let config = Config::parse(&document.to_string(), &self.path);
            let differs = !config.as_ref().is_ok_and(|config| config.effective() == self.config.effective());
            let (key, value) = &setting.values[0];
            let name = format!("{}.{key}", setting.table);
            if was_set && differs {
                notes.kept.push(KeptSetting { name, of_manager: value.to_string() });
            } else if !was_set && (differs || setting.is_explicit) {
                let context = || format!("muster cannot use a setting of the manager; set {name} yourself");
                (self.config, self.document, self.is_changed) = (config.with_context(context)?, document, true);
            }
        }
        Ok(self.config.clone())
    }

    /// Replaces or removes keys.
    ///
    /// # Errors
    /// Fails if muster does not accept the result.
    pub(crate) fn change(&mut self, changes: &[KeyChange]) -> anyhow::Result<()> {
        for KeyChange { section, declaration, value, .. } in changes {
            let (table, key) = (table_at(&mut self.document, section)?, declaration.key);
            if key == "password_file" {
                table.remove("password");
            }
            let mut value: Option<toml_edit::Value> =
                value.as_ref().map(|value| value.to_string().parse()).transpose()?;
            let nested = value.as_mut().and_then(|value| value.as_inline_table_mut());
            if let Some((new, old)) = nested.zip(table.get(key).and_then(Item::as_table_like)) {
                let local = declaration.shape.keys().iter().filter(|nested| nested.sharing == Sharing::Local);
                new.extend(local.filter_map(|nested| Some((nested.key, old.get(nested.key)?.as_value()?.clone()))));
            }
            // A key keeps its comments, but the header of a table cannot become a key.
            if value.is_none() || table.get(key).is_some_and(|item| !item.is_value()) {
                table.remove(key);
            }
            if let Some(value) = value {
                table.insert(key, Item::Value(value));
            }
            // Even an empty table turns single sign-on on.
            if table.is_empty() && *section == "api.oidc" {
                table_at(&mut self.document, "api")?.remove("oidc");
            }
        }
        self.config = Config::parse(&self.document.to_string(), &self.path)?;
        self.is_changed |= !changes.is_empty();
        Ok(())
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the content, with the byte order mark and the line ends of the original.
    pub(crate) fn into_bytes(self) -> Vec<u8> {
        if !self.is_changed {
            return self.original;
        }
        let mark = if self.original.starts_with("\u{feff}".as_bytes()) { "\u{feff}" } else { "" };
        let line_end = if self.original.windows(2).any(|pair| pair == b"\r\n") { "\r\n" } else { "\n" };
        format!("{mark}{}", self.document).replace('\n', line_end).into_bytes()
    }
}

/// Returns a table such as `api.oidc`, and creates it if it is missing.
fn table_at<'a>(document: &'a mut DocumentMut, path: &str) -> anyhow::Result<&'a mut dyn TableLike> {
    let mut table: &mut dyn TableLike = document.as_table_mut();
    for name in path.split('.') {
        if !table.contains_key(name) {
            table.insert(name, toml_edit::table());
        }
        table =
            table.get_mut(name).and_then(Item::as_table_like_mut).with_context(|| format!("{name} is not a table"))?;
    }
    Ok(table)
}

/// Writes a setting. Returns whether the document had one of its keys, or a password instead of a password file.
fn set(document: &mut DocumentMut, setting: &Setting) -> anyhow::Result<bool> {
    let table = table_at(document, setting.table)?;
    let mut was_set = false;
    for (key, value) in &setting.values {
        was_set |= table.contains_key(key) || table.contains_key(key.trim_end_matches("_file"));
        table.insert(key, Item::Value(toml_value(value)));
    }
    Ok(was_set)
}

fn toml_value(value: &Value) -> toml_edit::Value {
    match value {
        Value::Bool(flag) => (*flag).into(),
        Value::Array(items) => items.iter().map(toml_value).collect(),
        other => other.as_i64().map_or_else(|| other.as_str().unwrap_or_default().into(), Into::into),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: &str = r#"# my node
node = { id = 1, name = "a", address = "a", data_dir = "data" }
cluster = { id = "c", members = [{ id = 1, address = "a:1516" }] }
peers = { ca = "ca", certificate = "c", key = "k" }
"#;

    fn added(text: &str, fill: impl Fn(&mut Settings)) -> anyhow::Result<(String, Vec<String>)> {
        let (mut settings, mut notes) = (Settings::default(), SetupNotes::default());
        fill(&mut settings);
        let mut file = ConfigFile::parse(text.into(), Path::new("/etc/muster.toml"))?;
        file.add(settings, &mut notes)?;
        Ok((String::from_utf8(file.into_bytes())?, notes.lines()))
    }

    #[test]
    fn setup_keeps_existing_keys_and_comments() {
        let windows = |text: String| format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let own = format!("{BASE}[enrollment] # agents\npassword = \"secret\"\nlisten = \"127.0.0.1:1515\" # closed\n");
        let (text, notes) = added(&windows(own.clone()), |settings| {
            settings.set_explicit("enrollment", "listen", "0.0.0.0:1515");
            settings.set("enrollment", "password_file", "authd.pass");
            settings.set("enrollment", "use_source_ip", true);
            settings.set("enrollment.force", "disconnected_time", "60m");
            settings.set("enrollment.force", "enabled", false);
        })
        .unwrap();
        assert_eq!(text, windows(format!("{own}use_source_ip = true\n\n[enrollment.force]\nenabled = false\n")));
        assert_eq!(notes.len(), 2, "{notes:?}");
        assert!(notes[0].starts_with("enrollment.listen stays") && notes[0].contains("0.0.0.0:1515"));
    }

    #[test]
    fn copied_table_keeps_the_keys_of_this_host() {
        let mail = "[notify.mail]\nserver = 'old:25'\nehlo_name = 'a.example.com'\nfrom = 'a@example.com'\nto = ['b@example.com']\n";
        let mut file = ConfigFile::parse(format!("{BASE}{mail}").into(), Path::new("/etc/muster.toml")).unwrap();
        let value = toml::toml! { server = "new:25" from = "a@example.com" to = ["b@example.com"] };
        file.change(&[KeyChange::local("notify.mail", Some(value.into()))]).unwrap();
        let text = String::from_utf8(file.into_bytes()).unwrap();
        assert!(text.starts_with(BASE) && text.contains("a.example.com") && text.contains("new:25"), "{text}");
    }

    #[test]
    fn inline_tables_get_keys_too() {
        let (text, _) = added(&format!("{BASE}enrollment = {{ use_source_ip = true }}\n"), |settings| {
            settings.set("cluster", "name", "prod");
            settings.set("enrollment.force", "enabled", false);
        })
        .unwrap();
        let config = Config::parse(&text, Path::new("muster.toml")).unwrap();
        assert!(config.cluster.name == "prod" && !config.enrollment.force.enabled, "{text}");
    }

    #[test]
    fn value_that_muster_refuses_is_named() {
        let error = added(BASE, |settings| settings.set("agents", "disconnection_time", "1s")).unwrap_err();
        assert!(error.to_string().contains("set agents.disconnection_time yourself"), "{error}");
    }
}
