//! The parameters `contains` and `contains_in`: a search in the texts that a list of agents shows.

use muster_control::Control;

use super::field::Field;
use super::row::{Row, UNKNOWN_NODE, Value};
use crate::agent_index::{AgentIndex, Facet, Mask, OwnText};
use crate::list::{Contains, Digits};
use crate::request::query::Query;
use crate::response::problem::Problem;

/// Text of an agent, as people read it in a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Column {
    Name,
    /// The id with at least three digits.
    Id,
    Ip,
    /// The name of each group.
    Group,
    /// The node, if the agent has one.
    Node,
    /// The version without the name of the product, which all agents share.
    Version,
    /// Name and version of the operating system, with a space between them.
    System,
    /// Each visible label as `key=value`.
    Labels,
}

/// Values of `contains_in`.
const COLUMNS: [(&str, Column); 8] = [
    ("name", Column::Name),
    ("id", Column::Id),
    ("ip", Column::Ip),
    ("group", Column::Group),
    ("node_name", Column::Node),
    ("version", Column::Version),
    ("os", Column::System),
    ("labels", Column::Labels),
];

/// A text that one of some columns must contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ColumnSearch {
    text: Contains,
    columns: Vec<Column>,
}

impl ColumnSearch {
    /// Reads `contains` and `contains_in`. Default: the name.
    ///
    /// # Errors
    /// If a parameter is invalid, or if there are columns without a text.
    pub(super) fn take(query: &mut Query) -> Result<Option<Self>, Problem> {
        match (Contains::take(query)?, query.words("contains_in", &COLUMNS)?) {
            (None, None) => Ok(None),
            (None, Some(_)) => Err(Problem::schema("query parameter 'contains_in' needs 'contains'")),
            (Some(text), named) => {
                let named = named.unwrap_or_else(|| vec![Column::Name]);
                let is_number = text.as_str().bytes().all(|byte| byte.is_ascii_digit());
                let can_match = |column: &Column| named.contains(column) && (*column != Column::Id || is_number);
                let columns = COLUMNS.into_iter().map(|(_, column)| column).filter(can_match).collect();
                Ok(Some(Self { text, columns }))
            }
        }
    }

    /// Returns whether a column of an agent contains the text.
    pub(super) fn finds(&self, row: &Row<'_>) -> bool {
        self.columns.iter().any(|column| self.is_in(*column, row))
    }

    /// Returns the rows of the index for which [`ColumnSearch::finds`] is true.
    pub(super) fn rows(&self, index: &AgentIndex, control: &Control) -> Mask {
        let rows = self.columns.iter().map(|column| {
            let own = |text| index.by_text(text, self.text.as_str());
            let shared = |facet| index.by_class(facet, |agent| self.is_in(*column, &Row::Agent(agent, control)));
            match column {
                Column::Name => own(OwnText::Name),
                Column::Id => {
                    let digits = Digits::new(self.text.as_str());
                    index
                        .by_id(Facet::Connection, |id, _| digits.is_some_and(|digits| digits.is_in(id.get().into(), 3)))
                }
                Column::Ip => own(OwnText::Address),
                Column::Group => shared(Facet::Files),
                Column::Node => shared(Facet::Connection),
                Column::Version | Column::System => shared(Facet::System),
                Column::Labels => shared(Facet::Labels),
            }
        });
        rows.fold(index.filled(false), Mask::or)
    }

    fn is_in(&self, column: Column, row: &Row<'_>) -> bool {
        let is_in = |text: &str| self.text.is_in(text);
        match column {
            Column::Name => row.text(Field::Name).is_some_and(is_in),
            Column::Id => is_in(&row.id().to_string()),
            Column::Ip => row.text(Field::Ip).is_some_and(is_in),
            Column::Group => match row.value(Field::Group) {
                Value::Groups(names) => names.iter().any(|name| is_in(name.as_str())),
                _ => false,
            },
            Column::Node => row.text(Field::NodeName).is_some_and(|node| node != UNKNOWN_NODE && is_in(node)),
            Column::Version => row.text(Field::Version).is_some_and(|text| is_in(text.trim_start_matches("Wazuh "))),
            Column::Labels => matches!(row.value(Field::Labels), Value::Labels(labels) if labels.any(is_in)),
            Column::System => match (row.text(Field::OsName), row.text(Field::OsVersion)) {
                (Some(name), Some(version)) if self.text.as_str().contains(' ') => is_in(&format!("{name} {version}")),
                (name, version) => name.into_iter().chain(version).any(is_in),
            },
        }
    }
}
