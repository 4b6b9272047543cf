//! `muster manager setup`: shows the plan, asks, and writes it.

use std::path::Path;

use anyhow::bail;
use clap::Args;
use muster_cli::output::ResultOutput;
use muster_cli::terminal::confirm;
use muster_manager::setup::{Account, OssecConf, Plan, Record};
use serde_json::json;

use super::config_file::ConfigFile;
use super::host::{Host, HostArgs};
use super::planning::{self, Setup};
use super::preview;
use crate::failure::{Exit, Failure};

/// Arguments of `muster manager setup`.
#[derive(Debug, Args)]
pub(crate) struct SetupArgs {
    #[command(flatten)]
    host: HostArgs,
    /// Do not ask for a confirmation.
    #[arg(short = 'y', long)]
    yes: bool,
    /// Show the changes, and write nothing.
    #[arg(long)]
    dry_run: bool,
    /// Take back all changes of the setup. Later edits of other lines stay.
    #[arg(long)]
    undo: bool,
    /// With --undo: also restore a file in which lines of the setup were edited. The edited file is kept beside it.
    #[arg(long, requires = "undo")]
    force: bool,
    #[command(flatten)]
    output: ResultOutput,
}

/// Runs the command.
///
/// # Errors
/// Fails if a step cannot be planned or written. Nothing has changed then.
pub(super) fn run(args: &SetupArgs) -> Result<(), Failure> {
    let result = Host::load(&args.host).and_then(|host| if args.undo { undo(args, &host) } else { set_up(args, host) });
    result.map_err(|error| Failure::new(Exit::Other, error))
}

fn set_up(args: &SetupArgs, mut host: Host) -> anyhow::Result<()> {
    let Setup { plan, account, has_unit } = planning::plan(&mut host)?;
    let record = Record::read(&host.home)?;
    if plan.is_empty() {
        return finish(
            args,
            &plan,
            false,
            &format!("{}This host is set up. Nothing was changed.\n", preview::text(&plan)),
        );
    }
    if !is_confirmed(args, &plan)? {
        return Ok(());
    }
    let copies = record.directory().display().to_string();
    record.set_up(&plan)?;
    let start = if has_unit {
        "run `systemctl daemon-reload`, start muster".to_owned()
    } else {
        format!("start muster as the user {}", Account::user_name(account.user))
    };
    finish(
        args,
        &plan,
        true,
        &format!(
            "Done. Copies of the files are in {copies}.\n\
         Next: stop the manager if it runs, {start}, start the manager, and run `muster manager check`.\n"
        ),
    )
}

fn undo(args: &SetupArgs, host: &Host) -> anyhow::Result<()> {
    let record = Record::read(&host.home)?;
    if record.is_empty() {
        bail!("nothing to undo: {} has no copies of a setup", record.directory().display());
    }
    let config = host.path.canonicalize()?;
    let is_valid = |path: &Path, content: &[u8]| match path.ends_with("ossec.conf") {
        true => OssecConf::parse(&host.home, content.to_vec()).is_ok(),
        false => path != config || ConfigFile::parse(content.to_vec(), path).is_ok(),
    };
    let plan = record.plan_undo(args.force, is_valid)?;
    if is_confirmed(args, &plan)? {
        record.undo(&plan)?;
        finish(
            args,
            &plan,
            true,
            "Done. Next: stop muster if it runs, and restart the manager. docs/operations/migration.md has the way back.\n",
        )?;
    }
    Ok(())
}

/// Shows the plan and asks. Returns `false` for a dry run.
fn is_confirmed(args: &SetupArgs, plan: &Plan) -> anyhow::Result<bool> {
    args.output.note(&preview::text(plan))?;
    if args.dry_run {
        finish(args, plan, false, "This was a dry run. Nothing was changed.\n")?;
    } else if !args.yes {
        confirm("make these changes")?;
    }
    Ok(!args.dry_run)
}

/// Prints the result. JSON names only the paths, because the files can contain secrets.
fn finish(args: &SetupArgs, plan: &Plan, is_written: bool, text: &str) -> anyhow::Result<()> {
    let files: Vec<_> = plan.files.iter().map(|change| change.path.to_string_lossy()).collect();
    let access: Vec<_> = plan.access.iter().map(|change| change.path.to_string_lossy()).collect();
    args.output.print(&json!({ "written": is_written, "files": files, "access": access, "notes": plan.notes }), text)
}
