//! The files of a spool. Each one is a segment: `ORDER-MARKER.LANE.events`, with records of one lane in the order of
//! their numbers.
//!
//! Appended records survive the end of the process at once, and a power cut after `checkpoint` has synced their file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use crate::config::DiskConfig;
use crate::lane::{self, LANES};
use crate::record::{self, Decoded, Record};
use crate::spare_files::SpareFiles;

/// Name of a file that is not complete yet.
const TEMPORARY: &str = "temporary";

/// Largest number of bytes that are read from a file. The spool writes much smaller ones.
const MAX_FILE: u64 = 32 << 20;

/// Name of a segment. Names sort by lane, and then in the order of the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) lane: usize,
    /// At most the number of its first record.
    pub(crate) order: u64,
    marker: u32,
}

/// What is known about a segment without reading it.
#[derive(Clone, Copy, Debug, Default)]
struct Segment {
    bytes: u64,
    /// Number of records. If the file has fewer, it was damaged.
    records: usize,
    /// Number of the last record.
    last: u64,
}

/// Progress of reading all files, in the order of their names.
#[derive(Debug, Default)]
pub(crate) struct Scan {
    /// Number of the first waiting record of each lane.
    pub(crate) first: [Option<u64>; LANES],
    /// Highest number of a record in each lane, or the number after which the scan counted.
    pub(crate) last: [u64; LANES],
    /// Number of damaged places and unreadable files.
    pub(crate) damaged: u64,
}

/// The files of a spool.
pub(crate) struct Segments {
    pub(crate) config: DiskConfig,
    segments: BTreeMap<Name, Segment>,
    /// The segment of each lane to which records are appended.
    open: [Option<(Name, File)>; LANES],
    /// Segments with records that a power cut would lose.
    unsynced: BTreeSet<Name>,
}

impl Scan {
    /// Starts a scan for the records of each lane after these numbers.
    pub(crate) fn after(delivered: [u64; LANES]) -> Self {
        Self { last: delivered, ..Self::default() }
    }

    /// Takes the next record, and returns whether it waits.
    pub(crate) fn is_waiting(&mut self, record: &Record) -> bool {
        // Records that were put back hide the delivered ones with the same numbers.
        let is_waiting = record.number > self.last[record.lane()];
        if is_waiting {
            self.first[record.lane()].get_or_insert(record.number);
            self.last[record.lane()] = record.number;
        }
        is_waiting
    }
}

impl Name {
    fn new(lane: usize, order: u64) -> Self {
        Self { lane, order, marker: rand::random() }
    }

    fn parse(text: &str) -> Option<Self> {
        let text = text.strip_suffix(".events")?;
        let (lane, text) = (0..LANES).find_map(|lane| Some((lane, text.strip_suffix(&lane::suffix(lane))?)))?;
        let (order, marker) = text.split_once('-')?;
        Some(Self { lane, order: u64::from_str_radix(order, 16).ok()?, marker: u32::from_str_radix(marker, 16).ok()? })
    }
}

/// Returns whether an error says something about the process, and nothing about the file.
pub(crate) fn is_temporary(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM))
}

fn create(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Removes a file. After a failure, the next start finds no waiting record in it, and tries again.
fn remove(path: &Path) {
    if let Some(error) = fs::remove_file(path).err().filter(|error| error.kind() != ErrorKind::NotFound) {
        tracing::warn!(path = %path.display(), %error, "cannot remove a spool file");
    }
}

impl Segments {
    /// Returns a spool without files. It reads nothing.
    pub(crate) fn new(config: DiskConfig) -> Self {
        Self { config, segments: BTreeMap::new(), open: Default::default(), unsynced: BTreeSet::new() }
    }

    fn path(&self, name: Name) -> PathBuf {
        self.config.directory.join(format!("{:016x}-{:08x}{}.events", name.order, name.marker, lane::suffix(name.lane)))
    }

    fn create_directory(&self) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.config.directory)
    }

    /// Creates the directory, makes it private, and tests whether it can be written.
    pub(crate) fn prepare(&self) -> io::Result<()> {
        self.create_directory()?;
        fs::set_permissions(&self.config.directory, Permissions::from_mode(0o700))?;
        let path = self.config.directory.join(TEMPORARY);
        create(&path)?.write_all(b"\n")?;
        fs::remove_file(path)
    }

    /// Returns the free space of the file system in bytes.
    pub(crate) fn free_bytes(&self) -> io::Result<u64> {
        if !self.config.directory.exists() {
            self.create_directory()?;
        }
        let found = rustix::fs::statvfs(&self.config.directory)?;
        Ok(found.f_bavail.saturating_mul(found.f_frsize))
    }

    /// Returns the size of all segments in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.segments.values().map(|segment| segment.bytes).sum()
    }

    /// Returns the names of all segments in the directory, in order.
    ///
    /// # Errors
    /// If the error [`is_temporary`].
    pub(crate) fn list(&self) -> io::Result<Vec<Name>> {
        let entries = match fs::read_dir(&self.config.directory) {
            Err(error) if is_temporary(&error) => return Err(error),
            entries => entries.into_iter().flatten().flatten(),
        };
        let mut names: Vec<Name> = entries.filter_map(|entry| Name::parse(entry.file_name().to_str()?)).collect();
        names.sort_unstable();
        Ok(names)
    }

    /// Reads a file that is unknown or has changed, and returns its intact records. `scan` counts its damage.
    ///
    /// # Errors
    /// If the error [`is_temporary`]. Other files that cannot be read count as damaged, and stay in the directory.
    pub(crate) fn adopt(&mut self, name: Name, scan: &mut Scan) -> io::Result<Vec<Record>> {
        let path = self.path(name);
        let (decoded, bytes) = match self.decode(name).and_then(|read| Ok((read, fs::metadata(&path)?.len()))) {
            Ok(found) => found,
            Err(error) if is_temporary(&error) => return Err(error),
            Err(error) => {
                tracing::error!(path = %path.display(), %error, "cannot read a spool file, skipping it");
                scan.damaged += 1;
                self.segments.remove(&name);
                return Ok(Vec::new());
            }
        };
        if decoded.damaged > 0 {
            tracing::warn!(path = %path.display(), places = decoded.damaged, "a spool file is damaged");
        }
        scan.damaged += decoded.damaged;
        let last = decoded.records.last().map_or(0, |record| record.number);
        self.segments.insert(name, Segment { bytes, records: decoded.records.len(), last });
        Ok(decoded.records)
    }

    /// Reads a segment. Nothing is appended to it afterwards.
    ///
    /// # Errors
    /// Also if the file has lost records since it was written or scanned.
    pub(crate) fn read(&mut self, name: Name) -> io::Result<Vec<Record>> {
        self.open[name.lane].take_if(|(open, _)| *open == name);
        let records = self.decode(name)?.records;
        let is_complete = self.segments.get(&name).is_some_and(|segment| segment.records == records.len());
        if is_complete { Ok(records) } else { Err(ErrorKind::InvalidData.into()) }
    }

    fn decode(&self, name: Name) -> io::Result<Decoded> {
        let file = File::open(self.path(name))?;
        let mut bytes = Vec::with_capacity(file.metadata()?.len().min(MAX_FILE) as usize);
        file.take(MAX_FILE).read_to_end(&mut bytes)?;
        Ok(record::decode(bytes.into(), name.marker, name.lane as u8))
    }

    /// Returns the names of the segments of a lane with a record after this number, the oldest first.
    pub(crate) fn names_after(&self, lane: usize, number: u64) -> impl Iterator<Item = Name> {
        let from_start = self.segments.range(Name { lane, order: 0, marker: 0 }..);
        let of_lane = from_start.take_while(move |(name, _)| name.lane == lane);
        of_lane.filter(move |(_, segment)| segment.last > number).map(|(name, _)| *name)
    }

    /// Writes records of one lane that are newer than all its others. After an error, none of them is in a file.
    pub(crate) fn append(&mut self, records: &[Record]) -> io::Result<()> {
        let Some(first) = records.first() else { return Ok(()) };
        let bytes: u64 = records.iter().map(Record::size).sum();
        let fits = |(name, _): &(Name, File)| self.segments[name].bytes + bytes <= self.config.segment_size();
        let (name, mut file) = match self.open[first.lane()].take().filter(fits) {
            Some(open) => open,
            None => {
                let name = Name::new(first.lane(), first.number);
                (name, create(&self.path(name))?)
            }
        };
        self.write(name, &mut file, records)?;
        self.open[name.lane] = Some((name, file));
        Ok(())
    }

    /// Like [`Segments::append`], but needs no free disk space.
    pub(crate) fn append_to_spare(&mut self, records: &[Record], spares: &mut SpareFiles) -> io::Result<()> {
        let Some(first) = records.first() else { return Ok(()) };
        let name = Name::new(first.lane(), first.number);
        self.open[name.lane] = None;
        self.write(name, &mut spares.take(&self.path(name))?, records)
    }

    /// Writes records of one lane that come before all its waiting ones.
    pub(crate) fn prepend(&mut self, records: &[Record]) -> io::Result<()> {
        let Some(first) = records.first() else { return Ok(()) };
        let before_all = self.names_after(first.lane(), 0).next().map_or(u64::MAX, |name| name.order.saturating_sub(1));
        let name = Name::new(first.lane(), before_all.min(first.number));
        self.write(name, &mut create(&self.path(name))?, records)
    }

    fn write(&mut self, name: Name, file: &mut File, records: &[Record]) -> io::Result<()> {
        let bytes = record::encode(records, name.marker);
        if let Err(error) = file.write_all(&bytes) {
            match self.segments.get(&name) {
                Some(segment) => _ = file.set_len(segment.bytes), // otherwise the reader skips the torn record
                None => remove(&self.path(name)),
            }
            return Err(error);
        }
        self.unsynced.insert(name);
        let segment = self.segments.entry(name).or_default();
        segment.bytes += bytes.len() as u64;
        segment.records += records.len();
        segment.last = records.last().map_or(segment.last, |record| record.number);
        Ok(())
    }

    /// Replaces the content of a segment by a part of its records.
    pub(crate) fn replace(&mut self, name: Name, kept: &[Record]) -> io::Result<()> {
        let (path, temporary) = (self.path(name), self.config.directory.join(TEMPORARY));
        let Some(last) = kept.last() else {
            fs::remove_file(path)?;
            self.segments.remove(&name);
            return Ok(());
        };
        let bytes = record::encode(kept, name.marker);
        // The sync comes before the rename, or a power failure could cost records that were durable already.
        let written = create(&temporary).and_then(|mut file| file.write_all(&bytes).and_then(|()| file.sync_data()));
        written.and_then(|()| fs::rename(&temporary, path)).inspect_err(|_| remove(&temporary))?;
        self.segments.insert(name, Segment { bytes: bytes.len() as u64, records: kept.len(), last: last.number });
        Ok(())
    }

    /// Returns the segments that have no record after the number of their lane in `delivered`.
    pub(crate) fn delivered(&self, delivered: [u64; LANES]) -> Vec<Name> {
        let names = self.segments.iter().filter(|(name, segment)| segment.last <= delivered[name.lane]);
        names.map(|(name, _)| *name).collect()
    }

    /// Removes the segments that [`Segments::delivered`] returns.
    pub(crate) fn remove_delivered(&mut self, delivered: [u64; LANES]) {
        for name in self.delivered(delivered) {
            self.open[name.lane].take_if(|(open, _)| *open == name);
            self.segments.remove(&name);
            remove(&self.path(name));
        }
    }

    /// Returns the paths of the segments that were written since the last call.
    pub(crate) fn take_unsynced(&mut self) -> Vec<PathBuf> {
        std::mem::take(&mut self.unsynced).into_iter().map(|name| self.path(name)).collect()
    }
}
