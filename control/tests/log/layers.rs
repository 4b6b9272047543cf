//! The order of the modules of this crate. These tests read the sources.
//!
//! A module uses only its own layer and lower ones. This holds for `crate::` paths, and for calls of methods of
//! `Control`, which need no import. Tests may use everything.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// Layers from the bottom to the top. `SUBJECT::apply` is the transitions of a subject, and `SUBJECT` is the rest of it.
///
/// Types and transitions have different orders. A type refers to the types that it contains: an agent has groups. A
/// transition calls those that follow from it: the removal of a group changes agents.
const LAYERS: &[&str] = &[
    // Types.
    "base",
    "security",
    "group",
    "agent",
    "maintenance_window",
    "group_rule",
    "session",
    "enrollment",
    "retention",
    "cluster",
    "command",
    "group_version",
    "config",
    "ruleset",
    "config::change",
    "import",
    "audit",
    "notification",
    "fleet_history",
    // Types that combine all subjects.
    "log",
    "control",
    // Transitions.
    "audit::apply",
    "notification::apply",
    "fleet_history::apply",
    "agent::apply",
    "group_rule::apply",
    "command::apply",
    "maintenance_window::apply",
    "session::apply",
    "cluster::apply::join_token",
    "enrollment::apply",
    "retention::apply",
    "group::apply",
    "security::apply",
    "ruleset::apply",
    "import::apply",
    "cluster::apply",
    // Operations on the whole state.
    "apply",
    "snapshot",
    "state_diff",
];

/// Source code by module path, such as `command::apply::rollout`.
type Modules = BTreeMap<String, String>;

/// Reads the modules in a folder, without tests and comment lines.
fn read(folder: &Path, prefix: &str, modules: &mut Modules) {
    for entry in fs::read_dir(folder).expect("a source folder") {
        let path = entry.expect("an entry of the folder").path();
        let name = path.file_stem().and_then(|name| name.to_str()).expect("a file name");
        if name.ends_with("tests") || ["lib", "testing"].contains(&name) {
            continue;
        }
        if path.is_dir() {
            read(&path, &format!("{prefix}{name}::"), modules);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(&path).expect("a source file");
            let lines = source.lines().take_while(|line| *line != "mod tests {");
            let code: Vec<_> = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
            modules.insert(format!("{prefix}{name}"), code.join("\n"));
        }
    }
}

/// Returns the position in [`LAYERS`] of a path. A re-export of the crate root has none.
fn layer(path: &str) -> Option<usize> {
    let contains = |index: &usize| format!("{path}::").starts_with(&format!("{}::", LAYERS[*index]));
    (0..LAYERS.len()).filter(contains).max_by_key(|index| LAYERS[*index].len())
}

/// Returns the path or name that follows each occurrence of `prefix`.
fn paths_after<'a>(code: &'a str, prefix: &str) -> Vec<&'a str> {
    let is_end = |letter: char| !letter.is_alphanumeric() && !"_:".contains(letter);
    code.split(prefix).skip(1).filter_map(|rest| rest.split(is_end).next()).collect()
}

/// Returns the bodies of the `impl Control` blocks.
fn control_blocks(code: &str) -> impl Iterator<Item = &str> {
    code.split("impl Control {").skip(1).filter_map(|rest| rest.split("\n}").next())
}

/// Returns the paths and calls that lead to a higher layer, or whose layer cannot be seen.
fn violations(modules: &Modules) -> Vec<String> {
    let mut methods = BTreeMap::new();
    for (module, code) in modules {
        methods.extend(control_blocks(code).flat_map(|block| paths_after(block, " fn ")).map(|name| (name, module)));
    }
    let mut found = Vec::new();
    for (module, code) in modules {
        let Some(own) = layer(module) else {
            found.push(format!("{module} has no layer"));
            continue;
        };
        let is_forbidden = |path: &str| layer(path).is_none_or(|other| other > own);
        for path in paths_after(code, "crate::").into_iter().filter(|path| is_forbidden(path)) {
            found.push(format!("{module} uses crate::{path}"));
        }
        // These forms could name a higher layer without its path.
        let leaves_layer = module.matches("::").count() < 2 || code.contains("super::super");
        let groups_apply = code.split("use ").skip(1).filter_map(|rest| rest.split(';').next()).any(|import| {
            import.starts_with("apply::") || import.split_once('{').is_some_and(|(_, names)| names.contains("apply::"))
        });
        if (leaves_layer && code.contains("super::")) || groups_apply {
            found.push(format!("{module} needs full paths"));
        }
        for block in control_blocks(code) {
            let joined = block.lines().map(str::trim).collect::<Vec<_>>().join(" ").replace(" .", ".");
            for (name, other) in methods.iter().filter(|(_, other)| is_forbidden(other)) {
                if joined.contains(&format!("self.{name}(")) {
                    found.push(format!("{module} calls {name} of {other}"));
                }
            }
        }
    }
    found
}

#[test]
fn modules_use_only_lower_layers() {
    let mut modules = Modules::new();
    read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), "", &mut modules);
    assert_eq!(LAYERS.iter().find(|layer| !modules.contains_key(**layer)), None, "a layer has no module");
    assert_eq!(violations(&modules), Vec::<String>::new());
}

#[test]
fn layer_violations_are_found() {
    let modules = [
        ("agent", "use crate::base::AgentId;\nuse crate::command::Command;\nuse crate::Control;"),
        ("command::apply", "impl Control {\n    fn send(&self) {\n        self\n            .open()\n    }\n}"),
        ("group::files", "use super::apply::undo;"),
        ("other", ""),
        ("session::apply", "impl Control {\n    fn open(&self) {\n        self.send()\n    }\n}"),
    ];
    let modules = modules.into_iter().map(|(module, code)| (module.to_owned(), code.to_owned())).collect();
    let expected = [
        "agent uses crate::command::Command",
        "agent uses crate::Control",
        "command::apply calls open of session::apply",
        "group::files needs full paths",
        "other has no layer",
    ];
    assert_eq!(violations(&modules), expected);
}
