//! Filters for agents (`docs/internals/wazuh-api.md`, sections 2.2 and 2.4).

use muster_control::comparison::Address;
use muster_control::{AgentVersion, Millis, Status, Timestamp};

use super::column_search::ColumnSearch;
use super::field::Field;
use super::row::{Row, Value};
use crate::list::query_language::{Database, check_strictly};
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
    name: "text of letters, digits, spaces and , - . + : _ %",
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

/// Largest number of parameters `label`. Each one is checked for each agent.
const MAX_LABELS: usize = 20;

/// Condition on the value of one field.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum ValueTest {
    /// The name of one of these statuses.
    Statuses(Vec<Status>),
    /// This text. ASCII letters match in upper and lower case.
    Text(String),
    /// Any spelling of this address.
    Address(Address),
    /// A list with this group.
    Member(String),
    /// Labels with this key, or with this `key=value`. ASCII letters match in upper and lower case.
    Label(String),
    /// Condition in the query language.
    Query(Database<Field>),
}

impl ValueTest {
    /// Returns the test for one of the [`TEXTS`].
    fn of_text(field: Field, text: &str) -> Self {
        match (field, Address::parse(text)) {
            (Field::Ip | Field::RegisterIp, Some(address)) => Self::Address(address),
            (Field::Version, _) => Self::Text(version(text).to_ascii_lowercase()),
            _ => Self::Text(text.to_ascii_lowercase()),
        }
    }

    /// Checks the value of a registered agent at the time `now`.
    pub(super) fn accepts(&self, value: Value<'_>, now: Timestamp) -> bool {
        match (self, value) {
            (Self::Statuses(statuses), Value::Text(text)) => statuses.iter().any(|status| status.as_str() == text),
            (Self::Text(expected), Value::Text(text)) => expected.eq_ignore_ascii_case(text),
            (Self::Address(address), Value::Text(text)) => address.is(text),
            (Self::Member(group), Value::Groups(names)) => {
                names.iter().any(|name| name.as_str().eq_ignore_ascii_case(group))
            }
            (Self::Label(label), Value::Labels(labels)) => labels.any(|text| text.eq_ignore_ascii_case(label)),
            (Self::Query(query), value) => query.hold(&value, now),
            _ => false,
        }
    }

    /// Returns whether it accepts exactly the lists with an item that it accepts alone.
    pub(super) fn is_membership(&self) -> bool {
        matches!(self, Self::Member(_)) || matches!(self, Self::Query(query) if query.is_membership())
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

/// One condition on an agent.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Condition {
    /// Condition of a special list.
    Only(Only),
    /// The agent was last seen at least this long ago.
    OlderThan(Millis),
    /// Condition on one field.
    Value(Field, ValueTest),
    /// Text that a column contains.
    Contained(ColumnSearch),
    /// Condition on several fields in the query language.
    Query(Database<Field>),
}

impl Condition {
    fn of_query(query: Database<Field>) -> Self {
        match &query.fields()[..] {
            [first, others @ ..] if others.iter().all(|other| other == first) => {
                Self::Value(*first, ValueTest::Query(query))
            }
            _ => Self::Query(query),
        }
    }

    fn take_statuses(query: &mut Query) -> Result<Option<Self>, Problem> {
        let statuses = query.words("status", &STATUSES)?;
        Ok(statuses.map(|statuses| Self::Value(Field::Status, ValueTest::Statuses(statuses))))
    }

    fn take_labels(query: &mut Query) -> Result<Vec<Self>, Problem> {
        query.note("label", format::ANY.schema, false);
        let labels = query.take("label");
        if labels.len() > MAX_LABELS || labels.iter().any(String::is_empty) {
            let expected = format!("must be 'key' or 'key=value', and occur at most {MAX_LABELS} times");
            return Err(Problem::schema(format!("query parameter 'label' {expected}")));
        }
        Ok(labels.into_iter().map(|label| Self::Value(Field::Labels, ValueTest::Label(label))).collect())
    }

    /// Checks whether an agent meets the condition at the time `now`.
    pub(super) fn accepts(&self, row: &Row<'_>, now: Timestamp) -> bool {
        match self {
            Self::Only(only) => only.is_met_by(row),
            Self::OlderThan(duration) => is_older(row, *duration, now),
            Self::Value(_, ValueTest::Query(query)) | Self::Query(query) => do_hold(query, row, now),
            Self::Value(field, test) => test.accepts(row.value(*field), now),
            Self::Contained(search) => search.finds(row),
        }
    }

    /// Returns the fields that it reads. For a search, these are only the texts that differ between agents.
    pub(super) fn fields(&self) -> Vec<Field> {
        match self {
            Self::Only(Only::WithoutGroup) => vec![Field::Group],
            Self::Only(Only::OlderThan(_)) => vec![Field::Version],
            Self::OlderThan(_) => vec![Field::LastKeepAlive, Field::DateAdd],
            Self::Value(field, _) => vec![*field],
            Self::Contained(_) => vec![Field::Name, Field::Ip],
            Self::Query(query) => query.fields(),
        }
    }

    /// Returns the field and its test, if this is a condition on one field.
    pub(super) fn on_one_field(&self) -> Option<(Field, &ValueTest)> {
        if let Self::Value(field, test) = self { Some((*field, test)) } else { None }
    }
}

/// Conditions on an agent. All of them must be met.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Filter(Vec<Condition>);

impl Filter {
    /// Parses the conditions that operations for listing, counting and deleting share.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take(query: &mut Query) -> Result<Self, Problem> {
        let mut conditions = Vec::new();
        for (name, field, format) in TEXTS {
            let test = query.parsed(name, format, |text| Ok(ValueTest::of_text(field, text)))?;
            conditions.extend(test.map(|test| Condition::Value(field, test)));
        }
        let group = query.lower_case("group", format::GROUP_NAME)?;
        conditions.extend(group.map(|group| Condition::Value(Field::Group, ValueTest::Member(group))));
        Ok(Self(conditions).and(Self::take_conditions(query)?.0))
    }

    /// Parses the query, which all lists of agents support.
    ///
    /// # Errors
    /// If the query is invalid.
    pub(crate) fn take_conditions(query: &mut Query) -> Result<Self, Problem> {
        Ok(Database::take(query, Field::queried)?.map(Self::of_parsed).unwrap_or_default())
    }

    fn of_parsed(query: Database<Field>) -> Self {
        Self(query.into_required().into_iter().map(Condition::of_query).collect())
    }

    fn and(mut self, conditions: impl IntoIterator<Item = Condition>) -> Self {
        self.0.extend(conditions);
        self
    }

    /// Adds the condition of a special list.
    pub(crate) fn only(self, only: Only) -> Self {
        self.and([Condition::Only(only)])
    }

    /// Returns a filter that contains only a query.
    ///
    /// # Errors
    /// If the query is invalid, misleading or empty.
    pub(crate) fn of_query(text: &str) -> Result<Self, Problem> {
        check_strictly(text, Field::queried)?;
        let conditions = Database::parse(text, Field::queried)?;
        conditions.map(Self::of_parsed).ok_or_else(|| Problem::schema("the query is empty"))
    }

    /// Parses the conditions of `GET /groups/{group_id}/agents`.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take_statuses(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self::default().and(Condition::take_statuses(query)?).and(Self::take_conditions(query)?.0))
    }

    /// Parses the conditions of `GET /agents`.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take_for_list(query: &mut Query) -> Result<Self, Problem> {
        if query.flag("strict")? {
            query
                .peek("q")
                .filter(|text| !text.is_empty())
                .try_for_each(|text| check_strictly(text, Field::queried))?;
        }
        let synced = query.word("group_config_status", &[("synced", "synced"), ("not synced", "not synced")])?;
        let statuses = Condition::take_statuses(query)?;
        let older_than = query.timeframe("older_than")?.filter(|secs| *secs > 0).map(Millis::from_secs);
        Ok(Self::default()
            .and(statuses)
            .and(older_than.map(Condition::OlderThan))
            .and(synced.map(|text| Condition::Value(Field::GroupConfigStatus, ValueTest::Text(text.to_owned()))))
            .and(Condition::take_labels(query)?)
            .and(ColumnSearch::take(query)?.map(Condition::Contained))
            .and(Self::take(query)?.0))
    }

    /// Checks whether an agent meets all conditions at the time `now`.
    pub(crate) fn accepts(&self, row: &Row<'_>, now: Timestamp) -> bool {
        self.0.iter().all(|condition| condition.accepts(row, now))
    }

    /// Returns the conditions that a registered agent can fail. Clients add `id!=000` to leave out only the manager.
    pub(super) fn on_registered(&self) -> impl Iterator<Item = &Condition> {
        self.0.iter().filter(|condition| {
            !matches!(condition, Condition::Value(Field::Id, ValueTest::Query(query)) if query.holds_from_one())
        })
    }

    /// Returns the fields that a scan should load ahead.
    pub(crate) fn queried(&self) -> Vec<Field> {
        self.0.iter().flat_map(Condition::fields).collect()
    }

    /// Checks whether the filter has no conditions.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks whether there are conditions other than status and age. The state machine can check only these two.
    pub(crate) fn has_texts(&self) -> bool {
        let is_simple = |condition: &Condition| {
            matches!(condition, Condition::OlderThan(_) | Condition::Value(_, ValueTest::Statuses(_)))
        };
        !self.0.iter().all(is_simple)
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
                    control.presumed_keepalive(agent).unwrap_or(agent.registered_at)
                }
            };
            now.since(sign) >= duration
        }
        Row::Manager(_) => false,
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
    fn the_number_of_labels_is_limited() {
        let take = |count| Filter::take_for_list(&mut Query::parse(Some(&"label=a&".repeat(count))).unwrap());
        assert!(take(MAX_LABELS).is_ok() && take(MAX_LABELS + 1).is_err());
    }

    #[test]
    fn only_known_statuses_parse_in_either_case() {
        let take = |raw| Filter::take_for_list(&mut Query::parse(Some(raw)).unwrap());
        let statuses = ValueTest::Statuses(vec![Status::Active, Status::Pending]);
        assert_eq!(take("status=ACTIVE,pending").unwrap().0, [Condition::Value(Field::Status, statuses)]);
        for raw in ["status=gone", "status=all", "status=", "group=all", "name=a/b", "node_name=a b"] {
            assert!(take(raw).is_err(), "{raw}");
        }
    }
}
