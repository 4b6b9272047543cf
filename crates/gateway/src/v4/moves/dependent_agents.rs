//! Looks for agents that would go offline with this host, because they know no other address.

use std::net::IpAddr;
use std::time::Duration;

use muster_control::{AgentId, Duty};
use muster_raft::Replica;
use muster_wazuh::v4::ServerList;
use rand::seq::IteratorRandom as _;
use tokio_util::sync::CancellationToken;

use super::server_list;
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
            let replies = server_list::ask(&manager, sample(&replica, found)).await;
            let local = LocalAddress::all().unwrap_or_default();
            // keepalived adds an address without its subnet, and the operator may run one too.
            let is_added = |it: &LocalAddress| {
                local.iter().any(|other| other.is_neighbour(it.address) && !it.is_neighbour(other.address))
            };
            let mut own = Vec::from_iter(local.iter().filter(|it| !is_added(it)).map(|it| it.address));
            own.retain(|address| !address.is_loopback() && !floating.contains(address));
            found = replies.into_iter().filter(|(_, list)| knows_only(list, &own)).map(|(agent, _)| agent).min();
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
    others.sample(&mut rand::rng(), SAMPLE).into_iter().chain(last).collect()
}

/// Returns whether all servers of an agent are among these addresses.
fn knows_only(list: &ServerList, addresses: &[IpAddr]) -> bool {
    list.servers.iter().all(|server| server.ip().is_some_and(|ip| addresses.contains(&ip)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn agent_depends_on_a_host_that_has_all_its_servers() {
        let depends = |servers: &[&str]| {
            let servers = Vec::from_iter(servers.iter().map(|address| json!({ "address": address })));
            let list = ServerList::parse(json!({ "client": { "server": servers } }).to_string().as_bytes());
            list.is_some_and(|list| knows_only(&list, &[[192, 0, 2, 1].into()]))
        };
        assert!(depends(&["192.0.2.1"]) && depends(&["wazuh.example/192.0.2.1"]));
        assert!(!depends(&["192.0.2.1", "192.0.2.2"]) && !depends(&["balancer.example"]) && !depends(&[]));
    }
}
