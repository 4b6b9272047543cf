//! Filters for agents (`docs/reference/wazuh-api.md`, sections 2.2 and 2.4).

use muster_control::{AgentVersion, Control, Millis, Status, Timestamp};

use super::column_search::ColumnSearch;
use super::field::Field;
use super::row::{Row, Value};
use crate::list::address::Address;
use crate::list::query_language::Database;
use crate::openapi::schema::like;
use crate::request::format;
use crate::request::format::Format;
use crate::request::query::Query;
use crate::response::problem::Problem;

/// Values of the parameter `status`.
pub(crate) const STATUSES: [(&str, Status); 4] = [
    ("active", Status::Active),
    ("pending", Status::Pending),
    ("never_connected", Status::NeverConnected),
    ("disconnected", Status::Disconnected),
];

/// Names of agents. The format also accepts texts that match no agent, as Wazuh does.
const NAME: Format = Format {
    name: "text of letters, digits, blanks and , - . + : _ %",
    accepts: |text| text.split('%').all(format::ALPHANUMERIC.accepts),
    schema: || like(r"^[\w\s,.+:%-]+$", "web-01"),
};

/// Parameters that compare a field with a text, and the format of the text. Agents can report any text.
const TEXTS: [(&str, Field, Format); 9] = [
    ("os.platform", Field::OsPlatform, format::ANY),
    ("os.version", Field::OsVersion, format::ANY),
    ("os.name", Field::OsName, format::ANY),
    ("manager", Field::Manager, format::ANY),
    ("version", Field::Version, format::ANY),
    ("node_name", Field::NodeName, format::NAMES),
    ("name", Field::Name, NAME),
    ("ip", Field::Ip, format::ANY),
    ("registerIP", Field::RegisterIp, format::ANY),
];

/// Value of one of the [`TEXTS`].
#[derive(Clone, Debug, PartialEq)]
enum TextCondition {
    /// This text, in lower case. ASCII letters match in upper and lower case.
    Text(String),
    /// Any spelling of this address.
    Address(Address),
}

impl TextCondition {
    fn new(field: Field, text: &str) -> Self {
        match (field, Address::parse(text)) {
            (Field::Ip | Field::RegisterIp, Some(address)) => Self::Address(address),
            (Field::Version, _) => Self::Text(version(text).to_ascii_lowercase()),
            _ => Self::Text(text.to_ascii_lowercase()),
        }
    }

    fn is(&self, text: &str) -> bool {
        match self {
            Self::Text(expected) => expected.eq_ignore_ascii_case(text),
            Self::Address(address) => address.is(text),
        }
    }
}

/// Conditions of special lists. Agent 000 is in none of these lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Only {
    /// Agents without a group.
    WithoutGroup,
    /// Agents with an earlier version than this one.
    OlderThan(AgentVersion),
}

/// Conditions on an agent. All of them must be met.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Filter {
    /// Condition of a special list.
    only: Option<Only>,
    /// The agent has one of these statuses.
    statuses: Option<Vec<Status>>,
    /// The agent was last seen at least this long ago.
    older_than: Option<Millis>,
    /// The agent is a member of this group.
    group: Option<String>,
    /// Whether the agent has the current files of its groups.
    synced: Option<String>,
    /// Fields with this value.
    texts: Vec<(Field, TextCondition)>,
    /// Text that a column contains.
    contained: Option<ColumnSearch>,
    /// Condition in the query language.
    conditions: Option<Database<Field>>,
}

impl Filter {
    /// Parses the conditions that operations for listing, counting and deleting share.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take(query: &mut Query) -> Result<Self, Problem> {
        let mut texts = Vec::new();
        for (name, field, format) in TEXTS {
            texts.extend(query.parsed(name, format, |text| Ok((field, TextCondition::new(field, text))))?);
        }
        Ok(Self { group: query.lower_case("group", format::GROUP_NAME)?, texts, ..Self::take_conditions(query)? })
    }

    /// Parses the query, which all lists of agents support.
    ///
    /// # Errors
    /// If the query is invalid.
    pub(crate) fn take_conditions(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { conditions: Database::take(query, Field::queried)?, ..Self::default() })
    }

    /// Adds the condition of a special list.
    pub(crate) fn only(self, only: Only) -> Self {
        Self { only: Some(only), ..self }
    }

    /// Returns a filter that contains only a query.
    ///
    /// # Errors
    /// If the query is invalid or empty.
    pub(crate) fn of_query(text: &str) -> Result<Self, Problem> {
        let conditions = Database::parse(text, Field::queried)?;
        let conditions = conditions.ok_or_else(|| Problem::schema("the query is empty"))?;
        Ok(Self { conditions: Some(conditions), ..Self::default() })
    }

    /// Parses the conditions of `GET /groups/{group_id}/agents`.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take_statuses(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { statuses: query.words("status", &STATUSES)?, ..Self::take_conditions(query)? })
    }

    /// Parses the conditions of `GET /agents`.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take_for_list(query: &mut Query) -> Result<Self, Problem> {
        let synced = query.word("group_config_status", &[("synced", "synced"), ("not synced", "not synced")])?;
        Ok(Self {
            statuses: query.words("status", &STATUSES)?,
            older_than: query.timeframe("older_than")?.filter(|secs| *secs > 0).map(Millis::from_secs),
            synced: synced.map(str::to_owned),
            contained: ColumnSearch::take(query)?,
            ..Self::take(query)?
        })
    }

    /// Checks whether an agent meets all conditions at the time `now`.
    pub(crate) fn accepts(&self, row: &Row<'_>, now: Timestamp) -> bool {
        self.only.is_none_or(|only| only.is_met_by(row))
            && self.statuses.as_ref().is_none_or(|statuses| has_status(row, statuses))
            && self.older_than.is_none_or(|duration| is_older(row, duration, now))
            && self.synced.as_ref().is_none_or(|expected| row.text(Field::GroupConfigStatus) == Some(expected))
            && self.group.as_ref().is_none_or(|group| is_member(row, group))
            && self.texts.iter().all(|(field, expected)| row.text(*field).is_some_and(|text| expected.is(text)))
            && self.contained.as_ref().is_none_or(|search| search.finds(row))
            && self.conditions.as_ref().is_none_or(|conditions| do_hold(conditions, row, now))
    }

    /// Returns the fields in the query. For a search, it adds the texts that differ between agents.
    pub(crate) fn queried(&self) -> Vec<Field> {
        let mut fields = self.conditions.as_ref().map(Database::fields).unwrap_or_default();
        fields.extend(self.contained.iter().flat_map(|_| [Field::Name, Field::Ip]));
        fields
    }

    /// Checks whether the filter has no conditions.
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Checks whether there are conditions other than status and age. The state machine can check only these two.
    pub(crate) fn has_texts(&self) -> bool {
        self.only.is_some()
            || self.group.is_some()
            || self.synced.is_some()
            || !self.texts.is_empty()
            || self.contained.is_some()
            || self.conditions.is_some()
    }

    /// Checks whether the filter has a condition on the status.
    pub(crate) fn has_statuses(&self) -> bool {
        self.statuses.is_some()
    }

    /// Returns the number of matching registered agents, if the state has counted them. Agent 000 is not included.
    pub(crate) fn count(&self, control: &Control) -> Option<usize> {
        if self.has_texts() || self.older_than.is_some() {
            return None;
        }
        let counters = control.agents().counters();
        Some(match &self.statuses {
            None => control.agents().len(),
            Some(statuses) => {
                let expected = Status::ALL.into_iter().filter(|status| statuses.contains(status));
                expected.map(|status| counters.status(status) as usize).sum()
            }
        })
    }
}

impl Only {
    fn is_met_by(self, row: &Row<'_>) -> bool {
        match (self, row) {
            (_, Row::Manager(_)) => false,
            (Self::WithoutGroup, Row::Agent(agent, _)) => agent.groups.is_empty(),
            (Self::OlderThan(version), row) => {
                let is_older =
                    |reported: &str| reported.parse::<AgentVersion>().ok().is_none_or(|reported| reported < version);
                row.text(Field::Version).is_some_and(is_older)
            }
        }
    }
}

fn has_status(row: &Row<'_>, statuses: &[Status]) -> bool {
    match row {
        Row::Agent(agent, _) => statuses.contains(&agent.shown_status()),
        Row::Manager(_) => statuses.contains(&Status::Active),
    }
}

/// Checks the query. If it contains a condition on a date, it never matches agent 000.
fn do_hold(conditions: &Database<Field>, row: &Row<'_>, now: Timestamp) -> bool {
    match row {
        Row::Agent(..) => conditions.hold(row, now),
        Row::Manager(_) => !conditions.has_dates() && conditions.hold(row, now),
    }
}

/// Checks the age. It never matches agent 000.
fn is_older(row: &Row<'_>, duration: Millis, now: Timestamp) -> bool {
    match row {
        Row::Agent(agent, control) => {
            let sign = match agent.status {
                Status::NeverConnected => agent.registered_at,
                Status::Pending | Status::Active | Status::Disconnected => {
                    control.latest_keepalive(agent).unwrap_or(agent.registered_at)
                }
            };
            now.since(sign) >= duration
        }
        Row::Manager(_) => false,
    }
}

fn is_member(row: &Row<'_>, group: &str) -> bool {
    match row.value(Field::Group) {
        Value::Groups(names) => names.iter().any(|name| name.as_str().eq_ignore_ascii_case(group)),
        _ => false,
    }
}

/// Converts `4.9.0`, `v4.9.0`, `wazuh 4.9.0` and `Wazuh v4.9.0` to the stored format. Other texts stay unchanged and
/// match no agent.
fn version(text: &str) -> String {
    let lower = text.trim().to_ascii_lowercase();
    let number = lower.strip_prefix("wazuh ").unwrap_or(&lower);
    let number = number.strip_prefix('v').unwrap_or(number);
    if number.split('.').count() == 3 && number.split('.').all(|part| part.parse::<u32>().is_ok()) {
        format!("Wazuh v{number}")
    } else {
        text.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_normalized() {
        for text in ["4.9.0", "v4.9.0", "wazuh 4.9.0", "Wazuh v4.9.0"] {
            assert_eq!(version(text), "Wazuh v4.9.0", "{text}");
        }
        assert_eq!(version("latest"), "latest");
    }

    #[test]
    fn an_age_of_zero_is_no_condition() {
        let filter = Filter::take_for_list(&mut Query::parse(Some("older_than=0s")).unwrap()).unwrap();
        assert_eq!(filter, Filter::default());
    }

    #[test]
    fn only_known_statuses_parse_in_either_case() {
        let take = |raw| Filter::take_for_list(&mut Query::parse(Some(raw)).unwrap());
        assert_eq!(take("status=ACTIVE,pending").unwrap().statuses, Some(vec![Status::Active, Status::Pending]));
        for raw in ["status=gone", "status=all", "status=", "group=all", "name=a/b", "node_name=a b"] {
            assert!(take(raw).is_err(), "{raw}");
        }
    }
}
