//! Questions to the user at the terminal, and the display of progress.

mod progress_line;

use std::io;
use std::io::IsTerminal;
use std::sync::OnceLock;

use anyhow::ensure;
use clap::Args;

pub(crate) use progress_line::ProgressLine;

use crate::input::{Secret, UsageError};
use crate::output::{ResultOutput, escaped};

/// Cluster that this process changes, if the user has logins at several.
static CLUSTER: OnceLock<String> = OnceLock::new();

/// Options of a command that asks before it makes a change.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct ConfirmArgs {
    /// Show what the command would do, and change nothing. The cluster may still refuse the real change.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(short = 'y', long)]
    pub(crate) yes: bool,
}

impl ConfirmArgs {
    /// Asks like [`confirm_unless`], and returns whether to make the change. A dry run only prints its effect.
    pub(crate) fn proceeds(self, effect: &str, output: ResultOutput) -> anyhow::Result<bool> {
        let shown = if self.dry_run { output.print_dry_run(effect) } else { confirm_unless(self.yes, effect) };
        shown.map(|()| !self.dry_run)
    }
}

/// Options of a command that deletes without asking. It accepts `-y`, so that users need not know which commands ask.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct DryRunArgs {
    /// Show what the command would do, and change nothing. The cluster may still refuse the real change.
    #[arg(long = "dry-run")]
    pub(crate) is_set: bool,
    #[arg(short = 'y', long = "yes", hide = true)]
    _yes: bool,
}

/// Names the cluster in all later questions, for example as `context prod`.
pub(crate) fn name_cluster(name: String) {
    CLUSTER.get_or_init(|| name);
}

fn with_cluster(effect: &str) -> String {
    CLUSTER.get().map_or_else(|| effect.to_owned(), |cluster| format!("{cluster}: {effect}"))
}

/// Asks for a password. The terminal does not show what the user types. Returns `None` without a terminal, or if the user
/// types nothing.
///
/// # Errors
/// Fails if the terminal cannot be read.
pub(crate) fn prompt_password(prompt: &str) -> io::Result<Option<Secret>> {
    if !io::stdin().is_terminal() {
        return Ok(None);
    }
    let password = rpassword::prompt_password(escaped(prompt))?;
    Ok(Some(password).filter(|password| !password.is_empty()).map(Secret::new))
}

/// Asks whether to continue with an operation. `effect` describes it, for example `restart 12 agents`.
///
/// # Errors
/// Fails if the answer is not `y` or `yes`, or if there is no terminal for the question.
pub fn confirm(effect: &str) -> anyhow::Result<()> {
    let effect = with_cluster(effect);
    if !io::stdin().is_terminal() {
        return Err(
            UsageError(format!("{effect}: set --yes to confirm, because standard input is not a terminal")).into()
        );
    }
    eprint!("{effect}? [y/N] ");
    let mut input = String::new();
    io::stdin().read_line(&mut input)?;
    ensure!(is_yes(&input), "cancelled; nothing was changed");
    Ok(())
}

/// Asks like [`confirm`], except with `--yes`. Then the output shows the effect without a question.
///
/// # Errors
/// The same as for [`confirm`].
pub(crate) fn confirm_unless(yes: bool, effect: &str) -> anyhow::Result<()> {
    if yes {
        eprintln!("{}", with_cluster(effect));
        return Ok(());
    }
    confirm(effect)
}

/// Asks like [`confirm`], but only at a terminal. The manual runs some commands in scripts without `--yes`.
///
/// # Errors
/// Fails if the answer is not `y` or `yes`.
pub(crate) fn confirm_at_terminal(yes: bool, effect: &str) -> anyhow::Result<()> {
    if yes || !io::stdin().is_terminal() { Ok(()) } else { confirm(effect) }
}

fn is_yes(input: &str) -> bool {
    ["y", "yes"].contains(&input.trim().to_lowercase().as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_yes_confirms() {
        assert!(["y\n", "Yes\r\n", " YES "].into_iter().all(is_yes));
        assert!(!["", "\n", "n\n", "yess\n"].into_iter().any(is_yes));
    }
}
