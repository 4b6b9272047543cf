//! Settings in the `Cargo.toml` files that save build time, and that must follow the code.

use std::fs;

use toml::Value;

use crate::crate_layers::needed_to_test;
use crate::workspace::{manifest, members, root, rust_files};

/// Folder of the package that enables the features of the whole workspace.
const FEATURES: &str = "tests/features";

fn features(dependency: &Value) -> &[Value] {
    dependency.get("features").and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

#[test]
fn features_package_covers_the_workspace() {
    let (needed, own) = (needed_to_test(FEATURES), manifest(FEATURES));
    for folder in members().iter().filter(|folder| *folder != FEATURES) {
        let member = manifest(folder);
        let package = member["package"]["name"].as_str().unwrap();
        assert!(needed.contains(package), "add {package} to {FEATURES}/Cargo.toml");
        for (name, dependency) in member.get("dev-dependencies").and_then(Value::as_table).into_iter().flatten() {
            let is_covered = match own["dependencies"].get(name) {
                Some(listed) => features(dependency).iter().all(|feature| features(listed).contains(feature)),
                None => name.starts_with("muster") && features(dependency).is_empty(),
            };
            assert!(
                is_covered,
                "add the dev-dependency {name} of {folder}, with its features, to {FEATURES}/Cargo.toml"
            );
        }
    }
}

/// Returns whether the doc comments of a source file contain an example that rustdoc would run.
fn has_doc_example(source: &str) -> bool {
    let docs = source.lines().map(str::trim).filter_map(|line| line.strip_prefix("///").or(line.strip_prefix("//!")));
    let mut languages = docs.filter_map(|line| line.trim().strip_prefix("```")).step_by(2);
    languages.any(|language| ["", "rust", "no_run", "should_panic", "compile_fail"].contains(&language))
}

#[test]
fn libraries_with_disabled_tests_have_none() {
    for folder in members() {
        let member = manifest(&folder);
        let is_off = |key: &str| member.get("lib").and_then(|lib| lib.get(key)).and_then(Value::as_bool) == Some(false);
        for file in rust_files(&root().join(&folder).join("src")) {
            let source = fs::read_to_string(&file).unwrap();
            assert!(
                !(is_off("doctest") && has_doc_example(&source)),
                "{file:?} has an example: remove doctest = false"
            );
            assert!(!(is_off("test") && source.contains("#[cfg(test)]")), "{file:?} has tests: remove test = false");
        }
    }
}

#[test]
fn only_rust_blocks_are_doc_examples() {
    assert!(has_doc_example("/// ```\n/// run();\n/// ```\n"));
    assert!(!has_doc_example("//! ```text\n//! a layout\n//! ```\n"));
}
