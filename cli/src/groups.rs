//! `muster groups`: groups of agents and their files.

mod manage;

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use muster_wazuh::agent_conf::{AgentConf, Cause, MAX_SIZE, ReadError, Severity, from_upload};

use crate::failure::{Exit, Failure};
use crate::input::text_file::to_utf8;
use crate::output::print;
use manage::{ConfigureArgs, CreateArgs, ListArgs, RemoveArgs, ShowArgs};

/// Finding for a file of white space, comments or other text, as a failed export leaves it.
const NO_BLOCK: &str = "the file is empty or has no <agent_config>";

/// Lists and changes groups of agents, and checks their files.
#[derive(Debug, Subcommand)]
pub enum GroupsCommand {
    /// Lists groups with their number of agents.
    List(ListArgs),
    /// Lists the files of a group, or prints one of them.
    Show(ShowArgs),
    /// Creates groups.
    Create(CreateArgs),
    /// Removes groups. Their agents stay in their other groups.
    Remove(RemoveArgs),
    /// Replaces the agent.conf of a group. Refuses an empty file, and one that agents would reject.
    Configure(ConfigureArgs),
    /// Checks an agent.conf as agents read it, without a cluster.
    ///
    /// Prints each mistake with its line, the option and the effect on agents. The exit code is 65 if some agents would
    /// reject the file or crash, else 0.
    Check(CheckArgs),
}

/// Arguments of `muster groups check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// File to check. `-` reads standard input.
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

/// Runs `muster groups`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request, if a file cannot be read, or if agents would reject it.
pub async fn run(command: &GroupsCommand) -> Result<(), Failure> {
    let result = match command {
        GroupsCommand::Check(args) => return check(args),
        GroupsCommand::List(args) => manage::list(args).await,
        GroupsCommand::Show(args) => manage::show(args).await,
        GroupsCommand::Create(args) => manage::create(args).await,
        GroupsCommand::Remove(args) => manage::remove(args).await,
        GroupsCommand::Configure(args) => manage::configure(args).await,
    };
    result.map_err(Failure::of_request)
}

fn check(args: &CheckArgs) -> Result<(), Failure> {
    let name = args.file.display();
    let bytes = read(&args.file)
        .map_err(|error| Failure::new(Exit::Usage, anyhow::Error::new(error).context(format!("cannot read {name}"))))?;
    let rejected = |cause: &dyn std::fmt::Display| Failure::message(Exit::Data, format_args!("{name}: {cause}"));
    let text = text_for_agents(bytes).map_err(|error| rejected(&error))?;
    let conf = AgentConf::parse(&text).map_err(|error| rejected(&error))?;
    let findings = conf.check();
    let report = |line: &str| print(&format!("{name}: {line}\n")).map_err(|error| Failure::new(Exit::Other, error));
    findings.report(Severity::Ignored, usize::MAX).iter().try_for_each(|line| report(line))?;
    match findings.worst() {
        Some(severity) if severity > Severity::RejectedByWazuh5 => Err(rejected(&severity)),
        Some(Severity::RejectedByWazuh5) => report("agents of Wazuh 4.x accept this file"),
        _ if !conf.has_elements() => {
            report(&format!("{NO_BLOCK}: agents accept it, but `groups configure` refuses it"))
        }
        _ => report("agents accept this file"),
    }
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

/// Reads at most one byte more than the limit, so that a larger file is detected.
fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    let source: Box<dyn Read> =
        if path == Path::new("-") { Box::new(std::io::stdin()) } else { Box::new(std::fs::File::open(path)?) };
    let mut bytes = Vec::new();
    source.take(MAX_SIZE as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}
