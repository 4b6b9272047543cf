//! Data that releases wrote, in `tests/fixtures`. Every later version has to open it.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};

use muster_control::{AgentId, CommandId, FeatureLevel, NodeId};
use muster_node::Authority;
use muster_raft::SavedState;
use reqwest::Method;
use serde_json::{Map, Value, json};

use crate::enrollment::{ADMIN_PASSWORD, assert_closed_to_strangers, command_at, generated_password};
use crate::program::{Running, Single, TIMEOUT, read, run, signal, wait_for};
use crate::simulate::Api;

/// The files of one release.
pub(crate) struct Fixture {
    directory: &'static str,
    /// Password of the user `wazuh`.
    password: &'static str,
}

/// The first release, which defines format version 1.
const FORMAT_1: Fixture = Fixture { directory: "format-1", password: "Fixture-1-password" };

/// The release with the feature levels 1 to 4.
pub(crate) const LEVEL_4: Fixture = Fixture { directory: "level-4", password: "Fixture-4-password" };

/// The release with the feature levels up to 7.
const LEVEL_7: Fixture = Fixture { directory: "level-7", password: "Fixture-7-password" };

/// Version 0.4.0, with the feature levels up to 8.
pub(crate) const LEVEL_8: Fixture = Fixture { directory: "level-8", password: "Fixture-8-password" };

/// Version 0.5.0, with the feature levels up to 9.
pub(crate) const LEVEL_9: Fixture = Fixture { directory: "level-9", password: "Fixture-9-password" };

/// Version 0.6.0, with the feature levels up to 10.
pub(crate) const LEVEL_10: Fixture = Fixture { directory: "level-10", password: "Fixture-10-password" };

/// Version 0.7.0, with the feature levels up to 11. It has three nodes.
const LEVEL_11: Fixture = Fixture { directory: "level-11", password: "Fixture-11-password" };

impl Fixture {
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(self.directory).join(name)
    }

    /// Copies the data directory, so that the fixture stays as it is.
    fn copy_data_to(&self, directory: &Path) {
        copy_directory(&self.path("data"), directory);
        self.write_password(directory);
    }

    /// Returns the responses of the release, by path.
    fn responses(&self) -> Map<String, Value> {
        serde_json::from_str(&read(&self.path("responses.json"))).expect("JSON")
    }

    /// Writes the file from which `Api` reads the password.
    pub(crate) fn write_password(&self, directory: &Path) {
        fs::write(directory.join("passwords.toml"), format!("wazuh = \"{}\"\n", self.password)).expect("a file");
    }
}

/// Copies a directory, and returns the paths of the new files.
pub(crate) fn copy_directory(from: &Path, to: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            files.extend(copy_directory(&from, &to));
        } else {
            fs::copy(from, &to).expect("a copy");
            files.push(to);
        }
    }
    files
}

/// Logs in as early as possible, and checks that the token outlasts the replacement of the signing key. The key is
/// replaced once after an upgrade from format version 1, because snapshots of that version contain it.
fn check_first_token(single: &Single) -> Api {
    single.serves();
    let api = Api::of(single);
    wait_for("new signing key", || single.printed().contains("signing key replaced").then_some(()));
    let agents = api.request(Method::GET, "/agents");
    assert_eq!(agents["error"], 0, "{agents}");
    api
}

/// Checks agents, groups, files, users, roles and commands of the fixture.
fn check_state(api: &Api) {
    let get = |path: &str| api.request(Method::GET, path);
    let agents = get("/agents?select=id,name,group&q=id!=000");
    let field = |item: &Value, name: &str| item[name].clone();
    let items = agents["data"]["affected_items"].as_array().expect("agents");
    let ids: Vec<Value> = items.iter().map(|agent| field(agent, "id")).collect();
    assert_eq!(json!(ids), json!(["001", "002", "003", "005", "006", "007"]), "{agents}");
    assert_eq!(items[1]["group"], json!(["default", "web"]), "{agents}");
    let key = get("/agents/002/key");
    let expected = "MDAyIHNpbS05OWU3NmQtMDAwMDQgYW55IDVhN2IyOTYyN2UwODFkMTkxMzM3MmFiMmFlNDgyMDNhZjY1YWFkZmUyMTY0YmYxNTBjZWJlMDgy\
                    MmM4NWNhNGI=";
    assert_eq!(key["data"]["affected_items"][0]["key"], json!(expected), "{key}");
    let files = get("/groups/web/files");
    assert!(files.to_string().contains("agent.conf"), "{files}");
    let users = get("/security/users?user_ids=100");
    assert_eq!(users["data"]["affected_items"][0]["username"], json!("reader"), "{users}");
    let roles = get("/security/roles?role_ids=100");
    assert_eq!(roles["data"]["affected_items"][0]["policies"], json!([100]), "{roles}");
    let rules = get("/security/rules?rule_ids=100");
    assert_eq!(rules["data"]["affected_items"][0]["rule"], json!({"FIND": {"group": "ops"}}), "{rules}");
}

#[test]
fn format_1_data_directory_opens_without_loss() {
    let single = Single::new();
    FORMAT_1.copy_data_to(&single.data_dir());
    single.certify("fixture");
    let node = single.start(&single.config("fixture", ""));
    let api = check_first_token(&single);
    check_state(&api);
    let audit = api.request(Method::GET, "/v1/audit").to_string();
    assert!(audit.contains(r#""change":"create_rule""#) && audit.contains(r#""target":"restart: all""#), "{audit}");
    signal(node.child.id(), "TERM");
    assert_eq!(node.ended(), (Some(0), String::new()));
}

#[test]
fn a_snapshot_of_format_version_1_starts_a_new_cluster() {
    let single = Single::new();
    let backup = FORMAT_1.path("backup");
    let backup = backup.to_str().expect("UTF-8");
    let inspected = run(&["snapshot", "inspect", backup]);
    let text = String::from_utf8_lossy(&inspected.stdout).into_owned() + &String::from_utf8_lossy(&inspected.stderr);
    assert!(inspected.status.success() && text.contains("6 agents, 3 groups, 3 users"), "{text}");
    let config = single.config("one", "");
    let restored = run(&["snapshot", "restore", backup, "--config", &config]);
    assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
    FORMAT_1.write_password(&single.data_dir());
    let _node = single.start(&config);
    check_state(&check_first_token(&single));
}

#[test]
fn restore_can_set_new_passwords() {
    let single = Single::new();
    let backup = FORMAT_1.path("backup");
    let config = single.config("one", "");
    let restore = ["snapshot", "restore", backup.to_str().expect("UTF-8"), "--config", &config, "--new-passwords"];
    let restored = run(&restore);
    let file = single.data_dir().join("passwords.toml");
    let text = String::from_utf8_lossy(&restored.stdout).into_owned();
    assert!(restored.status.success() && text.contains(file.to_str().expect("UTF-8")), "{restored:?}");
    let written = read(&file);
    let passwords: toml::Table = written.parse().expect("passwords");
    assert!(passwords.contains_key("wazuh-wui") && passwords["wazuh"].as_str() != Some(FORMAT_1.password));
    assert_eq!(run(&restore).status.code(), Some(65), "the second restore must not change the passwords");
    assert_eq!(read(&file), written);

    let _node = single.start(&config);
    check_state(&check_first_token(&single)); // with the password in the file
}

/// Checks that a value has everything that the recorded one has, except the `ignored` keys. Objects may have more keys.
fn assert_contains(found: &Value, recorded: &Value, ignored: &[&str], place: &str) {
    match (found, recorded) {
        (Value::Object(_), Value::Object(recorded)) => {
            for (key, value) in recorded.iter().filter(|(key, _)| !ignored.contains(&key.as_str())) {
                assert_contains(&found[key], value, ignored, &format!("{place}.{key}"));
            }
        }
        (Value::Array(found), Value::Array(recorded)) if found.len() == recorded.len() => {
            found.iter().zip(recorded).for_each(|(found, recorded)| assert_contains(found, recorded, ignored, place));
        }
        _ => assert_eq!(found, recorded, "{place}"),
    }
}

/// Writes a configuration with the active responses of the fixture's node. They are a part of the group files.
fn level_4_config(single: &Single, cluster: &str) -> String {
    single.config(cluster, &format!("[events]\nanswers = \"ar\"\nactive_responses = {:?}", LEVEL_4.path("ar.conf")))
}

/// Waits until the node has raised the feature level, which may change the data. Returns a client.
fn at_newest_level(single: &Single) -> Api {
    single.serves();
    let api = Api::of(single);
    let level = || api.request(Method::GET, "/v1/cluster")["feature_level"].as_u64();
    wait_for("newest feature level", || (level() == Some(FeatureLevel::NEWEST.get().into())).then_some(()));
    api
}

/// Compares the responses of the node with those of the release.
fn check_level_4_responses(single: &Single, ignored: &[&str]) {
    let api = at_newest_level(single);
    let synced = || api.request(Method::GET, "/agents/summary/status")["data"]["configuration"]["synced"].as_u64();
    wait_for("active responses of the node", || (synced() > Some(0)).then_some(()));
    let recorded = LEVEL_4.responses();
    assert_eq!(recorded.len(), 21);
    for (path, response) in &recorded {
        assert_contains(&api.request(Method::GET, path), response, ignored, path);
    }
}

#[test]
fn level_4_data_directory_opens_without_loss() {
    let single = Single::new();
    LEVEL_4.copy_data_to(&single.data_dir());
    single.certify("fixture");
    let node = single.start(&level_4_config(&single, "fixture"));
    check_level_4_responses(&single, &[]);
    signal(node.child.id(), "TERM");
    assert_eq!(node.ended(), (Some(0), String::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_of_an_earlier_backup_does_not_open_enrollment() {
    let single = Single::new();
    let config = single.config("one", &format!("[users]\nwazuh_password = '{ADMIN_PASSWORD}'"));
    let config = single.write(&read(config.as_ref()).replace("allow_no_password = true", ""));
    let backup = LEVEL_4.path("backup");
    let backup = backup.to_str().expect("UTF-8");
    let report = output_of(&["snapshot", "restore", backup, "--new-passwords", "--config", &config]);
    assert!(report.contains("has no enrollment password"), "{report}");
    let _node = single.start(&config);
    single.serves();
    let command = |line: &str| command_at(&single, &single.data_dir().join("tls/api.pem"), line);
    assert_closed_to_strangers(&format!("127.0.0.1:{}", single.port(2)), &generated_password(command), command).await;
}

#[test]
fn a_snapshot_of_level_4_starts_a_new_cluster() {
    let single = Single::new();
    let config = level_4_config(&single, "one");
    let restored = run(&["snapshot", "restore", LEVEL_4.path("backup").to_str().expect("UTF-8"), "--config", &config]);
    assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
    LEVEL_4.write_password(&single.data_dir());
    let _node = single.start(&config);
    check_level_4_responses(&single, &["node", "node_name"]); // the new cluster has other nodes
}

/// The API does not show these parts or shows them only for a time, or a running node replaces them.
#[test]
fn a_snapshot_of_level_4_is_read_without_a_loss() {
    let saved = SavedState::read(fs::File::open(LEVEL_4.path("backup")).expect("the fixture")).expect("a snapshot");
    let control = &saved.view.control;
    assert_eq!(control.feature_level(), FeatureLevel::FLEET_MAINTENANCE);
    let facts = control.notifications().node(NodeId::new(1)).expect("facts of the node");
    assert!(facts.agent_listener.is_some() && !facts.certificates.is_empty() && facts.faults.is_none(), "{facts:?}");
    let agent = |id| control.agents().get(AgentId::new(id)).expect("an agent");
    assert!(agent(3).enrollment.is_some() && agent(5).secrets.is_some() && agent(5).polling.is_some());
    assert_eq!(control.enrollment_tokens().filter(|token| token.revoked_at.is_some()).count(), 1);
    // The release printed this checksum of all records. Nodes of both versions must agree on it.
    let hash = hex::encode(saved.view.state_hash());
    assert_eq!(hash, "64f2c78ca02aa902dac3594c86b993377bf5bf6ac430e674eec8b4b0dcd9f825");
}

/// Runs a command that must succeed, and returns its standard output.
fn output_of(args: &[&str]) -> String {
    let output = run(args);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Compares the responses of the node with those of the release, except for the `ignored` keys.
fn check_responses(single: &Single, recorded: &Map<String, Value>, ignored: &[&str]) {
    let api = at_newest_level(single);
    let ignored = [ignored, &["sentence"]].concat(); // the sentences of audit records are not stored, and can change
    for (path, response) in recorded {
        assert_contains(&api.request(Method::GET, path), response, &ignored, path);
    }
}

/// Returns the events of each agent, in their order. The spool does not keep the order between agents.
fn by_agent<'a>(events: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut events: Vec<&str> = events.collect();
    events.sort_by_key(|&event| event.split(['[', ']']).nth(1)); // `1:[001] (name) ...`
    events
}

/// Section that sends the events to [`manager_of`] the node.
const EVENTS: &str = "[events]\nsocket = \"queue\"";

fn manager_of(single: &Single) -> UnixDatagram {
    let manager = UnixDatagram::bind(single.directory.path().join("queue")).expect("a socket");
    manager.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    manager
}

/// Checks that a manager gets the `count` events in `file`.
fn check_events(manager: &UnixDatagram, file: &Path, count: usize) {
    let events = read(file);
    assert_eq!(events.lines().count(), count);
    let mut datagram = vec![0; 65_536];
    let mut received = Vec::new();
    for _ in 0..count {
        let length = manager.recv(&mut datagram).expect("an event");
        received.push(String::from_utf8_lossy(&datagram[..length]).into_owned());
    }
    assert_eq!(by_agent(received.iter().map(String::as_str)), by_agent(events.lines()));
}

/// Starts a node with the data directory, and compares its events and responses with those of the release.
fn check_data_directory(fixture: &Fixture, event_count: usize, response_count: usize) {
    let single = Single::new();
    fixture.copy_data_to(&single.data_dir());
    single.certify("fixture");
    let manager = manager_of(&single);
    let node = single.start(&single.config("fixture", EVENTS));
    check_events(&manager, &fixture.path("events.txt"), event_count);
    let recorded = fixture.responses();
    assert_eq!(recorded.len(), response_count);
    check_responses(&single, &recorded, &[]);
    signal(node.child.id(), "TERM");
    assert_eq!(node.ended(), (Some(0), String::new()));
}

/// Checks and returns the state of the data directory. The release printed `checksum`. It covers all records, including
/// those that the API does not show.
fn check_snapshot_and_log(fixture: &Fixture, checksum: &str) -> SavedState {
    let single = Single::new();
    fixture.copy_data_to(&single.data_dir());
    single.certify("fixture");
    check_salvaged(&single, &single.config("fixture", ""), checksum)
}

fn check_salvaged(single: &Single, config: &str, checksum: &str) -> SavedState {
    let salvaged = single.directory.path().join("salvaged");
    let salvaged = salvaged.to_str().expect("UTF-8");
    output_of(&["snapshot", "salvage", salvaged, "--unencrypted", "--config", config]);
    let inspected = output_of(&["snapshot", "inspect", salvaged]);
    assert!(inspected.contains(checksum), "{inspected}");
    SavedState::read(fs::File::open(salvaged).expect("a file")).expect("a snapshot")
}

/// Checks the backup against the `checksum` that the release printed, and starts a new cluster from it. Returns its node.
fn check_encrypted_backup(fixture: &Fixture, checksum: &str) -> (Running, Single) {
    let single = Single::new();
    let (backup, identity) = (fixture.path("backup.age"), fixture.path("backup.key"));
    let (backup, identity) = (backup.to_str().expect("UTF-8"), identity.to_str().expect("UTF-8"));
    let inspected = output_of(&["snapshot", "inspect", backup, "--identity", identity]);
    assert!(inspected.contains(checksum), "{inspected}");

    let config = single.config("one", "");
    output_of(&["snapshot", "restore", backup, "--identity", identity, "--config", &config]);
    fixture.write_password(&single.data_dir());
    let node = single.start(&config);
    let mut recorded = fixture.responses();
    for path in ["/v1/api-keys", "/v1/cluster/join-tokens"] {
        if let Some(response) = recorded.get_mut(path) {
            response["items"] = json!([]); // a restore revokes them
        }
    }
    check_responses(&single, &recorded, &["node", "node_name"]); // the new cluster has other nodes
    (node, single)
}

#[test]
fn level_7_data_directory_opens_without_loss_and_its_spool_is_delivered() {
    check_data_directory(&LEVEL_7, 45, 23);
}

#[test]
fn snapshot_and_log_of_level_7_give_the_state_of_the_release() {
    check_snapshot_and_log(&LEVEL_7, "0bd5992c7e4968951f625993d31a8c86e98962e3d5e8cdc110462037b50bb308");
}

#[test]
fn an_encrypted_backup_of_level_7_starts_a_new_cluster() {
    check_encrypted_backup(&LEVEL_7, "030d5a2fafacc106d7ecf92b1b79e85f4d97f6746181aabb9271f89053b10b39");
}

#[test]
fn level_8_data_directory_opens_without_loss_and_its_spool_is_delivered() {
    check_data_directory(&LEVEL_8, 12, 26);
}

#[test]
fn snapshot_and_log_of_level_8_give_the_state_of_the_release() {
    check_snapshot_and_log(&LEVEL_8, "f0973609fe7d7eadf64e780b8d050d98f7e189ef3fa0dbd956d8b1490f654d39");
}

#[test]
fn an_encrypted_backup_of_level_8_starts_a_new_cluster() {
    check_encrypted_backup(&LEVEL_8, "440a16ac806329c9b66b1e12daab11bd55cf9e4a7b7eba89d23628fc2c4ab433");
}

#[test]
fn level_9_data_directory_opens_without_loss_and_its_spool_is_delivered() {
    check_data_directory(&LEVEL_9, 33, 21);
}

#[test]
fn snapshot_and_log_of_level_9_give_the_state_of_the_release() {
    check_snapshot_and_log(&LEVEL_9, "98d1ff0c33b2e62ff9b4ac98190da34fe1664cbd025d0e9c203f91f5bc36a202");
}

#[test]
fn an_encrypted_backup_of_level_9_starts_a_new_cluster() {
    check_encrypted_backup(&LEVEL_9, "365b00d1649d70b0e3c9fcb8c30c93f1f525a3f86e93e269237e32f08778e55c");
}

/// The commands of level 10 that have open restarts.
const OPEN_RESTARTS: [u64; 3] = [164, 165, 199];

/// Waits for the end of the open restarts, and compares them with the results of the release. `unsent` is the stage and
/// the reason of those that were not sent.
fn check_ends_of_open_restarts(single: &Single, unsent: [&str; 2]) {
    let api = at_newest_level(single);
    let ends = OPEN_RESTARTS.map(|id| {
        wait_for("end of the command", || {
            let mut response = api.request(Method::GET, &format!("/v1/commands/{id}"));
            (response["command"]["finished"] == true).then(|| response["deliveries"].take())
        })
    });
    let unsent = json!({ "stage": unsent[0], "reason": unsent[1], "attempts": 0 });
    let sent = json!({ "stage": "unproven", "reason": "no_evidence", "attempts": 1 });
    assert_contains(&json!(ends), &json!([[unsent], [sent, sent, unsent], [sent, sent]]), &[], "deliveries");
}

#[test]
fn level_10_data_directory_opens_without_loss_and_its_spool_is_delivered() {
    check_data_directory(&LEVEL_10, 110, 23);
}

#[test]
fn snapshot_and_log_of_level_10_give_the_state_of_the_release() {
    let saved = check_snapshot_and_log(&LEVEL_10, "5be783c9dce935913125d09cd4969fa7787afd2a0bc6ce341815bbdb61c175a5");
    let stages = OPEN_RESTARTS.map(|id| {
        let command = saved.view.control.command(CommandId::new(id)).expect("a command");
        command.deliveries.values().map(|delivery| delivery.stage.as_str()).collect::<Vec<_>>().join(" ")
    });
    assert_eq!(stages, ["held", "sent acknowledged held", "sent acknowledged"]);
}

#[test]
fn open_restarts_of_level_10_end_as_in_the_release() {
    let single = Single::new();
    LEVEL_10.copy_data_to(&single.data_dir());
    single.certify("fixture");
    let _node = single.start(&single.config("fixture", ""));
    check_ends_of_open_restarts(&single, ["expired", "not_sent_in_time"]);
}

#[test]
fn an_encrypted_backup_of_level_10_starts_a_new_cluster() {
    let checksum = "3a7ed6e6903652de707bacc0868b808ac2b01dfd6e7bcb1d224291dd363e0131";
    let (_node, single) = check_encrypted_backup(&LEVEL_10, checksum);
    check_ends_of_open_restarts(&single, ["cancelled", "cancelled"]);
}

/// Host of the peer addresses in the log of level 11.
const PEER_HOST: &str = "127.0.0.111";

/// Copies a node of level 11. Returns it with its configuration.
fn node_of_level_11(id: u64, authority: &Authority) -> (Single, String) {
    let single = Single::new();
    copy_directory(&LEVEL_11.path(&format!("node-{id}")), &single.data_dir());
    fs::create_dir_all(single.data_dir().join("raft/snapshots")).expect("a directory"); // Git stores no empty one
    LEVEL_11.write_password(&single.data_dir());
    let addresses = [1, 2, 3].map(|id| format!("{PEER_HOST}:711{id}"));
    let config = config_of_member(&single, "fixture", id, &addresses, authority, EVENTS);
    (single, config)
}

/// Writes the certificates and the configuration of a node, with `more` at its end. The members of its cluster have these
/// addresses, from id 1 on.
pub(crate) fn config_of_member(
    single: &Single,
    cluster: &str,
    id: u64,
    addresses: &[String],
    authority: &Authority,
    more: &str,
) -> String {
    let address = &addresses[usize::try_from(id).expect("a small id") - 1];
    let host = address.split_once(':').expect("a host and a port").0;
    let files = single.directory.path().join(cluster);
    fs::create_dir(&files).and_then(|()| fs::write(files.join("ca.pem"), authority.certificate())).expect("a file");
    let pair = authority.issue(NodeId::new(id), &[host.to_owned()]).expect("a certificate");
    pair.save(&files, "node-1").expect("files"); // the name in the configuration of `Single`

    let members = addresses.iter().zip(1..).map(|(address, id)| json!({ "id": id, "address": address }));
    let mut config: Value = toml::from_str(&read(single.config(cluster, more).as_ref())).expect("TOML");
    config["node"]["id"] = json!(id);
    config["node"]["name"] = json!(format!("node-{id}"));
    config["cluster"]["members"] = members.collect();
    config["peers"]["listen"] = json!(address);
    single.write(&toml::to_string(&config).expect("TOML"))
}

fn authority_of_level_11() -> Authority {
    Authority::create("fixture".parse().expect("a cluster id")).expect("an authority")
}

#[test]
fn snapshots_and_logs_of_level_11_give_the_states_of_the_release() {
    let current = "1741eee38c3fdc4fe6da0b53abec53a17d8bcae25f5fcaa22bcd93ffc4d482ef";
    let lagging = "b11944cf2aa2e0fd7f7ebfd4827a97f3308ed63756f63c82dc08407538f31f38";
    for (id, checksum) in [(1, current), (2, current), (3, lagging)] {
        let (single, config) = node_of_level_11(id, &authority_of_level_11());
        check_salvaged(&single, &config, checksum);
    }
}

#[test]
fn level_11_cluster_opens_whole_and_its_lagging_node_catches_up() {
    // The peer addresses are fixed, so only one run of this test may use them at a time.
    let lock = fs::File::create(std::env::temp_dir().join(format!("muster-{PEER_HOST}.lock"))).expect("a file");
    lock.lock().expect("a lock");
    let authority = authority_of_level_11();
    let nodes = [1, 2, 3].map(|id| node_of_level_11(id, &authority));
    let managers = nodes.each_ref().map(|(single, _)| manager_of(single));
    let _running = nodes.each_ref().map(|(single, config)| single.start(config));

    for ((manager, count), id) in managers.iter().zip([79, 46, 19]).zip(1..) {
        check_events(manager, &LEVEL_11.path(&format!("events-{id}.txt")), count);
    }
    let recorded = LEVEL_11.responses();
    assert_eq!(recorded.len(), 11);
    nodes.iter().for_each(|(single, _)| check_responses(single, &recorded, &[]));
    let log = nodes[2].0.printed();
    assert!(log.lines().any(|line| line.contains("snapshot installed") && line.contains("118")), "{log}");
}

#[test]
fn an_encrypted_backup_of_level_11_starts_a_new_cluster() {
    check_encrypted_backup(&LEVEL_11, "e06bf6bd4d26b3e05d570ee7fc16d3ad09afd2baea33f66510b8a32091ccc212");
}
