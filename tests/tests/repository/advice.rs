//! The `muster` commands that problems and messages recommend must be valid.

use std::fs;

use clap::error::ErrorKind;
use muster_problems::Installation;

use crate::workspace::{root, rust_files};

/// Parses a command, with examples in place of its placeholders.
fn parse(command: &str) -> Result<(), clap::Error> {
    let words = command.split_whitespace().take_while(|word| !word.starts_with(['&', '|', '>', '#']));
    let words = words.filter(|word| *word != "\\").map(|word| match word.trim_matches(['\'', '"']) {
        "HOST:PORT" => "node-4:1516",
        "ADDRESS" => "192.0.2.10",
        "PUBLIC_KEY" => "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p",
        word if word.starts_with('{') || word.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_') => "1",
        word => word,
    });
    muster_node::command_line().try_get_matches_from(words).map(drop)
}

#[test]
fn commands_in_the_advice_of_problems_are_complete() {
    let steps = muster_problems::kinds().flat_map(|kind| kind.advice.steps);
    let filled: Vec<String> = steps.map(|step| Installation::Packages.fill(step.command, None)).collect();
    let lines = filled.iter().flat_map(|command| command.lines()).map(|line| line.trim_start_matches("sudo "));
    let commands: Vec<&str> = lines.filter(|line| line.starts_with("muster ")).collect();
    assert!(commands.len() > 30, "{commands:?}");
    let errors: String =
        commands.iter().filter_map(|command| Some(format!("{command}: {}", parse(command).err()?))).collect();
    assert!(errors.is_empty(), "{errors}");
}

/// A message often names a command without its arguments.
#[test]
fn commands_and_options_in_messages_exist() {
    let mut commands = std::collections::BTreeSet::new();
    for file in ["crates", "http/src", "raft/src"].into_iter().flat_map(|folder| rust_files(&root().join(folder))) {
        let text = fs::read_to_string(&file).unwrap();
        let product = text
            .split("#[cfg(test)]")
            .next()
            .filter(|_| !file.strip_prefix(root()).unwrap().to_string_lossy().contains("tests"));
        let product = product.unwrap_or_default().replace("///", "").replace("//!", "").replace("// ", "");
        // A placeholder may stand for a subcommand, or for several words.
        commands.extend(
            product.split("`muster ").skip(1).map(|rest| format!("muster {}", rest.split(['`', '{']).next().unwrap())),
        );
    }
    assert!(commands.len() > 100, "{commands:?}");
    // The first is expanded before it is parsed, and the second is the prefix of a signed text.
    commands.retain(|command| !["muster nodes", "muster API certificate"].contains(&command.as_str()));
    let is_unknown =
        |error: clap::Error| matches!(error.kind(), ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument);
    commands.retain(|command| parse(command).is_err_and(is_unknown));
    assert!(commands.is_empty(), "{commands:#?}");
}
