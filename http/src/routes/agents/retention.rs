//! `/v1/agents/retention`: policies that remove agents which have been gone for a long time.

mod preview;

use std::sync::Arc;

use axum::extract::State;
use muster_api::Confirmation;
use muster_api::agents::{
    GetRetentionPolicy, NewPolicy, RetentionPolicies, RetentionPreview, SetRetentionPolicy, SetRetentionQuery,
    SetRetentionResult,
};
use muster_control::{Action, Change, GroupName, Millis, RetentionChange, RetentionPolicy};
use muster_raft::View;
use serde_json::Value;

use crate::app::App;
use crate::extract::body::{Json, NoBody};
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::request::declared::QueryOf;
use crate::request::format;
use crate::request::params::{NoParams, Params, PathParams, Segment};
use crate::response::api_response::ApiResponse;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Default share of all agents that a policy removes within a day without a confirmation, in percent.
pub(crate) const DEFAULT_PERCENT: u8 = 10;

/// Group of a policy. `None` is the policy for all agents, `all` in the path.
pub(in crate::routes) struct PolicyGroup(Option<GroupName>);

impl PolicyGroup {
    fn name(&self) -> &str {
        self.0.as_ref().map_or("all", GroupName::as_str)
    }
}

impl Segment for PolicyGroup {
    fn parse(text: &str) -> Result<Self, Problem> {
        if text == "all" { Ok(Self(None)) } else { GroupName::parse(text).map(|group| Self(Some(group))) }
    }

    fn schema() -> Value {
        (format::GROUP_NAME_OR_ALL.schema)()
    }
}

fn to_policy(body: NewPolicy, group: Option<GroupName>) -> Result<RetentionPolicy, Problem> {
    let max_percent = body.max_percent.unwrap_or(DEFAULT_PERCENT);
    if !(1..=100).contains(&max_percent) {
        return Err(Problem::schema("body: max_percent must be 1 to 100"));
    }
    let disconnected_for = limit("disconnected_for", body.disconnected_for.as_deref())?;
    let never_connected_for = limit("never_connected_for", body.never_connected_for.as_deref())?;
    Ok(RetentionPolicy { group, disconnected_for, never_connected_for, max_percent })
}

fn limit(field: &str, text: Option<&str>) -> Result<Option<Millis>, Problem> {
    let Some(text) = text else { return Ok(None) };
    // Without a unit, 30 would be seconds, and the policy would remove almost all agents that are not connected.
    let secs = format::timeframe_with_unit(text).filter(|secs| *secs > 0);
    let wrong =
        || Problem::schema(format!("body: {field} must be a positive duration with a unit, such as 30d, 12h or 90m"));
    secs.map(|secs| Some(Millis::from_secs(secs))).ok_or_else(wrong)
}

/// Returns which agents a policy removes, as the end of a sentence.
fn effect(policy: &RetentionPolicy) -> String {
    let disconnected = policy.disconnected_for.map(|limit| format!("are disconnected for {}", limit.to_short_text()));
    let never = policy.never_connected_for.map(|limit| {
        let limit = limit.to_short_text();
        format!("have not connected within {limit} after their registration")
    });
    let rules: Vec<String> = disconnected.into_iter().chain(never).collect();
    if rules.is_empty() {
        "removes no agents".to_owned()
    } else {
        format!("removes agents that {}", rules.join(" or "))
    }
}

/// Lists the policies.
pub(in crate::routes) async fn list(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<RetentionPolicies>, Problem> {
    let scope = preview::readable(&caller)?;
    let agents = caller.view.control.agents().len();
    app.scan(caller.view, agents, move |view| ApiResponse::new(view.index, &preview::list(view, &scope))).await
}

/// Shows a policy, and the agents that it will remove.
pub(in crate::routes) async fn show(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(PolicyGroup(group)): PathParams<PolicyGroup>,
    QueryOf(page): QueryOf<GetRetentionPolicy>,
) -> Result<ApiResponse<RetentionPreview>, Problem> {
    let scope = preview::readable(&caller)?;
    let agents = caller.view.control.agents().len();
    let respond = move |view: &View| {
        ApiResponse::new(view.index, &preview::show(view, None, group.as_ref(), &scope, page.into())?)
    };
    app.scan(caller.view, agents, respond).await
}

/// Sets a policy, or shows which agents it would remove.
pub(in crate::routes) async fn set(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<PolicyGroup>,
    QueryOf(SetRetentionQuery { dry_run, page }): QueryOf<SetRetentionPolicy>,
    Json(body): Json<NewPolicy>,
) -> Result<ApiResponse<SetRetentionResult>, Problem> {
    let name = group.name().to_owned();
    let policy = match to_policy(body, group.0) {
        Ok(policy) => policy,
        Err(problem) => {
            authorize(&writer.read(&app).await?)?;
            return Err(problem);
        }
    };
    if !dry_run {
        let done = format!("The retention policy for {name} is set: it {}", effect(&policy));
        let index = app.propose_whole(writer, Change::Retention(RetentionChange::Set(policy))).await?;
        return ApiResponse::new(index, &SetRetentionResult::Set(Confirmation::new(done)));
    }
    let caller = writer.read(&app).await?;
    authorize(&caller)?;
    if policy.group.as_ref().is_some_and(|group| caller.view.control.group(group).is_none()) {
        return Err(Problem::not_found(ErrorCode::UnknownGroup).at(caller.view.index));
    }
    let scope = preview::readable(&caller)?;
    let agents = caller.view.control.agents().len();
    let respond = move |view: &View| {
        let preview = preview::show(view, Some(&policy), policy.group.as_ref(), &scope, page.into())?;
        ApiResponse::new(view.index, &SetRetentionResult::DryRun(preview))
    };
    app.scan(caller.view, agents, respond).await
}

/// Checks that the caller may change policies. The state machine checks this again when it applies a change.
fn authorize(caller: &ReadContext) -> Result<(), Problem> {
    let is_allowed = caller.scope(Action::AgentDelete).has_all_agents();
    if is_allowed { Ok(()) } else { Err(Problem::denied(Action::AgentDelete).at(caller.view.index)) }
}

/// Removes a policy.
pub(in crate::routes) async fn remove(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<PolicyGroup>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let done = format!("The retention policy for {} is removed", group.name());
    let index = app.propose_whole(writer, Change::Retention(RetentionChange::Remove(group.0))).await?;
    ApiResponse::new(index, &Confirmation::new(done))
}

/// Lets a paused policy continue.
pub(in crate::routes) async fn confirm(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<PolicyGroup>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let is_paused = {
        let view = writer.read(&app).await?.view;
        view.control.retention().get(group.0.as_ref()).is_some_and(|state| state.paused_since.is_some())
    };
    let result = if is_paused { "continues" } else { "is not paused, so it needs no confirmation" };
    let done = format!("The retention policy for {} {result}", group.name());
    let index = app.propose_whole(writer, Change::Retention(RetentionChange::Confirm(group.0))).await?;
    ApiResponse::new(index, &Confirmation::new(done))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(body: Value) -> Option<RetentionPolicy> {
        to_policy(serde_json::from_value(body).ok()?, None).ok()
    }

    #[test]
    fn a_policy_has_two_durations_and_a_percentage() {
        let policy = read(json!({"disconnected_for": "30d", "max_percent": 50})).unwrap();
        assert_eq!(policy.disconnected_for, Some(Millis::from_secs(30 * 86_400)));
        assert_eq!((policy.never_connected_for, policy.max_percent), (None, 50));
        assert_eq!(read(json!({})).map(|policy| policy.max_percent), Some(DEFAULT_PERCENT));
        for wrong in [
            json!({"disconnected_for": "0d"}),
            json!({"disconnected_for": 30}),
            json!({"disconnected_for": "30"}),
            json!({"never_connected_for": "1w"}),
            json!({"max_percent": 0}),
            json!({"max_percent": 101}),
            json!({"group": "web"}),
        ] {
            assert!(read(wrong.clone()).is_none(), "{wrong}");
        }
    }

    #[test]
    fn the_confirmation_names_the_durations() {
        let of = |body| effect(&read(body).unwrap());
        assert_eq!(of(json!({"disconnected_for": "48h"})), "removes agents that are disconnected for 2d");
        assert_eq!(
            of(json!({"disconnected_for": "30d", "never_connected_for": "7d"})),
            "removes agents that are disconnected for 30d or have not connected within 7d after their registration"
        );
        assert_eq!(of(json!({})), "removes no agents");
    }

    #[test]
    fn all_is_the_policy_without_a_group() {
        let group = |text| PolicyGroup::parse(text).ok().map(|group| (group.name().to_owned(), group.0.is_some()));
        assert_eq!(group("all"), Some(("all".to_owned(), false)));
        assert_eq!(group("web"), Some(("web".to_owned(), true)));
        assert_eq!(group("a b"), None);
    }
}
