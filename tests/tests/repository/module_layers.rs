//! The order of the modules inside the crates. These tests read the `use crate::` lines of the sources.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use crate::workspace::root;

/// Modules of `http/src`, from top to bottom. A module imports only from the rows below its own.
const HTTP: [&[&str]; 11] = [
    &["api"],
    &["leader_tasks"],
    &["routes"],
    &["extract"],
    &["server", "promotion"],
    &["app", "list"],
    &["request"],
    &["openapi", "auth", "limits"],
    &["response", "config", "audit_reporter"],
    &["upstream", "agent_query", "process_log", "pinned_views", "metrics", "tls", "node_origin"],
    &["fair_queue", "agent_index"],
];

/// Modules of `http/src/routes`, in the same order.
const ROUTES: [&[&str]; 9] = [
    &["config", "ruleset"],
    &["console", "history", "notifications", "overview", "watch", "proxy", "probes"],
    &["diagnostics"],
    &["openapi", "problems"],
    &["groups"],
    &["add_command", "cluster", "commands", "import"],
    &["read_scopes"],
    &["agents", "security"],
    &["relay", "secrets"],
];

/// Folders whose modules do not import each other in a cycle. `control` checks its subjects in a test of its own.
const ACYCLIC: [&str; 7] = [
    "crates/api/src",
    "crates/cli/src",
    "crates/gateway/src",
    "crates/manager/src",
    "crates/node/src",
    "raft/src",
    "crates/simulator/src",
];

/// The modules of a folder, each with the modules of the same folder that it imports.
type Imports = BTreeMap<String, BTreeSet<String>>;

/// Reads the imports of all modules of a folder. `path` is the path of the folder as a module, such as `crate::routes::`.
fn imports(folder: &str, path: &str) -> Imports {
    let folder = root().join(folder);
    let mut imports = Imports::new();
    for entry in fs::read_dir(folder).unwrap() {
        let entry = entry.unwrap().path();
        let module = entry.file_stem().unwrap().to_str().unwrap().to_owned();
        if module == "lib" || module == "main" {
            continue;
        }
        for file in sources(entry) {
            let imported = imported(&fs::read_to_string(file).unwrap(), path);
            imports.entry(module.clone()).or_default().extend(imported.into_iter().filter(|name| *name != module));
        }
    }
    imports
}

/// Returns the source files at or below a path. Tests may import everything, so their files are left out.
fn sources(path: PathBuf) -> Vec<PathBuf> {
    if path.file_stem().is_some_and(|name| name == "tests") {
        Vec::new()
    } else if path.is_dir() {
        fs::read_dir(path).unwrap().flat_map(|entry| sources(entry.unwrap().path())).collect()
    } else {
        Vec::from_iter(path.extension().is_some_and(|extension| extension == "rs").then_some(path))
    }
}

/// Returns the modules below `path` that a source file imports. Imports of inline test modules are indented and do not
/// count.
fn imported(source: &str, path: &str) -> Vec<String> {
    let mut names = Vec::new();
    for start in ["use", "pub use", "pub(crate) use", "pub(super) use"] {
        for rest in format!("\n{source}").split(&format!("\n{start} {path}")).skip(1) {
            let statement = rest.split(';').next().unwrap();
            let items = match statement.strip_prefix('{') {
                Some(list) => {
                    assert!(!list.contains('{'), "expected no nested braces: use {path}{statement}");
                    list.split([',', '}']).map(str::trim).filter(|item| !item.is_empty()).collect()
                }
                None => vec![statement],
            };
            names.extend(items.into_iter().map(|item| item.split([':', ' ']).next().unwrap().to_owned()));
        }
    }
    names
}

/// Returns the imports that do not point to a lower row.
fn upward(imports: &Imports, rows: &[&[&str]]) -> Vec<String> {
    let row = |module: &str| rows.iter().position(|row| row.contains(&module));
    let pairs = imports.iter().flat_map(|(module, imported)| imported.iter().map(move |imported| (module, imported)));
    pairs.filter(|(module, imported)| row(module) >= row(imported)).map(|(a, b)| format!("{a} -> {b}")).collect()
}

/// Returns the modules that import each other, directly or through others, and those that import one of them.
fn cycle(mut imports: Imports) -> Imports {
    loop {
        let left: BTreeSet<String> = imports.keys().cloned().collect();
        imports.values_mut().for_each(|imported| imported.retain(|name| left.contains(name)));
        imports.retain(|_, imported| !imported.is_empty());
        if imports.len() == left.len() {
            return imports;
        }
    }
}

#[test]
fn modules_of_http_import_only_from_lower_layers() {
    for (folder, path, rows) in [("http/src", "crate::", &HTTP[..]), ("http/src/routes", "crate::routes::", &ROUTES)] {
        let imports = imports(folder, path);
        let unknown: Vec<_> = imports.keys().filter(|module| !rows.concat().contains(&module.as_str())).collect();
        assert!(unknown.is_empty(), "no row in this test: {unknown:?}");
        assert_eq!(upward(&imports, rows), Vec::<String>::new(), "{folder}");
    }
}

#[test]
fn modules_of_a_crate_form_no_cycle() {
    let protocols = [("crates/gateway/src/v4", "crate::v4::"), ("crates/gateway/src/v5", "crate::v5::")];
    for (folder, path) in ACYCLIC.map(|folder| (folder, "crate::")).into_iter().chain(protocols) {
        let imports = imports(folder, path);
        assert!(imports.values().any(|imported| !imported.is_empty()), "no imports found in {folder}");
        assert_eq!(cycle(imports), Imports::new(), "{folder}");
    }
}

#[test]
fn wrong_imports_are_found() {
    let source = "use crate::a::{A, B};\npub(crate) use crate::b;\n    use crate::c::C;\n// use crate::d;\n";
    assert_eq!(imported(source, "crate::"), ["a", "b"]);
    assert_eq!(imported("use crate::{\n    a, b::B,\n};\n", "crate::"), ["a", "b"]);
    let imports = |pairs: &[(&str, &str)]| -> Imports {
        pairs.iter().map(|(module, imported)| ((*module).to_owned(), [(*imported).to_owned()].into())).collect()
    };
    let wrong = imports(&[("top", "low"), ("low", "top"), ("other", "low")]);
    assert_eq!(upward(&wrong, &[&["top"], &["low", "other"]]), ["low -> top", "other -> low"]);
    assert_eq!(cycle(wrong).len(), 3);
    assert!(cycle(imports(&[("top", "low"), ("low", "lowest")])).is_empty());
}
