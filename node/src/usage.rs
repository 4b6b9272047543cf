//! Mistakes on the command line, as one line with a suggestion.

use std::process::ExitCode;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::failure::Exit;

/// Largest number of suggestions.
const SUGGESTED: usize = 3;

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
            let words: Vec<String> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into()).collect();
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
    let hint = match &suggestions(error, command)[..] {
        [] => String::new(),
        names => format!(" (did you mean '{}'?)", names.join("' or '")),
    };
    format!("{}{hint}; see {path} --help", first.join(" ").trim_start_matches("error: "))
}

/// Returns the commands one level below that have the typed name, or else the nearest command, option or value.
fn suggestions(error: &clap::Error, command: &Command) -> Vec<String> {
    if let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) {
        let parents = command.get_subcommands().filter(|parent| parent.find_subcommand(typed).is_some());
        let below: Vec<_> = parents.take(SUGGESTED).map(|parent| format!("{} {typed}", parent.get_name())).collect();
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
    fn a_typo_gets_a_suggestion_and_the_help_of_its_command() {
        for (line, end) in [
            ("agnets list", "(did you mean 'agents'?); see muster --help"),
            ("agents restrat", "(did you mean 'restart'?); see muster agents --help"),
            ("agents list --gruop web", "(did you mean '--group'?); see muster agents list --help"),
            ("agents list --status activ", "(did you mean 'active'?); see muster agents list --help"),
            ("cluster status -o jsno", "(did you mean 'json'?); see muster cluster status --help"),
            ("drain", "(did you mean 'cluster drain'?); see muster --help"),
            ("xyzzy", "'xyzzy'; see muster --help"),
        ] {
            assert!(refusal(line).ends_with(end), "{line}: {}", refusal(line));
        }
    }
}
