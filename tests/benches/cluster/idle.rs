//! Memory and CPU time for connected agents that send only keepalives.

use std::time::Duration;

use muster_wazuh::v4::ClientKeyLine;

use crate::figures::{Aim, Table};
use crate::fleet::{Order, Parts};
use crate::machine;
use crate::sessions::until_active;
use crate::site::Site;
use crate::sizes::Sizes;

/// Keepalive interval, as of real agents.
const NOTIFY: Duration = Duration::from_secs(20);

const MIB: f64 = 1_048_576.0;

/// Connects all agents. Compares the node with itself after a restart, with the same state and no agents.
///
/// # Errors
/// If not all agents connect.
pub(crate) async fn measure(
    site: &mut Site,
    sizes: Sizes,
    identities: &[ClientKeyLine],
    table: &mut Table,
) -> anyhow::Result<()> {
    let count = identities.len();
    // The first connection puts the agent info into the state.
    let mut parts = Parts::start(site.directory(), &site.channels(), identities, NOTIFY)?;
    parts.order(Order::Launch, count, 1).await?;
    parts.order(Order::Keepalives, count, 1).await?;
    until_active(&mut site.connect(0).await?, count).await?;
    drop(parts);
    site.kill(0).await;
    site.start_again(0).await;
    let (before, quiet) = (machine::resident_bytes(site.process(0))?, site.cpu_usage(0, sizes.idle_time).await?);

    let mut parts = Parts::start(site.directory(), &site.channels(), identities, NOTIFY)?;
    parts.order(Order::Launch, count, 1).await?;
    // All agents have sent a keepalive, so the load of the connections is over.
    parts.order(Order::Keepalives, count, 1).await?;
    until_active(&mut site.connect(0).await?, count).await?;
    let busy = site.cpu_usage(0, sizes.idle_time).await?;
    let after = machine::resident_bytes(site.process(0))?;
    let memory = (after as f64 - before as f64) / MIB;
    // The targets apply to 20,000 agents. They are scaled to the actual number.
    let part = count as f64 / 20_000.0;
    let memory_aim = Aim::AtMost(200.0 * part);
    table.value(format!("{count} idle TCP agents: additional memory, in MiB"), count, memory, memory_aim);
    table.value("  additional memory per agent, in KiB", count, memory * 1_024.0 / count as f64, Aim::None);
    table.value("  memory of the node with the state and no agents, in MiB", 1, before as f64 / MIB, Aim::None);
    let share = (busy - quiet).max(0.0) * 100.0;
    table.value("  CPU for a keepalive per agent every 20 s, in % of one core", count, share, Aim::AtMost(15.0 * part));
    table.value("  CPU of the node without agents, in % of one core", 1, quiet * 100.0, Aim::None);
    Ok(())
}
