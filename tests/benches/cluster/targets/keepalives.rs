//! Growth of the log while agents of Wazuh 4.x send only keepalives.
//!
//! The bytes are those that a node appends to RocksDB's write-ahead log: the entries with their keys and headers. The
//! number of entries does not depend on the number of agents, so only the bytes above those of an idle cluster's entries
//! are scaled. Refreshes are spread evenly over time, so a minute has its share of them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::ensure;
use futures_util::future::try_join_all;
use muster_tests::Settings;
use tokio::time::sleep;

use super::installation::Installation;
use crate::figures::{Aim, Table};
use crate::fleet::Parts;
use crate::program::Program;
use crate::sessions::until_active;
use crate::site::Site;
use crate::sizes::Sizes;

/// Keepalive interval, as of real agents.
const NOTIFY: Duration = Duration::from_secs(20);

/// Time in which a node commits all keepalives so far: more than `agents.seen_interval`.
const COMMIT: Duration = Duration::from_secs(6);

/// Number of agents to which the result is scaled, and the target for them in MB per hour and node.
const FLEET: f64 = 100_000.0;
const TARGET: f64 = 10.0;

/// Growth of the log, per second.
struct Growth {
    bytes: f64,
    entries: f64,
}

/// Measures all programs at once, because the result does not depend on their speed.
///
/// # Errors
/// If not all agents connect.
pub(crate) async fn measure(sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let (installation, programs) = (Installation::with_keys(1..=sizes.idle)?, Program::all());
    let results = try_join_all(programs.iter().map(|program| of_program(program, &installation, sizes))).await?;
    let mut row = |what: &str, scale: f64, aim| {
        let megabytes = |(fixed, of_agents): &(f64, f64)| (fixed + of_agents * scale) * 3_600.0 / 1e6;
        table.compared(what, sizes.idle, megabytes(&results[0]), results.get(1).map(megabytes), aim);
    };
    row(
        "log per hour and node, scaled to 100000 connected agents, in MB",
        FLEET / sizes.idle as f64,
        Aim::AtMost(TARGET),
    );
    row(&format!("  with the {} agents that were connected, in MB", sizes.idle), 1.0, Aim::None);
    Ok(())
}

/// Returns the bytes per second that do not depend on the number of agents, and those that do.
async fn of_program(program: &Program, installation: &Installation, sizes: Sizes) -> anyhow::Result<(f64, f64)> {
    let site = Site::of(program, Settings::new()).await?;
    installation.import(&site, 0).await?;
    sleep(Duration::from_secs(1)).await; // the other nodes write the import
    let idle = growth(&site, COMMIT).await?;
    let identities = installation.identities()?;
    let mut parts = Parts::start(site.directory(), &site.channels(), &identities, NOTIFY)?;
    parts.settle(identities.len(), sizes.crowd).await?;
    until_active(&mut site.connect(0).await?, identities.len()).await?;
    sleep(COMMIT).await;
    let busy = growth(&site, sizes.idle_time).await?;
    let fixed = busy.entries * idle.bytes / idle.entries;
    Ok((fixed, busy.bytes - fixed))
}

/// Watches the log of the first node.
async fn growth(site: &Site, time: Duration) -> anyhow::Result<Growth> {
    let directory = site.data_dir(0).join("raft/log");
    let last_index = async || site.metric(0, "muster_raft_last_log_index").await;
    let (first, mut files, began) = (last_index().await?, file_sizes(&directory)?, Instant::now());
    let before: u64 = files.values().sum();
    while began.elapsed() < time {
        sleep(Duration::from_millis(200)).await;
        files.extend(file_sizes(&directory)?); // a deleted file keeps its last size
    }
    let (bytes, entries) = (files.values().sum::<u64>() - before, last_index().await? - first);
    ensure!(bytes > 0 && entries > 0.0, "the log in {} does not grow", directory.display());
    let seconds = began.elapsed().as_secs_f64();
    Ok(Growth { bytes: bytes as f64 / seconds, entries: entries / seconds })
}

/// Returns the size of each file of the write-ahead log.
fn file_sizes(directory: &Path) -> anyhow::Result<BTreeMap<PathBuf, u64>> {
    let paths = fs::read_dir(directory)?.flatten().map(|entry| entry.path());
    let logs = paths.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
    Ok(logs.filter_map(|path| Some((path.clone(), path.metadata().ok()?.len()))).collect())
}
