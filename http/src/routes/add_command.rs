//! `GET /v1/agents/add-command`: the command that makes a machine an agent of this cluster.
//!
//! The deployment variables of Wazuh's packages can set neither a port for each server nor the retries. So the command
//! installs the plain package, enrolls once with `agent-auth`, and writes the settings of `deploy/agent-ossec.conf`.

mod powershell;
mod servers;
mod setup;
mod shell;

use std::sync::Arc;

use axum::extract::State;
use muster_api::add_command::{AddCommand, GetAddCommand, PasswordSource, System};
use muster_control::{Action, AgentName, AgentVersion, GroupName, Resource};

use crate::app::App;
use crate::config::AgentAddress;
use crate::extract::read_context::ReadContext;
use crate::request::declared::{QueryOf, each};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use setup::{Password, Setup};
use shell::Unix;

/// Version to install if the manager reports no version of Wazuh 4.x.
const WAZUH_4: AgentVersion = AgentVersion::new(4, 14, 7);

/// Largest number of groups of an agent.
const MAX_GROUPS: usize = 128;

/// Largest number of addresses in a request.
const MAX_ADDRESSES: usize = 32;

/// Parses a name with which an agent can enroll.
fn agent_name(text: &str) -> Result<AgentName, Problem> {
    let name = text.trim().parse().ok().filter(AgentName::is_plain);
    name.ok_or_else(|| Problem::schema("name must have 2 to 128 letters, digits and - _ ., and no dot at its start"))
}

/// Returns the command. It contains the enrollment password only on request, for callers that may read it in the settings
/// of this node. Such a request gets an audit record.
pub(super) async fn add_command(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<GetAddCommand>,
) -> Result<ApiResponse<AddCommand>, Problem> {
    if query.groups.len() > MAX_GROUPS || query.addresses.len() > MAX_ADDRESSES {
        return Err(Problem::schema(format!("expected at most {MAX_GROUPS} groups and {MAX_ADDRESSES} addresses")));
    }
    let groups: Vec<GroupName> = each("groups", &query.groups)?;
    let addresses: Vec<AgentAddress> = each("addresses", &query.addresses)?;
    let name = query.name.as_deref().map(agent_name).transpose()?;
    caller.authorize(Action::AgentCreate, Resource::Nothing)?;
    for group in &groups {
        let is_readable = caller.authorize(Action::GroupRead, Resource::Group(group)).is_ok();
        if is_readable && caller.view.control.group(group).is_none() {
            return Err(Problem::schema(format!("group {group} does not exist")));
        }
    }
    let config = app.config();
    let sees_secrets = caller.authorize(Action::ClusterUpdateConfig, Resource::Node(&config.node_name));
    let may_include_password = sees_secrets.is_ok();
    let (password, source) = match config.manager.required_password(&caller.view.control) {
        None if config.manager.uses_cluster_password && caller.view.control.enrollment_access().is_none() => {
            return Err(Problem::unavailable(
                "the cluster generates its enrollment password when all its nodes have started",
            ));
        }
        None => (Password::NotNeeded, PasswordSource::NotNeeded),
        Some(_) if !query.include_password => (Password::Prompt, PasswordSource::Prompt),
        Some(password) => {
            let allowed = sees_secrets.and_then(|()| caller.require_linearizable());
            app.audited(caller.report("read_enrollment_password", config.node_name.as_str()), allowed).await?;
            // A terminal would interpret them when the command is pasted.
            if password.contains(char::is_control) {
                return Err(Problem::conflict("the enrollment password has control characters: do not include it"));
            }
            (Password::Included(password), PasswordSource::Included)
        }
    };
    // An agent that uses a host's own address needs minutes to notice the loss of that host.
    let floating = config.manager.floating_addresses.iter();
    let floating: Vec<_> = floating.map(|ip| AgentAddress { host: ip.to_string(), ports: None }).collect();
    let choices = [&addresses, &config.settings.agent_addresses];
    let addresses = choices.into_iter().find(|list| !list.is_empty()).unwrap_or(&floating);
    let (servers, mut warnings) = servers::find(&app, &caller.view.control, addresses).await;
    if servers.is_empty() {
        return Err(Problem::unavailable("no node has reported its address yet"));
    }
    warnings.extend(servers::general_warnings(&servers, name.is_some()).map(str::to_owned));
    let needs_certificate = config.manager.needs_agent_certificate;
    if needs_certificate {
        let text = "Agents need a certificate to enroll. The first run of the command names the files that it expects.";
        warnings.push(text.to_owned());
    }
    let version = Some(app.manager_version()).filter(|version| version.major == 4).unwrap_or(WAZUH_4);
    let groups: Vec<&str> = groups.iter().map(GroupName::as_str).collect();
    let setup = Setup {
        version: version.to_string().trim_start_matches('v').to_owned(),
        name: name.as_ref().map(AgentName::as_str),
        groups: groups.join(","),
        password,
        needs_certificate,
        servers: &servers,
    };
    let command = match query.system {
        System::Debian => shell::command(&setup, Unix::Debian),
        System::Rhel => shell::command(&setup, Unix::Rhel),
        System::Macos => shell::command(&setup, Unix::MacOs),
        System::Windows | System::Other(_) => powershell::command(&setup),
    };
    let response = AddCommand {
        command,
        version: version.to_string(),
        servers: servers.iter().map(servers::Server::to_api).collect(),
        password: source,
        may_include_password,
        warnings,
    };
    ApiResponse::new(caller.view.index, &response)
}
