//! Lists of agents: filter, search, sort, page and JSON representation.

mod index_plan;
mod page;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::collections::BTreeSet;

use muster_api::Items;
use muster_api::wazuh::agents as api;
use muster_control::{Agent, AgentId, AgentVersion, Control, GroupName, Scope};
use muster_raft::View;
use serde::Serialize;

use self::page::Order;
use super::distinct_row::DistinctRow;
use super::field::{Field, Fields};
use super::filter::{Filter, Only};
use super::list_response::respond;
use super::row::{Item, Manager, Row};
use super::search::{AgentSearch, OWN_TEXTS};
use super::sort_key::Key;
use crate::agent_index::IndexCache;
use crate::app::App;
use crate::list::{List, Overflow, Page, Sort, first_in_order};
use crate::request::params::AgentList;
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Parameters of a list of agents.
#[derive(Clone, Debug)]
pub(crate) struct AgentParams {
    /// Conditions on the agents.
    pub(crate) filter: Filter,
    /// Parameters that all lists share.
    pub(crate) list: List<Field>,
}

impl AgentParams {
    /// Parses the parameters that all lists of agents share.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take(query: &mut Query, filter: Filter) -> Result<Self, Problem> {
        Ok(Self::new(filter, List::take(query, Overflow::Refused, Field::named, Field::selected)?))
    }

    /// Parses the parameters of a special list.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take_special(query: &mut Query) -> Result<Self, Problem> {
        let filter = Filter::take_conditions(query)?;
        Ok(Self::new(filter, List::take_indistinct(query, Overflow::Refused, Field::named, Field::selected)?))
    }

    fn new(filter: Filter, List { page, sort, search, select, distinct }: List<Field, &[Field]>) -> Self {
        Self { filter, list: List { page, sort, search, select: select.map(|fields| fields.concat()), distinct } }
    }

    /// Adds the condition of a special list.
    pub(crate) fn only(self, only: Only) -> Self {
        Self { filter: self.filter.only(only), ..self }
    }

    /// Returns the maximum number of agents that the request has to scan.
    pub(crate) fn cost(&self, source: &Source, control: &Control, scope: &Scope) -> usize {
        let (is_plain, list) = (self.takes_all(scope), &self.list);
        // Whether an agent is synchronized can depend on a checksum that was not computed yet.
        let checksum_cost = App::bytes_cost(control.unsummed_bytes());
        let agents = match source {
            Source::All if is_plain && Order::of(list).is_some() => list.page.end().min(control.agents().len()),
            Source::All => control.agents().len(),
            Source::Listed(ids) => ids.ids.len(),
            Source::Group(name) => control.agents().group_len(name),
        };
        agents.saturating_add(checksum_cost)
    }

    /// Returns whether each registered agent is selected.
    fn takes_all(&self, scope: &Scope) -> bool {
        scope.has_all_agents() && self.list.search.is_none() && self.filter.on_registered().next().is_none()
    }
}

/// Agents from which a list is made.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    /// All agents, including agent 000.
    All,
    /// The listed agents. Unknown ones are reported as failures.
    Listed(AgentList),
    /// Members of a group.
    Group(GroupName),
}

const MESSAGES: ResultMessages = ResultMessages {
    all: "All selected agents information was returned",
    some: "Some agents information was not returned",
    none: "No agents information was returned",
};

/// Rows of a page, and the number of rows on all pages.
type Found<'a> = (Vec<Row<'a>>, usize);

/// A request for a list of all agents.
#[derive(Clone, Copy)]
struct Request<'a> {
    control: &'a Control,
    /// Agent 000, if it is selected.
    manager: Option<Row<'a>>,
    scope: &'a Scope,
    filter: &'a Filter,
    list: &'a List<Field>,
}

impl<'a> Request<'a> {
    fn new(control: &'a Control, manager: Option<Row<'a>>, params: &'a AgentParams, scope: &'a Scope) -> Self {
        let request = Self { control, manager, scope, filter: &params.filter, list: &params.list };
        Self { manager: manager.filter(request.is_selected()), ..request }
    }

    fn is_selected(&self) -> impl Fn(&Row<'a>) -> bool + use<'a> {
        is_selected(self.control, self.scope, self.filter, AgentSearch::of(self.list))
    }

    /// Returns the rows in order of their ids.
    fn all(&self) -> impl Iterator<Item = Row<'a>> + use<'a> {
        let control = self.control;
        self.manager.into_iter().chain(control.agents().iter().map(move |agent| Row::Agent(agent, control)))
    }

    /// Checks each of the rows, which are in order of their ids.
    fn scan(&self, rows: impl Iterator<Item = Row<'a>>) -> Found<'a> {
        let mut read = self.filter.queried();
        read.extend(self.list.sort.iter().map(|sort| sort.fields[0]));
        read.extend(self.list.search.iter().flat_map(|_| OWN_TEXTS));
        read.sort_unstable();
        read.dedup();
        select(read_ahead(rows, &read).filter(self.is_selected()), self.list)
    }
}

/// Returns a list of agents. Agent 000 has this version. With `index`, the call can block.
///
/// # Errors
/// If the response cannot be serialized.
pub(crate) fn list(
    view: &View,
    version: AgentVersion,
    source: &Source,
    params: &AgentParams,
    scope: &Scope,
    index: Option<&IndexCache>,
) -> Result<ApiResponse<Items<api::Agent>>, Problem> {
    let control = &view.control;
    let manager = Manager::of(control, version);
    let mut failures = FailedItems::default();
    let AgentParams { filter, list } = params;
    let is_selected = is_selected(control, scope, filter, AgentSearch::of(list));
    let fields = match (&list.select, list.distinct) {
        (None, _) => Fields::of(Field::DEFAULT),
        (Some(fields), true) => Fields::of(fields),
        (Some(fields), false) => Fields::of(fields).with(Field::Id),
    };
    let manager_row = manager.as_ref().map(Row::Manager);
    let (rows, total) = match source {
        Source::All => {
            let request = Request::new(control, manager_row, params, scope);
            let found = request.page_by_counters().or_else(|| request.page_by_index(index?));
            found.unwrap_or_else(|| request.scan(request.all()))
        }
        Source::Listed(ids) => {
            let mut rows = Vec::with_capacity(ids.ids.len());
            let AgentList { ids, beyond } = ids.permitted(control, scope, &mut failures)?;
            for id in &ids {
                match (*id == AgentId::MANAGER, control.agents().get(*id)) {
                    (true, _) => rows.extend(manager_row),
                    (false, Some(agent)) => rows.push(Row::Agent(agent, control)),
                    (false, None) => failures.add(ErrorCode::UnknownAgent, id),
                }
            }
            beyond.iter().for_each(|id| failures.add(ErrorCode::UnknownAgent, id));
            select(rows.into_iter().filter(|row| is_selected(row)), list)
        }
        Source::Group(name) if params.takes_all(scope) && Order::of(list) == Some(Order::Id) => {
            page::members(control, name, list.page)
        }
        Source::Group(name) => {
            let members = control.agents().in_group(name).filter_map(|id| control.agents().get(id));
            select(members.map(|agent| Row::Agent(agent, control)).filter(|row| is_selected(row)), list)
        }
    };
    let items = rows.iter().map(|row| Item { row: *row, fields, count: None });
    respond(view, manager.as_ref(), items, fields, total, &failures, MESSAGES)
}

/// Returns a test for rows that the caller may read and that match the request.
pub(super) fn is_selected<'a>(
    control: &'a Control,
    scope: &'a Scope,
    filter: &'a Filter,
    search: Option<AgentSearch<'a>>,
) -> impl Fn(&Row<'a>) -> bool {
    let (now, sees_all) = (control.clock(), scope.has_all_agents());
    let takes_all = sees_all && filter.is_empty() && search.is_none();
    move |row| {
        takes_all
            || (sees_all || scope.allows(row.resource()))
                && filter.accepts(row, now)
                && search.as_ref().is_none_or(|search| search.keeps(row))
    }
}

/// Number of rows in a block.
const AHEAD: usize = 64;

/// Returns the same rows, but loads them into the cache in blocks, with the fields for filter and sort.
///
/// Most records are not in the CPU cache. If rows were read one by one, each read would wait for memory. Independent
/// reads wait at the same time. The text of a field depends on the record, so it is loaded in a second pass.
fn read_ahead<'a>(mut rows: impl Iterator<Item = Row<'a>>, fields: &[Field]) -> impl Iterator<Item = Row<'a>> {
    let blocks = std::iter::from_fn(move || {
        let block: Vec<Row<'a>> = rows.by_ref().take(AHEAD).collect();
        std::hint::black_box(block.iter().fold(0, |seen, row| seen ^ row.touch()));
        for field in fields {
            std::hint::black_box(block.iter().fold(0, |seen, row| seen ^ row.value(*field).touch()));
        }
        (!block.is_empty()).then_some(block)
    });
    blocks.flatten()
}

/// Returns the rows of the page, and the total number of rows.
fn select<'a>(rows: impl Iterator<Item = Row<'a>>, list: &List<Field>) -> Found<'a> {
    if list.distinct {
        return distinct(rows, list);
    }
    let Some(sort) = &list.sort else {
        return page_of(rows, list.page);
    };
    let (ordered, total) = in_order(rows, sort, list.page.end());
    (list.page.of(ordered.into_iter()).collect(), total)
}

/// Returns the page of rows that are already in order, and counts all rows.
fn page_of<'a>(rows: impl Iterator<Item = Row<'a>>, page: Page) -> Found<'a> {
    let (mut kept, mut total) = (Vec::new(), 0);
    for row in rows {
        if total >= page.offset && kept.len() < page.limit {
            kept.push(row);
        }
        total += 1;
    }
    (kept, total)
}

/// Returns the first `count` rows in the requested order, and the total number of rows.
fn in_order<'a>(rows: impl Iterator<Item = Row<'a>>, sort: &Sort<Field>, count: usize) -> Found<'a> {
    let (first, others) = (sort.fields[0], &sort.fields[1..]);
    // The rank decides most comparisons without access to the record. For rows with equal values, such as versions, the
    // key is stored and not computed again.
    let keyed = rows.map(|row| {
        let key = Key::of(&row, first);
        (key.rank(), key, row)
    });
    let (ordered, total) =
        first_in_order(keyed, count, |(left_rank, left_key, left), (right_rank, right_key, right)| {
            let by = |field: &Field| Key::of(left, *field).cmp(&Key::of(right, *field));
            let by_others = || others.iter().map(by).find(|order| order.is_ne()).unwrap_or(Ordering::Equal);
            let order = left_rank.cmp(right_rank).then_with(|| left_key.cmp(right_key)).then_with(by_others);
            let order = if sort.descending { order.reverse() } else { order };
            order.then_with(|| left.id().cmp(&right.id()))
        });
    (ordered.into_iter().map(|(_, _, row)| row).collect(), total)
}

/// Returns one row for each combination of the selected fields, and the number of combinations. Rows with a missing
/// value are left out.
#[expect(clippy::mutable_key_type, reason = "only cached values in a state can change, and no field depends on them")]
fn distinct<'a>(rows: impl Iterator<Item = Row<'a>>, list: &List<Field>) -> Found<'a> {
    let fields = DistinctRow::order(list.select.as_deref().unwrap_or(Field::DEFAULT));
    let (ordered, _) = match &list.sort {
        Some(sort) => in_order(rows, sort, usize::MAX / 2),
        None => page_of(rows, Page { offset: 0, limit: usize::MAX }),
    };
    let mut known = BTreeSet::new();
    let unlike = ordered.into_iter().filter(|row| {
        let alike = DistinctRow::new(*row, &fields);
        !alike.has_gap() && known.insert(alike)
    });
    page_of(unlike, list.page)
}

/// Returns an agent in the format of lists, with its labels.
pub(crate) fn one<'a>(control: &'a Control, agent: &'a Agent) -> impl Serialize + 'a {
    Item { row: Row::Agent(agent, control), fields: Fields::ALL, count: None }
}

/// Splits the agents into those that match the filter and those that do not.
pub(crate) fn split<'a>(
    control: &'a Control,
    agents: impl Iterator<Item = &'a Agent>,
    filter: &Filter,
) -> (Vec<AgentId>, Vec<AgentId>) {
    let now = control.clock();
    agents.map(|agent| (agent.id, filter.accepts(&Row::Agent(agent, control), now))).fold(
        (Vec::new(), Vec::new()),
        |(mut met, mut unmet), (id, accepted)| {
            if accepted {
                met.push(id)
            } else {
                unmet.push(id)
            }
            (met, unmet)
        },
    )
}
