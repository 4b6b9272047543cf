//! Configuration and statistics that agents report on request. The node that has the agent's connection forwards the
//! request (`docs/internals/wazuh-api.md`, section 2.14).

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::Anything;
use muster_api::{Items, Object};
use muster_control::{Action, Agent, AgentId, NodeId, Resource, Status};
use serde_json::{Map, Value, json};

use crate::agent_query::{AgentQueryError, ComponentQuery};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::openapi::schema;
use crate::request::format::Format;
use crate::request::params::{AgentRef, FromQuery, NoParams, Params, PathParams, Segment};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents::sort_key::numbers;
use crate::routes::agents::{component_statistics, message_statistics};
use crate::routes::relay::manager_request::{ManagerError, ManagerReply, ask_manager};
use crate::routes::relay::node_request::NodeRequest;
use crate::routes::relay::{audit, manager_node};
use crate::routes::secrets::{SecretAccess, mask_configuration};

/// First agent version that reports its configuration.
const CONFIGURATION_SINCE: [u32; 3] = [3, 7, 0];

/// First agent version that reports its statistics.
const STATISTICS_SINCE: [u32; 3] = [4, 2, 0];

/// A component of agents or managers, with its configuration sections.
struct Component {
    name: &'static str,
    runs_on: RunsOn,
    sections: &'static [&'static str],
}

/// Where a component runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RunsOn {
    Agents,
    Managers,
    Both,
}

const fn component(name: &'static str, runs_on: RunsOn, sections: &'static [&'static str]) -> Component {
    Component { name, runs_on, sections }
}

static COMPONENTS: [Component; 14] = [
    component("agent", RunsOn::Agents, &["client", "buffer", "labels", "internal", "anti_tampering"]),
    component("agentless", RunsOn::Managers, &["agentless"]),
    component(
        "analysis",
        RunsOn::Managers,
        &["global", "active_response", "alerts", "command", "rules", "decoders", "internal", "rule_test"],
    ),
    component("auth", RunsOn::Managers, &["auth"]),
    component("com", RunsOn::Both, &["active-response", "logging", "internal", "cluster"]),
    component("csyslog", RunsOn::Managers, &["csyslog"]),
    component("integrator", RunsOn::Managers, &["integration"]),
    component("logcollector", RunsOn::Both, &["localfile", "socket", "internal"]),
    component("mail", RunsOn::Managers, &["global", "alerts", "internal"]),
    component("monitor", RunsOn::Managers, &["global", "internal", "reports"]),
    component("request", RunsOn::Managers, &["global", "remote", "internal"]),
    component("syscheck", RunsOn::Both, &["syscheck", "rootcheck", "internal"]),
    component("wazuh-db", RunsOn::Managers, &["wdb", "internal"]),
    component("wmodules", RunsOn::Both, &["wmodules"]),
];

/// One of [`COMPONENTS`]. Upper and lower case are equal, as in all parameters with these names.
pub(crate) struct ComponentRef(&'static Component);

impl Segment for ComponentRef {
    fn parse(text: &str) -> Result<Self, Problem> {
        let known = COMPONENTS.iter().find(|component| component.name.eq_ignore_ascii_case(text));
        known.map(Self).ok_or_else(|| Problem::schema(format!("'{text}' in the path is not a component")))
    }

    fn schema() -> Value {
        schema::words(COMPONENTS.iter().map(|component| component.name))
    }
}

/// A section that at least one component has.
pub(crate) struct SectionRef(&'static str);

impl Segment for SectionRef {
    fn parse(text: &str) -> Result<Self, Problem> {
        let mut sections = COMPONENTS.iter().flat_map(|component| component.sections);
        let known = sections.find(|section| section.eq_ignore_ascii_case(text));
        known
            .map(|known| Self(known))
            .ok_or_else(|| Problem::schema(format!("'{text}' in the path is not a configuration section")))
    }

    fn schema() -> Value {
        let sections: BTreeSet<&str> = COMPONENTS.iter().flat_map(|component| component.sections).copied().collect();
        // In an enum, generated clients would give `active-response` and `active_response` the same name.
        schema::like(&format!("^({})$", Vec::from_iter(sections).join("|")), "client")
    }
}

/// Returns the names of a component of managers and of one of its sections.
///
/// # Errors
/// If one of them is unknown, or if the component does not have this section.
pub(crate) fn manager_section(component: &str, section: &str) -> Result<(&'static str, &'static str), Problem> {
    let (ComponentRef(component), SectionRef(section)) = (ComponentRef::parse(component)?, SectionRef::parse(section)?);
    component.check_section(section)?;
    if component.runs_on == RunsOn::Agents {
        return Err(Problem::refused(ErrorCode::NoConfiguration));
    }
    Ok((component.name, section))
}

/// Checks that a section belongs to a component. Unknown names pass, because a later manager may have them.
///
/// # Errors
/// If the section belongs to another component.
pub(crate) fn check_pair(component: &str, section: &str) -> Result<(), Problem> {
    match (ComponentRef::parse(component), SectionRef::parse(section)) {
        (Ok(ComponentRef(component)), Ok(SectionRef(section))) => component.check_section(section),
        _ => Ok(()),
    }
}

impl Component {
    fn check_section(&self, section: &str) -> Result<(), Problem> {
        if self.sections.contains(&section) {
            return Ok(());
        }
        let (code, known) = (ErrorCode::ConfigurationName, self.sections.join(", "));
        Err(Problem::refused_for(code, format!("{}: '{}' has {known}, not {section}", code.message(), self.name)))
    }
}

/// Returns a section of the active configuration of an agent.
pub(crate) async fn configuration(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams((agent, ComponentRef(component), SectionRef(section))): PathParams<(AgentRef, ComponentRef, SectionRef)>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Object<Anything>>, Problem> {
    component.check_section(section)?;
    caller.need_agent(Action::AgentRead, &agent)?;
    caller.require_linearizable()?;
    let index = caller.view.index;
    if agent == AgentRef::Id(AgentId::MANAGER)
        && component.runs_on != RunsOn::Agents
        && let Some(node) = manager_node(&app, &caller.view.control)
    {
        let path = format!("/manager/configuration/{}/{section}", component.name);
        if let Some(node) = caller.view.control.node(node) {
            audit::record_password_read(&app, &caller, node, &path).await?;
        }
        let reply = ask_host(&caller, &app, node, &path).await;
        let reply = reply.map_err(|error| Problem::refused_for(error.code, error.text()).at(index))?;
        let settings = reply.items.into_iter().next().unwrap_or_else(|| json!({}));
        return ApiResponse::new(index, &Object::new(Anything(settings)));
    }
    let reply = async {
        if agent == AgentRef::Id(AgentId::MANAGER) {
            return Err(match component.runs_on {
                RunsOn::Agents => Problem::refused(ErrorCode::NoConfiguration),
                // There is no manager that could report their configuration.
                RunsOn::Managers | RunsOn::Both => absent(component, "muster, which agent 000 represents, has"),
            });
        }
        let record = caller.agent(&agent).ok_or(AgentQueryError::UnknownAgent)?;
        if record.status != Status::Active {
            return Err(AgentQueryError::NotActive.into());
        }
        if is_older_than(record, CONFIGURATION_SINCE) {
            return Err(Problem::failed(ErrorCode::AgentTooOld));
        }
        if component.runs_on == RunsOn::Managers {
            return Err(absent(component, "agents have"));
        }
        if section == "cluster" {
            return Err(Problem::refused(ErrorCode::NoConfiguration));
        }
        let query = ComponentQuery { component: component.name, section: Some(section), is_next_page: false };
        Ok(app.query_agent(record.id, query).await?)
    };
    let reply = reply.await.map_err(|problem| problem.at(index))?;
    let reply = if reply.is_empty() { Some(Map::new()) } else { serde_json::from_slice(&reply).ok() };
    let mut reply = Value::Object(reply.ok_or_else(|| Problem::refused(ErrorCode::NoReply).at(index))?);
    // The reply does not say from which group a credential comes.
    let (secrets, groups) = (SecretAccess::of(&caller), caller.agent(&agent).map(|record| &record.groups));
    if !groups.is_some_and(|groups| !groups.is_empty() && groups.iter().all(|group| secrets.includes(group))) {
        mask_configuration(&mut reply);
    }
    ApiResponse::new(index, &Object::new(Anything(reply)))
}

/// Reads from the upstream manager of a node. Agent 000 stands for that of this node.
async fn ask_host(caller: &ReadContext, app: &App, node: NodeId, target: &str) -> Result<ManagerReply, ManagerError> {
    let node = caller.view.control.node(node).ok_or(ErrorCode::NodeUnreachable)?;
    let sees_secrets = caller.authorize(Action::ClusterUpdateConfig, Resource::Node(&node.name)).is_ok();
    let request = NodeRequest { sees_secrets, ..NodeRequest::new("GET", target, caller.author().user.as_str()) };
    ask_manager(app, node, request).await
}

fn absent(component: &Component, subject: &str) -> Problem {
    let code = ErrorCode::ComponentUnreachable;
    Problem::refused_for(code, format!("{}: {subject} no '{}'", code.message(), component.name))
}

/// Components that report statistics.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StatisticsOf {
    Agent,
    Logcollector,
}

impl Segment for StatisticsOf {
    fn parse(text: &str) -> Result<Self, Problem> {
        match &*text.to_ascii_lowercase() {
            "agent" => Ok(Self::Agent),
            "logcollector" => Ok(Self::Logcollector),
            _ => Err(Problem::schema(format!("'{text}' in the path must be agent or logcollector"))),
        }
    }

    fn schema() -> Value {
        schema::words(["agent", "logcollector"])
    }
}

/// Returns the statistics of a component of an agent.
pub(crate) async fn statistics(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams((agent, of)): PathParams<(AgentRef, StatisticsOf)>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<Anything>>, Problem> {
    const MESSAGES: ResultMessages = ResultMessages {
        all: "Statistical information for each agent was returned",
        some: "Statistical information for some agents was not returned",
        none: "No statistical information was returned",
    };
    caller.need_agent(Action::AgentRead, &agent)?;
    caller.require_linearizable()?;
    let (mut items, mut failures) = (Vec::new(), FailedItems::default());
    if agent == AgentRef::Id(AgentId::MANAGER)
        && of == StatisticsOf::Logcollector
        && let Some(node) = manager_node(&app, &caller.view.control)
    {
        match ask_host(&caller, &app, node, "/agents/000/stats/logcollector").await {
            Ok(reply) => items.extend(reply.items.into_iter().map(Anything)),
            Err(error) => error.add_to(&mut failures, agent),
        }
        return ApiResponse::items(caller.view.index, items, &failures, MESSAGES);
    }
    let reported = match (&agent, caller.agent(&agent)) {
        (AgentRef::Id(AgentId::MANAGER), _) => Err(match of {
            StatisticsOf::Agent => ErrorCode::NotOfManager,
            StatisticsOf::Logcollector => ErrorCode::ComponentUnreachable,
        }),
        (_, None) => Err(ErrorCode::UnknownAgent),
        (_, Some(record)) => match check_statistics_support(record) {
            Ok(()) => {
                let component = match of {
                    StatisticsOf::Agent => "agent",
                    StatisticsOf::Logcollector => "logcollector",
                };
                let reported = component_statistics::request(&app, record.id, component).await;
                reported.map_err(|problem| problem.at(caller.view.index))?
            }
            Err(code) => Err(code),
        },
    };
    match reported {
        Ok(state) => items.push(Anything(Value::Object(state))),
        Err(code) => failures.add(code, agent),
    }
    ApiResponse::items(caller.view.index, items, &failures, MESSAGES)
}

fn check_statistics_support(record: &Agent) -> Result<(), ErrorCode> {
    match () {
        () if record.status != Status::Active => Err(ErrorCode::NotActive),
        () if record.info.version.is_none() => Err(ErrorCode::UnknownVersion),
        () if is_older_than(record, STATISTICS_SINCE) => Err(ErrorCode::AgentTooOld),
        () => Ok(()),
    }
}

/// Checks whether an agent reported an earlier version. Agents without a reported version are accepted.
fn is_older_than(record: &Agent, version: [u32; 3]) -> bool {
    record.info.version.as_ref().is_some_and(|reported| numbers(reported.as_str()) < version)
}

/// Parameter `daemons_list`.
pub(crate) struct DaemonParams(Option<Vec<String>>);

const DAEMONS: [&str; 2] = ["wazuh-remoted", "wazuh-analysisd"];

const DAEMON: Format =
    Format { name: "daemon", accepts: |text| DAEMONS.contains(&text), schema: || schema::words(DAEMONS) };

impl FromQuery for DaemonParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        query.list("daemons_list", DAEMON).map(Self)
    }
}

/// Returns what the agent's node, and the analysis daemon on its host, have counted for it.
pub(crate) async fn daemons(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(agent): PathParams<AgentRef>,
    Params(DaemonParams(selected)): Params<DaemonParams>,
) -> Result<ApiResponse<Items<Anything>>, Problem> {
    const MESSAGES: ResultMessages = ResultMessages {
        all: "Statistical information was returned",
        some: "Statistical information for some daemons was not returned",
        none: "No statistical information was returned",
    };
    caller.need_agent(Action::AgentRead, &agent)?;
    let is_named = selected.is_some();
    let selected = selected.unwrap_or_else(|| DAEMONS.map(str::to_owned).into());
    let (mut items, mut failures) = (Vec::new(), FailedItems::default());
    match (&agent, caller.agent(&agent)) {
        (AgentRef::Id(AgentId::MANAGER), _) => failures.add(ErrorCode::Manager, agent),
        (_, None) => failures.add(ErrorCode::UnknownAgent, agent),
        (_, Some(record)) if record.status != Status::Active => failures.add(ErrorCode::NotActive, agent),
        (_, Some(record)) => {
            for daemon in &selected {
                match daemon_statistics(&caller, &app, record, daemon).await {
                    Ok(Some(statistics)) => items.extend(statistics.into_iter().map(Anything)),
                    Ok(None) if is_named => failures.add(ErrorCode::ComponentUnreachable, record.id),
                    Ok(None) => {} // a failed item would make the dashboard hide the whole response
                    Err(error) => error.add_to(&mut failures, record.id),
                }
            }
        }
    }
    ApiResponse::items(caller.view.index, items, &failures, MESSAGES)
}

/// Returns `None` if the agent's node has no manager, or runs an earlier version that counts no messages by agent.
async fn daemon_statistics(
    caller: &ReadContext,
    app: &App,
    record: &Agent,
    daemon: &str,
) -> Result<Option<Vec<Value>>, ManagerError> {
    if daemon == "wazuh-remoted" {
        return match app.message_counts(record.id).await {
            Ok(counts) => Ok(Some(vec![message_statistics::of_agent(record.id, &counts, app.replica().now())])),
            Err(AgentQueryError::NotCarried(_)) => Ok(None),
            Err(why) => Err(ErrorCode::of_agent(&why).unwrap_or(ErrorCode::NotReady).into()),
        };
    }
    if manager_node(app, &caller.view.control).is_none() {
        return Ok(None);
    }
    let target = format!("/agents/{}/daemons/stats?daemons_list={daemon}", record.id);
    let reply = ask_host(caller, app, record.owner.unwrap_or(app.replica().node_id()), &target).await?;
    Ok(reply.is_of_manager.then_some(reply.items))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_component_is_found_by_its_name_in_either_case() {
        for component in &COMPONENTS {
            let found = ComponentRef::parse(&component.name.to_uppercase()).unwrap();
            assert_eq!(found.0.name, component.name);
            for section in component.sections {
                assert_eq!(SectionRef::parse(section).unwrap().0, *section);
            }
        }
        assert!(ComponentRef::parse("../com").is_err() && SectionRef::parse("client x").is_err());
    }
}
