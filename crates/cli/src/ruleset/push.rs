//! `muster ruleset push`: changes the ruleset of the cluster to that of a directory.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use muster_api::ruleset::{
    ChangeState, CreateRulesetChange, EditAction, GetRulesetChange, RulesetChangeInfo, RulesetChangeQuery,
    RulesetEdits, RulesetPartQuery, StageRulesetEdits,
};
use muster_control::RulesetPath;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::folder::{LocalRuleset, OutsideLinks};
use super::plan::{Parts, RulesetPlan};
use super::status;
use crate::client::{Client, CommonArgs, POLL_INTERVAL};
use crate::failure::{Exit, Failure};
use crate::output::{ResultOutput, cell};
use crate::terminal::DryRunArgs;

/// Arguments of `muster ruleset push`.
#[derive(Debug, Args)]
pub struct PushArgs {
    /// Directory with the folders rules, decoders and lists, like a manager's etc directory. If a folder is missing
    /// locally, the cluster's copy is left unchanged.
    directory: PathBuf,
    /// Also delete files from the cluster and all hosts if they are missing from these local folders.
    #[arg(long)]
    delete: bool,
    #[command(flatten)]
    dry_run: DryRunArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Runs the command.
///
/// # Errors
/// Fails if the directory is unreadable, the cluster is unreachable, or the change is refused.
pub(super) async fn run(args: &PushArgs) -> Result<(), Failure> {
    let local =
        LocalRuleset::read(&args.directory, OutsideLinks::Refused).map_err(|error| Failure::new(Exit::Data, error))?;
    let mut client = args.common.cluster.log_in().await.map_err(Failure::of_request)?;
    let plan = RulesetPlan::new(&local, &status::read(&mut client).await.map_err(Failure::of_request)?);
    args.common.output.note(&differences(&plan, args.delete)).map_err(Failure::of_request)?;
    let paths = |paths: &[&RulesetPath]| paths.iter().map(|path| path.as_str().to_owned()).collect::<Vec<_>>();
    let deleted: Vec<&RulesetPath> = plan.extra.iter().filter(|_| args.delete).collect();
    let result = json!({
        "dry_run": args.dry_run.is_set, "new": paths(&plan.new), "changed": paths(&plan.changed), "deleted": paths(&deleted),
        "unchanged": plan.unchanged,
    });
    let parts = edits(&plan, args.delete);
    if args.dry_run.is_set || parts.is_empty() {
        return args.common.output.print(&result, "").map_err(Failure::of_request);
    }
    apply(&mut client, &parts, result, args.common.output).await
}

/// Sends edits as one change, and prints what the hosts report. JSON has the fields of `result`, `change` and `hosts`.
///
/// # Errors
/// Fails if the cluster is unreachable, or the change is refused.
pub(super) async fn apply(
    client: &mut Client,
    parts: &[RulesetEdits],
    mut result: Value,
    output: ResultOutput,
) -> Result<(), Failure> {
    let change = send(client, parts).await.map_err(Failure::of_request)?;
    result["change"] = json!(change);
    if change.state == ChangeState::Refused {
        output.print(&result, "").map_err(Failure::of_request)?;
        return Err(refusal(change));
    }
    let warnings: String = change.messages.iter().map(|text| format!("warning: {}\n", cell(text))).collect();
    let host = change.host.map(|host| format!(" by {host}")).unwrap_or_default();
    output.note(&format!("{warnings}change {} was accepted{host}\n", change.change)).map_err(Failure::of_request)?;
    let hosts = status::wait_for_hosts(client).await.map_err(Failure::of_request)?;
    result["hosts"] = json!(hosts);
    output.print(&result, &status::hosts_table(&hosts, &change.messages)).map_err(Failure::of_request)
}

/// Returns the failure for a change that was refused.
pub(crate) fn refusal(refused: RulesetChangeInfo) -> Failure {
    let (reason, details) = (refused.reason.unwrap_or_default(), refused.messages.iter().map(cell));
    let failure = match refused.host {
        Some(host) => Failure::message(Exit::Data, format!("nothing was changed: {host}: {reason}")),
        None => Failure::message(Exit::Port, format!("nothing was changed: {reason}")),
    };
    failure.with_details(details.collect())
}

fn differences(plan: &RulesetPlan<'_>, deletes: bool) -> String {
    let RulesetPlan { new, changed, unchanged, extra, open_folders, .. } = plan;
    let mut text = plan.left_out();
    text.extend(new.iter().map(|path| format!("new:     {path}\n")));
    text.extend(changed.iter().map(|path| format!("changed: {path}\n")));
    if deletes {
        text.extend(extra.iter().map(|path| format!("delete:  {path}\n")));
        text.extend(open_folders.iter().map(|kind| {
            format!("take over: {}. Hosts report their other files in this folder as drift\n", kind.folder())
        }));
    }
    let others = match extra.len() {
        count if deletes => format!(", {count} to delete"),
        0 => String::new(),
        count => format!(", {count} only in the cluster (--delete removes them)"),
    };
    format!("{text}files: {} new, {} changed, {unchanged} unchanged{others}\n", new.len(), changed.len())
}

fn edits(plan: &RulesetPlan<'_>, deletes: bool) -> Vec<RulesetEdits> {
    let mut parts = Parts::default();
    if deletes {
        plan.extra.iter().for_each(|path| parts.add(EditAction::Delete, path.as_str(), None));
        plan.open_folders.iter().for_each(|kind| parts.add(EditAction::TakeOver, kind.folder(), None));
    }
    for path in &plan.new {
        // Before the takeover, hosts may have a file that the cluster does not know.
        let action = if plan.open_folders.contains(&path.kind()) { EditAction::Replace } else { EditAction::Create };
        parts.write(action, path, &plan.local.files[*path]);
    }
    plan.changed.iter().for_each(|path| parts.write(EditAction::Replace, path, &plan.local.files[*path]));
    parts.requests
}

/// Sends the edits as one change, and waits for its result. The cluster ends each trial in time.
///
/// # Errors
/// Fails if the cluster is unreachable.
pub(crate) async fn send(client: &mut Client, parts: &[RulesetEdits]) -> anyhow::Result<RulesetChangeInfo> {
    let (name, staged) = (format!("{:032x}", rand::random::<u128>()), parts.len() - 1);
    for (part, edits) in (0..).zip(&parts[..staged]) {
        let request = StageRulesetEdits::request(&RulesetPartQuery { import: name.clone(), part }, edits);
        client.execute(request.without_effect()).await.context("nothing was changed")?;
    }
    let query = match u32::try_from(staged)? {
        0 => RulesetChangeQuery::default(),
        count => RulesetChangeQuery { import: Some(name), parts: Some(count) },
    };
    let change = client.send_once(CreateRulesetChange::request(&query, &parts[staged])).await?;
    verdict(client, change).await
}

/// Waits until a change is no longer on trial.
///
/// # Errors
/// Fails if the cluster is unreachable.
pub(crate) async fn verdict(client: &mut Client, mut change: RulesetChangeInfo) -> anyhow::Result<RulesetChangeInfo> {
    while change.state == ChangeState::Trying {
        sleep(POLL_INTERVAL).await;
        let request = GetRulesetChange::request(change.change);
        change = client.send(request).await.context("the result is unknown: see `muster ruleset status`")?;
    }
    Ok(change)
}
