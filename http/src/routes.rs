//! The route table. Each resource has a folder in `routes/`. An operation there states its parameters, its permission
//! and its response.

mod agents;
pub(crate) mod cluster;
mod commands;
mod console;
pub(crate) mod groups;
pub(crate) mod import;
mod notifications;
pub(crate) mod openapi;
mod overview;
mod probes;
mod problems;
pub(crate) mod proxy;
pub(crate) mod ruleset;
mod security;
pub(crate) mod watch;

use std::sync::Arc;

use axum::Router;
use axum::middleware::{from_fn_with_state, map_request};
use muster_api as api;

use crate::app::App;
use crate::routes::openapi::registry::{Routes, delete, get, post, put};
use crate::server::middleware;
use crate::server::open_request;
use crate::server::request_target::without_last_slash;

/// Returns the router with all operations. Unknown paths and methods are reported before the token is checked.
pub(crate) fn router(app: Arc<App>) -> Router {
    let (router, _) = operations().published();
    let routed = router
        .method_not_allowed_fallback(middleware::no_method)
        .fallback(middleware::no_route)
        .layer(from_fn_with_state(app.clone(), middleware::handle))
        .layer(from_fn_with_state(app.clone(), console::handle))
        .layer(from_fn_with_state(app.clone(), open_request::handle))
        .with_state(app);
    // A router selects the route before its middleware runs, so another one changes the path.
    Router::new().fallback_service(routed).layer(map_request(without_last_slash))
}

/// Returns the OpenAPI document of the API, which each node serves at `/openapi.json`.
pub fn openapi_document() -> String {
    let (_, published) = operations().published();
    String::from_utf8_lossy(&published[0]).into_owned()
}

fn operations() -> Routes {
    let compatible = Routes::default()
        .route("/", get(cluster::api_info::info))
        .route(
            "/security/user/authenticate",
            post(security::login::log_in).get(security::login::log_in_deprecated).delete(security::login::log_out),
        )
        .route("/security/user/authenticate/run_as", post(security::login::run_as))
        .merge(security())
        .route("/agents", get(agents::list).post(agents::registration::create).delete(agents::removal::remove))
        .route("/agents/insert", post(agents::registration::insert))
        .route("/agents/insert/quick", post(agents::registration::insert_quick))
        .route(
            "/agents/enrollment-tokens",
            get(agents::enrollment_tokens::list).post(agents::enrollment_tokens::create),
        )
        .route("/agents/enrollment-tokens/{token_id}", delete(agents::enrollment_tokens::revoke))
        .route("/agents/{agent_id}/key", get(agents::key))
        .route("/agents/{agent_id}/config/{component}/{configuration}", get(agents::runtime_info::configuration))
        .route("/agents/{agent_id}/stats/{component}", get(agents::runtime_info::statistics))
        .route("/agents/{agent_id}/daemons/stats", get(agents::runtime_info::daemons))
        .route("/agents/summary", get(overview::whole))
        .route("/agents/summary/status", get(overview::status))
        .route("/agents/summary/os", get(overview::os))
        .route("/agents/stats/distinct", get(overview::distinct))
        .route("/overview/agents", get(overview::overview))
        .route("/agents/no_group", get(agents::no_group))
        .route("/agents/outdated", get(agents::outdated))
        .route("/agents/uninstall", get(agents::uninstall))
        .route("/agents/restart", put(commands::restart))
        .route("/agents/{agent_id}/restart", put(commands::restart_one))
        .route("/agents/group/{group_id}/restart", put(commands::restart_group))
        .route("/agents/node/{node_id}/restart", put(commands::restart_node))
        .route("/agents/reconnect", put(commands::reconnect))
        .route("/agents/upgrade", put(commands::upgrades::upgrade::<false>))
        .route("/agents/upgrade_custom", put(commands::upgrades::upgrade::<true>))
        .route("/agents/upgrade_result", get(commands::upgrades::result))
        .route("/tasks/status", get(commands::task_status::status))
        .route("/active-response", put(commands::active_response::run))
        .route("/agents/group", put(groups::membership::assign).delete(groups::membership::unassign))
        .route("/agents/{agent_id}/group", delete(groups::membership::leave))
        .route(
            "/agents/{agent_id}/group/{group_id}",
            get(agents::is_sync).put(groups::membership::assign_one).delete(groups::membership::unassign_one),
        )
        .route("/groups", get(groups::list).post(groups::create).delete(groups::remove))
        .route("/groups/{group_id}/agents", get(groups::agents))
        .route("/groups/{group_id}/configuration", get(groups::files::configuration).put(groups::files::configure))
        .route("/groups/{group_id}/files", get(groups::files::files))
        .route("/groups/{group_id}/files/{file_name}", get(groups::files::file))
        .route("/cluster/status", get(cluster::status))
        .route("/cluster/nodes", get(cluster::nodes))
        .route("/cluster/healthcheck", get(cluster::healthcheck))
        .route("/cluster/local/info", get(cluster::local_info))
        .route("/cluster/local/config", get(cluster::local_config))
        .route("/cluster/api/config", get(cluster::api_config))
        .route("/cluster/restart", put(cluster::restart_nodes))
        .route("/cluster/analysisd/reload", put(cluster::reload))
        .route("/cluster/ruleset/synchronization", get(cluster::synchronization))
        .route("/cluster/configuration/validation", get(cluster::validation))
        .route("/cluster/{node_id}/status", get(cluster::node_status))
        .route("/cluster/{node_id}/info", get(cluster::node_info))
        .route("/cluster/{node_id}/logs", get(cluster::node_logs))
        .route("/cluster/{node_id}/logs/summary", get(cluster::node_logs_summary))
        .route("/manager/status", get(cluster::local_node_status))
        .route("/manager/info", get(cluster::local_node_info))
        .route("/manager/logs", get(cluster::local_node_logs))
        .route("/manager/logs/summary", get(cluster::local_node_logs_summary))
        .route("/manager/api/config", get(cluster::local_api_config))
        .route("/manager/configuration/validation", get(cluster::local_validation))
        .route("/manager/restart", put(cluster::restart_local_node))
        .route("/manager/version/check", get(cluster::version_check::check));
    let own = Routes::default()
        .route("/v1/commands", get(commands::status::commands).post(commands::rollout::create))
        .route("/v1/commands/{command_id}", get(commands::status::command))
        .route("/v1/commands/{command_id}/{steering}", post(commands::rollout::steer))
        .route("/v1/agents/reenrollment", put(agents::reenrollment::approve))
        .route("/v1/agents/retention", get(agents::retention::list))
        .route(
            "/v1/agents/retention/{group_id}",
            get(agents::retention::show).put(agents::retention::set).delete(agents::retention::remove),
        )
        .route("/v1/agents/retention/{group_id}/confirm", post(agents::retention::confirm))
        .route("/v1/agents/{agent_id}/name", put(agents::rename::rename))
        .route("/v1/agents/{agent_id}/history", get(agents::history::history))
        .route("/v1/agents/{agent_id}/deliveries", get(commands::agent_deliveries::deliveries))
        .route("/v1/agent-conf/check", post(groups::configuration_check::check))
        .route("/v1/problems", get(problems::problems))
        .route("/v1/notifications", get(notifications::notifications))
        .route("/v1/token", post(security::renewal::renew).delete(security::renewal::end))
        .route("/v1/audit", get(security::audit::audit))
        .route("/v1/audit/chain", get(security::audit::chain))
        .route("/v1/audit/retention", get(security::audit_retention::show).put(security::audit_retention::change))
        .route("/v1/security/config", get(security::strict_permissions::show).put(security::strict_permissions::change))
        .route("/v1/watch", get(watch::watch))
        .route("/v1/cluster", get(cluster::raft_status::cluster))
        .route("/v1/cluster/state", get(cluster::state_hash::state))
        .route("/v1/cluster/members", get(cluster::members::members))
        .route("/v1/cluster/members/{node_id}", put(cluster::members::add).delete(cluster::members::remove))
        .route("/v1/cluster/members/{node_id}/vote", put(cluster::members::promote))
        .add(api::cluster::DrainNode, cluster::members::drain)
        .add(api::cluster::EndDraining, cluster::members::fill)
        .route("/v1/cluster/leader", put(cluster::members::transfer_leadership))
        .add(api::cluster::Rebalance, cluster::members::rebalance)
        .route("/v1/cluster/signing-key", post(security::signing_key::replace_signing_key))
        .route("/v1/cluster/snapshot", get(cluster::snapshot::snapshot))
        .route(
            "/v1/groups/{group_id}/files/{*path}",
            put(groups::file_upload::put_file).delete(groups::file_upload::remove_file),
        )
        .route("/v1/group-changes", get(groups::changes::changes))
        .route("/v1/group-changes/{change}/undo", post(groups::changes::undo))
        .route("/v1/import/agents", post(import::import))
        .route("/v1/import/security", post(import::security::import))
        .route("/v1/imports/{import}", post(import::staging::commit).delete(import::staging::discard))
        .route("/v1/export/client-keys", get(import::client_keys));
    let probes = Routes::default()
        .route("/healthz", get(probes::healthz))
        .route("/readyz", get(probes::readyz))
        .route("/metrics", get(probes::metrics));
    compatible.merge(proxy::routes::router()).merge(ruleset::router()).merge(own).merge(probes)
}

/// Returns the routes for users, roles, policies and rules.
fn security() -> Routes {
    use security::{Policies, RolePolicies, RoleRules, Roles, Rules, UserRoles, Users, link, list, remove, unlink};
    Routes::default()
        .route("/security/user/revoke", put(security::login::revoke_all))
        .route("/security/users/me", get(security::me))
        .route("/security/users/me/policies", get(security::my_policies))
        .route("/security/users", get(list::<Users>).post(security::create_user).delete(remove::<Users>))
        .route("/security/users/{user_id}", put(security::change_user))
        .route("/security/users/{user_id}/run_as", put(security::run_as))
        .route("/security/users/{user_id}/roles", post(link::<UserRoles>).delete(unlink::<UserRoles>))
        .route("/security/roles", get(list::<Roles>).post(security::create_role).delete(remove::<Roles>))
        .route("/security/roles/{role_id}", put(security::change_role))
        .route("/security/roles/{role_id}/policies", post(link::<RolePolicies>).delete(unlink::<RolePolicies>))
        .route("/security/roles/{role_id}/rules", post(link::<RoleRules>).delete(unlink::<RoleRules>))
        .route("/security/policies", get(list::<Policies>).post(security::create_policy).delete(remove::<Policies>))
        .route("/security/policies/{policy_id}", put(security::change_policy))
        .route("/security/rules", get(list::<Rules>).post(security::create_rule).delete(remove::<Rules>))
        .route("/security/rules/{rule_id}", put(security::change_rule))
        .route("/security/actions", get(security::actions))
        .route("/security/resources", get(security::resources))
        .route(
            "/security/config",
            get(security::show_config).put(security::change_config).delete(security::reset_config),
        )
}
