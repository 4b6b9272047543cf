//! The long run: one cluster stays under load and faults, and nothing may still grow in the second half.
//!
//! `docs/internals/soak.md` describes the load, and what expires in it. `tools/bench` lists the variables.

mod faults;
mod picture;
mod progress;
mod series;
mod work;

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, ensure};
use muster_tests::Settings;
use tokio::net::UnixDatagram;

use crate::fleet::{Parts, Plan};
use crate::program::Program;
use crate::site::{Site, under_load};
use crate::{enrollment, machine};
use progress::Progress;
use series::Recorder;
use work::Work;

/// Argument that selects this benchmark.
pub(crate) const ARGUMENT: &str = "soak";

const NODES: usize = 3;

/// The only node that restarts. A new process hides what the old one has leaked.
const RESTARTED: usize = 2;

/// Default duration. It is also the shortest one in whose first half the load fills the limits of the nodes.
const MINUTES: usize = 60;

/// Keepalive interval of the agents.
const NOTIFY: Duration = Duration::from_secs(20);

/// Agents that connect at once at the start.
const CROWD: usize = 2_000;

/// Runs the cluster, and writes the samples, the picture and the logs.
///
/// # Errors
/// If something still grows, a kind of work makes no progress, or a node ends by itself.
pub(crate) async fn measure() -> anyhow::Result<()> {
    let (minutes, agents) = (variable("SOAK_MINUTES", MINUTES, 1)?, variable("SOAK_AGENTS", 20_000, work::MIN_AGENTS)?);
    let duration = Duration::from_secs(minutes as u64 * 60);
    let output = output_directory()?;
    eprintln!("{}\n{agents} agents for {minutes} minutes, results in {}", machine::describe(), output.display());
    if minutes < MINUTES {
        eprintln!("a run of less than {MINUTES} minutes may fail just because the caches of the nodes still fill");
    }

    let sockets = tempfile::tempdir()?;
    let queue = sockets.path().join("queue");
    let events = UnixDatagram::bind(&queue)?;
    let mut site = Site::of(&Program::current(), settings(&queue)).await?;
    let identities = enrollment::enroll(&site, agents).await?;
    let work = Work::prepare(site.cluster(), &identities, events).await?;
    let plan = Plan { servers: site.servers(), notify: NOTIFY, is_busy: true };
    let mut parts = Parts::start(site.directory(), &identities, &plan)?;
    parts.settle(agents, CROWD).await?;

    let processes: Vec<_> = site.processes().into_iter().map(|process| Cell::new(Some(process))).collect();
    let cluster = site.cluster();
    let progress = Progress::start(duration, &output)?;
    let mut recorder = Recorder::new(cluster, &processes, &progress);
    let ended = tokio::select! {
        recorded = recorder.run(&output) => recorded,
        Err(error) = faults::inject(cluster, &processes, &work, &progress) => Err(error),
        () = work.run(parts, &progress) => unreachable!("the work has no end"),
    };
    for layout in cluster.layouts() {
        fs::write(output.join(format!("{}.log", layout.name())), cluster.node(layout.number).log())?;
    }
    ended?;

    let failures = [recorder.judge(), progress.judge()].concat();
    ensure!(failures.is_empty(), "the long run failed:\n{}", failures.join("\n"));
    cluster.agree().await;
    println!("\nThe long run passed, and all nodes have the same state.");
    Ok(())
}

/// Reads a number from the environment.
fn variable(name: &str, default: usize, least: usize) -> anyhow::Result<usize> {
    let Ok(text) = env::var(name) else { return Ok(default) };
    let number = text.parse().ok().filter(|number| *number >= least);
    number.with_context(|| format!("invalid {name}={text}: expected a number of at least {least}"))
}

/// Creates the directory for the results. A relative path starts in the repository.
fn output_directory() -> anyhow::Result<PathBuf> {
    let path = env::var_os("SOAK_OUTPUT").filter(|path| !path.is_empty()).unwrap_or_else(|| "target/soak".into());
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    fs::create_dir_all(&path).with_context(|| format!("cannot create {}", path.display()))?;
    Ok(path.canonicalize()?)
}

/// Returns the configuration, with short retention times. [`Work::prepare`] sets those that are part of the state.
fn settings(queue: &Path) -> Settings {
    under_load()
        .with_group_files()
        .with("events.socket", queue.display().to_string())
        .with("raft.snapshot_size", "32MiB")
        .with("raft.logs_to_keep", 1_000)
        .with("agents.disconnection_time", "2m")
        .with("agents.lost_after", "1m")
        .with("agents.return_after", "1m")
        .with("backup.directory", "data/backups")
        .with("backup.interval", "4m")
        .with("backup.unencrypted", true)
        .with("backup.keep", 1)
}
