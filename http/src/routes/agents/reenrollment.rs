//! `PUT /v1/agents/reenrollment`: permits agents to enroll again.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_control::{Action, AgentSet, ApproveEnrollment, Change, Millis, RegisteredAddress};

use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::write_context::WriteContext;
use crate::openapi::schema;
use crate::request::format::Format;
use crate::request::params::{AgentList, FromQuery, Params};
use crate::request::query::{Query, required};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages, agent_ids};
use crate::response::problem::Problem;
use crate::routes::agents::registered_address::registered;
use crate::routes::agents::selection::possible;

/// Default time for which an approval is valid, in seconds: one day.
const DEFAULT_VALIDITY: u64 = 86_400;

/// Longest time for which an approval is valid, in seconds: 30 days.
const MAX_VALIDITY: u64 = 30 * 86_400;

const ADDRESS: Format = Format {
    name: "IP address, or network without host bits, such as 10.0.0.0/24",
    accepts: |text| registered(text).is_some(),
    schema: || schema::like("^[0-9A-Fa-f.:]+(/[0-9]{1,3})?$", "10.0.0.0/24"),
};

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

pub(in crate::routes) struct ApproveParams {
    agents: AgentList,
    valid_for: Millis,
    from: Option<RegisteredAddress>,
}

impl FromQuery for ApproveParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let agents = required("agents_list", AgentList::take(query, "agents_list")?)?;
        let secs = query.timeframe("valid_for")?.unwrap_or(DEFAULT_VALIDITY);
        if secs > MAX_VALIDITY {
            return Err(Problem::schema("query parameter 'valid_for' must be at most 30d"));
        }
        let from = query.parsed("address", ADDRESS, |address| Ok(registered(address)))?.flatten();
        Ok(Self { agents, valid_for: Millis::from_secs(secs), from })
    }
}

/// Permits agents to enroll again, or withdraws this. They keep their ids, groups and histories.
pub(in crate::routes) async fn approve(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(ApproveParams { agents, valid_for, from }): Params<ApproveParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let messages = if valid_for > Millis::new(0) { APPROVED } else { WITHDRAWN };
    let mut failures = FailedItems::default();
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
    use crate::request::params::parse;

    #[test]
    fn an_approval_lasts_one_day_by_default_and_30_at_most() {
        let valid_for = |raw: &str| parse::<ApproveParams>(Some(raw)).ok().map(|params| params.valid_for.get() / 1_000);
        assert_eq!(valid_for("agents_list=001"), Some(86_400));
        assert_eq!(valid_for("agents_list=001&valid_for=30d"), Some(30 * 86_400));
        assert_eq!(valid_for("agents_list=001&valid_for=0s"), Some(0));
        for raw in ["", "valid_for=1d", "agents_list=001&valid_for=31d"] {
            assert_eq!(valid_for(raw), None, "{raw}");
        }
    }

    #[test]
    fn an_approval_can_be_for_one_address_or_network() {
        let from = |address: &str| {
            let params = parse::<ApproveParams>(Some(&format!("agents_list=001&address={address}")));
            params.ok().map(|params| params.from.map(|from| from.to_string()))
        };
        assert_eq!(from("10.0.0.0/24"), Some(Some("10.0.0.0/24".to_owned())));
        assert_eq!(from("::ffff:10.0.0.5"), Some(Some("10.0.0.5".to_owned())));
        for wrong in ["10.0.0.5/24", "web-01", ""] {
            assert_eq!(from(wrong), None, "{wrong}");
        }
    }
}
