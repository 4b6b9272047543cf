//! Settings of muster that do the same as settings of the manager.

use std::path::Path;

use serde_json::Value;

/// Keys of one table of `muster.toml` that are set together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// Name of the table, such as `enrollment.force`.
    pub table: &'static str,
    /// Keys and values.
    pub values: Vec<(&'static str, Value)>,
    /// Whether it is written also if it is the default of muster.
    pub is_explicit: bool,
}

/// What the files of a manager mean for muster.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The settings, in the order in which they are written.
    pub list: Vec<Setting>,
    /// What the user has to know, such as settings that muster does not support.
    pub notes: Vec<String>,
}

impl Settings {
    /// Adds a key that is left out if it has the default of muster.
    pub fn set(&mut self, table: &'static str, key: &'static str, value: impl Into<Value>) {
        self.list.push(Setting { table, values: vec![(key, value.into())], is_explicit: false });
    }

    /// Adds a key that is always written.
    pub fn set_explicit(&mut self, table: &'static str, key: &'static str, value: impl Into<Value>) {
        self.list.push(Setting { table, values: vec![(key, value.into())], is_explicit: true });
    }

    /// Adds a certificate and its key.
    pub fn set_certificate(&mut self, table: &'static str, certificate: &Path, key: &Path) {
        let values = [("certificate", certificate), ("key", key)];
        let values = values.map(|(name, path)| (name, path.to_string_lossy().into())).into();
        self.list.push(Setting { table, values, is_explicit: true });
    }

    /// Notes a setting that muster does not support, and what happens instead.
    pub(super) fn unsupported(&mut self, setting: &str, instead: &str) {
        self.notes.push(format!("muster does not support {setting}: {instead}"));
    }
}

/// Returns seconds as a duration of `muster.toml`.
pub(super) fn duration(seconds: u64) -> String {
    let units = [(86_400, 'd'), (3600, 'h'), (60, 'm')];
    let whole = units.into_iter().find(|(factor, _)| seconds > 0 && seconds.is_multiple_of(*factor));
    let (factor, unit) = whole.unwrap_or((1, 's'));
    format!("{}{unit}", seconds / factor)
}

#[cfg(test)]
impl Settings {
    /// Returns one line for each key.
    pub(super) fn lines(&self) -> Vec<String> {
        let lines = |setting: &Setting| {
            setting.values.iter().map(|(key, value)| format!("{}.{key} = {value}", setting.table)).collect::<Vec<_>>()
        };
        self.list.iter().flat_map(lines).collect()
    }
}
