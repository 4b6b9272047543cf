//! The receivers of all nodes, and which node sends to each. A leader that lacks a receiver must not silence it.

use muster_control::{Control, Node, NodeId, ReceiverFact};

/// Returns the receivers of this node, and those that only other members have.
pub(crate) fn all(control: &Control, mut own: Vec<ReceiverFact>) -> Vec<ReceiverFact> {
    for receiver in control.nodes().flat_map(|node| reported(control, node.id).unwrap_or_default()) {
        if own.iter().all(|known| known.name != receiver.name) {
            own.push(receiver.clone());
        }
    }
    own
}

/// Returns the node that sends to a receiver: the leader, or else the first running node that has it.
pub(crate) fn sender(control: &Control, leader: NodeId, receiver: &str) -> NodeId {
    let has_it = |node| reported(control, node).map(|all| all.iter().any(|one| one.name.as_str() == receiver));
    let can_send = |node: &&Node| node.lease_until.is_some() && has_it(node.id) == Some(true);
    let substitute = control.nodes().find(can_send).filter(|_| has_it(leader) == Some(false));
    substitute.map_or(leader, |node| node.id)
}

fn reported(control: &Control, node: NodeId) -> Option<&[ReceiverFact]> {
    Some(&control.notifications().node(node)?.host.as_ref()?.receivers)
}

#[cfg(test)]
mod tests {
    use muster_control::{HostFacts, NodeFacts, Shared};

    use super::*;
    use crate::testing::{TestCluster, healthy, label};

    #[test]
    fn another_node_sends_to_a_receiver_that_the_leader_lacks() {
        let mut cluster = TestCluster::new();
        let sender = |cluster: &TestCluster, leader| sender(&cluster.control, NodeId::new(leader), "pager").get();
        let pager = ReceiverFact { name: label("pager"), kinds: Vec::new() };
        let host = |receivers| Some(Shared::new(HostFacts { receivers, ..HostFacts::default() }));
        for node in [1, 2] {
            cluster.set_facts(NodeFacts { host: host(vec![pager.clone()]), ..healthy(node) });
        }
        assert_eq!(sender(&cluster, 3), 3, "the leader has not reported yet");
        cluster.set_facts(NodeFacts { host: host(Vec::new()), ..healthy(3) });
        assert_eq!([1, 2, 3].map(|leader| sender(&cluster, leader)), [1, 2, 1]);
        assert_eq!(all(&cluster.control, Vec::new()), [pager]);
        cluster.lose(1);
        assert_eq!(sender(&cluster, 3), 2);
    }
}
