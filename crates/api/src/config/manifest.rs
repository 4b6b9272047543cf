//! The file `muster-config.toml`.

use std::collections::BTreeSet;

use muster_control::ConfigPart;

/// What a directory manages. A directory without this file is refused, so a wrong path cannot delete anything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// The managed parts.
    pub parts: BTreeSet<ConfigPart>,
    /// Files and folders that are not exported, compared or deleted.
    pub exclude: BTreeSet<String>,
    /// Text files and folders that go to the cluster with the bytes that they have.
    pub verbatim: BTreeSet<String>,
}

impl Manifest {
    /// Version of the format.
    pub const FORMAT: u32 = 1;

    /// Returns whether a file is excluded.
    pub fn excludes(&self, path: &str) -> bool {
        covers(&self.exclude, path)
    }

    /// Returns whether a file keeps its encoding and line ends. Scripts for Windows always do: they depend on them.
    pub fn is_verbatim(&self, path: &str) -> bool {
        let is_script = |extension: &str| ["bat", "cmd", "ps1"].iter().any(|end| extension.eq_ignore_ascii_case(end));
        path.rsplit_once('.').is_some_and(|(_, extension)| is_script(extension)) || covers(&self.verbatim, path)
    }

    /// Returns the content of the file.
    pub fn to_toml(&self) -> String {
        // A path has no control characters, so its JSON string is a TOML string.
        let list = |paths: &BTreeSet<String>| {
            let lines: String =
                paths.iter().map(|path| format!("\n    {},", serde_json::Value::from(path.as_str()))).collect();
            if lines.is_empty() { "[]".to_owned() } else { format!("[{lines}\n]") }
        };
        let parts: Vec<String> = self.parts.iter().map(|part| format!("\"{}\"", part.as_str())).collect();
        format!(
            "# Configuration of a muster cluster: see `muster config --help`.\n\
             format = {}\n\n\
             # Parts that this directory manages. The others stay as they are.\n\
             parts = [{}]\n\n\
             # Files and folders that are not exported, compared or deleted. An export adds the files with secrets.\n\
             exclude = {}\n\n\
             # Text files that go to the cluster as they are. The others get UTF-8, line feeds and a final newline.\n\
             verbatim = {}\n",
            Self::FORMAT,
            parts.join(", "),
            list(&self.exclude),
            list(&self.verbatim),
        )
    }
}

/// Returns whether the entries name a path, or one of its folders with or without a final slash.
fn covers(entries: &BTreeSet<String>, path: &str) -> bool {
    entries.contains(path)
        || path.match_indices('/').any(|(at, _)| entries.contains(&path[..at]) || entries.contains(&path[..=at]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_covers_a_file_or_a_whole_folder() {
        let exclude = ["groups/a", "groups/b/", "groups/c/key"].map(str::to_owned).into();
        let manifest = Manifest { exclude, ..Manifest::default() };
        assert!(["groups/a/x", "groups/b/x/y", "groups/c/key"].iter().all(|path| manifest.excludes(path)));
        assert!(!["groups/ab/x", "groups/c/key2"].iter().any(|path| manifest.excludes(path)));
        assert!(manifest.is_verbatim("groups/a/run.CMD") && !manifest.is_verbatim("groups/a/run.sh"));
    }
}
