//! Sends every kind of write while the followers are stopped, and compares each response with the effect of its request.
//!
//! The followers stop in the middle of a burst of writes. So some writes are not in the log yet, some wait for their commit,
//! and some are committed and wait for their response. The leader then has no quorum for longer than a request may take.

mod kinds;
mod members;
#[allow(dead_code)] // the tests of the ruleset use the rest
#[path = "../../../crates/manager/src/ruleset/substitute.rs"]
mod substitute;
mod write;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt, stream};
use rand::seq::SliceRandom;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::{Cluster, RELEASED_LEVEL, Settings, WriteOutcome, WriteOutcomes, until};
use kinds::{KINDS, Kind};
use substitute::Analysisd;
use write::Write;

const DEADLINE: Duration = Duration::from_secs(60);

/// `api.request_timeout` of the nodes.
const REQUEST_TIMEOUT: &str = "2s";

/// Time for which the followers stay stopped. It is longer than [`REQUEST_TIMEOUT`].
const PAUSE: Duration = Duration::from_millis(2_500);

/// Number of writes whose objects are created at the same time.
const PREPARED_AT_ONCE: usize = 8;

/// Attempts of a write without a fault. One may meet an election.
const ATTEMPTS: usize = 3;

/// A cluster that supports every kind of write, and the results of the writes that it got.
pub struct EveryWrite {
    cluster: Cluster,
    /// Analysis daemon of the first node, and its files.
    _manager: (Analysisd, TempDir),
    /// Number of writes that were prepared.
    prepared: usize,
    /// What the responses have said.
    pub outcomes: WriteOutcomes,
    /// The writes that had an effect, with the same names.
    pub applied: BTreeSet<String>,
}

impl EveryWrite {
    /// Starts the cluster.
    ///
    /// # Panics
    /// If it does not become ready.
    pub async fn start(program: impl AsRef<Path>) -> Self {
        // The latest elections that the request timeout allows.
        let settings = Settings::new()
            .with_production_timings()
            .with("raft.election_min", "500ms")
            .with("raft.election_max", "750ms");
        let settings =
            settings.with("api.request_timeout", REQUEST_TIMEOUT).with("enrollment.enrollments_per_address", 0);
        let settings = settings.with("events.allow_no_receiver", true); // so the nodes without a manager take agents
        let mut cluster = Cluster::prepare(program, settings.with_https_agents());
        let home = tempfile::tempdir().expect("the temporary directory can be created");
        substitute::install(home.path());
        let analysisd = Analysisd::start(home.path());
        cluster.configure(0, None, |settings| settings.with("manager.home", home.path().display().to_string()));
        (0..cluster.size()).for_each(|node| cluster.node_mut(node).start());
        cluster.ready().await;
        // The program may be the last release.
        until("the feature level is raised", DEADLINE, async || {
            let level = cluster.raft(0).await?["feature_level"].as_u64();
            if level >= Some(RELEASED_LEVEL.get().into()) { Ok(()) } else { Err(format!("level {level:?}")) }
        })
        .await;
        settle(&cluster).await;
        let (outcomes, applied) = Default::default();
        Self { cluster, _manager: (analysisd, home), prepared: 0, outcomes, applied }
    }

    /// Sends each kind once without a fault. A request that is always refused, or whose effect the check cannot see,
    /// would prove nothing in [`EveryWrite::interrupt`].
    ///
    /// # Panics
    /// If a write does not succeed.
    pub async fn confirm_kinds(&mut self) {
        let mut failed = Vec::new();
        for kind in KINDS {
            for attempt in 1..=ATTEMPTS {
                self.prepared += 1;
                let write = Write::prepare(&self.cluster, kind, kind.takes_key, self.prepared).await;
                let (outcome, name) = write.send(&write.connect(&self.cluster, 0).await).await;
                settle(&self.cluster).await;
                if outcome != WriteOutcome::NotApplied && write.is_applied(&self.cluster).await {
                    break;
                }
                eprintln!("no effect: {name}");
                failed.extend((attempt == ATTEMPTS).then_some(name));
            }
        }
        assert!(failed.is_empty(), "these writes were refused, or their effect was not found: {failed:#?}");
    }

    /// Sends all kinds at once, with and without an idempotency key, and stops the followers meanwhile. `ends_logins`
    /// adds the kinds that make the token of the other writes invalid, such as a change of the signing key.
    ///
    /// # Panics
    /// If the cluster does not recover.
    pub async fn interrupt(&mut self, ends_logins: bool) {
        let cluster = &self.cluster;
        let kinds = KINDS.iter().filter(|kind| ends_logins || !kind.ends_logins);
        let variants = |kind: &'static Kind| [Some((kind, false)), kind.takes_key.then_some((kind, true))];
        let writes = kinds.flat_map(variants).flatten().zip(self.prepared + 1..);
        let writes = writes.map(|((kind, has_key), number)| Write::prepare(cluster, kind, has_key, number));
        let mut writes: Vec<Write> = stream::iter(writes).buffered(PREPARED_AT_ONCE).collect().await;
        self.prepared += writes.len();
        writes.shuffle(&mut rand::rng());
        writes.sort_by_key(|write| write.kind.ends_logins); // the cluster refuses all writes that follow them

        let (leader, _) = cluster.leader().await;
        let node = || if rand::random_bool(0.8) { leader } else { (leader + 1) % 3 };
        let clients = join_all(writes.iter().map(|write| write.connect(cluster, node()))).await;
        let sent = writes.iter().zip(&clients).map(async |(write, client)| (write, write.send(client).await));
        let mut sent: FuturesUnordered<_> = sent.collect();
        let early: Vec<_> = sent.by_ref().take(rand::random_range(1..writes.len() / 3)).collect().await;
        let ((), late) = tokio::join!(pause_followers(cluster, leader), sent.collect::<Vec<_>>());

        settle(cluster).await;
        for (write, (outcome, name)) in early.into_iter().chain(late) {
            self.applied.extend(write.is_applied(cluster).await.then(|| name.clone()));
            let is_open = outcome == WriteOutcome::Acknowledged && write.kind.may_change_nothing;
            self.outcomes.note(name, if is_open { WriteOutcome::Unknown } else { outcome });
        }
    }
}

/// Stops all other nodes with SIGSTOP for [`PAUSE`].
async fn pause_followers(cluster: &Cluster, leader: usize) {
    let followers = (0..cluster.size()).filter(|node| *node != leader).map(|node| cluster.node(node));
    let signal = |signal| {
        // `Node::pause` starts a shell, which takes longer than a write.
        for node in followers.clone().filter(|node| node.runs()) {
            let pid = node.pid().try_into().ok().and_then(Pid::from_raw).expect("the process id is valid");
            kill_process(pid, signal).expect("the process exists");
        }
    };
    signal(Signal::STOP);
    sleep(PAUSE).await;
    signal(Signal::CONT);
}

/// Waits until each write in the leader's log has had its effect.
async fn settle(cluster: &Cluster) {
    // Its entry follows all others.
    let name = format!("last-{:x}", rand::random::<u64>());
    write::succeed(cluster, "POST /groups", &json!({ "group_id": name }).to_string(), Some(&name)).await;
    until("the ruleset is loaded, and no change is on trial", DEADLINE, async || {
        let ruleset = write::read(cluster, "/v1/ruleset").await;
        let is_idle = ruleset["hosts"][0]["state"] == "loaded" && ruleset["on_trial"].is_null();
        if is_idle { Ok(()) } else { Err(ruleset.to_string()) }
    })
    .await;
}
