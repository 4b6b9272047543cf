//! The order of the crates. These tests read the `Cargo.toml` files.

use std::collections::{BTreeMap, BTreeSet};

use crate::workspace::{manifest, members};

/// Crates that clients use too. They and their tests build without Raft, and therefore without RocksDB.
const WITHOUT_RAFT: [&str; 6] = ["api", "cli", "net", "problems", "simulator", "wazuh"];

/// Returns the names in one table of a manifest, such as `dependencies`.
fn names(manifest: &toml::Table, table: &str) -> Vec<String> {
    manifest.get(table).and_then(toml::Value::as_table).into_iter().flat_map(toml::Table::keys).cloned().collect()
}

/// Returns the packages that the tests of the crate in `folder` need, directly or through other crates of the workspace.
pub(crate) fn needed_to_test(folder: &str) -> BTreeSet<String> {
    let packages: BTreeMap<String, toml::Table> = members()
        .iter()
        .map(|member| manifest(member))
        .map(|manifest| (manifest["package"]["name"].as_str().unwrap().to_owned(), manifest))
        .collect();
    let own = manifest(folder);
    let mut open = [names(&own, "dependencies"), names(&own, "dev-dependencies")].concat();
    let mut needed = BTreeSet::new();
    while let Some(name) = open.pop() {
        if needed.insert(name.clone())
            && let Some(manifest) = packages.get(&name)
        {
            open.extend(names(manifest, "dependencies"));
        }
    }
    needed
}

#[test]
fn client_crates_do_not_depend_on_raft() {
    for folder in WITHOUT_RAFT {
        assert!(
            !needed_to_test(&format!("crates/{folder}")).contains("muster-raft"),
            "{folder} depends on muster-raft"
        );
    }
}

#[test]
fn indirect_dependencies_are_found() {
    assert!(needed_to_test("crates/node").contains("rocksdb"));
}
