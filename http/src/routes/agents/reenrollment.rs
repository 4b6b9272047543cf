//! `PUT /v1/agents/reenrollment`: permits agents to enroll again.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::agents::ApproveReenrollment;
use muster_control::{Action, AgentSet, ApproveEnrollment, Change, Millis, RegisteredAddress};

use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::write_context::WriteContext;
use crate::request::agent_argument::AgentArgument;
use crate::request::declared::{QueryOf, each, invalid};
use crate::request::format;
use crate::request::query::check;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages, agent_ids};
use crate::response::problem::Problem;
use crate::routes::agents::registered_address::registered;
use crate::routes::agents::selection::possible;

/// Default time for which an approval is valid, in seconds: one day.
const DEFAULT_VALIDITY: u64 = 86_400;

/// Longest time for which an approval is valid, in seconds: 30 days.
const MAX_VALIDITY: u64 = 30 * 86_400;

const APPROVED: ResultMessages = ResultMessages {
    all: "All selected agents may enroll again",
    some: "Some agents may not enroll again",
    none: "No agents may enroll again",
};

const WITHDRAWN: ResultMessages = ResultMessages {
    all: "The approval of all selected agents was withdrawn",
    some: "The approval of some agents was not withdrawn",
    none: "No approval was withdrawn",
};

/// Parses `valid_for`.
fn validity(text: Option<&str>) -> Result<Millis, Problem> {
    text.into_iter().try_for_each(|text| check("valid_for", text, format::TIMEFRAME))?;
    let secs = text.and_then(format::timeframe).unwrap_or(DEFAULT_VALIDITY);
    if secs > MAX_VALIDITY {
        return Err(Problem::schema("query parameter 'valid_for' must be at most 30d"));
    }
    Ok(Millis::from_secs(secs))
}

/// Parses `address`.
fn address(text: &str) -> Result<RegisteredAddress, Problem> {
    let expected = "expected an IP address, or a network without host bits, such as 10.0.0.0/24";
    registered(text).ok_or_else(|| invalid("address", text, &expected))
}

/// Permits agents to enroll again, or withdraws this. They keep their ids, groups and histories.
pub(in crate::routes) async fn approve(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<ApproveReenrollment>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let agents: Vec<AgentArgument> = each("agents_list", &query.agents_list)?;
    let (valid_for, from) = (validity(query.valid_for.as_deref())?, query.address.as_deref().map(address).transpose()?);
    let messages = if valid_for > Millis::new(0) { APPROVED } else { WITHDRAWN };
    let mut failures = FailedItems::default();
    let has_name = agents.iter().any(|agent| agent.id().is_none());
    let request = serde_json::to_vec(&query).map_err(|error| Problem::internal(&error))?;
    let writer = if has_name { writer.identified_by(request) } else { writer };
    let agents = writer.resolve_all(&app, agents).await?;
    let agents = AgentSet::Only(possible(&app, &writer, agents, Action::AgentDelete, &mut failures).await?);
    let change = Change::ApproveEnrollment(ApproveEnrollment { agents, valid_for, from });
    let (index, outcome) = app.propose_for_agents(writer, change).await?;
    failures.add_agents(&outcome.refused);
    let approved = outcome.done;
    ApiResponse::items(index, agent_ids(&approved), &failures, messages)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_approval_lasts_one_day_by_default_and_30_at_most() {
        let secs = |text| validity(text).ok().map(|validity| validity.get() / 1_000);
        assert_eq!(secs(None), Some(86_400));
        assert_eq!(secs(Some("30d")), Some(30 * 86_400));
        assert_eq!(secs(Some("0s")), Some(0));
        assert_eq!([secs(Some("31d")), secs(Some("1w"))], [None, None]);
    }

    #[test]
    fn an_approval_can_be_for_one_address_or_network() {
        let from = |text: &str| address(text).ok().map(|from| from.to_string());
        assert_eq!(from("10.0.0.0/24").as_deref(), Some("10.0.0.0/24"));
        assert_eq!(from("::ffff:10.0.0.5").as_deref(), Some("10.0.0.5"));
        for wrong in ["10.0.0.5/24", "web-01", ""] {
            assert_eq!(from(wrong), None, "{wrong}");
        }
    }
}
