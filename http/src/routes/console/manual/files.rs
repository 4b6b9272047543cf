//! The files of the manual. A release build contains them. A debug build reads them from the repository, so that
//! editing a page recompiles nothing.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;

#[derive(rust_embed::Embed)]
#[folder = "../docs"]
#[prefix = "docs/"]
struct Docs;

#[cfg(debug_assertions)]
macro_rules! content {
    ($path:literal) => {
        std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/../", $path)).ok().map(Bytes::from)
    };
}

#[cfg(not(debug_assertions))]
macro_rules! content {
    ($path:literal) => {
        Some(Bytes::from_static(include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../", $path))))
    };
}

macro_rules! files {
    ($($path:literal,)*) => { vec![$(($path, content!($path))),*] };
}

/// Returns the files outside `docs/`. Each is named, because the manual is public, and users may keep their own
/// inventories and Helm values in `deploy/`.
fn listed() -> Vec<(&'static str, Option<Bytes>)> {
    files![
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "README.md",
        "SECURITY.md",
        "console/manual.html",
        "console/style/manual.css",
        "console/style/theme.css",
        "deploy/agent-ossec.conf",
        "deploy/ansible/keep-setup.yml",
        "deploy/ansible/move.yml",
        "deploy/config/.gitlab-ci.yml",
        "deploy/haproxy.cfg",
        "deploy/helm/muster/README.md",
        "deploy/helm/muster/managers.md",
        "deploy/helm/muster/values.yaml",
        "deploy/monitoring/alerts.yml",
        "deploy/monitoring/dashboard.json",
        "deploy/muster.example.toml",
        "deploy/packages/muster.logrotate",
        "deploy/packages/muster.service",
        "deploy/packages/setup.sh",
    ]
}

/// Returns the content of each file, by its path in the repository.
pub(super) fn all() -> BTreeMap<String, Bytes> {
    let docs = Docs::iter().filter_map(|path| {
        let content = match Docs::get(&path)?.data {
            Cow::Borrowed(embedded) => Bytes::from_static(embedded),
            Cow::Owned(read) => Bytes::from(read),
        };
        Some((path.into_owned(), content))
    });
    docs.chain(listed().into_iter().filter_map(|(path, content)| Some((path.to_owned(), content?)))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only a release build would fail otherwise.
    #[test]
    fn listed_files_exist_and_reach_the_container_build() {
        let ignore = content!(".dockerignore").unwrap();
        let ignore = String::from_utf8_lossy(&ignore);
        for (path, content) in listed() {
            assert!(content.is_some(), "{path} does not exist");
            assert!(ignore.lines().any(|line| line.strip_prefix('!') == Some(path)), ".dockerignore lacks !{path}");
        }
    }
}
