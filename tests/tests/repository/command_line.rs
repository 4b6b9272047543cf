//! Rules for all commands: each has `-o json`, and together they can read and change all that the console can.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use clap::{Arg, Command};

use crate::workspace::{files, root, rust_files};

/// Commands for which JSON has no meaning, with the reason.
const WITHOUT_JSON: [(&str, &str); 22] = [
    ("serve", "it runs until it is stopped, and its configuration selects the format of its log"),
    ("dev", "it runs until it is stopped"),
    ("completion", "it prints a script for a shell"),
    ("host keepalived-config", "only the service muster-keepalived runs it"),
    ("host run-keepalived", "only the service muster-keepalived runs it"),
    ("manager watch-remoted", "only the service muster-remoted runs it"),
    ("man-pages", "it prints nothing"),
    ("keep-socket", "only a node starts it, and it prints nothing"),
    ("container install", "its output is the log of a container"),
    ("container run", "its output is the log of a container"),
    ("container undo", "its output is the log of a container"),
    ("container await-restore", "its output is the log of a container"),
    ("container copy-files", "its output is the log of a container"),
    ("container health", "probes read its exit code, and `muster manager check` has the details"),
    ("container setup", "its output is the log of a container"),
    ("container wazuh-docker", "it prints the next steps for a person"),
    ("container admin", "it runs another command"),
    ("container backup", "`muster snapshot save` is the form for scripts"),
    ("container restore", "`muster snapshot restore` is the form for scripts"),
    ("container replace", "it prints the next steps for a person"),
    ("container add", "`muster cluster add` is the form for scripts"),
    ("container rejoin", "it prints only a note for a person"),
];

/// Operations of the console that no command needs, with the reason.
const WITHOUT_COMMAND: [(&str, &str); 4] = [
    ("POST /v1/agent-conf/check", "it changes nothing, and `muster groups check` does the same without a cluster"),
    ("GET /v1/commands/{command_id}/progress", "it is a compact form of what `muster commands show` prints"),
    ("GET /v1/cluster/history", "it charts the leader and the sync times that `muster cluster status -o json` prints"),
    ("GET /overview/agents", "it counts what `muster agents list` prints"),
];

/// Returns the commands at and below this one that run, and have no `-o json`.
fn without_json(command: &Command, path: &str) -> Vec<String> {
    let has_json = command.get_arguments().any(|argument| {
        let is_output = (argument.get_short(), argument.get_long()) == (Some('o'), Some("output"));
        is_output && argument.get_possible_values().iter().any(|value| value.get_name() == "json")
    });
    let own = (!has_json && !command.is_subcommand_required_set()).then(|| path.trim().to_owned());
    let below =
        command.get_subcommands().flat_map(|child| without_json(child, &format!("{path} {}", child.get_name())));
    own.into_iter().chain(below).collect()
}

#[test]
fn every_command_has_json_output() {
    let found: BTreeSet<String> = without_json(&muster_node::command_line(), "").into_iter().collect();
    assert_eq!(found, WITHOUT_JSON.map(|(command, _)| command.to_owned()).into(), "add ResultOutput or ListOutput");
}

/// Returns for each command at and below this one that prints a list, whether it has `-o csv`.
fn lists(command: &Command) -> Vec<(String, bool)> {
    let option = |name: &str| command.get_arguments().find(|argument| argument.get_long() == Some(name));
    let has_csv = |output: &Arg| output.get_possible_values().iter().any(|value| value.get_name() == "csv");
    let own = option("sort").map(|_| (command.get_name().to_owned(), option("output").is_some_and(has_csv)));
    own.into_iter().chain(command.get_subcommands().flat_map(lists)).collect()
}

#[test]
fn every_list_can_be_exported_as_csv() {
    let lists = lists(&muster_node::command_line());
    assert!(lists.len() > 10 && lists.iter().all(|(_, has_csv)| *has_csv), "add ListOutput: {lists:?}");
}

#[test]
fn definitions_of_the_commands_are_consistent() {
    muster_node::command_line().debug_assert();
}

fn joined(paths: impl IntoIterator<Item = PathBuf>) -> String {
    paths.into_iter().map(|path| fs::read_to_string(path).unwrap()).collect()
}

/// Returns the name of the type that declares an operation: `Name(variable): METHOD "path"`.
fn declared_name<'a>(declarations: &'a str, method: &str, path: &str) -> &'a str {
    let (before, _) = declarations.split_once(&format!(" {method} \"{path}\"")).expect(path);
    let line = before.trim_end().lines().last().unwrap().trim_start();
    line.split(['(', ':']).next().unwrap()
}

#[test]
fn each_operation_of_the_console_has_a_command() {
    let is_source = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_str().unwrap();
        (name.ends_with(".ts") || name.ends_with(".tsx")) && name != "schema.ts" && !name.contains(".test.")
    };
    let console = joined(files(&root().join("console/src")).into_iter().filter(is_source));
    let declarations =
        joined(rust_files(&root().join("crates/api/src")).into_iter().filter(|path| !path.ends_with("operation.rs")));
    // The client of the command line logs in and out.
    let commands = joined(
        ["crates/cli/src", "crates/api/src/client"].into_iter().flat_map(|folder| rust_files(&root().join(folder))),
    );
    let words: BTreeSet<&str> = commands.split(|sign: char| !sign.is_alphanumeric() && sign != ':').collect();

    let used: Vec<_> =
        muster_api::declarations().filter(|operation| console.contains(&format!("\"{}\"", operation.name()))).collect();
    assert!(used.len() > 20, "the operations of the console were not found: {}", used.len());
    let mut missing = BTreeSet::new();
    for operation in used {
        let call = format!("{}::request", declared_name(&declarations, operation.method, operation.path));
        if !words.iter().any(|word| *word == call || word.ends_with(&format!("::{call}"))) {
            missing.insert(operation.name());
        }
    }
    assert_eq!(
        missing,
        WITHOUT_COMMAND.map(|(operation, _)| operation.to_owned()).into(),
        "add a command in crates/cli/src"
    );
}
