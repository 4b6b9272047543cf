//! Finds the argument at the cursor of an incomplete command line.

use clap::{Arg, Command};

/// Kind of the names that an argument takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Agent,
    Group,
    Node,
    Context,
}

impl Kind {
    /// Returns the kind for the name of the value in the help text.
    fn of(argument: &Arg) -> Option<Self> {
        match argument.get_value_names()?.first()?.as_str() {
            "AGENT" => Some(Self::Agent),
            "GROUP" => Some(Self::Group),
            "NODE" => Some(Self::Node),
            "CONTEXT" => Some(Self::Context),
            _ => None,
        }
    }
}

/// Returns whether the values of an argument can be completed.
pub fn takes_names(argument: &Arg) -> bool {
    Kind::of(argument).is_some()
}

/// Incomplete name at the end of a command line.
#[derive(Debug)]
pub(super) struct Cursor {
    pub(super) kind: Kind,
    /// Complete names in the same word, each with its comma.
    pub(super) earlier: String,
    /// Beginning of the name.
    pub(super) prefix: String,
    /// Value of `--context`.
    pub(super) context: Option<String>,
    /// Whether the command uses another cluster or user than the stored login.
    pub(super) has_own_access: bool,
}

impl Cursor {
    /// Reads the words after `muster`. The last one is incomplete, and may be empty. Returns `None` if it is no name.
    pub(super) fn find(mut root: Command, words: &[String]) -> Option<Self> {
        root.build();
        let (last, before) = words.split_last()?;
        let (mut command, mut positionals) = (&root, 0);
        let (mut context, mut has_own_access) = (None, false);
        // Option that takes the next word as its value.
        let mut open: Option<&Arg> = None;
        // Bash makes three words of `--group=web`.
        for word in before.iter().filter(|word| *word != "=") {
            let (argument, value) = match open.take() {
                Some(argument) => (Some(argument), Some(word.as_str())),
                None if word.starts_with('-') => option(command, word),
                None => {
                    match command.find_subcommand(word).filter(|_| positionals == 0) {
                        Some(subcommand) => command = subcommand,
                        None => positionals += 1,
                    }
                    continue;
                }
            };
            match (argument.and_then(Arg::get_long), value) {
                (_, None) => open = argument,
                (Some("context"), Some(name)) => context = Some(name.to_owned()),
                (Some("api" | "ca" | "user"), _) => has_own_access = true,
                _ => {}
            }
        }
        let (argument, value) = match open {
            Some(argument) => (argument, last.trim_start_matches('=')),
            None if last.starts_with('-') => {
                let (argument, value) = option(command, last);
                argument.zip(value)?
            }
            None => (positional(command, positionals)?, last.as_str()),
        };
        let comma = value.rfind(',').filter(|_| argument.get_value_delimiter().is_some());
        let (earlier, prefix) = value.split_at(comma.map_or(0, |comma| comma + 1));
        let (earlier, prefix) = (earlier.to_owned(), prefix.to_owned());
        Some(Self { kind: Kind::of(argument)?, earlier, prefix, context, has_own_access })
    }
}

/// Returns the option of a word if it takes a value, and the value after `=`.
fn option<'a, 'b>(command: &'a Command, word: &'b str) -> (Option<&'a Arg>, Option<&'b str>) {
    let (name, value) = word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
    let is_named = |argument: &&Arg| match name.strip_prefix("--") {
        Some(long) => argument.get_long() == Some(long),
        None => argument.get_short().is_some_and(|short| name == format!("-{short}")),
    };
    (command.get_arguments().find(is_named).filter(|argument| argument.get_action().takes_values()), value)
}

/// Returns the argument that follows a number of positional values.
fn positional(command: &Command, values: usize) -> Option<&Arg> {
    let is_list = |argument: &&Arg| argument.get_num_args().is_some_and(|range| range.max_values() > 1);
    command.get_positionals().nth(values).or_else(|| command.get_positionals().last().filter(is_list))
}

#[cfg(test)]
mod tests {
    use clap::Subcommand;

    use super::*;
    use crate::agents::AgentsCommand;

    fn find(line: &str) -> Option<Cursor> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        Cursor::find(AgentsCommand::augment_subcommands(Command::new("agents")), &words)
    }

    #[test]
    fn argument_at_the_cursor_decides_the_kind() {
        for (line, kind, prefix) in [
            ("show we", Kind::Agent, "we"),
            ("restart -y -q a=b web-01 --canary 1 ", Kind::Agent, ""),
            ("list --group db,we", Kind::Group, "we"),
            ("list --group=we", Kind::Group, "we"),
            ("list --group = we", Kind::Group, "we"),
            ("list --node =", Kind::Node, ""),
            ("retention show ", Kind::Group, ""),
            ("list --context p", Kind::Context, "p"),
        ] {
            let cursor = find(line).expect(line);
            assert_eq!((cursor.kind, cursor.prefix.as_str()), (kind, prefix), "{line}");
        }
        for line in ["", "sh", "list --gr", "list -o ", "show web-01 ", "rename web-01 ", "nosuch "] {
            assert!(find(line).is_none(), "{line}");
        }
    }

    #[test]
    fn options_before_the_cursor_select_the_login() {
        assert_eq!(find("show --context=test w").unwrap().context.as_deref(), Some("test"));
        assert!(find("show --ca other.pem w").unwrap().has_own_access && !find("show w").unwrap().has_own_access);
    }
}
