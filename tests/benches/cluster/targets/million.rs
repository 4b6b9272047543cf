//! A state with 1,000,000 agents on three nodes: import, memory, the console's requests, and the start of a node.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::json;
use tokio::time::sleep;

use super::installation;
use super::installation::Installation;
use super::memory::SETTLE;
use crate::figures::{Aim, Samples, Table};
use crate::program::Program;
use crate::site::{Site, under_load};
use crate::sizes::Sizes;
use crate::wire::Wire;

/// Delay between two writes of the second client.
const WRITE_DELAY: Duration = Duration::from_millis(20);

/// Timeout for one of these writes, with its retries.
const WRITE_TIMEOUT: Duration = Duration::from_secs(120);

/// First page of the console, with its default columns: see `console/src/ui/agent_table.tsx`.
const PAGE: &str =
    "/agents?q=id%21%3D000&offset=0&limit=100&select=id,name,status,ip,group,node_name,version,lastKeepAlive";

/// Parameters of the console's search in these columns, without the text.
const CONTAINS: &str = "contains_in=name,id,ip,group,node_name,version&contains";

/// Number of times that a request is repeated.
const REPEATS: usize = 31;

/// Agents that one request adds to a group. With more, the node would close the connection after the long request.
const STEP: usize = 2_500;

/// Number of starts of each program on the same data.
const TURNS: usize = 3;

/// Names of the rows.
const IMPORT: &str = "import with global.db, in s";
const WAIT: &str = "longest other write during the import, in s";
const START_AFTER_IMPORT: &str = "start of a node killed after the import, in s";
const START_WITH_LOG: &str = "start of a node killed before its next snapshot, in s";
const MEMORY: &str = "memory per agent after the import, in bytes";
const FIRST_PAGE: &str = "the console's first page, in ms";
const SEARCH: &str = "the console's search, in ms";

/// Target for the slowest start, relative to that of the last release.
const SLOWEST_START: f64 = 0.6;

/// Values of one program, with the names of their rows.
type Rows = Vec<(&'static str, f64)>;

/// Measures one program after the other.
///
/// # Errors
/// If a request to the measured program fails.
pub(crate) async fn measure(sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let (agents, installation) = (sizes.million, Installation::with_database(1..=sizes.million)?);
    let current = Program::current();
    let (own, _) = of_cluster(&[&current], &installation, sizes).await?;
    let mut previous = None;
    if let Some(program) = Program::previous() {
        match of_cluster(&[&program, &current], &installation, sizes).await {
            Ok((rows, slowest_starts)) => {
                let what = format!("{agents} agents: slowest start, relative to the last release");
                table.value(what, agents, slowest_starts[1] / slowest_starts[0], Aim::AtMost(SLOWEST_START));
                previous = Some(rows);
            }
            Err(error) => table.missing(format!("{agents} agents with {}", program.name), format!("{error:#}")),
        }
    }
    for (index, (what, value)) in own.into_iter().enumerate() {
        let previous = previous.as_ref().map(|rows| rows[index].1);
        table.compared(format!("{agents} agents: {what}"), agents, value, previous, Aim::None);
    }
    Ok(())
}

/// Measures a cluster of the first program. Also returns the slowest start of each program on the data of this cluster.
async fn of_cluster(
    programs: &[&Program],
    installation: &Installation,
    sizes: Sizes,
) -> anyhow::Result<(Rows, Vec<f64>)> {
    let program = programs[0];
    let (agents, mut rows) = (sizes.million, Rows::new());
    let mut report = |what, value: f64| {
        eprintln!("    {what}: {value:.2}");
        rows.push((what, value));
    };
    let mut site = Site::of(program, under_load()).await?;
    sleep(SETTLE).await;
    let idle = site.memory()?;
    let per_agent = |site: &Site, node: usize| anyhow::Ok((site.memory()?[node] - idle[node]) / agents as f64);
    eprintln!("  processes of {}: {:?}", program.name, site.processes());

    let leader = site.leader().await;
    let [follower, restarted] = [1, 2].map(|step| (leader + step) % site.nodes());
    let is_over = Cell::new(false);
    let import = async {
        let began = Instant::now();
        installation.import(&site, leader).await?;
        is_over.set(true);
        anyhow::Ok(began.elapsed())
    };
    let (import, wait) = tokio::try_join!(import, longest_write(site.connect(follower).await?, &is_over))?;
    report(IMPORT, import.as_secs_f64());
    report(WAIT, wait.as_secs_f64());
    let after_import = time_starts(&mut site, restarted, programs).await;
    report(START_AFTER_IMPORT, after_import[0]);
    sleep(SETTLE).await;
    report(MEMORY, per_agent(&site, leader)?.max(per_agent(&site, follower)?));

    let mut wire = site.connect(restarted).await?;
    report(FIRST_PAGE, time_lists(&mut wire, |_| PAGE.to_owned(), agents).await?);
    // Each text is the start of one name, in another part of the list.
    let search = |number: usize| {
        let name = installation::name((number + 1) * agents / (REPEATS + 1));
        format!("{PAGE}&{CONTAINS}={}", name.split('.').next().unwrap_or_default())
    };
    report(SEARCH, time_lists(&mut wire, search, 1).await?);

    fill_log(&site, restarted, sizes).await?;
    let with_log = time_starts(&mut site, restarted, programs).await;
    report(START_WITH_LOG, with_log[0]);
    Ok((rows, after_import.into_iter().zip(with_log).map(|(one, other)| one.max(other)).collect()))
}

/// Creates groups until the import is over, and once more. Returns the longest time until a write succeeded. An agent
/// would take an id of the import.
async fn longest_write(mut wire: Wire, is_over: &Cell<bool>) -> anyhow::Result<Duration> {
    let (mut longest, mut number) = (Duration::ZERO, 0);
    loop {
        let (is_last, began) = (is_over.get(), Instant::now());
        loop {
            number += 1;
            match wire.post("/groups", &json!({ "group_id": format!("meanwhile-{number}") })).await?.success() {
                Ok(_) => break,
                Err(error) => ensure!(began.elapsed() < WRITE_TIMEOUT, "writes fail during the import: {error:#}"),
            }
            sleep(WRITE_DELAY).await;
        }
        longest = longest.max(began.elapsed());
        if is_last {
            return Ok(longest);
        }
        sleep(WRITE_DELAY).await;
    }
}

/// Starts a node with the programs in turns. Returns the median time of each in seconds. The node keeps the first program.
///
/// Two clusters would replay different amounts of log. Here each start reads the same snapshot and the same log, because the
/// node is killed before it can complete another snapshot. With a small state this may fail, and the output says so.
async fn time_starts(site: &mut Site, node: usize, programs: &[&Program]) -> Vec<f64> {
    let (mut times, mut snapshots) = (vec![Samples::default(); programs.len()], BTreeSet::new());
    for _ in 0..TURNS {
        for (program, times) in programs.iter().zip(&mut times).rev() {
            let time = restart(site, node, program).await;
            eprintln!("      {} starts in {time:.2?}", program.name);
            times.add(time);
            snapshots.insert(snapshot_index(site, node).await);
        }
    }
    if snapshots.len() > 1 {
        eprintln!("      these starts are not comparable, because they had different snapshots: {snapshots:?}");
    }
    times.iter().map(|times| times.percentile(50.0).as_secs_f64()).collect()
}

/// Kills a node, and starts it with a program. Returns the time until it is ready, which includes that it has caught up.
async fn restart(site: &mut Site, node: usize, program: &Program) -> Duration {
    site.kill(node).await;
    site.cluster().node_mut(node).install(&program.path);
    let began = Instant::now();
    site.start_again(node).await;
    began.elapsed()
}

/// Returns the log index of the newest snapshot of a node, or 0 if it has none.
async fn snapshot_index(site: &Site, node: usize) -> u64 {
    site.metric(node, "muster_raft_snapshot_index").await.unwrap_or(0.0) as u64
}

/// Requests lists with this total. Returns their median time in milliseconds.
async fn time_lists(wire: &mut Wire, path: impl Fn(usize) -> String, total: usize) -> anyhow::Result<f64> {
    let mut times = Samples::default();
    for path in (0..REPEATS).map(path) {
        let began = Instant::now();
        let response = wire.get(&path).await?.success().with_context(|| path.clone())?;
        times.add(began.elapsed());
        let found = &response.json()?["data"]["total_affected_items"];
        ensure!(*found == total, "{path}: {found} agents, expected {total}");
    }
    Ok(times.percentile(50.0).as_secs_f64() * 1e3)
}

/// Changes agents until the next snapshot of a node is almost complete. Group assignments need few bytes of log, but much
/// work to apply them.
///
/// The first two snapshots show how many steps lie between two. The load ends at nine tenths of this number after the
/// second one is complete. It also ends after twice `idle_time`, and says so.
async fn fill_log(site: &Site, node: usize, sizes: Sizes) -> anyhow::Result<()> {
    let snapshot = async || snapshot_index(site, node).await;
    let (mut wire, began) = (site.connect(node).await?, Instant::now());
    let (mut newest, mut taken, mut indexes, mut last_step) = (snapshot().await, Vec::new(), Vec::new(), usize::MAX);
    let steps_per_group = sizes.million.div_ceil(STEP);
    while indexes.len() < last_step && began.elapsed() < sizes.idle_time * 2 {
        let (group, first) = (indexes.len() / steps_per_group, indexes.len() % steps_per_group * STEP + 1);
        if first == 1 {
            wire.post("/groups", &json!({ "group_id": format!("round-{group}") })).await?.success()?;
        }
        let ids: Vec<String> = (first..=sizes.million).take(STEP).map(|id| format!("{id:03}")).collect();
        let path = format!("/agents/group?group_id=round-{group}&agents_list={}", ids.join(","));
        indexes.push(wire.put(&path).await?.success()?.index.context("the response contains no log index")?);
        let index = snapshot().await;
        if index != newest {
            newest = index;
            taken.push(index);
            if let [one, two] = taken[..] {
                let between = indexes.iter().filter(|index| (one + 1..=two).contains(*index)).count();
                last_step = indexes.len() + between * 9 / 10;
            }
        }
    }
    let changed = indexes.iter().filter(|index| **index > newest).count() * STEP;
    let end = if indexes.len() < last_step { ", then the time was over" } else { "" };
    eprintln!("  {} snapshots during the load, {changed} changes of agents after the newest one{end}", taken.len());
    Ok(())
}
