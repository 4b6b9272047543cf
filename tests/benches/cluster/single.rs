//! Measurements with one node: idle agents and handshakes.

use anyhow::Context;
use futures_util::StreamExt;
use muster_simulator::Enroller;
use muster_tests::Settings;
use muster_wazuh::v4::ClientKeyLine;

use crate::figures::Table;
use crate::program::Program;
use crate::site::Site;
use crate::sizes::{Sizes, is_selected};
use crate::{handshakes, idle, machine};

/// Names for `BENCH_ONLY`.
pub(crate) const PARTS: [&str; 2] = ["idle", "handshakes"];

/// Concurrent enrollments.
const CONNECTIONS: usize = 64;

/// Runs the selected measurements.
///
/// # Errors
/// If a measurement fails.
pub(crate) async fn measure(sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let mut site = Site::of(&Program::current(), Settings::new().with_quick_elections().single()).await?;
    let identities = enroll(&site, sizes.idle.min(machine::most_connections())).await?;
    if is_selected("idle") {
        idle::measure(&mut site, sizes, &identities, table).await.context("idle")?;
    }
    if is_selected("handshakes") {
        handshakes::measure(&site, &identities, table).await.context("handshakes")?;
    }
    Ok(())
}

async fn enroll(site: &Site, count: usize) -> anyhow::Result<Vec<ClientKeyLine>> {
    let enroller = Enroller::new(site.enrollments());
    let names = (0..count).map(|number| format!("quiet-{number:06}"));
    let results: Vec<_> = enroller.enroll_all(names, CONNECTIONS).collect().await;
    Ok(results.into_iter().collect::<Result<_, _>>()?)
}
