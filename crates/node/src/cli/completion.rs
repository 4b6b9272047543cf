//! Shell completion and man pages, generated from the definitions of the command line.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, Command};
use clap_complete::Shell;
use muster_cli::completion::{names, takes_names};
use muster_cli::output::print;

/// First line of the function that `clap_complete` generates for bash and zsh.
const FUNCTION: &str = "_muster() {\n";

/// Start of this function in bash. If the word is no name, the program fails, and the generated part continues.
const BASH: &str = r#"    local names
    if names=$("${1/#\~/$HOME}" completion bash -- "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null); then
        COMPREPLY=()
        [[ -z $names ]] || mapfile -t COMPREPLY <<<"$names"
        compopt +o default +o bashdefault 2>/dev/null
        return 0
    fi
"#;

/// The same for zsh.
const ZSH: &str = r#"    local names
    if names=$("${words[1]/#\~/$HOME}" completion zsh -- "${(@)words[2,CURRENT]}" 2>/dev/null); then
        compset -P '--*='
        compadd -- ${(f)names}
        return
    fi
"#;

/// Condition for fish that also reads the names, and the rule for positional arguments.
const FISH: &str = r#"
function __muster_at_name
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -g __muster_names ($words[1] completion fish -- $words[2..-1] "$current" 2>/dev/null)
end
complete -c muster -n __muster_at_name -f -a '$__muster_names'
"#;

/// Arguments of `muster completion`.
#[derive(Debug, Args)]
pub(crate) struct CompletionArgs {
    /// Shell to generate the script for.
    #[arg(value_name = "SHELL", value_enum)]
    shell: Shell,
    /// Words of an incomplete command. The scripts pass them to get the names for the last one.
    #[arg(last = true, hide = true)]
    words: Vec<String>,
}

/// Arguments of `muster man-pages`.
#[derive(Debug, Args)]
pub(crate) struct ManPagesArgs {
    /// Existing directory for the pages, for example /usr/local/share/man/man1.
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,
}

/// Prints the completion for a shell, or the names for a word.
///
/// # Errors
/// Fails if the word is no name, or if standard output cannot be written.
pub(crate) async fn complete(args: &CompletionArgs, mut root: Command) -> anyhow::Result<()> {
    if !args.words.is_empty() {
        let names = names(root, &args.words).await.context("the last word is no name")?;
        return Ok(print(&names.into_iter().map(|name| name + "\n").collect::<String>())?);
    }
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut root, "muster", &mut script);
    let script = String::from_utf8(script)?;
    let rule = |option: &str| format!("complete -c muster -n __muster_at_name -l {option} -x -a '$__muster_names'\n");
    Ok(print(&match args.shell {
        Shell::Bash => script.replacen(FUNCTION, &format!("{FUNCTION}{BASH}"), 1),
        Shell::Zsh => script.replacen(FUNCTION, &format!("{FUNCTION}{ZSH}"), 1),
        Shell::Fish => script + FISH + &options_with_names(&root).into_iter().map(rule).collect::<String>(),
        _ => script,
    })?)
}

/// Returns the options of all commands whose values are names.
fn options_with_names(command: &Command) -> BTreeSet<&str> {
    let own = command.get_arguments().filter(|argument| takes_names(argument)).filter_map(clap::Arg::get_long);
    own.chain(command.get_subcommands().flat_map(options_with_names)).collect()
}

/// Writes a man page for each command.
///
/// # Errors
/// Fails if the directory cannot be written.
pub(crate) fn write_man_pages(args: &ManPagesArgs, root: Command) -> anyhow::Result<()> {
    let directory = &args.directory;
    clap_mangen::generate_to(root, directory).with_context(|| format!("cannot write {}", directory.display()))
}
