//! Extractors for parameters in the query string and in the path.

use std::fmt;

use axum::extract::{FromRequestParts, RawPathParams};
use axum::http::request::Parts;
use muster_control::{Agent, AgentId, CommandId, Control, FilePath, GroupName, IdempotencyKey, Resource, Scope};
use serde_json::Value;

use crate::openapi::{DescribeOperation, Operation, schema};
use crate::request::format;
use crate::request::format::Format;
use crate::request::permission_filter::permitted;
use crate::request::query::{Query, check, required, shown};
use crate::response::envelope::{FailedItems, ItemId};
use crate::response::problem::{Problem, ProblemKind};

/// Query parameters of an operation of the Wazuh API. Those below `/v1` are [declared](super::declared).
pub(crate) trait FromQuery: Sized {
    /// Common parameters that the operation accepts in addition to its own.
    const COMMON: Common = Common::Both;

    /// Reads the operation's own parameters from the query.
    ///
    /// # Errors
    /// If a parameter is missing or invalid.
    fn take(query: &mut Query) -> Result<Self, Problem>;
}

/// Parameters that almost all operations accept (`docs/internals/wazuh-api.md`, section 1.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Common {
    /// `pretty` and `wait_for_complete`. In Wazuh, `wait_for_complete` disables a timeout. In muster it only extends
    /// the wait for a manager.
    Both,
    /// `pretty`
    Pretty,
    /// Neither.
    None,
}

/// Extracts the query parameters `T`. Unknown parameters are rejected.
pub(crate) struct Params<T>(pub(crate) T);

/// The operation has no parameters of its own.
pub(crate) struct NoParams;

impl FromQuery for NoParams {
    fn take(_: &mut Query) -> Result<Self, Problem> {
        Ok(Self)
    }
}

/// The operation accepts only `pretty`.
pub(crate) struct OnlyPretty;

impl FromQuery for OnlyPretty {
    const COMMON: Common = Common::Pretty;

    fn take(_: &mut Query) -> Result<Self, Problem> {
        Ok(Self)
    }
}

/// Reads all query parameters of an operation.
///
/// # Errors
/// If a parameter is missing, invalid or unknown.
pub(crate) fn parse<T: FromQuery>(raw: Option<&str>) -> Result<T, Problem> {
    let mut query = Query::parse(raw)?;
    let params = take(&mut query)?;
    query.finish()?;
    Ok(params)
}

/// Reads the common parameters and those of `T`.
///
/// # Errors
/// If a parameter is missing or invalid.
pub(super) fn take<T: FromQuery>(query: &mut Query) -> Result<T, Problem> {
    if T::COMMON != Common::None {
        query.flag("pretty")?;
    }
    if T::COMMON == Common::Both {
        query.flag("wait_for_complete")?;
    }
    T::take(query)
}

impl<T: FromQuery> DescribeOperation for Params<T> {
    fn document(operation: &mut Operation) {
        operation.may_fail(&[ProblemKind::Schema]);
        Query::specs_of(take::<T>).into_iter().for_each(|spec| operation.takes(spec));
    }
}

impl<T: FromQuery, S: Send + Sync> FromRequestParts<S> for Params<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        parse(parts.uri.query()).map(Self)
    }
}

/// Value of one variable segment of a path.
pub(crate) trait Segment: Sized {
    /// Parses the segment.
    ///
    /// # Errors
    /// If the text has another format.
    fn parse(text: &str) -> Result<Self, Problem>;

    /// Returns the JSON schema of the segment.
    fn schema() -> Value;
}

/// Values of all variable segments of a path: one, two or three [`Segment`]s.
pub(crate) trait Segments: Sized {
    /// Parses the segments.
    ///
    /// # Errors
    /// If a segment has another format.
    fn parse_all(texts: &[&str]) -> Result<Self, Problem>;

    /// Returns the JSON schemas of the segments.
    fn schemas() -> Vec<Value>;
}

impl<A: Segment> Segments for A {
    fn parse_all(texts: &[&str]) -> Result<Self, Problem> {
        A::parse(texts.first().copied().unwrap_or_default())
    }

    fn schemas() -> Vec<Value> {
        vec![A::schema()]
    }
}

impl<A: Segment, B: Segment> Segments for (A, B) {
    fn parse_all(texts: &[&str]) -> Result<Self, Problem> {
        let mut texts = texts.iter().copied();
        Ok((A::parse(texts.next().unwrap_or_default())?, B::parse(texts.next().unwrap_or_default())?))
    }

    fn schemas() -> Vec<Value> {
        vec![A::schema(), B::schema()]
    }
}

impl<A: Segment, B: Segment, C: Segment> Segments for (A, B, C) {
    fn parse_all(texts: &[&str]) -> Result<Self, Problem> {
        let mut texts = texts.iter().copied();
        let mut next = || texts.next().unwrap_or_default();
        Ok((A::parse(next())?, B::parse(next())?, C::parse(next())?))
    }

    fn schemas() -> Vec<Value> {
        vec![A::schema(), B::schema(), C::schema()]
    }
}

/// Extracts the variable segments of the path.
pub(crate) struct PathParams<T>(pub(crate) T);

impl<T: Segments, S: Send + Sync> FromRequestParts<S> for PathParams<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        T::parse_all(&segment_texts(&raw_segments(parts).await?)).map(Self)
    }
}

async fn raw_segments(parts: &mut Parts) -> Result<RawPathParams, Problem> {
    RawPathParams::from_request_parts(parts, &()).await.map_err(|_| Problem::schema("the path is not UTF-8"))
}

fn segment_texts(raw: &RawPathParams) -> Vec<&str> {
    raw.iter().map(|(_, text)| text).collect()
}

impl<T: Segments> DescribeOperation for PathParams<T> {
    fn document(operation: &mut Operation) {
        operation.may_fail(&[ProblemKind::Schema, ProblemKind::NotFound]);
        operation.takes_segments(T::schemas());
    }
}

/// Agent id from a request. An id of more than 32 bits is well-formed, but no agent can have it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AgentRef {
    /// Id that an agent can have.
    Id(AgentId),
    /// An id that no agent can have, or a name that was not found.
    Beyond(String),
}

impl AgentRef {
    /// Reads digits.
    pub(super) fn new(text: &str) -> Self {
        text.parse().map_or_else(|_| Self::Beyond(text.to_owned()), Self::Id)
    }

    /// Returns the record of the agent. Agent 000 and unknown agents have none.
    pub(crate) fn record<'a>(&self, control: &'a Control) -> Option<&'a Agent> {
        match self {
            Self::Id(id) => control.agents().get(*id).map(|agent| &**agent),
            Self::Beyond(_) => None,
        }
    }
}

impl fmt::Display for AgentRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Beyond(text) => f.write_str(text),
        }
    }
}

impl From<AgentRef> for ItemId {
    fn from(agent: AgentRef) -> Self {
        Self::Text(agent.to_string())
    }
}

impl Segment for AgentRef {
    fn parse(text: &str) -> Result<Self, Problem> {
        in_format(text, format::AGENT_ID).map(|()| Self::new(text))
    }

    fn schema() -> Value {
        (format::AGENT_ID.schema)()
    }
}

impl Segment for GroupName {
    fn parse(text: &str) -> Result<Self, Problem> {
        group_name(text)
    }

    fn schema() -> Value {
        (format::GROUP_NAME.schema)()
    }
}

impl Segment for FilePath {
    fn parse(text: &str) -> Result<Self, Problem> {
        text.parse().map_err(|error: muster_control::InvalidPath| Problem::schema(error.to_string()))
    }

    fn schema() -> Value {
        schema::like(r#"^[^\x00-\x1f\x7f\\:*?"<>|./][^\x00-\x1f\x7f\\:*?"<>|]*$"#, "agent.conf")
    }
}

/// Node name from a request. The node may not exist.
pub(crate) struct NodeRef(pub(crate) String);

impl Segment for NodeRef {
    fn parse(text: &str) -> Result<Self, Problem> {
        in_format(text, format::NAMES).map(|()| Self(text.to_owned()))
    }

    fn schema() -> Value {
        (format::NAMES.schema)()
    }
}

impl Segment for CommandId {
    fn parse(text: &str) -> Result<Self, Problem> {
        in_format(text, format::NUMBER)?;
        text.parse().map_err(|_| Problem::schema("the command id is too large"))
    }

    fn schema() -> Value {
        (format::NUMBER.schema)()
    }
}

/// Name that a client gives to an import.
impl Segment for IdempotencyKey {
    fn parse(text: &str) -> Result<Self, Problem> {
        in_format(text, format::NAMES).map(|()| Self::of(text))
    }

    fn schema() -> Value {
        (format::NAMES.schema)()
    }
}

/// Id of a user, role, policy or rule.
impl Segment for u64 {
    fn parse(text: &str) -> Result<Self, Problem> {
        in_format(text, format::NUMBER)?;
        object_number(text)
    }

    fn schema() -> Value {
        (format::NUMBER.schema)()
    }
}

fn object_number(text: &str) -> Result<u64, Problem> {
    text.parse().map_err(|_| Problem::schema(format!("{text} is too large")))
}

/// Reads a list of numbers. Returns `None` if the parameter is missing.
///
/// # Errors
/// If a value is not a number of at most 64 bits.
pub(crate) fn take_numbers(query: &mut Query, name: &str) -> Result<Option<Vec<u64>>, Problem> {
    let Some(texts) = query.list(name, format::NUMBER)? else { return Ok(None) };
    texts.iter().map(|text| object_number(text)).collect::<Result<_, _>>().map(Some)
}

/// Like [`take_numbers`], for a required parameter that accepts `all`. Returns `None` for `all`.
///
/// # Errors
/// If the parameter is missing, or if a value is neither `all` nor a number of at most 64 bits.
pub(crate) fn take_numbers_or_all(query: &mut Query, name: &str) -> Result<Option<Vec<u64>>, Problem> {
    let texts = required(name, query.list(name, format::NUMBER_OR_ALL)?)?;
    if texts.iter().any(|text| text == "all") {
        return Ok(None);
    }
    texts.iter().map(|text| object_number(text)).collect::<Result<_, _>>().map(Some)
}

fn in_format(text: &str, format: Format) -> Result<(), Problem> {
    if !text.is_empty() && (format.accepts)(text) {
        Ok(())
    } else {
        Err(Problem::schema(format!("'{}' in the path is not a valid {}", shown(text), format.name)))
    }
}

/// Parses a group name.
///
/// # Errors
/// If the name is invalid.
pub(crate) fn group_name(text: &str) -> Result<GroupName, Problem> {
    text.parse().map_err(|error: muster_control::InvalidText| Problem::schema(error.to_string()))
}

/// Agent ids of a request, sorted and without duplicates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AgentList {
    /// Ids that an agent can have.
    pub(crate) ids: Vec<AgentId>,
    /// Ids of more than 32 bits, and names that were not found.
    pub(crate) beyond: Vec<String>,
}

impl AgentList {
    /// Sorts the ids and removes duplicates.
    pub(crate) fn new(refs: impl IntoIterator<Item = AgentRef>) -> Self {
        let mut list = Self::default();
        for agent in refs {
            match agent {
                AgentRef::Id(id) => list.ids.push(id),
                AgentRef::Beyond(text) => list.beyond.push(text),
            }
        }
        list.ids.sort_unstable();
        list.ids.dedup();
        list
    }

    /// Returns the agents on which the caller may perform the action. The others become failed items.
    ///
    /// # Errors
    /// If the caller may perform the action on none of them.
    pub(crate) fn permitted(
        &self,
        control: &Control,
        scope: &Scope,
        failures: &mut FailedItems,
    ) -> Result<Self, Problem> {
        let groups = |id| control.agents().get(id).map_or(&[][..], |agent| &agent.groups[..]);
        let refs = self.ids.iter().copied().map(AgentRef::Id).chain(self.beyond.iter().cloned().map(AgentRef::Beyond));
        let may = |agent: &AgentRef| match agent {
            AgentRef::Id(id) => scope.allows(Resource::Agent(*id, groups(*id))),
            AgentRef::Beyond(_) => scope.allows_unknown_agent(),
        };
        permitted(refs.collect(), scope.action(), may, failures).map(Self::new)
    }

    /// Parses the values of a parameter. Returns `None` if it has none.
    ///
    /// # Errors
    /// If a value is not an agent id.
    pub(crate) fn parse(name: &str, ids: &[String]) -> Result<Option<Self>, Problem> {
        ids.iter().try_for_each(|id| check(name, id, format::AGENT_ID))?;
        Ok((!ids.is_empty()).then(|| Self::new(ids.iter().map(|id| AgentRef::new(id)))))
    }

    /// Reads a list of agent ids. Returns `None` if the parameter is missing.
    ///
    /// # Errors
    /// If a value is not an agent id.
    pub(crate) fn take(query: &mut Query, name: &str) -> Result<Option<Self>, Problem> {
        let ids = query.list(name, format::AGENT_ID)?;
        Ok(ids.map(|ids| Self::new(ids.iter().map(|id| AgentRef::new(id)))))
    }

    /// Like [`AgentList::take`], for a parameter that accepts `all`. Returns `Some(None)` for `all`.
    ///
    /// # Errors
    /// If a value is neither an agent id nor `all`.
    pub(crate) fn take_or_all(query: &mut Query, name: &str) -> Result<Option<Option<Self>>, Problem> {
        let Some(ids) = query.list(name, format::AGENT_ID_OR_ALL)? else { return Ok(None) };
        if ids.iter().any(|id| id == "all") {
            return Ok(Some(None));
        }
        Ok(Some(Some(Self::new(ids.iter().map(|id| AgentRef::new(id))))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_lists_are_sorted_and_deduplicated() {
        let mut query = Query::parse(Some("l=1000,002,0002&l=99999999999")).unwrap();
        let list = AgentList::take(&mut query, "l").unwrap().unwrap();
        assert_eq!(list.ids, [AgentId::new(2), AgentId::new(1000)]);
        assert_eq!(list.beyond, ["99999999999"]);
    }

    #[test]
    fn all_anywhere_in_a_list_means_all() {
        let take = |raw| AgentList::take_or_all(&mut Query::parse(Some(raw)).unwrap(), "l").unwrap();
        assert_eq!(take("l=001,all"), Some(None));
        assert_eq!(take(""), None);
        assert_eq!(take("l=001").unwrap().unwrap().ids, [AgentId::new(1)]);
    }

    #[test]
    fn common_parameters_are_accepted_where_documented() {
        assert!(parse::<NoParams>(Some("pretty=true&wait_for_complete=false")).is_ok());
        for raw in ["pretty=1", "pretty=", "nope=1", "agents_list=001"] {
            assert!(parse::<NoParams>(Some(raw)).is_err(), "{raw}");
        }
    }
}
