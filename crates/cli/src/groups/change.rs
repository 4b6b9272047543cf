//! A change of group files that becomes a version: its options, its preview, and the wait for its rollout.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use muster_api::Request;
use muster_api::client::has_status;
use muster_api::groups::staging::GetGroupStaging;
use muster_api::groups::versions::{
    CreateGroupVersion, GroupFileEdit, GroupVersionResult, NewGroupVersion, RestoreGroupVersion, VersionOptions,
};
use muster_api::query::DryRunQuery;
use reqwest::StatusCode;
use serde_json::json;

use super::history::differences;
use super::staging::{PlanArgs, as_options};
use crate::client::Client;
use crate::commands::affected::{affected_line, canary_lines};
use crate::commands::progress::follow;
use crate::commands::report::Report;
use crate::commands::windows::wait_lines;
use crate::output::{ResultOutput, agents, cell, escaped};
use crate::terminal::{ConfirmArgs, confirm_unless};

/// Text below the help of each command with [`ChangeArgs`].
pub(super) const HELP: &str = "\
A staged change goes to a few canary agents first, then to the rest of the group in waves. The command shows the \
progress. If you press Ctrl-C, the rollout continues in the background.

Exit codes: 0 if the change was applied, 65 if agents would reject the file or the change was rolled back, 1 if it \
was applied but failed on some agents, or for any other error.

If only offline agents remain, the change stays staged for them, and the command exits. The exit code is then 0 if at \
least one agent has confirmed the change and none has failed, and 1 otherwise.";

/// Options of a command that changes the files of a group.
#[derive(Debug, Args)]
pub(super) struct ChangeArgs {
    /// Reason for the change, shown in the group's history.
    #[arg(short = 'm', long, value_name = "TEXT")]
    message: Option<String>,
    /// Roll the change out in stages, and roll it back if agents fail. Implied by --canary and the other rollout
    /// options.
    #[arg(long)]
    staged: bool,
    #[command(flatten)]
    plan: PlanArgs,
    /// Let a staged change start outside maintenance windows. The override is recorded in the audit log.
    #[arg(long)]
    override_windows: bool,
    #[command(flatten)]
    pub(super) confirm: ConfirmArgs,
    /// Do not wait for the rollout to finish.
    #[arg(long)]
    no_wait: bool,
}

/// What a change does to the files.
pub(super) enum NewFiles {
    /// It writes the file with this path.
    Write(String, Vec<u8>),
    /// It removes the file with this path.
    Remove(String),
    /// It restores all files of this version.
    Restore(u32),
}

impl ChangeArgs {
    fn options(&self) -> VersionOptions {
        VersionOptions {
            message: self.message.clone(),
            rollout: self.plan.to_api().or_else(|| self.staged.then(Default::default)),
            override_windows: self.override_windows,
            based_on: None,
        }
    }

    /// Returns whether the change has no options, and takes effect at once. The operations for single files can make it
    /// then, and they accept larger files. They also report an unknown group.
    pub(super) async fn is_plain(&self, client: &mut Client, group: &str) -> anyhow::Result<bool> {
        if self.confirm.dry_run || self.options() != VersionOptions::default() {
            return Ok(false);
        }
        match client.send(GetGroupStaging::request(group)).await {
            Ok(staging) => Ok(!staging.required && staging.version.is_none()),
            Err(error) if has_status(&error, StatusCode::NOT_FOUND) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Shows the difference, asks, makes the change, and follows its rollout.
    pub(super) async fn run(
        &self,
        client: &mut Client,
        group: &str,
        files: NewFiles,
        output: ResultOutput,
    ) -> anyhow::Result<()> {
        let dry_run = files.request(group, self.options(), true);
        let dry_run = client.send(dry_run.keep_json()).await?;
        let preview = &dry_run.value;
        preview.warnings.iter().for_each(|warning| eprintln!("warning: {}", cell(warning)));
        let plan = preview.rollout.as_ref().map(|plan| format!("plan: {}\n", as_options(plan))).unwrap_or_default();
        let waiting: String = preview.windows.iter().flat_map(wait_lines).map(|line| line + "\n").collect();
        let recipients: String = preview.recipients.iter().map(|it| affected_line("affected", it)).collect();
        let details = differences(&preview.changes) + &recipients + &plan + &canary_lines(&preview.canaries) + &waiting;
        if self.confirm.dry_run {
            let text = if preview.changed { format!("would {}\n{details}", effect(preview)) } else { outcome(preview) };
            return output.print(&dry_run, &text);
        }
        if preview.changed {
            eprint!("{}", escaped(&details));
            if preview.targets > 1 || !matches!(files, NewFiles::Write(..)) {
                confirm_unless(self.confirm.yes, &effect(preview))?;
            }
        }
        // The cluster refuses the change if the difference is no longer the one that the user has seen.
        let options = VersionOptions { based_on: Some(preview.based_on), ..self.options() };
        let response = client.send_once(files.request(group, options, false).keep_json()).await?;
        let mut result = serde_json::to_value(&response)?;
        if let NewFiles::Write(path, _) | NewFiles::Remove(path) = &files {
            (result["path"], result["agents"]) = (json!(path), json!(response.value.targets));
        }
        let text = outcome(&response.value);
        let Some(command) = response.value.command.filter(|_| !self.no_wait) else {
            return output.print(&result, &text);
        };
        eprint!("{text}");
        let mut followed = follow(client, command).await;
        if !output.is_text() {
            followed = followed.and(Report::read(client, command).await.map(|report| result["result"] = json!(report)));
        }
        output.print(&result, "")?;
        followed
    }
}

impl NewFiles {
    fn request(&self, group: &str, options: VersionOptions, dry_run: bool) -> Request<GroupVersionResult> {
        let query = DryRunQuery { dry_run };
        let edit = match self {
            Self::Restore(version) => return RestoreGroupVersion::request(group, version, &query, &options),
            Self::Remove(path) => GroupFileEdit { path: path.clone(), remove: true, ..GroupFileEdit::default() },
            Self::Write(path, content) => {
                let text = std::str::from_utf8(content).ok().map(str::to_owned);
                let base64 = text.is_none().then(|| STANDARD.encode(content));
                GroupFileEdit { path: path.clone(), text, base64, remove: false }
            }
        };
        CreateGroupVersion::request(group, &query, &NewGroupVersion::new(vec![edit], options))
    }
}

/// Returns what a change does, for example `roll out the change to 12 agents in web`.
fn effect(preview: &GroupVersionResult) -> String {
    let (group, members) = (&preview.group, agents(preview.targets));
    if preview.staged {
        format!("roll out the change to {members} in {group}")
    } else {
        format!("apply the change to {members} in {group} at once")
    }
}

/// Returns a line that says which version has the files.
fn outcome(result: &GroupVersionResult) -> String {
    let version = result.version.map_or_else(|| "a version".to_owned(), |version| format!("version {version}"));
    let group = &result.group;
    match (result.command, result.changed) {
        (Some(command), _) => format!("staged: {version} of {group}, command {command}\n"),
        (None, true) => format!("current: {version} of {group}\n"),
        (None, false) if result.staged => format!("unchanged: these files are already staged in {group}\n"),
        (None, false) => format!("unchanged: {group} already has these files\n"),
    }
}
