//! Whether a cluster can afford to lose a node, for `muster drill`.

use muster_api::cluster::{ClusterMember, Members};

use super::member;
pub use super::member::is_silent;
use crate::client::names::{label, label_in};

/// Returns what keeps the cluster from being complete and healthy. Learners that are switched off do not count.
pub fn unready(members: &Members) -> Option<String> {
    let describe = |member: &ClusterMember| {
        let state = member::missing(member).or_else(|| is_drained(member).then(|| "drained".to_owned()));
        let health = member::health_state(member);
        let state = state.or_else(|| matches!(health, "unhealthy" | "unknown").then(|| format!("health is {health}")));
        Some(format!("{}: {}", label(member), state?))
    };
    let changing = members.changing.then(|| "a membership change is in progress".to_owned());
    changing.or_else(|| members.members.iter().filter(|it| it.voter || !it.switched_off).find_map(describe))
}

/// Returns whether somebody has drained the member. A witness never takes agents.
pub fn is_drained(member: &ClusterMember) -> bool {
    member.registered.as_ref().is_some_and(|node| node.draining_since.is_some() && !node.witness)
}

/// Returns whether the healthy voters except this node are a majority.
pub fn keeps_quorum_without(members: &Members, node: u64) -> bool {
    let voters = || members.members.iter().filter(|member| member.voter);
    let remains = |voter: &&ClusterMember| voter.node_id != node && !is_silent(voter) && voter.impairment.is_none();
    voters().filter(remains).count() > voters().count() / 2
}

/// Describes a floating address that would end with its holder.
pub fn stuck_address(members: &Members) -> Option<String> {
    let (node, address) = member::without_standby(&members.members)?;
    Some(format!("the floating address {address} cannot move: no other node can take it over from {node}"))
}

/// Returns the name of the leader.
pub fn leader(members: &Members) -> String {
    label_in(&members.members, members.leader)
}
