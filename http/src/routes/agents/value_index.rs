//! Pages of all agents, sorted by a field for which the state counts the values.

use std::collections::BTreeMap;

use muster_control::{Control, NodeId, Status};

use super::field::Field;
use super::row::{Row, UNKNOWN_NODE, Value, reported, system_value};
use super::sort_key::Key;
use crate::list::{Page, Sort};

/// Returns a page of all agents, and their total number. `rows` must be sorted by id. Returns `None` if the state does
/// not count the values of the sort field.
///
/// The counts determine the position of the agents with each value. Therefore agents need not be compared, and the scan
/// ends when the page is full.
pub(super) fn page_by_value<'a>(
    control: &'a Control,
    manager: Option<Row<'a>>,
    mut rows: impl Iterator<Item = Row<'a>>,
    sort: &Sort<Field>,
    page: Page,
) -> Option<(Vec<Row<'a>>, usize)> {
    let [field] = sort.fields[..] else { return None };
    let mut counts = BTreeMap::new();
    let own = manager.map(|row| (row.value(field), 1));
    for (value, count) in counted(control, field)?.into_iter().chain(own) {
        counts.entry(Key::of_value(field, value)).or_insert((value, 0)).1 += count as usize;
    }
    let mut in_order: Vec<_> = counts.into_values().collect();
    if sort.descending {
        in_order.reverse();
    }
    // Position of the next agent with each value.
    let (mut places, mut total) = (BTreeMap::new(), 0);
    for (value, count) in in_order {
        places.insert(Key::exact(value), total);
        total += count;
    }

    let on_page = page.offset.min(total)..page.end().min(total);
    let mut found = Vec::with_capacity(on_page.len());
    while found.len() < on_page.len() {
        let row = rows.next()?;
        let place = places.get_mut(&Key::exact(row.value(field)))?;
        if on_page.contains(place) {
            found.push((*place, row));
        }
        *place += 1;
    }
    found.sort_unstable_by_key(|(place, _)| *place);
    Some((found.into_iter().map(|(_, row)| row).collect(), total))
}

/// Returns the values of a field and the number of registered agents for each. Values can occur several times.
pub(super) fn counted(control: &Control, field: Field) -> Option<Vec<(Value<'_>, u32)>> {
    let counters = control.agents().counters();
    match field {
        Field::Status => Some(Status::ALL.map(|status| (Value::Text(status.as_str()), counters.status(status))).into()),
        Field::NodeName => {
            let name = |owner: Option<NodeId>| control.node(owner?).map(|node| node.name.as_str());
            Some(
                counters
                    .owners()
                    .map(|(owner, count)| (Value::Text(name(owner).unwrap_or(UNKNOWN_NODE)), count))
                    .collect(),
            )
        }
        Field::Version => Some(
            counters
                .versions()
                .map(|(version, count)| (reported(version).map_or(Value::Missing, Value::Text), count))
                .collect(),
        ),
        Field::OsArch
        | Field::OsBuild
        | Field::OsCodename
        | Field::OsMajor
        | Field::OsMinor
        | Field::OsName
        | Field::OsPlatform
        | Field::OsVersion => {
            Some(counters.systems().map(|(system, count)| (system_value(system, None, field), count)).collect())
        }
        _ => None,
    }
}
