//! Upgrades of agents. A request becomes one command, which has one task for each agent.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::upgrades::{UpgradeResult, UpgradeTask};
use muster_api::{ApiTimestamp, Items};
use muster_control::{
    Action, AgentId, AgentSet, AgentVersion, Change, CommandKind, IssueCommand, Millis, Offline, Outcome, PackageFile,
    PackageKind, Refusal, Release, Selector, Shared, ShortText, Status, Upgrade,
};
use muster_raft::{Proposed, View};

use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::propose::unexpected;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::request::format;
use crate::request::params::{AgentList, FromQuery, Params};
use crate::request::query::{Query, required};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents;
use crate::routes::agents::filter::Filter;
use crate::routes::agents::selection::select_agents;
use crate::routes::commands::task::{MODULE, Task};
use crate::routes::commands::{migration, with_targets};

/// Time after which an unsent upgrade expires: one day, because a node sends only a few packages at a time.
const SEND_WITHIN: Millis = Millis::from_secs(86_400);

/// Errors that are left out if the request selects all agents.
const SUPPRESSED: [ErrorCode; 5] =
    [ErrorCode::UnknownAgent, ErrorCode::Manager, ErrorCode::NotActive, ErrorCode::NotEligible, ErrorCode::NoTask];

const UPGRADE: ResultMessages = ResultMessages {
    all: "All upgrade tasks were created",
    some: "Some upgrade tasks were not created",
    none: "No upgrade task was created",
};

const RESULT: ResultMessages = ResultMessages {
    all: "All upgrade tasks were returned",
    some: "Some upgrade tasks were not returned",
    none: "No upgrade task was returned",
};

/// Agents to upgrade, and their package.
pub(crate) struct UpgradeParams<const CUSTOM: bool> {
    /// The listed agents. `None` selects all.
    agents: Option<AgentList>,
    filter: Filter,
    package: Package,
    repository: Option<String>,
}

/// Package of an upgrade.
enum Package {
    Release(RequestedRelease),
    /// A custom package. `force` skips the checks of nodes and group files before an upgrade to Wazuh 5.x.
    File {
        file: PackageFile,
        force: bool,
    },
}

impl<const CUSTOM: bool> FromQuery for UpgradeParams<CUSTOM> {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let agents = required("agents_list", AgentList::take_or_all(query, "agents_list")?)?;
        let package = if CUSTOM {
            Package::File { file: file(query)?, force: query.flag("force")? }
        } else {
            Package::Release(release(query)?)
        };
        let repository = if CUSTOM { None } else { query.maybe_empty("wpk_repo")? };
        Ok(Self { agents, filter: Filter::take(query)?, package, repository })
    }
}

/// Release that a request selects.
pub(crate) struct RequestedRelease {
    /// Default: the version of the manager.
    version: Option<AgentVersion>,
    force: bool,
    kind: Option<PackageKind>,
}

fn release(query: &mut Query) -> Result<RequestedRelease, Problem> {
    query.flag("use_http")?; // the URL of the repository contains the protocol
    let force = query.flag("force")?;
    let kind = query.word("package_type", &[("deb", PackageKind::Deb), ("rpm", PackageKind::Rpm)])?;
    Ok(RequestedRelease { version: query.parsed("upgrade_version", format::VERSION, version)?, force, kind })
}

impl RequestedRelease {
    /// Parses a version in any [spelling](crate::request::format::VERSION).
    ///
    /// # Errors
    /// If a number of the version is too large.
    pub(crate) fn new(requested: Option<&str>, force: bool, kind: Option<PackageKind>) -> Result<Self, Problem> {
        Ok(Self { version: requested.map(version).transpose()?, force, kind })
    }

    /// Returns the release.
    ///
    /// # Errors
    /// If its version is newer than that of the manager and `force` is not set.
    pub(crate) fn under(self, manager: AgentVersion) -> Result<Release, Problem> {
        let Self { version, force, kind } = self;
        let version = version.unwrap_or(manager);
        if version > manager && !force {
            return Err(Problem::refused(ErrorCode::NewerThanManager));
        }
        // As in Wazuh, the type is for unknown distributions, and overrides that of a known one only with `force`.
        let (kind, fallback_kind) = (kind.filter(|_| force), kind);
        Ok(Release { version: ShortText::truncated(&version.to_string()), force, kind, fallback_kind })
    }

    /// Like [`RequestedRelease::under`], but accepts all releases of Wazuh 5.x. Nodes serve their agents on a port of its
    /// own, whatever the version of the manager is. Without `force`, the agents must be checked for this upgrade.
    ///
    /// # Errors
    /// The same as for [`RequestedRelease::under`].
    pub(crate) fn under_or_wazuh_5(self, manager: AgentVersion) -> Result<Release, Problem> {
        let requested = self.version.filter(|version| version.major == 5);
        self.under(requested.map_or(manager, |version| version.max(manager)))
    }
}

/// Refuses another repository than the configured one, because any node must be able to continue the upgrade.
fn check_repository(requested: &str, configured: Option<&str>) -> Result<(), Problem> {
    let plain = |url: &str| url.rsplit("://").next().unwrap_or(url).trim_end_matches('/').to_owned();
    if requested.is_empty() || configured.map(plain) == Some(plain(requested)) {
        return Ok(());
    }
    Err(Problem::schema(
        "wpk_repo differs from upgrades.repository: set that key on all nodes, or leave the parameter out",
    ))
}

fn version(text: &str) -> Result<AgentVersion, Problem> {
    let numbers = text.trim_start_matches(|c: char| !c.is_ascii_digit());
    numbers.parse().map_err(|_| Problem::schema(format!("'{text}' is not a valid version")))
}

/// Parses the package file. Clients send a path on a Wazuh manager. muster uses the file name only: the package is in
/// the package directory of each node.
fn file(query: &mut Query) -> Result<PackageFile, Problem> {
    let path = required("file_path", query.text("file_path", format::PACKAGE)?)?;
    let name = path.rsplit('/').next().unwrap_or_default();
    let label = |text: &str| text.parse::<ShortText>().map_err(|error| Problem::schema(error.to_string()));
    let installer = query.text("installer", format::ALPHANUMERIC)?;
    Ok(PackageFile { name: label(name)?, installer: installer.as_deref().map(label).transpose()? })
}

/// Upgrades agents to a release, or with a custom package.
pub(crate) async fn upgrade<const CUSTOM: bool>(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(params): Params<UpgradeParams<CUSTOM>>,
    _: NoBody,
) -> Result<ApiResponse<Items<UpgradeTask>>, Problem> {
    let UpgradeParams { agents, filter, package, repository } = params;
    let configured = app.config().packages.as_ref().and_then(|packages| packages.repository());
    check_repository(&repository.unwrap_or_default(), configured)?;
    let writer = writer.identified_by([]); // the state decides which agents match the filter
    let (upgrade, is_forced) = match package {
        Package::Release(requested) => {
            let is_forced = requested.force;
            (Upgrade::Release(requested.under_or_wazuh_5(app.manager_version())?), is_forced)
        }
        Package::File { file, force } => (Upgrade::File(file), force),
    };
    let is_implicit = agents.is_none();
    let (set, mut failures) = select_agents(&app, &writer, agents, filter, Action::AgentUpgrade).await?;
    if is_implicit {
        failures.suppress(&SUPPRESSED);
    }
    let selector = match set {
        AgentSet::All => Selector::All,
        // With an idempotency key, an earlier request may have upgraded agents that no longer match the filter.
        AgentSet::Only(ids) | AgentSet::Among(ids) if ids.is_empty() && writer.key().is_none() => {
            let index = writer.read(&app).await?.view.index;
            return ApiResponse::items(index, Vec::new(), &failures, UPGRADE);
        }
        AgentSet::Only(ids) => Selector::Agents(ids),
        AgentSet::Among(ids) => Selector::Among(ids),
    };
    let issue = IssueCommand::new(CommandKind::Upgrade, selector, Some(writer.user().clone()), SEND_WITHIN);
    let mut issue = IssueCommand { upgrade: Some(Shared::new(upgrade)), ..issue };
    let (mut left_out, mut reasons) = (BTreeMap::new(), BTreeMap::new());
    if !is_forced && let Some(checked) = migration::check(&app, &writer, &issue, Offline::Fail).await? {
        (left_out, reasons) = (checked.left_out, checked.obstacles.by_agent());
        let requested = issue.selector.clone();
        // The outcome has refusals only for listed agents.
        issue.selector = Selector::Agents(match issue.selector {
            Selector::Agents(ids) => ids.into_iter().filter(|id| !left_out.contains_key(id)).collect(),
            _ => checked.others,
        });
        super::count_selected(&app, &writer, &mut issue, requested, None).await?;
    }
    let Proposed { index, outcome } = app.propose(writer, Change::IssueCommand(issue)).await?;
    let issued = match with_targets(&app, index, outcome).await? {
        Outcome::Issued(issued) => issued,
        // The caller may upgrade no agent, so "all" is an empty set.
        Outcome::Refused(Refusal::Denied(_)) if is_implicit => {
            return ApiResponse::items(index, Vec::new(), &failures, UPGRADE);
        }
        other => return Err(unexpected(other, index)),
    };
    let refused = issued.refused.iter().map(|refused| (refused.agent, ErrorCode::from(refused.refusal)));
    // With an idempotency key, an earlier request may have upgraded agents that are left out now.
    let left_out = left_out.into_iter().filter(|(agent, _)| issued.targets.binary_search(agent).is_err());
    for (agent, code) in refused.chain(left_out) {
        match reasons.get(&agent).filter(|_| code == ErrorCode::CannotMigrate) {
            Some(reason) => failures.add_because(code, reason, agent),
            None if is_implicit => {}
            None => failures.add(code, agent),
        }
    }
    let tasks = issued.targets.iter().zip(issued.first_task.unwrap_or_default()..);
    let created = tasks.map(|(agent, task_id)| UpgradeTask { agent: agent.to_string(), task_id }).collect();
    Ok(ApiResponse::items(index, created, &failures, UPGRADE)?.with_command(issued.command))
}

/// Selection of the agents.
pub(crate) struct ResultParams {
    agents: Option<AgentList>,
    filter: Filter,
}

impl FromQuery for ResultParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { agents: AgentList::take(query, "agents_list")?, filter: Filter::take(query)? })
    }
}

/// Returns the state of the last upgrade of each agent.
pub(crate) async fn result(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(params): Params<ResultParams>,
) -> Result<ApiResponse<Items<UpgradeResult>>, Problem> {
    let scope = caller.scope(Action::AgentUpgrade);
    let cost = Task::count(&caller.view.control).saturating_add(caller.view.control.agents().len());
    let read = move |view: &View| {
        let control = &view.control;
        let mut failures = FailedItems::default();
        let listed = match &params.agents {
            None => control
                .agents()
                .iter()
                .filter(|agent| scope.allows(agent.as_resource()))
                .map(|agent| agent.id)
                .collect(),
            Some(list) => {
                let AgentList { ids, beyond } = list.permitted(control, &scope, &mut failures)?;
                beyond.iter().for_each(|id| failures.add(ErrorCode::UnknownAgent, id));
                ids
            }
        };
        let known = listed.iter().filter_map(|id| control.agents().get(*id)).map(|agent| &**agent);
        let (met, unmet) = agents::list::split(control, known, &params.filter);
        let last: BTreeMap<AgentId, Task<'_>> = Task::all(control).map(|task| (task.agent, task)).collect();
        if params.agents.is_some() {
            let unknown = listed.iter().filter(|id| control.agents().get(**id).is_none());
            for id in unknown {
                failures.add(if *id == AgentId::MANAGER { ErrorCode::Manager } else { ErrorCode::UnknownAgent }, id);
            }
            unmet.iter().for_each(|id| failures.add(ErrorCode::NotEligible, id));
            for id in met.iter().filter(|id| !last.contains_key(id)) {
                let is_active = control.agents().get(*id).is_some_and(|agent| agent.status == Status::Active);
                failures.add(if is_active { ErrorCode::NoTask } else { ErrorCode::NotActive }, id);
            }
        }
        let results = met.iter().filter_map(|id| last.get(id)).map(upgrade_result).collect();
        ApiResponse::items(view.index, results, &failures, RESULT)
    };
    app.scan(caller.view, cost, read).await
}

fn upgrade_result(task: &Task<'_>) -> UpgradeResult {
    UpgradeResult {
        message: "Success".to_owned(),
        agent: task.agent.to_string(),
        task_id: task.id,
        node: task.node.map(str::to_owned),
        module: MODULE.to_owned(),
        command: task.command(),
        status: task.progress().of_upgrade().to_owned(),
        create_time: ApiTimestamp::seconds(task.created_at()),
        update_time: ApiTimestamp::seconds(task.updated_at()),
        error_msg: task.error().map(str::to_owned),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::params::parse;

    const MANAGER: AgentVersion = AgentVersion::new(4, 14, 7);

    fn upgrade<const CUSTOM: bool>(raw: &str) -> Result<Upgrade, Problem> {
        match parse::<UpgradeParams<CUSTOM>>(Some(raw))?.package {
            Package::Release(requested) => requested.under(MANAGER).map(Upgrade::Release),
            Package::File { file, .. } => Ok(Upgrade::File(file)),
        }
    }

    #[test]
    fn a_version_above_the_manager_requires_force() {
        let release = |text: &str, force| {
            Upgrade::Release(Release { version: ShortText::truncated(text), force, kind: None, fallback_kind: None })
        };
        assert_eq!(upgrade::<false>("agents_list=all").unwrap(), release("v4.14.7", false));
        assert_eq!(upgrade::<false>("agents_list=all&upgrade_version=Wazuh+V4.9.1").unwrap(), release("v4.9.1", false));
        assert!(upgrade::<false>("agents_list=all&upgrade_version=4.15.0").is_err());
        assert_eq!(
            upgrade::<false>("agents_list=all&upgrade_version=4.15.0&force=true").unwrap(),
            release("v4.15.0", true)
        );
        for raw in ["", "agents_list=001&upgrade_version=4.9", "agents_list=001&package_type=x"] {
            assert!(upgrade::<false>(raw).is_err(), "{raw}");
        }
    }

    #[test]
    fn a_package_path_is_reduced_to_its_file_name() {
        let file = |installer: Option<&str>| {
            let installer = installer.map(ShortText::truncated);
            Upgrade::File(PackageFile { name: ShortText::truncated("a.wpk"), installer })
        };
        assert_eq!(upgrade::<true>("agents_list=001&file_path=/var/ossec/a.wpk").unwrap(), file(None));
        assert_eq!(upgrade::<true>("agents_list=001&file_path=/a.wpk&installer=x.sh").unwrap(), file(Some("x.sh")));
        for path in ["../a.wpk", "/a.deb", "/../a.wpk", "/.wpk", ""] {
            assert!(upgrade::<true>(&format!("agents_list=001&file_path={path}")).is_err(), "{path}");
        }
    }

    #[test]
    fn package_type_overrides_a_known_distribution_only_with_force() {
        let types = |parameters: &str| {
            let Ok(Upgrade::Release(release)) = upgrade::<false>(&format!("agents_list=all{parameters}")) else {
                panic!()
            };
            ["cloudlinux", "ubuntu", "aix"].map(|platform| {
                let [platform, arch] = [platform, "x86_64"].map(|text| Some(ShortText::truncated(text)));
                let path = release.path_for(&muster_control::OperatingSystem { platform, arch, ..Default::default() });
                path.unwrap_or_default().split('/').nth(1).unwrap_or("none").to_owned()
            })
        };
        assert_eq!(types(""), ["none", "deb", "none"]);
        assert_eq!(types("&package_type=rpm"), ["rpm", "deb", "none"]);
        assert_eq!(types("&package_type=rpm&force=true"), ["rpm", "rpm", "none"]);
    }

    #[test]
    fn only_the_configured_repository_can_be_named() {
        let configured = Some("https://packages.example/4.x/wpk");
        assert!(check_repository("packages.example/4.x/wpk/", configured).is_ok());
        assert!(check_repository("other.example/", configured).is_err() && check_repository("a/", None).is_err());
    }
}
