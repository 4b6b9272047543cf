//! What a host still does while other hosts are down, and what it does while its own manager is down.

use muster_simulator::Count;
use muster_tests::{Tmpfs, until_counted};
use muster_wazuh::v4::ClientKeyLine;

use super::*;

/// Writes an active response for the agents that `recipient` names, as the analysis daemon does.
async fn respond(host: &Host, recipient: &str, word: &str) {
    let datagram = format!(r#"(local_source) [] {recipient} {{"command":"firewall-drop0","word":"{word}"}}"#);
    host.connect("ar").send(datagram.as_bytes()).await.expect("the node reads the socket");
}

/// Returns the words of the responses that arrive before the one with this word.
async fn words_before(received: &mut UnboundedReceiver<ReceivedResponse>, last: &str) -> Vec<String> {
    let mut words = Vec::new();
    loop {
        let next = timeout(DEADLINE, received.recv()).await.unwrap_or_else(|_| panic!("`{last}` does not arrive"));
        let command: Value = serde_json::from_slice(&next.expect("the agent runs").command).expect("JSON");
        match command["word"].as_str().expect("a word") {
            word if word == last => return words,
            word => words.push(word.to_owned()),
        }
    }
}

/// Waits until the cluster lists this number of triggered responses as written, or more.
async fn until_recorded(cluster: &Cluster, node: usize, expected: usize) {
    until("the responses are recorded", DEADLINE, async || {
        let get = async |path: &str| cluster.api(node).get(path).await.map_err(|error| format!("{error:?}"));
        let (commands, mut written) = (get("/v1/commands?triggered=true").await?.body, 0);
        for command in commands["commands"].as_array().into_iter().flatten() {
            let command = get(&format!("/v1/commands/{}", command["id"])).await?.body;
            written += usize::from(command["deliveries"][0]["stage"] == "written");
        }
        if written >= expected { Ok(()) } else { Err(commands.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn lone_node_sends_responses_once_and_records_them_later() {
    let (mut cluster, hosts) = start(Settings::new(), |_| {}).await;
    let (lone, _) = cluster.leader().await;
    let (agent, mut received) = web_01(&cluster, lone).await;
    let others = [1, 2].map(|step| (lone + step) % 3);
    for node in others {
        cluster.node_mut(node).kill().await;
    }
    // The leader has not noticed its loss. It puts the broadcast into its log, which commits it after the outage.
    respond(&hosts[lone], "ANN (null)", "unknown").await;
    respond(&hosts[lone], "NRN 001", "named").await;
    let mut words = words_before(&mut received, "named").await;
    until("the node has no leader", DEADLINE, async || {
        let raft = cluster.raft(lone).await?;
        if raft["leader"].is_null() { Ok(()) } else { Err(raft.to_string()) }
    })
    .await;
    respond(&hosts[lone], "ANN (null)", "broadcast").await;
    words.extend(words_before(&mut received, "broadcast").await);

    cluster.node_mut(others[0]).start();
    until_recorded(&cluster, lone, 2).await;
    // The next one goes through the log to all active agents, behind all that the outage has left there.
    owner_of(cluster.api(lone), &agent, &[format!("node-{}", lone + 1)]).await;
    respond(&hosts[lone], "ANN (null)", "last").await;
    words.extend(words_before(&mut received, "last").await);
    assert!(words.is_empty() || words == ["unknown"], "{words:?}");
}

/// Registers an agent in a group with a file. Then it kills all nodes, and starts only the first one.
async fn reboot_alone(cluster: &mut Cluster) -> ClientKeyLine {
    let identity = enroll(cluster, "web", 1).await.remove(0);
    let upload = cluster.api(0).put_text(
        "/groups/default/configuration",
        "application/xml",
        "<agent_config>\n</agent_config>\n",
    );
    upload.await.expect("a response").success();
    cluster.api(0).put("/agents/001/group/default").await.expect("a response").success();
    cluster.agree().await;
    // A node stores its commit index with the next entry.
    enroll(cluster, "later", 1).await;
    cluster.agree().await;
    for node in 0..3 {
        cluster.node_mut(node).kill().await;
    }
    cluster.node_mut(0).start();
    identity
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn rebooted_node_serves_its_manager_without_a_quorum() {
    const ROW: &str = "SELECT connection_status, version IS NOT NULL AS has_version FROM agent WHERE id = 1";
    let (mut cluster, hosts) = start(Settings::new(), |_| {}).await;
    let identity = reboot_alone(&mut cluster).await;
    let event = format!("1:[001] ({}) any->/var/log/a:attack", identity.name);
    let (responses, mut received) = unbounded_channel();
    let config = AgentConfig { responses: Some(responses), ..(*fleet_config(&cluster, QUICK)).clone() };
    let agent = Agent::start(Arc::new(config), identity, 0, None);
    hosts[0].until_rows(ROW, json!([{ "connection_status": "active", "has_version": 1 }])).await;
    agent.send_event("1:/var/log/a:attack");
    until_event(&hosts, &event).await;
    for (recipient, word) in [("NRN 001", "named"), ("ANN (null)", "broadcast")] {
        respond(&hosts[0], recipient, word).await;
        assert_eq!(words_before(&mut received, word).await, [""; 0]);
    }

    cluster.node_mut(1).start();
    until_recorded(&cluster, 0, 2).await;
    owner_of(cluster.api(0), &agent, &["node-1".to_owned()]).await;
    respond(&hosts[0], "ANN (null)", "last").await;
    assert_eq!(words_before(&mut received, "last").await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn rebooted_node_pushes_group_files_without_a_quorum() {
    let (mut cluster, _hosts) = start(Settings::new().with_group_files(), |_| {}).await;
    let identity = reboot_alone(&mut cluster).await;
    let agent = Agent::start(fleet_config(&cluster, QUICK), identity, 0, None);
    until_counted(agent.stats(), Count::PushesTaken, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn agents_leave_a_dead_analysis_daemon_and_return() {
    let settings = Settings::new().with("agents.failover_after", "2s").with("agents.return_after", "1s");
    let (cluster, hosts) = start(settings, |_| {}).await;
    let (api, all_servers) = (cluster.api(0), fleet_config(&cluster, QUICK));
    let one_server = AgentConfig { servers: all_servers.servers[..1].to_vec(), ..(*all_servers).clone() };
    let mut identities = enroll(&cluster, "web", 2).await;
    // It has the lower id, so the node decides about it first.
    identities.sort_by(|one, other| one.id.cmp(&other.id));
    let bound = Agent::start(Arc::new(one_server), identities.remove(0), 0, None);
    let free = Agent::start(all_servers, identities.remove(0), 0, None);
    let names = [1, 2, 3].map(|number| format!("node-{number}"));
    for agent in [&bound, &free] {
        owner_of(api, agent, &names[..1]).await;
    }

    hosts[0].reader.abort();
    owner_of(api, &free, &names[1..]).await;
    free.send_event("1:/var/log/a:attack");
    let identity = free.identity();
    until_event(&hosts[1..], &format!("1:[{}] ({}) any->/var/log/a:attack", identity.id, identity.name)).await;
    owner_of(api, &bound, &names[..1]).await;
    assert_eq!([Count::ReconnectsReceived, Count::Refused].map(|count| bound.stats().get(count)), [0, 0]);

    let socket = hosts[0].home.join("queue/sockets/queue");
    fs::remove_file(&socket).expect("the file of the dead daemon stays");
    let _daemon = UnixDatagram::bind(&socket).expect("a socket");
    owner_of(api, &free, &names[..1]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn full_alerts_disk_holds_events_and_moves_agents() {
    let disk = Tmpfs::mount(1);
    let (cluster, hosts) = start(Settings::new().with("agents.return_after", "1s"), |_| {}).await;
    std::os::unix::fs::symlink(disk.path(), hosts[0].home.join("logs")).expect("a link");
    let (api, all_servers) = (cluster.api(0), fleet_config(&cluster, QUICK));
    let one_server = AgentConfig { servers: all_servers.servers[..1].to_vec(), ..(*all_servers).clone() };
    let mut identities = enroll(&cluster, "web", 2).await;
    let bound = Agent::start(Arc::new(one_server), identities.remove(0), 0, None);
    let free = Agent::start(all_servers, identities.remove(0), 0, None);
    let names = [1, 2, 3].map(|number| format!("node-{number}"));
    for agent in [&bound, &free] {
        owner_of(api, agent, &names[..1]).await;
    }

    // A node takes agents only after it has been able to raise alerts for 30 s, and these nodes have just started.
    disk.fill(0);
    let has_left = free.stats().until(|stats| stats.server() != Some(0));
    timeout(DEADLINE, has_left).await.expect("the agent leaves the full host");
    owner_of(api, &free, &names[1..]).await;
    let [held, moved] = [&bound, &free].map(|agent| {
        agent.send_event("1:/var/log/a:attack");
        format!("1:[{}] ({}) any->/var/log/a:attack", agent.identity().id, agent.identity().name)
    });
    until_event(&hosts[1..], &moved).await;
    owner_of(api, &bound, &names[..1]).await;
    assert_eq!(hosts[0].count(&held), 0, "the analysis daemon would lose the alert");

    disk.clear();
    until_event(&hosts[..1], &held).await;
    owner_of(api, &free, &names[..1]).await;
}
