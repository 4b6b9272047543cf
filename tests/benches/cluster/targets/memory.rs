//! Memory of a node without agents.

use std::time::Duration;

use muster_tests::Settings;
use tokio::time::sleep;

use crate::figures::{Aim, Table};
use crate::program::Program;
use crate::site::Site;

/// Time in which the allocator returns the memory that a node no longer uses.
pub(super) const SETTLE: Duration = Duration::from_secs(5);

const TARGET_MIB: f64 = 50.0;

const MIB: f64 = 1_048_576.0;

/// Measures new clusters of three nodes, after their first logins.
///
/// # Errors
/// If a node ends.
pub(crate) async fn measure(table: &mut Table) -> anyhow::Result<()> {
    let mut sites = Vec::new();
    for program in Program::all() {
        sites.push(Site::of(&program, Settings::new().with_quick_elections()).await?);
    }
    sleep(SETTLE).await;
    let memory: Vec<Vec<f64>> = sites.iter().map(Site::memory).collect::<anyhow::Result<_>>()?;
    let mut row = |what: &str, select: fn(f64, f64) -> f64, aim| {
        let mib: Vec<f64> =
            memory.iter().filter_map(|nodes| nodes.iter().map(|bytes| bytes / MIB).reduce(select)).collect();
        table.compared(what, memory[0].len(), mib[0], mib.get(1).copied(), aim);
    };
    row("idle node: resident memory of the largest of three, in MiB", f64::max, Aim::AtMost(TARGET_MIB));
    row("  of the smallest, in MiB", f64::min, Aim::None);
    Ok(())
}
