//! Memory, CPU time and response time for idle agents of Wazuh 5.x. Each sends a request every 10 s, on a new TLS
//! connection to the next node.

use std::time::{Duration, Instant};

use anyhow::ensure;
use muster_simulator::HttpsNodes;
use muster_wazuh::v4::ClientKeyLine;
use tokio::time::sleep;

use crate::figures::{Aim, Samples, Table};
use crate::fleet::{Order, Parts, Protocol};
use crate::site::Site;
use crate::sizes::Sizes;

/// Interval between two requests of an agent, as of real agents.
const NOTIFY: Duration = Duration::from_secs(10);

/// Number of groups in which the agents start. It spreads their requests over the interval.
const GROUPS: usize = 10;

/// Interval between two measured requests.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

const MIB: f64 = 1_048_576.0;

/// Compares the nodes with these agents and without them.
///
/// # Errors
/// If an agent is refused.
pub(crate) async fn measure(
    site: &Site,
    sizes: Sizes,
    identities: &[ClientKeyLine],
    table: &mut Table,
) -> anyhow::Result<()> {
    let identities = &identities[..sizes.polling.min(identities.len())];
    let (count, servers) = (identities.len(), site.https_agents());
    let (before, (quiet, _)) = (memory(site)?, watch(site, sizes.idle_time, None).await?);
    let mut parts = Parts::start_with(Protocol::Https, site.directory(), &servers, identities, NOTIFY)?;
    for group in 1..=GROUPS {
        parts.order(Order::Launch, count * group / GROUPS, 1).await?;
    }
    // The second request follows the download of the group files.
    parts.order(Order::Keepalives, count, 2).await?;
    let nodes = HttpsNodes::new(servers);
    let (busy, times) = watch(site, sizes.idle_time, Some((&nodes, identities))).await?;
    let memory = (memory(site)? - before) / MIB;
    let cpu = (busy - quiet).max(0.0);
    let per_request = cpu * NOTIFY.as_secs_f64() / count as f64;
    table.times(format!("{count} idle agents of Wazuh 5.x: time for a request on a new connection"), &times, Aim::None);
    table.value("  CPU of the three nodes, in % of one core", count, cpu * 100.0, Aim::None);
    table.value("  CPU of the nodes per request, in us", count, per_request * 1e6, Aim::None);
    table.value("  additional memory of the three nodes, in MiB", count, memory, Aim::None);
    Ok(())
}

/// Returns the CPU usage of all nodes during this time, as a fraction of one core, and the duration of requests of some
/// of these agents.
async fn watch(
    site: &Site,
    time: Duration,
    agents: Option<(&HttpsNodes, &[ClientKeyLine])>,
) -> anyhow::Result<(f64, Samples)> {
    let (cpu, began, mut times) = (site.cpu_time()?, Instant::now(), Samples::default());
    while began.elapsed() < time {
        if let Some((nodes, identities)) = agents {
            let start = Instant::now();
            let is_accepted = nodes.notify(&identities[times.len() % identities.len()], times.len()).await;
            ensure!(is_accepted, "a node refused the request of an agent");
            times.add(start.elapsed());
        }
        sleep(SAMPLE_INTERVAL).await;
    }
    Ok(((site.cpu_time()? - cpu).as_secs_f64() / began.elapsed().as_secs_f64(), times))
}

/// Returns the resident memory of all nodes in bytes.
fn memory(site: &Site) -> anyhow::Result<f64> {
    Ok(site.memory()?.into_iter().sum())
}
