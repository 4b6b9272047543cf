//! The route table. Each resource has a folder in `routes/`. An operation there states its parameters, its permission
//! and its response.

mod add_command;
mod agents;
pub(crate) mod cluster;
mod commands;
mod config;
mod console;
pub(crate) mod diagnostics;
pub(crate) mod groups;
mod history;
mod import;
mod notifications;
pub(crate) mod openapi;
mod overview;
mod probes;
mod problems;
pub(crate) mod proxy;
mod read_scopes;
pub(crate) mod relay;
pub(crate) mod ruleset;
mod secrets;
mod security;
pub(crate) mod watch;

use std::sync::Arc;

use axum::Router;
use axum::middleware::from_fn_with_state;
use muster_api as api;
use muster_api::wazuh;

use crate::app::App;
use crate::response::problem::ProblemKind;
use crate::routes::openapi::registry::Routes;
use crate::server::middleware;
pub(crate) use commands::packages::PackageHandler;

/// Returns the router with all operations. Unknown paths and methods are reported before the token is checked.
pub(crate) fn router(app: Arc<App>) -> Router {
    let (router, _) = operations().published();
    // One layer only: for each request, axum copies every layer together with all layers below it.
    router
        .method_not_allowed_fallback(middleware::no_method)
        .fallback(middleware::no_route)
        .layer(from_fn_with_state(app.clone(), console::handle))
        .with_state(app)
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
        .add(wazuh::enrollment_tokens::RemoveEnrollmentTokens, agents::enrollment_tokens::remove)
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
        .add(wazuh::commands::RunSyscheck, commands::scans::syscheck)
        .add(wazuh::commands::RunRootcheck, commands::scans::rootcheck)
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
    compatible.merge(proxy::routes::router()).merge(ruleset::router()).merge(own_operations())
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

/// Returns the operations below `/v1`, and the probes.
fn own_operations() -> Routes {
    Routes::default()
        .add(api::commands::ListCommands, commands::status::commands)
        .add(api::commands::CreateCommand, commands::rollout::create)
        .add(api::commands::GetCommand, commands::status::command)
        .add(api::commands::GetCommandProgress, commands::progress::progress)
        .add(api::commands::RetryCommand, commands::rollout::retry::retry)
        .add(api::commands::ControlCommand, commands::rollout::control)
        .add(api::add_command::GetAddCommand, add_command::add_command)
        .may_fail(&[ProblemKind::Conflict])
        .add(api::agents::ApproveReenrollment, agents::reenrollment::approve)
        .add(api::agents::ListRetentionPolicies, agents::retention::list)
        .add(api::agents::GetRetentionPolicy, agents::retention::show)
        .add(api::agents::SetRetentionPolicy, agents::retention::set)
        .add(api::agents::RemoveRetentionPolicy, agents::retention::remove)
        .add(api::agents::ConfirmRetentionPolicy, agents::retention::confirm)
        .add(api::agents::ListAgentLabels, agents::labels::counts::list)
        .add(api::agents::RenameAgent, agents::rename::rename)
        .add(api::agents::GetAgentHistory, agents::history::history)
        .add(api::agents::ListAgentDeliveries, commands::agent_deliveries::deliveries)
        .add(api::history::GetHistory, history::history)
        .add(api::problems::ListProblems, problems::problems)
        .add(api::notifications::ListNotifications, notifications::notifications)
        .add(api::security::sso::GetLoginMethods, security::sso::methods)
        .add(api::security::sso::StartSsoLogin, security::sso::start)
        .add(api::security::sso::FinishSsoLogin, security::sso::finish)
        .may_fail(&[ProblemKind::OutcomeUnknown])
        .add(api::security::RenewToken, security::renewal::renew)
        .add(api::security::EndLogin, security::renewal::end)
        .add(api::security::ChangeOwnPassword, security::own_password::change)
        .add(api::security::GetSecuritySettings, security::strict_permissions::show)
        .add(api::security::SetSecuritySettings, security::strict_permissions::change)
        .add(api::security::api_keys::ListApiKeys, security::api_keys::list)
        .add(api::security::api_keys::CreateApiKey, security::api_keys::create)
        .add(api::security::api_keys::RevokeApiKey, security::api_keys::revoke)
        .add(api::audit::ListAuditRecords, security::audit::audit)
        .add(api::audit::GetAuditChain, security::audit::chain)
        .add(api::audit::GetAuditRetention, security::audit_retention::show)
        .add(api::audit::SetAuditRetention, security::audit_retention::change)
        .add(api::watch::Watch, watch::watch)
        .add(api::cluster::GetCluster, cluster::raft_status::cluster)
        .add(api::cluster::GetClusterHistory, cluster::raft_status::history)
        .add(api::cluster::GetStateHash, cluster::state_hash::state)
        .add(api::cluster::GetMembers, cluster::members::members)
        .add(api::cluster::AddMember, cluster::members::add)
        .add(api::cluster::RemoveMember, cluster::members::remove)
        .add(api::cluster::PromoteMember, cluster::members::promote)
        .add(api::cluster::join::CreateJoinToken, cluster::join_tokens::create)
        .add(api::cluster::hosts::ExtendCertificate, cluster::shared_settings::certificate::extend)
        .may_fail(&[ProblemKind::Conflict])
        .add(api::cluster::join::ListJoinTokens, cluster::join_tokens::list)
        .add(api::cluster::join::GetAuthority, cluster::join::authority)
        .add(api::cluster::join::JoinCluster, cluster::join::join)
        .may_fail(&[ProblemKind::NotFound, ProblemKind::OutcomeUnknown])
        .add(api::cluster::hosts::GetFailureImpact, cluster::impact::impact)
        .add(api::cluster::diagnostics::GetDiagnostics, diagnostics::diagnostics)
        .add(api::cluster::hosts::GetSharedSettings, cluster::shared_settings::shared_settings)
        .may_fail(&[ProblemKind::Conflict])
        .add(api::cluster::DrainNode, cluster::members::drain)
        .add(api::cluster::EndDraining, cluster::members::end_draining)
        .add(api::cluster::TransferLeadership, cluster::members::transfer_leadership)
        .add(api::cluster::Rebalance, cluster::members::rebalance)
        .add(api::cluster::ReplaceSigningKey, security::signing_key::replace_signing_key)
        .add(api::cluster::GetSnapshot, cluster::snapshot::snapshot)
        .add(api::groups::CheckAgentConf, groups::configuration_check::check)
        .add(api::groups::PutGroupFile, groups::file_upload::put_file)
        .add(api::groups::RemoveGroupFile, groups::file_upload::remove_file)
        .add(api::groups::staging::ListGroupStaging, groups::staging::list)
        .add(api::groups::staging::GetGroupStaging, groups::staging::show)
        .add(api::groups::staging::SetGroupStaging, groups::staging::change)
        .add(api::groups::versions::ListGroupVersions, groups::versions::list)
        .add(api::groups::versions::CreateGroupVersion, groups::new_version::create)
        .add(api::groups::versions::PurgeGroupHistory, groups::versions::purge)
        .add(api::groups::versions::GetGroupVersion, groups::versions::show)
        .add(api::groups::versions::GetGroupVersionFile, groups::versions::file)
        .add(api::groups::versions::GetGroupDiff, groups::versions::diff)
        .add(api::groups::versions::RestoreGroupVersion, groups::new_version::restore)
        .add(api::groups::merged::GetAgentGroupFiles, groups::merged::files)
        .add(api::groups::rule::ListGroupRules, groups::rule::list)
        .add(api::groups::rule::GetGroupRule, groups::rule::show)
        .add(api::groups::rule::SetGroupRule, groups::rule::set)
        .add(api::groups::rule::RemoveGroupRule, groups::rule::remove)
        .add(api::groups::rule::PreviewGroupRule, groups::rule::preview)
        .add(api::groups::windows::ListMaintenanceWindows, groups::windows::list)
        .add(api::groups::windows::SetMaintenanceWindows, groups::windows::set)
        .add(api::groups::windows::RemoveMaintenanceWindows, groups::windows::remove)
        .add(api::groups::ListGroupChanges, groups::changes::changes)
        .add(api::groups::GetPreviousGroupFile, groups::changes::previous_file)
        .add(api::groups::UndoGroupChange, groups::changes::undo)
        .add(api::ruleset::GetRuleset, ruleset::status::status)
        .add(api::ruleset::GetRulesetFile, ruleset::status::file)
        .add(api::ruleset::StageRulesetEdits, ruleset::changes::stage)
        .add(api::ruleset::CreateRulesetChange, ruleset::changes::create)
        .add(api::ruleset::GetRulesetChange, ruleset::changes::show)
        .add(api::import::ImportAgents, import::import)
        .add(api::import::ImportSecurity, import::security::import)
        .add(api::import::CommitImport, import::staging::commit)
        .add(api::import::DiscardImport, import::staging::discard)
        .add(api::import::ExportClientKeys, import::client_keys)
        .add(api::import::ExportGroupFiles, config::group_files)
        .add(api::config::ExportConfig, config::export)
        .add(api::config::PlanConfig, config::plan)
        .add(api::config::ApplyConfig, config::apply)
        .add(api::probes::CheckHealth, probes::healthz)
        .add(api::probes::CheckReadiness, probes::readyz)
        .add(api::probes::CheckAgentReadiness, probes::agents)
        .add(api::probes::GetMetrics, probes::metrics)
}
