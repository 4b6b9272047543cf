//! A snapshot file while it is written.

use std::fs;
use std::io;
use std::io::{BufWriter, IntoInnerError, Seek, Write};
use std::path::{Path, PathBuf};

use age::stream::StreamWriter;
use anyhow::{Context, anyhow, bail};
use muster_net::AtomicFile;
use muster_raft::SavedState;
use rustix::fs::{Advice, fadvise};

use super::{Identities, Recipients, SnapshotFileError};

/// End of the name of a file that is not verified yet.
pub(crate) const UNFINISHED: &str = ".unfinished";

/// Advice for a file system that cannot read a file while it is written.
const READ_BACK: &str = "; the file system must let a writer read its file (rclone mount: --vfs-cache-mode writes)";

/// File with mode 0600 that gets its final name after it is complete and verified. Otherwise it is deleted.
pub(crate) struct Unfinished {
    sink: Sink,
    path: PathBuf,
}

enum Sink {
    Clear(BufWriter<AtomicFile>),
    /// With the one-time key for the verification.
    Encrypted(Box<StreamWriter<BufWriter<AtomicFile>>>, Identities),
}

impl Unfinished {
    /// Starts a file that will be named `path`. With `recipients`, only encrypted bytes reach the disk.
    pub(crate) fn create(path: &Path, recipients: Option<&Recipients>) -> anyhow::Result<Self> {
        let name = path.display();
        match fs::symlink_metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error).with_context(|| format!("cannot check whether {name} exists")),
            Ok(_) => bail!("{name} exists, and snapshots are not overwritten; move the file or choose another name"),
        }
        let mut temporary = path.as_os_str().to_owned();
        temporary.push(UNFINISHED);
        let file = AtomicFile::create_as(path, Path::new(&temporary), 0o600);
        let file = BufWriter::new(file.with_context(|| format!("cannot write {name}"))?);
        let sink = match recipients.map(Recipients::encryptor).transpose()? {
            None => Sink::Clear(file),
            Some((encryptor, one_time)) => {
                let stream = encryptor.wrap_output(file).with_context(|| format!("cannot write {name}"))?;
                Sink::Encrypted(Box::new(stream), one_time)
            }
        };
        Ok(Self { sink, path: path.to_owned() })
    }

    /// Syncs the file, reads it again, gives it its name, and syncs the directory. Returns the state that was read.
    pub(crate) fn keep(self) -> anyhow::Result<SavedState> {
        let Self { sink, path } = self;
        let cannot_write = || format!("cannot write {}", path.display());
        let (file, one_time) = match sink {
            Sink::Clear(file) => (file, None),
            Sink::Encrypted(stream, one_time) => (stream.finish().with_context(cannot_write)?, Some(one_time)),
        };
        let file = file.into_inner().map_err(IntoInnerError::into_error).with_context(cannot_write)?;
        let mut written = file.file().try_clone().with_context(cannot_write)?;
        written.sync_all().and_then(|()| written.rewind()).with_context(cannot_write)?;
        // The verification should read the disk, not the page cache. A file system may ignore the advice.
        fadvise(&written, 0, None, Advice::DontNeed).ok();
        let saved = super::read(written, one_time.as_ref()).map_err(|error| {
            let is_denied =
                matches!(&error, SnapshotFileError::Unreadable(it) if it.kind() == io::ErrorKind::PermissionDenied);
            let need = if is_denied { READ_BACK } else { "" };
            anyhow!("{} failed its verification and was not kept: it {error}{need}", path.display())
        })?;
        file.commit().with_context(cannot_write)?;
        Ok(saved)
    }
}

impl Write for Unfinished {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.sink {
            Sink::Clear(file) => file.write(bytes),
            Sink::Encrypted(stream, _) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.sink {
            Sink::Clear(file) => file.flush(),
            Sink::Encrypted(stream, _) => stream.flush(),
        }
    }
}
