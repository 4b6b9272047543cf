//! Helps users to find a command: the sections of `muster --help`, aliases, and suggestions after a mistake.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command};

use crate::failure::Exit;

/// Largest number of suggestions.
const SUGGESTED: usize = 3;

/// Sections of `muster --help`, each with its commands.
const SECTIONS: [(&str, &str); 5] = [
    ("Daily work", "problems agents groups commands ruleset config audit events history"),
    ("Cluster", "cluster drill snapshot notify health debug"),
    ("Access", "login logout whoami contexts users roles policies role-mappings api-keys security"),
    ("Installation", "host serve manager container certs import export"),
    ("Tools", "dev simulate completion man-pages"),
];

/// Verbs of other programs. Each stands for the first of these commands that exists beside it.
const ALIASES: [(&str, &[&str]); 5] = [
    ("list", &["status"]),
    ("ls", &["list", "status"]),
    ("get", &["show", "list", "status"]),
    ("delete", &["remove", "revoke"]),
    ("rm", &["remove", "revoke"]),
];

/// Likely guesses, each with the command that does the job. The first match counts.
const GUESSES: [(&str, &str); 5] = [
    ("backup", "snapshot save"),
    ("groups edit", "groups configure"),
    ("rollout status", "commands show"),
    ("rollout", "commands list"),
    ("rollouts", "commands list"),
];

/// Lists the commands in [`SECTIONS`], because clap has only one list.
pub(crate) fn with_sections(root: Command) -> Command {
    let (header, literal) = (*root.get_styles().get_header(), *root.get_styles().get_literal());
    let mut text = String::from("{about}\n\n{usage-heading} {usage}\n");
    for (title, names) in SECTIONS {
        text += &format!("\n{header}{title}:{header:#}\n");
        for command in names.split(' ').filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().cloned().unwrap_or_default();
            text += &format!("  {literal}{:<14}{literal:#} {about}\n", command.get_name());
        }
    }
    root.help_template(format!("{text}\n{header}Options:{header:#}\n{{options}}{{after-help}}"))
}

/// Adds the [`ALIASES`] at all levels below a command.
pub(crate) fn with_aliases(mut parent: Command) -> Command {
    for (alias, names) in ALIASES {
        let exists = |name: &str| parent.get_subcommands().any(|command| command.get_name() == name);
        let meant = names.iter().copied().find(|name| exists(name) && !exists(alias));
        parent = parent.mut_subcommands(|it| if meant == Some(it.get_name()) { it.alias(alias) } else { it });
    }
    parent.mut_subcommands(with_aliases)
}

/// Parses the arguments. The commands of `muster cluster` also accept their node without `--node`.
pub(crate) fn parse(mut root: Command, words: &[OsString]) -> Result<ArgMatches, clap::Error> {
    root.try_get_matches_from_mut(words).or_else(|error| {
        let Some(ContextValue::String(stray)) = error.get(ContextKind::InvalidArg) else { return Err(error) };
        let is_node = error.kind() == ErrorKind::UnknownArgument;
        let mut places = (0..words.len()).filter(|at| is_node && words[*at] == **stray);
        let with_option =
            |at| root.try_get_matches_from_mut([&words[..at], &["--node".into()], &words[at..]].concat()).ok();
        places.find_map(with_option).filter(|matches| matches.subcommand_name() == Some("cluster")).ok_or(error)
    })
}

/// Returns the arguments of the process, with `version` and `nodes` replaced by what they stand for.
pub(crate) fn arguments() -> Vec<OsString> {
    let words: Vec<OsString> = std::env::args_os().collect();
    let word = |position: usize| words.get(position).and_then(|word| word.to_str());
    let meant: &[&str] = match word(1) {
        Some("version") => &["--version"],
        Some("nodes") if word(2).is_none_or(|next| next.starts_with('-')) => &["cluster", "status"],
        Some("nodes") => &["cluster"],
        _ => return words,
    };
    words[..1].iter().cloned().chain(meant.iter().map(OsString::from)).chain(words[2..].iter().cloned()).collect()
}

/// Prints help to standard output, in colour on a terminal. Prints an error as one line to standard error, and returns
/// exit code 64.
pub(crate) fn report(error: &clap::Error, root: &Command) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            let _ = error.print(); // the reader may have closed the pipe
            return ExitCode::SUCCESS;
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            let _ = error.print();
        }
        _ => {
            let words: Vec<String> = arguments().iter().skip(1).map(|word| word.to_string_lossy().into()).collect();
            eprintln!("muster: {}", message(error, root, &words));
        }
    }
    ExitCode::from(Exit::Usage as u8)
}

/// Returns the error, what the user may have meant, and the command whose help explains it.
fn message(error: &clap::Error, root: &Command, words: &[String]) -> String {
    // clap adds usage and hints in further paragraphs. The first paragraph contains the error.
    let text = error.to_string();
    let first: Vec<&str> = text.lines().take_while(|line| !line.is_empty()).map(str::trim).collect();
    let (mut command, mut path) = (root, "muster".to_owned());
    for word in words.iter().filter(|word| !word.starts_with('-')) {
        let Some(subcommand) = command.find_subcommand(word) else { break };
        (command, path) = (subcommand, format!("{path} {word}"));
    }
    let hint = match &suggestions(error, command, words)[..] {
        [] => String::new(),
        names => format!(" (did you mean '{}'?)", names.join("' or '")),
    };
    format!("{}{hint}; see {path} --help", first.join(" ").trim_start_matches("error: "))
}

/// Returns the commands one level below that have the typed name, or else the nearest command, option or value.
fn suggestions(error: &clap::Error, command: &Command, words: &[String]) -> Vec<String> {
    if let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) {
        let is_typed = |guess: &str| format!("{} ", words.join(" ")).starts_with(&format!("{guess} "));
        if let Some((_, meant)) = GUESSES.iter().find(|(guess, _)| is_typed(guess)) {
            return vec![(*meant).to_owned()];
        }
        // The verb may precede its noun, as in `get agents` or `delete group web`.
        let after: Vec<_> =
            words.iter().skip_while(|word| *word != typed).take_while(|it| !it.starts_with('-')).collect();
        let noun =
            after.get(1).map(|noun| if noun.starts_with("node") { "cluster" } else { noun.trim_end_matches('y') });
        let verb = if typed == "get" && after.len() < 3 { "list" } else { typed.as_str() };
        let path =
            |parent: &Command| Some(format!("{} {}", parent.get_name(), parent.find_subcommand(verb)?.get_name()));
        let mut below: Vec<_> = command.get_subcommands().filter_map(path).collect();
        if let Some(meant) = below.iter().find(|path| noun.is_some_and(|noun| path.starts_with(noun))) {
            return vec![meant.clone()];
        }
        below.sort_by_key(|path| !path.starts_with("agents") && !path.starts_with("groups"));
        below.truncate(SUGGESTED);
        if !below.is_empty() {
            return below;
        }
    }
    let kinds = [ContextKind::SuggestedSubcommand, ContextKind::SuggestedArg, ContextKind::SuggestedValue];
    let nearest = kinds.into_iter().find_map(|kind| match error.get(kind)? {
        ContextValue::String(name) => Some(name.clone()),
        ContextValue::Strings(names) => names.last().cloned(), // clap puts the nearest one last
        _ => None,
    });
    nearest.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::command_line;

    fn refusal(line: &str) -> String {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let error = command_line().no_binary_name(true).try_get_matches_from(&words).unwrap_err();
        message(&error, &command_line(), &words)
    }

    #[test]
    fn help_lists_each_command_once_within_80_columns() {
        let mut root = command_line();
        let mut names: Vec<_> = root.get_subcommands().filter(|it| !it.is_hide_set()).map(Command::get_name).collect();
        let mut listed: Vec<_> = SECTIONS.iter().flat_map(|(_, names)| names.split(' ')).collect();
        names.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, names, "add the command to SECTIONS");
        for line in root.render_help().to_string().lines().filter(|line| line.starts_with(' ')) {
            assert!(line.len() <= 80, "{line}");
        }
    }

    /// Checks a command and those below it. Returns the number of commands that delete.
    fn check_safety_options(command: &Command, path: &str) -> usize {
        let option = |name: &str| command.get_arguments().find(|argument| argument.get_long() == Some(name));
        let verbs = ["remove", "delete", "revoke", "purge", "reset", "leave"];
        let deletes = verbs.iter().any(|verb| command.get_name().starts_with(verb))
            || option("delete").is_some()
            || ["cluster replace", "config apply", "audit retention", "retention set", "retention confirm"]
                .iter()
                .any(|end| path.ends_with(end));
        assert!(!deletes || option("dry-run").and(option("yes")).is_some(), "{path}: add ConfirmArgs");
        assert!(option("yes").is_none_or(|yes| yes.get_short() == Some('y')), "{path}: add -y");
        let below = command.get_subcommands().map(|it| check_safety_options(it, &format!("{path} {}", it.get_name())));
        usize::from(deletes) + below.sum::<usize>()
    }

    #[test]
    fn commands_that_delete_take_dry_run_and_yes() {
        assert!(check_safety_options(&command_line(), "muster") > 20);
    }

    #[test]
    fn a_typo_gets_a_suggestion_and_the_help_of_its_command() {
        for (line, end) in [
            ("agnets list", "(did you mean 'agents'?); see muster --help"),
            ("agents restrat", "(did you mean 'restart'?); see muster agents --help"),
            ("agents list --gruop web", "(did you mean '--group'?); see muster agents list --help"),
            ("agents list --status activ", "(did you mean 'active'?); see muster agents list --help"),
            ("cluster status -o jsno", "(did you mean 'json'?); see muster cluster status --help"),
            ("drain", "(did you mean 'cluster drain'?); see muster --help"),
            ("get agents -o json", "(did you mean 'agents list'?); see muster --help"),
            ("get agent web-01", "(did you mean 'agents show'?); see muster --help"),
            ("get nodes", "(did you mean 'cluster status'?); see muster --help"),
            ("delete policy ops", "(did you mean 'policies remove'?); see muster --help"),
            ("ls", "(did you mean 'agents list' or 'groups list' or 'cluster status'?); see muster --help"),
            ("backup", "(did you mean 'snapshot save'?); see muster --help"),
            ("rollout status 7", "(did you mean 'commands show'?); see muster --help"),
            ("groups edit web", "(did you mean 'groups configure'?); see muster groups --help"),
            ("xyzzy", "'xyzzy'; see muster --help"),
        ] {
            assert!(refusal(line).ends_with(end), "{line}: {}", refusal(line));
        }
    }

    #[test]
    fn cluster_commands_take_a_positional_node() {
        let node = |line: &str| {
            let matches = parse(command_line(), &Vec::from_iter(line.split(' ').map(OsString::from))).ok()?;
            matches.subcommand()?.1.subcommand()?.1.get_one::<String>("node").cloned()
        };
        assert_eq!(node("muster cluster drain node-2 --undo").unwrap(), "node-2");
        assert_eq!(node("muster cluster logs --limit 2 2").unwrap(), "2");
        assert_eq!(node("muster cluster drain node-2 node-3"), None);
        assert_eq!(node("muster cluster status node-2"), None);
    }
}
