//! `muster cluster wait` and `muster cluster restart`: maintenance of one node after the other.

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use muster_api::cluster::Members;
use muster_api::wazuh::cluster::RestartNodes;

use super::args::RestartArgs;
use super::{member, members, read_members};
use crate::client::{Client, ClusterArgs, POLL_INTERVAL, items, names};
use crate::terminal::confirm_at_terminal;

/// Time for which nothing may be missing. The cluster notices within this time that a killed process has ended.
const STABLE_TIME: Duration = Duration::from_secs(3);

/// Waits until all nodes run, and the agents of nodes that restarted are connected again. It does not wait for
/// learners that were switched off at its start. One that stops later may show a failed restart.
///
/// # Errors
/// Fails after the timeout, or if more than a third of the agents does not connect again.
pub(super) async fn wait(cluster: &ClusterArgs, timeout: Duration) -> anyhow::Result<Members> {
    let deadline = Instant::now() + timeout;
    // The node of the client may be the one that restarts.
    let mut client = cluster.log_in_until(deadline).await?;
    until_complete(&mut client, deadline, None, None).await
}

/// Restarts one node or all that run, and waits like [`wait`]. It does not wait for nodes that were stopped before.
///
/// # Errors
/// Fails as well if a node was not restarted.
pub(super) async fn restart(args: &RestartArgs) -> anyhow::Result<Members> {
    let mut client = args.wait.common.cluster.log_in().await?;
    let before = read_members(&mut client).await?;
    let only = args.node.as_deref().map(|node| names::member(&before.members, node)).transpose()?;
    let effect = only.map(|member| format!("restart {}", names::label(member)));
    let effect = effect.as_deref().unwrap_or("restart all nodes, one at a time");
    let with_managers = if args.managers { ", each with its Wazuh manager" } else { "" };
    confirm_at_terminal(args.yes, &format!("{effect}{with_managers}"))?;
    let deadline = Instant::now() + args.wait.timeout;
    let name =
        only.map(|member| member.registered.as_ref().map(|node| &node.name).context("the node has not started yet"));
    let request = RestartNodes::request().with_optional_parameter("nodes_list", name.transpose()?);
    let request = request.with_parameter("managers", args.managers);
    let restarts = client.send(request.at_most_once()).await?.data;
    restarts.failed_items.iter().for_each(|failure| eprintln!("{}", items::describe(failure)));
    ensure!(!restarts.affected_items.is_empty(), "no node was restarted");
    eprintln!("restarting; this continues after Ctrl-C, and `muster cluster wait` shows the progress again");
    until_complete(&mut client, deadline, Some(&before), only.map(|member| member.node_id)).await
}

/// Waits until nothing is missing, and prints the progress. `before` are the members before a restart, and `only`
/// is its node, unless all restart.
async fn until_complete(
    client: &mut Client,
    deadline: Instant,
    before: Option<&Members>,
    only: Option<u64>,
) -> anyhow::Result<Members> {
    let mut stopped = before.map(members::stopped);
    let mut shown = String::new();
    let mut has_shown_managers = false;
    let mut fleet: usize = 0;
    let mut complete_since: Option<Instant> = None;
    loop {
        let members = read_members(client).await.map_err(|error| match before {
            Some(_) => {
                error.context("the restart was accepted, but its progress is unknown: run `muster cluster wait`")
            }
            None => error,
        })?;
        fleet = fleet.max(members::connected_agents(&members) + members.returning_agents.unwrap_or_default());
        let stopped = stopped.get_or_insert_with(|| members::switched_off_learners(&members));
        let missing = members::missing(&members, stopped);
        // The leader cancels the other restarts if a restart fails. Then the others stay as they are.
        if let Some(before) = before.filter(|_| !members.members.iter().any(member::is_restarting)) {
            let mut left = members::with_same_process(&members, before);
            left.retain(|node| only.is_none_or(|only| *node == only));
            let left = Vec::from_iter(left.into_iter().map(|node| names::label_in(&members.members, node))).join(", ");
            if !has_shown_managers {
                members::changed_managers(&members, before).for_each(|result| eprintln!("{result}"));
                has_shown_managers = true;
            }
            let cause = missing.as_ref().map(|missing| format!("{missing}; ")).unwrap_or_default();
            ensure!(left.is_empty(), "not restarted: {left}; {cause}see its log or the leader's for the reason");
        }
        if let Some(missing) = missing {
            complete_since = None;
            if Instant::now() >= deadline {
                bail!("timeout: {missing}");
            }
            if missing != shown {
                eprintln!("{missing}");
                shown = missing;
            }
        } else if complete_since.get_or_insert_with(Instant::now).elapsed() >= STABLE_TIME {
            check_reconnected(fleet, members::connected_agents(&members))?;
            return Ok(members);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Checks that most agents are connected again. A few may be gone for other reasons.
///
/// # Errors
/// Fails if more than a third of the fleet is missing.
pub fn check_reconnected(fleet: usize, connected: usize) -> anyhow::Result<()> {
    let gone = fleet.saturating_sub(connected);
    ensure!(gone <= fleet / 3, "{gone} of {fleet} agents did not reconnect; do not restart another node");
    if gone > 0 {
        eprintln!("{gone} of {fleet} agents did not reconnect");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_tolerates_a_third_of_the_agents_missing() {
        for (fleet, connected, is_fine) in [(0, 0, true), (9, 9, true), (9, 6, true), (9, 5, false), (9, 12, true)] {
            assert_eq!(check_reconnected(fleet, connected).is_ok(), is_fine, "{connected} of {fleet}");
        }
    }
}
