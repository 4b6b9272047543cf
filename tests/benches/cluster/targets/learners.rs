//! CPU time of an idle leader with many nodes that do not vote.

use std::time::Duration;

use anyhow::ensure;
use muster_tests::Settings;
use tokio::time::sleep;

use crate::figures::{Aim, Table};
use crate::program::Program;
use crate::site::Site;
use crate::sizes::Sizes;

const VOTERS: usize = 3;

/// Time after the last new node, before the measurement.
const SETTLE: Duration = Duration::from_secs(3);

/// Target for the CPU usage, in % of one core.
const TARGET: f64 = 4.0;

/// Measures one program after the other, because the nodes of one cluster keep a small machine busy.
///
/// # Errors
/// If the leader changes during the measurement.
pub(crate) async fn measure(sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let mut usage = Vec::new();
    for program in Program::all() {
        let mut site = Site::of(&program, Settings::new().with_voters(VOTERS)).await?;
        for _ in 0..sizes.learners {
            site.add_learner().await;
        }
        sleep(SETTLE).await;
        let leader = site.leader().await;
        usage.push(site.cpu_usage(leader, sizes.idle_time / 4).await? * 100.0);
        ensure!(site.leader().await == leader, "the leader of {} has changed", program.name);
    }
    let what = format!("idle leader of {VOTERS} voters and {} learners, in % of one core", sizes.learners);
    table.compared(what, 1, usage[0], usage.get(1).copied(), Aim::AtMost(TARGET));
    Ok(())
}
