//! Nodes beside substitutes for the daemons of a Wazuh manager. `make real-wazuh` uses the real ones.

mod database;
mod outages;

use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use muster_simulator::{Agent, AgentConfig, ReceivedResponse};
use muster_tests::{Cluster, QUICK, Settings, enroll, fleet_config, until};
use serde_json::{Value, json};
use tokio::net::UnixDatagram;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use self::database::Database;
use crate::PROGRAM;
use crate::agents::agent_queries::owner_of;

const DEADLINE: Duration = Duration::from_secs(60);

const RECORDINGS: &str = include_str!("../../../../crates/manager/tests/vectors/manager-host.json");

/// Returns the messages of a recorded exchange with the real programs.
fn recording(id: &str) -> Vec<String> {
    let all: Value = serde_json::from_str(RECORDINGS).expect("JSON");
    let found = all["recordings"].as_array().and_then(|all| all.iter().find(|recording| recording["id"] == id));
    let messages = found.and_then(|recording| recording["messages"].as_array()).expect("the recording exists");
    messages.iter().map(|message| message["text"].as_str().expect("a text").to_owned()).collect()
}

/// The manager beside one node.
struct Host {
    home: PathBuf,
    database: Database,
    /// Datagrams that its analysis daemon has read.
    events: Arc<Mutex<Vec<String>>>,
    /// The analysis daemon. Its socket closes when it ends.
    reader: AbortOnDropHandle<()>,
}

impl Host {
    fn start(home: PathBuf) -> Self {
        for folder in ["etc/shared", "queue/alerts", "queue/db", "queue/sockets"] {
            fs::create_dir_all(home.join(folder)).expect("a folder");
        }
        let mut database = Database::new(&home.join("queue/db/wdb"));
        database.start();
        let socket = UnixDatagram::bind(home.join("queue/sockets/queue")).expect("a socket");
        let events = Arc::new(Mutex::new(Vec::new()));
        let read = Arc::clone(&events);
        let reader = tokio::spawn(async move {
            let mut buffer = vec![0; 65_536];
            while let Ok(length) = socket.recv(&mut buffer).await {
                let event = String::from_utf8_lossy(&buffer[..length]);
                read.lock().expect("no panic").push(event.trim_end_matches('\0').to_owned());
            }
        });
        Self { home, database, events, reader: AbortOnDropHandle::new(reader) }
    }

    fn keys(&self) -> String {
        fs::read_to_string(self.home.join("etc/client.keys")).unwrap_or_default()
    }

    fn count(&self, event: &str) -> usize {
        self.events.lock().expect("no panic").iter().filter(|read| *read == event.trim_end_matches('\0')).count()
    }

    fn connect(&self, socket: &str) -> UnixDatagram {
        let client = UnixDatagram::unbound().expect("a socket");
        client.connect(self.home.join("queue/alerts").join(socket)).expect("the node has created the socket");
        client
    }

    async fn until_rows(&self, query: &str, expected: Value) {
        until(query, DEADLINE, async || {
            let rows = json!(self.database.sql(query));
            if rows == expected { Ok(()) } else { Err(rows.to_string()) }
        })
        .await;
    }
}

/// Starts a cluster with a manager beside each node. `prepare` gets the managers before the nodes start.
async fn start(settings: Settings, prepare: impl Fn(&Host)) -> (Cluster, Vec<Host>) {
    let mut cluster = Cluster::prepare(PROGRAM, settings.with("manager.home", "m"));
    let hosts: Vec<Host> = cluster.layouts().map(|layout| Host::start(layout.dir.join("m"))).collect();
    for (number, host) in hosts.iter().enumerate() {
        prepare(host);
        cluster.node_mut(number).start();
    }
    cluster.ready().await;
    cluster.at_newest_level().await;
    (cluster, hosts)
}

/// Connects the agent of the recordings to a node. Returns it with its active responses.
async fn web_01(cluster: &Cluster, node: usize) -> (Agent, UnboundedReceiver<ReceivedResponse>) {
    let added = cluster.api(0).post("/agents", json!({ "name": "web-01" })).await.expect("a response").success();
    assert_eq!(added["data"]["id"], "001");
    let keys = cluster.api(0).get("/v1/export/client-keys").await.expect("a response").bytes;
    let identity = String::from_utf8_lossy(&keys).trim_end().parse().expect("one line");
    let (responses, received) = unbounded_channel();
    let config = AgentConfig { responses: Some(responses), ..(*fleet_config(cluster, QUICK)).clone() };
    let agent = Agent::start(Arc::new(config), identity, node, None);
    owner_of(cluster.api(0), &agent, &[format!("node-{}", node + 1)]).await;
    (agent, received)
}

async fn until_event(hosts: &[Host], event: &str) {
    let is_read = || hosts.iter().any(|host| host.count(event) > 0);
    until(event, DEADLINE, async || is_read().then_some(()).ok_or("no host has read it".to_owned())).await;
}

/// Waits until the cluster lists a fault of this interface, or none. Returns its text.
async fn until_fault(cluster: &Cluster, interface: &str, is_expected: bool) -> String {
    until(interface, DEADLINE, async || {
        let response = cluster.api(0).get("/v1/problems").await.map_err(|error| format!("{error:?}"))?;
        let mut problems = response.body["problems"].as_array().into_iter().flatten();
        match problems.find(|problem| problem["interface"] == interface) {
            Some(problem) if is_expected => Ok(problem["detail"].to_string()),
            None if !is_expected => Ok(String::new()),
            _ => Err(response.body.to_string()),
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn every_host_stores_every_agent() {
    let (mut cluster, hosts) = start(Settings::new(), |_| {}).await;
    let (agent, _) = web_01(&cluster, 0).await;
    let query = "SELECT name, connection_status, node_name, `group`, ip IS NOT NULL AS has_address,
        (SELECT value = version FROM labels WHERE id = 1 AND key = '#\"_wazuh_version\"') AS has_labels
        FROM agent WHERE id = 1";
    let row = |name: &str, status: &str, node: &str, group: &str| {
        json!([{ "name": name, "connection_status": status, "node_name": node, "group": group, "has_address": 1,
                 "has_labels": 1 }])
    };
    for host in &hosts {
        host.until_rows(query, row("web-01", "active", "node-1", "default")).await;
        assert_eq!(host.keys(), format!("{}\n", agent.identity()));
    }

    // The third host misses these changes.
    cluster.node_mut(2).kill().await;
    cluster.leader_among([0, 1]).await;
    let api = cluster.api(0);
    api.post("/groups", json!({ "group_id": "shops" })).await.expect("a response").success();
    api.put("/agents/001/group/shops").await.expect("a response").success();
    api.put_json("/v1/agents/001/name", json!({ "name": "shop" })).await.expect("a response").success();
    hosts[0].until_rows(query, row("shop", "active", "node-1", "default,shops")).await;
    agent.send_event("1:app:renamed");
    until_event(&hosts, "1:[001] (shop) any->app:renamed").await;
    agent.stop().await;
    cluster.node_mut(2).start();
    for host in &hosts {
        host.until_rows(query, row("shop", "disconnected", "node-1", "default,shops")).await;
        assert!(host.keys().starts_with("001 web-01 any ") && host.home.join("etc/shared/shops").is_dir());
    }

    let api = cluster.api(0);
    api.delete("/agents?agents_list=001&status=all&older_than=0s").await.expect("a response").success();
    api.delete("/groups?groups_list=shops").await.expect("a response").success();
    for host in &hosts {
        host.until_rows("SELECT id FROM removed_databases", json!([{ "id": "001" }])).await;
        host.until_rows("SELECT name FROM `group`", json!([{ "name": "default" }])).await;
        assert_eq!(host.database.sql("SELECT id FROM agent"), [json!({ "id": 0 })]);
        assert!(host.keys().starts_with("001 !") && !host.home.join("etc/shared/shops").exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_of_the_manager_survive_an_empty_cluster() {
    let line = "007 old any 0123456789abcdef\n";
    let (cluster, hosts) = start(Settings::new().single(), |host| {
        fs::write(host.home.join("etc/client.keys"), line).expect("a file");
        host.database.sql("INSERT INTO agent (id, name) VALUES (7, 'old')");
    })
    .await;
    assert!(until_fault(&cluster, "keys", true).await.contains("muster import"));
    enroll(&cluster, "new", 1).await;
    let expected = json!([{ "name": "new-0001" }, { "name": "old" }]);
    hosts[0].until_rows("SELECT name FROM agent WHERE id > 0", expected).await;
    assert!(hosts[0].keys().ends_with(line));
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_added_on_a_host_hides_no_other_agent() {
    let (cluster, hosts) = start(Settings::new().single(), |_| {}).await;
    let (host, line) = (&hosts[0], "001 stray any 0123456789abcdef\n");
    let path = host.home.join("etc/client.keys");
    until("the first repair", DEADLINE, async || path.exists().then_some(()).ok_or("no file".to_owned())).await;
    fs::write(&path, line).expect("a file");
    host.database.sql("INSERT INTO agent (id, name) VALUES (1, 'stray')");
    assert!(until_fault(&cluster, "keys", true).await.contains("muster import"));

    let (agent, _) = web_01(&cluster, 0).await;
    let expected = json!([{ "name": "web-01", "connection_status": "active" }]);
    host.until_rows("SELECT name, connection_status FROM agent WHERE id = 1", expected).await;
    assert_eq!(host.keys(), format!("{}\n", agent.identity()));
    let displaced = path.with_added_extension("displaced");
    assert_eq!(fs::read_to_string(&displaced).expect("a file"), line);
    fs::remove_file(displaced).expect("a file");
    until_fault(&cluster, "keys", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_are_repaired_after_a_restart_of_wazuh_db() {
    let (cluster, mut hosts) = start(Settings::new().single(), |_| {}).await;
    let (host, count) = (&mut hosts[0], "SELECT count(*) AS agents FROM agent WHERE id > 0 AND name LIKE 'agent-%'");
    enroll(&cluster, "agent", 100).await;
    host.until_rows(count, json!([{ "agents": 100 }])).await;
    host.database.stop();
    assert!(until_fault(&cluster, "database", true).await.contains("Cannot use wazuh-db"));
    let metrics = cluster.api(0).probe("/metrics").await.expect("a response").bytes;
    assert!(String::from_utf8_lossy(&metrics).contains("muster_manager_interface_up{interface=\"database\"} 0\n"));
    host.database.sql("DELETE FROM agent WHERE id > 90");
    // These rows do not fit into one answer, and the first one does not even alone.
    host.database.sql("UPDATE agent SET name = hex(zeroblob(CASE id WHEN 1 THEN 40000 ELSE 2000 END)) WHERE id > 0");
    host.database.start();
    host.until_rows(count, json!([{ "agents": 100 }])).await;
    until_fault(&cluster, "database", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn local_edit_of_groups_is_reported_although_the_agent_disconnects() {
    let (cluster, hosts) = start(Settings::new().single(), |_| {}).await;
    let (agent, _) = web_01(&cluster, 0).await;
    let (host, query) = (&hosts[0], "SELECT name, `group` FROM agent WHERE id = 1");
    let repaired = json!([{ "name": "web-01", "group": "default" }]);
    host.until_rows(query, repaired.clone()).await;
    // Only a full comparison repairs this row, so two repairs prove that the second comparison has started.
    let idle = "SELECT name FROM agent WHERE id = 2";
    enroll(&cluster, "idle", 1).await;
    host.until_rows("SELECT count(*) AS rows FROM agent WHERE id = 2", json!([{ "rows": 1 }])).await;
    let name = json!(host.database.sql(idle));
    for _ in 0..2 {
        host.database.sql("UPDATE agent SET name = 'wrong' WHERE id = 2");
        host.until_rows(idle, name.clone()).await;
    }

    host.database.sql("UPDATE agent SET `group` = 'default,web' WHERE id = 1");
    drop(agent);
    host.until_rows(query, repaired).await;
    until("the edit is reported", DEADLINE, async || {
        let problems = cluster.api(0).get("/v1/problems").await.map_err(|error| format!("{error:?}"))?.body.to_string();
        problems.contains("muster agents assign 001 --to web").then_some(()).ok_or(problems)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recorded_messages_reach_their_agent() {
    let (cluster, hosts) = start(Settings::new(), |_| {}).await;
    let (_agent, mut responses) = web_01(&cluster, 1).await;
    for id in ["ar-local", "ar-all", "ar-defined-agent"] {
        let datagram = recording(id).remove(0);
        hosts[0].connect("ar").send(datagram.as_bytes()).await.expect("the node reads");
        let response = timeout(DEADLINE, responses.recv()).await.expect("a response in time").expect("the agent runs");
        assert!(datagram.ends_with(&format!(" 001 {}\0", String::from_utf8_lossy(&response.command))), "{id}");
    }
    let replies = ["ar-fim-no-data", "ar-inventory-checksum", "cfgarq-first", "cfgarq-later"];
    for id in replies {
        let socket = hosts[1].connect(id.split('-').next().expect("the name of the socket"));
        socket.send(recording(id)[0].as_bytes()).await.expect("the node reads");
    }
    until("the replies are sent", DEADLINE, async || {
        let metrics = cluster.api(1).probe("/metrics").await.map_err(|error| format!("{error:?}"))?.bytes;
        let sent = format!("muster_analysis_answers_carried_total {}\n", replies.len());
        String::from_utf8_lossy(&metrics).contains(&sent).then_some(()).ok_or(format!("no line {sent}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_raises_one_alert_about_an_agent() {
    let (cluster, hosts) = start(Settings::new().with("agents.lost_after", "1s"), |_| {}).await;
    let [disconnected, stopped] = ["event-disconnected", "event-stopped"].map(|id| recording(id).remove(0));
    let (agent, _) = web_01(&cluster, 0).await;
    let identity = agent.identity().clone();
    drop(agent);
    until_event(&hosts, &disconnected).await;
    let agent = Agent::start(fleet_config(&cluster, QUICK), identity, 1, None);
    owner_of(cluster.api(0), &agent, &["node-2".to_owned()]).await;
    agent.stop().await;
    until_event(&hosts, &stopped).await;
    for host in &hosts {
        host.until_rows("SELECT status_code FROM agent WHERE id = 1", json!([{ "status_code": 3 }])).await;
    }
    let counts = |event: &str| hosts.iter().map(|host| host.count(event)).collect::<Vec<_>>();
    assert_eq!((counts(&disconnected), counts(&stopped)), (vec![1, 0, 0], vec![0, 1, 0]));
}

#[tokio::test(flavor = "multi_thread")]
async fn socket_bound_by_remoted_is_reported_as_a_problem() {
    let (cluster, hosts) = start(Settings::new().single(), |_| {}).await;
    let path = hosts[0].home.join("queue/alerts/cfgarq");
    let own = hosts[0].home.join("queue/alerts/new");
    let remoted = UnixDatagram::bind(&own).expect("a socket");
    fs::rename(own, &path).expect("the socket is replaced");
    assert!(until_fault(&cluster, "assessments", true).await.contains("remoted"));
    drop(remoted);
    until_fault(&cluster, "assessments", false).await;
    hosts[0].connect("cfgarq");
}

#[tokio::test(flavor = "multi_thread")]
async fn absent_analysis_daemon_is_a_problem() {
    let cluster = Cluster::start(PROGRAM, Settings::new().single().with("events.socket", "queue")).await;
    assert!(until_fault(&cluster, "events", true).await.contains("They are queued"));
    let _daemon = UnixDatagram::bind(cluster.node(0).layout().dir.join("queue")).expect("a socket");
    until_fault(&cluster, "events", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_of_a_node_loses_no_response() {
    let (mut cluster, hosts) = start(Settings::new().single(), |_| {}).await;
    let daemon = hosts[0].connect("ar");
    assert_eq!(cluster.api(0).put("/cluster/restart").await.expect("a response").status, 202);
    until("the node has restarted", DEADLINE, async || {
        let starts = cluster.node(0).log().matches("listening for agents").count();
        if starts == 2 { Ok(()) } else { Err(format!("{starts} starts")) }
    })
    .await;
    cluster.ready().await;
    let (_agent, mut responses) = web_01(&cluster, 0).await;
    daemon.send(recording("ar-local")[0].as_bytes()).await.expect("the old connection works");
    assert!(timeout(DEADLINE, responses.recv()).await.expect("a response in time").is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_or_crash_of_a_node_loses_no_response() {
    let (mut cluster, hosts) = start(Settings::new().single(), |_| {}).await;
    let daemon = hosts[0].connect("ar");
    cluster.node_mut(0).terminate().await;
    cluster.node_mut(0).start();
    cluster.ready().await;
    cluster.node_mut(0).kill().await;
    cluster.node_mut(0).start();
    cluster.ready().await;
    let (_agent, mut responses) = web_01(&cluster, 0).await;
    daemon.send(recording("ar-local")[0].as_bytes()).await.expect("the old connection works");
    assert!(timeout(DEADLINE, responses.recv()).await.expect("a response in time").is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn alert_files_are_synced_across_a_rotation() {
    let (cluster, hosts) = start(Settings::new().single(), |_| {}).await;
    let (folder, trace) = (hosts[0].home.join("logs/alerts"), hosts[0].home.join("syncs"));
    fs::create_dir_all(&folder).expect("a folder");
    let mut strace = tokio::process::Command::new("strace");
    strace.args(["-fqy", "--trace=fdatasync", "-p", &cluster.node(0).pid().to_string(), "-o"]).arg(&trace);
    let _strace = strace.kill_on_drop(true).spawn().expect("strace is installed");
    for name in ["alerts.json", "alerts.log"] {
        for day in ["first", "second"] {
            let path = folder.join(format!("{day}-{name}"));
            let mut file = fs::File::create(&path).expect("a file");
            fs::remove_file(folder.join(name)).ok(); // the first day finds none
            fs::hard_link(&path, folder.join(name)).expect("a link");
            let syncs = || fs::read_to_string(&trace).unwrap_or_default().matches(&format!("/{name}>")).count();
            let before = syncs();
            until(&format!("syncs of {name} on the {day} day"), DEADLINE, async || {
                writeln!(file, "alert").expect("a file");
                if syncs() >= before + 3 { Ok(()) } else { Err(format!("{} syncs", syncs() - before)) }
            })
            .await;
        }
    }
}
