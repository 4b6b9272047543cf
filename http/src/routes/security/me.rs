//! `/security/users/me`: the caller's user and its permissions.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::wazuh::login::{Effect, EffectivePermissions, Effects, Me, MyPolicies, MyPolicy, MyRole, MyRule};
use muster_control::{Role, Security};
use muster_raft::View;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, OnlyPretty, Params};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::problem::Problem;
use crate::routes::security::object_json::{policy_text, rule_conditions};

const MESSAGES: ResultMessages = ResultMessages {
    all: "Current user information was returned",
    some: "Current user information was not returned",
    none: "Current user information was not returned",
};

fn my_role(security: &Security, role: &Role) -> MyRole {
    let policies = role.policies.iter().filter_map(|id| security.policy(*id));
    let rules = role.rules.iter().filter_map(|id| security.rule(*id));
    MyRole {
        id: role.id.get(),
        name: role.name.to_string(),
        policies: policies
            .map(|policy| MyPolicy {
                id: policy.id.get(),
                name: policy.name.to_string(),
                policy: policy_text(&policy.body),
            })
            .collect(),
        rules: rules
            .map(|rule| MyRule { id: rule.id.get(), name: rule.name.to_string(), rule: rule_conditions(&rule.body) })
            .collect(),
    }
}

/// Returns the caller's user and the roles of its token.
pub(in crate::routes) async fn me(caller: ReadContext, _: Params<NoParams>) -> Result<ApiResponse<Items<Me>>, Problem> {
    let security = caller.view.control.security();
    let author = caller.author();
    let user = security.user(&author.user).ok_or_else(Problem::invalid_token)?;
    let roles = author.run_as.as_ref().unwrap_or(&user.access.roles);
    let me = Me {
        id: user.id.get(),
        username: user.name.to_string(),
        allow_run_as: user.access.allow_run_as,
        roles: roles.iter().filter_map(|id| security.role(*id)).map(|role| my_role(security, role)).collect(),
    };
    ApiResponse::items(caller.view.index, vec![me], &FailedItems::default(), MESSAGES)
}

fn effects(resources: BTreeMap<&str, bool>) -> Effects {
    let effect = |allows| if allows { Effect::Allow } else { Effect::Deny };
    Effects(resources.into_iter().map(|(resource, allows)| (resource.to_owned(), effect(allows))).collect())
}

/// Returns the effective permissions of the caller, by action and resource.
pub(in crate::routes) async fn my_policies(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<OnlyPretty>,
) -> Result<ApiResponse<MyPolicies>, Problem> {
    let permissions = caller.permissions().clone();
    let cost = permissions.policy_pairs();
    let read = move |view: &View| {
        let actions = permissions
            .effective_policies()
            .into_iter()
            .map(|(action, resources)| (action.to_owned(), effects(resources)));
        let data =
            EffectivePermissions { actions: actions.collect(), rbac_mode: view.control.security().mode().into() };
        let message = "Current user processed policies information was returned".to_owned();
        ApiResponse::new(view.index, &MyPolicies { data, message, error: 0 })
    };
    app.scan(caller.view.clone(), cost, read).await
}
