//! Latency of writes while an empty node joins a cluster with many agents. The scorecard uses the same measurement.
//!
//! One join is too short for a 99th percentile, so the writes of many joins are pooled. A write counts if it begins between
//! the start of the new process and the moment at which the node is a voter.

use std::time::{Duration, Instant};

use muster_tests::{ApiResponse, Cluster, ConstantLoad, RequestError, until};
use tokio::process::Command;
use tokio::time::sleep;

use crate::figures::{Aim, Samples, Table};
use crate::program::Program;
use crate::scorecard::{register, settings};
use crate::sizes::Sizes;

/// Target for the 99th percentile during joins at idle priority, relative to that before them.
const TARGET: f64 = 1.5;

/// Factor by which idle priority may prolong the joins. Above it, most writes would see a node that only waits for a core.
const MOST_PROLONGED: u32 = 2;

/// Time after enrollments or a removal. Their remaining work must not raise the latency before a join.
const SETTLE: Duration = Duration::from_secs(1);

/// Time to observe writes before each join.
const BEFORE: Duration = Duration::from_secs(1);

/// Timeout for a change of the membership. A failed write counts with this duration.
const DEADLINE: Duration = Duration::from_secs(60);

/// Number of nodes for which a test cluster has ports. Each node id is used once.
const MOST_NODES: usize = 25;

/// CPU priority of the new node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Priority {
    /// It competes with the cluster and the clients for the cores.
    Normal,
    /// It gets only CPU time that no other process wants. This approximates its own host, but it still shares the disk.
    Idle,
}

/// Results of all joins with one priority.
#[derive(Default)]
pub(crate) struct Joins {
    /// Time until each node was a voter.
    pub(crate) durations: Samples,
    /// Durations of the writes during the joins.
    pub(crate) during: Samples,
    before: Samples,
}

/// Results of one program.
#[derive(Default)]
pub(crate) struct Measurement {
    /// Joins of nodes that compete for the cores.
    pub(crate) normal: Joins,
    /// Joins of nodes at idle priority.
    pub(crate) idle: Joins,
    /// Result of the linearizability check for each cluster.
    pub(crate) checked: Vec<Result<usize, String>>,
}

/// Measures one program after the other.
///
/// # Errors
/// If the history of the clients is not linearizable.
pub(crate) async fn measure(sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let mut measured = Vec::new();
    for program in Program::all() {
        let mut one = Measurement::take(&program, sizes.agents, |joins| joins.during.len() >= sizes.join_writes).await;
        if let Some(contradiction) = one.checked.drain(..).find_map(Result::err) {
            anyhow::bail!("the history of {} is not linearizable: {contradiction}", program.name);
        }
        measured.push((program.name, one));
    }
    let what = format!("join at idle priority, {} agents: p99 of writes relative to before", sizes.agents);
    let ((_, own), aim) = (&measured[0], Aim::AtMost(TARGET));
    let previous = measured.get(1).and_then(|(_, previous)| previous.idle_slowdown());
    match own.idle_slowdown() {
        Some(slowdown) => table.compared(what, own.idle.during.len(), slowdown, previous, aim),
        None => table.missing_target(what, "the new node got too little CPU time", aim),
    }
    for (name, Measurement { idle, .. }) in &measured {
        table.times(format!("  writes before a join, with {name}"), &idle.before);
        table.times(format!("  writes during a join, with {name}"), &idle.during);
        table.times(format!("  time until the node is a voter, with {name}"), &idle.durations);
    }
    Ok(())
}

impl Measurement {
    /// Lets nodes of both priorities join in turns, until each has enough results.
    ///
    /// # Panics
    /// If a node does not join or leave in time.
    pub(crate) async fn take(program: &Program, agents: usize, is_enough: impl Fn(&Joins) -> bool) -> Self {
        let is_complete = |all: &Self| is_enough(&all.normal) && is_enough(&all.idle);
        let mut all = Self::default();
        while !is_complete(&all) {
            let mut cluster = Cluster::start(&program.path, settings()).await;
            register(&cluster, 0..agents).await;
            let load = ConstantLoad::start(&cluster).await;
            eprintln!("  process of the leader of {}: {}", program.name, cluster.node(cluster.leader().await.0).pid());
            while !is_complete(&all) && cluster.size() + 2 <= MOST_NODES {
                all.normal.add(&mut cluster, &load, Priority::Normal).await;
                all.idle.add(&mut cluster, &load, Priority::Idle).await;
            }
            all.checked.push(load.check().await);
        }
        all
    }

    /// Returns the 99th percentile of the writes during the joins on shared cores, relative to that before the joins.
    pub(crate) fn slowdown(&self) -> f64 {
        self.normal.during.percentile(99.0).div_duration_f64(self.baseline())
    }

    /// Returns the 99th percentile of the writes during the joins at idle priority, relative to that before the joins.
    ///
    /// Returns `None` if the new nodes mostly waited for a core, because the ratio would then understate their effect.
    pub(crate) fn idle_slowdown(&self) -> Option<f64> {
        let longest = self.normal.durations.percentile(50.0) * MOST_PROLONGED;
        let is_diluted = self.idle.durations.percentile(50.0) > longest;
        (!is_diluted).then(|| self.idle.during.percentile(99.0).div_duration_f64(self.baseline()))
    }

    /// Returns the 99th percentile of the writes before the joins.
    ///
    /// Both series measure the same cluster without a new node. One stall of the machine raises the percentile of its
    /// series, which would make the joins look harmless. So the lower one counts.
    fn baseline(&self) -> Duration {
        self.normal.before.percentile(99.0).min(self.idle.before.percentile(99.0))
    }
}

impl Joins {
    /// Measures the join of one more node, and removes it again.
    async fn add(&mut self, cluster: &mut Cluster, load: &ConstantLoad, priority: Priority) {
        sleep(SETTLE).await;
        let watched = Instant::now();
        sleep(BEFORE).await;
        let (began, failed) = (Instant::now(), load.failed());
        let number = cluster.join();
        if priority == Priority::Idle {
            set_idle_priority(cluster.node(number).pid()).await;
        }
        let (api, layout) = (cluster.api(0), cluster.node(number).layout());
        let member = format!("/v1/cluster/members/{}", layout.id());
        succeed("the node is a member", async || api.put(&format!("{member}?peer_address={}", layout.peers)).await)
            .await;
        succeed("the node is a voter", async || api.put(&format!("{member}/vote")).await).await;
        let joined = Instant::now();

        let mut during = load.write_durations(began..joined).await;
        during.extend((failed..load.failed()).map(|_| DEADLINE));
        let slowest = during.iter().max().copied().unwrap_or_default();
        eprintln!("  {priority:?} priority: voter after {:.0?}, slowest write {slowest:.1?}", joined - began);
        self.durations.add(joined - began);
        self.during.append(during.into());
        self.before.append(load.write_durations(watched..began).await.into());

        succeed("the node is removed", async || api.delete(&member).await).await;
        cluster.node_mut(number).ended(DEADLINE).await;
    }
}

/// Gives all threads of a process the policy `SCHED_IDLE`. Later threads inherit it.
async fn set_idle_priority(process: u32) {
    let status =
        Command::new("chrt").args(["--all-tasks", "--idle", "--pid", "0", &process.to_string()]).status().await;
    assert!(status.expect("chrt is installed (Debian: util-linux)").success(), "chrt cannot change process {process}");
}

/// Repeats a request until it succeeds.
async fn succeed(what: &str, request: impl AsyncFn() -> Result<ApiResponse, RequestError>) {
    until(what, DEADLINE, async || match request().await {
        Ok(response) if response.is_success() => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}
