use std::path::PathBuf;

use tempfile::TempDir;

use super::*;

/// Columns of schema version 7 that `docs/internals/agent-protocol.md`, section 2.3, lists.
const SCHEMA: &str = r#"
    CREATE TABLE agent (id INTEGER PRIMARY KEY, name TEXT, register_ip TEXT, ip TEXT, internal_key TEXT, os_name TEXT,
        os_version TEXT, os_major TEXT, os_minor TEXT, os_codename TEXT, os_build TEXT, os_platform TEXT, os_uname TEXT,
        os_arch TEXT, version TEXT, config_sum TEXT, merged_sum TEXT, manager_host TEXT, node_name TEXT DEFAULT 'unknown',
        date_add INTEGER, last_keepalive INTEGER, "group" TEXT DEFAULT 'default', group_hash TEXT,
        group_sync_status TEXT, sync_status TEXT, connection_status TEXT, disconnection_time INTEGER DEFAULT 0,
        group_config_status TEXT, status_code INTEGER DEFAULT 0);
    CREATE TABLE "group" (id INTEGER PRIMARY KEY, name TEXT);
    CREATE TABLE belongs (id_agent INTEGER, id_group INTEGER, priority INTEGER);
    INSERT INTO agent (id, name, last_keepalive) VALUES (0, 'manager', 253402300799);
"#;

struct Database {
    directory: TempDir,
}

impl Database {
    fn new(sql: &str) -> Self {
        let database = Self { directory: tempfile::tempdir().unwrap() };
        database.connection().execute_batch(sql).unwrap();
        database
    }

    /// Returns a path whose name has special characters of URIs.
    fn path(&self) -> PathBuf {
        self.directory.path().join("global?mode=rw#%41.db")
    }

    fn connection(&self) -> Connection {
        Connection::open(self.path()).unwrap()
    }

    fn read(&self) -> Result<GlobalDb, DatabaseError> {
        GlobalDb::read(&self.path())
    }

    fn files(&self) -> usize {
        std::fs::read_dir(self.directory.path()).unwrap().count()
    }
}

fn text(text: &str) -> Option<String> {
    Some(text.to_owned())
}

#[test]
fn all_agent_info_is_read() {
    let database = Database::new(SCHEMA);
    let rows = r#"
        INSERT INTO "group" VALUES (1, 'default'), (2, 'web'), (3, 'db'), (4, 'spare');
        INSERT INTO agent (id, name, ip, os_name, os_platform, version, config_sum, date_add, last_keepalive, "group",
            connection_status, disconnection_time, status_code)
            VALUES (7, 'web-07', '10.0.0.7', 'Debian', 'debian', 'Wazuh v4.14.7', 'ab', 1700000000, 1700000100, 'stale',
            'disconnected', 1700000200, 4);
        INSERT INTO belongs VALUES (7, 2, 1), (7, 3, 0), (99, 2, 0);
        INSERT INTO agent (id, name, date_add, connection_status) VALUES (8, 'new', 1700000000, 'never_connected');
        INSERT INTO agent (id, name, last_keepalive, connection_status, status_code)
            VALUES (9, 'here', 1700000100, 'active', 0), (10, 'refused', 1700000100, 'disconnected', 1);
        UPDATE agent SET node_name = 'master-node' WHERE last_keepalive = 1700000100;
    "#;
    database.connection().execute_batch(rows).unwrap();
    let db = database.read().unwrap();
    assert_eq!(db.groups, ["default", "web", "db", "spare"].map(str::to_owned).into());
    assert_eq!(db.agents.keys().copied().collect::<Vec<_>>(), [7, 8, 9, 10]);
    let past = |disconnected_at, status_code| {
        Some(ImportPast {
            last_keepalive: Some(1_700_000_100),
            disconnected_at,
            status_code,
            node_name: text("master-node"),
        })
    };
    let report = ImportReport {
        version: text("Wazuh v4.14.7"),
        config_sum: text("ab"),
        os_name: text("Debian"),
        os_platform: text("debian"),
        ..ImportReport::default()
    };
    let expected = Known {
        name: text("web-07"),
        key: None,
        registered_at: Some(1_700_000_000),
        past: past(Some(1_700_000_200), 4),
        groups: vec!["db".to_owned(), "web".to_owned()],
        ip: text("10.0.0.7"),
        uname: None,
        report: Arc::new(report),
    };
    assert_eq!(db.agents[&7], expected);
    assert_eq!((&db.agents[&8].past, &db.agents[&8].groups), (&None, &vec![]));
    assert_eq!((&db.agents[&9].past, &db.agents[&10].past), (&past(None, 5), &past(None, 0)));
    assert_eq!(database.files(), 1, "a file was created next to it");
}

#[test]
fn only_equal_agent_info_is_shared() {
    let database = Database::new(SCHEMA);
    let rows = "INSERT INTO agent (id, ip, version, config_sum, os_arch) VALUES
        (1, 'a', 'v', 'w', 'x'), (2, 'b', 'v', 'w', 'x'), (3, 'c', 'vw', NULL, 'x'), (4, 'd', 'v', 'w', 'y')";
    database.connection().execute_batch(rows).unwrap();
    let agents = database.read().unwrap().agents;
    let is_shared = [2, 3, 4].map(|id| Arc::ptr_eq(&agents[&1].report, &agents[&id].report));
    assert_eq!((is_shared, &agents[&2].ip), ([true, false, false], &text("b")));
}

#[test]
fn missing_columns_and_tables_give_empty_values() {
    let database = Database::new(
        r#"CREATE TABLE agent (last_keepalive INTEGER, "group" TEXT, name TEXT, more BLOB, id INTEGER);
           INSERT INTO agent VALUES (5, 'web,db', 'web-01', x'00', 1), (NULL, NULL, 'new', NULL, 2);"#,
    );
    let db = database.read().unwrap();
    assert_eq!(db.agents[&1].groups, ["web", "db"]);
    assert_eq!(db.agents[&1].past, Some(ImportPast { last_keepalive: Some(5), ..ImportPast::default() }));
    assert_eq!(db.agents[&2], Known { name: text("new"), ..Known::default() });
    assert!(db.groups.is_empty());
}

#[test]
fn unknown_schema_error_names_the_missing_parts() {
    let broken_belongs = format!("{SCHEMA} ALTER TABLE belongs RENAME COLUMN priority TO rank;");
    for (sql, words) in [
        ("CREATE TABLE agents (id INTEGER)", "no table agent"),
        ("CREATE TABLE agent (number INTEGER)", "no column id"),
        ("CREATE TABLE agent (id TEXT); INSERT INTO agent VALUES ('x')", "not a number"),
        (&*broken_belongs, "priority"),
    ] {
        let error = Database::new(sql).read().expect_err(sql);
        assert!(matches!(error, DatabaseError::Schema(_)) && error.to_string().contains(words), "{sql}: {error}");
    }
}

#[test]
fn truncated_database_is_refused() {
    let database = Database::new(SCHEMA);
    let rows = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500)
        INSERT INTO agent (id, name, internal_key) SELECT i, 'web-' || i, hex(zeroblob(32)) FROM n";
    database.connection().execute_batch(rows).unwrap();
    assert_eq!(database.read().unwrap().agents.len(), 500);
    let whole = std::fs::read(database.path()).unwrap();
    for cut in [0, 1, 15, 19, 99, 100, 4095, 4096, 5000, whole.len() / 2, whole.len() - 4096, whole.len() - 1] {
        std::fs::write(database.path(), &whole[..cut]).unwrap();
        let Err(error) = database.read() else { panic!("cut at {cut}: it was read") };
        assert!(matches!(error, DatabaseError::Damaged(_)), "cut at {cut}: {error:?}");
    }
    std::fs::write(database.path(), "001 web-01 any k1\n".repeat(50)).unwrap();
    assert!(matches!(database.read(), Err(DatabaseError::Damaged(_))));
    std::fs::remove_file(database.path()).unwrap();
    assert!(matches!(database.read(), Err(DatabaseError::Read(_))));
}

#[test]
fn locked_database_is_refused_within_the_timeout() {
    let database = Database::new(SCHEMA);
    let writer = database.connection();
    writer.execute_batch("BEGIN EXCLUSIVE").unwrap();
    assert!(matches!(database.read(), Err(DatabaseError::Busy)));
    writer.execute_batch("ROLLBACK").unwrap();
    assert!(database.read().is_ok());
}

#[test]
fn write_ahead_log_is_read_and_never_created() {
    let database = Database::new(&format!("PRAGMA journal_mode = WAL; {SCHEMA}"));
    assert_eq!(database.files(), 1, "the last connection deletes the log");
    assert_eq!(database.read().unwrap().agents.len(), 0);
    assert_eq!(database.files(), 1, "a file was created next to it");
    let writer = database.connection();
    writer.execute_batch("PRAGMA wal_autocheckpoint = 0; INSERT INTO agent (id, name) VALUES (1, 'web-01')").unwrap();
    assert_eq!(database.read().unwrap().agents.len(), 1, "data in the log is read too");
}

#[test]
fn database_copied_without_its_log_is_reported() {
    let database = Database::new("PRAGMA journal_mode = WAL");
    let writer = database.connection();
    writer.execute_batch(&format!("PRAGMA wal_autocheckpoint = 0; {SCHEMA}")).unwrap();
    assert!(!database.read().unwrap().lacks_log);
    let copy = database.directory.path().join("copy.db");
    std::fs::copy(database.path(), &copy).unwrap();
    let error = GlobalDb::read(&copy).unwrap_err().to_string();
    assert!(error.contains("the ending -wal: copy both"), "{error}");
    writer.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)").unwrap();
    std::fs::copy(database.path(), &copy).unwrap();
    assert!(GlobalDb::read(&copy).unwrap().lacks_log, "newer data may be missing");
}

#[test]
fn text_that_is_not_utf_8_is_replaced() {
    let database = Database::new("CREATE TABLE agent (id INTEGER, name TEXT)");
    let row = "INSERT INTO agent VALUES (1, CAST(x'41ff42' AS TEXT))";
    database.connection().execute_batch(row).unwrap();
    assert_eq!(database.read().unwrap().agents[&1].name, text("A\u{fffd}B"));
}
