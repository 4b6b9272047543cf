use rusqlite::Connection;
use tempfile::TempDir;

use super::*;
use crate::import::sqlite::DatabaseError;

const HEX: &str = "0000000000000000000000000000000000000000000000000000000000000000";

/// Database with the objects that the tests of Wazuh's API use, as far as they matter here.
const DATABASE: &str = r#"
    CREATE TABLE users (id INTEGER PRIMARY KEY, username VARCHAR(32), password VARCHAR(256), allow_run_as BOOLEAN,
        created_at DATETIME);
    CREATE TABLE roles (id INTEGER PRIMARY KEY, name VARCHAR(20), created_at DATETIME);
    CREATE TABLE policies (id INTEGER PRIMARY KEY, name VARCHAR(20), policy TEXT, created_at DATETIME);
    CREATE TABLE rules (id INTEGER PRIMARY KEY, name VARCHAR(20), rule TEXT, created_at DATETIME);
    CREATE TABLE user_roles (id INTEGER PRIMARY KEY, user_id INTEGER, role_id INTEGER, level INTEGER);
    CREATE TABLE roles_policies (id INTEGER PRIMARY KEY, role_id INTEGER, policy_id INTEGER, level INTEGER);
    CREATE TABLE roles_rules (id INTEGER PRIMARY KEY, role_id INTEGER, rule_id INTEGER);
    INSERT INTO users (id, username, password, allow_run_as) VALUES
        (1, 'wazuh', 'pbkdf2:sha256:1000$salt$HEX', 1),
        (100, 'ops', 'pbkdf2:sha256:1000$salt$HEX', 0), (103, 'python', 'pbkdf2:sha256:1000$salt$HEX', 1);
    INSERT INTO roles (id, name) VALUES (1, 'administrator'), (4, 'agents_readonly'), (5, 'agents_admin'), (104, 'normal');
    INSERT INTO policies (id, name, policy) VALUES
        (4, 'agents_read_agents', '{"actions":["agent:read"],"resources":["agent:group:*","agent:id:*"],"effect":"allow"}'),
        (5, 'agents_read_groups', '{"actions":["group:read"],"resources":["group:id:*"],"effect":"allow"}'),
        (2, 'agents_all_agents', '{"actions":["agent:read"],"resources":["agent:id:*"],"effect":"allow"}'),
        (100, 'one', '{"actions":["agent:create"],"resources":["*:*:*"],"effect":"deny"}'),
        (101, 'two', '{"actions":["*:*"],"resources":["*:*"],"effect":"maybe"}');
    INSERT INTO rules (id, name, rule) VALUES (1, 'wui_elastic_admin', '{"FIND": {"username": "elastic"}}'),
        (100, 'rule1', '{"MATCH": {"definition": "normalRule"}}');
    INSERT INTO user_roles VALUES (1, 1, 1, 0), (2, 100, 4, 1), (3, 100, 104, 0), (4, 103, 5, 0), (5, 103, 999, 1);
    INSERT INTO roles_policies VALUES (1, 4, 4, 0), (2, 4, 5, 1), (3, 5, 2, 0), (4, 104, 101, 1), (5, 104, 4, 2),
        (6, 104, 100, 0);
    INSERT INTO roles_rules VALUES (1, 1, 1), (2, 104, 100), (3, 1, 100);
"#;

struct Database(TempDir);

impl Database {
    fn new(sql: &str) -> Self {
        let database = Self(tempfile::tempdir().unwrap());
        database.connection().execute_batch(&sql.replace("HEX", HEX)).unwrap();
        database
    }

    fn path(&self) -> std::path::PathBuf {
        self.0.path().join("rbac.db")
    }

    fn connection(&self) -> Connection {
        Connection::open(self.path()).unwrap()
    }

    fn change(self, sql: &str) -> Self {
        self.connection().execute_batch(sql).unwrap();
        self
    }

    fn read(&self) -> Result<RbacDb, DatabaseError> {
        RbacDb::read(&self.path())
    }

    fn plan(&self, reserved_passwords: bool) -> Result<RbacImportPlan, Vec<String>> {
        RbacImportPlan::new(self.read().unwrap(), reserved_passwords)
    }
}

#[test]
fn users_keep_their_ids_hashes_and_roles_in_their_order() {
    let plan = Database::new(DATABASE).plan(false).unwrap();
    let users: Vec<_> = plan.import.users.iter().map(|user| (user.id, &*user.username, &user.roles[..])).collect();
    assert_eq!(users, [(100, "ops", &[104, 4][..]), (103, "python", &[105][..])]);
    assert_eq!(plan.import.users[0].password_hash, format!("pbkdf2:sha256:1000$salt${HEX}"));
    assert_eq!((plan.import.users[0].allow_run_as, plan.import.users[1].allow_run_as), (false, true));
}

#[test]
fn modified_reserved_role_is_copied_for_its_users() {
    let plan = Database::new(DATABASE).plan(false).unwrap();
    let roles: Vec<_> = plan.import.roles.iter().map(|role| (role.id, &*role.name, &role.policies[..])).collect();
    let expected =
        [(1, "administrator", &[][..]), (105, "agents_admin-4x", &[102][..]), (104, "normal", &[100, 101, 4][..])];
    assert_eq!(roles, expected);
    assert_eq!(plan.import.roles[0].rules, [100], "only the rule that is missing in the cluster");
    let copy = plan.import.policies.iter().find(|policy| policy.id == 102).unwrap();
    assert_eq!((&*copy.name, &copy.policy.actions[..]), ("agents_all_agents-4x", &["agent:read".to_owned()][..]));
    assert!(plan.remarks.iter().any(|line| line.contains("agents_admin-4x")), "{:?}", plan.remarks);
}

#[test]
fn unused_copies_are_not_imported() {
    let without = "DELETE FROM user_roles WHERE user_id = 103";
    let plan = Database::new(DATABASE).change(without).plan(false).unwrap();
    assert!(plan.import.roles.iter().all(|role| role.id != 105));
    assert!(plan.import.policies.iter().all(|policy| policy.id != 102));
}

#[test]
fn object_named_like_a_copy_is_not_treated_as_one() {
    let named = "INSERT INTO roles (id, name) VALUES (110, 'mine-4x');
                 INSERT INTO policies (id, name, policy) VALUES
                    (110, 'mine-4x', '{\"actions\":[\"agent:read\"],\"resources\":[\"agent:id:001\"],\"effect\":\"allow\"}')";
    let plan = Database::new(DATABASE).change(named).plan(false).unwrap();
    assert!(plan.import.roles.iter().any(|role| role.id == 110));
    assert!(plan.import.policies.iter().any(|policy| policy.id == 110));
    assert!(plan.remarks.iter().all(|line| !line.contains("mine-4x")), "{:?}", plan.remarks);
}

#[test]
fn last_link_to_equal_policies_is_kept() {
    let twin = "INSERT INTO policies (id, name, policy) SELECT 102, 'twin', policy FROM policies WHERE id = 100;
                INSERT INTO roles_policies VALUES (7, 104, 102, 3)";
    let plan = Database::new(DATABASE).change(twin).plan(false).unwrap();
    let role = plan.import.roles.iter().find(|role| role.id == 104).unwrap();
    assert_eq!(role.policies, [101, 4, 100], "the denial comes last, as on the manager");
}

#[test]
fn reserved_passwords_are_imported_on_request_unless_default() {
    let database = Database::new(DATABASE);
    assert!(database.plan(false).unwrap().import.users.iter().all(|user| user.id != 1));
    assert!(database.plan(true).unwrap().import.users.iter().any(|user| user.id == 1));
    // Hash of the password `wazuh`, created with Python's `hashlib.pbkdf2_hmac`.
    let default = "UPDATE users SET password = 'pbkdf2:sha256:1000$salt$DEFAULT' WHERE id = 1"
        .replace("DEFAULT", "1301be77912179d9b550867fa89059d156b8a7bddd5308e23813cda088d1ca20");
    let plan = database.change(&default).plan(true).unwrap();
    assert!(plan.import.users.iter().all(|user| user.id != 1));
    assert!(plan.remarks.iter().any(|line| line.contains("default password")), "{:?}", plan.remarks);
}

#[test]
fn published_password_of_wazuh_docker_is_not_imported() {
    let hash = muster_wazuh::password_hash::hash_for_manager("MyS3cr37P450r.*-");
    let change = format!(
        "UPDATE users SET password = '{hash}' WHERE id IN (1, 100);
         INSERT OR IGNORE INTO user_roles (user_id, role_id, level) VALUES (100, 1, 9)"
    );
    let ids = |database: Database| Vec::from_iter(database.plan(true).unwrap().import.users.iter().map(|user| user.id));
    let (before, after) = (ids(Database::new(DATABASE)), ids(Database::new(DATABASE).change(&change)));
    assert!([1, 100].iter().all(|id| before.contains(id) && !after.contains(id)), "{before:?} {after:?}");
}

#[test]
fn password_from_the_setup_is_not_imported() {
    let hash = muster_wazuh::password_hash::hash_for_setup("random");
    let change = format!("UPDATE users SET password = '{hash}' WHERE id = 1");
    let plan = Database::new(DATABASE).change(&change).plan(true).unwrap();
    assert!(plan.import.users.iter().all(|user| user.id != 1));
}

#[test]
fn unsupported_hash_does_not_block_other_users() {
    let strange = "UPDATE users SET password = 'md5$salt$00' WHERE id = 103";
    let plan = Database::new(DATABASE).change(strange).plan(false).unwrap();
    assert_eq!(plan.import.users.iter().map(|user| user.id).collect::<Vec<_>>(), [100]);
    assert!(
        plan.remarks.iter().any(|line| line.starts_with("user 103 (python) is not imported")),
        "{:?}",
        plan.remarks
    );
}

#[test]
fn users_of_wazuh_4_9_and_later_keep_their_passwords() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), include_bytes!("../../../tests/fixtures/rbac-4.14.db")).unwrap();
    let plan = RbacImportPlan::new(RbacDb::read(file.path()).unwrap(), true).unwrap();
    let ops = plan.import.users.iter().find(|user| user.username == "ops").unwrap();
    assert_eq!((ops.id, is_imported_password(&ops.password_hash, "Sommer-2026!")), (100, Some(true)));
    assert!(plan.import.users.iter().any(|user| user.username == "wazuh"), "not the default password");
}

#[test]
fn unreadable_rbac_object_stops_the_import() {
    let broken = "UPDATE policies SET policy = '{\"actions\": 1}' WHERE id = 100;
                  UPDATE rules SET rule = '[]' WHERE id = 100";
    let errors = Database::new(DATABASE).change(broken).plan(false).unwrap_err();
    assert_eq!(errors.len(), 2);
    assert!(errors[0].starts_with("policy 100 (one): ") && errors[1].starts_with("rule 100 (rule1): "), "{errors:?}");
}

#[test]
fn unsupported_rule_with_a_role_stops_the_import() {
    let unreadable = r#"UPDATE rules SET rule = '{"MATCH": {"r''(?=a)''": "b"}}' WHERE id = 100"#;
    let database = Database::new(DATABASE).change(unreadable);
    let errors = database.plan(false).expect_err("it gives two roles");
    assert!(errors.len() == 1 && errors[0].starts_with("rule 100 (rule1) gives a role"), "{errors:?}");
    let unlinked = Database::new(DATABASE).change(unreadable).change("DELETE FROM roles_rules WHERE rule_id = 100");
    assert_eq!(unlinked.plan(false).expect("it gives none").import.rules.len(), 1);
}

#[test]
fn rules_and_policies_with_another_effect_are_named() {
    let changes = r#"UPDATE rules SET rule = '{"NOT": {"FIND": {"groups": "r''^CN=Guests,''"}}}' WHERE id = 100;
        UPDATE policies SET policy = replace(replace(policy, 'agent:create', 'manager:update_config'), 'deny', 'allow') WHERE id = 100"#;
    let differences = |database: Database| {
        let remarks = database.plan(false).unwrap().remarks.into_iter();
        remarks.filter(|line| line.starts_with("role mapping") || line.contains("manager:")).collect::<Vec<_>>()
    };
    assert_eq!(differences(Database::new(DATABASE)), [""; 0]);
    let [rule, policy] = differences(Database::new(DATABASE).change(changes)).try_into().unwrap();
    assert!(rule.starts_with("role mapping rule1 differs from Wazuh."), "{rule}");
    assert!(rule.ends_with(r#"{"NOT":{"FIND":{"groups":"r'^CN=Guests.*$'"}}}"#), "{rule}");
    assert!(policy.starts_with("policy one of role normal allows manager:update_config"), "{policy}");
}

#[test]
fn database_of_another_kind_is_refused() {
    let message = |database: &Database| database.read().unwrap_err().to_string();
    let agents = Database::new("CREATE TABLE agent (id INTEGER)");
    assert!(
        message(&agents).contains("not an rbac.db of a Wazuh 4.x manager: there is no table users"),
        "{}",
        message(&agents)
    );
    let renamed = Database::new(DATABASE).change("ALTER TABLE users RENAME COLUMN password TO secret");
    assert!(message(&renamed).contains("the table users has no column password"), "{}", message(&renamed));
    let text = Database::new(DATABASE).change("UPDATE user_roles SET level = 'x'");
    assert!(message(&text).contains("level in the table user_roles is not a number"), "{}", message(&text));
    let older = Database::new(DATABASE).change("ALTER TABLE user_roles DROP COLUMN level");
    assert!(older.read().is_ok(), "without levels, links are ordered by id");
}

#[test]
fn truncated_or_locked_database_is_reported() {
    let database = Database::new(DATABASE);
    let whole = std::fs::read(database.path()).unwrap();
    for length in [0, 50, 100, whole.len() / 2, whole.len() - 1] {
        std::fs::write(database.path(), &whole[..length]).unwrap();
        assert!(matches!(database.read(), Err(DatabaseError::Damaged(_))), "{length} bytes");
    }
    std::fs::write(database.path(), &whole).unwrap();
    let writer = database.connection();
    writer.execute_batch("BEGIN EXCLUSIVE").unwrap();
    assert!(matches!(database.read(), Err(DatabaseError::Busy)));
}
