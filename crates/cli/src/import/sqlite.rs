//! Opens a manager's SQLite databases. Writes nothing to them and creates no files next to them.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use reqwest::Url;
use rusqlite::limits::Limit;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, ErrorCode, OpenFlags};

/// Time to wait for another process that writes to the database.
const BUSY: Duration = Duration::from_secs(5);

/// Size of the database header in bytes.
const HEADER: usize = 100;

/// Size limit for one value in bytes.
const MAX_VALUE_BYTES: i32 = 1 << 20;

/// Hint for a database that was copied without its log.
const NO_LOG: &str =
    "if the manager was running when you copied the file, its data is in the file with the ending -wal: copy both";

/// Error when a database is read.
#[derive(Debug, thiserror::Error)]
pub(super) enum DatabaseError {
    /// The file cannot be opened.
    #[error("cannot read the file")]
    Read(#[source] std::io::Error),
    /// Another process writes to the database.
    #[error("another program writes to the database; stop the manager, or import a copy")]
    Busy,
    /// The file is damaged, truncated, or not a database.
    #[error("damaged, or not a SQLite database: {0}")]
    Damaged(String),
    /// A table or column is missing that every version has.
    #[error("{0}")]
    Schema(String),
    /// Any other error.
    #[error("cannot read the database")]
    Other(#[source] rusqlite::Error),
}

impl From<rusqlite::Error> for DatabaseError {
    fn from(error: rusqlite::Error) -> Self {
        match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => Self::Busy,
            Some(ErrorCode::NotADatabase | ErrorCode::DatabaseCorrupt) => Self::Damaged(error.to_string()),
            _ => match error {
                rusqlite::Error::SqlInputError { msg, .. } => {
                    Self::Schema(format!("the schema is not that of a Wazuh 4.x manager: {msg}"))
                }
                other => Self::Other(other),
            },
        }
    }
}

/// Returns whether a database in WAL mode has no log file. The newest data is then missing, unless the last program
/// that used the database has closed it.
pub(super) fn lacks_log(path: &Path) -> Result<bool, DatabaseError> {
    let mut log = path.as_os_str().to_owned();
    log.push("-wal");
    Ok(is_wal(path)? && !Path::new(&log).exists())
}

/// Reads a database. If it is not a complete one, the error also names a missing log file as the cause.
pub(super) fn read<T>(path: &Path, read: impl Fn(&Connection) -> Result<T, DatabaseError>) -> Result<T, DatabaseError> {
    let connection = open(path)?;
    read(&connection).map_err(|error| match error {
        DatabaseError::Schema(what) if lacks_log(path).unwrap_or(false) => {
            DatabaseError::Schema(format!("{what}; {NO_LOG}"))
        }
        error => error,
    })
}

/// Opens a database read-only in one transaction, after an integrity check.
///
/// A database in WAL mode has no log file after a clean shutdown. SQLite would create one to read it. The option
/// `immutable` prevents this.
fn open(path: &Path) -> Result<Connection, DatabaseError> {
    let immutable = if lacks_log(path)? { "&immutable=1" } else { "" };
    let file = Url::from_file_path(path.canonicalize().map_err(DatabaseError::Read)?).expect("the path is absolute");
    let uri = format!("{file}?mode=ro{immutable}");
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let connection = Connection::open_with_flags(uri, flags)?;
    connection.busy_timeout(BUSY)?;
    connection.set_limit(Limit::SQLITE_LIMIT_LENGTH, MAX_VALUE_BYTES)?;
    connection.execute_batch("PRAGMA trusted_schema = OFF")?;
    // All reads need one transaction, because a running manager could write in between.
    connection.execute_batch("BEGIN")?;
    let verdict: String = connection.query_row("PRAGMA quick_check(1)", [], |row| row.get(0))?;
    if verdict != "ok" {
        return Err(DatabaseError::Damaged(verdict));
    }
    Ok(connection)
}

/// Reads the WAL mode from the header. Also detects truncated files that SQLite accepts. SQLite treats a file without a
/// full header as an empty database, and fills an incomplete last page with zeros.
fn is_wal(path: &Path) -> Result<bool, DatabaseError> {
    let mut header = [0; HEADER];
    let mut file = File::open(path).map_err(DatabaseError::Read)?;
    let length = file.metadata().map_err(DatabaseError::Read)?.len();
    if length == 0 {
        return Err(DatabaseError::Damaged(format!("the file is empty; {NO_LOG}")));
    }
    let page = match file.read_exact(&mut header).map(|()| u16::from_be_bytes([header[16], header[17]])) {
        Ok(1) => 65_536,
        Ok(size) => u64::from(size),
        Err(_) => return Err(DatabaseError::Damaged("the header is incomplete".to_owned())),
    };
    if page != 0 && !length.is_multiple_of(page) {
        return Err(DatabaseError::Damaged("the last page is incomplete".to_owned()));
    }
    Ok(header[18..20] == [2, 2])
}

pub(super) fn tables(connection: &Connection) -> Result<BTreeSet<String>, DatabaseError> {
    let mut statement = connection.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'")?;
    let names = statement.query_map([], |row| row.get(0))?;
    Ok(names.collect::<Result<_, _>>()?)
}

/// Returns the column names of a table that are valid text. In a damaged schema, names can contain any bytes, and
/// rusqlite panics when it returns them as names of a result.
pub(super) fn columns(connection: &Connection, table: &str) -> Result<BTreeSet<String>, DatabaseError> {
    let mut statement = connection.prepare("SELECT name FROM pragma_table_info(?1)")?;
    let mut rows = statement.query([table])?;
    let mut names = BTreeSet::new();
    while let Some(row) = rows.next()? {
        names.extend(row.get_ref(0)?.as_str().ok().map(str::to_owned));
    }
    Ok(names)
}

pub(super) fn text(value: ValueRef<'_>) -> Option<String> {
    match value {
        ValueRef::Text(bytes) if !bytes.is_empty() => Some(String::from_utf8_lossy(bytes).into_owned()),
        ValueRef::Integer(number) => Some(number.to_string()),
        _ => None,
    }
}
