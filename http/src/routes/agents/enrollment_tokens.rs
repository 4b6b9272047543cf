//! `/agents/enrollment-tokens`: tokens with which agents of Wazuh 5.x enroll.

mod creation;
mod listing;

use std::sync::Arc;

use axum::extract::State;
use muster_api::{Confirmation, Items};
use muster_control::{Change, EnrollmentTokenChange, EnrollmentTokenId, Outcome, TokenSelection};
use serde_json::Value;

use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::propose::unexpected;
use crate::extract::write_context::WriteContext;
use crate::openapi::schema;
use crate::request::params::{FromQuery, NoParams, Params, PathParams, Segment};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::problem::Problem;
pub(in crate::routes) use creation::create;
pub(in crate::routes) use listing::list;

impl Segment for EnrollmentTokenId {
    fn parse(text: &str) -> Result<Self, Problem> {
        text.parse().map_err(|error: muster_control::NotAnEnrollmentTokenId| Problem::schema(error.to_string()))
    }

    fn schema() -> Value {
        schema::like("^[A-Za-z0-9_-]{21}[AQgw]$", "AAEAAAAAAAAAAAAAAAAAAA")
    }
}

/// Revokes a token. Agents that enrolled with it stay registered.
pub(in crate::routes) async fn revoke(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(id): PathParams<EnrollmentTokenId>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let index = app.propose_whole(writer, Change::EnrollmentToken(EnrollmentTokenChange::Revoke(id))).await?;
    ApiResponse::new(index, &Confirmation::new("The enrollment token was revoked"))
}

impl FromQuery for TokenSelection {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(query.word("status", &[("dead", Self::Unusable), ("all", Self::All)])?.unwrap_or(Self::Unusable))
    }
}

/// Removes tokens, and returns their ids. Agents that enrolled with them stay registered.
pub(in crate::routes) async fn remove(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(selection): Params<TokenSelection>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    const MESSAGES: ResultMessages = ResultMessages {
        all: "All selected enrollment tokens were removed",
        some: "Some enrollment tokens were not removed",
        none: "No enrollment token was removed",
    };
    let proposed = app.propose(writer, Change::EnrollmentToken(EnrollmentTokenChange::Remove(selection))).await?;
    match proposed.outcome {
        Outcome::RemovedEnrollmentTokens(ids) => {
            let ids = ids.iter().map(ToString::to_string).collect();
            ApiResponse::items(proposed.index, ids, &FailedItems::default(), MESSAGES)
        }
        other => Err(unexpected(other, proposed.index)),
    }
}
