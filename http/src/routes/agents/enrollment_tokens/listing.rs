//! `GET /agents/enrollment-tokens`: the tokens without their secrets.

use std::cmp::{Ordering, Reverse};
use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::enrollment_tokens::{self as api, EnrollmentTokenState};
use muster_api::{ApiTimestamp, Items};
use muster_control::{Action, EnrollmentToken, EnrollmentTokenRefusal, Resource, Timestamp};

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::{Overflow, Page, Search, Sort};
use crate::request::params::{FromQuery, Params};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::problem::Problem;

/// Order of two tokens by one field.
type Order = fn(&api::EnrollmentToken, &api::EnrollmentToken) -> Ordering;

/// Parameters of the list.
pub(in crate::routes) struct TokenList {
    page: Page,
    sort: Option<Sort<Order>>,
    search: Option<Search>,
}

impl FromQuery for TokenList {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        // The command line and the console read all tokens in one response. A cluster has at most 1,000.
        let page = Page::take_with_default(query, Overflow::Empty, usize::MAX)?;
        Ok(Self { page, sort: Sort::take(query, order_by)?, search: Search::take(query)? })
    }
}

fn order_by(field: &str) -> Option<Order> {
    fn folded(text: Option<&str>) -> Option<String> {
        text.map(str::to_lowercase)
    }
    let order: Order = match field {
        "id" => |a, b| a.id.to_lowercase().cmp(&b.id.to_lowercase()),
        "address" => |a, b| folded(a.address.as_deref()).cmp(&folded(b.address.as_deref())),
        "description" => |a, b| folded(a.description.as_deref()).cmp(&folded(b.description.as_deref())),
        "created_by" => |a, b| folded(a.created_by.as_deref()).cmp(&folded(b.created_by.as_deref())),
        "created" | "created_at" => |a, b| a.created_at.timestamp().cmp(&b.created_at.timestamp()),
        "expires" | "expires_at" => |a, b| a.expires_at.timestamp().cmp(&b.expires_at.timestamp()),
        "state" => |a, b| a.state.as_str().cmp(b.state.as_str()),
        "uses" => |a, b| a.uses.cmp(&b.uses),
        "max_uses" => |a, b| a.max_uses.cmp(&b.max_uses),
        "revoked" => |a, b| a.revoked.cmp(&b.revoked),
        "credential" => |a, b| a.credential.cmp(&b.credential),
        _ => return None,
    };
    Some(order)
}

fn is_found(search: &Search, token: &api::EnrollmentToken) -> bool {
    let optional = [&token.address, &token.description, &token.created_by].into_iter().flatten().map(String::as_str);
    optional.chain([token.id.as_str(), token.state.as_str()]).any(|text| search.is_in(text))
}

/// Returns a token without its secret.
fn listed(token: &EnrollmentToken, now: Timestamp) -> api::EnrollmentToken {
    let state = match token.check(now) {
        Ok(()) => EnrollmentTokenState::Valid,
        Err(EnrollmentTokenRefusal::Expired) => EnrollmentTokenState::Expired,
        Err(EnrollmentTokenRefusal::UsedUp) => EnrollmentTokenState::UsedUp,
        Err(_) => EnrollmentTokenState::Revoked,
    };
    let (created_at, expires_at) = (ApiTimestamp::offset(token.created_at), ApiTimestamp::offset(token.expires_at));
    let details = token.details.as_ref();
    api::EnrollmentToken {
        id: token.id.to_string(),
        state,
        created_at,
        created_by: token.author.as_ref().map(|author| author.user.to_string()),
        expires_at,
        uses: token.uses,
        max_uses: token.max_uses,
        address: details.map(|details| details.address.to_string()),
        description: details.and_then(|details| details.description.as_ref()).map(ToString::to_string),
        created: Some(created_at),
        expires: Some(expires_at),
        revoked: Some(token.revoked_at.is_some()),
        credential: Some(details.is_none_or(|details| details.has_credential)),
    }
}

/// Lists the tokens, by default the newest first.
pub(in crate::routes) async fn list(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(params): Params<TokenList>,
) -> Result<ApiResponse<Items<api::EnrollmentToken>>, Problem> {
    const MESSAGES: ResultMessages = ResultMessages {
        all: "All enrollment tokens were returned",
        some: "Some enrollment tokens were not returned",
        none: "There are no enrollment tokens",
    };
    caller.authorize(Action::AgentCreate, Resource::Nothing)?;
    let mut tokens: Vec<_> = caller.view.control.enrollment_tokens().collect();
    tokens.sort_unstable_by_key(|token| Reverse(token.created_in));
    let now = app.replica().now();
    let mut rows: Vec<_> = tokens.into_iter().map(|token| listed(token, now)).collect();
    if let Some(search) = &params.search {
        rows.retain(|row| search.keeps(is_found(search, row)));
    }
    if let Some(sort) = &params.sort {
        rows.sort_by(|left, right| {
            let order = sort.fields.iter().fold(Ordering::Equal, |order, by| order.then_with(|| by(left, right)));
            if sort.descending { order.reverse() } else { order }
        });
    }
    let total = rows.len();
    let page: Vec<_> = params.page.of(rows.into_iter()).collect();
    ApiResponse::rows(caller.view.index, page, total, &FailedItems::default(), MESSAGES)
}
