//! The same job, but the leader's host goes silent. Each host has a floating address, which real keepalived moves.

use std::time::Duration;

use anyhow::ensure;
use muster_tests::{Keepalived, TestNetwork, until};

use super::{Installation, LEADER, Measurement};
use crate::figures::{Aim, Table};
use crate::machine;
use crate::program::Program;
use crate::site::{Site, under_load};
use crate::sizes::Sizes;

/// Targets for the time until 99 %, half, 99.9 % and all of the restarts are confirmed, in seconds.
const TARGET: f64 = 25.0;
const TARGET_FOR_HALF: f64 = 12.0;
const TARGET_FOR_NEARLY_ALL: f64 = 40.0;
const TARGET_FOR_ALL: f64 = 100.0;

/// Target for the percentage of restarts with a second attempt.
const TARGET_FOR_REPEATS: f64 = 0.2;

/// Number of networks for the agents. With fewer, their source ports would become scarce.
const AGENT_HOSTS: usize = 3;

/// The silent host serves at least 6 of 32 parts of the fleet, which is 19 %, so that no machine gets an easier workload.
const SILENT_PARTS: usize = 6;
const PARTS: usize = 32;

/// Measures the restart. It needs root.
///
/// # Errors
/// If a restart is unconfirmed, doubled or falsely confirmed, or a request ends with HTTP 500.
pub(crate) async fn measure(sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let (agents, program) = (sizes.sessions, Program::current());
    let what = "restart with moves and a silent host: 99 % confirmed, in s";
    if !rustix::process::geteuid().is_root() {
        table.missing_target(what, "it needs root", Aim::AtMost(TARGET));
        return Ok(());
    }
    let shares = shares(agents, machine::most_connections())?;
    let nodes = shares.len();
    let network = TestNetwork::create((nodes + AGENT_HOSTS).try_into()?);
    let addresses = Vec::from_iter((0..nodes).map(|node| format!("198.18.0.{}", 101 + node)));
    let settings = under_load().with_nodes(nodes).with_voters(3).on(&network).with("agents.return_after", "10s");
    let mut site = Site::of(&program, Keepalived::settings(settings, &addresses)).await?;
    let _daemons = Vec::from_iter(site.cluster().layouts().map(|node| Keepalived::start(&program.path, node)));
    until("each host has its own address", Duration::from_secs(120), async || {
        let members = site.cluster().any().get("/v1/cluster/members").await.map_err(|error| format!("{error:?}"))?.body;
        let is_at_home = |node: usize| members["members"][node]["health"]["floating_addresses"][node]["held"] == true;
        if (0..nodes).all(is_at_home) { Ok(()) } else { Err(members.to_string()) }
    })
    .await;
    let servers = (0..nodes).flat_map(|node| vec![(node, format!("{}:1514", addresses[node])); shares[node]]).collect();
    let (installation, silence) = (Installation::with_keys(1..=agents)?, || network.set_connected(LEADER, false));
    let own = Measurement::take(&installation, servers, site, &network.hosts()[nodes..], silence).await?;

    let seconds = |per_mille| own.progress.seconds_until(agents * per_mille / 1_000);
    table.value(what, agents, seconds(990), Aim::AtMost(TARGET));
    table.value("  50 % confirmed, in s", agents, seconds(500), Aim::AtMost(TARGET_FOR_HALF));
    table.value("  99.9 % confirmed, in s", agents, seconds(999), Aim::AtMost(TARGET_FOR_NEARLY_ALL));
    table.value("  all confirmed, in s", agents, seconds(1_000), Aim::AtMost(TARGET_FOR_ALL));
    table.value("  hosts", agents, nodes as f64, Aim::None);
    let lost_share = shares[LEADER] as f64 / shares.iter().sum::<usize>() as f64;
    table.value("  share of the agents on the silent host", agents, lost_share, Aim::None);
    table.value("  moves per second", agents, own.moves_per_second, Aim::None);
    own.outcome.report(table, Aim::AtMost(TARGET_FOR_REPEATS))?;
    ensure!(own.progress.server_errors == 0, "{} responses with HTTP 500", own.progress.server_errors);
    Ok(())
}

/// Returns the relative number of agents for each host. The second host takes over the leader's address, so the agents of
/// both must fit its limit of open files. If a third each does not fit, the silent host keeps [`SILENT_PARTS`], the second
/// host gets fewer agents, and further hosts get the rest.
fn shares(agents: usize, most_connections: usize) -> anyhow::Result<Vec<usize>> {
    let parts_per_host = most_connections.saturating_mul(PARTS) / agents;
    if parts_per_host >= (PARTS * 2).div_ceil(3) {
        return Ok(vec![1; 3]);
    }
    ensure!(parts_per_host > SILENT_PARTS, "the limit of open files is too low for {agents} agents");
    let second = (parts_per_host - SILENT_PARTS).min(SILENT_PARTS);
    let rest = PARTS - SILENT_PARTS - second;
    let hosts = rest.div_ceil(parts_per_host);
    Ok([SILENT_PARTS, second].into_iter().chain((0..hosts).map(|host| (rest + host) / hosts)).collect())
}
