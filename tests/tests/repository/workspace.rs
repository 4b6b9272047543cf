//! The crates and the files of the workspace.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the root folder of the repository.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// Reads the `Cargo.toml` in a folder of the repository.
pub(crate) fn manifest(folder: &str) -> toml::Table {
    let path = root().join(folder).join("Cargo.toml");
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    toml::from_str(&text).unwrap()
}

/// Returns the folders of all crates, relative to the root.
pub(crate) fn members() -> Vec<String> {
    let manifest = manifest(".");
    let members = manifest["workspace"]["members"].as_array().unwrap();
    let expand = |member: &str| match member.strip_suffix("/*") {
        Some(parent) => {
            let entries = fs::read_dir(root().join(parent)).unwrap().map(|entry| entry.unwrap());
            let folders = entries.filter(|entry| entry.path().is_dir());
            folders.map(|entry| format!("{parent}/{}", entry.file_name().display())).collect()
        }
        None => vec![member.to_owned()],
    };
    members.iter().flat_map(|member| expand(member.as_str().unwrap())).collect()
}

/// Returns all files at or below a path.
pub(crate) fn files(path: &Path) -> Vec<PathBuf> {
    if path.is_dir() {
        fs::read_dir(path).unwrap().flat_map(|entry| files(&entry.unwrap().path())).collect()
    } else {
        vec![path.to_owned()]
    }
}

/// Returns the Rust files at or below a path.
pub(crate) fn rust_files(path: &Path) -> Vec<PathBuf> {
    files(path).into_iter().filter(|file| file.extension().is_some_and(|extension| extension == "rs")).collect()
}
