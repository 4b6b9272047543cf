//! Contexts: names for the logins at several clusters, and the rules that select one.

use std::path::PathBuf;
use std::str::FromStr;
use std::{fmt, fs, io};

use anyhow::Context as _;
use serde::Serialize;

use crate::input::{UsageError, suggestion, text_file};
use crate::private_files::{create_dir, write_private};

/// Context whose login is in `login.toml`.
const DEFAULT: &str = "default";

/// Environment variable that selects a context.
const VARIABLE: &str = "MUSTER_CONTEXT";

/// File with the name that `muster contexts use` has selected.
const CURRENT_FILE: &str = "current-context";

/// Longest name, in bytes.
const MAX_NAME: usize = 64;

/// Name of a stored login. It is part of a path, so it has no dots and slashes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct ContextName(String);

impl Default for ContextName {
    fn default() -> Self {
        Self(DEFAULT.to_owned())
    }
}

impl FromStr for ContextName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_word = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        let is_name = is_word && (1..=MAX_NAME).contains(&text.len()) && !text.starts_with('-');
        if is_name { Ok(Self(text.to_owned())) } else { Err("expected 1 to 64 letters, digits, - and _") }
    }
}

impl fmt::Display for ContextName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl ContextName {
    /// Returns the context of a command, and what has selected it. The first of these counts: the option, the environment
    /// variable, `muster contexts use`, and the default.
    ///
    /// # Errors
    /// Fails if the variable or the file has an invalid name. Another context could be another cluster.
    pub(crate) fn selected(option: Option<&Self>) -> anyhow::Result<(Self, &'static str)> {
        if let Some(name) = option {
            return Ok((name.clone(), "--context"));
        }
        if let Some(value) = std::env::var_os(VARIABLE).filter(|value| !value.is_empty()) {
            let name = value.to_string_lossy().parse().map_err(|error| UsageError(format!("{VARIABLE}: {error}")))?;
            return Ok((name, VARIABLE));
        }
        let path = directory()?.join(CURRENT_FILE);
        match text_file::read(&path) {
            Ok(text) => {
                let damaged = || format!("{} is damaged, run `muster contexts use` again", path.display());
                Ok((text.trim().parse::<Self>().ok().with_context(damaged)?, "muster contexts use"))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok((Self::default(), DEFAULT)),
            Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
        }
    }

    /// Returns the contexts that have a login, in alphabetical order.
    pub(crate) fn all() -> Vec<Self> {
        let entries = directory().ok().and_then(|directory| fs::read_dir(directory.join("contexts")).ok());
        let files = entries.into_iter().flatten().flatten().map(|entry| entry.file_name());
        let named = files.filter_map(|file| file.to_str()?.strip_suffix(".toml")?.parse::<Self>().ok());
        let mut all: Vec<Self> = named.chain([Self::default()]).filter(Self::has_login).collect();
        all.sort();
        all.dedup();
        all
    }

    /// Returns whether this is the context of users that name none.
    pub(crate) fn is_default(&self) -> bool {
        self.0 == DEFAULT
    }

    /// Returns whether the file of the login exists.
    pub(crate) fn has_login(&self) -> bool {
        self.path().is_ok_and(|path| path.exists())
    }

    /// Returns the path of the login.
    ///
    /// # Errors
    /// Fails if the home directory is unknown.
    pub(crate) fn path(&self) -> anyhow::Result<PathBuf> {
        let file = if self.is_default() { "login.toml".to_owned() } else { format!("contexts/{self}.toml") };
        Ok(directory()?.join(file))
    }

    /// Selects this context for later commands.
    ///
    /// # Errors
    /// Fails if the directory is not writable.
    pub(crate) fn make_current(&self) -> anyhow::Result<()> {
        let directory = directory()?;
        let path = directory.join(CURRENT_FILE);
        let written = create_dir(&directory).and_then(|()| write_private(&path, format!("{self}\n").as_bytes()));
        written.with_context(|| format!("cannot write {}", path.display()))
    }

    /// Returns the error for a context without a login.
    pub(crate) fn not_logged_in(&self) -> UsageError {
        let known: Vec<String> = Self::all().into_iter().map(|name| name.0).collect();
        UsageError(if self.is_default() && known.is_empty() {
            "not logged in: run `muster login URL --ca FILE` once, or set --ca".to_owned()
        } else {
            let unknown = suggestion::unknown("context", &self.0, &known);
            format!("{unknown}; `muster login URL --ca FILE --context {self}` creates it")
        })
    }
}

/// Returns `muster` in the configuration directory of the user.
fn directory() -> anyhow::Result<PathBuf> {
    let absolute = |path: &PathBuf| path.is_absolute();
    let directory = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(absolute);
    let home = || std::env::home_dir().filter(absolute).map(|home| home.join(".config"));
    Ok(directory.or_else(home).context("the home directory is unknown, set HOME")?.join("muster"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_leave_the_directory() {
        assert!("prod_eu-1".parse::<ContextName>().is_ok());
        for text in ["", "..", "a/b", "a.b", "a b", "-a", &"a".repeat(65)] {
            assert!(text.parse::<ContextName>().is_err(), "{text}");
        }
    }
}
