//! A substitute for wazuh-db with the commands for `global.db`. Its test replays recordings of the real program.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use muster_manager::sized;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, params, params_from_iter};
use serde_json::{Map, Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::UnixListener;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use super::recording;

/// Columns that `update-agent-data` sets from the member with the same name.
const DATA: &str = "version config_sum merged_sum manager_host node_name group_config_status os_name os_version \
                    os_major os_minor os_codename os_platform os_build os_uname os_arch";

/// Length at which an answer is cut.
const MAX_RESPONSE: usize = 65_536;

/// The database, and its server while it runs.
pub(super) struct Database {
    socket: PathBuf,
    connection: Arc<Mutex<Connection>>,
    server: Option<AbortOnDropHandle<()>>,
}

impl Database {
    pub(super) fn new(socket: &Path) -> Self {
        let connection = Connection::open_in_memory().expect("a database");
        let schema = format!(
            "CREATE TABLE agent (id INTEGER PRIMARY KEY, name, ip, register_ip, internal_key, date_add, last_keepalive,
                `group`, connection_status DEFAULT 'never_connected', disconnection_time DEFAULT 0,
                status_code DEFAULT 0, {});
             CREATE TABLE labels (id INTEGER REFERENCES agent ON DELETE CASCADE, key, value, PRIMARY KEY (id, key));
             CREATE TABLE `group` (id INTEGER PRIMARY KEY, name UNIQUE);
             CREATE TABLE belongs (id_agent INTEGER REFERENCES agent ON DELETE CASCADE,
                id_group NOT NULL REFERENCES `group` ON DELETE CASCADE, PRIMARY KEY (id_agent, id_group));
             CREATE TABLE removed_databases (id);
             INSERT INTO agent (id, name) VALUES (0, 'localhost');
             PRAGMA foreign_keys = ON",
            DATA.replace(' ', ", ")
        );
        connection.execute_batch(&schema).expect("valid SQL");
        Self { socket: socket.to_owned(), connection: Arc::new(Mutex::new(connection)), server: None }
    }

    /// Starts the server. The connections to an earlier one close.
    pub(super) fn start(&mut self) {
        _ = std::fs::remove_file(&self.socket);
        let (listener, connection) = (UnixListener::bind(&self.socket).expect("a socket"), self.connection.clone());
        self.server = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            let mut clients = JoinSet::new();
            while let Ok((mut stream, _)) = listener.accept().await {
                let connection = connection.clone();
                clients.spawn(async move {
                    while let Ok(request) = sized::read(&mut stream).await {
                        assert!(request.len() <= MAX_RESPONSE, "this request would end a thread of wazuh-db");
                        let reply = reply(&connection, &String::from_utf8_lossy(&request)).into_bytes();
                        _ = stream.write_all(&sized::frame(&reply[..reply.len().min(MAX_RESPONSE)])).await;
                    }
                });
            }
        })));
    }

    /// Stops the server. The socket file stays.
    pub(super) fn stop(&mut self) {
        self.server = None;
    }

    /// Runs a statement, and returns its rows.
    pub(super) fn sql(&self, statement: &str) -> Vec<Value> {
        rows(&self.connection.lock().expect("no panic"), statement).expect("valid SQL")
    }
}

fn reply(connection: &Mutex<Connection>, request: &str) -> String {
    let request = request.trim_end_matches('\0');
    let mut words = request.splitn(3, ' ').skip(1);
    let (command, argument) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    match run(&connection.lock().expect("no panic"), command, argument) {
        Ok(reply) => reply,
        Err(_) if command == "set-agent-groups" => "err An error occurred during the set of the groups".to_owned(),
        Err(_) if command == "insert-agent-group" => "err Error inserting group in global.db.".to_owned(),
        Err(error) => format!("err Cannot execute Global database query; {error}"),
    }
}

fn run(db: &Connection, command: &str, argument: &str) -> rusqlite::Result<String> {
    let json: Value = serde_json::from_str(argument).unwrap_or_default();
    let (id, text) = (json["id"].as_i64(), |key: &str| json[key].as_str());
    let found = |query: &str| rows(db, query).map(|rows| format!("ok {}", json!(rows)));
    match command {
        "sql" => return found(argument),
        "find-group" => return found(&format!("SELECT id FROM `group` WHERE name = '{argument}'")),
        "get-labels" => return found(&format!("SELECT * FROM labels WHERE id = {argument} ORDER BY key")),
        "remove" => {
            db.execute("INSERT INTO removed_databases VALUES (?)", [argument])?;
            return Ok(format!("ok {}", json!({ "agents": { argument: "ok" } })));
        }
        "insert-agent" => db.execute(
            "INSERT INTO agent (id, name, register_ip, internal_key, date_add) VALUES (?, ?, ?, ?, ?)",
            params![id, text("name"), text("register_ip"), text("internal_key"), json["date_add"].as_i64()],
        )?,
        "delete-agent" => db.execute("DELETE FROM agent WHERE id = ?", [argument])?,
        "insert-agent-group" => db.execute("INSERT INTO `group` (name) VALUES (?)", [argument])?,
        "delete-group" => db.execute("DELETE FROM `group` WHERE name = ?", [argument])?,
        "update-keepalive" => db.execute(
            "UPDATE agent SET connection_status = ?, last_keepalive = unixepoch(), status_code = 0,
                disconnection_time = 0 WHERE id = ?",
            params![text("connection_status"), id],
        )?,
        "update-connection-status" => db.execute(
            "UPDATE agent SET connection_status = ?, status_code = ?, disconnection_time = unixepoch() WHERE id = ?",
            params![text("connection_status"), json["status_code"].as_i64(), id],
        )?,
        "update-agent-data" => {
            let columns = DATA.replace(' ', " = ?, ");
            let statement = format!(
                "UPDATE agent SET {columns} = ?, connection_status = ?, ip = coalesce(?, ip), last_keepalive = unixepoch()
                 WHERE id = {}",
                json["id"]
            );
            db.execute(
                &statement,
                params_from_iter(DATA.split(' ').chain(["connection_status", "agent_ip"]).map(text)),
            )?;
            db.execute("DELETE FROM labels WHERE id = ?", [id])?;
            for (key, value) in text("labels").unwrap_or_default().lines().filter_map(|label| label.split_once(':')) {
                db.execute("INSERT INTO labels VALUES (?, ?, ?)", params![id, key, value])?;
            }
            0
        }
        "set-agent-groups" => {
            let (id, groups) = (json["data"][0]["id"].as_i64(), json["data"][0]["groups"].as_array());
            let groups: Vec<&str> = groups.into_iter().flatten().filter_map(Value::as_str).collect();
            db.execute("DELETE FROM belongs WHERE id_agent = ?", [id])?;
            for group in &groups {
                db.execute(
                    "INSERT INTO belongs VALUES (?, (SELECT id FROM `group` WHERE name = ?))",
                    params![id, group],
                )?;
            }
            db.execute("UPDATE agent SET `group` = ? WHERE id = ?", params![groups.join(","), id])?
        }
        _ => return Ok(format!("err Invalid DB query syntax, near '{command}'")),
    };
    Ok("ok".to_owned())
}

/// Returns the rows of a statement as objects, without the columns that have no value.
fn rows(db: &Connection, statement: &str) -> rusqlite::Result<Vec<Value>> {
    let mut statement = db.prepare(statement)?;
    let names: Vec<String> = statement.column_names().map(str::to_owned).collect();
    let rows = statement.query_map([], |row| {
        let members = names.iter().enumerate().filter_map(|(column, name)| match row.get_ref_unwrap(column) {
            ValueRef::Integer(number) => Some((name.clone(), json!(number))),
            ValueRef::Text(text) => Some((name.clone(), json!(String::from_utf8_lossy(text)))),
            _ => None,
        });
        Ok(Value::Object(members.collect::<Map<_, _>>()))
    });
    rows?.collect()
}

#[test]
fn substitute_matches_the_recordings_of_wazuh_db() {
    let database = Database::new(Path::new("unused"));
    database.sql("INSERT INTO `group` (name) VALUES ('default'), ('db')");
    let lifecycle = "modulesd-new-group enroll enroll-groups enroll-set-groups startup default-group first-keepalive \
                     labels keepalive shutdown";
    let cases = [3, 4, 5, 8, 10, 11, 12, 13, 14, 15, 16, 17, 20, 22].map(|case| format!("case-{case:02}"));
    let ids = lifecycle.split(' ').chain(cases.iter().map(String::as_str));
    for id in ids.chain(["modulesd-delete-group", "remove-row", "remove-database"]) {
        let [request, expected] = &recording(&format!("wdb-{id}"))[..] else { panic!("{id} has two messages") };
        assert_eq!(&reply(&database.connection, request), expected, "{id}");
    }
}
