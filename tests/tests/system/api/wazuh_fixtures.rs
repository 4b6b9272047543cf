//! The agents that Wazuh's API integration tests assume, and the results that these tests expect. The agents are
//! imported from a manager, and the active ones connect. All nodes must return the same results, also directly after a
//! change on another node.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_simulator::{AgentConfig, AgentStats, Count, Fleet, Member};
use muster_tests::{Api, Cluster, QUICK, Settings, fleet_config, until};
use muster_wazuh::v4::ClientKeyLine;
use rand::RngExt;
use rusqlite::Connection;
use serde_json::{Value, json};

use crate::PROGRAM;
use crate::manager::import::{expect_exit, muster};

const DEADLINE: Duration = Duration::from_secs(90);

/// Version, status and groups of agents 001 to 012.
const AGENTS: [(Option<&str>, &str, &[&str]); 12] = [
    (Some("v4.14.9"), "active", &["default", "group1"]),
    (Some("v4.14.9"), "active", &["default", "group2"]),
    (Some("v4.14.9"), "active", &["default", "group3"]),
    (Some("v4.14.9"), "active", &["default"]),
    (Some("v3.13.2"), "active", &["default", "group1", "group2"]),
    (Some("v3.13.2"), "active", &["default", "group2", "group3"]),
    (Some("v3.13.2"), "active", &["default", "group1", "group3"]),
    (Some("v3.13.2"), "active", &["default", "group1", "group2", "group3"]),
    (Some("v3.9.2"), "disconnected", &["default", "group1"]),
    (Some("v3.9.2"), "disconnected", &["default", "group2"]),
    (None, "never_connected", &[]),
    (None, "never_connected", &[]),
];

/// Day in July 2021 on which each agent was registered. Agent 010 is the last one.
const REGISTERED: [i64; 12] = [2, 2, 2, 2, 2, 2, 2, 2, 4, 6, 2, 2];

/// Start of July 2021 as a Unix timestamp.
const JULY: i64 = 1_625_097_600;

const DAY: i64 = 86_400;

/// Returns a client of a random node. The responses must not depend on the node.
fn any(cluster: &Cluster) -> &Api {
    cluster.api(rand::rng().random_range(0..cluster.size()))
}

async fn get(cluster: &Cluster, path: &str) -> Value {
    any(cluster).get(path).await.expect("the node responds").success()["data"].clone()
}

fn id(place: usize) -> String {
    format!("{:03}", place + 1)
}

/// Operating system of the manager. Agents of the same Wazuh version have the same system. Other agents have older
/// versions of it.
struct System {
    name: String,
    platform: String,
    version: String,
}

impl System {
    /// Returns the system description that an agent on this version reports.
    fn of_version(&self, version: &str) -> String {
        format!("{}|{}: {version}", self.name, self.platform)
    }
}

/// Writes the files of the manager.
fn write_manager(directory: &Path, identities: &[ClientKeyLine], system: &System) {
    let keys: String = identities.iter().map(|identity| format!("{identity}\n")).collect();
    fs::write(directory.join("client.keys"), keys).expect("the file is accessible");
    for group in ["default", "group1", "group2", "group3"] {
        let group = directory.join("shared").join(group);
        fs::create_dir_all(&group).expect("the directory is accessible");
        fs::write(group.join("agent.conf"), "<agent_config>\n</agent_config>\n").expect("the file is accessible");
    }
    let db = Connection::open(directory.join("global.db")).expect("the database opens");
    db.execute_batch(
        r#"CREATE TABLE agent (id INTEGER PRIMARY KEY, name TEXT, version TEXT, os_name TEXT, os_platform TEXT,
               os_version TEXT, node_name TEXT DEFAULT 'unknown', date_add INTEGER, last_keepalive INTEGER,
               connection_status TEXT, disconnection_time INTEGER DEFAULT 0, status_code INTEGER DEFAULT 0);
           CREATE TABLE "group" (id INTEGER PRIMARY KEY, name TEXT);
           CREATE TABLE belongs (id_agent INTEGER, id_group INTEGER, priority INTEGER);
           INSERT INTO "group" (name) VALUES ('default'), ('group1'), ('group2'), ('group3');
           INSERT INTO agent (id, name, last_keepalive) VALUES (0, 'wazuh-master', 253402300799);"#,
    )
    .expect("the schema is valid");
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("the system time is after 1970").as_secs() as i64;
    for (place, (version, status, groups)) in AGENTS.into_iter().enumerate() {
        let (number, registered) = (place as i64 + 1, JULY + (REGISTERED[place] - 1) * DAY);
        db.execute(
            "INSERT INTO agent (id, name, date_add, connection_status) VALUES (?1, 'wazuh-agent' || ?1, ?2, ?3)",
            (number, registered, status),
        )
        .expect("the row is inserted");
        let Some(version) = version else { continue };
        let gone_at = if status == "disconnected" { now - 2 * DAY } else { 0 };
        db.execute(
            "UPDATE agent SET version = 'Wazuh ' || ?2, os_name = ?3, os_platform = ?4, os_version = '18.04.2 LTS',
                 node_name = 'node-1', last_keepalive = ?5, disconnection_time = ?6 WHERE id = ?1",
            (number, version, &system.name, &system.platform, now - 2 * DAY, gone_at),
        )
        .expect("the row is inserted");
        for (priority, group) in (0_i64..).zip(groups) {
            db.execute(
                r#"INSERT INTO belongs SELECT ?1, id, ?2 FROM "group" WHERE name = ?3"#,
                (number, priority, group),
            )
            .expect("the row is inserted");
        }
    }
}

/// Connects the active agents, and waits until they have their group files.
async fn connect(cluster: &Cluster, identities: &[ClientKeyLine], system: &System) -> Fleet {
    let member = |(identity, (version, _, _)): (&ClientKeyLine, (Option<&str>, _, _))| {
        let version = version.expect("an active agent has a version");
        let system = system.of_version(if version == "v3.13.2" { "18.04.6 LTS" } else { &system.version });
        let release = version.parse().expect("the version is valid");
        let config = AgentConfig { release, system: system.into(), ..(*fleet_config(cluster, QUICK)).clone() };
        Member::new(Arc::new(config), identity.clone(), rand::rng().random_range(0..cluster.size()))
    };
    let active = identities.iter().zip(AGENTS).filter(|(_, (_, status, _))| *status == "active");
    let fleet = Fleet::of(active.map(member));
    for agent in fleet.agents() {
        // New agents reload for new files. Old agents restart.
        let taken = |stats: &AgentStats| {
            stats.get(Count::Reloads) == 1
                || stats.get(Count::SelfRestarts) == 1 && stats.get(Count::StartedEvents) == 2
        };
        let in_time = tokio::time::timeout(DEADLINE, agent.stats().until(taken)).await;
        assert!(in_time.is_ok(), "agent {} did not accept its files", agent.identity().id);
    }
    let expected = json!({
        "connection": {"active": 8, "disconnected": 2, "never_connected": 2, "pending": 0, "total": 12},
        "configuration": {"synced": 8, "not_synced": 4, "total": 12},
    });
    until("the agents have the expected status", DEADLINE, async || {
        let summary = get(cluster, "/agents/summary/status").await;
        if summary == expected { Ok(()) } else { Err(summary.to_string()) }
    })
    .await;
    fleet
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_lists_the_fixture_agents_as_wazuh_does() {
    let cluster = Cluster::start(PROGRAM, Settings::new().with_group_files()).await;
    let manager = get(&cluster, "/agents?agents_list=000&select=os.name,os.platform,os.version").await;
    let of_manager = |field: &str| {
        manager["affected_items"][0]["os"][field].as_str().expect("the manager reports its system").to_owned()
    };
    let system = System { name: of_manager("name"), platform: of_manager("platform"), version: of_manager("version") };
    let line =
        |number| format!("{number:03} wazuh-agent{number} any {number:064x}").parse().expect("the line is valid");
    let identities: Vec<ClientKeyLine> = (1..=AGENTS.len()).map(line).collect();
    let left = tempfile::tempdir().expect("the directory is accessible");
    write_manager(left.path(), &identities, &system);
    let node = rand::rng().random_range(0..cluster.size());
    let mut import = muster(&cluster, node, "import", &left.path().join("client.keys"));
    import.arg("--global-db").arg(left.path().join("global.db")).arg("--groups").arg(left.path().join("shared"));
    let report = expect_exit(&import.output().await.expect("the program starts"), 0);
    assert!(report.contains("12 registered, 0 unchanged, 0 in conflict"), "{report}");
    let _fleet = connect(&cluster, &identities, &system).await;

    are_listed(&cluster).await;
    are_found(&cluster, &system).await;
    are_counted(&cluster, &system).await;
    are_commanded(&cluster).await;
}

async fn are_listed(cluster: &Cluster) {
    let listed = get(cluster, "/agents?q=id!=000").await["affected_items"].clone();
    let about = get(cluster, "/").await;
    let host = &about["hostname"]; // all nodes run on this host
    for (place, (version, status, groups)) in AGENTS.into_iter().enumerate() {
        let agent = &listed[place];
        let version = version.map(|version| format!("Wazuh {version}"));
        let groups = if groups.is_empty() { Value::Null } else { json!(groups) };
        for (field, value) in [
            ("id", json!(id(place))),
            ("name", json!(format!("wazuh-agent{}", place + 1))),
            ("registerIP", json!("any")),
            ("version", json!(version)),
            ("status", json!(status)),
            ("group", groups),
            ("dateAdd", json!(format!("2021-07-{:02}T00:00:00+00:00", REGISTERED[place]))),
        ] {
            assert_eq!(agent[field], value, "{field} of {agent}");
        }
        match status {
            "disconnected" => {
                assert_eq!((&agent["node_name"], &agent["manager"]), (&json!("node-1"), host))
            }
            "never_connected" => assert_eq!(agent["node_name"], "unknown"),
            _ => assert!(agent["node_name"].as_str().is_some_and(|name| name.starts_with("node-")), "{agent}"),
        }
    }
}

async fn are_found(cluster: &Cluster, system: &System) {
    for (path, expected) in [
        ("/agents".to_owned(), "0 1 2 3 4 5 6 7 8 9 10 11 12"),
        (format!("/agents?os.platform={}", system.platform), "0 1 2 3 4 5 6 7 8 9 10"),
        (format!("/agents?os.version={}", system.version), "0 1 2 3 4"),
        ("/agents?os.version=18.04.6 LTS".to_owned(), "5 6 7 8"),
        ("/agents?version=v3.13.2".to_owned(), "5 6 7 8"),
        ("/agents?status=active".to_owned(), "0 1 2 3 4 5 6 7 8"),
        ("/agents?group_config_status=synced".to_owned(), "0 1 2 3 4 5 6 7 8"),
        ("/agents?node_name=unknown".to_owned(), "11 12"),
        ("/agents?older_than=1d".to_owned(), "9 10 11 12"),
        ("/agents?q=dateAdd>2021-07-03".to_owned(), "9 10"),
        ("/agents?q=lastKeepAlive>1d".to_owned(), "9 10"),
        ("/agents/no_group".to_owned(), "11 12"),
        ("/agents/outdated".to_owned(), "5 6 7 8 9 10"),
        ("/groups/group3/agents".to_owned(), "3 6 7 8"),
    ] {
        let found = get(cluster, &path).await;
        let ids = found["affected_items"]
            .as_array()
            .expect("the response contains a list")
            .iter()
            .map(|agent| agent["id"].clone());
        let expected: Vec<Value> = expected.split(' ').map(|number| json!(format!("{number:0>3}"))).collect();
        assert_eq!(ids.collect::<Vec<_>>(), expected, "{path}");
        assert_eq!(found["total_affected_items"], expected.len(), "{path}");
    }
}

async fn are_counted(cluster: &Cluster, system: &System) {
    let expected = json!({
        "status": {"active": 8, "disconnected": 2, "never_connected": 2, "pending": 0},
        "os": {(&*system.platform): 10},
        "groups": {"default": 10, "group1": 5, "group2": 5, "group3": 4},
    });
    assert_eq!(get(cluster, "/agents/summary").await, expected);
    let groups = get(cluster, "/groups").await["affected_items"].clone();
    for (group, count) in groups.as_array().expect("the response contains a list").iter().zip([10, 5, 5, 4]) {
        assert_eq!(group["count"], count, "{group}");
        assert!(group["mergedSum"].is_string() && group["configSum"].is_string(), "{group}");
    }
    let overview = get(cluster, "/overview/agents").await;
    assert_eq!(overview["last_registered_agent"][0]["id"], "010");
    assert_eq!(overview["groups"], groups);
}

async fn are_commanded(cluster: &Cluster) {
    let active: Vec<Value> = (0..8).map(|place| json!(id(place))).collect();
    let body = json!({"command": "!firewall-drop"});
    let response = any(cluster).put_json("/active-response", body).await.expect("the node responds");
    assert_eq!(response.body["data"]["affected_items"], json!(active), "{response:?}");
    let failed = &response.body["data"]["failed_items"];
    assert_eq!((&failed[0]["error"]["code"], &failed[0]["id"]), (&json!(1707), &json!(["009", "010", "011", "012"])));
    let put = async |path: &str| any(cluster).put(path).await.expect("the node responds").items();
    assert_eq!(get(cluster, "/tasks/status").await["total_affected_items"], 0);
    let tasks = [("005", 1), ("006", 2), ("007", 3)].map(|(agent, task)| json!({"agent": agent, "task_id": task}));
    assert_eq!(put("/agents/upgrade?agents_list=005,006,007").await, tasks);
    // This is the last step, because agents are not active during a restart.
    assert_eq!(put("/agents/restart").await, active);
}
