//! `/security/rules`: creating and changing rules.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::wazuh::security::{ChangedRule, NewRule, Rule};
use muster_control::{Action, InvalidText, Resource, RuleId, RuleText, SecurityChange};
use muster_raft::View;
use muster_wazuh::role_rule::unusable_pattern;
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
    let (parsed_name, rule) = (object_name(&name)?, conditions(rule)?);
    check_patterns(&app, &writer, &rule, None).await?;
    let change = SecurityChange::CreateRule(parsed_name, rule, source.map(Into::into));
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
    if let Some(rule) = &rule {
        check_patterns(&app, &writer, rule, Some(number)).await?;
    }
    let change = SecurityChange::ChangeRule(RuleId::new(number), name, rule, source.map(Into::into));
    change_one(&app, writer, change, number, ObjectOperation::Change).await
}

/// Refuses a rule with a pattern that no login could evaluate. If its role denied something, all logins would fail.
/// `changed` is the id of the rule, unless it is new.
async fn check_patterns(
    app: &App,
    writer: &WriteContext,
    rule: &RuleText,
    changed: Option<u64>,
) -> Result<(), Problem> {
    if !rule.as_str().contains("\"r'") {
        return Ok(());
    }
    let caller = writer.read(app).await?;
    let permission = match changed {
        None => caller.authorize(Action::SecurityCreate, Resource::Nothing),
        Some(number) => caller.authorize(Action::SecurityUpdate, ObjectKind::Rule.id(number).into()),
    };
    // The log refuses and records a change without the permission.
    if permission.is_err() {
        return Ok(());
    }
    let rule: Map<String, Value> = serde_json::from_str(rule.as_str()).map_err(|error| Problem::internal(&error))?;
    let check = move |_: &View| match unusable_pattern(&rule) {
        None => Ok(()),
        Some(pattern) => Err(Problem::schema(format!(
            "body: rule: the pattern {pattern} is invalid or too large. Use no look-around and no back-references, \
             write [a-zA-Z0-9_] instead of \\w, or split the rule"
        ))),
    };
    app.scan(caller.view.clone(), usize::MAX, check).await.map_err(Problem::before_change)
}

fn conditions(rule: Map<String, Value>) -> Result<RuleText, Problem> {
    rule_text(rule).map_err(|error: InvalidText| Problem::schema(format!("body: rule: {error}")))
}
