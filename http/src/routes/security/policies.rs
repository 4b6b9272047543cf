//! `/security/policies`: creating and changing policies.

use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::security::{ChangedPolicy, NewPolicy, Policy};
use muster_api::{ItemId, Items};
use muster_control::{Action, PerObject, PolicyBody, PolicyId, Resource, SecurityChange};
use serde_json::{Map, Value};

use super::{Done, change_one, named, object_name, propose};
use crate::app::App;
use crate::extract::body::Json;
use crate::extract::write_context::WriteContext;
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::FailedItems;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::security::object_kind::{ObjectKind, ObjectOperation};
use crate::routes::security::policy_json::{BadPolicy, read_policy};

/// Creates a policy.
pub(in crate::routes) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(NewPolicy { name, policy }): Json<NewPolicy>,
) -> Result<ApiResponse<Items<Policy>>, Problem> {
    let object_name = object_name(&name)?;
    let needed = (Action::SecurityCreate, Resource::Nothing);
    match read(&app, &writer, &policy, needed, name.clone()).await? {
        Ok(body) => {
            let change = SecurityChange::CreatePolicy(object_name, body);
            change_one(&app, writer, change, name, ObjectOperation::Create).await
        }
        Err(malformed) => malformed.respond(ObjectKind::Policy.messages(ObjectOperation::Create)),
    }
}

/// Changes the name or the content of a policy.
pub(in crate::routes) async fn change(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(number): PathParams<u64>,
    _: Params<NoParams>,
    Json(ChangedPolicy { name, policy }): Json<ChangedPolicy>,
) -> Result<ApiResponse<Items<Policy>>, Problem> {
    let (id, messages) = (PolicyId::new(number), ObjectKind::Policy.messages(ObjectOperation::Change));
    let name = name.map(|name| object_name(&name)).transpose()?;
    let is_something = name.is_some() || policy.is_some();
    named(&app, &writer, is_something.then_some(()), ObjectKind::Policy.id(number)).await?;
    let needed = (Action::SecurityUpdate, Resource::Policy(id));
    let body = match policy {
        None => None,
        Some(policy) => match read(&app, &writer, &policy, needed, number).await? {
            Ok(body) => Some(body),
            Err(malformed) => return malformed.respond(messages),
        },
    };
    let mut done = propose(&app, writer, SecurityChange::ChangePolicy(id, name, body), number, |_| false).await?;
    done.failures.rename(ErrorCode::PolicyTaken, ErrorCode::PolicyTakenByOther);
    done.respond(messages)
}

/// Parses a policy. If it is malformed, returns the response for it, but only to callers with the permission.
async fn read(
    app: &App,
    writer: &WriteContext,
    policy: &Map<String, Value>,
    (action, resource): (Action, Resource<'_>),
    named: impl Into<ItemId>,
) -> Result<Result<PolicyBody, Done>, Problem> {
    match read_policy(policy) {
        Ok(body) => Ok(Ok(body)),
        Err(BadPolicy::Schema(problem)) => Err(problem),
        Err(BadPolicy::Refused(problem)) => Err(writer.unless_denied_of(app, action, resource, problem).await),
        Err(BadPolicy::Malformed) => {
            let caller = writer.read(app).await?;
            caller.authorize(action, resource)?;
            let mut failures = FailedItems::default();
            failures.add_item(ErrorCode::MalformedPolicy, named);
            Ok(Err(Done { index: caller.view.index, result: PerObject::default(), failures }))
        }
    }
}
