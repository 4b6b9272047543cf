//! Reads the query that an operation declares in [`muster_api::query`].
//!
//! The schema of each parameter turns its text into JSON, from which serde builds the struct. A deserializer for URLs would
//! not do: like the Wazuh API, `/v1` accepts `True`, keywords in upper case, repeated parameters and lists with commas.

use std::fmt::Display;
use std::net::IpAddr;
use std::str::FromStr;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use muster_api::query::{AUDIT_OBJECT, DURATION, IP_ADDRESS, POINT_IN_TIME, ParameterSpec};
use muster_api::{HasQuery, PointInTime};
use muster_control::AuditObject;
use serde_json::{Map, Value};

use super::format::{self, ANY};
use super::params::{self, NoParams, Params};
use super::query::{Query, check, one_of, required, shown};
use crate::openapi::{DescribeOperation, Operation};
use crate::response::problem::Problem;

/// Extracts the query of the operation `O`. Unknown parameters are rejected.
pub(crate) struct QueryOf<O: HasQuery>(pub(crate) O::Query);

impl<O: HasQuery> DescribeOperation for QueryOf<O> {
    fn document(operation: &mut Operation) {
        Params::<NoParams>::document(operation);
        (O::DECLARATION.parameters)().iter().for_each(|spec| operation.takes(spec.clone()));
    }
}

impl<O: HasQuery, S: Send + Sync> FromRequestParts<S> for QueryOf<O> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        parse::<O>(parts.uri.query()).map(Self)
    }
}

fn parse<O: HasQuery>(raw: Option<&str>) -> Result<O::Query, Problem> {
    serde_path_to_error::deserialize(fields(raw, (O::DECLARATION.parameters)())?)
        .map_err(|error| Problem::schema(format!("query parameter '{}': {}", error.path(), error.inner())))
}

/// Returns a query string as a JSON object.
fn fields(raw: Option<&str>, specs: &[ParameterSpec]) -> Result<Value, Problem> {
    let (mut query, mut fields) = (Query::parse(raw)?, Map::new());
    params::take::<NoParams>(&mut query)?;
    for spec in specs {
        let field = if spec.is_list {
            let items = query.list(&spec.name, ANY)?;
            items.map(|items| items.iter().map(|item| value(spec, item)).collect::<Result<Value, _>>()).transpose()?
        } else {
            query.dedup(&spec.name, |one, other| is_same(spec, one, other));
            query.parsed(&spec.name, ANY, |text| value(spec, text))?
        };
        if spec.is_required {
            required(&spec.name, field.as_ref())?;
        }
        fields.extend(field.map(|field| (spec.name.clone(), field)));
    }
    query.finish().map(|()| fields.into())
}

/// Returns whether two texts are spellings of one value. Some clients send their parameters twice, in two spellings.
fn is_same(spec: &ParameterSpec, one: &str, other: &str) -> bool {
    fn are_equal<T: FromStr + PartialEq>(one: &str, other: &str) -> bool {
        one.parse::<T>().ok() == other.parse::<T>().ok()
    }
    match spec.schema["pattern"].as_str() {
        Some(DURATION) => format::timeframe(one) == format::timeframe(other),
        Some(POINT_IN_TIME) => are_equal::<PointInTime>(one, other),
        Some(IP_ADDRESS) => are_equal::<IpAddr>(one, other),
        Some(AUDIT_OBJECT) => are_equal::<AuditObject>(one, other),
        _ => false,
    }
}

/// Converts a value, or an item of a list.
fn value(ParameterSpec { name, schema, .. }: &ParameterSpec, text: &str) -> Result<Value, Problem> {
    if let Some(keywords) = schema["enum"].as_array() {
        let words: Vec<_> = keywords.iter().filter_map(|keyword| Some((keyword.as_str()?, keyword))).collect();
        return one_of(name, text, &words).cloned();
    }
    match schema["type"].as_str() {
        Some("boolean") => one_of(name, text, &[("true", true), ("false", false)]).map(Value::from),
        Some("integer") => {
            check(name, text, format::NUMBER)?;
            let (min, max) = (schema["minimum"].as_u64().unwrap_or(0), schema["maximum"].as_u64().unwrap_or(u64::MAX));
            // An offset after the end of a list returns no items, however large it is.
            let number = text.parse::<u64>().ok().or((name == "offset").then_some(max));
            let number = number.filter(|number| (min..=max).contains(number)).map(Value::from);
            number.ok_or_else(|| Problem::schema(format!("query parameter '{name}' must be {min} to {max}")))
        }
        _ => Ok(text.into()),
    }
}

/// Parses the text of an optional parameter.
///
/// # Errors
/// If the text is invalid.
pub(crate) fn optional<T: FromStr<Err: Display>>(name: &str, text: Option<String>) -> Result<Option<T>, Problem> {
    each(name, text.as_slice()).map(|mut values| values.pop())
}

/// Parses the items of a list.
///
/// # Errors
/// If an item is invalid.
pub(crate) fn each<T: FromStr<Err: Display>>(name: &str, texts: &[String]) -> Result<Vec<T>, Problem> {
    texts.iter().map(|text| text.parse::<T>().map_err(|error| invalid(name, text, &error))).collect()
}

/// Returns the error for an invalid value of a parameter.
pub(crate) fn invalid(name: &str, text: &str, cause: &dyn Display) -> Problem {
    Problem::schema(format!("query parameter '{name}' has the value '{}': {cause}", shown(text)))
}

#[cfg(test)]
mod tests {
    use muster_api::agents::ApproveReenrollment;
    use muster_api::commands::{GetCommand, RetryCommand, Stage};
    use muster_api::groups::PutGroupFile;
    use muster_api::import::CommitImport;
    use muster_control::GroupName;

    use super::*;

    #[test]
    fn spellings_of_the_wazuh_api_are_accepted() {
        let query = parse::<GetCommand>(Some("stage=SENT,+held&pretty=true&stage=held&limit=5&limit=05")).unwrap();
        assert_eq!((query.stage, query.page.limit), (vec![Stage::Sent, Stage::Held], Some(5)));
        let query = parse::<RetryCommand>(Some("dry_run=True&dry_run=true&cancelled=False")).unwrap();
        assert!(query.dry_run && !query.cancelled && query.offline.is_none());
        assert_eq!(parse::<GetCommand>(Some("offset=99999999999999999999")).unwrap().page.offset, usize::MAX);
        let query = parse::<ApproveReenrollment>(Some("agents_list=001&valid_for=1d&valid_for=24h")).unwrap();
        assert_eq!(query.valid_for.as_deref(), Some("1d"));
    }

    #[test]
    fn an_error_names_the_parameter() {
        fn detail<O: HasQuery>(raw: &str) -> String {
            parse::<O>(Some(raw)).err().expect(raw).detail().to_string()
        }
        for (detail, expected) in [
            (detail::<GetCommand>("limit=0"), "'limit' must be 1 to 100000"),
            (detail::<GetCommand>("limit=1&limit=2"), "'limit' occurs more than once"),
            (detail::<GetCommand>("offset=-1"), "'offset': '-1' is not a valid number"),
            (detail::<GetCommand>("stage=done"), "'stage' must be one of queued, sent"),
            (detail::<GetCommand>("stage="), "'stage' has an empty value"),
            (detail::<GetCommand>("stages=sent"), "unknown query parameter 'stages'"),
            (detail::<RetryCommand>("dry_run=1"), "'dry_run' must be one of true, false"),
            (detail::<CommitImport>(""), "missing query parameter 'parts'"),
            (detail::<CommitImport>("parts=4294967296"), "'parts': invalid value"),
            (detail::<PutGroupFile>("part=4294967296"), "'part' must be 0 to 4294967295"),
        ] {
            assert!(detail.contains(expected), "{detail}");
        }
        let problem = each::<GroupName>("groups", &["a/b".to_owned()]).unwrap_err();
        assert!(problem.detail().contains("'groups' has the value 'a/b': not a valid group name"), "{problem:?}");
    }
}
