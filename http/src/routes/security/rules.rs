//! `/security/rules`: creating and changing rules.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::wazuh::security::{ChangedRule, NewRule, Rule};
use muster_control::{InvalidText, RuleId, RuleText, SecurityChange};
use serde_json::{Map, Value};

use super::{change_one, named, object_name};
use crate::app::App;
use crate::extract::body::Json;
use crate::extract::write_context::WriteContext;
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::security::object_kind::{ObjectKind, ObjectOperation};
use crate::routes::security::rule_json::rule_text;

/// Creates a rule without roles.
pub(in crate::routes) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(NewRule { name, rule, source }): Json<NewRule>,
) -> Result<ApiResponse<Items<Rule>>, Problem> {
    let change = SecurityChange::CreateRule(object_name(&name)?, conditions(rule)?, source.map(Into::into));
    change_one(&app, writer, change, name, ObjectOperation::Create).await
}

/// Changes the name, the conditions or the source of a rule.
pub(in crate::routes) async fn change(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(number): PathParams<u64>,
    _: Params<NoParams>,
    Json(ChangedRule { name, rule, source }): Json<ChangedRule>,
) -> Result<ApiResponse<Items<Rule>>, Problem> {
    let name = name.map(|name| object_name(&name)).transpose()?;
    let rule = rule.map(conditions).transpose()?;
    let is_something = name.is_some() || rule.is_some() || source.is_some();
    named(&app, &writer, is_something.then_some(()), ObjectKind::Rule.id(number)).await?;
    let change = SecurityChange::ChangeRule(RuleId::new(number), name, rule, source.map(Into::into));
    change_one(&app, writer, change, number, ObjectOperation::Change).await
}

fn conditions(rule: Map<String, Value>) -> Result<RuleText, Problem> {
    rule_text(rule).map_err(|error: InvalidText| Problem::schema(format!("body: rule: {error}")))
}
