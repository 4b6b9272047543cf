//! Data that releases wrote, in `tests/fixtures`. Every later version has to open it.

use std::fs;
use std::path::{Path, PathBuf};

use muster_control::{AgentId, FeatureLevel, NodeId};
use muster_raft::SavedState;
use reqwest::Method;
use serde_json::{Map, Value, json};

use crate::program::{Single, read, run, signal, wait_for};
use crate::simulate::Api;

/// The files of one release.
struct Fixture {
    directory: &'static str,
    /// Password of the user `wazuh`.
    password: &'static str,
}

/// The first release, which defines format version 1.
const FORMAT_1: Fixture = Fixture { directory: "format-1", password: "Fixture-1-password" };

/// The release with the feature levels 1 to 4.
const LEVEL_4: Fixture = Fixture { directory: "level-4", password: "Fixture-4-password" };

impl Fixture {
    fn path(&self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(self.directory).join(name)
    }

    /// Copies the data directory, so that the fixture stays as it is.
    fn copy_data_to(&self, directory: &Path) {
        for part in ["raft/log", "raft/snapshots"] {
            fs::create_dir_all(directory.join(part)).expect("a directory");
            for file in fs::read_dir(self.path("data").join(part)).into_iter().flatten() {
                let file = file.expect("a file");
                fs::copy(file.path(), directory.join(part).join(file.file_name())).expect("a copy");
            }
        }
        self.write_password(directory);
    }

    /// Writes the file from which `Api` reads the password.
    fn write_password(&self, directory: &Path) {
        fs::write(directory.join("passwords.toml"), format!("wazuh = \"{}\"\n", self.password)).expect("a file");
    }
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

/// Waits for the newest feature level. Then compares the responses of the node with those of the release.
fn check_responses(single: &Single, ignored: &[&str]) {
    single.serves();
    let api = Api::of(single);
    let level = || api.request(Method::GET, "/v1/cluster")["feature_level"].as_u64();
    wait_for("newest feature level", || (level() == Some(FeatureLevel::NEWEST.get().into())).then_some(()));
    let synced = || api.request(Method::GET, "/agents/summary/status")["data"]["configuration"]["synced"].as_u64();
    wait_for("active responses of the node", || (synced() > Some(0)).then_some(()));
    let recorded: Map<_, _> = serde_json::from_str(&read(&LEVEL_4.path("responses.json"))).expect("JSON");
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
    check_responses(&single, &[]);
    signal(node.child.id(), "TERM");
    assert_eq!(node.ended(), (Some(0), String::new()));
}

#[test]
fn a_snapshot_of_level_4_starts_a_new_cluster() {
    let single = Single::new();
    let config = level_4_config(&single, "one");
    let restored = run(&["snapshot", "restore", LEVEL_4.path("backup").to_str().expect("UTF-8"), "--config", &config]);
    assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
    LEVEL_4.write_password(&single.data_dir());
    let _node = single.start(&config);
    check_responses(&single, &["node", "node_name"]); // the new cluster has other nodes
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
