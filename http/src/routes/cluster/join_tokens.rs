//! `/v1/cluster/join-tokens`

use std::sync::Arc;

use axum::extract::State;
use muster_api::cluster::join::{CreatedJoinToken, JoinToken, JoinTokens, NewJoinToken};
use muster_api::{ApiTimestamp, timeframe_with_unit};
use muster_control::{Action, Change, JoinTokenChange, JoinTokenRefusal, Millis, NodeId, Resource};
use sha2::{Digest as _, Sha256};

use crate::app::App;
use crate::config::JoinSigner;
use crate::extract::body::Json;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Longest lifetime of a token, in seconds.
const MAX_LIFETIME: u64 = 86_400;

/// Returns the signer of this node.
///
/// # Errors
/// If the node does not have the key of the authority.
pub(super) fn signer(app: &App) -> Result<&dyn JoinSigner, Problem> {
    let detail = "this node does not have the key of the certificate authority; use the node that has peers.ca_key";
    app.config().join_signer.as_deref().ok_or_else(|| Problem::conflict(detail))
}

/// Returns the SHA-256 hash under which the state stores a secret.
pub(super) fn hash(secret: &str) -> [u8; 32] {
    Sha256::digest(secret).into()
}

/// Creates a token. Only this response has its secret.
pub(in crate::routes) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(body): Json<NewJoinToken>,
) -> Result<ApiResponse<CreatedJoinToken>, Problem> {
    writer.refuse_key()?; // a repeated request could not return the same secret
    let lifetime = timeframe_with_unit(body.lifetime.as_deref().unwrap_or("1h"));
    let Some(lifetime) = lifetime.filter(|secs| (1..=MAX_LIFETIME).contains(secs)) else {
        return Err(Problem::schema("body: lifetime must be a duration such as 30m or 2h, and at most 24h"));
    };
    let secret = hex::encode(rand::random::<[u8; 16]>());
    let token = match signer(&app).and_then(|signer| signer.token(&secret).map_err(Problem::conflict)) {
        Ok(token) => token,
        Err(problem) => return Err(writer.denied_or(&app, Action::ClusterSnapshot, problem).await),
    };
    // The state knows only the members that have started.
    let highest = app.replica().status().members.iter().map(|member| member.node_id.get()).max().unwrap_or_default();
    let (secret_hash, lowest_node) = (hash(&secret), NodeId::new(highest.saturating_add(1)));
    let change = JoinTokenChange::Create { secret_hash, lowest_node, valid_for: Millis::from_secs(lifetime) };
    let index = app.propose_whole(writer, Change::JoinToken(change)).await?;
    let view = app.view_after(index).await?;
    let stored = view.control.join_tokens().find(|stored| stored.secret_hash == secret_hash);
    let stored = stored.ok_or_else(|| Problem::conflict("the join token has already expired").at(index))?;
    let (node_id, expires_at) = (stored.node.get(), ApiTimestamp::seconds(stored.expires_at));
    ApiResponse::new(index, &CreatedJoinToken { token, node_id, expires_at })
}

/// Lists the tokens.
pub(in crate::routes) async fn list(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<JoinTokens>, Problem> {
    caller.authorize(Action::ClusterSnapshot, Resource::Nothing)?;
    let (control, now) = (&caller.view.control, app.replica().now());
    let listed = |token: &muster_control::JoinToken| {
        let state = match control.check_validity(token, now) {
            _ if token.claim.is_some() && control.node(token.node).is_some() => "joined",
            Ok(()) if token.claim.is_some() => "used",
            Ok(()) => "valid",
            Err(JoinTokenRefusal::Expired) => "expired",
            Err(_) => "revoked",
        };
        let author = token.author.as_ref().map(|(author, _)| author);
        JoinToken {
            node_id: token.node.get(),
            state: state.to_owned(),
            expires_at: ApiTimestamp::seconds(token.expires_at),
            created_by: author.map(|author| author.user.to_string()),
            api_key: author.and_then(|author| author.api_key).map(|key| key.to_string()),
        }
    };
    ApiResponse::new(caller.view.index, &JoinTokens { items: control.join_tokens().map(listed).collect() })
}
