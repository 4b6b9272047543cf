//! Translates the conditions of a list into operations on the index.

use muster_control::{Agent, Resource};

use super::Request;
use crate::agent_index::{AgentIndex, Facet, Mask};
use crate::list::Search;
use crate::routes::agents::column_search::ColumnSearch;
use crate::routes::agents::field::Field;
use crate::routes::agents::filter::{Condition, ValueTest};
use crate::routes::agents::row::{NOT_SYNCED, Row, Value};
use crate::routes::agents::search::{AgentSearch, is_within_part, searched_fields};

/// Largest number of parts of a search with wildcards that are searched in the index.
const MAX_LITERALS: usize = 3;

/// The conditions of a request that the index can check.
pub(super) struct IndexPlan<'a> {
    request: Request<'a>,
    /// By facet.
    on_classes: [Vec<&'a Condition>; Facet::ALL.len()],
    on_ids: Vec<&'a ValueTest>,
    contained: Option<&'a ColumnSearch>,
    /// Searches without wildcards that each result must match.
    literals: Vec<Search>,
    /// Whether these are all conditions. Otherwise the records of the candidates must be checked.
    pub(super) is_exact: bool,
}

impl<'a> IndexPlan<'a> {
    /// Returns `None` if the index cannot exclude any agent.
    pub(super) fn new(request: &Request<'a>) -> Option<Self> {
        let (on_classes, on_ids, literals) = Default::default();
        let mut plan = Self { request: *request, on_classes, on_ids, contained: None, literals, is_exact: true };
        // While a version is staged, members of a class can differ in whether they have their files.
        let is_staged = request.control.has_staged_versions();
        for condition in request.filter.on_registered() {
            let fields = condition.fields();
            let is_individual = is_staged && fields.contains(&Field::GroupConfigStatus);
            match (condition, facet(&fields).filter(|_| !is_individual)) {
                (Condition::Contained(search), _) => plan.contained = Some(search),
                (Condition::Value(Field::Id, test), _) => plan.on_ids.push(test),
                (_, Some(facet)) => plan.on_classes[facet as usize].push(condition),
                (_, None) => plan.is_exact = false,
            }
        }
        if let Some(search) = &request.list.search {
            // With wildcards, the index finds too many agents, so it cannot find the others.
            let literals = search.literals();
            let is_individual = is_staged && literals.iter().any(|literal| literal.is_in(NOT_SYNCED));
            let is_usable = !literals.is_empty()
                && !is_individual
                && (search.keeps(true) || !search.has_wildcards())
                && literals.iter().all(is_within_part);
            plan.is_exact &= is_usable && !search.has_wildcards();
            if is_usable {
                plan.literals = literals.into_iter().take(MAX_LITERALS).collect();
            }
        }
        let has_conditions = !plan.on_ids.is_empty() || plan.on_classes.iter().any(|conditions| !conditions.is_empty());
        let has_texts = plan.contained.is_some() || !plan.literals.is_empty();
        (has_conditions || has_texts || !request.scope.has_all_agents()).then_some(plan)
    }

    /// Returns the agents that the caller may read, and that meet the conditions of the plan.
    pub(super) fn candidates(&self, index: &AgentIndex) -> Mask {
        let Request { control, scope, list, .. } = self.request;
        let now = control.clock();
        let mut rows = if scope.has_all_agents() {
            index.filled(true)
        } else if scope.names_agents() {
            index.by_id(Facet::Files, |id, alike| scope.allows(Resource::Agent(id, &alike.groups)))
        } else {
            index.by_class(Facet::Files, |agent| scope.allows(agent.as_resource()))
        };
        for (facet, conditions) in Facet::ALL.into_iter().zip(&self.on_classes).filter(|(_, all)| !all.is_empty()) {
            let meets = |agent: &Agent| conditions.iter().all(|each| each.accepts(&Row::Agent(agent, control), now));
            rows = rows.and(index.by_class(facet, meets));
        }
        if !self.on_ids.is_empty() {
            let meets = |id, _: &Agent| self.on_ids.iter().all(|test| test.accepts(Value::Id(id), now));
            rows = rows.and(index.by_id(Facet::Files, meets));
        }
        if let Some(search) = self.contained {
            rows = rows.and(search.rows(index, control));
        }
        let has_numbers = list.search.as_ref().is_some_and(|search| search.is_numeric() || search.number().is_some());
        self.literals
            .iter()
            .map(|search| AgentSearch::new(search, searched_fields(list)).rows(index, control, has_numbers))
            .fold(rows, Mask::and)
    }
}

/// Returns the facet that has all these fields.
fn facet(fields: &[Field]) -> Option<Facet> {
    let facet = fields.first()?.facet()?;
    fields.iter().all(|field| field.facet() == Some(facet)).then_some(facet)
}
