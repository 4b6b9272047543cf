//! Reads users, roles, policies and rules from a manager's `rbac.db`.
//!
//! Columns are read by name, because they differ between schema versions.

use std::collections::BTreeMap;
use std::path::Path;

use rusqlite::types::ValueRef;
use rusqlite::{Connection, Row};

use super::sqlite;
use super::sqlite::{DatabaseError, text};

/// Largest number of rows that are read from one table.
const MOST_ROWS: usize = 100_000;

/// Content of the database, by id.
#[derive(Debug, Default)]
pub(super) struct RbacDb {
    pub(super) users: BTreeMap<u64, UserRow>,
    /// Names of the roles.
    pub(super) roles: BTreeMap<u64, String>,
    /// Names and content of the policies. The content is JSON.
    pub(super) policies: BTreeMap<u64, (String, String)>,
    /// Names and conditions of the rules. The conditions are JSON.
    pub(super) rules: BTreeMap<u64, (String, String)>,
    /// Links from users to roles, in order.
    pub(super) user_roles: Vec<(u64, u64)>,
    /// Links from roles to policies, in order.
    pub(super) role_policies: Vec<(u64, u64)>,
    /// Links from roles to rules.
    pub(super) role_rules: Vec<(u64, u64)>,
}

/// Row of the table `users`.
#[derive(Debug, Default)]
pub(super) struct UserRow {
    pub(super) name: String,
    pub(super) password_hash: String,
    pub(super) allow_run_as: bool,
}

impl RbacDb {
    /// Reads the whole file in one transaction. Creates no other files next to it.
    ///
    /// # Errors
    /// Fails if the file is missing, in use, damaged, or not an `rbac.db`.
    pub(super) fn read(path: &Path) -> Result<Self, DatabaseError> {
        sqlite::read(path, Self::read_tables)
    }

    fn read_tables(connection: &Connection) -> Result<Self, DatabaseError> {
        let tables = sqlite::tables(connection)?;
        for table in ["users", "roles", "policies", "rules", "user_roles", "roles_policies", "roles_rules"] {
            if !tables.contains(table) {
                return Err(schema(&format!("there is no table {table}")));
            }
        }
        Ok(Self {
            users: objects(connection, "users", |row| {
                Ok(UserRow {
                    name: row.text("username")?,
                    password_hash: row.text("password")?,
                    allow_run_as: row.number("allow_run_as")? != 0,
                })
            })?,
            roles: objects(connection, "roles", |row| row.text("name"))?,
            policies: objects(connection, "policies", |row| Ok((row.text("name")?, row.text("policy")?)))?,
            rules: objects(connection, "rules", |row| Ok((row.text("name")?, row.text("rule")?)))?,
            user_roles: links(connection, "user_roles", ("user_id", "role_id"))?,
            role_policies: links(connection, "roles_policies", ("role_id", "policy_id"))?,
            role_rules: links(connection, "roles_rules", ("role_id", "rule_id"))?,
        })
    }
}

/// Columns of one row.
struct Fields<'a> {
    table: &'static str,
    columns: &'a [String],
    row: &'a Row<'a>,
}

impl Fields<'_> {
    fn get(&self, column: &str) -> Result<ValueRef<'_>, DatabaseError> {
        let place = self.columns.iter().position(|name| name == column);
        let place = place.ok_or_else(|| schema(&format!("the table {} has no column {column}", self.table)))?;
        Ok(self.row.get_ref(place)?)
    }

    fn text(&self, column: &str) -> Result<String, DatabaseError> {
        let found = text(self.get(column)?);
        found.ok_or_else(|| schema(&format!("{column} in the table {} is not a text", self.table)))
    }

    /// Returns a number that is not negative. SQLite stores booleans as numbers.
    fn number(&self, column: &str) -> Result<u64, DatabaseError> {
        match self.get(column)? {
            ValueRef::Integer(number) => u64::try_from(number).ok(),
            _ => None,
        }
        .ok_or_else(|| schema(&format!("{column} in the table {} is not a number", self.table)))
    }
}

fn rows<T>(
    connection: &Connection,
    table: &'static str,
    read: impl Fn(&Fields<'_>) -> Result<T, DatabaseError>,
) -> Result<Vec<T>, DatabaseError> {
    // Reads only columns with simple names, because this program uses no others.
    let is_ours = |name: &String| name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    let columns: Vec<String> = sqlite::columns(connection, table)?.into_iter().filter(is_ours).collect();
    let quoted: Vec<String> = columns.iter().map(|name| format!("\"{name}\"")).collect();
    if quoted.is_empty() {
        return Err(schema(&format!("the table {table} has no column id")));
    }
    let mut statement = connection.prepare(&format!("SELECT {} FROM {table}", quoted.join(", ")))?;
    let mut rows = statement.query([])?;
    let mut found = Vec::new();
    while let Some(row) = rows.next()? {
        if found.len() == MOST_ROWS {
            return Err(schema(&format!("the table {table} has more than {MOST_ROWS} rows")));
        }
        found.push(read(&Fields { table, columns: &columns, row })?);
    }
    Ok(found)
}

fn objects<T>(
    connection: &Connection,
    table: &'static str,
    read: impl Fn(&Fields<'_>) -> Result<T, DatabaseError>,
) -> Result<BTreeMap<u64, T>, DatabaseError> {
    let found = rows(connection, table, |row| Ok((row.number("id")?, read(row)?)))?;
    Ok(found.into_iter().collect())
}

/// Returns links in their order: by level if the table has one, then by id.
fn links(
    connection: &Connection,
    table: &'static str,
    (from, to): (&str, &str),
) -> Result<Vec<(u64, u64)>, DatabaseError> {
    let mut found = rows(connection, table, |row| {
        let has_level = row.columns.iter().any(|column| column == "level");
        let level = if has_level { row.number("level")? } else { 0 };
        Ok(((level, row.number("id")?), (row.number(from)?, row.number(to)?)))
    })?;
    found.sort_unstable();
    Ok(found.into_iter().map(|(_, link)| link).collect())
}

fn schema(what: &str) -> DatabaseError {
    DatabaseError::Schema(format!("not an rbac.db of a Wazuh 4.x manager: {what}"))
}
