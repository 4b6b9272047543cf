//! `muster dev`: a local cluster of three nodes, with one process per node.

mod child;
mod fleet;
mod layout;
mod secrets;
mod text;
mod user_sections;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use muster_simulator::DemoFleet;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use crate::config::dev_cluster::CLUSTER_ID;
use crate::config::{Config, ConfigError};
use crate::failure::{Exit, Failure};
use crate::health;
use crate::restore::{Backup, IdentityArgs, Report, RestoreOptions, SeedArgs};
use crate::serve::port_check;
use child::Node;
use fleet::StartedFleet;
use layout::{LAST_BASE_PORT, Layout};

/// Time for the shutdown messages of the simulated agents.
const AGENTS_STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Arguments of `muster dev`.
#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// Directory for the cluster's data.
    #[arg(long, value_name = "DIRECTORY", default_value = ".muster")]
    pub(crate) dir: PathBuf,
    /// First port to use instead of the default ports. The API listens on PORT, agent connections use PORT+4,
    /// enrollment PORT+5, and cluster traffic PORT+6. The ports of nodes 2 and 3 are 10 and 20 higher. An existing
    /// cluster keeps its ports.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=i64::from(LAST_BASE_PORT)))]
    pub(crate) base_port: Option<u16>,
    /// Restart a node automatically if its process exits.
    #[arg(long)]
    pub(crate) restart: bool,
    /// Number of simulated agents to run, at most 100000. They have a mix of operating systems, versions, groups and
    /// labels, and keep their ids across restarts.
    #[arg(long, value_name = "N", default_value_t = 0, overrides_with = "agents")]
    #[arg(value_parser = clap::value_parser!(u32).range(..=100_000))]
    pub(crate) agents: u32,
    /// Start from this backup, for example to rehearse a restore. It can be from any cluster: wazuh and wazuh-wui get the
    /// password of this one. The previous state is set aside.
    #[arg(long, value_name = "BACKUP")]
    pub(crate) restore: Option<PathBuf>,
    /// File with the age private key, for an encrypted backup.
    #[arg(long, value_name = "FILE", requires = "restore")]
    pub(crate) identity: Option<PathBuf>,
}

/// Runs `muster dev`. Returns after all nodes have stopped.
///
/// # Errors
/// Fails if the directory is not writable, a port is in use, or a node does not start.
pub(crate) async fn run(args: &DevArgs) -> Result<(), Failure> {
    let catch = |kind| signal(kind).map_err(|error| Failure::new(Exit::Other, error));
    let (mut interrupt, mut terminate) = (catch(SignalKind::interrupt())?, catch(SignalKind::terminate())?);
    let layout = Layout::open(args.dir.clone(), args.base_port)?;
    let _lock = layout.lock()?;
    let failed = |error: anyhow::Error| Failure::new(Exit::Other, error);
    let configs = secrets::prepare(&layout).map_err(|error| {
        let exit = if error.is::<ConfigError>() { Exit::Usage } else { Exit::Other };
        Failure::new(exit, error)
    })?;
    configs.iter().try_for_each(port_check::check).map_err(|failure| text::taken(failure, &layout))?;
    let demo = fleet::of(&layout, args.agents as usize);
    demo.reserve_files().map_err(failed)?;
    let report = match &args.restore {
        Some(file) => Some(restore(file, args, &layout, configs).await?),
        None => None,
    };
    let program = std::env::current_exe().map_err(|error| failed(error.into()))?;
    let (ends, mut ended) = mpsc::unbounded_channel();
    let mut nodes = Vec::new();
    for node in layout.nodes() {
        nodes.push(Node::start(&program, node, ends.clone()).map_err(failed)?);
    }
    text::started(&nodes);
    let mut starting = Box::pin(start_agents(&demo, &layout));
    let (mut has_started, mut agents) = (false, None);
    loop {
        tokio::select! {
            _ = interrupt.recv() => break,
            _ = terminate.recv() => break,
            started = &mut starting, if !has_started => {
                text::ready(&layout, &started);
                report.iter().for_each(|report| print!("{report}"));
                (has_started, agents) = (true, started.ok().flatten());
            }
            Some(end) = ended.recv() => {
                text::died(&end, &program, &layout);
                if args.restart {
                    tokio::time::sleep(Duration::from_secs(1)).await; // a node may fail at each start
                    let node = Node::start(&program, layout.node(end.number), ends.clone()).map_err(failed)?;
                    eprintln!("node-{} restarted, pid {}", end.number, node.pid);
                    nodes[end.number - 1] = node;
                } else if !nodes.iter().any(Node::runs) {
                    return Err(Failure::message(Exit::Other, "all nodes have exited"));
                }
            }
        }
    }
    drop(starting);
    if let Some(agents) = agents {
        agents.fleet.stop(AGENTS_STOP_TIMEOUT).await;
    }
    eprintln!("stopping the nodes");
    for node in nodes.into_iter().rev() {
        node.stop().await;
    }
    text::left(&layout);
    eprintln!("stopped; run `muster dev` again to continue with the same data");
    Ok(())
}

/// Replaces the state of the stopped cluster with a backup.
async fn restore(file: &Path, args: &DevArgs, layout: &Layout, mut configs: Vec<Config>) -> Result<Report, Failure> {
    let identity = IdentityArgs { identity: args.identity.clone() };
    let backup = Backup::read(file, &RestoreOptions { identity, seed: SeedArgs::NEW_PASSWORDS, new_authority: false })?;
    let mut first = configs.remove(0);
    first.cluster.id = format!("{CLUSTER_ID}-{:08x}", rand::random::<u32>()).parse().expect("the id is valid");
    let others = Vec::from_iter(configs.into_iter().map(|config| config.node.data_dir));
    let report = backup.restore(&first, &others).await?;
    let prepared = secrets::change_cluster(layout, &first.cluster.id).and_then(|()| secrets::prepare(layout));
    prepared.map(|_| report).map_err(|error| Failure::new(Exit::Other, error))
}

/// Waits until the cluster is ready, and starts the simulated agents. If they cannot start, the cluster runs without them.
async fn start_agents(demo: &DemoFleet, layout: &Layout) -> anyhow::Result<Option<StartedFleet>> {
    until_ready(layout).await?;
    if demo.agents == 0 {
        return Ok(None);
    }
    eprintln!("starting {} simulated agents", demo.agents);
    let fleet = fleet::start(demo, layout).await?;
    until_ready(layout).await?;
    Ok(Some(fleet))
}

async fn until_ready(layout: &Layout) -> anyhow::Result<()> {
    for node in layout.nodes() {
        health::until_ready(node.api).await?;
    }
    Ok(())
}
