//! Looks for agents that would go offline with this host, because they know no other address.

use std::net::IpAddr;
use std::time::Duration;

use muster_control::{AgentId, Duty};
use muster_raft::Replica;
use muster_wazuh::v4::AgentQueryReply;
use rand::seq::IteratorRandom as _;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::server_list::ServerList;
use crate::interfaces::LocalAddress;
use crate::v4::session::SessionManagerHandle;

const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Number of random agents that each check asks for their servers.
const SAMPLE: usize = 16;

/// Reports such an agent in the node's verdict, until `stop`. It asks only while another host could take the agents.
pub(crate) async fn watch_dependent_agents(
    replica: Replica,
    manager: SessionManagerHandle,
    floating: Vec<IpAddr>,
    stop: CancellationToken,
) {
    let watch = async {
        let mut found = None;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            // The last result is asked again, so that the warning stays although the sample changes.
            let replies = ServerList::ask(&manager, sample(&replica, found)).await;
            let local = LocalAddress::all().unwrap_or_default();
            // keepalived adds an address without its subnet, and the operator may run one too.
            let is_added = |it: &LocalAddress| {
                local.iter().any(|other| other.is_neighbour(it.address) && !it.is_neighbour(other.address))
            };
            let mut own = Vec::from_iter(local.iter().filter(|it| !is_added(it)).map(|it| it.address));
            own.retain(|address| !address.is_loopback() && !floating.contains(address));
            found = replies.into_iter().filter(|(_, reply)| knows_only(reply, &own)).map(|(agent, _)| agent).min();
            replica.report_access(|access| access.dependent_agent = found);
        }
    };
    stop.run_until_cancelled(watch).await;
}

fn sample(replica: &Replica, last: Option<AgentId>) -> Vec<AgentId> {
    let (control, here) = (replica.view().control, replica.node_id());
    if !control.nodes().any(|node| node.id != here && replica.health(node.id).checked.contains(&Duty::Alerts)) {
        return Vec::new();
    }
    let others = control.agents().with_session_on(here).filter(|agent| Some(*agent) != last);
    others.choose_multiple(&mut rand::rng(), SAMPLE).into_iter().chain(last).collect()
}

/// Returns whether all servers in an agent's reply are among these addresses. An agent reports a name as `NAME/ADDRESS`.
fn knows_only(reply: &[u8], addresses: &[IpAddr]) -> bool {
    let AgentQueryReply::Given(json) = AgentQueryReply::parse(reply) else { return false };
    let config: Value = serde_json::from_slice(json).unwrap_or_default();
    let address = |server: &Value| server["address"].as_str()?.rsplit('/').next()?.parse::<IpAddr>().ok();
    let is_own = |server: &Value| address(server).is_some_and(|address| addresses.contains(&address));
    config["client"]["server"].as_array().is_some_and(|servers| !servers.is_empty() && servers.iter().all(is_own))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn agent_depends_on_a_host_that_has_all_its_servers() {
        let depends = |servers: &[&str]| {
            let servers = Vec::from_iter(servers.iter().map(|address| json!({ "address": address })));
            knows_only(
                format!("ok {}", json!({ "client": { "server": servers } })).as_bytes(),
                &[[192, 0, 2, 1].into()],
            )
        };
        assert!(depends(&["192.0.2.1"]) && depends(&["wazuh.example/192.0.2.1"]));
        assert!(!depends(&["192.0.2.1", "192.0.2.2"]) && !depends(&["balancer.example"]) && !depends(&[]));
    }
}
