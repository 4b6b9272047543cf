//! `POST /v1/cluster/signing-key`

use std::sync::Arc;

use axum::extract::State;
use muster_api::Confirmation;
use muster_control::{Outcome, ReplacementCause};
use muster_raft::Proposed;

use crate::app::App;
use crate::auth::signing_key::replacement;
use crate::extract::body::NoBody;
use crate::extract::propose::unexpected;
use crate::extract::write_context::WriteContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Request data for the comparison of requests with the same idempotency key. The change itself has a new signing key
/// each time.
const REQUEST: &[u8] = b"replace the signing key";

/// Replaces the key that signs tokens. All earlier tokens become invalid, including the caller's.
pub(in crate::routes) async fn replace_signing_key(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let change = replacement(ReplacementCause::Request)?;
    let Proposed { index, outcome } = app.propose_for(writer, REQUEST, change).await?;
    match outcome {
        Outcome::Done => {
            ApiResponse::new(index, &Confirmation::new("The signing key was replaced. All users must log in again."))
        }
        other => Err(unexpected(other, index)),
    }
}
