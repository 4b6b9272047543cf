//! `/v1/api-keys`: creates, lists and revokes API keys.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::extract::State;
use muster_api::security::api_keys::{self as api, ApiKeyPermission, ApiKeys, CreatedApiKey};
use muster_api::{ApiTimestamp, Confirmation, timeframe_with_unit};
use muster_control::{
    ApiKey, ApiKeyChange, ApiKeyId, ApiKeyLabel, AuditSubject, Change, Control, KeyGrant, KeyGrants, LogIndex, Millis,
    NewApiKey, NotAnApiKeyId, ShortText, SubjectKind, Timestamp,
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
    let index = app.propose_whole(writer, Change::ApiKey(ApiKeyChange::Create(new.clone()))).await?;
    let view = app.view_after(index).await?;
    // A repeated request has the outcome of the first one, but another secret.
    let Some(key) = created_key(&view.control, index, &token, &new, app.replica().now()) else {
        let detail = "an earlier request has created this API key, and its token cannot be shown again: revoke it, and \
                      create another one";
        return Err(Problem::conflict(detail).at(index));
    };
    ApiResponse::new(index, &CreatedApiKey { token: token.reveal(), key, index: index.get() })
}

/// Returns the key of `token` if the entry at `index` has created it, even if a later change has removed the key.
///
/// The audit record of the entry outlives the key, and has its id. Each request has its own random id, so the record
/// never names the id of a repeated request.
fn created_key(
    control: &Control,
    index: LogIndex,
    token: &ApiKeyToken,
    new: &NewApiKey,
    now: Timestamp,
) -> Option<api::ApiKey> {
    if let Some(key) = token.find(control.security()) {
        return Some(listed(key, now));
    }
    let (id, name) = (token.id.to_string(), new.label.name.to_string());
    let subject = AuditSubject::with_id(SubjectKind::ApiKey, &id, Some(name.as_str()));
    let record = control
        .audit_chain()
        .at(index)
        .find(|record| record.facts().is_some_and(|facts| facts.objects.contains(&subject)))?;
    // The state machine rounds the expiry up to a whole second.
    let expires_at = Timestamp::from_secs(record.at.plus(new.lifetime).as_millis().div_ceil(1_000));
    Some(api::ApiKey {
        id,
        name,
        owner: record.user.to_string(),
        permissions: permissions(&new.grants),
        created_at: ApiTimestamp::millis(record.at),
        expires_at: ApiTimestamp::millis(expires_at),
        expired: now >= expires_at,
        last_used_at: None,
    })
}

/// Returns whether the caller has logged in with the password of its user, and has the roles of this user.
fn has_own_roles(caller: &ReadContext) -> bool {
    caller.author().run_as.is_none() && caller.author().api_key.is_none()
}

fn permissions(grants: &KeyGrants) -> Vec<ApiKeyPermission> {
    let texts = |texts: &[ShortText]| -> Vec<String> { texts.iter().map(ToString::to_string).collect() };
    let permission =
        |grant: &KeyGrant| ApiKeyPermission { actions: texts(&grant.actions), resources: texts(&grant.resources) };
    grants.0.iter().map(permission).collect()
}

fn listed(key: &ApiKey, now: Timestamp) -> api::ApiKey {
    api::ApiKey {
        id: key.label.id.to_string(),
        name: key.label.name.to_string(),
        owner: key.owner.to_string(),
        permissions: permissions(&key.grants),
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

#[cfg(test)]
mod tests {
    use muster_control::{
        Author, ChangeId, Entry, FeatureLevel, IdempotencyKey, InitializeCluster, NewUser, Outcome, SigningKey,
    };

    use super::*;

    /// Applies a change that must succeed, and returns the log index of its outcome.
    fn apply(control: &mut Control, change: Change) -> LogIndex {
        let (index, timestamp) = (control.index().next(), control.clock().plus(Millis::new(1_001)));
        let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
        let applied = control.apply(&Entry { index, timestamp, change_id, fingerprint: 0, change });
        assert_eq!(applied.outcome, Outcome::Done);
        applied.index
    }

    fn initialized() -> Control {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        let users = vec![NewUser { name: "wazuh".parse().unwrap(), password_hash: ShortText::truncated("") }];
        let signing_key = SigningKey { pkcs8: vec![1] };
        apply(&mut control, Change::InitializeCluster(InitializeCluster { users, signing_key }));
        control
    }

    fn apply_by_user(control: &mut Control, change: Change) -> LogIndex {
        let (token_issued_at, key_set_at) = (control.clock(), control.signing_key_set_at());
        let author =
            Author { user: "wazuh".parse().unwrap(), token_issued_at, run_as: None, key_set_at, api_key: None };
        apply(control, change.with_author(author))
    }

    /// A request whose change is applied, but whose handler has not read the state yet.
    struct Request {
        token: ApiKeyToken,
        new: NewApiKey,
        index: LogIndex,
    }

    impl Request {
        fn applied(control: &mut Control, idempotency_key: Option<&str>) -> Self {
            let permission = ApiKeyPermission { actions: vec!["agent:read".to_owned()], resources: Vec::new() };
            let body = api::NewApiKey { name: "ci".to_owned(), lifetime: None, permissions: vec![permission] };
            let token = ApiKeyToken::generate();
            let new = parse(&body, &token).unwrap();
            let mut change = Change::ApiKey(ApiKeyChange::Create(new.clone()));
            if let Some(key) = idempotency_key {
                change = change.with_idempotency_key(IdempotencyKey::of(key), 7);
            }
            Self { token, new, index: apply_by_user(control, change) }
        }

        fn key(&self, control: &Control) -> Option<api::ApiKey> {
            created_key(control, self.index, &self.token, &self.new, control.clock())
        }

        fn revoke(&self, control: &mut Control) {
            apply_by_user(control, Change::ApiKey(ApiKeyChange::Revoke(self.token.id)));
            assert!(self.token.find(control.security()).is_none());
        }
    }

    #[test]
    fn first_request_gets_a_key_that_was_revoked_at_once() {
        for idempotency_key in [None, Some("a")] {
            let mut control = initialized();
            let first = Request::applied(&mut control, idempotency_key);
            let stored = first.key(&control).unwrap();
            first.revoke(&mut control);
            assert_eq!(first.key(&control), Some(stored), "{idempotency_key:?}");
        }
    }

    #[test]
    fn repeated_request_never_gets_a_key() {
        let mut control = initialized();
        let first = Request::applied(&mut control, Some("a"));
        let concurrent = Request::applied(&mut control, Some("a"));
        assert_eq!((concurrent.index, concurrent.key(&control)), (first.index, None));

        first.revoke(&mut control);
        let late = Request::applied(&mut control, Some("a"));
        assert_eq!([concurrent.key(&control), late.key(&control)], [None, None]);
        assert!(first.key(&control).is_some());
    }
}
