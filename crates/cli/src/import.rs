//! `muster import`: imports the agents of a Wazuh manager through the API of a running cluster.
//!
//! `plan` combines the manager's files. `staged_upload` sends the result in parts: agents (`agent_upload`) in batches,
//! which the cluster also compares with its own, group files (`group_file_upload`) one by one, the ruleset, and users and
//! permissions last. A single log entry applies all parts. An import that is interrupted before that has no effect.

mod agent_upload;
mod args;
mod files_report;
mod global_db;
mod group_file_upload;
mod group_files;
mod groups_path;
mod plan;
mod policy_agent_check;
mod progress;
mod rbac_db;
mod rbac_plan;
mod rbac_report;
mod report;
mod ruleset_report;
mod sources;
mod sqlite;
mod staged_upload;

use std::collections::{BTreeMap, BTreeSet};
use std::mem::ManuallyDrop;
use std::path::Path;

use anyhow::Context;
use muster_api::client::{NoMajority, is_unavailable};
use muster_api::import::{ImportCommitResult, ImportReport, ImportSecurity, PartQuery, SecurityImport};
use muster_api::ruleset::{ChangeState, LoadState};
use muster_api::wazuh::groups::ListGroups;
use muster_control::{AgentId, AgentInfo, GroupName};
use serde_json::json;

pub use args::ImportArgs;

use crate::client::{Client, MAX_LIMIT, items};
use crate::failure::{Exit, Failure};
use crate::output::ResultOutput;
use crate::ruleset::plan::RulesetPlan;
use crate::ruleset::{push, status};
use agent_upload::Store;
use files_report::FilesReport;
use group_files::GroupDirectories;
use plan::ImportPlan;
use rbac_plan::RbacImportPlan;
use rbac_report::RbacReport;
use report::Report;
use ruleset_report::RulesetReport;
use sources::Sources;
use staged_upload::Transfer;

/// Runs `muster import`.
///
/// # Errors
/// Fails if a file is invalid, the cluster is unreachable, or agents conflict with agents of the cluster.
pub async fn run(args: &ImportArgs) -> Result<(), Failure> {
    let Sources { plan, files, rbac, ruleset } =
        Sources::read(args).map_err(|error| Failure::new(Exit::Data, error))?;
    let plan = ManuallyDrop::new(plan); // the process ends next, which frees a million agents much faster
    let failed = |error| Failure::new(Exit::Other, error);
    let mut client = args.cluster.log_in().await.map_err(failed)?;
    if let Some(plan) = plan.as_ref().filter(|_| files.is_none()) {
        check_without_group_files(&mut client, args, plan).await?;
    }
    let mut found = Found { agents: None, files: None, rbac: None, ruleset: None };
    let mut needs_trial = false;
    if let Some(local) = &ruleset {
        let status = status::read(&mut client).await.map_err(failed)?;
        let changes = RulesetPlan::new(local, &status);
        // Files that join a ruleset in use may never have been loaded. A first import brings a manager's working files.
        let is_in_use = changes.open_folders.is_empty() && status.hosts.iter().any(|it| it.state == LoadState::Loaded);
        needs_trial = is_in_use && plan.is_none() && !changes.new.is_empty();
        found.ruleset = Some(RulesetReport { plan: changes, is_written: false });
    }
    let mut transfer = Transfer::begin(&mut client);
    if let Some(plan) = &*plan {
        let compared = compare(&mut transfer, args, plan, files.as_ref(), rbac, &mut found).await;
        if compared.as_ref().is_err_and(|error| !is_unavailable(error) && !error.is::<NoMajority>()) {
            transfer.discard().await;
        }
        compared.map_err(failed)?;
    }
    if found.conflicts() > 0 && !args.skip_conflicts {
        transfer.discard().await;
        found.show(args.output, false).map_err(failed)?;
        return Err(Failure::message(Exit::Data, stopped(found.conflicts(), "nothing was written")));
    }
    if let Some(report) = found.ruleset.as_mut().filter(|_| needs_trial && !args.dry_run) {
        let change = push::send(transfer.client(), &report.parts()).await.map_err(Failure::of_request)?;
        if change.state == ChangeState::Refused {
            return Err(push::refusal(change));
        }
        report.is_written = true;
    } else if !args.dry_run {
        let is_applied = apply(&mut transfer, args, plan.as_ref(), &mut found).await.map_err(failed)?;
        if !is_applied {
            found.show(args.output, false).map_err(failed)?;
            let why = "nothing was written, because the cluster has changed or refuses a file";
            return Err(Failure::message(Exit::Data, stopped(found.conflicts(), why)));
        }
    }
    found.show(args.output, !args.dry_run).map_err(failed)?;
    if found.ruleset.is_some() && !args.dry_run {
        show_hosts(&mut client, args).await;
    }
    Ok(())
}

/// Refuses to create groups without their files, because their agents would then delete these files.
async fn check_without_group_files(client: &mut Client, args: &ImportArgs, plan: &ImportPlan) -> Result<(), Failure> {
    eprintln!("muster: warning: without --groups, the agents replace their group files by those of the cluster");
    if plan.groups.is_empty() || args.skip_conflicts {
        return Ok(());
    }
    let groups = client.send(ListGroups::request().with_parameter("limit", MAX_LIMIT)).await.and_then(items::affected);
    let known: BTreeSet<_> = groups.map_err(Failure::of_request)?.into_iter().filter_map(|group| group.name).collect();
    plan.groups.difference(&known).next().map_or(Ok(()), |group| {
        let why =
            format!("the group {group} would lose its files, nothing was written; add --groups, or --skip-conflicts");
        Err(Failure::message(Exit::Data, why))
    })
}

/// Shows whether the hosts have loaded the ruleset. The import is complete even if this fails.
async fn show_hosts(client: &mut Client, args: &ImportArgs) {
    // With imported passwords, the login of this command may have ended.
    let hosts = if args.reserved_passwords { None } else { status::wait_for_hosts(client).await.ok() };
    if hosts.is_none_or(|hosts| args.output.note(&status::hosts_table(&hosts, &[])).is_err()) {
        eprintln!("`muster ruleset status` shows whether the hosts have loaded the ruleset");
    }
}

/// Result of the comparison with the cluster.
struct Found<'a> {
    agents: Option<Report<'a>>,
    files: Option<FilesReport<'a>>,
    rbac: Option<RbacReport>,
    ruleset: Option<RulesetReport<'a>>,
}

impl Found<'_> {
    fn conflicts(&self) -> usize {
        self.agents.as_ref().map_or(0, Report::conflicts)
            + self.ruleset.as_ref().map_or(0, RulesetReport::conflicts)
            + self.files.as_ref().map_or(0, |files| files.conflicts.len())
            + self.rbac.as_ref().map_or(0, RbacReport::conflicts)
    }

    /// Adds the result of the commit. Returns whether the cluster applied the import.
    fn record_commit(&mut self, result: ImportCommitResult) -> bool {
        let ImportCommitResult { stopped_by, agents, file, objects } = result;
        let is_applied = stopped_by.is_none();
        if let Some(report) = &mut self.agents {
            report.record_commit(is_applied, &agents);
        }
        if let Some(ruleset) = &mut self.ruleset {
            ruleset.is_written = is_applied;
        }
        if let Some(files) = &mut self.files {
            files.record_commit(stopped_by, file);
        }
        if let Some(rbac) = &mut self.rbac {
            rbac.record_commit(is_applied, objects);
        }
        is_applied
    }

    fn show(&self, output: ResultOutput, is_written: bool) -> anyhow::Result<()> {
        let files = self.files.as_ref().map(ToString::to_string).unwrap_or_default();
        let rbac = self.rbac.as_ref().map(ToString::to_string).unwrap_or_default();
        let agents = self.agents.as_ref().map(ToString::to_string).unwrap_or_default();
        let ruleset = self.ruleset.as_ref().map(ToString::to_string).unwrap_or_default();
        let value = json!({
            "written": is_written,
            "agents": self.agents.as_ref().map(Report::to_json),
            "group_files": self.files.as_ref().map(FilesReport::to_json),
            "permissions": self.rbac.as_ref().map(RbacReport::to_json),
            "ruleset": self.ruleset.as_ref().map(RulesetReport::to_json),
        });
        output.print(&value, &format!("{agents}{files}{rbac}{ruleset}"))
    }

    /// Returns the agents with conflicts.
    fn colliding(&self) -> BTreeSet<AgentId> {
        self.agents.as_ref().map(Report::colliding).unwrap_or_default()
    }
}

/// Compares the import with the cluster. The transfer may get the new agents as its parts.
async fn compare<'a>(
    transfer: &mut Transfer<'_>,
    args: &ImportArgs,
    plan: &'a ImportPlan,
    files: Option<&'a GroupDirectories>,
    rbac: Option<RbacImportPlan>,
    found: &mut Found<'a>,
) -> anyhow::Result<()> {
    if let Some(files) = files {
        found.files = Some(group_file_upload::compare(transfer.client(), files).await?);
    }
    let store = match (args.dry_run, args.skip_conflicts) {
        (false, true) => Store::Always,
        (false, false) if found.conflicts() == 0 => Store::UntilConflict,
        _ => Store::Never,
    };
    found.agents = Some(agent_upload::compare(transfer, plan, store).await?);
    if let Some(mut rbac) = rbac {
        rbac.leave_out(&found.colliding());
        let import = SecurityImport { dry_run: true, ..permissions_of(&rbac, args) };
        let request = ImportSecurity::request(&PartQuery::default(), &import);
        let compared = transfer.client().send(request.without_effect()).await?;
        found.rbac = Some(RbacReport::new(rbac, compared));
    }
    Ok(())
}

/// Sends everything without conflicts, and commits it. Returns whether the cluster applied the import. It applies all
/// parts or none.
async fn apply(
    transfer: &mut Transfer<'_>,
    args: &ImportArgs,
    plan: Option<&ImportPlan>,
    found: &mut Found<'_>,
) -> anyhow::Result<bool> {
    let is_sent = send(transfer, args, plan, found).await.context("nothing was imported")?;
    if !is_sent {
        transfer.discard().await;
        return Ok(false);
    }
    // Without parts, the cluster has all files of the ruleset already.
    let result = if transfer.parts() == 0 { ImportCommitResult::default() } else { transfer.commit().await? };
    Ok(found.record_commit(result))
}

/// Sends the remaining parts. Returns `false` if the cluster refuses a file and conflicts are not skipped.
async fn send(
    transfer: &mut Transfer<'_>,
    args: &ImportArgs,
    plan: Option<&ImportPlan>,
    found: &mut Found<'_>,
) -> anyhow::Result<bool> {
    // Agents with conflicts are always omitted. Otherwise policies could refer to a different agent with the same id.
    if let Some((plan, report)) = plan.zip(found.agents.as_ref())
        && transfer.parts() == 0
    {
        agent_upload::send(transfer, plan, report).await?;
    }
    if let Some(files) = &mut found.files
        && !group_file_upload::send(transfer, files, args.skip_conflicts).await?
    {
        return Ok(false);
    }
    for part in found.ruleset.iter().flat_map(RulesetReport::parts) {
        transfer.add_ruleset(&part).await?;
    }
    // Users are sent last, because the import may change the password of the user that runs it.
    if let Some(rbac) = &found.rbac {
        transfer.add_security(&permissions_of(rbac.plan(), args)).await?;
    }
    Ok(true)
}

fn permissions_of(rbac: &RbacImportPlan, args: &ImportArgs) -> SecurityImport {
    SecurityImport { skip_conflicts: args.skip_conflicts, ..rbac.import.clone() }
}

fn stopped(conflicts: usize, state: &str) -> String {
    format!("{conflicts} conflicts with the cluster, {state}; see --skip-conflicts in muster import --help")
}

/// Reads `global.db` of a manager like an import does, and returns the number of agents in it.
///
/// # Errors
/// Fails if an import would refuse the file.
pub fn try_global_db(path: &Path) -> anyhow::Result<usize> {
    Ok(global_db::GlobalDb::read(path)?.agents.len())
}

/// The groups of agents in their order, and the agent info that rules read, by the id and name of each agent. A
/// renamed agent has another name in `client.keys`, so each agent also has an entry for its id and key.
pub type AgentGroups = BTreeMap<(AgentId, String), (Vec<GroupName>, AgentInfo)>;

/// Reads the groups of all agents in a manager's `global.db`.
///
/// # Errors
/// Fails if an import would refuse the file.
pub fn read_agent_groups(path: &Path) -> anyhow::Result<AgentGroups> {
    let agents = global_db::GlobalDb::read(path)?.agents.into_iter().filter_map(|(id, known)| {
        let groups = known.groups.iter().filter_map(|group| group.parse().ok()).collect();
        let report = ImportReport { ip: known.ip, os_uname: known.uname, ..(*known.report).clone() };
        let (id, value): (_, (Vec<GroupName>, _)) = (AgentId::new(id.try_into().ok()?), (groups, report.to_info()));
        Some(known.name.into_iter().chain(known.key).map(move |text| ((id, text), value.clone())))
    });
    Ok(agents.flatten().collect())
}

/// Reads `rbac.db` of a manager like an import does, and returns the number of users to import.
///
/// # Errors
/// Fails if an import would refuse the file.
pub fn try_rbac_db(path: &Path) -> anyhow::Result<usize> {
    let plan = RbacImportPlan::new(rbac_db::RbacDb::read(path)?, true);
    plan.map(|plan| plan.import.users.len()).map_err(|errors| anyhow::Error::msg(errors.join(", ")))
}
