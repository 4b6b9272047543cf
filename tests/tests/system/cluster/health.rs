//! Hosts that fail without stopping: what the other nodes say about them, and whether that is true.

mod diagnostics;
pub(super) mod site;

use std::time::{Duration, Instant};

use muster_tests::{Cluster, Settings, enroll, until};
use serde_json::{Value, json};

use self::site::{Fault, Site, start_through};
use super::membership::done;
use crate::PROGRAM;
use crate::load::Writers;

const DEADLINE: Duration = Duration::from_secs(60);

/// Time in which all other nodes must name a fault.
const NAMED_WITHIN: Duration = Duration::from_secs(30);

/// Each fault with its cause in the verdict, its problem, words of that problem, and whether another node may still fail.
const CASES: [(Fault, &str, &str, &str, bool); 9] = [
    (Fault::FullAlertsDisk, "alerts_disk_full", "alerts_disk_full", "cannot write alerts", true),
    (Fault::FullDataDisk, "disk_full", "low_disk_space", "less free space than raft.disk_reserve", false),
    (Fault::ExpiredCertificate, "peer_certificate", "unhealthy_node", "expired", false),
    (Fault::HungSync, "log_stalled", "unhealthy_node", "cannot sync its log", false),
    (Fault::SlowSync, "slow_disk", "slow_disk", "a sync takes", true),
    (Fault::UnresolvableName, "peer_name", "unhealthy_node", "cannot resolve", false),
    (Fault::DeadAnalysisd, "analysis_down", "manager_interface", "Cannot send events", true),
    (Fault::ClosedResponseSocket, "response_socket_closed", "manager_interface", "next active response", true),
    (Fault::Overload, "overloaded", "unhealthy_node", "is overloaded", true),
];

/// Returns the verdicts of all members, as a node knows them.
async fn verdicts(cluster: &Cluster, asked: usize) -> Result<Vec<Value>, String> {
    let status = cluster.raft(asked).await?;
    Ok((0..cluster.size()).map(|node| status["members"][node]["health"].clone()).collect())
}

async fn problems(cluster: &Cluster, asked: usize) -> Result<Vec<Value>, String> {
    let response = cluster.api(asked).get("/v1/problems").await.map_err(|error| format!("{error:?}"))?;
    response.body["problems"].as_array().cloned().ok_or_else(|| format!("{response:?}"))
}

/// A busy test machine may be slow, but every node on it must be able to vote and to raise alerts.
fn works(health: &Value) -> bool {
    // The stand-in for the manager has neither of these interfaces.
    let expected =
        ["database", "router", "database, router"].map(|names| format!("has broken manager interfaces: {names}"));
    let is_expected = |fault: &Value| expected.iter().any(|detail| fault["detail"] == *detail);
    let mut of_alerts = health["faults"].as_array().into_iter().flatten().filter(|fault| fault["duty"] == "alerts");
    let [votes, alerts] = ["voting", "alerts"].map(|duty| health[duty] == "ok" || health[duty] == "degraded");
    votes && alerts && of_alerts.all(is_expected)
}

/// Checks that a node names this cause for the victim, and blames no other node.
async fn names(cluster: &Cluster, asked: usize, victim: usize, cause: &str) -> Result<(), String> {
    let all = verdicts(cluster, asked).await?;
    let is_named = all[victim]["faults"].as_array().into_iter().flatten().any(|fault| fault["cause"] == cause);
    let is_right = is_named && (0..all.len()).all(|node| node == victim || works(&all[node]));
    if is_right { Ok(()) } else { Err(format!("node {} says {}", asked + 1, json!(all))) }
}

async fn until_healthy(cluster: &mut Cluster) {
    cluster.ready().await;
    for asked in 0..cluster.size() {
        until("all nodes are healthy", DEADLINE, async || {
            let all = verdicts(cluster, asked).await?;
            if all.iter().all(works) { Ok(()) } else { Err(json!(all).to_string()) }
        })
        .await;
    }
}

async fn write(cluster: &Cluster, via: usize, group: &str) {
    cluster.api(via).post("/groups", json!({ "group_id": group })).await.expect("a response").success();
}

async fn check_all_faults(on_leader: bool) {
    let mut site = Site::start().await;
    for (fault, cause, kind, words, is_tolerated) in CASES {
        until_healthy(&mut site.cluster).await;
        let victim = (site.cluster.leader().await.0 + usize::from(!on_leader)) % 3;
        // If a follower has the fault, `killed` is the leader.
        let (survivor, killed) = ((victim + 1) % 3, (victim + 2) % 3);
        site.inject(fault, victim).await;
        let (began, name) = (Instant::now(), site.cluster.node(victim).layout().name());
        let is_its_problem = |problem: &Value| {
            problem["kind"] == kind && problem["node"] == name && problem["detail"].to_string().contains(words)
        };
        let tolerance = if is_tolerated { "tolerates 1 failure\n" } else { "no fault tolerance\n" };
        until(&format!("the other nodes name {fault:?} on {name}"), NAMED_WITHIN, async || {
            for asked in [survivor, killed] {
                names(&site.cluster, asked, victim, cause).await?;
                let listed = problems(&site.cluster, asked).await?;
                listed.iter().find(|problem| is_its_problem(problem)).ok_or_else(|| json!(listed).to_string())?;
            }
            let status = done(&site.cluster, survivor, &["status"]).await;
            if status.ends_with(tolerance) { Ok(()) } else { Err(status) }
        })
        .await;
        println!("{fault:?} was named after {:.1?}", began.elapsed());
        until(&format!("the archive names {fault:?}"), DEADLINE, async || {
            let archive = diagnostics::archive(&site.cluster, survivor).await;
            let summary = &archive["summary.txt"];
            let names_it = |line: &str| line.contains(kind) && line.contains(&name) && line.contains(words);
            if summary.lines().any(names_it) { Ok(()) } else { Err(summary.clone()) }
        })
        .await;

        let disk = &verdicts(&site.cluster, survivor).await.expect("a status")[survivor]["disk"];
        assert_eq!(disk["total_bytes"], 288 << 20);

        if is_tolerated {
            site.cluster.node_mut(killed).kill().await;
        }
        write(&site.cluster, survivor, cause).await;
        if is_tolerated {
            site.cluster.node_mut(killed).start();
        } else if fault == Fault::ExpiredCertificate && on_leader {
            // The restarted follower cannot connect to the leader, and must not get the blame for that.
            site.cluster.node_mut(killed).kill().await;
            site.cluster.node_mut(killed).start();
            for asked in [killed, survivor] {
                until("the leader has the blame", DEADLINE, async || names(&site.cluster, asked, victim, cause).await)
                    .await;
            }
        }
        site.heal(fault, victim).await;
    }
    until_healthy(&mut site.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn every_other_node_names_the_fault_of_a_leader() {
    check_all_faults(true).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn every_other_node_names_the_fault_of_a_follower() {
    check_all_faults(false).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn healthy_cluster_under_load_raises_no_problem() {
    let cluster = Cluster::start(PROGRAM, Settings::new().with("events.allow_no_receiver", true)).await;
    let (writers, began) = (Writers::start(&cluster, "load"), Instant::now());
    // Every grace time of a health check is shorter.
    until("the load has run for 20 s", 2 * DEADLINE, async || {
        for asked in 0..cluster.size() {
            assert_eq!(problems(&cluster, asked).await, Ok(Vec::new()));
        }
        let written = writers.acknowledged();
        if began.elapsed().as_secs() >= 20 && written >= 100 { Ok(()) } else { Err(format!("{written} writes")) }
    })
    .await;
    writers.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn cluster_works_with_slow_disks() {
    let mut cluster = Cluster::prepare(PROGRAM, Settings::new().with_production_timings());
    start_through(&mut cluster, r#"FAILPOINTS='store::sync=sleep(1200)' exec "$@""#);
    cluster.ready().await;
    assert_eq!(enroll(&cluster, "before", 8).await.len(), 8);
    until("the problems name all three disks", DEADLINE, async || {
        let listed = problems(&cluster, 0).await?;
        let slow = listed.iter().filter(|problem| problem["kind"] == "slow_disk");
        if slow.count() == 3 { Ok(()) } else { Err(json!(listed).to_string()) }
    })
    .await;
    cluster.kill_leader().await;
    assert_eq!(enroll(&cluster, "after", 8).await.len(), 8);
}
