//! Reads the agents and groups in a manager's `global.db` (`docs/internals/agent-protocol.md`, section 2.3).
//!
//! Columns are read by name, because they differ between schema versions. A missing column counts as empty.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;

use muster_api::import::{ImportPast, ImportReport};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, Row};

use super::sqlite;
use super::sqlite::{DatabaseError, text};

/// Content of the database.
#[derive(Debug, Default)]
pub(super) struct GlobalDb {
    /// Agents by id, without the manager itself.
    pub(super) agents: BTreeMap<i64, Known>,
    /// Names of all groups.
    pub(super) groups: BTreeSet<String>,
    /// Whether the newest data may be missing, because there is no file `global.db-wal`.
    pub(super) lacks_log: bool,
}

/// Content of the database for one agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Known {
    pub(super) name: Option<String>,
    /// The key identifies an agent that muster has renamed, whose line in `client.keys` has its earlier name.
    pub(super) key: Option<String>,
    pub(super) registered_at: Option<u64>,
    /// `None` if the agent never connected.
    pub(super) past: Option<ImportPast>,
    /// Groups in order of priority.
    pub(super) groups: Vec<String>,
    pub(super) ip: Option<String>,
    pub(super) uname: Option<String>,
    /// The rest of the agent info, which many agents share.
    pub(super) report: Arc<ImportReport>,
}

impl GlobalDb {
    /// Reads the whole file in one transaction. Creates no other files next to it.
    ///
    /// # Errors
    /// Fails if the file is missing, in use, damaged, or not a `global.db`.
    pub(super) fn read(path: &Path) -> Result<Self, DatabaseError> {
        Ok(Self { lacks_log: sqlite::lacks_log(path)?, ..sqlite::read(path, Self::read_tables)? })
    }

    fn read_tables(connection: &Connection) -> Result<Self, DatabaseError> {
        let tables = sqlite::tables(connection)?;
        if !tables.contains("agent") {
            return Err(schema("there is no table agent"));
        }
        let mut db = Self { agents: agents(connection)?, ..Self::default() };
        if ["group", "belongs"].iter().all(|table| tables.contains(*table)) {
            db.read_groups(connection)?;
        }
        Ok(db)
    }

    /// Reads the normalized groups. They have priority over the text in the agent's row.
    fn read_groups(&mut self, connection: &Connection) -> Result<(), DatabaseError> {
        let mut names = connection.prepare(r#"SELECT name FROM "group""#)?;
        let mut rows = names.query([])?;
        while let Some(row) = rows.next()? {
            self.groups.extend(text(row.get_ref(0)?));
        }
        self.agents.values_mut().for_each(|known| known.groups.clear());
        let mut belongs = connection.prepare(
            r#"SELECT belongs.id_agent, "group".name FROM belongs JOIN "group" ON "group".id = belongs.id_group
               ORDER BY belongs.id_agent, belongs.priority"#,
        )?;
        let mut rows = belongs.query([])?;
        while let Some(row) = rows.next()? {
            if let Some(known) = row.get(0).ok().and_then(|id: i64| self.agents.get_mut(&id)) {
                known.groups.extend(text(row.get_ref(1)?));
            }
        }
        Ok(())
    }
}

/// Columns of the table `agent` that are read, starting with the id. Some schema versions lack some of them.
const COLUMNS: [&str; 23] = [
    "id",
    "name",
    "date_add",
    "group",
    "ip",
    "os_uname",
    "version",
    "config_sum",
    "merged_sum",
    "os_name",
    "os_version",
    "os_major",
    "os_minor",
    "os_codename",
    "os_build",
    "os_platform",
    "os_arch",
    "last_keepalive",
    "connection_status",
    "disconnection_time",
    "status_code",
    "node_name",
    "internal_key",
];

/// Positions in [`COLUMNS`] of the agent info that many agents share.
const SHARED: std::ops::Range<usize> = 6..17;

/// Shared agent info that was read so far, by the values of its columns.
#[derive(Default)]
struct Reports {
    known: HashMap<Vec<u8>, Arc<ImportReport>>,
    key: Vec<u8>,
}

impl Reports {
    fn of(&mut self, fields: &Fields<'_>) -> Arc<ImportReport> {
        self.key.clear();
        for place in SHARED {
            let number;
            let bytes = match fields.at(place) {
                ValueRef::Text(bytes) => bytes,
                ValueRef::Integer(value) => {
                    number = value.to_string();
                    number.as_bytes()
                }
                _ => &[],
            };
            self.key.extend_from_slice(&bytes.len().to_le_bytes());
            self.key.extend_from_slice(bytes);
        }
        if let Some(report) = self.known.get(&self.key) {
            return Arc::clone(report);
        }
        Arc::clone(self.known.entry(self.key.clone()).or_insert(Arc::new(fields.report())))
    }
}

fn agents(connection: &Connection) -> Result<BTreeMap<i64, Known>, DatabaseError> {
    let known = sqlite::columns(connection, "agent")?;
    if !known.contains(COLUMNS[0]) {
        return Err(schema("the table agent has no column id"));
    }
    let wanted = COLUMNS.map(|name| if known.contains(name) { format!("\"{name}\"") } else { "NULL".to_owned() });
    let mut statement = connection.prepare(&format!("SELECT {} FROM agent", wanted.join(", ")))?;
    let mut rows = statement.query([])?;
    let (mut agents, mut reports) = (Vec::new(), Reports::default());
    while let Some(row) = rows.next()? {
        let fields = Fields { row };
        match fields.get("id") {
            ValueRef::Integer(0) => {} // the manager itself
            ValueRef::Integer(id) => agents.push((id, fields.known(reports.of(&fields)))),
            _ => return Err(schema("an id in the table agent is not a number")),
        }
    }
    Ok(agents.into_iter().collect()) // this fills the tree much faster than one insertion for each agent
}

fn schema(what: &str) -> DatabaseError {
    DatabaseError::Schema(format!("not a global.db of a Wazuh 4.x manager: {what}"))
}

/// Columns of one row of the table `agent`.
struct Fields<'a> {
    row: &'a Row<'a>,
}

impl Fields<'_> {
    fn known(&self, report: Arc<ImportReport>) -> Known {
        let text = |column| self.text(column);
        Known {
            name: text("name"),
            key: text("internal_key"),
            registered_at: self.number("date_add"),
            past: self.past(),
            groups: text("group").map(|list| list.split(',').map(str::to_owned).collect()).unwrap_or_default(),
            ip: text("ip"),
            uname: text("os_uname"),
            report,
        }
    }

    fn report(&self) -> ImportReport {
        let text = |column| self.text(column);
        ImportReport {
            version: text("version"),
            config_sum: text("config_sum"),
            merged_sum: text("merged_sum"),
            ip: None,
            os_uname: None,
            os_name: text("os_name"),
            os_version: text("os_version"),
            os_major: text("os_major"),
            os_minor: text("os_minor"),
            os_codename: text("os_codename"),
            os_build: text("os_build"),
            os_platform: text("os_platform"),
            os_arch: text("os_arch"),
        }
    }

    /// Returns the connection history. An active agent loses its manager by the import, which is status code 5.
    fn past(&self) -> Option<ImportPast> {
        let last_keepalive = self.number("last_keepalive");
        let status = self.text("connection_status");
        let (disconnected_at, status_code) = match status.as_deref() {
            Some("never_connected") => return None,
            None if last_keepalive.is_none() => return None,
            Some("active" | "pending") => (None, 5),
            _ => (self.number("disconnection_time"), self.number("status_code").unwrap_or(0)),
        };
        // Codes 1 and 2 mean that the manager refused the agent's version. The agent reports its version again.
        let status_code = if (3..=5).contains(&status_code) { status_code as u8 } else { 0 };
        Some(ImportPast { last_keepalive, disconnected_at, status_code, node_name: self.text("node_name") })
    }

    fn get(&self, column: &str) -> ValueRef<'_> {
        self.at(COLUMNS.iter().position(|name| *name == column).expect("the column is in COLUMNS"))
    }

    fn at(&self, place: usize) -> ValueRef<'_> {
        self.row.get_ref(place).unwrap_or(ValueRef::Null)
    }

    fn text(&self, column: &str) -> Option<String> {
        text(self.get(column))
    }

    /// Returns a positive number. Zero and negative numbers mean that the value is missing.
    fn number(&self, column: &str) -> Option<u64> {
        match self.get(column) {
            ValueRef::Integer(number) => u64::try_from(number).ok().filter(|number| *number > 0),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
