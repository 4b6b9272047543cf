//! Clients that follow changes while nodes fail.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use muster_simulator::Fleet;
use muster_tests::{Api, Cluster, QUICK, Settings, WatchEvent, enroll, fleet_config, until};
use serde_json::Value;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

const AGENTS: usize = 9;

/// Selects all changes of agent sessions from the first log entry on.
const QUERY: &str = "kinds=session&from=1";

/// Follows all changes from the first log entry on. After a failure it continues at the next node. Stores the number of
/// the current node.
async fn follow(nodes: Vec<Api>, seen: Arc<Mutex<(usize, Vec<WatchEvent>)>>) {
    for number in (0..nodes.len()).cycle() {
        let last =
            seen.lock().expect("no thread panicked with the lock").1.last().map(|event: &WatchEvent| event.id.clone());
        let Ok(mut watch) = nodes[number].watch(QUERY, last.as_deref()).await else {
            tokio::task::yield_now().await;
            continue;
        };
        while let Some(event) = watch.next().await {
            let mut seen = seen.lock().expect("no thread panicked with the lock");
            seen.0 = number;
            if event.name != "start" {
                seen.1.push(event);
            }
        }
    }
}

/// Returns the node of each open session. Each epoch must occur exactly once.
fn owners(events: &[WatchEvent]) -> BTreeMap<String, String> {
    let (mut owners, mut epochs) = (BTreeMap::new(), BTreeMap::<String, u64>::new());
    for event in events {
        assert_eq!(event.name, "session", "{event:?}");
        let agent = event.data["agent"].as_str().expect("the event has an agent").to_owned();
        match event.data["epoch"].as_u64() {
            Some(epoch) => {
                let before = epochs.insert(agent.clone(), epoch).unwrap_or(0);
                assert_eq!(epoch, before + 1, "a session is missing or occurs twice: {event:?}");
                owners.insert(agent, event.data["node"].as_str().expect("the event has a node").to_owned());
            }
            None => {
                let owner = owners.remove(&agent);
                assert!(owner.is_some(), "a session ended twice: {event:?}");
            }
        }
    }
    owners
}

/// Waits until all agents are active on running nodes, and returns the node of each.
async fn listed(api: &Api, dead: Option<&str>) -> BTreeMap<String, String> {
    until("all agents are active on running nodes", DEADLINE, async || {
        let path = "/agents?status=active&q=id!=000&select=id,node_name";
        let response = api.get(path).await.map_err(|error| format!("{error:?}"))?;
        let items = response.items();
        let text = |item: &Value, field: &str| item[field].as_str().unwrap_or_default().to_owned();
        let owners: BTreeMap<_, _> = items.iter().map(|item| (text(item, "id"), text(item, "node_name"))).collect();
        let is_settled = owners.len() == AGENTS && owners.values().all(|node| Some(node.as_str()) != dead);
        if is_settled { Ok(owners) } else { Err(format!("{owners:?}")) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_resumes_on_another_node_without_gap_or_duplicate() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let (leader, term) = cluster.leader().await;
    let order = (0..cluster.size()).map(|offset| (leader + offset) % cluster.size());
    let nodes: Vec<Api> = order.clone().map(|number| cluster.api(number).clone()).collect();
    let seen = Arc::<Mutex<(usize, Vec<WatchEvent>)>>::default();
    let following = tokio::spawn(follow(nodes, Arc::clone(&seen)));

    let identities = enroll(&cluster, "watched", AGENTS).await;
    let fleet = Fleet::launch(fleet_config(&cluster, QUICK), identities);
    let before = listed(cluster.api((leader + 1) % cluster.size()), None).await;
    until("the client has received all agents", DEADLINE, async || {
        let (number, events) = seen.lock().expect("no thread panicked with the lock").clone();
        if number == 0 && owners(&events) == before { Ok(()) } else { Err(format!("on {number}: {events:?}")) }
    })
    .await;

    // The client is connected to the leader.
    let dead = cluster.node(leader).layout().name().to_owned();
    cluster.kill_as_leader(leader).await;
    let survivor = (leader + 1) % cluster.size();
    listed(cluster.api(survivor), Some(&dead)).await;
    cluster.node_mut(leader).start();
    cluster.node_ready(leader).await;
    let after = listed(cluster.api(leader), None).await;
    assert!(cluster.leader().await.1 > term);
    let delivered = until("the client has received the node of each agent", DEADLINE, async || {
        let (number, events) = seen.lock().expect("no thread panicked with the lock").clone();
        if number != 0 && owners(&events) == after { Ok(events) } else { Err(format!("on {number}: {events:?}")) }
    })
    .await;
    following.abort();
    assert!(before.values().any(|node| *node == dead), "no agent was on the killed node: {before:?}");

    // The restarted node has read all changes from its log, and must report the same events.
    let mut whole = cluster.api(leader).watch(QUERY, None).await.expect("the node responds");
    assert_eq!(whole.next().await.expect("there is an event").name, "start");
    for event in delivered {
        assert_eq!(whole.next().await, Some(event));
    }
    fleet.stop(Duration::from_secs(1)).await;
}
