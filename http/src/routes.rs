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
use muster_api::wazuh;

use crate::app::App;
use crate::routes::openapi::registry::{Routes, get, post, put};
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
        .add(wazuh::about::GetApiInfo, cluster::api_info::info)
        .add(wazuh::login::LogIn, security::login::log_in)
        .add(wazuh::login::LogInDeprecated, security::login::log_in_deprecated)
        .add(wazuh::login::LogOut, security::login::log_out)
        .add(wazuh::login::LogInWithContext, security::login::run_as)
        .merge(security())
        .add(wazuh::agents::ListAgents, agents::list)
        .add(wazuh::agents::RegisterAgent, agents::registration::create)
        .add(wazuh::agents::RemoveAgents, agents::removal::remove)
        .add(wazuh::agents::InsertAgent, agents::registration::insert)
        .add(wazuh::agents::InsertAgentByName, agents::registration::insert_quick)
        .add(wazuh::enrollment_tokens::ListEnrollmentTokens, agents::enrollment_tokens::list)
        .add(wazuh::enrollment_tokens::CreateEnrollmentToken, agents::enrollment_tokens::create)
        .add(wazuh::enrollment_tokens::RevokeEnrollmentToken, agents::enrollment_tokens::revoke)
        .add(wazuh::agents::GetAgentKey, agents::key)
        .add(wazuh::agent_queries::GetAgentConfiguration, agents::runtime_info::configuration)
        .add(wazuh::agent_queries::GetAgentStatistics, agents::runtime_info::statistics)
        .add(wazuh::agent_queries::GetAgentDaemonStatistics, agents::runtime_info::daemons)
        .add(wazuh::overview::GetAgentSummary, overview::whole)
        .add(wazuh::overview::GetAgentStatusSummary, overview::status)
        .add(wazuh::overview::ListPlatforms, overview::os)
        .add(wazuh::overview::ListAgentCombinations, overview::distinct)
        .add(wazuh::overview::GetAgentOverview, overview::overview)
        .add(wazuh::overview::ListAgentsWithoutGroup, agents::no_group)
        .add(wazuh::overview::ListOutdatedAgents, agents::outdated)
        .add(wazuh::agents::CheckUninstall, agents::uninstall)
        .add(wazuh::commands::RestartAgents, commands::restart)
        .add(wazuh::commands::RestartAgent, commands::restart_one)
        .add(wazuh::commands::RestartAgentsOfGroup, commands::restart_group)
        .add(wazuh::commands::RestartAgentsOfNode, commands::restart_node)
        .add(wazuh::commands::ReconnectAgents, commands::reconnect)
        .add(wazuh::upgrades::UpgradeAgents, commands::upgrades::upgrade::<false>)
        .add(wazuh::upgrades::UpgradeAgentsWithPackage, commands::upgrades::upgrade::<true>)
        .add(wazuh::upgrades::ListUpgradeResults, commands::upgrades::result)
        .add(wazuh::upgrades::ListTasks, commands::task_status::status)
        .add(wazuh::commands::RunActiveResponse, commands::active_response::run)
        .add(wazuh::membership::AssignAgents, groups::membership::assign)
        .add(wazuh::membership::UnassignAgents, groups::membership::unassign)
        .add(wazuh::membership::LeaveGroups, groups::membership::leave)
        .add_at("/agents/{agent_id}/group/{group_id}", wazuh::membership::CheckAgentSync, agents::is_sync)
        .add(wazuh::membership::AssignAgent, groups::membership::assign_one)
        .add(wazuh::membership::UnassignAgent, groups::membership::unassign_one)
        .add(wazuh::groups::ListGroups, groups::list)
        .add(wazuh::groups::CreateGroup, groups::create)
        .add(wazuh::groups::RemoveGroups, groups::remove)
        .add(wazuh::groups::ListGroupMembers, groups::agents)
        .add(wazuh::groups::GetGroupConfiguration, groups::files::configuration)
        .add(wazuh::groups::SetGroupConfiguration, groups::files::configure)
        .add(wazuh::groups::ListGroupFiles, groups::files::files)
        .add(wazuh::groups::GetGroupFile, groups::files::file)
        .add(wazuh::cluster::GetClusterStatus, cluster::status)
        .add(wazuh::cluster::ListNodes, cluster::nodes)
        .add(wazuh::cluster::GetClusterHealth, cluster::healthcheck)
        .add(wazuh::cluster::GetLocalNode, cluster::local_info)
        .add(wazuh::cluster::GetLocalConfiguration, cluster::local_config)
        .add(wazuh::cluster::ListApiConfigurations, cluster::api_config)
        .add(wazuh::cluster::RestartNodes, cluster::restart_nodes)
        .add(wazuh::cluster::ReloadNodes, cluster::reload)
        .add(wazuh::cluster::CheckNodeSync, cluster::synchronization)
        .add(wazuh::cluster::ValidateNodes, cluster::validation)
        .add(wazuh::cluster::GetNodeStatus, cluster::node_status)
        .add(wazuh::cluster::GetNodeInfo, cluster::node_info)
        .add(wazuh::cluster::ListNodeLogs, cluster::node_logs)
        .add(wazuh::cluster::CountNodeLogs, cluster::node_logs_summary)
        .add(wazuh::manager::GetManagerStatus, cluster::local_node_status)
        .add(wazuh::manager::GetManagerInfo, cluster::local_node_info)
        .add(wazuh::manager::ListManagerLogs, cluster::local_node_logs)
        .add(wazuh::manager::CountManagerLogs, cluster::local_node_logs_summary)
        .add(wazuh::manager::GetApiConfiguration, cluster::local_api_config)
        .add(wazuh::manager::ValidateManager, cluster::local_validation)
        .add(wazuh::manager::RestartManager, cluster::restart_local_node)
        .add(wazuh::manager::CheckForUpdates, cluster::version_check::check);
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
    use security::{RolePolicies, RoleRules, UserRoles, link, list, remove, unlink};
    use wazuh::security::{Policy, Role, Rule, User};
    Routes::default()
        .add(wazuh::login::RevokeAllTokens, security::login::revoke_all)
        .add(wazuh::login::GetMe, security::me)
        .add(wazuh::login::GetMyPolicies, security::my_policies)
        .add(wazuh::security::ListUsers, list::<User>)
        .add(wazuh::security::CreateUser, security::create_user)
        .add(wazuh::security::RemoveUsers, remove::<User>)
        .add(wazuh::security::ChangeUser, security::change_user)
        .add(wazuh::security::SetRunAs, security::run_as)
        .add(wazuh::security::LinkRoles, link::<UserRoles>)
        .add(wazuh::security::UnlinkRoles, unlink::<UserRoles>)
        .add(wazuh::security::ListRoles, list::<Role>)
        .add(wazuh::security::CreateRole, security::create_role)
        .add(wazuh::security::RemoveRoles, remove::<Role>)
        .add(wazuh::security::ChangeRole, security::change_role)
        .add(wazuh::security::LinkPolicies, link::<RolePolicies>)
        .add(wazuh::security::UnlinkPolicies, unlink::<RolePolicies>)
        .add(wazuh::security::LinkRules, link::<RoleRules>)
        .add(wazuh::security::UnlinkRules, unlink::<RoleRules>)
        .add(wazuh::security::ListPolicies, list::<Policy>)
        .add(wazuh::security::CreatePolicy, security::create_policy)
        .add(wazuh::security::RemovePolicies, remove::<Policy>)
        .add(wazuh::security::ChangePolicy, security::change_policy)
        .add(wazuh::security::ListRules, list::<Rule>)
        .add(wazuh::security::CreateRule, security::create_rule)
        .add(wazuh::security::RemoveRules, remove::<Rule>)
        .add(wazuh::security::ChangeRule, security::change_rule)
        .add(wazuh::catalog::ListActions, security::actions)
        .add(wazuh::catalog::ListResources, security::resources)
        .add(wazuh::security::GetSecurityConfiguration, security::show_config)
        .add(wazuh::security::ChangeSecurityConfiguration, security::change_config)
        .add(wazuh::security::ResetSecurityConfiguration, security::reset_config)
}
