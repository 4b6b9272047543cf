//! Combinations of field values, with the number of agents for each.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use muster_api::Items;
use muster_api::wazuh::overview::AgentCombination;
use muster_control::{AgentVersion, Scope};
use muster_raft::View;

use super::distinct_row::DistinctRow;
use super::field::{Field, Fields};
use super::filter::Filter;
use super::list::is_selected;
use super::list_response::respond;
use super::row::{Count, Item, Manager, Row};
use super::search::AgentSearch;
use super::sort_key::Key;
use crate::list::{Overflow, Page, Search, Sort, select};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::problem::Problem;

/// Parameters of a list of combinations.
#[derive(Clone, Debug)]
pub(crate) struct CombinationParams {
    /// Fields to combine.
    fields: Vec<Field>,
    filter: Filter,
    search: Option<Search>,
    sort: Option<Sort<By>>,
    page: Page,
}

/// Sort key for combinations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum By {
    Count,
    Field(Field),
}

impl CombinationParams {
    /// Parses the parameters.
    ///
    /// # Errors
    /// If a parameter is invalid, or if the sort field is not one of the combined fields.
    pub(crate) fn take(query: &mut Query) -> Result<Self, Problem> {
        let combinable = |name: &str| Field::named(name).filter(|field| Field::DEFAULT.contains(field));
        let fields = select::take(query, "fields", combinable)?.unwrap_or_else(|| Field::DEFAULT.to_vec());
        let by = |name: &str| match (name, Field::named(name)) {
            ("count", _) => Some(By::Count),
            (_, field) => field.filter(|field| fields.contains(field)).map(By::Field),
        };
        Ok(Self {
            sort: Sort::take(query, by)?,
            filter: Filter::take_conditions(query)?,
            search: Search::take(query)?,
            page: Page::take(query, Overflow::Refused)?,
            fields,
        })
    }
}

/// Agents with the same values.
struct Combination<'a> {
    /// The first of these agents.
    row: Row<'a>,
    count: Count,
}

/// Returns the combinations. By default they are in the order of their lowest agent ids. The total is the number of
/// agents, as in Wazuh. Agent 000 has this version.
///
/// # Errors
/// If the response cannot be serialized.
pub(crate) fn combinations(
    view: &View,
    version: AgentVersion,
    params: &CombinationParams,
    scope: &Scope,
    messages: ResultMessages,
) -> Result<ApiResponse<Items<AgentCombination>>, Problem> {
    let control = &view.control;
    let manager = Manager::of(control, version);
    let agents = control.agents().iter().map(|agent| Row::Agent(agent, control));
    let rows = manager.iter().map(Row::Manager).chain(agents);
    let search = params.search.as_ref().map(|search| AgentSearch::new(search, Field::DEFAULT));
    let is_selected = is_selected(control, scope, &params.filter, search);
    let compared = DistinctRow::order(&params.fields);
    let (mut places, mut combinations, mut total) = (BTreeMap::new(), Vec::<Combination<'_>>::new(), 0);
    for row in rows.filter(|row| is_selected(row)) {
        total += 1;
        let place = *places.entry(DistinctRow::new(row, &compared)).or_insert(combinations.len());
        match combinations.get_mut(place) {
            Some(known) => known.count = known.count.saturating_add(1),
            None => combinations.push(Combination { row, count: Count::MIN }),
        }
    }
    drop(places);
    if let Some(sort) = &params.sort {
        combinations.sort_by(|left, right| {
            let by = |by: &By| match by {
                By::Count => left.count.cmp(&right.count),
                By::Field(field) => Key::of(&left.row, *field).cmp(&Key::of(&right.row, *field)),
            };
            let order = sort.fields.iter().map(by).find(|order| order.is_ne()).unwrap_or(Ordering::Equal);
            if sort.descending { order.reverse() } else { order }
        });
    }
    let fields = Fields::of(&params.fields);
    let items = params.page.of(combinations.iter());
    let items = items.map(|combination| Item { row: combination.row, fields, count: Some(combination.count) });
    respond(view, manager.as_ref(), items, fields, total, &FailedItems::default(), messages)
}
