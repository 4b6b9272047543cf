//! `muster config diff` and `muster config apply`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use muster_api::config::{
    ApplyConfig, ConfigAction, ConfigApplied, ConfigChange, ConfigFile, ConfigFinding, ConfigPlan, ConfigRequest,
    Location, PlanConfig, text_form,
};
use muster_api::groups::affected::GroupEffect;
use muster_api::groups::staging::GetGroupStaging;
use muster_api::groups::versions::{ListGroupVersions, VersionState};
use muster_api::query::PageQuery;
use muster_api::ruleset::{ChangeState, GetRulesetChange};
use serde_json::json;

use super::directory;
use super::directory::Files;
use crate::client::{Client, CommonArgs, UNEXPECTED_RESPONSE};
use crate::commands::affected::affected_line;
use crate::commands::progress::follow;
use crate::commands::staged::Unconfirmed;
use crate::failure::{Exit, Failure, RolledBack};
use crate::input::{UsageError, limited_file, text_file};
use crate::ruleset::push;
use crate::terminal::{ConfirmArgs, confirm_unless};

/// Number of requests after which the files of the cluster count as changing all the time.
const ROUNDS: usize = 4;

/// Size of the sent contents, in bytes, from which a request with Base64 may exceed the default limit of a node.
const LARGE_BYTES: usize = 7 << 20;

/// Interval at which `apply` checks whether a rollout has started.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Largest file with the id of a plan, in bytes.
const PLAN_FILE_BYTES: usize = 1 << 10;

/// Arguments that decide the plan.
#[derive(Debug, Args)]
struct Source {
    /// Directory with the file muster-config.toml.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Also delete the objects and files that exist only in the cluster.
    #[arg(long)]
    prune: bool,
    /// Accept an agent.conf even if it is empty, or if agents can parse it but would reject its settings.
    #[arg(long)]
    force: bool,
}

/// Arguments of `muster config diff`.
#[derive(Debug, Args)]
pub struct DiffArgs {
    #[command(flatten)]
    source: Source,
    /// Write the plan id to this file, for `muster config apply --plan-file`. With `-`, standard output has only the id.
    #[arg(long, value_name = "FILE")]
    save_plan: Option<PathBuf>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster config apply`.
#[derive(Debug, Args)]
pub struct ApplyArgs {
    #[command(flatten)]
    source: Source,
    /// Apply only the plan with this id from `muster config diff`, and do not ask for confirmation.
    #[arg(long, value_name = "ID", conflicts_with = "plan_file")]
    plan: Option<String>,
    /// Like --plan, with the file written by `muster config diff --save-plan`.
    #[arg(long, value_name = "FILE")]
    plan_file: Option<PathBuf>,
    /// Message for the group history, for example a commit id. It is recorded for each group whose files change.
    #[arg(short = 'm', long, value_name = "TEXT")]
    message: Option<String>,
    /// Do not wait for the rollouts of groups that require staging.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Runs `muster config diff`.
///
/// # Errors
/// Fails if there are changes or mistakes, or if the cluster is unreachable.
pub(super) async fn diff(args: &DiffArgs) -> Result<(), Failure> {
    let output = args.common.output;
    let is_stream =
        args.save_plan.as_deref().map_or(Ok(false), |file| output.streams(file)).map_err(Failure::of_request)?;
    let (_, _, plan) = compare(&args.source, &args.common).await?;
    let id = plan.id.as_ref().filter(|_| !plan.changes.is_empty()).map(|id| format!("plan: {id}\n"));
    let text = describe(&plan) + &id.unwrap_or_default();
    if is_stream {
        eprint!("{text}");
    } else {
        output.print(&plan, &text).map_err(Failure::of_request)?;
    }
    let id = checked_id(&args.source.directory, &plan)?;
    if is_stream {
        crate::output::stream(format!("{id}\n").as_bytes()).map_err(Failure::of_request)?;
    } else if let Some(file) = &args.save_plan {
        let written = std::fs::write(file, format!("{id}\n"));
        written.with_context(|| format!("cannot write {}", file.display())).map_err(Failure::of_request)?;
    }
    if plan.changes.is_empty() {
        return Ok(());
    }
    Err(Failure::message(Exit::Drift, format_args!("the cluster differs from {}", args.source.directory.display())))
}

/// Runs `muster config apply`.
///
/// # Errors
/// Fails if the files have mistakes, if the user declines, or if the cluster is unreachable or refuses the plan.
pub(super) async fn apply(args: &ApplyArgs) -> Result<(), Failure> {
    let (output, reviewed) = (args.common.output, reviewed_id(args).map_err(Failure::of_request)?);
    let (mut client, request, plan) = compare(&args.source, &args.common).await?;
    output.note(&describe(&plan)).map_err(Failure::of_request)?;
    let id = checked_id(&args.source.directory, &plan)?;
    if args.confirm.dry_run && !plan.changes.is_empty() && reviewed.as_ref().is_some_and(|reviewed| *reviewed != id) {
        return Err(Failure::message(Exit::Other, "the plan has changed: run `muster config diff` again"));
    }
    if plan.changes.is_empty() || args.confirm.dry_run {
        let result = json!({ "dry_run": args.confirm.dry_run, "plan": plan, "applied": ConfigApplied::default() });
        return output.print(&result, "").map_err(Failure::of_request);
    }
    if reviewed.is_none() {
        confirm_unless(args.confirm.yes, &format!("apply the plan ({})", summary(&plan)))
            .map_err(Failure::of_request)?;
    }
    let request = ConfigRequest { plan: Some(reviewed.unwrap_or(id)), message: args.message.clone(), ..request };
    let applied = client.send_once(ApplyConfig::request(&request)).await.map_err(Failure::of_request)?;
    let mut text = String::new();
    if let Some(trial) = applied.trial {
        output.note("validating the ruleset on one host\n").map_err(Failure::of_request)?;
        text += &wait_for_trial(&mut client, trial).await?;
    }
    text += &format!("applied changes: {}\n", plan.changes.len());
    output.print(&json!({ "plan": plan, "applied": applied }), &text).map_err(Failure::of_request)?;
    for group in &applied.staged_groups {
        eprintln!("rolling out the files of {group}: see `muster groups history {group}`");
    }
    if args.no_wait {
        return Ok(());
    }
    follow_rollouts(&mut client, &applied.staged_groups).await.map_err(Failure::of_request)
}

/// Waits for the rollouts of these groups. A failed one does not end the wait, because the others continue.
async fn follow_rollouts(client: &mut Client, groups: &[String]) -> anyhow::Result<()> {
    let mut result = Ok(());
    for group in groups {
        let Err(error) = follow_rollout(client, group).await else { continue };
        let is_verdict = error.is::<RolledBack>() || error.is::<Unconfirmed>();
        let error = error.context(format!("the plan is applied, but the rollout of {group} did not succeed"));
        // A rollback has its own exit code, which a milder result must not replace.
        if result.is_err() && error.is::<Unconfirmed>() {
            eprintln!("error: {error:#}");
        } else if let Err(earlier) = std::mem::replace(&mut result, Err(error)) {
            eprintln!("error: {earlier:#}");
        }
        if !is_verdict {
            break;
        }
    }
    result
}

/// Waits for the rollout of the newest version of a group. Of several groups in a plan, all but one get their commands
/// in later log entries. The files of a new group are staged only after its rule has brought members.
async fn follow_rollout(client: &mut Client, group: &str) -> anyhow::Result<()> {
    let mut staging = client.send(GetGroupStaging::request(group)).await?;
    while staging.expects_rollout {
        tokio::time::sleep(POLL_INTERVAL).await;
        staging = client.send(GetGroupStaging::request(group)).await?;
    }
    if staging.untested && staging.version.is_none() {
        let text = "no agent gets the files yet: the rollout is waiting for a member to connect, or for other rollouts";
        return Err(Unconfirmed(text.to_owned()).into());
    }
    loop {
        let versions = client.send(ListGroupVersions::request(group, &PageQuery::first(1))).await?.versions;
        match versions.first().map(|newest| (newest.command, &newest.state)) {
            Some((Some(command), _)) => return follow(client, command).await,
            Some((None, VersionState::Staged)) => tokio::time::sleep(POLL_INTERVAL).await,
            Some((None, VersionState::RolledBack)) => bail!("it could not start"),
            _ => return Ok(()),
        }
    }
}

/// Returns the warnings of the host.
async fn wait_for_trial(client: &mut Client, trial: u64) -> Result<String, Failure> {
    let first =
        client.send(GetRulesetChange::request(trial)).await.context("the result is unknown: see `muster config diff`");
    let change = push::verdict(client, first.map_err(Failure::of_request)?).await.map_err(Failure::of_request)?;
    if change.state == ChangeState::Refused {
        return Err(push::refusal(change));
    }
    Ok(change.messages.iter().map(|message| format!("warning: {message}\n")).collect())
}

/// Returns the id from the arguments. An empty one, as from an unset variable, must not stand for any plan.
fn reviewed_id(args: &ApplyArgs) -> anyhow::Result<Option<String>> {
    let text = match (&args.plan, &args.plan_file) {
        (Some(id), _) => id.clone(),
        (None, Some(file)) => {
            let bytes =
                limited_file::read(file, PLAN_FILE_BYTES).with_context(|| format!("cannot read {}", file.display()))?;
            String::from_utf8_lossy(&text_file::to_utf8(bytes)).into_owned()
        }
        (None, None) => return Ok(None),
    };
    let id = text_file::trim_word(text.trim()).to_ascii_lowercase();
    if !id.contains('-') || !id.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-') {
        return Err(UsageError("invalid plan id: get one from `muster config diff --save-plan`".to_owned()).into());
    }
    Ok(Some(id))
}

/// Reads the directory, and returns its plan with the request for it.
async fn compare(source: &Source, common: &CommonArgs) -> Result<(Client, ConfigRequest, ConfigPlan), Failure> {
    let files = directory::read(&source.directory).map_err(|error| Failure::new(Exit::Data, error))?;
    let mut client = common.cluster.log_in().await.map_err(Failure::of_request)?;
    let (request, plan) = request_plan(&mut client, &files, source).await.map_err(Failure::of_request)?;
    Ok((client, request, plan))
}

/// Sends the checksums of the files, and then the contents of those that differ from the cluster.
async fn request_plan(
    client: &mut Client,
    files: &Files,
    source: &Source,
) -> anyhow::Result<(ConfigRequest, ConfigPlan)> {
    let outline = |(path, content): (&String, &Vec<u8>)| {
        let (content_base64, checksum) = match Location::of(path) {
            Ok(Some(location)) if location.is_toml() => (Some(STANDARD.encode(content)), None),
            Ok(Some(location)) => (None, Some(text_form::checksum(&location, content))),
            _ => (None, None), // the node reports the name
        };
        ConfigFile { path: path.clone(), content_base64, checksum }
    };
    let (prune, force, mut bytes) = (source.prune, source.force, 0);
    let mut request =
        ConfigRequest { files: files.iter().map(outline).collect(), prune, force, ..ConfigRequest::default() };
    for _ in 0..ROUNDS {
        let plan = match client.send(PlanConfig::request(&request).without_effect()).await {
            Err(error) if bytes > LARGE_BYTES => {
                return Err(error.context(format!(
                    "the changed files have {} MiB, and must fit into api.max_body: apply some first and exclude the others",
                    bytes >> 20
                )));
            }
            plan => plan?,
        };
        if plan.needs.is_empty() || !plan.errors.is_empty() {
            return Ok((request, plan));
        }
        let needs: BTreeSet<String> = plan.needs.into_iter().collect();
        for (file, content) in
            request.files.iter_mut().zip(files.values()).filter(|(file, _)| needs.contains(&file.path))
        {
            (file.content_base64, file.checksum) = (Some(STANDARD.encode(content)), None);
            bytes += content.len();
        }
    }
    bail!("the files in the cluster keep changing: try again")
}

/// Prints the warnings and errors, each with a path that an editor can open. Returns the id if there are no errors.
fn checked_id(root: &Path, plan: &ConfigPlan) -> Result<String, Failure> {
    for (kind, findings) in [("warning", &plan.warnings), ("error", &plan.errors)] {
        for finding in findings {
            let file = root.join(&finding.file).display().to_string();
            eprintln!("{kind}: {}", ConfigFinding { file, ..finding.clone() });
        }
    }
    let wrong = || match &plan.errors[..] {
        [] => UNEXPECTED_RESPONSE.to_owned(),
        [only] => format!("nothing was changed: {only}"),
        [first, others @ ..] => format!("nothing was changed: {first}, and {} more", others.len()),
    };
    plan.id.clone().ok_or_else(|| Failure::message(Exit::Data, wrong()))
}

fn describe(plan: &ConfigPlan) -> String {
    let object = |change: &ConfigChange| format!("{} {}", change.kind.as_str().replace('_', " "), change.name);
    let mut text = String::new();
    for change in &plan.changes {
        let note = change.note.as_ref().map(|note| format!(" ({note})")).unwrap_or_default();
        text += &format!("{} {}{note}\n{}\n", change.action, object(change), change.diff);
    }
    for GroupEffect { group, joining, leaving, recipients } in &plan.agents {
        for (effect, agents) in [("joining", joining), ("leaving", leaving), ("getting changed files from", recipients)]
        {
            text += &affected_line(&format!("{effect} {group}"), agents);
        }
    }
    text.extend(
        plan.unmanaged.iter().map(|kept| format!("only in the cluster: {} (--prune deletes it)\n", object(kept))),
    );
    match (plan.changes.is_empty(), plan.errors.is_empty()) {
        (true, true) => text + "no changes\n",
        (true, false) => text,
        (false, _) => format!("{text}{}\n", summary(plan)),
    }
}

fn summary(plan: &ConfigPlan) -> String {
    let count = |action: &ConfigAction| plan.changes.iter().filter(|change| change.action == *action).count();
    let counts = [ConfigAction::Create, ConfigAction::Update, ConfigAction::Delete];
    counts.map(|action| format!("{} to {action}", count(&action))).join(", ")
}
