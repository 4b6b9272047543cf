//! Rollouts during leader failures.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use muster_simulator::{Agent, Count, Fleet};
use muster_tests::{Api, Cluster, Delivery, QUICK, Settings, enroll, fleet_config, until};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::PROGRAM;

const AGENTS: usize = 1_000;
const MAX_IN_FLIGHT: u64 = 50;
const STOP_AFTER: usize = 5;

/// Positions of stopped agents in the rollout, from 0. Each causes a failure. The last one is far from the end.
const GONE: [usize; STOP_AFTER] = [200, 350, 500, 650, 800];

/// Upper limit of deliveries that stay in flight until their timeout. Their node was killed when it had the permission
/// to send them.
const LOST: u64 = 30;

const DEADLINE: Duration = Duration::from_secs(60);

/// Deadline for the evidence of restarts. If the owner died, it may take four minutes.
const EVIDENCE_DEADLINE: Duration = Duration::from_secs(300);

/// Returns the status of the command from a linearizable read.
async fn read_command(api: &Api, command: u64) -> Result<Value, String> {
    let response = api.get(&format!("/v1/commands/{command}?limit=1")).await.map_err(|error| format!("{error:?}"))?;
    if response.status == 200 { Ok(response.body["command"].clone()) } else { Err(format!("{response:?}")) }
}

fn number(command: &Value, name: &str) -> u64 {
    command[name].as_u64().or_else(|| command["stages"][name].as_u64()).unwrap_or_else(|| panic!("{name}: {command}"))
}

/// Waits until this number of restarts is confirmed.
async fn confirmed(api: &Api, command: u64, count: u64) -> Value {
    until("restarts are confirmed", DEADLINE, async || {
        let progress = read_command(api, command).await?;
        if number(&progress, "confirmed") >= count { Ok(progress) } else { Err(progress.to_string()) }
    })
    .await
}

/// Observes the number of deliveries in flight until it is dropped. It uses the reports of the nodes and the counters
/// of the agents.
struct Watch {
    looks: Arc<AtomicU64>,
    most: Arc<AtomicU64>,
    task: JoinHandle<()>,
}

impl Watch {
    fn begin(cluster: &Cluster, fleet: &Fleet, command: u64) -> Self {
        let (looks, most) = (Arc::<AtomicU64>::default(), Arc::<AtomicU64>::default());
        let apis: Vec<Api> = (0..cluster.size()).map(|number| cluster.api(number).clone()).collect();
        let (counted, seen, stats) = (looks.clone(), most.clone(), fleet.stats().clone());
        let task = tokio::spawn(async move {
            for api in apis.iter().cycle() {
                // The counters are read in this order, so the difference is never above the true number.
                let received = stats.get(Count::RestartsReceived);
                let busy = received.saturating_sub(stats.get(Count::RestartsDone));
                seen.fetch_max(busy, Ordering::Relaxed);
                if let Ok(progress) = read_command(api, command).await {
                    seen.fetch_max(number(&progress, "in_flight"), Ordering::Relaxed);
                    counted.fetch_add(1, Ordering::Relaxed);
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        });
        Self { looks, most, task }
    }

    /// Returns the number of reads, and the highest number of deliveries in flight.
    fn end(self) -> (u64, u64) {
        self.task.abort();
        (self.looks.load(Ordering::Relaxed), self.most.load(Ordering::Relaxed))
    }
}

/// Returns the highest number of concurrent deliveries by the timestamps of the cluster. If a delivery ends at the same
/// time as another one starts, the two are not concurrent.
fn most_at_once(deliveries: &[Delivery]) -> i64 {
    let mut changes: BTreeMap<(&str, i64), i64> = BTreeMap::new();
    for delivery in deliveries {
        let Some(sent_at) = &delivery.sent_at else { continue };
        *changes.entry((sent_at, 1)).or_default() += 1;
        if delivery.is_final() {
            *changes.entry((&delivery.since, -1)).or_default() -= 1;
        }
    }
    let mut now = 0;
    changes
        .values()
        .map(|change| {
            now += change;
            now
        })
        .max()
        .unwrap_or(0)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn rollout_keeps_its_limits_during_leader_failures() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let mut identities = enroll(&cluster, "rolling", AGENTS).await;
    let order: Vec<String> = identities.iter().map(|identity| identity.id.clone()).collect();
    let config = fleet_config(&cluster, QUICK);
    let gone: Vec<_> = GONE.into_iter().rev().map(|place| identities.remove(place)).collect();
    let gone: Vec<Agent> = gone.into_iter().map(|identity| Agent::start(config.clone(), identity, 0, None)).collect();
    let fleet = Fleet::launch(config, identities);
    let api = cluster.any().clone();
    until("all agents are active", DEADLINE, async || {
        let response = api.get("/agents/summary/status").await.map_err(|error| format!("{error:?}"))?;
        let active = response.body["data"]["connection"]["active"].as_u64();
        if active == Some(AGENTS as u64) { Ok(()) } else { Err(format!("{active:?}")) }
    })
    .await;

    let body = json!({
        "kind": "restart", "selector": {"all": true}, "max_in_flight": MAX_IN_FLIGHT, "stop_after_failures": STOP_AFTER,
    });
    let issued = cluster.any().post("/v1/commands", body).await.expect("the node responds");
    let command = issued.command.unwrap_or_else(|| panic!("{issued:?}"));
    assert_eq!(issued.success()["targets"], AGENTS);
    join_all(gone.into_iter().map(Agent::stop)).await;
    let watch = Watch::begin(&cluster, &fleet, command);

    let before = confirmed(&api, command, 100).await;
    let dead = cluster.kill_leader().await;
    cluster.node_mut(dead).start();
    assert_eq!(
        before["state"], "running",
        "the rollout ended before the leader was killed, so the run proves nothing: {before}"
    );
    confirmed(cluster.api((dead + 1) % 3), command, 250).await;

    let pause = cluster.api((dead + 1) % 3).post(&format!("/v1/commands/{command}/pause"), json!({})).await;
    pause.expect("the node responds").success();
    let paused = read_command(cluster.api((dead + 1) % 3), command).await.expect("the node reports the command");
    cluster.ready().await;
    let dead = cluster.kill_leader().await;
    cluster.node_mut(dead).start();
    let api = cluster.api((dead + 1) % 3);
    let drained = until("the deliveries in flight have ended", DEADLINE, async || {
        let progress = read_command(api, command).await?;
        if number(&progress, "queued") == 0 && number(&progress, "in_flight") < LOST {
            Ok(progress)
        } else {
            Err(progress.to_string())
        }
    })
    .await;
    assert_eq!((&drained["state"], number(&drained, "held")), (&json!("paused"), number(&paused, "held")));
    assert!(number(&drained, "held") > 100, "{drained}");
    api.post(&format!("/v1/commands/{command}/resume"), json!({})).await.expect("the node responds").success();

    let stopped = until("the rollout has stopped", DEADLINE, async || {
        let progress = read_command(api, command).await?;
        if progress["state"] == "stopped" { Ok(progress) } else { Err(progress.to_string()) }
    })
    .await;
    assert_eq!((&stopped["stopped_by"], number(&stopped, "held")), (&json!("too_many_failures"), 0), "{stopped}");
    until("the deliveries in flight have ended", EVIDENCE_DEADLINE, async || {
        let progress = read_command(api, command).await?;
        if number(&progress, "in_flight") < LOST { Ok(()) } else { Err(progress.to_string()) }
    })
    .await;
    let (looks, most) = watch.end();
    cluster.ready().await;

    let deliveries = cluster.api(dead).deliveries(command).await;
    check(&deliveries, &order);
    let at_once = most_at_once(&deliveries);
    eprintln!(
        "{looks} reads: at most {most} in flight, {at_once} by the timestamps of the deliveries; final status: {stopped}"
    );
    assert!(looks > 50 && at_once > 30, "{looks} reads and {at_once} concurrent deliveries, so the run proves nothing");
    assert!(
        most <= MAX_IN_FLIGHT && at_once <= MAX_IN_FLIGHT as i64,
        "too many deliveries in flight: {most}, {at_once}"
    );
    let stages: BTreeMap<&str, &str> = deliveries.iter().map(|delivery| (&*delivery.agent, &*delivery.stage)).collect();
    for agent in fleet.agents() {
        let received = agent.stats().get(Count::RestartsReceived);
        match stages[&*agent.identity().id] {
            "confirmed" => assert_eq!(received, 1, "agent {}", agent.identity().id),
            "cancelled" => assert_eq!(received, 0, "agent {}", agent.identity().id),
            _ => assert!(received <= 1, "agent {}", agent.identity().id),
        }
    }
    cluster.agree().await;
}

/// Checks by log index that the rollout stopped exactly at the fifth failure.
fn check(deliveries: &[Delivery], order: &[String]) {
    assert_eq!(deliveries.len(), AGENTS);
    let is_gone = |delivery: &&Delivery| GONE.iter().any(|place| order[*place] == delivery.agent);
    for delivery in deliveries.iter().filter(is_gone) {
        let why = (&*delivery.stage, delivery.reason.as_deref());
        assert_eq!((why, delivery.attempts), (("expired", Some("not_connected")), 0), "{delivery:?}");
    }
    let cancelled: Vec<&Delivery> = deliveries.iter().filter(|delivery| delivery.stage == "cancelled").collect();
    let stopped_at = cancelled.iter().map(|delivery| delivery.revision).min().expect("some deliveries were cancelled");
    assert!(cancelled.len() > 100, "{} deliveries were cancelled", cancelled.len());
    let failed = |by: u64| {
        let is_failure = |delivery: &&Delivery| matches!(&*delivery.stage, "failed" | "unproven" | "expired");
        deliveries.iter().filter(is_failure).filter(|delivery| delivery.revision <= by).count()
    };
    assert_eq!(
        (failed(stopped_at - 1), failed(stopped_at)),
        (STOP_AFTER - 1, STOP_AFTER),
        "failures at index {stopped_at}"
    );
    let last = deliveries.iter().rposition(|delivery| delivery.attempts > 0).expect("some deliveries were sent");
    assert!(
        last < GONE[STOP_AFTER - 1],
        "agent {} received its command after the fifth failure",
        deliveries[last].agent
    );
}
