//! The faults of the long run. They repeat in a fixed order, so each quarter of an hour has the same ones.

use std::cell::Cell;
use std::time::Duration;

use anyhow::bail;
use muster_tests::Cluster;
use tokio::time::sleep;

use super::progress::Progress;
use super::work::Work;
use super::{NODES, RESTARTED};

/// Interval between two faults. A run that is too short for all faults has a shorter one.
const INTERVAL: Duration = Duration::from_secs(180);

/// Duration of a fault. It is longer than the lease of a node.
const OUTAGE: Duration = Duration::from_secs(20);

/// Pause that causes an election, but ends no lease.
const STALL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
enum Fault {
    KilledLeader,
    PausedLeader,
    BlockedEvents,
    PausedNode,
    Restart,
}

const FAULTS: [(Fault, &str); 5] = [
    (Fault::KilledLeader, "node 3 is killed as the leader"),
    (Fault::PausedLeader, "node 1 is paused as the leader"),
    (Fault::BlockedEvents, "the analysis daemon reads no events"),
    (Fault::PausedNode, "node 2 is paused until it loses its lease"),
    (Fault::Restart, "node 3 stops and starts"),
];

/// Injects faults, and keeps the ids in `processes` up to date.
///
/// # Errors
/// If a node ends by itself.
pub(super) async fn inject(
    cluster: &mut Cluster,
    processes: &[Cell<Option<u32>>],
    work: &Work,
    progress: &Progress,
) -> anyhow::Result<!> {
    let interval = INTERVAL.min(progress.duration / FAULTS.len() as u32);
    let mut due = interval / 3;
    loop {
        for (fault, description) in FAULTS {
            // The nodes are compared after the run, so no fault may reach its end.
            while progress.elapsed() < due || progress.elapsed() + OUTAGE >= progress.duration {
                expect_running(cluster).await?;
                sleep(Duration::from_secs(1)).await;
            }
            due += interval;
            progress.add_fault(description);
            match fault {
                Fault::KilledLeader => {
                    cluster.transfer_leadership(RESTARTED).await;
                    processes[RESTARTED].set(None);
                    cluster.node_mut(RESTARTED).kill().await;
                    sleep(OUTAGE).await;
                }
                Fault::PausedLeader => {
                    cluster.transfer_leadership(0).await;
                    pause(cluster, 0, STALL).await;
                }
                Fault::BlockedEvents => work.block_events(OUTAGE).await,
                Fault::PausedNode => pause(cluster, 1, OUTAGE).await,
                Fault::Restart => {
                    processes[RESTARTED].set(None);
                    cluster.node_mut(RESTARTED).terminate().await;
                }
            }
            if !cluster.node(RESTARTED).runs() {
                cluster.node_mut(RESTARTED).start();
                processes[RESTARTED].set(Some(cluster.node(RESTARTED).pid()));
            }
            cluster.ready().await;
        }
    }
}

async fn expect_running(cluster: &mut Cluster) -> anyhow::Result<()> {
    for node in 0..NODES {
        if let Some(status) = cluster.node_mut(node).has_ended().await {
            bail!("node {} ended by itself: {status}", node + 1);
        }
    }
    Ok(())
}

async fn pause(cluster: &Cluster, node: usize, time: Duration) {
    cluster.node(node).pause().await;
    sleep(time).await;
    cluster.node(node).resume().await;
}
