//! Reads and changes the `muster.toml` of a node in a Compose project.
//!
//! Users edit these files, so every spelling that a node accepts has to work, and their comments have to stay.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use muster_cli::private_files::write_private;
use toml_edit::{Array, DocumentMut, Item, TableLike, Value, table, value};

/// Comment of a value that the setup has written, and may replace.
const MARK: &str = "# from the setup";

/// The same comment in the files of version 0.7.0.
const FORMER_MARK: &str = "# from secrets.sh";

/// File with the enrollment password, beside `muster.toml`.
pub(super) const ENROLLMENT_PASSWORD: &str = "enrollment-password";

/// The `muster.toml` of a node.
pub(super) struct Settings {
    file: PathBuf,
    document: DocumentMut,
    /// The document as it was read. An unchanged file is not written, so its line ends stay.
    saved: String,
}

impl Settings {
    /// Returns settings that are not in their file yet.
    pub(super) fn new(file: PathBuf, document: DocumentMut) -> Self {
        Self { file, document, saved: String::new() }
    }

    /// Reads a file.
    pub(super) fn read(file: &Path) -> anyhow::Result<Self> {
        let text = fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
        let text = text.trim_start_matches('\u{feff}');
        match text.parse::<DocumentMut>() {
            Ok(document) => Ok(Self { file: file.to_owned(), saved: document.to_string(), document }),
            // The whole error would quote a line, which may contain a password.
            Err(error) => {
                let before = text.bytes().take(error.span().map_or(0, |span| span.start));
                let line = before.filter(|byte| *byte == b'\n').count() + 1;
                bail!("{}, line {line}: {}", file.display(), error.message())
            }
        }
    }

    /// Writes the file, if the settings have changed.
    pub(super) fn save(&self) -> anyhow::Result<()> {
        let text = self.document.to_string();
        if text == self.saved {
            return Ok(());
        }
        write_private(&self.file, text.as_bytes()).with_context(|| format!("cannot write {}", self.file.display()))
    }

    /// Returns the value of a key.
    pub(super) fn get(&self, section: &str, key: &str) -> Option<&Item> {
        self.document.get(section)?.get(key)
    }

    /// Returns `node.id`.
    pub(super) fn node_id(&self) -> anyhow::Result<i64> {
        let id = self.get("node", "id").and_then(Item::as_integer).filter(|id| *id > 0);
        id.with_context(|| format!("{} has no valid node.id", self.file.display()))
    }

    /// Returns `backup.recipients`.
    pub(super) fn recipients(&self) -> Vec<String> {
        let list = self.get("backup", "recipients").and_then(Item::as_array);
        list.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
    }

    /// Returns `backup.unencrypted`.
    pub(super) fn allows_plain_backups(&self) -> bool {
        self.get("backup", "unencrypted").and_then(Item::as_bool) == Some(true)
    }

    /// Returns whether the node has a section for backups.
    pub(super) fn has_backups(&self) -> bool {
        self.document.contains_key("backup")
    }

    /// Turns encrypted backups on.
    pub(super) fn turn_backups_on(&mut self, recipients: &[String]) -> anyhow::Result<()> {
        self.set("backup", "directory", "/var/lib/muster-backups")?;
        self.set("backup", "recipients", Array::from_iter(recipients))
    }

    /// Sets the id of the cluster. A node of a new cluster does not join.
    pub(super) fn set_cluster(&mut self, id: &str) -> anyhow::Result<()> {
        if self.get("cluster", "id").and_then(Item::as_str) != Some(id) {
            self.set("cluster", "id", id)?;
            self.section("cluster")?.remove("join");
        }
        Ok(())
    }

    /// Sets a list of addresses in `[api]`, unless the list is empty, or the user has written the key.
    pub(super) fn offer_addresses(&mut self, key: &str, addresses: &[String]) -> anyhow::Result<()> {
        let is_marked = |item: &Item| {
            let comment = item.as_value().and_then(|list| list.decor().suffix()?.as_str());
            comment.is_some_and(|comment| [MARK, FORMER_MARK].contains(&comment.trim()))
        };
        if addresses.is_empty() || !self.get("api", key).is_none_or(is_marked) {
            return Ok(());
        }
        self.set("api", key, Value::from(Array::from_iter(addresses)).decorated(" ", format!(" {MARK}")))
    }

    /// Decides whether new agents need the password in [`ENROLLMENT_PASSWORD`]. Another protection stays as it is.
    pub(super) fn protect_enrollment(&mut self, is_protected: bool) -> anyhow::Result<()> {
        let file = self.get("enrollment", "password_file").and_then(Item::as_str);
        let is_set = |key: &&str| self.get("enrollment", key).is_some();
        if is_protected && !["password", "password_file", "ssl_agent_ca"].iter().any(is_set) {
            self.set("enrollment", "password_file", ENROLLMENT_PASSWORD)?;
        } else if !is_protected && file == Some(ENROLLMENT_PASSWORD) {
            self.section("enrollment")?.remove("password_file");
        }
        Ok(())
    }

    /// Gives a member a new id. If it is this node, the node waits until it is added.
    pub(super) fn replace_node(&mut self, old: i64, new: i64) -> anyhow::Result<()> {
        let renumber = |owner: &mut dyn TableLike| {
            let id = owner.get_mut("id").and_then(Item::as_value_mut).filter(|id| id.as_integer() == Some(old));
            id.map(|id| {
                let decor = id.decor().clone();
                *id = new.into();
                *id.decor_mut() = decor;
            })
        };
        match self.section("cluster")?.get_mut("members") {
            Some(Item::ArrayOfTables(members)) => members.iter_mut().for_each(|member| _ = renumber(member)),
            Some(Item::Value(Value::Array(members))) => {
                members.iter_mut().filter_map(Value::as_inline_table_mut).for_each(|member| _ = renumber(member));
            }
            _ => {}
        }
        if renumber(self.section("node")?).is_some() {
            self.set("cluster", "join", true)?;
        }
        Ok(())
    }

    /// Sets a key. Unlike `insert`, it keeps the comments above an existing key.
    pub(super) fn set(&mut self, section: &str, key: &str, new: impl Into<Value>) -> anyhow::Result<()> {
        *self.section(section)?.entry(key).or_insert(Item::None) = value(new);
        Ok(())
    }

    /// Returns a section. An inline table becomes an ordinary one, because it can hold no comment.
    fn section(&mut self, name: &str) -> anyhow::Result<&mut dyn TableLike> {
        if let Some((mut key, item)) = self.document.get_key_value_mut(name)
            && let Some(inline) = item.as_inline_table()
        {
            let mut ordinary = inline.clone().into_table();
            // The comments above the key move to the header.
            ordinary.decor_mut().set_prefix(key.leaf_decor().prefix().cloned().unwrap_or_default());
            key.leaf_decor_mut().clear();
            *item = Item::Table(ordinary);
        }
        let section = self.document.entry(name).or_insert_with(table).as_table_like_mut();
        section.with_context(|| format!("{}: {name} is not a table", self.file.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(text: &str) -> Settings {
        Settings::new(PathBuf::new(), text.parse().unwrap())
    }

    #[test]
    fn addresses_keep_the_file_valid_and_its_comments() {
        for text in ["# mine\napi = { key = \"k\" }\n", "[api]\n# mine\nconsole_nodes = [] # from secrets.sh\n"] {
            let mut settings = settings(text);
            settings.offer_addresses("console_nodes", &["a".to_owned()]).unwrap();
            let text = settings.document.to_string();
            let written: toml::Table = text.parse().unwrap_or_else(|_| panic!("{text}"));
            assert_eq!(written["api"]["console_nodes"][0].as_str(), Some("a"));
            assert!(text.contains("# mine"), "{text}");
        }
    }

    #[test]
    fn replacement_works_in_every_spelling() {
        for text in [
            "[node]\r\nid=2  # mine\r\n[cluster]\r\nmembers = [{id=1}, { id = 2 }]\r\n",
            "node.id = 2 # mine\n[cluster]\n[[cluster.members]]\nid = 1\n[[cluster.members]]\nid = 2\n",
        ] {
            let mut settings = settings(text);
            settings.replace_node(2, 4).unwrap();
            let text = settings.document.to_string();
            let expected = "node.id = 4\ncluster = { join = true, members = [{ id = 1 }, { id = 4 }] }";
            assert_eq!(text.parse::<toml::Table>(), expected.parse(), "{text}");
            assert!(text.contains("# mine"), "{text}");
        }
    }
}
