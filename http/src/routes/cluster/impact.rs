//! `GET /v1/cluster/impact`: what stops working if a host fails.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use futures_util::future::join_all;
use muster_api::cluster::hosts::{FailureEffect, FailureImpact, HostImpact};
use muster_control::{Action, AgentId, Node, Resource};
use muster_problems::{Effect, Facts, Impact, Member, Severity};
use serde_json::Value;
use tokio::time::{Instant, timeout};

use crate::agent_query::ComponentQuery;
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Number of agents of each node that are asked for their servers.
const SAMPLE: usize = 32;

/// Timeout for their replies.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// What some agents of one node have said about their servers.
struct Sample {
    /// Number of agents that are connected to the node.
    connected: usize,
    /// For each reply: the agent, and its server if it has only one.
    replies: Vec<(AgentId, Option<String>)>,
}

/// Returns the impact for each node.
pub(in crate::routes) async fn impact(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<FailureImpact>, Problem> {
    let control = &*caller.view.control;
    // The effects name other nodes.
    control.nodes().try_for_each(|node| caller.authorize(Action::ClusterRead, Resource::Node(&node.name)))?;
    // Only the leader knows the lag of the voters.
    let group = app.replica().group(Instant::now() + app.settings().request_timeout).await?;
    let member = |member: &muster_raft::Member| Member {
        node: member.node_id,
        is_voter: member.is_voter,
        health: member.health.clone(),
        ..Member::default()
    };
    let members: Vec<_> = group.members.iter().map(member).collect();
    let nodes: Vec<&Node> = control.nodes().collect();
    let samples = join_all(nodes.iter().map(|node| Sample::take(&app, &caller, node))).await;
    let facts = Facts::new(control, &members, &app.config().problem_limits, control.clock());
    let of_node = |(place, node): (usize, &&Node)| {
        let mut impact = Impact::of(&facts, node);
        let others = members.iter().filter(|member| member.node != node.id);
        let claims = others.flat_map(|member| &member.health.access.claims).filter(|claim| claim.offer > 0);
        add_agents(&mut impact, &samples, place, &claims.map(|claim| claim.address).collect());
        let effect = |Effect { kind, severity, detail }| FailureEffect {
            kind: kind.to_owned(),
            severity: severity.as_str().into(),
            detail,
        };
        let effects = impact.effects.into_iter().map(effect).collect();
        HostImpact {
            node_id: node.id.get(),
            name: node.name.to_string(),
            effects,
            not_checked: impact.not_checked,
            hosts_compared: impact.has_compared_hosts,
        }
    };
    let items = nodes.iter().enumerate().map(of_node).collect();
    // An id without a disk was only barred.
    let single_host = members.len() == 1 && control.removed_nodes().all(|removed| removed.disk.is_none());
    ApiResponse::new(caller.view.index, &FailureImpact { items, single_host })
}

impl Sample {
    /// Asks agents that the caller may read. They are spread over all ids, because similar machines enroll together.
    async fn take(app: &App, caller: &ReadContext, node: &Node) -> Self {
        let (agents, scope) = (caller.view.control.agents(), caller.scope(Action::AgentRead));
        let connected = agents.connection_count(node.id);
        let is_connected = |id: &_| agents.get(*id).is_some_and(|agent| !agent.has_lost_connection());
        let spread = agents.with_session_on(node.id).filter(is_connected).step_by(connected.div_ceil(SAMPLE).max(1));
        let asked: Vec<_> =
            spread.filter(|id| agents.get(*id).is_some_and(|it| scope.allows(it.as_resource()))).collect();
        let ask = async |agent| {
            let query = ComponentQuery { component: "agent", section: Some("client"), is_next_page: false };
            let reply = timeout(REPLY_TIMEOUT, app.query_agent(agent, query)).await.ok()?.ok()?;
            let config: Value = serde_json::from_slice(&reply).ok()?;
            let servers = config["client"]["server"].as_array()?.iter();
            let mut servers: BTreeSet<_> = servers.map(|it| format!("{} {}", it["address"], it["port"])).collect();
            Some((agent, servers.pop_first().filter(|_| servers.is_empty())))
        };
        Self { connected, replies: join_all(asked.into_iter().map(ask)).await.into_iter().flatten().collect() }
    }
}

/// Adds the agents that can reach only the node at `place`. An address that also leads to another node is a balancer.
/// Another host can take over the `floating` addresses.
fn add_agents(impact: &mut Impact, samples: &[Sample], place: usize, floating: &BTreeSet<IpAddr>) {
    let Sample { connected, replies } = &samples[place];
    let elsewhere = samples.iter().enumerate().filter(|(other, _)| *other != place).flat_map(|(_, it)| &it.replies);
    let balancers: BTreeSet<_> = elsewhere.filter_map(|(_, server)| server.as_ref()).collect();
    let is_floating =
        |server: &str| server.split(['"', '/']).any(|part| part.parse().is_ok_and(|ip| floating.contains(&ip)));
    let is_bound = |server: &String| !balancers.contains(server) && !is_floating(server);
    let bound = replies.iter().filter(|(_, server)| server.as_ref().is_some_and(is_bound));
    if let [(first, _), more @ ..] = &bound.collect::<Vec<_>>()[..] {
        let detail = format!(
            "Agents that have no failover address go offline: {} of the {} that replied, such as {first}.",
            more.len() + 1,
            replies.len()
        );
        impact.add("agents", Severity::Critical, detail);
    }
    if replies.len() < *connected {
        impact.not_checked.push(match replies.len() {
            0 => "Failover settings not checked: no agent on this node has replied.".to_owned(),
            checked => format!("Checked the failover settings of only {checked} of the {connected} connected agents."),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn balancer_or_floating_address_binds_no_agent() {
        let sample = |connected, servers: &[Option<&str>]| Sample {
            connected,
            replies: (1..).zip(servers).map(|(id, server)| (AgentId::new(id), server.map(str::to_owned))).collect(),
        };
        let samples = [
            sample(9, &[Some("balancer"), None, Some("first")]),
            sample(3, &[Some("balancer"), None, Some(r#""name/192.0.2.9" 1514"#)]),
        ];
        let [first, second] = [0, 1].map(|place| {
            let mut impact = Impact::default();
            add_agents(&mut impact, &samples, place, &[[192, 0, 2, 9].into()].into());
            impact
        });
        assert!(first.effects[0].detail.ends_with("1 of the 3 that replied, such as 003."), "{first:?}");
        assert_eq!(first.not_checked, ["Checked the failover settings of only 3 of the 9 connected agents."]);
        assert!(second.effects.is_empty() && second.not_checked.is_empty(), "{second:?}");
    }
}
