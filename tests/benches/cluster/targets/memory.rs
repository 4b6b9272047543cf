//! Memory of a node without agents.

use std::time::Duration;

use muster_tests::Settings;
use tokio::time::sleep;

use crate::figures::{Aim, Table};
use crate::program::Program;
use crate::site::Site;

/// Time in which the allocator returns the memory that a node no longer uses.
pub(super) const SETTLE: Duration = Duration::from_secs(5);

const TARGET_MIB: f64 = 55.0;

const MIB: f64 = 1_048_576.0;

/// Measures new clusters of three nodes, after their first logins.
///
/// # Errors
/// If a node ends.
pub(crate) async fn measure(table: &mut Table) -> anyhow::Result<()> {
    let mut sites = Vec::new();
    for program in Program::all() {
        sites.push(Site::of(&program, Settings::new().with_production_timings()).await?);
    }
    sleep(SETTLE).await;
    let memory: Vec<Vec<f64>> = sites.iter().map(Site::memory).collect::<anyhow::Result<_>>()?;
    let largest: Vec<f64> = memory.iter().map(|nodes| nodes.iter().copied().fold(0.0, f64::max) / MIB).collect();
    let what = "idle node: resident memory of the largest of three, in MiB";
    table.compared(what, memory[0].len(), largest[0], largest.get(1).copied(), Aim::AtMost(TARGET_MIB));
    Ok(())
}
