//! Shell completion and man pages, generated from the definitions of the command line.

use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, Command};
use clap_complete::Shell;
use muster_cli::output::print;

/// Arguments of `muster completion`.
#[derive(Debug, Args)]
pub(crate) struct CompletionArgs {
    /// Shell that reads the output.
    #[arg(value_name = "SHELL", value_enum)]
    shell: Shell,
}

/// Arguments of `muster man-pages`.
#[derive(Debug, Args)]
pub(crate) struct ManPagesArgs {
    /// Existing directory for the pages, for example /usr/local/share/man/man1.
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,
}

/// Prints the completion for a shell.
///
/// # Errors
/// Fails if standard output cannot be written.
pub(crate) fn complete(args: &CompletionArgs, mut root: Command) -> anyhow::Result<()> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut root, "muster", &mut script);
    Ok(print(&String::from_utf8(script)?)?)
}

/// Writes a man page for each command.
///
/// # Errors
/// Fails if the directory cannot be written.
pub(crate) fn write_man_pages(args: &ManPagesArgs, root: Command) -> anyhow::Result<()> {
    let directory = &args.directory;
    clap_mangen::generate_to(root, directory).with_context(|| format!("cannot write {}", directory.display()))
}
