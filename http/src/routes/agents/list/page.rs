//! Finds the page of a list of all agents without a scan: from the counters of the state, or from the index.

use std::ops::Bound;
use std::ops::Bound::{Excluded, Included, Unbounded};

use muster_control::{AgentId, Control, GroupName};

use super::index_plan::IndexPlan;
use super::{Found, Request, read_ahead, select};
use crate::agent_index::IndexCache;
use crate::list::{List, Page};
use crate::routes::agents::field::Field;
use crate::routes::agents::filter::Condition;
use crate::routes::agents::row::{Row, Value};
use crate::routes::agents::value_index::{counted, page_by_value};

/// Largest number of agents that are read to fill a page whose total is known. If the matches are rarer, the index
/// finds them faster.
const MAX_WALK: usize = 10_000;

/// An order in which the state has the agents.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Id,
    Name { descending: bool },
}

impl Order {
    /// Returns the order of a list, if the state has it and each agent is an item.
    pub(super) fn of(list: &List<Field>) -> Option<Self> {
        match list.sort.as_ref().map(|sort| (&sort.fields[..], sort.descending)) {
            _ if list.distinct => None,
            None | Some(([Field::Id], false)) => Some(Self::Id),
            Some(([Field::Name], descending)) => Some(Self::Name { descending }),
            Some(_) => None,
        }
    }
}

impl<'a> Request<'a> {
    /// Returns the page if the state has counted the matching agents.
    pub(super) fn page_by_counters(&self) -> Option<Found<'a>> {
        let Self { control, manager, scope, filter, list } = *self;
        if !scope.has_all_agents() || list.search.is_some() || list.distinct {
            return None;
        }
        let conditions: Vec<&Condition> = filter.on_registered().collect();
        let own = usize::from(manager.is_some());
        let Some(first) = conditions.first() else {
            let Some(order) = Order::of(list) else {
                let sort = list.sort.as_ref()?;
                return page_by_value(control, manager, read_ahead(self.all(), &sort.fields), sort, list.page);
            };
            return Some((list.page.of(self.in_order(order)).collect(), control.agents().len() + own));
        };
        let (order, (field, _)) = (Order::of(list)?, first.on_one_field()?);
        let test = |condition: &&'a Condition| condition.on_one_field().filter(|(of, _)| *of == field);
        let tests: Vec<_> = conditions.iter().map(test).collect::<Option<_>>()?;
        let accepts = |value: Value<'_>| tests.iter().all(|(_, test)| test.accepts(value, control.clock()));
        if let [(_, test)] = tests[..]
            && field == Field::Group
            && test.is_membership()
        {
            // Names of groups can differ only in case. The state does not count the members of several groups.
            let is_meant = |(name, _): &(&GroupName, usize)| accepts(Value::Groups(std::slice::from_ref(*name)));
            let groups: Vec<_> = control.agents().group_lens().filter(is_meant).collect();
            return match groups[..] {
                [] => Some((Vec::new(), 0)),
                [(group, _)] if order == Order::Id => Some(members(control, group, list.page)),
                [(_, total)] => self.walk(order, total),
                _ => None,
            };
        }
        let counts = counted(control, field)?.into_iter().filter(|(value, _)| accepts(*value));
        self.walk(order, counts.map(|(_, count)| count as usize).sum::<usize>() + own)
    }

    /// Returns the page if the index can exclude agents.
    pub(super) fn page_by_index(&self, cache: &IndexCache) -> Option<Found<'a>> {
        let Self { control, manager, list, .. } = *self;
        let plan = IndexPlan::new(self)?;
        let index = cache.get(control)?;
        let candidates = plan.candidates(&index);
        let ids = || manager.map(|row| row.id()).into_iter().chain(index.ids(&candidates));
        let row = |id| if id == AgentId::MANAGER { manager } else { registered(control, id) };
        if !plan.is_exact {
            return Some(self.scan(ids().filter_map(row)));
        }
        let total = candidates.count() + usize::from(manager.is_some());
        let page = match Order::of(list) {
            Some(Order::Id) => Some((cut(ids(), list.page, total).filter_map(row).collect(), total)),
            Some(order) if total > MAX_WALK => self.walk(order, total),
            _ => None,
        };
        let sorted_by = list.sort.as_ref().map_or(&[][..], |sort| &sort.fields[..1]);
        page.or_else(|| Some(select(read_ahead(ids().filter_map(row), sorted_by), list)))
    }

    /// Returns the page of `total` matches, if it ends among the first agents in this order.
    fn walk(&self, order: Order, total: usize) -> Option<Found<'a>> {
        let (page, is_selected) = (self.list.page, self.is_selected());
        let matches = self.in_order(order).take(MAX_WALK).filter(|row| is_selected(row));
        let rows: Vec<_> = cut(matches, page, total).collect();
        (rows.len() == len(page, total)).then_some((rows, total))
    }

    fn in_order(&self, order: Order) -> Box<dyn Iterator<Item = Row<'a>> + 'a> {
        match order {
            Order::Id => Box::new(self.all()),
            Order::Name { descending } => by_name(self.control, self.manager, descending),
        }
    }
}

/// Returns a page of the members of a group, in order of their ids.
pub(super) fn members<'a>(control: &'a Control, group: &GroupName, page: Page) -> Found<'a> {
    let rows = page.of(control.agents().in_group(group)).filter_map(|id| registered(control, id));
    (rows.collect(), control.agents().group_len(group))
}

fn registered(control: &Control, id: AgentId) -> Option<Row<'_>> {
    control.agents().get(id).map(|agent| Row::Agent(agent, control))
}

/// Returns the page of `total` items. It does not search for more items after the last one.
fn cut<T>(items: impl Iterator<Item = T>, page: Page, total: usize) -> impl Iterator<Item = T> {
    items.skip(page.offset).take(len(page, total))
}

fn len(page: Page, total: usize) -> usize {
    page.end().min(total).saturating_sub(page.offset)
}

/// Returns all agents in the order of their names, for which the state has an index. If names are equal, the manager
/// comes first.
fn by_name<'a>(
    control: &'a Control,
    manager: Option<Row<'a>>,
    descending: bool,
) -> Box<dyn Iterator<Item = Row<'a>> + 'a> {
    let agents = move |names: (Bound<&'a str>, Bound<&'a str>)| {
        control.agents().by_name(names).map(move |agent| Row::Agent(agent, control))
    };
    let own = manager.as_ref().and_then(|row| row.text(Field::Name)).unwrap_or_default();
    match descending {
        false => {
            let (before, after) = (agents((Unbounded, Excluded(own))), agents((Included(own), Unbounded)));
            Box::new(before.chain(manager).chain(after))
        }
        true => {
            let (before, after) = (agents((Excluded(own), Unbounded)), agents((Unbounded, Included(own))));
            Box::new(before.rev().chain(manager).chain(after.rev()))
        }
    }
}
