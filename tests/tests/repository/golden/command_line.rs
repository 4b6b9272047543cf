//! The help texts, and the reference of the command line.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::process;

use clap::{Arg, Command};

use super::{assert_current, first_sentence, page};

const INTRODUCTION: &str = "\
All commands of `muster`, with the first sentence of each help text. `muster COMMAND --help` prints the whole text, and
`muster --help` the exit codes. [The guide](../guide/command-line.md) has examples. Letters in parentheses name the sets of
[shared options](#shared-options) that a command accepts.";

/// Number of commands from which an option counts as shared.
const SHARED_FROM: usize = 3;

/// Returns a command and all commands below it, each with the words that select it.
fn commands(command: &Command, words: &[String]) -> Vec<(Vec<String>, Command)> {
    let mut all = vec![(words.to_vec(), command.clone())];
    for child in command.get_subcommands().filter(|child| !child.is_hide_set() && child.get_name() != "help") {
        all.extend(commands(child, &[words, &[child.get_name().to_owned()]].concat()));
    }
    all
}

fn all_commands() -> Vec<(Vec<String>, Command)> {
    let mut root = muster_node::command_line();
    root.build();
    commands(&root, &[])
}

/// Returns what the program prints for `--help`, without spaces at the ends of lines.
fn help(words: &[String]) -> String {
    let mut program = process::Command::new(env!("CARGO_BIN_EXE_muster-under-test"));
    let output = program.arg0("muster").args(words).arg("--help").env("NO_COLOR", "1").output().unwrap();
    assert!(output.status.success(), "{words:?}: {output:?}");
    let typed = [words, &["--help".to_owned()]].concat().join(" ");
    let text = String::from_utf8(output.stdout).unwrap();
    let lines: Vec<_> = text.lines().map(str::trim_end).collect();
    format!("$ muster {typed}\n{}\n", lines.join("\n"))
}

fn value_name(argument: &Arg) -> String {
    let name = argument.get_value_names().and_then(<[_]>::first);
    name.map_or_else(|| argument.get_id().as_str().to_uppercase(), ToString::to_string)
}

/// Returns the words of a command with its positional arguments, such as `agents list [AGENT]...`.
fn usage(words: &[String], command: &Command) -> String {
    let positionals = command
        .get_positionals()
        .filter(|argument| !argument.is_hide_set())
        .map(|argument| argument.to_string().replace(['<', '>'], ""));
    words.iter().cloned().chain(positionals).collect::<Vec<_>>().join(" ")
}

/// Returns one line for each option of a command.
fn options(command: &Command) -> Vec<String> {
    let line = |argument: &Arg| {
        let long = argument.get_long().filter(|long| *long != "help" && !argument.is_hide_set())?;
        let short = argument.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
        let has_value = argument.get_action().takes_values();
        let value = if has_value { format!(" {}", value_name(argument)) } else { String::new() };
        let note = match argument.get_default_values() {
            [default] if has_value => format!(" (default: {})", default.to_string_lossy()),
            _ if argument.is_required_set() => " (required)".to_owned(),
            _ => String::new(),
        };
        let help = argument.get_help().map(ToString::to_string).unwrap_or_default();
        Some(format!("`{short}--{long}{value}`: {}{note}", first_sentence(&help)))
    };
    command.get_arguments().filter_map(line).collect()
}

/// Options that the same commands accept.
struct SharedOptions {
    /// Positions of the commands.
    commands: Vec<usize>,
    options: Vec<String>,
}

/// Returns the sets of shared options, the most used one first. `options` has the options of each command.
fn shared_options(options: &[Vec<String>]) -> Vec<SharedOptions> {
    let mut sets = BTreeMap::<Vec<usize>, Vec<String>>::new();
    for option in options.iter().flatten() {
        let commands: Vec<_> = (0..options.len()).filter(|command| options[*command].contains(option)).collect();
        if commands.len() >= SHARED_FROM {
            let set = sets.entry(commands).or_default();
            if !set.contains(option) {
                set.push(option.clone());
            }
        }
    }
    let mut sets: Vec<_> = sets.into_iter().map(|(commands, options)| SharedOptions { commands, options }).collect();
    sets.sort_by_key(|set| std::cmp::Reverse(set.commands.len()));
    sets
}

fn reference() -> String {
    let mut commands = all_commands();
    commands.retain(|(_, command)| !command.is_subcommand_required_set());
    let options: Vec<_> = commands.iter().map(|(_, command)| options(command)).collect();
    let shared = shared_options(&options);
    let mut lines = vec![page("Command line", INTRODUCTION), "## Commands\n".to_owned()];
    for (position, (words, command)) in commands.iter().enumerate() {
        let sets = shared.iter().zip('A'..).filter(|(set, _)| set.commands.contains(&position));
        let letters: Vec<_> = sets.map(|(_, letter)| letter.to_string()).collect();
        let letters = if letters.is_empty() { String::new() } else { format!(" ({})", letters.join(" ")) };
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        lines.push(format!("- `{}`{letters}: {}", usage(words, command), first_sentence(&about)));
        let own = options[position].iter().filter(|option| !shared.iter().any(|set| set.options.contains(option)));
        lines.extend(own.map(|option| format!("  - {option}")));
    }
    lines.push("\n## Shared options\n".to_owned());
    for (set, letter) in shared.iter().zip('A'..) {
        lines.push(format!("- Set {letter}"));
        lines.extend(set.options.iter().map(|option| format!("  - {option}")));
    }
    lines.join("\n") + "\n"
}

#[test]
fn help_texts_match_the_golden_file() {
    let texts: Vec<_> = all_commands().iter().map(|(words, _)| help(words)).collect();
    assert_current("tests/golden/help.txt", &texts.join("\n"));
}

#[test]
fn command_line_reference_is_current() {
    assert_current("docs/reference/command-line.md", &reference());
}
