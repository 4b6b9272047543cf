//! A single host, and two hosts with a witness.

use std::net::{TcpListener, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{Enroller, Fleet, Member};
use muster_test_support::load;
use muster_tests::{Api, Cluster, QUICK, Settings, enroll_with, fleet_config, until};
use serde_json::{Value, json};
use tokio::net::UnixDatagram;
use tokio_util::task::AbortOnDropHandle;

use crate::PROGRAM;
use crate::cluster::membership::{done, muster_cluster};

const DEADLINE: Duration = Duration::from_secs(60);

const AGENTS: u64 = 12;

/// Number of the witness.
const WITNESS: usize = 2;

/// Returns settings with which the disk of this machine is no problem.
fn settings() -> Settings {
    Settings::new().with("notify.disk_space", "0B")
}

/// Gives a node a receiver for its events, which reads them until it is dropped.
fn with_analysis(cluster: &Cluster, number: usize) -> AbortOnDropHandle<()> {
    cluster.configure(number, None, |settings| settings.with("events.socket", "queue"));
    let socket = UnixDatagram::bind(cluster.node(number).layout().dir.join("queue")).expect("the path is free");
    AbortOnDropHandle::new(tokio::spawn(async move { while socket.recv(&mut [0; 1024]).await.is_ok() {} }))
}

async fn read(api: &Api, path: &str) -> Result<Value, String> {
    let response = api.get(path).await.map_err(|error| format!("{error:?}"))?;
    if response.status == 200 { Ok(response.body) } else { Err(format!("{response:?}")) }
}

/// Returns a field of each member.
async fn of_members(api: &Api, field: &str) -> Result<Vec<Value>, String> {
    let members = read(api, "/v1/cluster/members").await?;
    Ok(members["members"].as_array().into_iter().flatten().map(|member| member[field].clone()).collect())
}

/// Waits until every node has reported its facts, and no problem is listed.
async fn until_healthy(api: &Api) {
    until("all nodes have reported, and there is no problem", DEADLINE, async || {
        let impact = read(api, "/v1/cluster/impact").await?.to_string();
        if impact.contains("has just started") {
            return Err(impact);
        }
        let problems = read(api, "/v1/problems").await?;
        let is_from_load = |problem: &Value| load::explains(problem["kind"].as_str(), problem["detail"].as_str());
        if problems["problems"].as_array().is_some_and(|listed| listed.iter().all(is_from_load)) {
            Ok(())
        } else {
            Err(problems.to_string())
        }
    })
    .await;
}

/// Waits until all agents are active, and none is on the witness or on the lost node.
async fn until_active(api: &Api, lost: usize) {
    until("all agents are active beside a running manager", DEADLINE, async || {
        let active: Vec<u64> = of_members(api, "active_agents").await?.iter().filter_map(Value::as_u64).collect();
        assert_eq!(active[WITNESS], 0, "agents are on the witness");
        if active[lost] == 0 && active.iter().sum::<u64>() == AGENTS { Ok(()) } else { Err(format!("{active:?}")) }
    })
    .await;
}

/// Starts two nodes with receivers for events, and a witness that leads. Half of the agents connect to each node. They
/// also know the address of the witness.
async fn start_with_witness() -> (Cluster, Fleet, [AbortOnDropHandle<()>; 2]) {
    let mut cluster = Cluster::prepare(PROGRAM, settings());
    let receivers = [0, 1].map(|number| with_analysis(&cluster, number));
    cluster.configure(WITNESS, None, |settings| settings.with("node.witness", true));
    (0..3).for_each(|number| cluster.node_mut(number).start());
    cluster.ready().await;
    cluster.at_newest_level().await;
    cluster.transfer_leadership(WITNESS).await;
    let identities = enroll_with(&enroller(&cluster, 0), "agent", AGENTS as usize).await;
    let config = fleet_config(&cluster, QUICK);
    let members = identities.into_iter().zip([0, 1].into_iter().cycle());
    let fleet = Fleet::of(members.map(|(identity, first)| Member::new(Arc::clone(&config), identity, first)));
    until_active(cluster.api(WITNESS), WITNESS).await;
    until_healthy(cluster.api(WITNESS)).await;
    (cluster, fleet, receivers)
}

fn enroller(cluster: &Cluster, number: usize) -> Enroller {
    Enroller::new(vec![cluster.node(number).layout().enrollment.to_string()])
}

#[tokio::test(flavor = "multi_thread")]
async fn witness_is_no_place_for_agents() {
    let (cluster, _fleet, _receivers) = start_with_witness().await;
    let (api, layout) = (cluster.api(WITNESS), cluster.node(WITNESS).layout());
    for address in [layout.channel, layout.enrollment] {
        assert!(TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok(), "{address} is in use");
    }
    until("the witness drains", DEADLINE, async || {
        let since = of_members(api, "draining_since").await?;
        if since[WITNESS].is_string() { Ok(()) } else { Err(format!("{since:?}")) }
    })
    .await;
    assert_eq!(of_members(api, "surplus_agents").await.unwrap(), [0, 0, 0]);
    let undone = api.delete("/v1/cluster/members/3/draining").await.expect("a response");
    assert_eq!(undone.status, 409, "{undone:?}");

    // An overloaded node is `degraded` for a while.
    until("the status shows the witness and three voters", DEADLINE, async || {
        let status = done(&cluster, 0, &["status"]).await;
        let marked: Vec<_> = status.lines().filter(|line| line.ends_with("running (witness)")).collect();
        let is_complete = matches!(marked[..], [row] if row.contains("node-3"))
            && status.ends_with("voters: 3 of 3 reachable, tolerates 1 failure\n");
        if is_complete { Ok(()) } else { Err(status) }
    })
    .await;
    done(&cluster, WITNESS, &["impact"]).await;

    for asked in [0, WITNESS] {
        let command = read(cluster.api(asked), "/v1/agents/add-command?system=debian").await.unwrap();
        let ports: Vec<_> = command["servers"].as_array().unwrap().iter().map(|one| one["port"].clone()).collect();
        assert_eq!(ports, [0, 1].map(|number| cluster.node(number).layout().channel.port()), "{command}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn two_hosts_and_a_witness_survive_each_loss() {
    let (mut cluster, fleet, _receivers) = start_with_witness().await;
    let ids: Vec<_> = fleet.agents().iter().map(|agent| agent.identity().id.to_string()).collect();
    for (lost, survivor) in [(0, 1), (1, 0), (WITNESS, 0)] {
        cluster.transfer_leadership(WITNESS).await;
        cluster.node_mut(lost).kill().await;
        let api = cluster.api(if lost == WITNESS { survivor } else { WITNESS });
        until_active(api, lost).await;
        enroll_with(&enroller(&cluster, survivor), &format!("without-{lost}"), 1).await;
        let restart = api.put(&format!("/agents/restart?agents_list={}", ids.join(","))).await.expect("a response");
        let command = restart.command.unwrap_or_else(|| panic!("{restart:?}"));
        until("all restarts are confirmed", DEADLINE, async || {
            let deliveries = api.deliveries(command).await;
            let confirmed = deliveries.iter().filter(|delivery| delivery.stage == "confirmed").count();
            if confirmed == ids.len() { Ok(()) } else { Err(format!("{deliveries:?}")) }
        })
        .await;
        until("the loss is a problem", DEADLINE, async || {
            let problems = read(api, "/v1/problems").await?.to_string();
            if problems.contains("lost_node") { Ok(()) } else { Err(problems) }
        })
        .await;
        if lost != WITNESS {
            check_stand_in(api, survivor, &ids[0]).await;
            let drained = api.put(&format!("/v1/cluster/members/{}/draining", survivor + 1)).await.expect("a response");
            assert!(drained.body.to_string().contains("no other node takes agents"), "{drained:?}");
        }
        cluster.node_mut(lost).start();
        cluster.node_ready(lost).await;
        until_healthy(cluster.api(WITNESS)).await;
        until_active(cluster.api(WITNESS), WITNESS).await;
    }
    cluster.transfer_leadership(WITNESS).await;
    let before = of_members(cluster.api(WITNESS), "generation").await.expect("the witness responds");
    assert_eq!(cluster.api(WITNESS).put("/cluster/restart").await.expect("a response").status, 202);
    until("all nodes have restarted", DEADLINE * 2, async || {
        let after = of_members(cluster.api(0), "generation").await?;
        if before.iter().zip(&after).all(|(old, new)| old != new) { Ok(()) } else { Err(format!("{after:?}")) }
    })
    .await;
    until_active(cluster.api(0), WITNESS).await;
}

/// Checks that a witness that leads sends the requests for a manager to this node.
async fn check_stand_in(witness: &Api, number: usize, agent: &str) {
    let name = json!(format!("node-{}", number + 1));
    let master = read(witness, "/cluster/nodes?type=master").await.expect("the witness responds");
    assert_eq!(master["data"]["affected_items"][0]["name"], name, "{master}");
    // Only a node with an analysis daemon replies that its manager has the data. The witness would report no failure.
    let scans = format!("/syscheck/{agent}");
    for (path, id) in [("/manager/configuration/validation", name.clone()), ("/rules", name), (&scans, json!(agent))] {
        let response = read(witness, path).await.expect("the witness responds");
        let failure = &response["data"]["failed_items"][0];
        assert_eq!((&failure["error"]["code"], &failure["id"][0]), (&json!(3098), &id), "{path}: {response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn single_host_has_no_standing_problem() {
    let mut cluster = Cluster::prepare(PROGRAM, settings().single());
    let _receiver = with_analysis(&cluster, 0);
    cluster.node_mut(0).start();
    cluster.ready().await;
    until_healthy(cluster.api(0)).await;
    let status = done(&cluster, 0, &["status"]).await;
    assert!(status.ends_with("voters: 1 of 1 reachable, no fault tolerance\n"), "{status}");
    let impact = done(&cluster, 0, &["impact"]).await;
    assert!(impact.contains("loses its quorum") && impact.contains("a single host has no fault tolerance"), "{impact}");

    // With a second node, the operator expects more. That remains so after its removal.
    let second = cluster.join();
    done(&cluster, 0, &["add", "--node", "2", "--peer-address", &cluster.node(second).layout().peers.to_string()])
        .await;
    let problems = read(cluster.api(0), "/v1/problems").await.unwrap().to_string();
    assert!(problems.contains("too_few_voters"), "{problems}");
    assert_eq!(muster_cluster(&cluster, 0, &["impact"]).await.status.code(), Some(2));
    done(&cluster, 0, &["remove", "--node", "2", "--yes"]).await;
    until("the cluster still depends on its host", DEADLINE, async || {
        // The removal ends all logins a moment later.
        let output = muster_cluster(&cluster, 0, &["impact"]).await;
        if output.status.code() == Some(2) { Ok(()) } else { Err(format!("{output:?}")) }
    })
    .await;
}
