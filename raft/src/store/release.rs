//! Makes RocksDB give back disk space that the log does not need.
//!
//! RocksDB deletes a write-ahead file only after both column families were flushed, and the small one rarely is. Purged
//! entries stay in its tables until a compaction. Only further writes cause either, and a nearly full disk stops those.

use std::io;

use rocksdb::DB;
use rocksdb::properties::CUR_SIZE_ALL_MEM_TABLES;

use super::db::{Database, WRITE_BUFFER_BYTES, failed};
use super::disk_space::DiskSpace;
use super::keys::{LOG, META, PURGED, entry_key, index_in};
use super::recovery_check::stored_log_id;

/// Space that must stay free beside the new files of a step.
const MARGIN_BYTES: u64 = 2 << 20;

/// RocksDB allocates a write-ahead file in steps of the size that the write buffer had when the file was created. With
/// the usual size, the new file could take more space than the old ones give back.
const SMALL_BUFFER_BYTES: usize = 256 << 10;

/// Removes old write-ahead files and purged entries. No write to the log may run meanwhile.
///
/// # Errors
/// `StorageFull` if a step was not started for lack of space. A step that failed for this reason would stop the node.
pub(super) fn release_space(database: &Database, space: &DiskSpace) -> io::Result<()> {
    let db = database.get()?;
    let log = db.cf_handle(LOG).expect("the column family exists");
    let require = |bytes: u64| {
        if space.free_bytes()? >= bytes + MARGIN_BYTES {
            Ok(())
        } else {
            Err(io::Error::from(io::ErrorKind::StorageFull))
        }
    };
    // This step writes a few values, and frees all write-ahead files whose entries are in tables.
    require(0)?;
    flush(&db, META)?;

    let buffered = db.property_int_value_cf(&log, CUR_SIZE_ALL_MEM_TABLES).map_err(failed("reading a size failed"))?;
    require(buffered.unwrap_or(WRITE_BUFFER_BYTES as u64))?;
    flush(&db, LOG)?;

    let Some(purged) = stored_log_id(database, PURGED)? else { return Ok(()) };
    // At most the tables with remaining entries are written again.
    let mut tables = db.live_files().map_err(failed("listing the files of the log failed"))?;
    tables.retain(|table| table.column_family_name == LOG);
    tables.retain(|table| table.end_key.as_deref().and_then(index_in).is_none_or(|last| last > purged.index));
    require(tables.iter().map(|table| table.size as u64).sum())?;
    db.compact_range_cf(&log, Some(entry_key(0)), Some(entry_key(purged.index)));
    Ok(())
}

/// Writes the buffer of a column family to a table, and starts a small write-ahead file.
fn flush(db: &DB, name: &str) -> io::Result<()> {
    let family = db.cf_handle(name).expect("the column family exists");
    let set_buffer = |bytes: usize| db.set_options_cf(&family, &[("write_buffer_size", &bytes.to_string())]);
    let flushed = set_buffer(SMALL_BUFFER_BYTES).and_then(|()| db.flush_cf(&family));
    flushed.and(set_buffer(WRITE_BUFFER_BYTES)).map_err(failed("flushing the log failed"))
}
