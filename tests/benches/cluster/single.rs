//! Measurements with one node: idle agents, handshakes and events.

use anyhow::Context;
use futures_util::StreamExt;
use muster_simulator::Enroller;
use muster_tests::most_open_files;
use muster_wazuh::v4::ClientKeyLine;

use crate::events;
use crate::events::Analysis;
use crate::figures::Table;
use crate::site::Site;
use crate::sizes::{Sizes, is_selected};
use crate::{handshakes, idle};

/// Names for `BENCH_ONLY`.
pub(crate) const PARTS: [&str; 3] = ["idle", "handshakes", "events"];

/// Concurrent enrollments.
const CONNECTIONS: usize = 64;

/// Open files of a node besides its agent connections.
const OTHER_FILES: usize = 1_000;

/// Runs the selected measurements.
///
/// # Errors
/// If a measurement fails.
pub(crate) async fn measure(sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let analysis = Analysis::listen()?;
    let mut site = Site::alone(&analysis.path()).await?;
    // Each connection needs a file descriptor, and the system may allow fewer.
    let most = most_open_files().map_or(sizes.idle, |files| files.saturating_sub(OTHER_FILES));
    let identities = enroll(&site, sizes.idle.min(most)).await?;
    if is_selected("idle") {
        idle::measure(&mut site, sizes, &identities, table).await.context("idle")?;
    }
    if is_selected("handshakes") {
        handshakes::measure(&site, &identities, table).await.context("handshakes")?;
    }
    if is_selected("events") {
        events::measure(&site, sizes, &identities, analysis, table).await.context("events")?;
    }
    Ok(())
}

async fn enroll(site: &Site, count: usize) -> anyhow::Result<Vec<ClientKeyLine>> {
    let enroller = Enroller::new(site.enrollments());
    let names = (0..count).map(|number| format!("quiet-{number:06}"));
    let results: Vec<_> = enroller.enroll_all(names, CONNECTIONS).collect().await;
    Ok(results.into_iter().collect::<Result<_, _>>()?)
}
