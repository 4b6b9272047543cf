//! `muster manager setup`: shows the plan, asks, and writes it.

use anyhow::{Context, bail};
use clap::Args;
use muster_cli::output::ResultOutput;
use muster_cli::terminal::confirm;
use muster_manager::setup::{Account, Plan, Record};
use serde_json::json;

use super::host::{Host, HostArgs};
use super::passwords::{PasswordChanges, Undo};
use super::planning::{self, Setup};
use super::preview;
use crate::failure::{Exit, Failure};

/// Arguments of `muster manager setup`.
#[derive(Debug, Args)]
pub(crate) struct SetupArgs {
    #[command(flatten)]
    host: HostArgs,
    /// Do not ask for confirmation.
    #[arg(short = 'y', long)]
    yes: bool,
    /// Show the changes, and write nothing.
    #[arg(long)]
    dry_run: bool,
    /// Roll back the setup, but keep any later edits that you made to other lines. This also works without muster.toml.
    #[arg(long)]
    undo: bool,
    /// With --undo: restore the original files even if you have edited lines that the setup wrote. Your edited copy is
    /// kept next to each file.
    #[arg(long, requires = "undo")]
    force: bool,
    #[command(flatten)]
    output: ResultOutput,
}

/// Runs the command.
///
/// # Errors
/// Fails if a step cannot be planned or written. Nothing has changed then, unless the error says so.
pub(super) fn run(args: &SetupArgs) -> Result<(), Failure> {
    let result = if args.undo { undo(args) } else { set_up(args) };
    result.map_err(|error| Failure::new(Exit::Other, error))
}

fn set_up(args: &SetupArgs) -> anyhow::Result<()> {
    let mut host = Host::load(&args.host)?;
    host.keeps_open_enrollment = host.starts_cluster() && !host.config.has_enrollment_credentials();
    let Setup { mut plan, notes, passwords, account, drop_in } = planning::plan(&mut host)?;
    plan.notes = notes.lines();
    plan.notes.extend(planning::open_enrollment(&host));
    let (record, changes) = (Record::read(&host.home)?, Changes { args, plan, passwords });
    if changes.plan.is_empty() && changes.passwords.users().is_empty() {
        let text = format!("{}This host is set up. Nothing was changed.\n", preview::text(&changes.plan));
        return changes.finish(false, &text);
    }
    if !changes.are_confirmed()? {
        return Ok(());
    }
    let copies = record.directory().display().to_string();
    record.set_up(&changes.plan)?;
    changes.passwords.write(&host.home).context(
        "the files are set up, but the manager's API still has a default password; run this command again, if necessary \
         after a start of the manager",
    )?;
    let start = if drop_in.is_some() {
        "run `systemctl daemon-reload`, start or restart muster".to_owned()
    } else {
        format!("start or restart muster as the user {}", Account::user_name(account.user))
    };
    let next = format!("stop the manager if it runs, {start}, start the manager, and run `muster manager check`");
    changes.finish(true, &format!("Done. Copies of the files are in {copies}.\nNext: {next}.\n"))
}

fn undo(args: &SetupArgs) -> anyhow::Result<()> {
    let (home, config) = args.host.locate()?;
    let record = Record::read(&home)?;
    if record.is_empty() {
        bail!("nothing to undo: {} has no copies of a setup", record.directory().display());
    }
    let mut plan = planning::plan_undo(&record, &home, &config, args.force)?;
    let passwords = PasswordChanges::for_undo(&home, &config, Undo::Leave, &mut plan)?;
    let changes = Changes { args, plan, passwords };
    if !changes.are_confirmed()? {
        return Ok(());
    }
    // The passwords come first, because the command cannot be repeated after the record has gone.
    changes.passwords.write(&home)?;
    record.undo(&changes.plan).context("the undo is incomplete; run this command again")?;
    let next = "stop muster if it runs, and restart the manager. To return the agents to Wazuh, see docs/operations/migration.md";
    changes.finish(true, &format!("Done. Next: {next}.\n"))
}

/// What one run changes.
struct Changes<'a> {
    args: &'a SetupArgs,
    plan: Plan,
    passwords: PasswordChanges,
}

impl Changes<'_> {
    /// Shows the changes and asks. Returns `false` for a dry run.
    fn are_confirmed(&self) -> anyhow::Result<bool> {
        self.args.output.note(&preview::text(&self.plan))?;
        if self.args.dry_run {
            self.finish(false, "This was a dry run. Nothing was changed.\n")?;
        } else if !self.args.yes {
            confirm("make these changes")?;
        }
        Ok(!self.args.dry_run)
    }

    /// Prints the result. JSON names only the paths and users, because the files can contain secrets.
    fn finish(&self, is_written: bool, text: &str) -> anyhow::Result<()> {
        let files: Vec<_> = self.plan.files.iter().map(|change| change.path.to_string_lossy()).collect();
        let access: Vec<_> = self.plan.access.iter().map(|change| change.path.to_string_lossy()).collect();
        let (passwords, notes) = (self.passwords.users(), &self.plan.notes);
        let result =
            json!({ "written": is_written, "files": files, "access": access, "passwords": passwords, "notes": notes });
        self.args.output.print(&result, text)
    }
}
