//! Copies of the operator's files that the user of the manager can read.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Context;
use muster_cli::input::text_file;
use muster_manager::setup::{Account, Attributes, safe_fs};
use toml_edit::{DocumentMut, Value};

use super::layout::{CONFIG, Layout};

/// The directory that the node reads.
pub(super) struct NodeFiles {
    source: PathBuf,
    target: PathBuf,
    group: u32,
    /// Contents at the last copy. The setup may change a copy, so only a change of the source counts.
    copied: BTreeMap<OsString, Vec<u8>>,
}

impl NodeFiles {
    /// Creates the directory with all files except the configuration.
    pub(super) fn create(layout: &Layout, account: &Account) -> anyhow::Result<Self> {
        let (source, target) = (layout.source(), layout.runtime());
        let mut files = Self { source, target, group: account.group, copied: BTreeMap::new() };
        files.shared(0o750).give_to(&safe_fs::create_dir(&files.target, 0o700)?)?;
        files.refresh()?;
        Ok(files)
    }

    /// Copies the files that have changed, such as a renewed certificate, and removes the copies of deleted ones.
    pub(super) fn refresh(&mut self) -> anyhow::Result<()> {
        let present = self.read().with_context(|| format!("cannot read {}", self.source.display()))?;
        for (name, content) in present.iter().filter(|(name, content)| self.copied.get(*name) != Some(*content)) {
            self.write(name, content)?;
        }
        let before = std::mem::replace(&mut self.copied, present);
        for name in before.keys().filter(|name| !self.copied.contains_key(*name)) {
            safe_fs::remove(&self.target.join(name))?;
        }
        Ok(())
    }

    /// Replaces a file, and returns its path.
    pub(super) fn write(&self, name: impl AsRef<Path>, content: impl AsRef<[u8]>) -> anyhow::Result<PathBuf> {
        let path = self.target.join(name);
        safe_fs::write(&path, content.as_ref(), self.shared(0o640))?;
        Ok(path)
    }

    /// Writes a valid configuration under this name, with other values for some tables and keys. Returns its path.
    #[expect(clippy::disallowed_methods, reason = "only the operator can write to the source, under any user id")]
    pub(super) fn write_config(
        &self,
        name: &str,
        original: &Path,
        values: &[(&str, &str, Value)],
    ) -> anyhow::Result<PathBuf> {
        let mut document: DocumentMut = text_file::read(original)?.parse()?;
        for (table, key, value) in values {
            document.entry(table).or_insert_with(toml_edit::table)[*key] = toml_edit::value(value.clone());
        }
        self.write(name, document.to_string())
    }

    #[expect(clippy::disallowed_methods, reason = "only the operator can write to the source, under any user id")]
    fn read(&self) -> io::Result<BTreeMap<OsString, Vec<u8>>> {
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(&self.source)? {
            let entry = entry?;
            if entry.file_name() != CONFIG && entry.path().is_file() {
                files.insert(entry.file_name(), fs::read(entry.path())?);
            }
        }
        Ok(files)
    }

    fn shared(&self, mode: u32) -> Attributes {
        Attributes { group: self.group, ..Attributes::own(mode) }
    }
}
