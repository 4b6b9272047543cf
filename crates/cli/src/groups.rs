//! `muster groups`: groups of agents and their files.

mod change;
mod files;
mod history;
mod list;
mod manage;
mod rule;
mod staging;
mod undo;
pub(crate) mod windows;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use muster_api::client::Refusal;
use muster_api::groups::ConfigurationFinding;
use muster_wazuh::agent_conf::{AgentConf, Cause, Findings, MAX_SIZE, ReadError, Severity, from_upload};
use serde_json::json;

use crate::client::ListArgs;
use crate::failure::{Exit, Failure};
use crate::input::limited_file;
use crate::input::text_file::to_utf8;
use crate::output::ResultOutput;
use manage::{ConfigureArgs, CreateArgs, RemoveArgs};

/// Finding for a file of white space, comments or other text, as a failed export leaves it.
const NO_BLOCK: &str = "the file is empty or has no <agent_config>";

/// Lists and changes groups of agents, and checks their files.
#[derive(Debug, Subcommand)]
pub enum GroupsCommand {
    /// Lists groups with their agent count, version, staging mode, maintenance window and membership rule.
    List(ListArgs),
    /// Lists a group's files, or prints one file.
    Show(files::ShowArgs),
    /// Creates groups.
    Create(CreateArgs),
    /// Removes groups. Their agents stay in their other groups.
    Remove(RemoveArgs),
    /// Replaces a group's agent.conf. Refuses a file that is empty or that agents would reject.
    #[command(after_long_help = change::HELP)]
    Configure(ConfigureArgs),
    /// Adds or replaces a group file other than agent.conf.
    #[command(after_long_help = change::HELP)]
    PutFile(files::PutArgs),
    /// Removes a file from a group.
    #[command(after_long_help = change::HELP)]
    RemoveFile(files::RemoveArgs),
    /// Shows or changes a group's staged rollout settings, including whether staging is required.
    Staging(staging::StagingArgs),
    /// Lists the versions of a group's files, newest first.
    History(history::HistoryArgs),
    /// Shows what changed in a version.
    Diff(history::DiffArgs),
    /// Rolls a group's files back to an earlier version. The rollback is saved as a new version.
    #[command(after_long_help = change::HELP)]
    Restore(files::RestoreArgs),
    /// Deletes all earlier versions of a group's files, for example if they contain a secret.
    ///
    /// The current files are kept, but their last change can no longer be undone. The deleted content remains in
    /// existing backups, and for some time in the nodes' data directories, so rotate the secret as well.
    PurgeHistory(history::PurgeArgs),
    /// Manages the rules that assign agents to groups automatically.
    #[command(subcommand)]
    Rule(rule::RuleCommand),
    /// Manages the maintenance windows that limit when rollouts run.
    #[command(subcommand)]
    Windows(windows::WindowsCommand),
    /// Lists the latest change to each group file and to each agent's group membership.
    Changes(undo::ChangesArgs),
    /// Undoes a change to group files or membership.
    ///
    /// Only the last change can be undone. To go back to older files, use `muster groups restore`. An undo counts as a
    /// change, so undoing twice brings the newer version back.
    Undo(undo::UndoArgs),
    /// Validates an agent.conf offline, the way agents read it.
    ///
    /// Prints each error with its line, the option and the effect on agents. The exit code is 65 if some agents would
    /// reject the file or crash, and 0 otherwise.
    Check(CheckArgs),
}

/// Arguments of `muster groups check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// File to check. `-` reads standard input.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    output: ResultOutput,
}

/// Error codes for an `agent.conf` that agents would reject.
const REJECTED_CONFIGURATION: [u16; 3] = [1113, 1114, 1115];

/// Runs `muster groups`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request, if a file cannot be read, or if agents would reject it.
pub async fn run(command: &GroupsCommand) -> Result<(), Failure> {
    let result = match command {
        GroupsCommand::Check(args) => return check(args),
        GroupsCommand::List(args) => list::run(args).await,
        GroupsCommand::Show(args) => files::show(args).await,
        GroupsCommand::PutFile(args) => files::put(args).await,
        GroupsCommand::RemoveFile(args) => files::remove(args).await,
        GroupsCommand::Staging(args) => staging::run(args).await,
        GroupsCommand::History(args) => history::list(args).await,
        GroupsCommand::Diff(args) => history::diff(args).await,
        GroupsCommand::Restore(args) => files::restore(args).await,
        GroupsCommand::PurgeHistory(args) => history::purge(args).await,
        GroupsCommand::Rule(command) => rule::run(command).await,
        GroupsCommand::Windows(command) => windows::run(command).await,
        GroupsCommand::Changes(args) => undo::changes(args).await,
        GroupsCommand::Undo(args) => undo::undo(args).await,
        GroupsCommand::Create(args) => manage::create(args).await,
        GroupsCommand::Remove(args) => manage::remove(args).await,
        GroupsCommand::Configure(args) => manage::configure(args).await,
    };
    result.map_err(|error| {
        let code = error.downcast_ref::<Refusal>().and_then(|refusal| refusal.code);
        let is_rejected = code.is_some_and(|code| REJECTED_CONFIGURATION.contains(&code));
        if is_rejected { Failure::new(Exit::Data, error) } else { Failure::of_request(error) }
    })
}

fn check(args: &CheckArgs) -> Result<(), Failure> {
    let name = args.file.display();
    let bytes = limited_file::read(&args.file, MAX_SIZE)
        .map_err(|error| Failure::new(Exit::Usage, anyhow::Error::new(error).context(format!("cannot read {name}"))))?;
    let neighbour = |name: &str| {
        let path = Some(args.file.with_file_name(name)).filter(|path| path.is_file())?;
        limited_file::read(&path, MAX_SIZE).ok()
    };
    let conf = text_for_agents(bytes).and_then(|text| AgentConf::parse(&text));
    let checked = conf.map(|conf| (conf.check_in_group(neighbour), conf.has_elements()));
    let (lines, findings, verdict) = match checked {
        Err(error) => {
            let finding = finding(error.line, "", &error.cause.to_string(), Severity::Rejected);
            (Vec::new(), vec![finding], Err(error.to_string()))
        }
        Ok((found, has_elements)) => {
            let findings = found.list().iter().map(|one| finding(one.line, &one.option, &one.message, one.severity));
            (found.report(Severity::Ignored, usize::MAX), findings.collect(), verdict(&found, has_elements))
        }
    };
    let text: String = lines.iter().chain(verdict.as_ref().ok()).map(|line| format!("{name}: {line}\n")).collect();
    let result = json!({ "accepted": verdict.is_ok(), "findings": findings });
    args.output.print(&result, &text).map_err(|error| Failure::new(Exit::Other, error))?;
    verdict.map(drop).map_err(|cause| Failure::message(Exit::Data, format_args!("{name}: {cause}")))
}

/// Returns which agents accept a file, or why they reject it.
fn verdict(found: &Findings, has_elements: bool) -> Result<String, String> {
    let stops_daemon = found.list().iter().any(|finding| finding.severity == Severity::StopsDaemon);
    let warning = if stops_daemon { ", but it may stop one of their daemons" } else { "" };
    match found.worst() {
        Some(severity) if severity > Severity::RejectedByWazuh5 => Err(severity.to_string()),
        Some(Severity::RejectedByWazuh5) => Ok(format!("Wazuh 4.x agents accept this file{warning}")),
        _ if !has_elements => Ok(format!("{NO_BLOCK}: agents accept it, but `groups configure` refuses it")),
        _ => Ok(format!("agents accept this file{warning}")),
    }
}

/// Returns a finding with the fields of the API.
fn finding(line: usize, option: &str, message: &str, severity: Severity) -> ConfigurationFinding {
    let option = Some(option.to_owned()).filter(|option| !option.is_empty());
    let (message, effect) = (message.to_owned(), severity.to_string());
    ConfigurationFinding { line, option, message, effect, is_fatal: severity >= Severity::Rejected }
}

/// Returns the text that agents get for an agent.conf, as `PUT /groups/{id}/configuration` does. For example, it has `&`
/// instead of `&amp;`, which agents do not decode. UTF-16 becomes UTF-8, and other encodings stay as they are.
fn text_for_agents(file: Vec<u8>) -> Result<Vec<u8>, ReadError> {
    if file.len() > MAX_SIZE {
        // Only its beginning was read, which could fit after a conversion.
        return Err(ReadError { line: 1, cause: Cause::FileTooLarge });
    }
    let file = to_utf8(file);
    let upload = std::str::from_utf8(&file).ok().map(from_upload).transpose()?;
    Ok(upload.map_or(file, |upload| upload.text.into_bytes()))
}
