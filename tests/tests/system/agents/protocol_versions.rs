//! Agents of all versions with different protocols, over TCP and UDP, with AES and Blowfish.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt;
use muster_simulator::{Agent, AgentConfig, AgentTimings, Count, Enroller, Fleet, Member, Release, Transport};
use muster_tests::{Api, Cluster, Delivery, QUICK, Settings, fleet_config, until, until_counted};
use muster_wazuh::v4::Cipher;
use serde_json::Value;

use crate::PROGRAM;
use crate::agents::group_files::all_synced;

const DEADLINE: Duration = Duration::from_secs(90);

/// Timeout for all deliveries. A delivery that was sent has 120 s to be confirmed.
const ALL_FINAL: Duration = Duration::from_secs(200);

/// Timings of agents that notice a silent node within seconds. Over UDP there is no other sign of its end.
const RESPONSIVE: AgentTimings =
    AgentTimings { time_reconnect: Duration::from_secs(6), handshake: Duration::from_secs(3), ..QUICK };

/// Starts one agent for each version, transport and cipher. They are spread over the nodes.
async fn launch_all_versions(cluster: &Cluster, prefix: &str, timings: AgentTimings) -> Fleet {
    let enrollments = cluster.layouts().map(|layout| layout.enrollment.to_string()).collect();
    let enroller = Enroller::new(enrollments).with_releases(Release::REFERENCE_VERSIONS.to_vec());
    let mut configs = Vec::new();
    for method in [Cipher::Aes, Cipher::Blowfish] {
        for transport in [Transport::Tcp, Transport::Udp] {
            for release in Release::REFERENCE_VERSIONS {
                let config = AgentConfig {
                    release,
                    transport,
                    method,
                    enroller: Some(enroller.clone()),
                    ..(*fleet_config(cluster, timings)).clone()
                };
                configs.push(config);
            }
        }
    }
    let names = (0..configs.len()).map(|number| format!("{prefix}-{number:02}"));
    let results: Vec<_> = enroller.enroll_all(names, configs.len()).collect().await;
    let mut identities: Vec<_> = results.into_iter().map(|result| result.expect("the enrollment succeeds")).collect();
    identities.sort_by(|a, b| a.name.cmp(&b.name));
    let member =
        |(index, (config, identity)): (usize, (AgentConfig, _))| Member::new(config.into(), identity, index % 3);
    Fleet::of(configs.into_iter().zip(identities).enumerate().map(member))
}

/// Describes an agent, for error messages.
fn kind(number: usize) -> String {
    let release = Release::REFERENCE_VERSIONS[number % 5].version();
    let transport = if (number / 5).is_multiple_of(2) { "TCP" } else { "UDP" };
    let cipher = if number < 10 { "AES" } else { "Blowfish" };
    format!("{release} over {transport} with {cipher}")
}

/// Waits until a node lists every agent as active, with its version. Returns the list by name.
async fn all_active(api: &Api, fleet: &Fleet) -> BTreeMap<String, Value> {
    until("all agents are active", DEADLINE, async || {
        let agents = api.all("/agents?select=id,name,status,version").await;
        let listed: BTreeMap<String, Value> = agents
            .into_iter()
            .filter(|agent| agent["id"] != "000")
            .map(|agent| (agent["name"].as_str().unwrap_or_default().to_owned(), agent))
            .collect();
        for (number, agent) in fleet.agents().iter().enumerate() {
            let seen = listed.get(agent.identity().name.as_str());
            let version = format!("Wazuh {}", Release::REFERENCE_VERSIONS[number % 5].version());
            if seen.is_none_or(|seen| seen["status"] != "active" || seen["version"] != version.as_str()) {
                return Err(format!("{} is listed as {seen:?}", kind(number)));
            }
        }
        Ok(listed)
    })
    .await
}

/// Restarts all agents and returns the command id.
async fn restart_all(api: &Api, count: usize) -> u64 {
    let response = api.put("/agents/restart").await.expect("the node responds");
    let command = response.command.unwrap_or_else(|| panic!("{response:?}"));
    assert_eq!(response.items().len(), count);
    command
}

/// Returns the deliveries of a command, by agent.
async fn deliveries(api: &Api, command: u64) -> BTreeMap<String, Delivery> {
    api.deliveries(command).await.into_iter().map(|delivery| (delivery.agent.clone(), delivery)).collect()
}

fn counts<const N: usize>(agent: &Agent, counts: [Count; N]) -> [u64; N] {
    counts.map(|count| agent.stats().get(count))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn agent_lifecycle_works_for_all_protocol_variants() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let fleet = launch_all_versions(&cluster, "kind", RESPONSIVE).await;
    let before = all_active(cluster.api(0), &fleet).await;
    assert_eq!((before.len(), fleet.agents().len()), (20, 20));

    are_restarted(&cluster, &fleet).await;
    all_active(cluster.api(2), &fleet).await;
    reconnect(&cluster, &fleet).await;
    all_active(cluster.api(0), &fleet).await;
    are_removed_and_come_back_as_new_ones(&cluster, &fleet, &before).await;
    cluster.agree().await;
}

async fn are_restarted(cluster: &Cluster, fleet: &Fleet) {
    let command = restart_all(cluster.api(1), fleet.agents().len()).await;
    until("all restarts are confirmed", DEADLINE, async || {
        let deliveries = deliveries(cluster.api(0), command).await;
        match deliveries.values().find(|delivery| delivery.stage != "confirmed") {
            None => Ok(()),
            Some(delivery) => Err(format!("{delivery:?}")),
        }
    })
    .await;
    for (number, agent) in fleet.agents().iter().enumerate() {
        until_counted(agent.stats(), Count::RestartsDone, 1).await;
        let seen = counts(agent, [Count::RestartsReceived, Count::RestartsDone, Count::RestartsDoubled]);
        assert_eq!(seen, [1, 1, 0], "{}", kind(number));
        // Agents before 4.2 send no shutdown message. Their restarts count as well.
        assert_eq!(agent.stats().get(Count::Shutdowns), u64::from(number % 5 > 1), "{}", kind(number));
    }
}

async fn reconnect(cluster: &Cluster, fleet: &Fleet) {
    let accepted: Vec<u64> = fleet.agents().iter().map(|agent| agent.stats().get(Count::Accepted)).collect();
    let response = cluster.api(2).put("/agents/reconnect").await.expect("the node responds");
    let command = response.command.unwrap_or_else(|| panic!("{response:?}"));
    for (number, agent) in fleet.agents().iter().enumerate() {
        if number % 5 < 2 {
            continue;
        }
        let id = &agent.identity().id;
        until("the agent has reconnected", DEADLINE, async || {
            match deliveries(cluster.api(1), command).await.get(id) {
                Some(delivery) if delivery.stage == "confirmed" => Ok(()),
                other => Err(format!("{}: {other:?}", kind(number))),
            }
        })
        .await;
        until_counted(agent.stats(), Count::Accepted, accepted[number] + 1).await;
        let seen = counts(agent, [Count::ReconnectsReceived, Count::Accepted, Count::StartedEvents]);
        assert_eq!(seen, [1, accepted[number] + 1, 2], "{}", kind(number));
    }
    // Agents before 4.3 do not know the reconnect command and ignore it.
    for (number, agent) in fleet.agents().iter().enumerate().filter(|(number, _)| number % 5 < 2) {
        let seen = counts(agent, [Count::ReconnectsReceived, Count::Accepted]);
        assert_eq!(seen, [0, accepted[number]], "{}", kind(number));
        assert_eq!(agent.stats().online(), 1, "{}", kind(number));
    }
}

async fn are_removed_and_come_back_as_new_ones(cluster: &Cluster, fleet: &Fleet, before: &BTreeMap<String, Value>) {
    let old: BTreeSet<&str> = before.values().map(|agent| agent["id"].as_str().expect("the id is a string")).collect();
    let list: Vec<&str> = old.iter().copied().collect();
    let path = format!("/agents?agents_list={}&status=all&older_than=0s&purge=true", list.join(","));
    cluster.api(0).delete(&path).await.expect("the node responds").success();
    let started: Vec<u64> = fleet.agents().iter().map(|agent| agent.stats().get(Count::StartedEvents)).collect();
    // Every node refuses a removed agent. The agent then enrolls again and gets a new id.
    for (number, agent) in fleet.agents().iter().enumerate() {
        let stats = agent.stats();
        let renewed = stats.until(|stats| stats.get(Count::Reenrolled) >= 1 && stats.online() == 1);
        let renewed = tokio::time::timeout(DEADLINE, renewed).await;
        assert!(renewed.is_ok(), "{}: {:?}", kind(number), counts(agent, [Count::Reenrolled, Count::Refused]));
        assert_eq!(stats.get(Count::StartedEvents), started[number], "{}", kind(number));
    }
    let after = all_active(cluster.api(1), fleet).await;
    assert_eq!(after.len(), 20);
    let new: BTreeSet<&str> = after.values().map(|agent| agent["id"].as_str().expect("the id is a string")).collect();
    assert!(new.is_disjoint(&old), "{new:?} {old:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn group_files_reach_all_protocol_variants_once() {
    let cluster = Cluster::start(PROGRAM, Settings::new().with_group_files()).await;
    let conf = "<agent_config>\n  <labels><label key=\"env\">prod</label></labels>\n</agent_config>\n";
    let response = cluster.api(1).put_text("/groups/default/configuration", "application/xml", conf).await;
    response.expect("the node responds").success();
    let fleet = launch_all_versions(&cluster, "taker", RESPONSIVE).await;
    all_active(cluster.api(0), &fleet).await;
    for (number, agent) in fleet.agents().iter().enumerate() {
        // Agents from 4.14 on reload without a new connection. Older agents restart by themselves, without a command.
        let (done, not) =
            if number % 5 == 4 { (Count::Reloads, Count::SelfRestarts) } else { (Count::SelfRestarts, Count::Reloads) };
        let taken = tokio::time::timeout(DEADLINE, agent.stats().until(|stats| stats.get(done) == 1)).await;
        let seen = counts(agent, [Count::Pushes, Count::PushesTaken, Count::PushesRefused, done, not]);
        assert!(taken.is_ok() && seen[4] == 0, "{}: {seen:?}", kind(number));
    }
    all_synced(&cluster).await;
    // Another push would have arrived during this number of keepalives.
    let enough: Vec<u64> = fleet.agents().iter().map(|agent| agent.stats().get(Count::Keepalives) + 10).collect();
    for (number, agent) in fleet.agents().iter().enumerate() {
        let more = agent.stats().until(|stats| stats.get(Count::Keepalives) >= enough[number]);
        tokio::time::timeout(DEADLINE, more).await.expect("the agent sends keepalives");
        let seen = counts(agent, [Count::Pushes, Count::PushesRefused, Count::RestartsReceived]);
        assert_eq!(seen, [1, 0, 0], "{}", kind(number));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn agents_of_a_killed_node_move_without_a_double_restart() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    // The long reaction time allows the test to kill the node between the command and its effect.
    let timings = AgentTimings { reaction: Duration::from_secs(4), ..RESPONSIVE };
    let fleet = launch_all_versions(&cluster, "orphan", timings).await;
    all_active(cluster.api(0), &fleet).await;
    let (victim, witness) = (1, 2);
    let orphans: Vec<&Agent> = fleet.agents().iter().filter(|agent| agent.stats().server() == Some(victim)).collect();
    assert!(orphans.len() >= 6, "{}", orphans.len());

    let command = restart_all(cluster.api(witness), fleet.agents().len()).await;
    let raft_status = orphans[0].stats().until(|stats| stats.get(Count::RestartsReceived) == 1);
    tokio::time::timeout(DEADLINE, raft_status).await.expect("the agent receives the restart command");
    cluster.node_mut(victim).kill().await;
    let in_flight = |agent: &&&Agent| counts(agent, [Count::RestartsReceived, Count::RestartsDone]) == [1, 0];
    let interrupted = orphans.iter().filter(in_flight).count();
    assert!(interrupted > 0, "no restart was in progress, so the run proves nothing");

    until("the agents of the killed node are connected to others", DEADLINE, async || {
        for agent in &orphans {
            let (server, online) = (agent.stats().server(), agent.stats().online());
            if online != 1 || server == Some(victim) {
                return Err(format!("{}: {online} at {server:?}", agent.identity().id));
            }
        }
        Ok(())
    })
    .await;
    let open = ["queued", "sent", "acknowledged", "confirmed"];
    for delivery in deliveries(cluster.api(witness), command).await.values() {
        assert!(open.contains(&&*delivery.stage), "neither confirmed nor open: {delivery:?}");
    }

    let ended = until("all deliveries have ended", ALL_FINAL, async || {
        let deliveries = deliveries(cluster.api(witness), command).await;
        match deliveries.values().find(|delivery| !delivery.is_final()) {
            None => Ok(deliveries),
            Some(delivery) => Err(format!("{delivery:?}")),
        }
    })
    .await;
    for (number, agent) in fleet.agents().iter().enumerate() {
        let delivery = &ended[&agent.identity().id];
        until_counted(agent.stats(), Count::RestartsDone, agent.stats().get(Count::RestartsReceived)).await;
        let [received, done, doubled] =
            counts(agent, [Count::RestartsReceived, Count::RestartsDone, Count::RestartsDoubled]);
        assert_eq!((received, doubled), (done, 0), "{}: {delivery:?}", kind(number));
        // The node may have ended before it wrote the command. Nothing can prove that, so the command must not be sent
        // again.
        let expected = if delivery.stage == "confirmed" { 1 } else { 0 };
        assert_eq!(received, expected, "{}: {delivery:?}", kind(number));
        assert!(matches!(&*delivery.stage, "confirmed" | "unproven"), "{}: {delivery:?}", kind(number));
    }
    cluster.node_mut(victim).start();
    cluster.ready().await;
    cluster.agree().await;
}
