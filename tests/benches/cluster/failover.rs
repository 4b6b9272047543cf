//! Failover time: the leader is killed during writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::figures::{Aim, Samples, Table};
use crate::site::Site;
use crate::sizes::Sizes;
use crate::wire::Wire;

/// Writers at each remaining node.
const WRITERS: usize = 8;

/// Delay after a failed write.
const RETRY_DELAY: Duration = Duration::from_millis(3);

/// Timeout for a write.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Kills the leader several times. Measures the time until a write is acknowledged that started after the kill.
///
/// # Errors
/// If no write succeeds within 30 s, or a killed node does not restart.
pub(crate) async fn measure(site: &mut Site, sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let mut samples = Samples::default();
    let written = Arc::new(AtomicUsize::new(0));
    for _ in 0..sizes.kills {
        let leader = site.leader().await;
        let mut wires = Vec::new();
        for node in (0..site.nodes()).filter(|node| *node != leader) {
            for _ in 0..WRITERS {
                wires.push(site.connect(node).await?);
            }
        }
        let killed = Instant::now();
        site.kill(leader).await;
        let mut writers: JoinSet<()> = JoinSet::new();
        for wire in wires {
            writers.spawn(write(wire, written.clone()));
        }
        // Writers that lost their connection never end. The first writer that ends had its write acknowledged.
        timeout(TIMEOUT, writers.join_next())
            .await
            .context("no write acknowledged within 30 s after the leader was killed")?;
        samples.add(killed.elapsed());
        drop(writers);
        site.start_again(leader).await;
    }
    table.times(
        "leader killed: time until the new leader acknowledges a write",
        &samples,
        Aim::P99(Duration::from_millis(1500)),
    );
    Ok(())
}

/// Writes until a write is acknowledged.
async fn write(mut wire: Wire, written: Arc<AtomicUsize>) {
    loop {
        let number = written.fetch_add(1, Ordering::Relaxed);
        let group = json!({ "group_id": format!("after-a-kill-{number}") });
        match wire.post("/groups", &group).await {
            Ok(response) if response.status == 200 => return,
            Ok(_) => sleep(RETRY_DELAY).await,
            Err(_) => std::future::pending().await,
        }
    }
}
