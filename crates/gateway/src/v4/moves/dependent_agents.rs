//! Looks for agents that would go offline with this host, because they know no other address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use muster_control::{AgentId, Duty, Epoch};
use muster_raft::Replica;
use muster_wazuh::v4::ServerList;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::server_list;
use crate::interfaces::LocalAddress;
use crate::v4::session::SessionManagerHandle;

const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Number of agents that are asked at once, and the pause after them.
const BATCH: usize = 100;
const BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// The agents of this node, with the servers of those that have replied. An agent reads its servers only at its start, so one
/// reply counts for the whole session.
#[derive(Default)]
struct Survey(BTreeMap<AgentId, (Epoch, Option<ServerList>)>);

impl Survey {
    /// Takes the present sessions, and returns the agents that have not replied in theirs.
    fn follow(&mut self, sessions: Vec<(AgentId, Epoch)>) -> Vec<AgentId> {
        let mut before = std::mem::take(&mut self.0);
        for (agent, epoch) in sessions {
            let known = before.remove(&agent).filter(|(asked_in, _)| *asked_in == epoch);
            self.0.insert(agent, known.unwrap_or((epoch, None)));
        }
        self.0.iter().filter(|(_, (_, servers))| servers.is_none()).map(|(agent, _)| *agent).collect()
    }

    fn add(&mut self, replies: impl IntoIterator<Item = (AgentId, ServerList)>) {
        for (agent, list) in replies {
            self.0.entry(agent).and_modify(|(_, servers)| *servers = Some(list));
        }
    }

    /// Returns the first agent that has only these addresses.
    fn dependent_agent(&self, addresses: &[IpAddr]) -> Option<AgentId> {
        let depends = |servers: &Option<ServerList>| servers.as_ref().is_some_and(|list| knows_only(list, addresses));
        self.0.iter().find(|(_, (_, servers))| depends(servers)).map(|(agent, _)| *agent)
    }
}

/// Reports such an agent in the node's verdict, until `stop`. It asks only while another host could take the agents.
pub(crate) async fn watch_dependent_agents(
    replica: Replica,
    manager: SessionManagerHandle,
    floating: Vec<IpAddr>,
    stop: CancellationToken,
) {
    let watch = async {
        let mut survey = Survey::default();
        loop {
            sleep(CHECK_INTERVAL).await;
            let unknown = survey.follow(sessions(&replica));
            for batch in unknown.chunks(BATCH) {
                let replies = server_list::ask(&manager, batch.to_vec()).await;
                survey.add(replies);
                sleep(BATCH_INTERVAL).await;
            }
            let found = survey.dependent_agent(&own_addresses(&replica, &floating));
            replica.report_access(|access| access.dependent_agent = found);
        }
    };
    stop.run_until_cancelled(watch).await;
}

fn sessions(replica: &Replica) -> Vec<(AgentId, Epoch)> {
    let (control, here) = (replica.view().control, replica.node_id());
    if !control.nodes().any(|node| node.id != here && replica.health(node.id).checked.contains(&Duty::Alerts)) {
        return Vec::new();
    }
    let agents = control.agents();
    agents.with_session_on(here).filter_map(|id| Some((id, agents.get(id)?.epoch))).collect()
}

/// Returns the addresses that fail with this host.
fn own_addresses(replica: &Replica, floating: &[IpAddr]) -> Vec<IpAddr> {
    let local = LocalAddress::all().unwrap_or_default();
    // keepalived adds an address without its subnet, and the operator may run one too.
    let is_added =
        |it: &LocalAddress| local.iter().any(|other| other.is_neighbour(it.address) && !it.is_neighbour(other.address));
    let mut own = Vec::from_iter(local.iter().filter(|it| !is_added(it)).map(|it| it.address));
    // `node.address` may be that of a NAT. If another node has it too, it is that of a balancer.
    let (control, here) = (replica.view().control, replica.node_id());
    let address = control.node(here).map(|node| node.address.as_str());
    let address =
        address.filter(|address| control.nodes().filter(|node| node.address.as_str() == *address).count() == 1);
    own.extend(address.and_then(|address| address.parse::<IpAddr>().ok()));
    own.retain(|address| !address.is_loopback() && !floating.contains(address));
    own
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
    fn every_agent_is_asked_once_in_each_session() {
        let only = |address: &str| {
            ServerList::parse(json!({ "client": { "server": [{ "address": address }] } }).to_string().as_bytes())
                .unwrap()
        };
        let (own, [silent, dependent]) = ([IpAddr::from([192, 0, 2, 1])], [7, 4_321].map(AgentId::new));
        let sessions = |epoch: u64| {
            let agents = (1..=5_000).map(AgentId::new);
            Vec::from_iter(agents.map(|id| (id, Epoch::new(if id == dependent { epoch } else { 1 }))))
        };
        let mut survey = Survey::default();
        let asked = survey.follow(sessions(1)).into_iter().filter(|id| *id != silent);
        survey.add(asked.map(|id| (id, only(if id == dependent { "192.0.2.1" } else { "192.0.2.9" }))));
        assert_eq!(survey.follow(sessions(1)), [silent]);
        assert_eq!(survey.dependent_agent(&own), Some(dependent));
        assert_eq!(survey.follow(sessions(2)), [silent, dependent]);
        assert_eq!(survey.dependent_agent(&own), None);
    }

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
