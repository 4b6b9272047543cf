//! `/groups`

pub(crate) mod agent_conf;
pub(crate) mod changes;
pub(crate) mod checksum;
pub(crate) mod configuration_check;
mod file_diff;
mod file_formats;
pub(crate) mod file_upload;
pub(crate) mod files;
pub(crate) mod membership;
pub(crate) mod merged;
pub(crate) mod new_version;
pub(crate) mod rule;
pub(crate) mod staging;
pub(crate) mod versions;
pub(crate) mod windows;

use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::agents::Agent;
use muster_api::wazuh::groups::{self as api, NewGroup};
use muster_api::{Confirmation, Items};
use muster_control::{Action, Change, Control, FilePath, Group, GroupName, RemoveGroups, Resource, Scope};
use muster_raft::View;

use crate::app::App;
use crate::extract::body::{Json, NoBody};
use crate::extract::read_context::ReadContext;
use crate::list::Contains;
use crate::list::table::{Cell, Table, TableList};
use crate::request::format;
use crate::request::params::{FromQuery, NoParams, Params, PathParams, group_name};
use crate::request::permission_filter::permitted;
use crate::request::query::{Query, required};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents;
use crate::routes::agents::filter::Filter;
use crate::routes::agents::list::{AgentParams, Source};
use crate::routes::groups::checksum::Checksum;

use crate::extract::write_context::WriteContext;

/// Fields of a group object. The checksums are missing if the group does not have the file.
static TABLE: Table<4> = Table(["name", "count", "mergedSum", "configSum"]);

/// Names of files next to the group directories of Wazuh. A group cannot have these names.
const RESERVED: [&str; 2] = ["ar.conf", "agent-template.conf"];

/// Maximum length of the name of a new group, in bytes.
const NAME_LIMIT: usize = 128;

pub(super) struct ListParams {
    groups: Option<Vec<String>>,
    /// Text that the name contains.
    contains: Option<Contains>,
    hash: Checksum,
    list: TableList,
}

impl FromQuery for ListParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let hash = Checksum::take(query)?;
        let contains = Contains::take(query)?;
        Ok(Self { groups: query.list("groups_list", format::GROUP_NAME)?, contains, hash, list: TABLE.take(query)? })
    }
}

/// Returns the field of a group that has this position in [`TABLE`].
fn cell(control: &Control, name: &GroupName, field: usize, hash: Checksum) -> Cell {
    match field {
        0 => Cell::Text(name.to_string()),
        1 => Cell::Number(control.agents().group_len(name)),
        2 => merged_sum(control, name, hash).map_or(Cell::Missing, Cell::Text),
        _ => config_sum(control, name, hash).map_or(Cell::Missing, Cell::Text),
    }
}

fn merged_sum(control: &Control, name: &GroupName, hash: Checksum) -> Option<String> {
    files::bundle(control, name).map(|bundle| hash.of_bundle(&bundle))
}

fn config_sum(control: &Control, name: &GroupName, hash: Checksum) -> Option<String> {
    control.files().get(name, &FilePath::agent_conf()).map(|file| hash.of_file(&file.content))
}

/// Returns a group as in lists, with the given number of members and the current checksums of its files.
pub(super) fn object(control: &Control, name: &GroupName, members: usize) -> api::Group {
    api::Group {
        name: Some(name.to_string()),
        count: Some(members),
        merged_sum: merged_sum(control, name, Checksum::Md5),
        config_sum: config_sum(control, name, Checksum::Md5),
    }
}

/// Returns the cost of computing the checksums of all groups, as a number of agents to scan.
pub(super) fn cost(control: &Control) -> usize {
    App::bytes_cost(control.files().bytes()).saturating_mul(2)
}

/// Returns the groups that the caller may read, in order.
fn in_scope<'a>(control: &'a Control, scope: &Scope) -> Vec<&'a Group> {
    control.groups().filter(|group| scope.allows(Resource::Group(&group.name))).collect()
}

fn in_order(mut groups: Vec<&Group>) -> impl Iterator<Item = &Group> {
    groups.sort_by_cached_key(|group| (group.name.as_str().to_lowercase(), group.name.clone()));
    groups.into_iter()
}

/// Returns the groups that the caller may read, as in lists.
pub(super) fn readable(control: &Control, scope: &Scope) -> Vec<api::Group> {
    let groups = in_order(in_scope(control, scope));
    groups.map(|group| object(control, &group.name, control.agents().group_len(&group.name))).collect()
}

/// Lists groups.
pub(super) async fn list(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(params): Params<ListParams>,
) -> Result<ApiResponse<Items<api::Group>>, Problem> {
    const MESSAGES: ResultMessages = ResultMessages {
        all: "All selected groups information was returned",
        some: "Some groups information was not returned",
        none: "No groups information was returned",
    };
    let scope = caller.scope(Action::GroupRead);
    let cost = cost(&caller.view.control);
    let read = move |view: &View| {
        let control = &view.control;
        let mut failures = FailedItems::default();
        let mut groups = match params.groups {
            None => in_scope(control, &scope),
            Some(names) => {
                let mut found = Vec::with_capacity(names.len());
                let may = |name: &String| name.parse().is_ok_and(|name| scope.allows(Resource::Group(&name)));
                for name in permitted(names, scope.action(), may, &mut failures)? {
                    match name.parse().ok().and_then(|name: GroupName| control.group(&name)) {
                        Some(group) => found.push(group),
                        None => failures.add(ErrorCode::UnknownGroup, name),
                    }
                }
                found
            }
        };
        groups.retain(|group| params.contains.as_ref().is_none_or(|text| text.is_in(group.name.as_str())));
        let of_group = |group: &&Group, field: usize| cell(control, &group.name, field, params.hash);
        let listed = TABLE.list_lazily(in_order(groups), &of_group, &params.list);
        ApiResponse::rows(view.index, listed.items, listed.total, &failures, MESSAGES)
    };
    app.scan(caller.view, cost, read).await
}

/// Creates a group.
pub(super) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(NewGroup { group_id }): Json<NewGroup>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    if group_id.len() > NAME_LIMIT {
        let length = group_id.len();
        let detail = format!("body: group_id: has {length} characters, but a group name has at most {NAME_LIMIT}");
        return Err(Problem::schema(detail));
    }
    let name = group_name(&group_id)?;
    if RESERVED.contains(&name.as_str()) {
        let problem = Problem::refused(ErrorCode::GroupNameReserved);
        return Err(writer.denied_or(&app, Action::GroupCreate, problem).await);
    }
    let index = app.propose_whole(writer, Change::CreateGroup(name)).await?;
    ApiResponse::new(index, &Confirmation::new(format!("Group '{group_id}' created.")))
}

/// Groups to remove. `None` selects all except the default group.
pub(super) struct RemoveParams(Option<Vec<GroupName>>);

impl FromQuery for RemoveParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let names = required("groups_list", query.list("groups_list", format::GROUP_NAME_OR_ALL)?)?;
        if names.iter().any(|name| name == "all") {
            return Ok(Self(None));
        }
        names.iter().map(|name| group_name(name)).collect::<Result<_, _>>().map(|names| Self(Some(names)))
    }
}

/// Removes groups. Their members leave them.
pub(super) async fn remove(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(RemoveParams(groups)): Params<RemoveParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    const MESSAGES: ResultMessages = ResultMessages {
        all: "All selected groups were deleted",
        some: "Some groups were not deleted",
        none: "No group was deleted",
    };
    let is_implicit = groups.is_none();
    let (index, outcome) = app.propose_for_groups(writer, Change::RemoveGroups(RemoveGroups { groups })).await?;
    let mut failures = FailedItems::default();
    outcome.refused.iter().for_each(|refused| failures.add(ErrorCode::from(refused.refusal), &refused.group));
    if is_implicit {
        failures.suppress(&[ErrorCode::UnknownGroup, ErrorCode::DefaultGroup]);
    }
    let names = outcome.done.iter().map(GroupName::to_string).collect();
    ApiResponse::items(index, names, &failures, MESSAGES)
}

pub(super) struct MembersParams(AgentParams);

impl FromQuery for MembersParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let filter = Filter::take_statuses(query)?;
        AgentParams::take(query, filter).map(Self)
    }
}

/// Lists the members of a group.
pub(super) async fn agents(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    Params(MembersParams(params)): Params<MembersParams>,
) -> Result<ApiResponse<Items<Agent>>, Problem> {
    caller.authorize(Action::GroupRead, Resource::Group(&group))?;
    caller.require_group(&group)?;
    agents::list_from(caller, &app, Source::Group(group), params).await
}
