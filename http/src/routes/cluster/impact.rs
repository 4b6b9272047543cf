//! `GET /v1/cluster/impact`: what stops working if a host fails.

use std::collections::BTreeSet;
use std::iter::repeat_n;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use futures_util::future::join_all;
use muster_api::cluster::hosts::{FailureEffect, FailureImpact, HostImpact};
use muster_control::{Action, AgentId, Node, Resource};
use muster_problems::{Effect, Facts, Impact, Member, Severity};
use muster_wazuh::v4::{Server, ServerList};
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
    /// Whether the node is down, although agents may list its address.
    is_down: bool,
    /// Number of agents that are connected to the node.
    connected: usize,
    /// Number of agents that were asked.
    asked: usize,
    replies: Vec<(AgentId, ServerList)>,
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
        let floating = claims.map(|claim| claim.address).collect();
        add_agents(&mut impact, &samples, place, &floating);
        let hosts = Vec::from_iter(nodes.iter().map(|node| node.address.as_str()));
        let enrollment = uncertain_enrollment(&samples, &hosts, place, &floating)
            .filter(|_| nodes.len() > 1 && !control.is_witness(node.id));
        impact.not_checked.extend(enrollment.map(|Server { address, .. }| {
            format!("Enrollment not checked: agents use {address}. Make sure that its port 1515 also leads to the other hosts.")
        }));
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
            enrollment_uncertain: enrollment.is_some(),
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
            Some((agent, ServerList::parse(&reply)?))
        };
        Self {
            is_down: node.lease_until.is_none() && !caller.view.control.is_witness(node.id),
            connected,
            asked: asked.len(),
            replies: join_all(asked.into_iter().map(ask)).await.into_iter().flatten().collect(),
        }
    }
}

/// Adds the agents that can reach only the node at `place`, and those that need long to reach another one. An address that
/// also leads to another node is a balancer. Another host can take over the `floating` addresses.
fn add_agents(impact: &mut Impact, samples: &[Sample], place: usize, floating: &BTreeSet<IpAddr>) {
    let Sample { connected, asked, replies, .. } = &samples[place];
    let elsewhere = samples.iter().enumerate().filter(|(other, _)| *other != place).flat_map(|(_, it)| &it.replies);
    let balancers: BTreeSet<_> = elsewhere.filter_map(|(_, list)| list.only()).collect();
    let is_floating = |server: &Server| server.ip().is_some_and(|ip| floating.contains(&ip));
    let is_bound = |server: &Server| !balancers.contains(server) && !is_floating(server);
    let bound = replies.iter().filter(|(_, list)| list.only().is_some_and(is_bound));
    if let [(first, _), more @ ..] = &bound.collect::<Vec<_>>()[..] {
        let detail = format!(
            "Agents that have no failover address go offline: {} of the {} that replied, such as {first}.",
            more.len() + 1,
            replies.len()
        );
        impact.add("agents", Severity::Critical, detail);
    }
    let slow = replies.iter().filter(|(_, list)| !list.moves_quickly() && !list.servers.iter().all(is_floating));
    // Without permission to ask any agent, one unknown agent stands for all.
    let sampled = (*asked).max(1).min(*connected);
    let unknown = repeat_n(ServerList::DEFAULT_MOVE_TIME, sampled.saturating_sub(replies.len()));
    let times: Vec<_> = slow.map(|(_, list)| list.move_time()).chain(unknown).collect();
    if let Some(longest) = times.iter().max().filter(|_| samples.len() > 1) {
        let about = if replies.len() < *connected { "about " } else { "" };
        let detail = format!(
            "Agents that have slow or unknown retry settings go offline for up to {} s: {about}{} of {connected}. Each keeps \
             at most 1,024 log lines meanwhile.",
            longest.as_secs(),
            connected * times.len() / sampled.max(1)
        );
        impact.add("slow_agents", Severity::Warning, detail);
    }
    if samples.iter().any(|sample| sample.is_down) && replies.iter().any(|(_, list)| list.only().is_none()) {
        let detail =
            "Another node is down. Agents that try it next go offline for minutes if its host does not respond.";
        impact.add("slow_agents", Severity::Warning, detail);
    }
    if replies.len() < *connected {
        impact.not_checked.push(match replies.len() {
            0 => "Failover settings not checked: no agent on this node has replied.".to_owned(),
            checked => format!("Checked the failover settings of only {checked} of the {connected} connected agents."),
        });
    }
}

/// Returns an address of the agents that may lead all enrollments to the host at `place`. Sessions show only where a
/// balancer sends port 1514, and the balancer of a Wazuh cluster often sends port 1515 to the former master alone.
fn uncertain_enrollment<'a>(
    samples: &'a [Sample],
    hosts: &[&str],
    place: usize,
    floating: &BTreeSet<IpAddr>,
) -> Option<&'a Server> {
    let leads_elsewhere = |server: &Server| {
        let is_other_host = hosts.iter().enumerate().any(|(other, host)| other != place && server.is_at(host));
        is_other_host || server.ip().is_some_and(|ip| floating.contains(&ip))
    };
    samples.iter().flat_map(|sample| &sample.replies).find_map(|(_, list)| {
        // An agent tries the address in `<enrollment>` first, and then each of its servers.
        let mut tried = list.enrollment.iter().chain(&list.servers);
        let has_other_host = tried.clone().any(leads_elsewhere);
        // An agent that knows only this host is an effect of its own.
        tried.find(|server| !has_other_host && !server.is_at(hosts[place]))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns a sample with these servers for each reply. They have 1 s of retries, unless `is_stock`.
    fn sample(connected: usize, asked: usize, is_stock: bool, replies: &[&[&str]]) -> Sample {
        let (attempts, interval) = if is_stock { (5, 10) } else { (1, 1) };
        let server = |address| json!({ "address": address, "max_retries": attempts, "retry_interval": interval });
        let reply = |(id, addresses): (u32, &&[&str])| {
            let config = json!({ "client": { "server": Vec::from_iter(addresses.iter().copied().map(str::to_owned).map(server)) } });
            (AgentId::new(id), ServerList::parse(config.to_string().as_bytes()).unwrap())
        };
        Sample { is_down: false, connected, asked, replies: (1..).zip(replies).map(reply).collect() }
    }

    fn impact(samples: &[Sample], place: usize) -> Impact {
        let mut impact = Impact::default();
        add_agents(&mut impact, samples, place, &[[192, 0, 2, 9].into(), [192, 0, 2, 10].into()].into());
        impact
    }

    #[test]
    fn balancer_or_floating_address_binds_no_agent() {
        let samples = [
            sample(9, 3, false, &[&["balancer"], &["a", "b"], &["first"]]),
            sample(3, 3, false, &[&["balancer"], &["a", "b"], &["name/192.0.2.9"]]),
        ];
        let [first, second] = [0, 1].map(|place| impact(&samples, place));
        assert!(first.effects[0].detail.ends_with("1 of the 3 that replied, such as 003."), "{first:?}");
        assert_eq!(first.not_checked, ["Checked the failover settings of only 3 of the 9 connected agents."]);
        assert!(second.effects.is_empty() && second.not_checked.is_empty(), "{second:?}");
    }

    #[test]
    fn enrollment_through_a_balancer_or_the_master_is_uncertain() {
        let uncertain = |servers: &[&str], enrollment: Option<&str>| {
            let servers = Vec::from_iter(servers.iter().map(|address| json!({ "address": address })));
            let config = json!({ "client": { "server": servers, "enrollment": { "manager_address": enrollment } } });
            let replies = vec![(AgentId::new(1), ServerList::parse(config.to_string().as_bytes()).unwrap())];
            // The first host is drained, so only the second one has agents.
            let samples = [sample(0, 0, false, &[]), Sample { replies, ..sample(1, 1, false, &[]) }];
            let (hosts, floating) = (["master", "192.0.2.2", "2001:db8::3"], [[192, 0, 2, 9].into()].into());
            [0, 1].map(|place| uncertain_enrollment(&samples, &hosts, place, &floating).is_some())
        };
        assert_eq!(uncertain(&["balancer/192.0.2.7"], None), [true, true]);
        assert_eq!(uncertain(&["zone-a", "zone-b"], None), [true, true]);
        assert_eq!(uncertain(&["master", "192.0.2.2"], Some("master")), [false, false]);
        assert_eq!(uncertain(&["balancer"], Some("master")), [true, false]);
        assert_eq!(uncertain(&["master", "2001:0DB8:0000:0000:0000:0000:0000:0003"], None), [false, false]);
        assert_eq!(uncertain(&["master/192.0.2.1", "worker/192.0.2.2"], None), [false, false]);
        assert_eq!(uncertain(&["192.0.2.9"], Some("192.0.2.9")), [false, false]);
    }

    #[test]
    fn quick_retries_do_not_help_against_a_lost_host() {
        let samples = [sample(1, 1, false, &[&["a", "b"]]), Sample { is_down: true, ..sample(0, 0, false, &[]) }];
        assert!(impact(&samples, 0).effects[0].detail.contains("offline for minutes"));
    }

    #[test]
    fn agents_with_slow_or_unknown_retries_are_counted() {
        let samples = [
            sample(400, 4, true, &[&["a", "b"], &["192.0.2.9"], &["192.0.2.9", "192.0.2.10"]]),
            sample(1, 1, true, &[&["a", "b"]]),
            sample(7, 0, true, &[]),
        ];
        for (place, count) in ["about 200 of 400.", "1 of 1.", "about 7 of 7."].into_iter().enumerate() {
            let detail = &impact(&samples, place).effects[0].detail;
            assert!(detail.contains(&format!("go offline for up to 50 s: {count}")), "{detail}");
        }
    }
}
