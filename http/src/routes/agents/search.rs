//! Search in all fields of agents (`docs/internals/wazuh-api.md`, section 1.7).
//!
//! A search reads no field that cannot match, and compares a text that many agents share only once.

use std::array;
use std::cell::Cell;

use muster_control::{Agent, Control, GroupName, Uname};

use super::field::Field;
use super::row::{NOT_SYNCED, Row, Value};
use crate::agent_index::{AgentIndex, Facet, Mask, OwnText};
use crate::list::{Digits, List, Search};

/// Fields with texts that differ between agents. The search begins with the name, which matches most often.
pub(super) const OWN_TEXTS: [Field; 3] = [Field::Name, Field::Ip, Field::OsUname];

/// Number of shared texts whose results are stored.
const SLOTS: usize = 128;

/// A search in agents that are in memory for `'a`.
pub(super) struct AgentSearch<'a> {
    search: &'a Search,
    /// Other fields than [`OWN_TEXTS`] that can contain the search text.
    shared: Vec<Field>,
    texts: Box<Results<'a, u8>>,
    groups: Box<Results<'a, GroupName>>,
    /// See [`is_within_part`].
    is_within_part: bool,
}

impl<'a> AgentSearch<'a> {
    /// Prepares the search of a list, if it has one.
    pub(super) fn of(list: &'a List<Field>) -> Option<Self> {
        list.search.as_ref().map(|search| Self::new(search, searched_fields(list)))
    }

    /// Prepares a search in [`OWN_TEXTS`] and these fields.
    pub(super) fn new(search: &'a Search, fields: &[Field]) -> Self {
        let can_match = |field: &Field| match field {
            Field::Id => search.number().is_some(),
            Field::LastEvent | Field::OfflineReason | Field::OfflineSince => false,
            Field::StatusCode | Field::DateAdd | Field::LastKeepAlive | Field::DisconnectionTime => search.is_numeric(),
            // Its value depends on the checksums of the agent's files, which take time. "synced" is part of this text.
            Field::GroupConfigStatus => search.is_in(NOT_SYNCED),
            field => !OWN_TEXTS.contains(field),
        };
        let shared = fields.iter().copied().filter(can_match).collect();
        Self { search, shared, texts: Box::default(), groups: Box::default(), is_within_part: is_within_part(search) }
    }

    /// Returns whether an agent is part of the list.
    pub(super) fn keeps(&self, row: &Row<'a>) -> bool {
        let has_own = || {
            OWN_TEXTS.iter().any(|field| match row.value(*field) {
                Value::Text(text) => self.search.is_in(text),
                other => self.is_in(other),
            })
        };
        self.search.keeps(has_own() || self.shared.iter().any(|field| self.is_in(row.value(*field))))
    }

    /// Returns the rows of the index that are part of the list. [`is_within_part`] must be true for the search. Ids and
    /// times count only `with_numbers`.
    pub(super) fn rows(&self, index: &'a AgentIndex, control: &'a Control, with_numbers: bool) -> Mask {
        let text = self.search.as_literal().expect("the search has no wildcards");
        let own = [OwnText::Name, OwnText::Address, OwnText::Others].into_iter().map(|own| index.by_text(own, text));
        let is_searched = |facet: &Facet| self.shared.iter().any(|field| field.facet() == Some(*facet));
        let shared = Facet::ALL.into_iter().filter(is_searched).map(|facet| {
            let fields = self.shared.iter().filter(|field| field.facet() == Some(facet));
            let is_found = |agent: &'a Agent| {
                let row = Row::Agent(agent, control);
                fields.clone().any(|field| self.is_in(row.value(*field)))
                    || (facet == Facet::System && row.uname().is_some_and(|uname| self.is_around_host(uname)))
            };
            index.by_class(facet, is_found)
        });
        let numbers = with_numbers.then(|| {
            let (id, digits) = (self.search.number(), Digits::new(text));
            let has_digits = |secs: u64| digits.is_some_and(|digits| digits.is_in(secs, 0));
            index.by_record(|agent, disconnection| {
                id == Some(agent.id.get().into())
                    || has_digits(agent.registered_at.as_secs())
                    || control.latest_keepalive(agent).is_some_and(|at| has_digits(at.as_secs()))
                    || disconnection.is_some_and(has_digits)
            })
        });
        let found = own.chain(shared).chain(numbers).fold(index.filled(false), Mask::or);
        if self.search.keeps(true) { found } else { found.complement() }
    }

    fn is_in(&self, value: Value<'a>) -> bool {
        match value {
            Value::Missing => false,
            Value::Id(id) => self.search.number() == Some(id.get().into()),
            Value::Number(number) => self.search.is_in_number(number.into()),
            Value::At(at) => self.search.is_in_number(at.as_secs()),
            Value::Text(text) => self.texts.of(text.as_bytes(), || self.search.is_in(text)),
            Value::Uname(uname) if self.is_within_part => {
                self.search.is_in(uname.parts()[1]) || self.is_around_host(uname)
            }
            Value::Uname(uname) => self.search.is_in(&uname.to_text()),
            Value::Groups(names) => self.groups.of(names, || self.search.is_in(&joined(names))),
            Value::Labels(labels) => labels.any(|text| self.search.is_in(text)),
        }
    }

    /// Returns whether the shared parts of the output of `uname` contain the search text.
    fn is_around_host(&self, uname: Uname<'a>) -> bool {
        let [before, _, after] = uname.parts();
        // Their addresses are close, so they would replace each other's results.
        let (short, long) = if before.len() < after.len() { (before, after) } else { (after, before) };
        self.search.is_in(short) || self.is_in(Value::Text(long))
    }
}

/// Returns the fields in which a list searches. Labels count only if the client selects them.
pub(super) fn searched_fields(list: &List<Field>) -> &'static [Field] {
    if list.select.iter().flatten().any(|field| *field == Field::Labels) { Field::ALL } else { Field::DEFAULT }
}

/// Returns whether each match in the output of `uname` is within one of its [`Uname::parts`]. The host name is between
/// `|` and ` |`.
pub(super) fn is_within_part(search: &Search) -> bool {
    search.as_literal().is_some_and(|text| !text.contains('|') && !text.ends_with(' '))
}

/// Results for the latest shared texts or lists of groups. They are found by their address, which is the same for all
/// agents that share them.
struct Results<'a, T>([Cell<Option<Result<'a, T>>>; SLOTS]);

/// A text or list, and whether the search was found in it.
type Result<'a, T> = (&'a [T], bool);

impl<T> Default for Results<'_, T> {
    fn default() -> Self {
        Self(array::from_fn(|_| Cell::new(None)))
    }
}

impl<'a, T> Results<'a, T> {
    fn of(&self, value: &'a [T], search: impl FnOnce() -> bool) -> bool {
        let slot = &self.0[value.as_ptr().addr() / 16 % SLOTS]; // allocations start at multiples of 16
        match slot.get() {
            Some((known, is_found)) if std::ptr::eq(known, value) => is_found,
            _ => {
                let is_found = search();
                slot.set(Some((value, is_found)));
                is_found
            }
        }
    }
}

fn joined(names: &[GroupName]) -> String {
    names.iter().map(GroupName::as_str).collect::<Vec<_>>().join(",")
}
