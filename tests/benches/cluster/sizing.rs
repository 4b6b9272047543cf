//! Resources that a node needs for a number of agents: the figures of `docs/operations/sizing.md`.
//!
//! One of three nodes is down, so each of the others serves half of the agents.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use muster_tests::most_open_files;
use tokio::time::sleep;

use crate::figures::Table;
use crate::fleet::{Order, Parts};
use crate::sessions::until_active;
use crate::site::Site;
use crate::sizes::Sizes;
use crate::{enrollment, machine};

/// Argument that selects this benchmark.
pub(crate) const ARGUMENT: &str = "sizing";

/// Numbers of agents in the table.
const FLEETS: [usize; 4] = [1_000, 10_000, 50_000, 100_000];

/// Node that is down. The others serve the agents.
const DOWN: usize = 2;
const UP: [usize; 2] = [0, 1];

/// Keepalive interval of agents with default settings.
const NOTIFY: Duration = Duration::from_secs(10);

/// Open files of a node besides its agent connections.
const OTHER_FILES: usize = 1_000;

const MIB: f64 = 1_048_576.0;

/// Page with the figures, and the heading of its last section, which this benchmark writes.
const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/operations/sizing.md");
const HEADING: &str = "\n## Figures\n";

const HEAD: &str = "| agents | connected | memory | peak memory | CPU | data directory | written per hour |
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
    let mut section = format!("Measured on {}.\n\n{HEAD}", machine::describe());
    for agents in FLEETS {
        let row = of_fleet(Sizes { agents, ..sizes }).await.with_context(|| format!("{agents} agents"))?;
        eprint!("{row}");
        section.push_str(&row);
    }
    let page = fs::read_to_string(PAGE)?;
    let (before, _) = page.split_once(HEADING).context("docs/operations/sizing.md has no section for the figures")?;
    fs::write(PAGE, format!("{before}{HEADING}\n{section}"))?;
    Ok(())
}

/// Returns the row for this number of agents. Each value is that of the node that needs more.
async fn of_fleet(sizes: Sizes) -> anyhow::Result<String> {
    let mut site = Site::start().await?;
    let identities = enrollment::measure(&site, sizes, &mut Table::default()).await?;
    site.kill(DOWN).await;

    // Each connection needs a file descriptor, and the system may allow fewer.
    let most = most_open_files().map_or(sizes.agents, |files| UP.len() * files.saturating_sub(OTHER_FILES));
    let connected = sizes.agents.min(most);
    // The list contains the nodes in turn.
    let nodes = site.nodes();
    let channels = site.channels().into_iter().enumerate().filter(|(index, _)| index % nodes != DOWN);
    let channels: Vec<String> = channels.map(|(_, channel)| channel).collect();
    let mut parts = Parts::start(site.directory(), &channels, &identities[..connected], NOTIFY)?;
    let mut launched = 0;
    while launched < connected {
        launched = connected.min(launched + sizes.crowd);
        parts.order(Order::Launch, launched, 1).await?;
    }
    // The first keepalive puts the agent info into the state.
    parts.order(Order::Keepalives, connected, 2).await?;
    until_active(&mut site.connect(UP[0]).await?, connected).await?;

    let (before, began) = (usage(&site)?, Instant::now());
    sleep(sizes.idle_time).await;
    let (after, seconds) = (usage(&site)?, began.elapsed().as_secs_f64());
    let (mut memory, mut peak, mut cpu, mut data, mut written) = (0_u64, 0_u64, 0_f64, 0_u64, 0_f64);
    for (index, node) in UP.into_iter().enumerate() {
        memory = memory.max(machine::resident_bytes(site.process(node))?);
        peak = peak.max(machine::peak_bytes(site.process(node))?);
        cpu = cpu.max((after[index].cpu - before[index].cpu).as_secs_f64() / seconds);
        data = data.max(allocated_bytes(site.data_dir(node))?);
        written = written.max((after[index].written - before[index].written) as f64 / seconds * 3_600.0);
    }
    let mib = |bytes: f64| format!("{:.0} MiB", bytes / MIB);
    Ok(format!(
        "| {} | {connected} | {} | {} | {:.1} % of a core | {} | {} |\n",
        sizes.agents,
        mib(memory as f64),
        mib(peak as f64),
        cpu * 100.0,
        mib(data as f64),
        mib(written),
    ))
}

/// Returns what each running node has used so far.
fn usage(site: &Site) -> anyhow::Result<[Usage; UP.len()]> {
    let of =
        |node| anyhow::Ok(Usage { cpu: site.cpu_time_of(node)?, written: machine::written_bytes(site.process(node))? });
    Ok([of(UP[0])?, of(UP[1])?])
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
