//! The `rbac.db` of a manager, and what the ways back to Wazuh must leave in it.

use std::fs;
use std::path::{Path, PathBuf};

use muster_manager::ApiAccess;
use muster_wazuh::password_hash::{hash_for_manager, is_imported_password};
use rusqlite::Connection;

use crate::program::read;

/// Password of all users before the move.
pub(crate) const OLD: &str = "Admin.Passw0rd";

/// Content of the file `new`, which [`REVOCATIONS`] need.
pub(crate) const NEW: &str = "Other.Passw0rd";

/// Changes in the cluster for the users of [`ManagerUsers::with_staff`].
pub(crate) const REVOCATIONS: [&str; 8] = [
    "users remove removed --yes",
    "users set-password changed --new-password-file new",
    "policies change reading --resource agent:id:001",
    "policies create hiding --action agent:read --resource agent:id:002 --effect deny",
    "roles create later --policy hiding",
    "users set-roles demoted readers later",
    "role-mappings remove admins --yes",
    r#"role-mappings create staff --rule {"FIND":{"user_name":"r'a.'"}} --role readers"#,
];

/// Returns whether the node's file for the way back has all [`REVOCATIONS`].
pub(crate) fn has_last_revocation(file: &Path) -> bool {
    let access = fs::read(file).ok().and_then(|content| serde_json::from_slice::<ApiAccess>(&content).ok());
    access.is_some_and(|access| access.roles.iter().any(|role| role.name == "readers" && !role.rules.is_empty()))
}

const TABLES: &str = "
    CREATE TABLE users (id INTEGER PRIMARY KEY, username UNIQUE, password, allow_run_as, created_at);
    CREATE TABLE roles (id INTEGER PRIMARY KEY, name UNIQUE, created_at);
    CREATE TABLE policies (id INTEGER PRIMARY KEY, name UNIQUE, policy UNIQUE, created_at);
    CREATE TABLE rules (id INTEGER PRIMARY KEY, name UNIQUE, rule UNIQUE, created_at);
    CREATE TABLE user_roles (id INTEGER PRIMARY KEY, user_id, role_id, level, created_at, UNIQUE (user_id, role_id));
    CREATE TABLE roles_rules (id INTEGER PRIMARY KEY, role_id, rule_id, created_at);
    CREATE TABLE roles_policies (id INTEGER PRIMARY KEY, role_id, policy_id, level, created_at);";

/// The folder with the database.
pub(crate) struct ManagerUsers(PathBuf);

impl ManagerUsers {
    /// Creates a database without content in the directory of a manager.
    pub(crate) fn create(home: &Path) -> Self {
        let users = Self(home.join("api/configuration/security"));
        fs::create_dir_all(&users.0).expect("a directory");
        users.execute(TABLES);
        users
    }

    /// Creates a database in which all users have the password [`OLD`].
    pub(crate) fn with_staff(home: &Path) -> Self {
        let (users, hash) = (Self::create(home), hash_for_manager(OLD));
        users.execute(&format!(
            r#"INSERT INTO users VALUES (1, 'wazuh', '{hash}', 1, 0), (2, 'wazuh-wui', '{hash}', 1, 0),
                (100, 'active', '{hash}', 0, 0), (101, 'demoted', '{hash}', 0, 0), (102, 'changed', '{hash}', 0, 0),
                (103, 'removed', '{hash}', 0, 0);
            INSERT INTO roles VALUES (1, 'administrator', 0), (100, 'readers', 0);
            INSERT INTO policies VALUES
                (100, 'reading', '{{"actions": ["agent:read"], "resources": ["agent:id:*"], "effect": "allow"}}', 0);
            INSERT INTO rules VALUES (2, 'wui_opensearch_admin', '{{"FIND": {{"user_name": "admin"}}}}', 0),
                (100, 'admins', '{{"FIND": {{"user_name": "eve"}}}}', 0);
            INSERT INTO user_roles VALUES (1, 1, 1, 0, 0), (2, 2, 1, 0, 0), (3, 100, 1, 0, 0), (4, 101, 1, 0, 0),
                (5, 103, 1, 0, 0);
            INSERT INTO roles_policies VALUES (1, 100, 100, 0, 0);
            INSERT INTO roles_rules VALUES (1, 1, 2, 0), (2, 1, 100, 0);"#
        ));
        fs::write(users.0.join("security.yaml"), "rbac_mode: black\n").expect("a file");
        users
    }

    pub(crate) fn execute(&self, statements: &str) {
        self.open().execute_batch(statements).expect("valid statements");
    }

    pub(crate) fn accepts(&self, user: &str, password: &str) -> bool {
        let hashes = self.texts(&format!("SELECT password FROM users WHERE username = '{user}'"));
        hashes.iter().any(|hash| is_imported_password(hash, password).expect("a hash of Wazuh"))
    }

    /// Returns the password that an undo has left for a user.
    pub(crate) fn handed_over(&self, user: &str) -> String {
        read(&self.0.join(format!("{user}.password"))).trim().to_owned()
    }

    /// Checks that the database grants what the cluster grants after [`REVOCATIONS`].
    pub(crate) fn assert_has_revocations(&self) {
        let users = ["active", "demoted", "changed", "removed"];
        assert_eq!(users.map(|user| self.accepts(user, OLD)), [true, true, false, false]);
        let roles = "SELECT username || ' ' || name FROM user_roles JOIN users ON users.id = user_id
            JOIN roles ON roles.id = role_id WHERE user_id > 1 ORDER BY user_id, level";
        assert_eq!(
            self.texts(roles),
            ["wazuh-wui administrator", "active administrator", "demoted readers", "demoted later"]
        );
        let policies = "SELECT roles.name || ' ' || (policy ->> 'effect') || ' ' || (policy ->> 'resources')
            FROM roles_policies JOIN roles ON roles.id = role_id JOIN policies ON policies.id = policy_id ORDER BY role_id";
        assert_eq!(self.texts(policies), [r#"readers allow ["agent:id:001"]"#, r#"later deny ["agent:id:002"]"#]);
        let rules = "SELECT roles.name || ' ' || (rule ->> '$.FIND.user_name') FROM roles_rules
            JOIN roles ON roles.id = role_id JOIN rules ON rules.id = rule_id ORDER BY role_id";
        assert_eq!(self.texts(rules), ["administrator admin", "readers r'(?:a.)$$'"]);
        assert_eq!(read(&self.0.join("security.yaml")), "rbac_mode: white\n");
    }

    fn open(&self) -> Connection {
        Connection::open(self.0.join("rbac.db")).expect("a database")
    }

    fn texts(&self, query: &str) -> Vec<String> {
        let database = self.open();
        let mut statement = database.prepare(query).expect("a valid query");
        statement.query_map([], |row| row.get(0)).and_then(Iterator::collect).expect("texts")
    }
}
