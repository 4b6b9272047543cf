//! Paths that people write in options and in the configuration file.

use std::any::TypeId;
use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Arg, Command};

/// Error for a text that names no path.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPath {
    /// The text is empty.
    #[error("expected a path")]
    Empty,
    /// `~` stands for the home directory, which is unknown.
    #[error("the home directory is unknown, write the full path instead of ~")]
    NoHome,
    /// `~name` stands for the home directory of another user in a shell.
    #[error("write the full path instead of {0}, or ./{0} for a file with this name")]
    OtherHome(String),
    /// `-` stands for a stream, but the command needs a directory.
    #[error("a directory cannot be standard input or output; write ./- for a directory with this name")]
    StreamAsDirectory,
}

/// Returns whether a path on the command line is `-`, which stands for standard input or output.
pub fn is_stream(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Checks a path, and replaces `~` at its start by the home directory.
///
/// A shell does this too, but not in `--dir=~/data` and not in a configuration file.
///
/// # Errors
/// Fails if the text is empty, or if the home directory is unknown.
pub fn expand(path: &Path) -> Result<PathBuf, InvalidPath> {
    expand_in(path, std::env::home_dir())
}

fn expand_in(path: &Path, home: Option<PathBuf>) -> Result<PathBuf, InvalidPath> {
    let mut parts = path.components();
    match parts.next() {
        None => Err(InvalidPath::Empty),
        Some(Component::Normal(first)) if first == "~" => {
            let home = home.filter(|home| home.is_absolute()).ok_or(InvalidPath::NoHome)?;
            Ok(home.join(parts.as_path()))
        }
        Some(Component::Normal(first)) if first.as_encoded_bytes().starts_with(b"~") => {
            Err(InvalidPath::OtherHome(first.to_string_lossy().into_owned()))
        }
        Some(_) => Ok(path.to_owned()),
    }
}

/// Applies [`expand`] to every path on the command line, in all subcommands. Refuses `-` for a directory.
pub fn expand_arguments(command: Command) -> Command {
    let checked = |arg: Arg| {
        let mut names = arg.get_value_names().into_iter().flatten();
        let is_directory = names.any(|name| ["DIR", "DIRECTORY"].contains(&name.as_str()));
        arg.value_parser(OsStringValueParser::new().try_map(move |text: OsString| match Path::new(&text) {
            path if is_directory && is_stream(path) => Err(InvalidPath::StreamAsDirectory),
            path => expand(path),
        }))
    };
    let is_path = |arg: &Arg| arg.get_value_parser().type_id() == TypeId::of::<PathBuf>();
    command.mut_args(|arg| if is_path(&arg) { checked(arg) } else { arg }).mut_subcommands(expand_arguments)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(path: &str) -> Result<PathBuf, InvalidPath> {
        expand_in(Path::new(path), Some("/home/ops".into()))
    }

    #[test]
    fn a_tilde_is_the_home_directory() {
        for (path, expected) in [
            ("~", "/home/ops"),
            ("~/x", "/home/ops/x"),
            ("/~/x", "/~/x"),
            ("./~/x", "./~/x"),
            ("a/~", "a/~"),
            ("x~", "x~"),
            ("-", "-"),
        ] {
            assert_eq!(expanded(path), Ok(PathBuf::from(expected)), "{path}");
        }
    }

    #[test]
    fn implausible_path_is_refused() {
        assert_eq!(expanded(""), Err(InvalidPath::Empty));
        assert_eq!(expanded("~ops/x"), Err(InvalidPath::OtherHome("~ops".to_owned())));
        for home in [None, Some(PathBuf::new())] {
            assert_eq!(expand_in(Path::new("~/x"), home), Err(InvalidPath::NoHome));
        }
    }
}
