//! Permissions of users, on every node.

use std::path::Path;

use muster_tests::{Api, Cluster, Settings};
use rusqlite::Connection;
use serde_json::json;

use crate::PROGRAM;
use crate::manager::import::{expect_exit, muster};

/// Hash of the password that all test users have, from Python's `hashlib.pbkdf2_hmac`.
const HASH: &str = "pbkdf2:sha256:1000$NaCl4salt$53c106927c675f9d325cdb507968dcf882087f376c96233fb99c617069b72641";

/// Tries to create a group, and returns the status of the response.
async fn create(api: &Api, name: &str) -> u16 {
    api.post("/groups", json!({ "group_id": name })).await.expect("the node responds").status
}

#[tokio::test(flavor = "multi_thread")]
async fn permissions_hold_on_a_lagging_node() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let (leader, _) = cluster.leader().await;
    let paused = (leader + 1) % cluster.size();
    cluster.node(paused).pause().await;
    // One user has a default role that may create groups. The other user has no role.
    let user = |id: u64, name: &str, roles: &[u64]| json!({"id": id, "username": name, "password_hash": HASH, "roles": roles, "allow_run_as": false});
    let import = json!({"users": [user(105, "mighty", &[5]), user(106, "powerless", &[])]});
    cluster.api(leader).post("/v1/import/security", import).await.expect("the leader responds").success();
    let [mighty, powerless] = ["mighty", "powerless"].map(|name| cluster.api(leader).of_user(name));
    assert_eq!(create(&mighty, "of-the-leader").await, 200);
    assert_eq!(create(&powerless, "none").await, 403);
    cluster.node(paused).resume().await;
    for number in (0..cluster.size()).map(|offset| (paused + offset) % cluster.size()) {
        let api = cluster.api(number);
        assert_eq!(create(&powerless.at(api), "none").await, 403, "node {number}");
        assert_eq!(create(&mighty.at(api), &format!("of-{number}")).await, 200, "node {number}");
        let restart = powerless.at(api).put("/agents/001/restart").await.expect("the node responds");
        assert_eq!(restart.status, 403, "{restart:?}");
        let list = powerless.at(api).get("/groups").await.expect("the node responds");
        assert!(list.items().is_empty(), "node {number}");
    }
    assert!(!cluster.api(paused).texts("/groups", "name").await.contains("none"));
}

/// Creates the database of a Wazuh manager. Its user `ops` has all permissions for the group `web` only.
fn rbac_db(path: &Path) {
    let schema = r#"
        CREATE TABLE users (id INTEGER PRIMARY KEY, username TEXT, password TEXT, allow_run_as BOOLEAN);
        CREATE TABLE roles (id INTEGER PRIMARY KEY, name TEXT);
        CREATE TABLE policies (id INTEGER PRIMARY KEY, name TEXT, policy TEXT);
        CREATE TABLE rules (id INTEGER PRIMARY KEY, name TEXT, rule TEXT);
        CREATE TABLE user_roles (id INTEGER PRIMARY KEY, user_id INTEGER, role_id INTEGER, level INTEGER);
        CREATE TABLE roles_policies (id INTEGER PRIMARY KEY, role_id INTEGER, policy_id INTEGER, level INTEGER);
        CREATE TABLE roles_rules (id INTEGER PRIMARY KEY, role_id INTEGER, rule_id INTEGER);
        INSERT INTO users VALUES (1, 'wazuh', 'HASH', 1), (101, 'ops', 'HASH', 0);
        INSERT INTO roles VALUES (1, 'administrator'), (103, 'web');
        INSERT INTO policies VALUES
            (105, 'web', '{"actions": ["group:read", "group:delete"], "resources": ["group:id:web"], "effect": "allow"}');
        INSERT INTO user_roles VALUES (1, 1, 1, 0), (2, 101, 103, 0);
        INSERT INTO roles_policies VALUES (1, 103, 105, 0);
    "#;
    let connection = Connection::open(path).expect("the database opens");
    connection.execute_batch(&schema.replace("HASH", HASH)).expect("the schema is valid");
}

#[tokio::test(flavor = "multi_thread")]
async fn user_import_keeps_passwords_and_roles_and_is_idempotent() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let directory = tempfile::tempdir().expect("the directory is accessible");
    let (keys, db) = (directory.path().join("client.keys"), directory.path().join("rbac.db"));
    std::fs::write(&keys, "").expect("the file is accessible");
    rbac_db(&db);
    let import = async |more: &[&str]| {
        let mut import = muster(&cluster, 0, "import", &keys);
        import.arg("--rbac-db").arg(&db).args(more).output().await.expect("the program starts")
    };
    let of = "permissions: 1 users, 1 roles, 1 policies, 0 rules";
    let dry_run = expect_exit(&import(&["--dry-run"]).await, 0);
    assert!(dry_run.contains(&format!("{of}, 3 to import, 0 unchanged, 0 in conflict")), "{dry_run}");
    let taken = expect_exit(&import(&[]).await, 0);
    assert!(taken.contains(&format!("{of}, 3 imported, 0 unchanged, 0 in conflict")), "{taken}");
    assert!(taken.contains("user wazuh keeps its password in the cluster"), "{taken}");
    for group in ["web", "db"] {
        assert_eq!(create(cluster.any(), group).await, 200);
    }
    let ops = cluster.any().of_user("ops");
    assert_eq!(ops.texts("/groups", "name").await.into_iter().collect::<Vec<_>>(), ["web"]);
    let removed = ops.delete("/groups?groups_list=db,web").await.expect("the node responds").body;
    assert_eq!(removed["data"]["affected_items"], json!(["web"]), "{removed}");
    assert_eq!(removed["data"]["failed_items"][0]["error"]["code"], 4000, "{removed}");
    let again = expect_exit(&import(&[]).await, 0);
    assert!(again.contains(&format!("{of}, 0 imported, 3 unchanged, 0 in conflict")), "{again}");
    std::fs::write(&db, "no database").expect("the file is accessible");
    expect_exit(&import(&[]).await, 65);
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn import_refuses_the_names_of_the_cluster() {
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    let hash = format!("pbkdf2:sha256:1000$salt${}", "00".repeat(32));
    for (name, status) in [("audit@cluster", 400), ("alice@example.com", 200)] {
        let body = json!({"users": [{"id": 100, "username": name, "password_hash": hash, "roles": [], "allow_run_as": false}]});
        let response = cluster.api(0).post("/v1/import/security", body).await.expect("the node responds");
        assert_eq!(response.status, status, "{name}: {}", response.body);
    }
}
