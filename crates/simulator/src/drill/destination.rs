//! Tells the address of a node from that of a load balancer, by the nodes at which its agents have arrived.

use std::collections::BTreeSet;

/// What is behind an address.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Destination<'a> {
    Node(&'a str),
    Balancer,
    Unknown,
}

impl<'a> Destination<'a> {
    /// Decides by the `owners` of the agents that use the address. `all` has these owners for each address, also for this one.
    pub(super) fn of(owners: &'a BTreeSet<String>, all: &[BTreeSet<String>]) -> Self {
        let Some(node) = owners.first() else { return Self::Unknown };
        // A balancer that selects by the source address sends all agents of the drill to one node.
        if owners.len() > 1 || all.iter().filter(|other| *other == owners).count() > 1 {
            return Self::Balancer;
        }
        // Beside a balancer, the agents may have reached a single node by chance.
        if all.iter().filter(|other| other.contains(node)).count() > 1 { Self::Unknown } else { Self::Node(node) }
    }
}

#[cfg(test)]
mod tests {
    use super::Destination::{Balancer, Node, Unknown};
    use super::*;

    #[test]
    fn balancer_with_an_address_in_each_zone_is_found() {
        for (nodes, expected) in [
            (["b", "a", "c"], [Node("b"), Node("a"), Node("c")]),
            (["abc", "ab", "bc"], [Balancer, Balancer, Balancer]),
            (["a", "a", "a"], [Balancer, Balancer, Balancer]),
            (["ab", "a", "c"], [Balancer, Unknown, Node("c")]),
            (["", "", "c"], [Unknown, Unknown, Node("c")]),
        ] {
            let all: [BTreeSet<String>; 3] = nodes.map(|nodes| nodes.chars().map(String::from).collect());
            assert_eq!(all.each_ref().map(|owners| Destination::of(owners, &all)), expected, "{nodes:?}");
        }
    }
}
