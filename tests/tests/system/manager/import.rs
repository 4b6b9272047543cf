//! Migration of agents from a Wazuh manager to a cluster, and back.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_simulator::{AgentConfig, AgentTimings, Count, Fleet};
use muster_tests::{Cluster, NodeLayout, PASSWORD, QUICK, Settings, until};
use muster_wazuh::v4::ClientKeyLine;
use rusqlite::Connection;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::timeout;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

/// Interval between progress messages of a long run.
const PROGRESS: Duration = Duration::from_secs(5);

/// Number of imported agents that connect to every node. They are spread over the whole file.
const SAMPLE: usize = 60;

/// Limit of concurrently connected agents. Each needs an open file in this process and another one in its node.
const AT_ONCE: usize = 300;

/// Files of a Wazuh manager.
struct Manager {
    directory: tempfile::TempDir,
    identities: Vec<ClientKeyLine>,
}

impl Manager {
    /// Creates agents with ids from 1. Every 100th agent is removed, and every third one was connected before.
    fn with(agents: u32) -> Self {
        let manager =
            Self { directory: tempfile::tempdir().expect("the directory is accessible"), identities: Vec::new() };
        fs::create_dir_all(manager.groups().join("empty")).expect("the directory is accessible");
        fs::create_dir_all(manager.groups().join("default")).expect("the directory is accessible");
        let db = Connection::open(manager.global_db()).expect("the database opens");
        db.execute_batch(
            r#"CREATE TABLE agent (id INTEGER PRIMARY KEY, name TEXT, ip TEXT, os_platform TEXT, os_name TEXT, version TEXT,
                   date_add INTEGER, last_keepalive INTEGER, "group" TEXT DEFAULT 'default', connection_status TEXT,
                   disconnection_time INTEGER DEFAULT 0, status_code INTEGER DEFAULT 0);
               CREATE TABLE "group" (id INTEGER PRIMARY KEY, name TEXT);
               CREATE TABLE belongs (id_agent INTEGER, id_group INTEGER, priority INTEGER);
               INSERT INTO "group" VALUES (1, 'default'), (2, 'web'), (3, 'linux');
               INSERT INTO agent (id, name, last_keepalive) VALUES (0, 'manager', 253402300799);"#,
        )
        .expect("the schema is valid");
        let (mut living, mut removed) = (String::new(), String::new());
        db.execute_batch("BEGIN").expect("the transaction starts");
        let mut insert = db.prepare(
            "INSERT INTO agent (id, name, ip, os_platform, os_name, version, date_add, last_keepalive, connection_status,
                 disconnection_time, status_code)
             VALUES (?1, 'moved-' || ?1, '10.0.0.9', 'debian', 'Debian GNU/Linux', 'Wazuh v4.14.7', 1700000000, 1700000100,
                 ?2, 1700000200, 4)",
        );
        let mut belong = db.prepare("INSERT INTO belongs VALUES (?1, 3, 0), (?1, 2, 1)");
        let (insert, belong) =
            (insert.as_mut().expect("the statement is valid"), belong.as_mut().expect("the statement is valid"));
        for id in 1..=agents {
            let key = format!("{id:064x}");
            if id % 100 == 0 {
                writeln!(removed, "{id:03} !old-{id} any {key}").expect("writing to a string does not fail");
                continue;
            }
            writeln!(living, "{id:03} moved-{id} any {key}").expect("writing to a string does not fail");
            let status = if id % 3 == 0 { "disconnected" } else { "never_connected" };
            insert.execute((id, status)).expect("the row is inserted");
            belong.execute([id]).expect("rows");
        }
        db.execute_batch("COMMIT").expect("rows");
        fs::write(manager.keys(), living.clone() + &removed).expect("the file is accessible");
        let identities = living.lines().map(|line| line.parse().expect("the line is valid")).collect();
        Self { identities, ..manager }
    }

    fn keys(&self) -> PathBuf {
        self.directory.path().join("client.keys")
    }

    fn global_db(&self) -> PathBuf {
        self.directory.path().join("global.db")
    }

    fn groups(&self) -> PathBuf {
        self.directory.path().join("shared")
    }

    /// Returns a sample of the agents, spread over the whole file.
    fn sample(&self) -> Vec<ClientKeyLine> {
        let step = (self.identities.len() / SAMPLE).max(1);
        self.identities.iter().step_by(step).cloned().collect()
    }

    async fn import(&self, cluster: &Cluster, node: usize, more: &[&str]) -> Output {
        let mut import = muster(cluster, node, "import", &self.keys());
        import.arg("--global-db").arg(self.global_db()).arg("--groups").arg(self.groups()).args(more);
        import.output().await.expect("the program starts")
    }
}

/// Returns a command of the `muster` program with the address of a node.
pub(crate) fn muster(cluster: &Cluster, node: usize, command: &str, keys: &Path) -> Command {
    let layout = cluster.node(node).layout();
    let mut program = Command::new(PROGRAM);
    program.arg(command).arg("--client-keys").arg(keys).arg("--api").arg(format!("https://{}", layout.api));
    program.arg("--ca").arg(cluster.server_certificate()).env("MUSTER_PASSWORD", PASSWORD).stdin(Stdio::null());
    program
}

#[track_caller]
pub(crate) fn expect_exit(output: &Output, code: i32) -> String {
    let text = String::from_utf8(output.stdout.clone()).expect("UTF-8");
    assert_eq!(output.status.code(), Some(code), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    text
}

/// Connects each of these agents to every node.
async fn all_connect_everywhere(cluster: &Cluster, identities: &[ClientKeyLine]) {
    for first in 0..cluster.size() {
        all_connect(cluster, first, identities).await;
    }
}

/// Connects all agents with their keys, without a retry. The first agent connects to the node with this number, and
/// each further agent to the next node.
async fn all_connect(cluster: &Cluster, first: usize, identities: &[ClientKeyLine]) {
    let mut nodes: Vec<&NodeLayout> = cluster.layouts().collect();
    nodes.rotate_left(first);
    let servers = nodes.iter().map(|layout| layout.channel.to_string()).collect();
    let timings = AgentTimings { handshake: DEADLINE, ..QUICK };
    let config = Arc::new(AgentConfig { timings, ..AgentConfig::new(servers) });
    let (mut connected, mut reported_at) = (0, Instant::now());
    for some in identities.chunks(AT_ONCE) {
        let fleet = Fleet::launch(config.clone(), some.to_vec());
        let all = timeout(DEADLINE, fleet.all_online()).await;
        let failures = [Count::HandshakeFailures, Count::ConnectFailures, Count::Undecryptable]
            .map(|count| (count.name(), fleet.stats().get(count)));
        assert!(all.is_ok(), "after {connected} agents: not all are connected: {failures:?}");
        assert!(failures.iter().all(|(_, count)| *count == 0), "after {connected} agents: {failures:?}");
        for (number, agent) in fleet.agents().iter().enumerate() {
            assert_eq!(agent.stats().server(), Some(number % nodes.len()), "agent {}", agent.identity().id);
        }
        fleet.stop(Duration::from_secs(5)).await;
        connected += some.len();
        if reported_at.elapsed() >= PROGRESS {
            println!("{connected} of {} agents connected", identities.len());
            reported_at = Instant::now();
        }
    }
}

async fn agent(cluster: &Cluster, id: &str) -> Value {
    let response = cluster.api(2).get(&format!("/agents?agents_list={id}")).await.expect("the node responds");
    response.items().pop().expect("the agent exists")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn agents_keep_working_through_import_and_export() {
    let manager = Manager::with(3_000);
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;

    let compared = expect_exit(&manager.import(&cluster, 0, &["--dry-run"]).await, 0);
    assert!(
        compared.contains("agents: 2970 in client.keys, 2970 to register, 0 unchanged, 0 in conflict"),
        "{compared}"
    );
    assert_eq!(cluster.api(1).texts("/agents?select=id", "id").await.len(), 1, "only the manager itself is listed");

    let report = expect_exit(&manager.import(&cluster, 0, &[]).await, 0);
    assert!(report.contains("2970 registered, 0 unchanged, 0 in conflict"), "{report}");
    let connected = agent(&cluster, "2997").await;
    assert_eq!(
        (&connected["group"], &connected["status"]),
        (&json!(["linux", "web"]), &json!("disconnected")),
        "{connected}"
    );
    assert_eq!(
        (&connected["dateAdd"], &connected["version"]),
        (&json!("2023-11-14T22:13:20+00:00"), &json!("Wazuh v4.14.7"))
    );
    let groups = cluster.api(0).texts("/groups?select=name", "name").await;
    assert_eq!(groups.into_iter().collect::<Vec<_>>(), ["default", "empty", "linux", "web"]);
    let key = cluster.api(1).get("/agents/2997/key").await.expect("the node responds").items().remove(0);
    assert_eq!(key["id"], "2997");
    all_connect(&cluster, 0, &manager.identities).await;
    all_connect_everywhere(&cluster, &manager.sample()).await;

    let again = expect_exit(&manager.import(&cluster, 1, &[]).await, 0);
    assert!(again.contains("0 registered, 2970 unchanged, 0 in conflict"), "{again}");
    let enrolled = muster_tests::enroll(&cluster, "new", 1).await;
    assert_eq!(enrolled[0].id, "3001", "the id of the last removed agent must not be reused");
    cluster.agree().await;

    let exported = manager.directory.path().join("exported");
    expect_exit(&muster(&cluster, 2, "export", &exported).output().await.expect("the program starts"), 0);
    let mut lines: Vec<String> =
        fs::read_to_string(&exported).expect("the file is accessible").lines().map(str::to_owned).collect();
    assert_eq!(lines.pop(), Some(enrolled[0].to_string()));
    assert_eq!(lines, manager.identities.iter().map(ToString::to_string).collect::<Vec<_>>());
    let refused = muster(&cluster, 2, "export", &exported).output().await.expect("the program starts");
    expect_exit(&refused, 1);
}

/// Returns everything that an import can change: agents, groups and keys.
async fn holds(cluster: &Cluster) -> (Value, Value, String) {
    cluster.agree().await;
    let api = cluster.api(0);
    let response = async |path| api.get(path).await.expect("the node responds").success()["data"].clone();
    let directory = tempfile::tempdir().expect("the directory is accessible");
    let keys = directory.path().join("client.keys");
    until("the default group has its agent.conf", DEADLINE, async || {
        let groups = response("/groups?groups_list=default").await;
        if groups["affected_items"][0]["configSum"].is_string() { Ok(()) } else { Err(groups.to_string()) }
    })
    .await;
    expect_exit(&muster(cluster, 0, "export", &keys).output().await.expect("the program starts"), 0);
    (response("/agents").await, response("/groups").await, fs::read_to_string(keys).expect("the file is accessible"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn invalid_import_changes_nothing_and_conflicts_can_be_skipped() {
    let manager = Manager::with(3_000);
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let taken = muster_tests::enroll(&cluster, "moved", 1).await;
    assert_eq!(taken[0].id, "001");
    let before = holds(&cluster).await;

    let stopped = manager.import(&cluster, 0, &[]).await;
    let report = expect_exit(&stopped, 65);
    assert!(report.contains("conflict: agent 001 (moved-1): an agent with this id"), "{report}");
    assert!(String::from_utf8_lossy(&stopped.stderr).contains("--skip-conflicts"));
    let keys = fs::read(manager.keys()).expect("the file is accessible");
    fs::write(manager.keys(), [&keys[..], b"\xff any k\n"].concat()).expect("the file is accessible");
    let broken = manager.import(&cluster, 0, &["--skip-conflicts"]).await;
    expect_exit(&broken, 65);
    assert!(String::from_utf8_lossy(&broken.stderr).contains("line 3001: not UTF-8"), "{broken:?}");
    fs::write(manager.keys(), keys).expect("the file is accessible");
    assert_eq!(holds(&cluster).await, before);

    let report = expect_exit(&manager.import(&cluster, 1, &["--skip-conflicts"]).await, 0);
    assert!(report.contains("2969 registered, 0 unchanged, 1 in conflict"), "{report}");
    let listed = cluster.api(2).texts("/agents?select=id", "id").await;
    assert_eq!(
        listed.len(),
        2_970 + 1,
        "the agents of the Wazuh manager, one of which was enrolled here, and the manager itself"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn import_uses_small_batches_if_large_ones_are_refused() {
    let manager = Manager::with(4_100);
    let cluster = Cluster::start(PROGRAM, Settings::new().with("api.max_body", "512KiB")).await;
    let report = expect_exit(&manager.import(&cluster, 0, &[]).await, 0);
    assert!(report.contains("4059 registered, 0 unchanged, 0 in conflict"), "{report}");
    let listed = cluster.api(1).get("/agents?select=id&limit=1").await.expect("the node responds").success();
    assert_eq!(listed["data"]["total_affected_items"], 4_059 + 1);
}

/// Returns the number of files that a node has accepted.
async fn files_taken(cluster: &Cluster, node: usize) -> u64 {
    let response = cluster.api(node).probe("/metrics").await.expect("the node responds");
    let text = String::from_utf8(response.bytes).expect("UTF-8");
    let is_of_files = |line: &&str| line.contains("files/{*path}") && line.contains("status=\"200\"");
    text.lines().find(is_of_files).map_or(0, |line| {
        line.rsplit(' ').next().and_then(|number| number.parse().ok()).expect("the value is a number")
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn import_is_atomic_if_the_client_or_the_leader_fails() {
    let (manager, files) = (Manager::with(2_000), 300);
    for number in 0..files {
        fs::write(manager.groups().join("default").join(format!("{number}.txt")), "a rule\n")
            .expect("the file is accessible");
    }
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let before = holds(&cluster).await;
    // The files are sent one by one after the agents, which leaves time for a fault.
    let begin = async |cluster: &Cluster, node: usize| {
        let taken = files_taken(cluster, node).await;
        let mut import = muster(cluster, node, "import", &manager.keys());
        import.arg("--groups").arg(manager.groups()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let running = import.spawn().expect("the program starts");
        until("the agents and some files are sent", DEADLINE, async || {
            let sent = files_taken(cluster, node).await - taken;
            if sent >= 3 { Ok(()) } else { Err(format!("{sent} files")) }
        })
        .await;
        running
    };

    let mut running = begin(&cluster, 0).await;
    running.start_kill().expect("the process runs");
    let status = running.wait().await.expect("the process ends");
    assert_eq!(status.signal(), Some(9), "the import was not killed: {status}");
    assert_eq!(holds(&cluster).await, before);

    let (leader, _) = cluster.leader().await;
    let node = (leader + 1) % cluster.size();
    let running = begin(&cluster, node).await;
    assert_eq!(cluster.kill_leader().await, leader);
    let all = manager.identities.len() as u64 + 1;
    let mut output = std::pin::pin!(running.wait_with_output());
    let api = cluster.api(node).stale();
    let output = loop {
        let listing = api.get("/agents?select=id&limit=1");
        tokio::select! {
            output = &mut output => break output.expect("the process ends"),
            looked = listing => {
                let total = looked.expect("the node responds").success()["data"]["total_affected_items"].as_u64();
                assert!([Some(1), Some(all)].contains(&total), "the import is partly visible: {total:?} agents");
            }
        }
    };
    let report = expect_exit(&output, 0);
    assert!(report.contains("1980 registered, 0 unchanged, 0 in conflict"), "{report}");
    assert_eq!(cluster.api(node).texts("/agents?select=id", "id").await.len() as u64, all);
    assert!(files_of(&cluster, node, "default").await.len() >= files);
}

/// Returns the names and checksums of all files of a group.
async fn files_of(cluster: &Cluster, node: usize, group: &str) -> BTreeMap<String, String> {
    let files = cluster.api(node).all(&format!("/groups/{group}/files?hash=sha256")).await;
    let text = |file: &Value, field: &str| file[field].as_str().expect("the field is a string").to_owned();
    files.iter().map(|file| (text(file, "filename"), text(file, "hash"))).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn group_files_are_imported_once_and_conflicts_abort() {
    let manager = Manager::with(3);
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let write = |path: &str, bytes: &[u8]| {
        let path = manager.groups().join(path);
        fs::create_dir_all(path.parent().expect("the directory is accessible")).expect("the directory is accessible");
        fs::write(path, bytes).expect("the file is accessible");
    };
    let conf = "<agent_config>\n  <labels><label key=\"env\">prod</label></labels>\n</agent_config>\n";
    write("web/agent.conf", conf.as_bytes());
    write("web/rules/local+1.txt", b"a rule\n");
    write("web/ar.conf", b"made by the manager\n");
    write("web/merged.mg", b"made by the manager\n");
    write("web/tool", b"\x7fELF\0");
    write("default/agent.conf", b"<agent_config>\n</agent_config>\n");

    // A different file with the same name, in the group that is imported first.
    let there = "/v1/groups/default/files/agent.conf";
    let other = "<agent_config></agent_config>\n";
    cluster.api(1).put_text(there, "application/xml", other).await.expect("the node responds").success();
    let kept = files_of(&cluster, 2, "default").await;
    let stopped = manager.import(&cluster, 0, &[]).await;
    let report = expect_exit(&stopped, 65);
    assert!(report.contains("conflict: file agent.conf of group default: the group has a different file"), "{report}");
    assert!(report.contains("group files: 3, 2 to import, 0 unchanged, 1 in conflict"), "{report}");
    assert!(String::from_utf8_lossy(&stopped.stderr).contains("nothing was written"), "{stopped:?}");
    assert_eq!(cluster.api(1).texts("/agents?select=id", "id").await.len(), 1, "an agent was imported");
    assert_eq!(cluster.api(1).texts("/groups?select=name", "name").await.len(), 1, "a group was imported");

    let report = expect_exit(&manager.import(&cluster, 0, &["--skip-conflicts", "--dry-run"]).await, 0);
    assert!(report.contains("group files: 3, 2 to import, 0 unchanged, 1 in conflict"), "{report}");
    assert_eq!(cluster.api(1).texts("/groups?select=name", "name").await.len(), 1, "the dry run changed something");

    let report = expect_exit(&manager.import(&cluster, 0, &["--skip-conflicts"]).await, 0);
    assert!(report.contains("group files: 3, 2 imported, 0 unchanged, 1 in conflict"), "{report}");
    assert!(report.contains("left out: file tool of group web: binary"), "{report}");
    let web = files_of(&cluster, 2, "web").await;
    let names: Vec<&str> = web.keys().map(String::as_str).collect();
    assert_eq!(names, ["agent.conf", "ar.conf", "merged.mg", "rules/local+1.txt"]);
    let configuration = cluster.api(2).get("/groups/web/configuration").await.expect("the node responds").success();
    assert!(configuration.to_string().contains("prod"), "{configuration}");
    assert_eq!(files_of(&cluster, 2, "default").await, kept, "the import replaced a file of the cluster");

    cluster.api(1).delete(there).await.expect("the node responds").success();
    let report = expect_exit(&manager.import(&cluster, 1, &[]).await, 0);
    assert!(report.contains("group files: 3, 1 imported, 2 unchanged, 0 in conflict"), "{report}");
    let before = (files_of(&cluster, 0, "web").await, files_of(&cluster, 0, "default").await);
    assert_eq!(before.0, web);
    let again = expect_exit(&manager.import(&cluster, 2, &[]).await, 0);
    assert!(again.contains("group files: 3, 0 imported, 3 unchanged, 0 in conflict"), "{again}");
    assert_eq!((files_of(&cluster, 0, "web").await, files_of(&cluster, 0, "default").await), before);
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_group_file_is_a_conflict_that_can_be_skipped() {
    let manager = Manager::with(3);
    let cluster = Cluster::start(PROGRAM, Settings::new().with("api.max_body", "16KiB")).await;
    for (name, bytes) in [("a-large", 20_000), ("b-small", 10)] {
        fs::write(manager.groups().join("default").join(name), "x".repeat(bytes)).expect("the file is accessible");
    }
    let stopped = manager.import(&cluster, 0, &[]).await;
    let report = expect_exit(&stopped, 65);
    assert!(report.contains("conflict: file a-large of group default: the body is larger"), "{report}");
    assert!(
        report.contains("3 to register") && report.contains("group files: 2, 1 to import, 0 unchanged"),
        "{report}"
    );
    assert!(String::from_utf8_lossy(&stopped.stderr).contains("nothing was written"), "{stopped:?}");
    assert_eq!(cluster.api(1).texts("/agents?select=id", "id").await.len(), 1, "an agent was imported");

    let report = expect_exit(&manager.import(&cluster, 0, &["--skip-conflicts"]).await, 0);
    assert!(report.contains("group files: 2, 1 imported, 0 unchanged, 1 in conflict"), "{report}");
    assert!(files_of(&cluster, 1, "default").await.contains_key("b-small"));
}

mod measure {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "performance measurement: run it with make bench"]
    async fn fifty_thousand_agents_are_imported_within_thirty_seconds() {
        let manager = Manager::with(50_505);
        assert_eq!(manager.identities.len(), 50_000);
        let cluster = Cluster::start(PROGRAM, Settings::new().with_production_timings()).await;
        let begun = Instant::now();
        let output = manager.import(&cluster, 0, &[]).await;
        let elapsed = begun.elapsed();
        let report = expect_exit(&output, 0);
        print!("{}", String::from_utf8_lossy(&output.stderr));
        println!("50,000 agents imported in {:.1} s", elapsed.as_secs_f64());
        assert!(report.contains("50000 registered"), "{report}");
        let begun = Instant::now();
        all_connect(&cluster, 0, &manager.identities).await;
        println!("50,000 agents connected, {AT_ONCE} concurrently, in {:.1} s", begun.elapsed().as_secs_f64());
        all_connect_everywhere(&cluster, &manager.sample()).await;
        for node in 0..cluster.size() {
            let exported = manager.directory.path().join(format!("exported-{node}"));
            expect_exit(&muster(&cluster, node, "export", &exported).output().await.expect("the program starts"), 0);
            let text = fs::read_to_string(&exported).expect("the file is accessible");
            assert_eq!(text.lines().count(), manager.identities.len(), "the export must end with the last agent");
            assert!(manager.identities.iter().zip(text.lines()).all(|(one, other)| one.to_string() == other));
        }
        assert!(elapsed < Duration::from_secs(30), "{elapsed:?}");
    }
}
