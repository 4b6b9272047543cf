//! Finds the nodes of the cluster, their APIs, and the addresses that agents use.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context, bail, ensure};
use futures_util::future::join_all;
use muster_api::add_command::{AddCommand, AddCommandQuery, AgentServer, GetAddCommand, System};
use muster_api::cluster::{Cluster, ClusterMember, GetCluster};
use muster_api::wazuh::about::GetApiInfo;
use muster_api::wazuh::agents::ListAgents;
use muster_api::wazuh::cluster::ListNodes;
use muster_cli::input::UsageError;
use reqwest::Url;

use super::api::{Api, text};
use super::args::{DrillArgs, GivenAddress};
use super::target::{Address, Node, Product, Target, join};
use crate::config::Transport;

/// Returns a target that has only its product and version.
pub(super) async fn about(api: &Api) -> anyhow::Result<Target> {
    let about = api.ask(&GetApiInfo::request()).await?.body["data"].take();
    let (product, version) = match text(&about["revision"]).strip_prefix("muster-") {
        Some(version) => (Product::Muster, format!("muster {version}")),
        None => (Product::Wazuh, format!("Wazuh {}", text(&about["api_version"]))),
    };
    let wazuh_version = text(&about["api_version"]).parse().ok();
    Ok(Target { product, version, wazuh_version, ..Target::default() })
}

/// Adds the nodes and addresses to a target. From then on, `api` uses one URL for each node.
pub(super) async fn discover(api: &Api, args: &DrillArgs, mut target: Target) -> anyhow::Result<Target> {
    match target.product {
        Product::Muster => discover_muster(api, args, &mut target).await?,
        Product::Wazuh => discover_wazuh(api, &mut target).await?,
    }
    if !args.agent_address.is_empty() {
        let direct = args.agent_address.iter().map(|given| direct_address(given, &target));
        target.direct = direct.collect::<anyhow::Result<_>>()?;
    }
    if !args.shared_address.is_empty() {
        let found = std::mem::take(&mut target.shared);
        let known = |given: Address| found.iter().find(|it| it.channel == given.channel).cloned().unwrap_or(given);
        target.shared = args.shared_address.iter().map(address).map(known).collect();
    }
    if target.direct.iter().chain(&target.shared).all(|address| address.enrollment.is_none()) {
        bail!(UsageError("no address for enrollment is known: set --agent-address HOST:PORT:PORT".to_owned()));
    }
    api.set_urls(target.nodes.iter().filter_map(|node| node.api.clone()).collect());
    if api.has_password() {
        _ = api.log_in(&api.url(0)).await; // this discards an outdated password of a stored login
    }
    if !api.has_password() {
        target.not_tested.push("logins: set --password-file to test them".to_owned());
    }
    Ok(target)
}

async fn discover_muster(api: &Api, args: &DrillArgs, target: &mut Target) -> anyhow::Result<()> {
    let cluster: Cluster = api.ask(&GetCluster::request()).await?.parse()?;
    let members = api.members().await?.members;
    target.nodes = members.iter().filter(|member| member.voter || !member.switched_off).filter_map(node).collect();
    let claims = members.iter().flat_map(|member| &member.health).flat_map(|health| &health.floating_addresses);
    let floating: BTreeSet<&str> = claims.map(|claim| claim.address.as_str()).collect();

    let login = api.urls();
    let port = Url::parse(&login[0])?.port_or_known_default().unwrap_or_default();
    let url_at = |host: &str| format!("https://{}", join(host, port));
    let own = target.nodes.iter().map(|node| url_at(&node.host)).collect();
    // The login comes last, because it may use a load balancer.
    let mut candidates = vec![cluster.api_urls.unwrap_or_default(), own, login];
    candidates.iter_mut().for_each(|urls| urls.retain(|url| !floating.contains(host(url).as_str())));
    if !args.node_api.is_empty() {
        candidates = vec![args.node_api.clone()];
    }
    find_apis(api, target, candidates, args.node_api.is_empty()).await?;

    let request = |addresses| {
        let (system, groups) = (System::Debian, Vec::new());
        GetAddCommand::request(&AddCommandQuery { system, groups, name: None, addresses, include_password: false })
    };
    let advertised = api.ask(&request(Vec::new())).await?.parse::<AddCommand>()?.servers;
    let first = advertised.first().context("the cluster reports no address for agents")?.clone();
    target.transport = if first.protocol == "udp" { Transport::Udp } else { Transport::Tcp };
    let (mut own, mut ports) = (Vec::new(), (first.port, first.enrollment_port));
    for node in target.agent_nodes() {
        // If the API has another host than the node, this machine is outside the network of the nodes.
        let Some(url) = node.api.as_ref().filter(|url| is_same_host(&host(url), &node.host)) else { continue };
        // For an address without ports, a node returns its own ports.
        let reply = api.send(url, &request(vec![node.host.clone()])).await?;
        for server in reply.parse::<AddCommand>()?.servers {
            ports = (server.port, server.enrollment_port);
            own.push(Address { node: Some(node.name.clone()), ..of_server(&server) });
        }
    }
    let is_local = target.nodes.iter().flat_map(|node| &node.api).any(|url| is_loopback(&host(url)));
    let is_usable = |server: &&AgentServer| is_local || !is_loopback(&server.address);
    let fixed = advertised.iter().filter(is_usable).filter(|server| !floating.contains(server.address.as_str()));
    target.own.clone_from(&own);
    (target.direct, target.shared) = classify(fixed.map(of_server).collect(), own, target.agent_nodes().count());
    for host in floating {
        let mut address = Address { is_floating: true, ..Address::new(host, ports.0, ports.1) };
        match api.send(&url_at(host), &GetApiInfo::request()).await {
            Ok(_) => address.api = Some(url_at(host)),
            Err(error) => target.not_tested.push(format!("the API at the floating address: {error}")),
        }
        target.shared.push(address);
    }
    Ok(())
}

fn node(member: &ClusterMember) -> Option<Node> {
    let registered = member.registered.as_ref()?;
    Some(Node {
        name: registered.name.clone(),
        id: member.node_id,
        host: registered.address.clone(),
        api: None,
        leads: member.leader,
        is_witness: registered.witness,
        holds_address: member.health.iter().flat_map(|health| &health.floating_addresses).any(|claim| claim.held),
        agents: member.connected_agents.unwrap_or_default() as u64,
    })
}

/// Asks one list of URLs after the other which nodes they lead to, until each node has a URL.
async fn find_apis(api: &Api, target: &mut Target, lists: Vec<Vec<String>>, needs_all: bool) -> anyhow::Result<()> {
    let (mut errors, request) = (BTreeSet::new(), GetCluster::request());
    for urls in lists {
        if target.nodes.iter().all(|node| node.api.is_some()) {
            break;
        }
        for (url, reply) in urls.iter().zip(join_all(urls.iter().map(|url| api.send(url, &request))).await) {
            match reply.map(|reply| reply.body["local"]["node_id"].as_u64()) {
                Ok(id) => {
                    let nodes = target.nodes.iter_mut().filter(|node| Some(node.id) == id && node.api.is_none());
                    nodes.for_each(|node| node.api = Some(url.clone()));
                }
                Err(error) => _ = errors.insert(format!("; {error}")),
            }
        }
    }
    let missing: Vec<&str> = target.nodes.iter().filter(|it| it.api.is_none()).map(|it| it.name.as_str()).collect();
    if !missing.is_empty() {
        let (has_any, missing) = (missing.len() < target.nodes.len(), missing.join(", "));
        let causes = String::from_iter(errors);
        ensure!(
            has_any && !needs_all && causes.is_empty(),
            "cannot reach the API of {missing}{causes}; if the nodes have other URLs, set --node-api"
        );
        target.not_tested.push(format!("the API of {missing}"));
    }
    Ok(())
}

/// Returns the direct and the shared addresses. If the cluster advertises one address for each node, they count as direct
/// until the drill's agents have shown where they lead. Otherwise each advertised address that is not a node's own belongs to a load balancer.
fn classify(mut advertised: Vec<Address>, own: Vec<Address>, nodes: usize) -> (Vec<Address>, Vec<Address>) {
    for address in &mut advertised {
        address.node = own.iter().find(|own| own.channel == address.channel).and_then(|own| own.node.clone());
    }
    if advertised.len() == nodes {
        return (advertised, Vec::new());
    }
    advertised.retain(|address| address.node.is_none());
    (own, advertised)
}

async fn discover_wazuh(api: &Api, target: &mut Target) -> anyhow::Result<()> {
    let url = api.url(0);
    let listed = match api.send(&url, &ListNodes::request()).await {
        Ok(reply) => reply.items().to_vec(),
        Err(error) if error.status == Some(400) => Vec::new(), // a single manager
        Err(error) => return Err(error.into()),
    };
    for node in &listed {
        let (name, leads) = (text(&node["name"]), node["type"] == "master");
        let agents = wazuh_agents_on(api, &name).await?;
        let api = leads.then(|| url.clone());
        target.nodes.push(Node { name, host: text(&node["ip"]), api, leads, agents, ..Node::default() });
    }
    if listed.is_empty() {
        let (name, host) = ("the manager".to_owned(), host(&url));
        target.nodes.push(Node { name, host, api: Some(url), leads: true, ..Node::default() });
    }
    for node in &target.nodes {
        let address = Address::new(&node.host, 1514, 1515);
        let (enrollment, node) = (address.enrollment.filter(|_| node.leads), Some(node.name.clone()));
        target.direct.push(Address { enrollment, node: node.filter(|_| !listed.is_empty()), ..address });
    }
    ensure!(target.nodes.iter().any(|node| node.leads), "the cluster lists no master");
    target.not_tested.push("false confirmations and immediate reads: Wazuh promises neither".to_owned());
    Ok(())
}

/// Returns the number of active agents on a node of a Wazuh cluster.
pub(super) async fn wazuh_agents_on(api: &Api, node: &str) -> anyhow::Result<u64> {
    let active = ListAgents::request().with_parameter("status", "active").with_parameter("q", "id!=000");
    let count = api.ask(&active.with_parameter("node_name", node).with_parameter("limit", 1)).await?;
    Ok(count.body["data"]["total_affected_items"].as_u64().unwrap_or_default())
}

/// Returns an address of `--agent-address`. Wazuh's workers enroll agents only if the option names their port.
fn direct_address(given: &GivenAddress, target: &Target) -> anyhow::Result<Address> {
    let on_host: Vec<&Node> = target.agent_nodes().filter(|node| node.host == given.host).collect();
    let node = match &given.node {
        Some(name) => {
            let unknown = || UsageError(format!("--agent-address: the cluster has no node {name}"));
            Some(target.nodes.iter().find(|node| node.name == *name).ok_or_else(unknown)?)
        }
        None => on_host.first().copied().filter(|_| on_host.len() == 1 && target.nodes.len() > 1),
    };
    let enrolls = target.product == Product::Muster
        || given.enrollment_port.is_some()
        || node.map_or(target.nodes.len() == 1, |node| node.leads);
    let address = address(given);
    Ok(Address { node: node.map(|it| it.name.clone()), enrollment: address.enrollment.filter(|_| enrolls), ..address })
}

fn address(given: &GivenAddress) -> Address {
    Address::new(&given.host, given.port, given.enrollment_port.unwrap_or(given.port + 1))
}

fn of_server(server: &AgentServer) -> Address {
    Address::new(&server.address, server.port, server.enrollment_port)
}

fn host(url: &str) -> String {
    let url = Url::parse(url).ok();
    url.as_ref().and_then(Url::host_str).unwrap_or_default().trim_matches(['[', ']']).to_owned()
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

fn is_same_host(one: &str, other: &str) -> bool {
    one.eq_ignore_ascii_case(other) || (is_loopback(one) && is_loopback(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advertised_addresses_are_nodes_or_balancers() {
        let at = |host: &str| Address::new(host, 1514, 1515);
        let own = || ["a", "b"].map(|host| Address { node: Some(format!("node-{host}")), ..at(host) }).to_vec();
        let classified = |advertised: &[&str]| {
            let (direct, shared) = classify(advertised.iter().copied().map(at).collect(), own(), 2);
            [direct, shared].map(|list| list.iter().map(Address::to_string).collect::<Vec<_>>().join(", "))
        };
        assert_eq!(classified(&["b", "a"]), ["node-b at b:1514, node-a at a:1514", ""]);
        assert_eq!(classified(&["x", "y"]), ["the address x:1514, the address y:1514", ""]);
        assert_eq!(classified(&["lb"]), ["node-a at a:1514, node-b at b:1514", "the address lb:1514"]);
        assert_eq!(classified(&["a", "b", "lb"]), classified(&["lb"]));
    }
}
