//! Preflight of an upgrade from 4.x to Wazuh 5.x: finds the agents that could not use the cluster afterwards
//! (`docs/internals/agent-protocol-5.md`, section 7).
//!
//! The state machine refuses agents because of their version, key or address. It does not parse group files, and it does
//! not know at which address agents reach their node. Both are checked here, and the command leaves these agents out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use muster_api::commands::Obstacle;
use muster_control::{
    Action, Agent, AgentId, Control, FilePath, GroupName, IssueCommand, Node, NodeId, Offline, Refusal, Resource,
    Scope, Selector, Shared, ShortText, Status, Upgrade,
};
use muster_raft::View;
use muster_wazuh::agent_conf::{AgentConf, Finding, Severity};
use serde_json::Value;
use tokio::time::timeout;

use crate::agent_query::ComponentQuery;
use crate::app::App;
use crate::extract::write_context::WriteContext;
use crate::response::envelope::FailedItems;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Timeout for the configuration of an agent.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(3);

/// Time to parse and check a file, compared with the time to hash it.
const PARSE_COST: usize = 10;

/// Agents that cannot move, by reason. An agent can have several reasons.
#[derive(Debug, Default)]
pub(super) struct Obstacles(BTreeMap<String, Vec<AgentId>>);

/// Selected agents, as far as the caller has permissions.
struct Selection {
    selector: Selector,
    upgradable: Scope,
    readable: Scope,
    readable_groups: Scope,
}

struct Preflight {
    selection: Arc<Selection>,
    upgrade: Shared<Upgrade>,
    offline: Offline,
    /// Address that agents of a node use, if one of them reported it.
    addresses: BTreeMap<NodeId, String>,
}

/// Result of the preflight.
#[derive(Default)]
pub(super) struct Checked {
    pub(super) obstacles: Obstacles,
    /// Agents that the command must not reach, although the state machine may accept them.
    pub(super) left_out: BTreeMap<AgentId, ErrorCode>,
    /// The other selected agents.
    pub(super) others: Vec<AgentId>,
}

/// Reasons why agents of Wazuh 5.x reject a group file.
#[derive(Debug, Default, PartialEq, Eq)]
struct FileFaults {
    on_windows: Option<String>,
    elsewhere: Option<String>,
}

/// Checks an upgrade to Wazuh 5.x: finds the selected agents that could not use the cluster afterwards. Returns `None`
/// for other commands.
///
/// # Errors
/// If the state cannot be read, or if a node may run a version that does not serve such agents.
pub(super) async fn check(
    app: &App,
    writer: &WriteContext,
    order: &IssueCommand,
    offline: Offline,
) -> Result<Option<Checked>, Problem> {
    let upgrade = order.upgrade.clone().filter(|upgrade| upgrade.installs_wazuh_5());
    let Some(upgrade) = upgrade else { return Ok(None) };
    let caller = writer.read(app).await?;
    let selection = Arc::new(Selection {
        selector: order.selector.clone(),
        upgradable: caller.scope(Action::AgentUpgrade),
        readable: caller.scope(Action::AgentRead),
        readable_groups: caller.scope(Action::GroupRead),
    });
    let (agents, files) = (caller.view.control.agents().len(), file_bytes(&caller.view.control));
    let sampled = Arc::clone(&selection);
    let find = move |view: &View| Ok(sampled.one_of_each_node(&view.control));
    let samples = app.scan(caller.view.clone(), agents, find).await.map_err(Problem::before_change)?;
    let addresses = samples.into_iter().map(|(node, agent)| async move { Some((node, address_of(app, agent).await?)) });
    let addresses = join_all(addresses).await.into_iter().flatten().collect();
    let preflight = Preflight { selection, upgrade, offline, addresses };
    let cost = agents.saturating_add(App::bytes_cost(files.saturating_mul(PARSE_COST)));
    let run = move |view: &View| Ok(preflight.run(&view.control));
    app.scan(caller.view, cost, run).await.map(Some).map_err(Problem::before_change)
}

impl Checked {
    /// Removes the agents that are left out from the selection. Listed ones become failures.
    pub(super) fn narrow(self, selector: &mut Selector, failures: &mut FailedItems) -> Obstacles {
        let Self { obstacles, left_out, others } = self;
        match selector {
            _ if left_out.is_empty() => {}
            Selector::Agents(ids) => {
                left_out.iter().for_each(|(agent, code)| failures.add(*code, agent));
                ids.retain(|id| !left_out.contains_key(id));
            }
            _ => *selector = Selector::Among(others),
        }
        obstacles
    }
}

/// Returns the size of all configurations of groups.
fn file_bytes(control: &Control) -> usize {
    let path = FilePath::agent_conf();
    control.groups().filter_map(|group| control.files().get(&group.name, &path)).map(|file| file.content.len()).sum()
}

/// Returns the address at which an agent reaches its node. Returns `None` if the agent does not report it in time.
async fn address_of(app: &App, agent: AgentId) -> Option<String> {
    let query = ComponentQuery { component: "agent", section: Some("client"), is_next_page: false };
    let reply = timeout(ADDRESS_TIMEOUT, app.query_agent(agent, query)).await.ok()?.ok()?;
    let reply: Value = serde_json::from_slice(&reply).ok()?;
    reply["client"]["server"][0]["address"].as_str().map(str::to_owned)
}

impl Selection {
    /// Returns the selected agents that the caller may upgrade, in order of their ids.
    fn agents<'a>(&'a self, control: &'a Control) -> impl Iterator<Item = &'a Agent> {
        let listed: BTreeSet<AgentId> = match &self.selector {
            Selector::Agents(ids) | Selector::Among(ids) => ids.iter().copied().collect(),
            _ => BTreeSet::new(),
        };
        let agents = control.agents().iter().map(|agent| &**agent);
        agents.filter(move |agent| self.upgradable.allows(agent.as_resource()) && self.selects(agent, &listed, control))
    }

    /// Returns the listed agents that the caller may not upgrade.
    fn denied(&self, control: &Control) -> impl Iterator<Item = AgentId> {
        let listed = if let Selector::Agents(ids) = &self.selector { &ids[..] } else { &[][..] };
        let groups = move |id| control.agents().get(id).map_or(&[][..], |agent| &agent.groups[..]);
        listed.iter().copied().filter(move |id| !self.upgradable.allows(Resource::Agent(*id, groups(*id))))
    }

    fn selects(&self, agent: &Agent, listed: &BTreeSet<AgentId>, control: &Control) -> bool {
        let node = || agent.session_node().and_then(|node| control.node(node)).map(|node| &node.name);
        match &self.selector {
            Selector::All => true,
            Selector::Agents(_) | Selector::Among(_) => listed.contains(&agent.id),
            Selector::Group(name) => agent.groups.contains(name),
            Selector::Groups(names) => agent.groups.iter().any(|group| names.contains(group)),
            Selector::Node(name) => node() == Some(name),
            Selector::Nodes(names) => node().is_some_and(|node| names.contains(node)),
        }
    }

    /// Returns one active agent of each node. The others of this node probably use the same address.
    fn one_of_each_node(&self, control: &Control) -> BTreeMap<NodeId, AgentId> {
        let mut found = BTreeMap::new();
        let is_known = |agent: &&Agent| agent.status == Status::Active && self.readable.allows(agent.as_resource());
        for agent in self.agents(control).filter(is_known) {
            if let Some(node) = agent.session_node() {
                found.entry(node).or_insert(agent.id);
            }
        }
        found
    }
}

impl Preflight {
    fn run(&self, control: &Control) -> Checked {
        let listeners: BTreeMap<NodeId, String> =
            control.nodes().filter_map(|node| Some((node.id, self.listener_fault(control, node)?))).collect();
        let path = FilePath::agent_conf();
        let files = control
            .groups()
            .filter_map(|group| Some((&group.name, FileFaults::of(&control.files().get(&group.name, &path)?.content))));
        let files: BTreeMap<&GroupName, FileFaults> = files.collect();
        let mut checked = Checked::default();
        for agent in self.selection.agents(control) {
            if agent.has_wazuh_5() {
                // It has moved already, which is no obstacle.
                if control.upgrade_refusal(agent, &self.upgrade) == Some(Refusal::NotOlder) {
                    checked.left_out.insert(agent.id, ErrorCode::NotOlder);
                } else {
                    checked.others.push(agent.id);
                }
                continue;
            }
            let faults = self.faults(agent, &listeners, &files);
            // The state machine accepts an agent that has just moved, but the checks cannot ask it for its address.
            let has_just_moved = self.is_away(agent) && control.takes_commands(agent);
            if faults.is_empty() && !has_just_moved {
                checked.others.push(agent.id);
            } else {
                let code = if self.is_away(agent) { ErrorCode::NotActive } else { ErrorCode::CannotMigrate };
                checked.left_out.insert(agent.id, code);
            }
            for reason in self.refusals(agent, control).into_iter().chain(faults) {
                checked.obstacles.0.entry(reason).or_default().push(agent.id);
            }
        }
        if !checked.left_out.is_empty() {
            // If the command listed only these agents, the state machine would refuse it as a whole.
            checked.left_out.extend(self.selection.denied(control).map(|agent| (agent, ErrorCode::Denied)));
        }
        checked
    }

    fn is_away(&self, agent: &Agent) -> bool {
        agent.status != Status::Active && self.offline == Offline::Fail
    }

    /// Returns all reasons why the state machine would refuse the agent.
    fn refusals(&self, agent: &Agent, control: &Control) -> Vec<String> {
        let migration = agent.migration_refusals().map(Refusal::Migration);
        let other = control.upgrade_refusal(agent, &self.upgrade);
        let other = other.filter(|refusal| !matches!(refusal, Refusal::Migration(_)));
        let all = migration.chain(other).chain(self.is_away(agent).then_some(Refusal::NotActive));
        all.map(|refusal| refusal.to_string()).collect()
    }

    /// Returns the reasons that the state machine does not know.
    fn faults(
        &self,
        agent: &Agent,
        listeners: &BTreeMap<NodeId, String>,
        files: &BTreeMap<&GroupName, FileFaults>,
    ) -> Vec<String> {
        if !self.selection.readable.allows(agent.as_resource()) {
            return vec!["the agent cannot be checked, because you lack permission to read it".to_owned()];
        }
        let listener = agent.session_node().and_then(|node| listeners.get(&node)).cloned();
        let is_windows = agent.info.os.platform.as_ref().map(ShortText::as_str) == Some("windows");
        let default = [GroupName::default_group()];
        let groups = if agent.groups.is_empty() { &default[..] } else { &agent.groups[..] };
        let files = groups.iter().filter_map(|group| {
            let FileFaults { on_windows, elsewhere } = files.get(group)?;
            let fault = if is_windows { on_windows.as_ref()? } else { elsewhere.as_ref()? };
            Some(if self.selection.readable_groups.allows(Resource::Group(group)) {
                format!("agent.conf of group {group}: {fault}")
            } else {
                "agents of Wazuh 5.x reject the agent.conf of a group".to_owned()
            })
        });
        listener.into_iter().chain(files).collect()
    }

    /// Returns the reason why agents of a node could not use its listener.
    fn listener_fault(&self, control: &Control, node: &Node) -> Option<String> {
        let facts = control.notifications().node(node.id);
        let Some(listener) = facts.and_then(|facts| facts.agent_listener.as_deref()) else {
            return Some(format!(
                "{}: its port for Wazuh 5.x agents is disabled: set https_agents.listen, or try again \
                 10 s after its start",
                node.name
            ));
        };
        let address = self.addresses.get(&node.id).filter(|address| !listener.names(address));
        let fault = match (&listener.fault, address) {
            (Some(fault), _) => fault.to_string(),
            (None, _) if listener.expires_at <= control.clock() => {
                "the certificate for agents or its authority is out of date".to_owned()
            }
            (None, Some(address)) => format!("the certificate for agents does not name {address}, which agents use"),
            (None, None) => return None,
        };
        Some(format!("{}: {fault}", node.name))
    }
}

impl FileFaults {
    fn of(content: &[u8]) -> Self {
        let findings = match AgentConf::parse(content) {
            Ok(conf) => conf.check(),
            Err(error) => {
                let fault = Some(error.to_string());
                return Self { on_windows: fault.clone(), elsewhere: fault };
            }
        };
        let first = |rejects: fn(Severity) -> bool| {
            findings.list().iter().find(|finding| rejects(finding.severity)).map(Finding::to_string)
        };
        Self {
            on_windows: first(|severity| severity > Severity::StopsDaemon),
            elsewhere: first(|severity| severity > Severity::StopsDaemon && severity != Severity::RejectedBySome),
        }
    }
}

impl Obstacles {
    /// Returns all reasons for each agent as one text.
    pub(super) fn by_agent(&self) -> BTreeMap<AgentId, String> {
        let mut texts: BTreeMap<AgentId, String> = BTreeMap::new();
        for (reason, agents) in &self.0 {
            for agent in agents {
                let text = texts.entry(*agent).or_default();
                let separator = if text.is_empty() { "" } else { "; " };
                text.push_str(separator);
                text.push_str(reason);
            }
        }
        texts
    }
}

impl From<Obstacles> for Vec<Obstacle> {
    fn from(Obstacles(by_reason): Obstacles) -> Self {
        let obstacle = |(reason, agents): (String, Vec<AgentId>)| Obstacle {
            reason,
            agents: agents.iter().map(AgentId::to_string).collect(),
        };
        by_reason.into_iter().map(obstacle).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_file_is_rejected_by_all_agents_or_by_those_on_windows() {
        let faults = |section: &str| FileFaults::of(format!("<agent_config>{section}</agent_config>").as_bytes());
        let usual = "<labels><label key=\"site\">north</label></labels><active-response><disabled>no</disabled></active-response>";
        assert_eq!(faults(usual), FileFaults::default());
        let warned = "<localfile><log_format>syslog</log_format><location>/a</location><target>b</target></localfile>";
        assert_eq!(faults(warned), FileFaults::default());
        for section in ["<unknown/>", "<global><white_list>10.0.0.1</white_list></global>", "<syscheck>"] {
            let FileFaults { on_windows, elsewhere } = faults(section);
            assert!(on_windows.is_some() && on_windows == elsewhere, "{section}: {elsewhere:?}");
        }
        let FileFaults { on_windows, elsewhere } = faults("<rootcheck><check_winapps>1</check_winapps></rootcheck>");
        assert!(on_windows.is_some() && elsewhere.is_none(), "{elsewhere:?}");
    }
}
