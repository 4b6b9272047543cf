//! `/v1/group-rules` and `/v1/groups/{group_id}/rule`: rules that select members of groups.

mod preview;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::State;
use muster_api::Confirmation;
use muster_api::groups::rule::{self as api, GroupRulePreview, GroupRuleProgress, GroupRuleStatus, NewGroupRule};
use muster_control::{Action, AgentFact, Change, Control, GROUPS_LIMIT, GroupName, GroupRule, Resource, SetGroupRule};
use muster_raft::View;

use crate::app::App;
use crate::extract::body::{Json, NoBody};
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::list::Page;
use crate::list::query_language::compile_rule;
use crate::request::declared::QueryOf;
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::agents::field::Field;

/// Warning for the author of a rule.
const WARNING: &str = "Agents choose their names and report their own facts, so any agent can make itself a member. \
    The rule therefore adds no agent while the files of this group hold a secret.";

/// Warning for a rule that no registered agent matches.
pub(crate) const SELECTS_NONE: &str = "the rule selects no agent: = compares whole values, as in name=web-01, name=web-* or \
    ip=10.1.0.0/16, and version and os.* are known only after the first connection";

/// Time for which a change of a rule searches for an agent that it selects.
const SEARCH_TIMEOUT: Duration = Duration::from_millis(500);

/// Compiles the rule of a group.
///
/// # Errors
/// If the query is invalid or too long, or if it uses a field that rules cannot use.
pub(crate) fn compile(text: &str) -> Result<GroupRule, Problem> {
    compile_rule(text, |name| {
        let fact = Field::named(name).ok_or("agents have no such field").and_then(fact_of);
        fact.map_err(|reason| {
            format!("a rule cannot use '{name}', because {reason}: use name, ip, registerIP, version or os.*")
        })
    })
}

/// Returns a warning if the text of a stored rule no longer compiles to it.
pub(crate) fn legacy_warning(stored: &GroupRule) -> Option<String> {
    match compile(stored.text()) {
        Ok(rule) => (rule.is_extended() && !stored.is_extended()).then(|| {
            "an earlier release stored this rule, so its network matches only agents that are registered with exactly \
             this network: set the rule again to match the addresses in it"
                .to_owned()
        }),
        Err(problem) => {
            Some(format!("the stored rule stays in force, but is no longer accepted: {}", problem.detail()))
        }
    }
}

/// Returns the warnings for a new rule. There is none if the time for the search runs out.
fn warnings(control: &Control, rule: &GroupRule) -> Vec<String> {
    let deadline = Instant::now() + SEARCH_TIMEOUT;
    let may_select = control.agents().iter().any(|agent| rule.selects(agent) || Instant::now() > deadline);
    if may_select { Vec::new() } else { vec![SELECTS_NONE.to_owned()] }
}

/// Returns the fact of a field, or the reason why a rule cannot use it.
fn fact_of(field: Field) -> Result<AgentFact, &'static str> {
    match field {
        Field::Name => Ok(AgentFact::Name),
        Field::Ip => Ok(AgentFact::Ip),
        Field::RegisterIp => Ok(AgentFact::RegisteredAddress),
        Field::Version => Ok(AgentFact::Version),
        Field::OsArch => Ok(AgentFact::OsArch),
        Field::OsBuild => Ok(AgentFact::OsBuild),
        Field::OsCodename => Ok(AgentFact::OsCodename),
        Field::OsMajor => Ok(AgentFact::OsMajor),
        Field::OsMinor => Ok(AgentFact::OsMinor),
        Field::OsName => Ok(AgentFact::OsName),
        Field::OsPlatform => Ok(AgentFact::OsPlatform),
        Field::OsUname => Ok(AgentFact::OsUname),
        Field::OsVersion => Ok(AgentFact::OsVersion),
        Field::Labels => Err("group files set labels, so an agent could join and leave in a loop"),
        Field::Group | Field::GroupConfigStatus | Field::MergedSum | Field::ConfigSum => {
            Err("it depends on the groups of the agent")
        }
        Field::Status
        | Field::StatusCode
        | Field::LastKeepAlive
        | Field::LastEvent
        | Field::OfflineReason
        | Field::OfflineSince
        | Field::DisconnectionTime
        | Field::NodeName
        | Field::Manager => Err("it changes with the connection of the agent"),
        Field::Id | Field::DateAdd => Err("it describes the registration and not the host"),
    }
}

/// Returns the rules of the groups that `is_listed` accepts.
fn with_members(control: &Control, is_listed: impl Fn(&GroupName) -> bool) -> Vec<api::GroupRule> {
    let rules: Vec<_> = control.group_rules().iter().filter(|(group, _)| is_listed(group)).collect();
    let mut automatic: BTreeMap<&GroupName, usize> = BTreeMap::new();
    let mut full = Vec::new();
    if !rules.is_empty() {
        for agent in control.agents().iter() {
            agent.automatic_groups().iter().for_each(|group| *automatic.entry(group).or_default() += 1);
            full.extend((agent.groups.len() >= GROUPS_LIMIT).then_some(agent));
        }
    }
    let to_api = |(group, rule): (&GroupName, &GroupRule)| {
        let automatic_members = automatic.get(group).copied().unwrap_or(0);
        let manual_members = control.agents().group_len(group) - automatic_members;
        let skipped = full.iter().filter(|agent| !agent.groups.contains(group) && rule.selects(agent)).count();
        let over_limit = (skipped > 0).then(|| {
            format!("selected agents that cannot join, because they already have {GROUPS_LIMIT} groups: {skipped}")
        });
        let (warning, rule) = (legacy_warning(rule).or(over_limit), rule.text().to_owned());
        api::GroupRule { group: group.to_string(), rule, automatic_members, manual_members, warning }
    };
    rules.into_iter().map(to_api).collect()
}

fn progress(control: &Control) -> Option<GroupRuleProgress> {
    let total = control.agents().len() as u64;
    // Checked agents may have been removed since.
    control.group_rules().checked_agents().map(|checked| GroupRuleProgress { checked: checked.min(total), total })
}

/// Lists the rules of the groups that the caller may read.
pub(in crate::routes) async fn list(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<api::GroupRules>, Problem> {
    let (scope, control) = (caller.scope(Action::GroupRead), &caller.view.control);
    // The progress has the number of all agents.
    let reads_a_group = control.groups().any(|group| scope.allows(Resource::Group(&group.name)));
    let cost = if control.group_rules().conditions() == 0 { 0 } else { control.agents().len() };
    let respond = move |view: &View| {
        let rules = with_members(&view.control, |group| scope.allows(Resource::Group(group)));
        let progress = progress(&view.control).filter(|_| reads_a_group);
        ApiResponse::new(view.index, &api::GroupRules { rules, progress, index: view.index.get() })
    };
    app.scan(caller.view, cost, respond).await
}

/// Shows the rule of a group.
pub(in crate::routes) async fn show(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    _: Params<NoParams>,
) -> Result<ApiResponse<GroupRuleStatus>, Problem> {
    caller.authorize(Action::GroupRead, Resource::Group(&group))?;
    caller.require_group(&group)?;
    let control = &caller.view.control;
    let cost = control.group_rules().get(&group).map_or(0, |_| control.agents().len());
    let respond = move |view: &View| {
        let (rule, progress) = (with_members(&view.control, |other| *other == group).pop(), progress(&view.control));
        ApiResponse::new(view.index, &GroupRuleStatus { rule, progress, index: view.index.get() })
    };
    app.scan(caller.view, cost, respond).await
}

/// Shows which agents would join and leave a group.
pub(in crate::routes) async fn preview(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    QueryOf(query): QueryOf<api::PreviewGroupRule>,
) -> Result<ApiResponse<GroupRulePreview>, Problem> {
    let (rule, page) = (query.rule.as_deref().map(compile).transpose()?, Page::from(query.page));
    authorize(&caller, &group)?;
    // A preview of some agents would understate the effect.
    require_all_agents(&caller, Action::AgentRead)?;
    caller.require_group(&group)?;
    let cost = caller.view.control.agents().len();
    let respond = move |view: &View| ApiResponse::new(view.index, &preview::of(view, &group, rule.as_ref(), page)?);
    app.scan(caller.view, cost, respond).await
}

/// Checks that the caller may change the rule of a group. The state machine checks this again when it applies a change.
fn authorize(caller: &ReadContext, group: &GroupName) -> Result<(), Problem> {
    caller.authorize(Action::GroupModifyAssignments, Resource::Group(group))?;
    require_all_agents(caller, Action::AgentModifyGroup)
}

fn require_all_agents(caller: &ReadContext, action: Action) -> Result<(), Problem> {
    if caller.scope(action).has_all_agents() { Ok(()) } else { Err(Problem::denied(action).at(caller.view.index)) }
}

/// Sets the rule of a group.
pub(in crate::routes) async fn set(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    _: Params<NoParams>,
    Json(body): Json<NewGroupRule>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let caller = writer.read(&app).await?;
    // The log denies a valid rule, and records the attempt.
    let authorized = authorize(&caller, &group);
    let may_preview = authorized.is_ok() && require_all_agents(&caller, Action::AgentRead).is_ok();
    let rule = compile(&body.rule).or_else(|problem| authorized.and(Err(problem)))?;
    let (cost, tried) = (if may_preview { caller.view.control.agents().len() } else { 0 }, rule.clone());
    let check = move |view: &View| Ok(if may_preview { warnings(&view.control, &tried) } else { Vec::new() });
    let warnings = app.scan(caller.view, cost, check).await.map_err(Problem::before_change)?;
    let done = format!("The rule of the group {group} is set. {WARNING}");
    let index = app.propose_whole(writer, Change::SetGroupRule(SetGroupRule { group, rule: Some(rule) })).await?;
    ApiResponse::new(index, &Confirmation::new(done).with_warnings(warnings))
}

/// Removes the rule of a group, if it has one.
pub(in crate::routes) async fn remove(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let done = format!("The group {group} has no rule now. Only its manual members stay.");
    let index = app.propose_whole(writer, Change::SetGroupRule(SetGroupRule { group, rule: None })).await?;
    ApiResponse::new(index, &Confirmation::new(done))
}
