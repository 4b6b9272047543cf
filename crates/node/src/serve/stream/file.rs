//! A file with one record per line. Other programs rotate it: the stream continues in a new file when the path has
//! another file, or none.
//!
//! The path can also be a pipe or a device, such as `/dev/stdout` in a container. It cannot be synced, and the stream
//! cannot read its last record again.

use std::fs;
use std::fs::{File, OpenOptions};
use std::io;
use std::io::Write;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use muster_http::{Record, RecordPosition};
use rustix::fs::{Mode, OFlags};
use rustix::io::ioctl_fionbio;

use super::Target;
use super::delivery::at_target;

/// Beginning of each record. Its id follows.
const RECORD_PREFIX: &[u8] = br#"{"id":""#;

/// Size of the end of the file in which the last record is searched.
const TAIL_BYTES: u64 = 1 << 20;

/// File as the target of a stream.
pub(super) struct FileTarget {
    path: PathBuf,
    file: Option<File>,
    /// Whether it is a regular file, and no pipe or device.
    is_regular: bool,
    /// Whether the last records may not be on the disk yet. Each sync delays the log of the node.
    is_dirty: bool,
}

impl FileTarget {
    pub(super) fn new(path: PathBuf) -> Self {
        Self { path, file: None, is_regular: true, is_dirty: false }
    }

    fn file(&self) -> io::Result<&File> {
        self.file.as_ref().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    /// Continues after the last record in the file.
    fn open_path(&mut self, after: Option<RecordPosition>) -> io::Result<Option<RecordPosition>> {
        self.is_regular = fs::metadata(&self.path).map_or(true, |found| found.is_file()); // a missing one is created
        if !self.is_regular {
            self.file = Some(open_device(&self.path)?);
            return Ok(after);
        }
        let file = OpenOptions::new().read(true).append(true).create(true).mode(0o640).open(&self.path)?;
        let last = recover(&file)?;
        self.file = Some(file);
        Ok(after.max(last))
    }
}

impl Target for FileTarget {
    fn open(&mut self, after: Option<RecordPosition>) -> io::Result<Option<RecordPosition>> {
        self.open_path(after).map_err(|error| at_target(self.path.display(), &error))
    }

    fn is_current(&mut self) -> io::Result<bool> {
        let opened = self.file()?.metadata()?;
        match fs::metadata(&self.path) {
            Ok(found) => Ok((found.dev(), found.ino()) == (opened.dev(), opened.ino())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn send(&mut self, records: &[Record]) -> io::Result<()> {
        let lines: String = records.iter().flat_map(|record| [&*record.json, "\n"]).collect();
        self.is_dirty = self.is_regular;
        self.file()?.write_all(lines.as_bytes()).map_err(|error| at_target(self.path.display(), &error))
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.is_dirty {
            self.file()?.sync_data()?;
            self.is_dirty = false;
        }
        Ok(())
    }

    fn knows_its_last_record(&self) -> bool {
        self.is_regular
    }
}

/// Opens a pipe or a device, only for writing. Otherwise writes to a pipe would block after its reader has ended.
///
/// # Errors
/// Fails also if no process reads from a named pipe.
fn open_device(path: &Path) -> io::Result<File> {
    let flags = OFlags::WRONLY | OFlags::NOCTTY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    ioctl_fionbio(&file, false)?; // writes wait for a slow reader
    Ok(file)
}

/// Returns the position of the last record. Removes an incomplete record at the end, which is left after a crash or on
/// a full disk. The stream writes it again.
fn recover(mut file: &File) -> io::Result<Option<RecordPosition>> {
    let length = file.metadata()?.len();
    let start = length.saturating_sub(TAIL_BYTES);
    let mut tail = vec![0; usize::try_from(length - start).map_err(io::Error::other)?];
    file.read_exact_at(&mut tail, start)?;
    let complete = tail.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
    let rest = &tail[complete..];
    if !rest.is_empty() {
        if rest.iter().zip(RECORD_PREFIX).all(|(found, expected)| found == expected) {
            file.set_len(start + complete as u64)?;
        } else {
            file.write_all(b"\n")?; // not from a stream, so it stays
        }
    }
    Ok(tail[..complete].split(|byte| *byte == b'\n').rev().find_map(position))
}

/// Returns the position in a line, if it is a record.
fn position(line: &[u8]) -> Option<RecordPosition> {
    let id = line.strip_prefix(RECORD_PREFIX)?.split(|byte| *byte == b'"').next()?;
    std::str::from_utf8(id).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::fd::AsRawFd;

    use super::*;
    use crate::serve::stream::testing::record;

    fn at(id: &str) -> Option<RecordPosition> {
        Some(id.parse().unwrap())
    }

    #[test]
    fn the_stream_continues_after_the_last_record_of_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit.json");
        let mut target = FileTarget::new(path.clone());
        assert_eq!(target.open(None).unwrap(), None);
        target.send(&[record("7"), record("9.2")]).unwrap();
        assert_eq!(target.open(at("8")).unwrap(), at("9.2"));
        assert_eq!(target.open(at("12")).unwrap(), at("12"), "the last log entries had no record");
        let lines = format!("{}\n{}\n", record("7").json, record("9.2").json);
        assert_eq!(fs::read_to_string(&path).unwrap(), lines);

        // The node was killed within a write, or the disk was full.
        for part in ["{", "{\"id\":\"10", &record("10").json] {
            fs::write(&path, format!("{lines}{part}")).unwrap();
            assert_eq!(target.open(None).unwrap(), at("9.2"), "{part}");
            assert_eq!(fs::read_to_string(&path).unwrap(), lines, "{part}");
        }
        fs::write(&path, "another text").unwrap();
        assert_eq!(target.open(None).unwrap(), None);
        assert_eq!(fs::read_to_string(&path).unwrap(), "another text\n");
    }

    #[test]
    fn a_renamed_or_removed_file_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit.json");
        let mut target = FileTarget::new(path.clone());
        target.open(None).unwrap();
        assert!(target.is_current().unwrap());
        fs::rename(&path, path.with_extension("1")).unwrap();
        assert!(!target.is_current().unwrap());
        fs::write(&path, "").unwrap();
        assert!(!target.is_current().unwrap(), "it is another file");
        assert_eq!(target.open(at("7")).unwrap(), at("7"));
        target.send(&[record("8")]).unwrap();
        assert!(target.is_current().unwrap() && fs::metadata(&path).unwrap().len() > 0);
    }

    #[test]
    fn the_error_for_a_missing_directory_names_the_path() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("missing/audit.json");
        let error = FileTarget::new(path.clone()).open(None).unwrap_err().to_string();
        assert!(error.starts_with(&format!("{}: No such file", path.display())), "{error}");
    }

    #[test]
    fn standard_output_can_be_a_pipe() {
        let (mut reader, writer) = io::pipe().unwrap();
        let mut target = FileTarget::new(format!("/proc/self/fd/{}", writer.as_raw_fd()).into()); // like /dev/stdout
        assert_eq!(target.open(at("7")).unwrap(), at("7"));
        for id in ["8", "9"] {
            assert!(target.is_current().unwrap());
            target.send(&[record(id)]).unwrap();
            target.sync().unwrap();
            let mut line = vec![0; record(id).json.len() + 1];
            reader.read_exact(&mut line).unwrap();
            assert_eq!(String::from_utf8(line).unwrap(), format!("{}\n", record(id).json));
        }
        assert!(!target.knows_its_last_record(), "the position must be saved with each record");
        drop(reader);
        assert!(target.send(&[record("10")]).is_err());
    }

    #[test]
    fn a_named_pipe_needs_a_reader() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit");
        rustix::fs::mkfifoat(rustix::fs::CWD, &path, Mode::RUSR | Mode::WUSR).unwrap();
        let mut target = FileTarget::new(path.clone());
        assert!(target.open(None).is_err());
        let _reader = OpenOptions::new().read(true).write(true).open(&path).unwrap(); // does not wait for a writer
        assert_eq!(target.open(at("7")).unwrap(), at("7"));
        target.send(&[record("8")]).unwrap();
    }
}
