//! Resources that a node needs for a number of connected agents: the sizing table of `docs/reference/performance.md`.
//!
//! One of three voters is down, so the others serve the agents. Learners join them if the limit of open files requires it.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use tokio::time::sleep;

use crate::fleet::{Parts, Plan};
use crate::program::Program;
use crate::site::Site;
use crate::sizes::Sizes;
use crate::{enrollment, machine};

/// Argument that selects this benchmark.
pub(crate) const ARGUMENT: &str = "sizing";

/// Numbers of agents in the table.
const FLEETS: [usize; 4] = [1_000, 10_000, 50_000, 100_000];

/// Agents that connect at once at the start.
const CROWD: usize = 10_000;

/// Voter that is down.
const DOWN: usize = 2;

/// Keepalive interval of agents with default settings.
const NOTIFY: Duration = Duration::from_secs(10);

const MIB: f64 = 1_048_576.0;

/// Page with the table.
const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/performance.md");

/// Head of the table. This benchmark writes the rows below it.
const HEAD: &str =
    "| connected agents | running nodes | memory | peak memory | CPU | data directory | written per hour |
| ---: | ---: | ---: | ---: | ---: | ---: | ---: |
";

/// Resources that a node has used.
#[derive(Clone, Copy)]
struct Usage {
    cpu: Duration,
    written: u64,
}

/// Measures each number of agents with a new cluster, and writes the table.
///
/// # Errors
/// If a measurement fails, or the page cannot be written.
pub(crate) async fn measure(sizes: Sizes) -> anyhow::Result<()> {
    eprintln!("{}", machine::describe());
    let mut rows = String::new();
    for agents in FLEETS {
        let row = of_fleet(agents, sizes.idle_time).await.with_context(|| format!("{agents} agents"))?;
        eprint!("{row}");
        rows.push_str(&row);
    }
    let page = fs::read_to_string(PAGE)?;
    let (before, after) = page.split_once(HEAD).context("docs/reference/performance.md has no sizing table")?;
    let (_, after) = after.split_once("\n\n").context("no text follows the sizing table")?;
    fs::write(PAGE, format!("{before}{HEAD}{rows}\n{after}"))?;
    Ok(())
}

/// Returns the row for this number of agents. Each value is that of the node that needs most.
async fn of_fleet(agents: usize, time: Duration) -> anyhow::Result<String> {
    let mut site = Site::for_agents(&Program::current(), agents).await?;
    let up: Vec<usize> = (0..site.nodes()).filter(|node| *node != DOWN).collect();
    let identities = enrollment::enroll(&site, agents).await?;
    site.kill(DOWN).await;

    let servers = site.servers().into_iter().filter(|(node, _)| *node != DOWN).collect();
    let mut parts = Parts::start(site.directory(), &identities, &Plan { servers, notify: NOTIFY, is_busy: false })?;
    parts.settle(agents, CROWD).await?;
    site.until_active(up[0], agents).await?;

    let (before, began) = (usage(&site, &up)?, Instant::now());
    sleep(time).await;
    let (after, seconds) = (usage(&site, &up)?, began.elapsed().as_secs_f64());
    let (mut memory, mut peak, mut cpu, mut data, mut written) = (0_u64, 0_u64, 0_f64, 0_u64, 0_f64);
    for (index, node) in up.iter().copied().enumerate() {
        memory = memory.max(machine::resident_bytes(site.process(node))?);
        peak = peak.max(machine::peak_bytes(site.process(node))?);
        cpu = cpu.max((after[index].cpu - before[index].cpu).as_secs_f64() / seconds);
        data = data.max(allocated_bytes(site.data_dir(node))?);
        written = written.max((after[index].written - before[index].written) as f64 / seconds * 3_600.0);
    }
    let mib = |bytes: f64| format!("{:.0} MiB", bytes / MIB);
    Ok(format!(
        "| {} | {} | {} | {} | {:.1} % of a core | {} | {} |\n",
        agents,
        up.len(),
        mib(memory as f64),
        mib(peak as f64),
        cpu * 100.0,
        mib(data as f64),
        mib(written),
    ))
}

/// Returns what each running node has used so far.
fn usage(site: &Site, up: &[usize]) -> anyhow::Result<Vec<Usage>> {
    let of =
        |node| anyhow::Ok(Usage { cpu: site.cpu_time_of(node)?, written: machine::written_bytes(site.process(node))? });
    up.iter().copied().map(of).collect()
}

/// Returns the disk space that a directory uses.
fn allocated_bytes(directory: &Path) -> anyhow::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        bytes += match fs::symlink_metadata(&path) {
            Ok(metadata) if metadata.is_dir() => allocated_bytes(&path)?,
            Ok(metadata) => metadata.blocks() * 512,
            Err(_) => 0, // the node has deleted the file meanwhile
        };
    }
    Ok(bytes)
}
