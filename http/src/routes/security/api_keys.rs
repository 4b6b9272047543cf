//! `/v1/api-keys`: creates, lists and revokes API keys.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::extract::State;
use muster_api::security::api_keys::{self as api, ApiKeyPermission, ApiKeys, CreatedApiKey};
use muster_api::{ApiTimestamp, Confirmation, timeframe_with_unit};
use muster_control::{
    ApiKey, ApiKeyChange, ApiKeyId, ApiKeyLabel, Change, KeyGrant, KeyGrants, Millis, NewApiKey, NotAnApiKeyId,
    ShortText, Timestamp,
};
use muster_problems::Reader;
use muster_raft::View;
use serde_json::Value;

use crate::app::App;
use crate::auth::api_key::ApiKeyToken;
use crate::extract::body::{Json, NoBody};
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::openapi::schema;
use crate::request::params::{NoParams, Params, PathParams, Segment};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Default time until a key expires.
const DEFAULT_LIFETIME: &str = "30d";

/// Longest time until a key expires, in seconds: 365 days.
const MAX_LIFETIME: u64 = 365 * 86_400;

/// Largest number of items in the permissions of a key.
const MAX_GRANTS: usize = 16;

/// Largest size of all actions and resources of a key, in bytes.
const MAX_GRANT_BYTES: usize = 4_096;

fn parse(body: &api::NewApiKey, token: &ApiKeyToken) -> Result<NewApiKey, Problem> {
    let name = body.name.parse().map_err(|error| Problem::schema(format!("body: {error}")))?;
    let lifetime = timeframe_with_unit(body.lifetime.as_deref().unwrap_or(DEFAULT_LIFETIME));
    let Some(lifetime) = lifetime.filter(|secs| (1..=MAX_LIFETIME).contains(secs)) else {
        return Err(Problem::schema("body: lifetime must be a duration such as 90m, 12h or 30d, at most 365d"));
    };
    let texts = body.permissions.iter().flat_map(|permission| permission.actions.iter().chain(&permission.resources));
    if !(1..=MAX_GRANTS).contains(&body.permissions.len()) || texts.map(String::len).sum::<usize>() > MAX_GRANT_BYTES {
        return Err(Problem::schema(format!(
            "body: permissions must have 1 to {MAX_GRANTS} items, with at most {MAX_GRANT_BYTES} bytes in all"
        )));
    }
    Ok(NewApiKey {
        label: ApiKeyLabel { id: token.id, name },
        hash: token.hash(),
        grants: KeyGrants(body.permissions.iter().map(parse_grant).collect::<Result<_, _>>()?),
        lifetime: Millis::from_secs(lifetime),
    })
}

/// Refuses unknown actions and resources. A typing error would otherwise appear only when a script is denied.
fn parse_grant(permission: &ApiKeyPermission) -> Result<KeyGrant, Problem> {
    if permission.actions.is_empty() {
        return Err(Problem::schema("body: each item of permissions needs an action"));
    }
    let checked = |texts: &[String], is_known: fn(&ShortText) -> bool, expected: &str| {
        let check = |text: &String| {
            let known = text.parse::<ShortText>().ok().filter(is_known);
            known.ok_or_else(|| Problem::schema(format!("body: permissions: '{text}' is not {expected}")))
        };
        texts.iter().map(check).collect::<Result<Vec<_>, _>>()
    };
    let is_action = |text: &ShortText| KeyGrant::is_action(text.as_str());
    Ok(KeyGrant {
        actions: checked(&permission.actions, is_action, "an action such as agent:read, agent:*, *:read or *:*")?,
        resources: checked(
            &permission.resources,
            KeyGrant::is_resource,
            "a resource such as agent:id:001, agent:group:web or group:id:*",
        )?,
    })
}

/// Creates a key of the caller. Only this response has its secret: the change has the hash.
pub(in crate::routes) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(body): Json<api::NewApiKey>,
) -> Result<ApiResponse<CreatedApiKey>, Problem> {
    let token = ApiKeyToken::generate();
    let new = parse(&body, &token)?;
    let caller = writer.read(&app).await?;
    // The log refuses all other callers, and records their attempts.
    if has_own_roles(&caller) {
        let mut actions = new.grants.0.iter().flat_map(|grant| &grant.actions);
        if let Some(action) = actions.find(|action| !KeyGrant::is_action_of(action.as_str(), caller.permissions())) {
            let detail = format!("permission denied: {action}; an API key cannot do more than its owner");
            return Err(Problem::forbidden(detail).at(caller.view.index));
        }
    }
    let writer = writer.identified_by(serde_json::to_vec(&body).map_err(|error| Problem::internal(&error))?);
    let index = app.propose_whole(writer, Change::ApiKey(ApiKeyChange::Create(new))).await?;
    let view = app.view_after(index).await?;
    // A repeated request has the outcome of the first one, but another secret.
    let Some(key) = token.find(view.control.security()) else {
        let detail = "an earlier request has created this API key, and its token cannot be shown again: revoke it, and \
                      create another one";
        return Err(Problem::conflict(detail).at(index));
    };
    let created = CreatedApiKey { token: token.reveal(), key: listed(key, app.replica().now()), index: index.get() };
    ApiResponse::new(index, &created)
}

/// Returns whether the caller has logged in with the password of its user, and has the roles of this user.
fn has_own_roles(caller: &ReadContext) -> bool {
    caller.author().run_as.is_none() && caller.author().api_key.is_none()
}

fn listed(key: &ApiKey, now: Timestamp) -> api::ApiKey {
    let texts = |texts: &[ShortText]| -> Vec<String> { texts.iter().map(ToString::to_string).collect() };
    let permission =
        |grant: &KeyGrant| ApiKeyPermission { actions: texts(&grant.actions), resources: texts(&grant.resources) };
    api::ApiKey {
        id: key.label.id.to_string(),
        name: key.label.name.to_string(),
        owner: key.owner.to_string(),
        permissions: key.grants.0.iter().map(permission).collect(),
        created_at: ApiTimestamp::millis(key.created_at),
        expires_at: ApiTimestamp::millis(key.expires_at),
        expired: key.is_expired(now),
        last_used_at: key.last_used_at.map(ApiTimestamp::millis),
    }
}

/// Lists the keys of the users that the caller may read. A user also sees its own keys, and a key sees itself.
pub(in crate::routes) async fn list(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<ApiKeys>, Problem> {
    let reader = Reader::new(caller.permissions(), Some(caller.author()));
    let is_visible = move |key: &&ApiKey| reader.reads_key(key);
    let (now, cost) = (app.replica().now(), caller.view.control.security().api_keys().count());
    let read = move |view: &View| {
        let mut keys: Vec<_> = view.control.security().api_keys().filter(is_visible).collect();
        keys.sort_unstable_by_key(|key| Reverse(key.created_in));
        let items = keys.into_iter().map(|key| listed(key, now)).collect();
        ApiResponse::new(view.index, &ApiKeys { items, index: view.index.get() })
    };
    app.scan(caller.view.clone(), cost, read).await
}

impl Segment for ApiKeyId {
    fn parse(text: &str) -> Result<Self, Problem> {
        text.parse().map_err(|error: NotAnApiKeyId| Problem::schema(error.to_string()))
    }

    fn schema() -> Value {
        schema::like("^[0-9a-f]{16}$", "5f0c1b7a9d3e2c48")
    }
}

/// Revokes a key. After the response, no node accepts it.
pub(in crate::routes) async fn revoke(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(id): PathParams<ApiKeyId>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let index = app.propose_whole(writer, Change::ApiKey(ApiKeyChange::Revoke(id))).await?;
    ApiResponse::new(index, &Confirmation::new("The API key was revoked"))
}
