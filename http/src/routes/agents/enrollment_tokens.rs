//! `/agents/enrollment-tokens`: tokens with which agents of Wazuh 5.x enroll.

use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::enrollment_tokens::{self as api, EnrollmentTokenState, NewToken};
use muster_api::{ApiTimestamp, Confirmation, Items, Object};
use muster_control::{
    Action, Change, EnrollmentToken, EnrollmentTokenChange, EnrollmentTokenId, EnrollmentTokenRefusal,
    EnrollmentTokenSecret, Millis, NewEnrollmentToken, Refusal, Resource, Timestamp,
};
use serde_json::Value;

use crate::app::App;
use crate::extract::body::{Json, NoBody};
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::openapi::schema;
use crate::request::format;
use crate::request::params::{NoParams, Params, PathParams, Segment};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::problem::Problem;

/// Default time for which a token is valid: one day.
const DEFAULT_VALIDITY: &str = "1d";

/// Longest time for which a token is valid, in seconds: 365 days.
const MAX_VALIDITY: u64 = 365 * 86_400;

/// Returns the token with a new id and a new secret.
fn generate(body: &NewToken) -> Result<NewEnrollmentToken, Problem> {
    let valid_for = format::timeframe(body.valid_for.as_deref().unwrap_or(DEFAULT_VALIDITY));
    let Some(valid_for) = valid_for.filter(|secs| (1..=MAX_VALIDITY).contains(secs)) else {
        return Err(Problem::schema("body: valid_for must be a duration such as 7d, 12h or 90m, at most 365d"));
    };
    if body.max_uses == Some(0) {
        return Err(Problem::schema("body: max_uses must be at least 1"));
    }
    let mut id: [u8; 16] = rand::random();
    id[0] &= 0x7f; // The text then begins with a letter, and no program takes it for an option.
    Ok(NewEnrollmentToken {
        id: EnrollmentTokenId::new(id),
        secret: EnrollmentTokenSecret::new(rand::random()),
        valid_for: Millis::from_secs(valid_for),
        max_uses: body.max_uses,
    })
}

/// Returns the line for the installers of agents.
fn installer_line(
    body: &NewToken,
    app: &App,
    id: EnrollmentTokenId,
    secret: EnrollmentTokenSecret,
) -> Result<String, Problem> {
    let Some(lines) = app.config().enrollment_lines.get() else {
        return Err(Problem::conflict(
            "new agents cannot use a token of this node: set https_agents.listen, and a certificate whose authority \
             the node knows",
        ));
    };
    lines.write(&body.address, id, secret).map_err(|reason| Problem::schema(format!("body: address: {reason}")))
}

/// Creates a token. Its secret is only in this response.
pub(in crate::routes) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(body): Json<NewToken>,
) -> Result<ApiResponse<Object<api::NewEnrollmentToken>>, Problem> {
    // The address is checked first, so that no token is created which agents cannot use.
    let checked = generate(&body).and_then(|new| Ok((installer_line(&body, &app, new.id, new.secret)?, new)));
    let (mut line, new) = match checked {
        Ok(checked) => checked,
        Err(problem) => return Err(writer.denied_or(&app, Action::AgentCreate, problem).await),
    };
    let writer = writer.identified_by(format!("{} {} {:?}", body.address, new.valid_for, new.max_uses));
    let mut id = new.id;
    let index = app.propose_whole(&writer, Change::EnrollmentToken(EnrollmentTokenChange::Create(new))).await?;
    if writer.key().is_some() {
        // An earlier request may have created the token.
        let view = writer.read(&app).await?.view;
        let created = view.control.enrollment_tokens().find(|token| token.created_in == index);
        let created = created.ok_or_else(|| Problem::from_refusal(Refusal::OutcomeEvicted, view.index))?;
        (id, line) = (created.id, installer_line(&body, &app, created.id, created.secret)?);
    }
    ApiResponse::new(index, &Object::new(api::NewEnrollmentToken { id: id.to_string(), token: line }))
}

/// Returns a token without its secret.
fn listed(token: &EnrollmentToken, now: Timestamp) -> api::EnrollmentToken {
    let state = match token.check(now) {
        Ok(()) => EnrollmentTokenState::Valid,
        Err(EnrollmentTokenRefusal::Expired) => EnrollmentTokenState::Expired,
        Err(EnrollmentTokenRefusal::UsedUp) => EnrollmentTokenState::UsedUp,
        Err(_) => EnrollmentTokenState::Revoked,
    };
    api::EnrollmentToken {
        id: token.id.to_string(),
        state,
        created_at: ApiTimestamp::offset(token.created_at),
        created_by: token.author.as_ref().map(|author| author.user.to_string()),
        expires_at: ApiTimestamp::offset(token.expires_at),
        uses: token.uses,
        max_uses: token.max_uses,
    }
}

/// Lists the tokens, the newest first.
pub(in crate::routes) async fn list(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<api::EnrollmentToken>>, Problem> {
    const MESSAGES: ResultMessages = ResultMessages {
        all: "All enrollment tokens were returned",
        some: "Some enrollment tokens were not returned",
        none: "There are no enrollment tokens",
    };
    caller.authorize(Action::AgentCreate, Resource::Nothing)?;
    let mut tokens: Vec<_> = caller.view.control.enrollment_tokens().collect();
    tokens.sort_unstable_by_key(|token| std::cmp::Reverse(token.created_in));
    let now = app.replica().now();
    let rows: Vec<_> = tokens.into_iter().map(|token| listed(token, now)).collect();
    ApiResponse::items(caller.view.index, rows, &FailedItems::default(), MESSAGES)
}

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
    let index = app.propose_whole(&writer, Change::EnrollmentToken(EnrollmentTokenChange::Revoke(id))).await?;
    ApiResponse::new(index, &Confirmation::new("The enrollment token is revoked"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn generate(body: Value) -> Option<NewEnrollmentToken> {
        super::generate(&serde_json::from_value(body).ok()?).ok()
    }

    #[test]
    fn a_token_is_valid_for_a_day_and_at_most_for_a_year() {
        let token = generate(json!({"address": "a"})).unwrap();
        assert_eq!((token.valid_for, token.max_uses), (Millis::from_secs(86_400), None));
        let token = generate(json!({"address": "a", "valid_for": "365d", "max_uses": 5})).unwrap();
        assert_eq!((token.valid_for, token.max_uses), (Millis::from_secs(MAX_VALIDITY), Some(5)));
        for wrong in [
            json!({}),
            json!({"address": "a", "valid_for": "0d"}),
            json!({"address": "a", "valid_for": "366d"}),
            json!({"address": "a", "valid_for": "soon"}),
            json!({"address": "a", "max_uses": 0}),
        ] {
            assert!(generate(wrong.clone()).is_none(), "{wrong}");
        }
    }

    #[test]
    fn an_id_begins_with_a_letter() {
        for _ in 0..200 {
            let id = generate(json!({"address": "a"})).unwrap().id.to_string();
            assert!(id.starts_with(|first: char| first.is_ascii_alphabetic()), "{id}");
        }
    }
}
