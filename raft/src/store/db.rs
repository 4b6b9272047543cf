//! The RocksDB database and its options.

use std::io;
use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use rocksdb::{
    ColumnFamilyDescriptor, DB, DBCompressionType, DBRecoveryMode, DEFAULT_COLUMN_FAMILY_NAME, ErrorKind, Options,
    WriteBatch, WriteOptions,
};

use super::keys::{LOG, META};
use super::torn_write::remove_torn_write;
use crate::error::StartError;

/// Last byte of each batch in the write-ahead log. It has no effect on the data. If it is zero, the end of the batch was
/// lost.
const END_OF_BATCH: [u8; 1] = [0xff];

/// Size of the data in memory that RocksDB then writes to one file. All nodes have the same log, so they write these files
/// at the same time. A larger file would delay the synced writes of the log for longer.
pub(super) const WRITE_BUFFER_BYTES: usize = 16 << 20;
/// Number of these buffers, for bursts of large changes. If all are full, writes wait.
const WRITE_BUFFERS: i32 = 8;

/// An open database. [`Database::close`] closes it, or dropping the last handle.
#[derive(Clone)]
pub(crate) struct Database(Arc<ArcSwapOption<DB>>);

/// Wraps a database error and adds the failed operation. The kind is `InvalidData` if the data is damaged.
pub(crate) fn failed(attempt: &'static str) -> impl Fn(rocksdb::Error) -> io::Error {
    move |error| {
        let kind = match error.kind() {
            ErrorKind::Corruption => io::ErrorKind::InvalidData,
            _ => io::ErrorKind::Other,
        };
        io::Error::new(kind, format!("{attempt}: {error}"))
    }
}

/// Checks whether the database did not open because it is in use, by this process or another one. RocksDB has no error
/// kind for this.
fn is_in_use(error: &rocksdb::Error) -> bool {
    let text: &str = error.as_ref();
    let has_another = text.contains("While lock file") && text.contains("Resource temporarily unavailable");
    has_another || text.contains("lock hold by current process")
}

impl Database {
    /// Opens the database in `directory`, or creates it.
    pub(crate) fn open(directory: &Path) -> Result<Self, StartError> {
        Self::open_with(&options(), directory)
    }

    /// Like [`Database::open`], with these [`options`].
    pub(super) fn open_with(options: &Options, directory: &Path) -> Result<Self, StartError> {
        remove_torn_write(directory)?;
        // RocksDB always has the default family. It stays empty, but the largest write buffer of all families decides how
        // much disk space RocksDB allocates for its first write-ahead file.
        let families = [LOG, META, DEFAULT_COLUMN_FAMILY_NAME].map(|name| {
            let mut options = Options::default();
            options.set_write_buffer_size(WRITE_BUFFER_BYTES);
            options.set_max_write_buffer_number(WRITE_BUFFERS);
            options.set_compression_type(if name == LOG { DBCompressionType::Lz4 } else { DBCompressionType::None });
            ColumnFamilyDescriptor::new(name, options)
        });
        let db = DB::open_cf_descriptors(options, directory, families).map_err(|error| {
            if is_in_use(&error) {
                return StartError::InUse(directory.to_owned());
            }
            StartError::of_reading("open the log", failed("opening the log failed")(error))
        })?;
        Ok(Self(Arc::new(ArcSwapOption::from_pointee(db))))
    }

    /// Returns the database for one operation.
    pub(crate) fn get(&self) -> io::Result<Arc<DB>> {
        self.0.load_full().ok_or_else(|| io::Error::new(io::ErrorKind::NotConnected, "the log is closed"))
    }

    /// Writes a batch and returns after the sync.
    pub(crate) fn write_synced(&self, mut batch: WriteBatch) -> io::Result<()> {
        batch.put_log_data(END_OF_BATCH);
        let mut options = WriteOptions::default();
        options.set_sync(true);
        self.get()?.write_opt(batch, &options).map_err(failed("writing the log failed"))
    }

    /// Returns the value of a key of [`META`].
    pub(crate) fn meta(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        let db = self.get()?;
        let family = db.cf_handle(META).expect("the column family exists");
        Ok(db.get_cf(&family, key).map_err(failed("reading metadata failed"))?.map(Bytes::from))
    }

    /// Writes and syncs one value of [`META`]. Only for values that the writer thread does not write.
    pub(crate) fn put_meta(&self, key: &[u8], value: &Bytes) -> io::Result<()> {
        let mut batch = WriteBatch::default();
        batch.put_cf(&self.get()?.cf_handle(META).expect("the column family exists"), key, value);
        self.write_synced(batch)
    }

    /// Closes the database. Waits for reads in progress; new ones fail.
    pub(crate) fn close(&self) {
        let Some(mut db) = self.0.swap(None) else { return };
        loop {
            match Arc::try_unwrap(db) {
                Ok(last) => {
                    last.cancel_all_background_work(true);
                    return;
                }
                Err(shared) => db = shared,
            }
            std::thread::yield_now(); // a read takes only microseconds
        }
    }
}

/// Returns the options for writing and recovering the log.
pub(super) fn options() -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    // Tolerate only an incomplete last record. By default, RocksDB silently removes everything after the first damaged
    // record, which includes acknowledged entries and votes.
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_track_and_verify_wals_in_manifest(true);
    options.set_paranoid_checks(true);
    options.set_max_total_wal_size(256 << 20);
    // Send other files to the disk while they are written. Otherwise the sync at their end sends everything at once, and
    // the synced writes of the log wait for it.
    options.set_bytes_per_sync(1 << 20);
    // These options would weaken the order or the durability of synced writes.
    options.set_recycle_log_file_num(0);
    options.set_manual_wal_flush(false);
    options.set_unordered_write(false);
    options.set_enable_pipelined_write(false);
    // These limit the text files with messages of RocksDB. By default, it starts a new one only when it opens.
    options.set_max_log_file_size(1 << 20);
    options.set_keep_log_file_num(4);
    options.set_max_background_jobs(2);
    options
}
