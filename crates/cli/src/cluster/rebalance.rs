//! `muster cluster rebalance`: moves agents from nodes with too many to the others.

use std::collections::BTreeSet;

use muster_api::cluster::{Members, Rebalance};

use super::{member, members, read_members};
use crate::client::{Client, ClusterArgs, POLL_INTERVAL};

/// Moves agents until no node has too many, or the remaining ones cannot move. With `is_dry_run`, it only prints them.
///
/// Agents choose the next node from their own configuration, and this node may have too many agents itself. Therefore more
/// than one round may be necessary, and a round may only pass the surplus on to another node.
///
/// # Errors
/// Fails if the cluster refuses the request.
pub(super) async fn rebalance(cluster: &ClusterArgs, is_dry_run: bool) -> anyhow::Result<Members> {
    let mut client = cluster.log_in().await?;
    let mut members = read_members(&mut client).await?;
    // The lowest surplus so far, and the nodes that were asked to move agents since then.
    let (mut lowest, mut asked) = (usize::MAX, BTreeSet::new());
    loop {
        let surplus = members::surplus_agents(&members);
        if surplus == 0 {
            eprintln!("the agents are balanced");
            return Ok(members);
        }
        if surplus < lowest {
            lowest = surplus;
            asked.clear();
        } else if nodes_with_surplus(&members).all(|node| asked.contains(&node)) {
            eprintln!(
                "{surplus} agents cannot move: they have slow retries, use UDP, know no node with room, moved in the last \
                 hour, or a node is down; or a load balancer sends them back to the same node, as it does if it chooses \
                 the node by the source address"
            );
            return Ok(members);
        }
        members::surplus(&members).for_each(|line| eprintln!("{line}"));
        if is_dry_run {
            return Ok(members);
        }
        asked.extend(nodes_with_surplus(&members));
        client.send_once(Rebalance::request()).await?;
        members = until_moved(&mut client).await?;
    }
}

fn nodes_with_surplus(members: &Members) -> impl Iterator<Item = u64> {
    let has_surplus = members.members.iter().filter(|member| member.surplus_agents.is_some_and(|agents| agents > 0));
    has_surplus.map(|member| member.node_id)
}

/// Waits until no node moves agents any more, and prints the progress.
async fn until_moved(client: &mut Client) -> anyhow::Result<Members> {
    let mut shown = None;
    loop {
        let members = read_members(client).await?;
        if !members.members.iter().any(member::is_rebalancing) {
            return Ok(members);
        }
        let left = members::surplus_agents(&members);
        if shown.replace(left) != Some(left) {
            eprintln!("{left} agents remaining");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
