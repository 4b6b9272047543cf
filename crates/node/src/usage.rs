//! Helps users to find a command: the sections of `muster --help`, aliases, and suggestions after a mistake.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command};

use crate::failure::{Exit, PREFIX};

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
const ALIASES: [(&str, &[&str]); 7] = [
    ("add", &["create"]),
    ("describe", &["show", "status"]),
    ("list", &["status"]),
    ("ls", &["list", "status"]),
    ("get", &["show", "list", "status"]),
    ("delete", &["remove", "revoke"]),
    ("rm", &["remove", "revoke"]),
];

/// Likely guesses, each with the commands that do the job. The first match counts.
const GUESSES: [(&str, &[&str]); 12] = [
    ("backup", &["snapshot save"]),
    ("cluster cordon", &["cluster drain NODE"]),
    ("cluster uncordon", &["cluster drain NODE --undo"]),
    ("cluster undrain", &["cluster drain NODE --undo"]),
    ("groups edit", &["groups configure"]),
    ("groups restart", &["agents restart --group GROUP"]),
    ("groups rollback", &["groups restore GROUP VERSION", "commands cancel COMMAND"]),
    ("groups stage", &["groups configure --staged"]),
    ("groups upgrade", &["agents upgrade --group GROUP"]),
    ("rollout status", &["commands show"]),
    ("rollout", &["commands list"]),
    ("rollouts", &["commands list"]),
];

/// Likely guesses of options: the command, the guess, and the option that does the job.
const OPTION_GUESSES: [(&str, &str, &str); 2] =
    [("api-keys", "--read-only", "--allow \"*:read\""), ("api-keys", "--readonly", "--allow \"*:read\"")];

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
        let is_cluster = words.iter().skip(1).find(|word| !word.to_string_lossy().starts_with('-'));
        let is_node = error.kind() == ErrorKind::UnknownArgument && is_cluster.is_some_and(|word| word == "cluster");
        let places = (0..words.len()).filter(|at| is_node && words[*at] == **stray && !stray.starts_with('-'));
        let with_option = |at| root.try_get_matches_from_mut([&words[..at], &["--node".into()], &words[at..]].concat());
        let mut attempts: Vec<_> = places.map(with_option).collect();
        // If the command takes the node, the error is about another argument.
        let blames_other = |error: &clap::Error| {
            let is_other = |name: &String| !name.starts_with("--node") && name != stray;
            match error.get(ContextKind::InvalidArg) {
                Some(ContextValue::String(name)) => is_other(name),
                _ => true, // a missing option, or the help
            }
        };
        let best = attempts.iter().position(Result::is_ok);
        let best = best.or_else(|| attempts.iter().position(|it| it.as_ref().is_err_and(blames_other)));
        best.map_or(Err(error), |best| attempts.swap_remove(best))
    })
}

/// Returns the arguments of the process, with `version`, `node` and `nodes` replaced by what they stand for.
pub(crate) fn arguments() -> Vec<OsString> {
    let words: Vec<OsString> = std::env::args_os().collect();
    let word = |position: usize| words.get(position).and_then(|word| word.to_str());
    let meant: &[&str] = match word(1) {
        Some("version") => &["--version"],
        Some("node" | "nodes") if word(2).is_none_or(|next| next.starts_with('-')) => &["cluster", "status"],
        Some("node" | "nodes") => &["cluster"],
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
            eprintln!("{PREFIX}{}", message(error, root, &words));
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
            return meant.iter().map(ToString::to_string).collect();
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
    if let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidArg)
        && let Some((.., meant)) =
            OPTION_GUESSES.iter().find(|(name, guess, _)| words.iter().any(|it| it == name) && guess == typed)
    {
        return vec![(*meant).to_owned()];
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
        let error =
            parse(command_line(), &Vec::from_iter(["muster"].into_iter().chain(line.split(' ')).map(OsString::from)))
                .unwrap_err();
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
            ("groups restart web", "(did you mean 'agents restart --group GROUP'?); see muster groups --help"),
            ("groups stage", "(did you mean 'groups configure --staged'?); see muster groups --help"),
            ("groups rollback web", "or 'commands cancel COMMAND'?); see muster groups --help"),
            ("cluster uncordon node-1", "(did you mean 'cluster drain NODE --undo'?); see muster cluster --help"),
            (
                "api-keys create ci --read-only",
                "(did you mean '--allow \"*:read\"'?); see muster api-keys create --help",
            ),
            ("cluster drain node-1 --yes", "unexpected argument '--yes' found; see muster cluster drain --help"),
            ("cluster add 4", "--peer-address <HOST:PORT>; see muster cluster add --help"),
            ("cluster status node-1", "unexpected argument 'node-1' found; see muster cluster status --help"),
            ("xyzzy", "'xyzzy'; see muster --help"),
        ] {
            assert!(refusal(line).ends_with(end), "{line}: {}", refusal(line));
        }
    }

    #[test]
    fn verbs_of_other_programs_run_their_command() {
        for (line, meant) in [("muster users add ops", "create"), ("muster agents describe web-01", "show")] {
            let matches = command_line().try_get_matches_from(line.split(' ')).unwrap();
            assert_eq!(matches.subcommand().unwrap().1.subcommand_name(), Some(meant), "{line}");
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
        assert!(refusal("cluster drain node-2 --timeout soon").starts_with("invalid value 'soon'"));
        let help = parse(command_line(), &["muster", "cluster", "drain", "node-2", "--help"].map(OsString::from));
        assert_eq!(help.unwrap_err().kind(), ErrorKind::DisplayHelp);
    }
}
