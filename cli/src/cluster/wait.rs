//! `muster cluster wait` and `muster cluster restart`: maintenance of one node after the other.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use muster_api::cluster::Members;
use muster_api::wazuh::cluster::RestartNodes;

use super::{POLL_INTERVAL, check_level, member, members, read_members};
use crate::client::{Client, ClusterArgs, items};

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
    until_complete(&mut client, deadline, None).await
}

/// Restarts all nodes that run, and waits like [`wait`]. It does not wait for nodes that were stopped before.
///
/// # Errors
/// Fails as well if a node was not restarted.
pub(super) async fn restart(cluster: &ClusterArgs, timeout: Duration) -> anyhow::Result<Members> {
    let deadline = Instant::now() + timeout;
    let mut client = cluster.log_in().await?;
    let before = read_members(&mut client).await?;
    check_level(&before)?;
    let restarts = client.send(RestartNodes::request()).await?.data;
    restarts.failed_items.iter().for_each(|failure| eprintln!("{}", items::describe(failure)));
    ensure!(!restarts.affected_items.is_empty(), "no node restarts");
    eprintln!("the nodes restart, also after Ctrl-C; `muster cluster wait` shows the progress again");
    until_complete(&mut client, deadline, Some(&before)).await
}

/// Waits until nothing is missing, and prints the progress. `before` are the members before a restart of all nodes.
async fn until_complete(client: &mut Client, deadline: Instant, before: Option<&Members>) -> anyhow::Result<Members> {
    let mut stopped = before.map(members::stopped);
    let mut shown = String::new();
    let mut fleet: usize = 0;
    let mut complete_since: Option<Instant> = None;
    loop {
        let members = read_members(client).await?;
        fleet = fleet.max(members::connected_agents(&members) + members.returning_agents.unwrap_or_default());
        let stopped = stopped.get_or_insert_with(|| members::switched_off_learners(&members));
        let missing = members::missing(&members, stopped);
        // The leader cancels the other restarts if a restart fails. Then the others stay as they are.
        if let Some(before) = before.filter(|_| !members.members.iter().any(member::is_restarting)) {
            let left = members::with_same_process(&members, before).join(", ");
            let cause = missing.as_ref().map(|missing| format!("{missing}; ")).unwrap_or_default();
            ensure!(left.is_empty(), "not restarted: node {left}; {cause}the log of the leader has the reason");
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
            check_agents(fleet, members::connected_agents(&members))?;
            return Ok(members);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Checks that most agents are connected again. A few may be gone for other reasons.
fn check_agents(fleet: usize, connected: usize) -> anyhow::Result<()> {
    let gone = fleet.saturating_sub(connected);
    ensure!(gone <= fleet / 3, "{gone} of {fleet} agents did not connect again, do not restart another node");
    if gone > 0 {
        eprintln!("{gone} of {fleet} agents did not connect again");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_tolerates_a_third_of_the_agents_missing() {
        for (fleet, connected, is_fine) in [(0, 0, true), (9, 9, true), (9, 6, true), (9, 5, false), (9, 12, true)] {
            assert_eq!(check_agents(fleet, connected).is_ok(), is_fine, "{connected} of {fleet}");
        }
    }
}
