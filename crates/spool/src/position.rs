//! The files with the number of the last delivered record of each lane. They limit duplicates after a crash.

use std::array;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::lane::{self, LANES};

/// The files `position.LANE` of a spool. Each has the number as `u64` and its CRC-32C, both little endian.
pub(crate) struct Positions {
    paths: [PathBuf; LANES],
    files: [Option<File>; LANES],
}

/// Returns the path of a lane's file.
pub(crate) fn path(directory: &Path, lane: usize) -> PathBuf {
    directory.join(format!("position{}", lane::suffix(lane)))
}

impl Positions {
    /// Returns the positions of the spool in this directory. It creates nothing.
    pub(crate) fn new(directory: &Path) -> Self {
        Self { paths: array::from_fn(|lane| path(directory, lane)), files: Default::default() }
    }

    /// Returns the stored numbers. If a file is missing or damaged, its number is 0, and all files of the lane are
    /// delivered from their start.
    pub(crate) fn load(&self) -> [u64; LANES] {
        self.paths.each_ref().map(|path| {
            let bytes = fs::read(path).unwrap_or_default();
            let parts = bytes.split_first_chunk();
            let intact = parts.filter(|(number, rest)| *rest == crc32c::crc32c(*number).to_le_bytes());
            intact.map_or(0, |(number, _)| u64::from_le_bytes(*number))
        })
    }

    /// Stores a number, which the next checkpoint syncs. A failure can only cause duplicates, so the delivery continues.
    pub(crate) fn store(&mut self, lane: usize, number: u64) {
        if let Err(error) = self.write(lane, number) {
            tracing::debug!(path = %self.paths[lane].display(), %error, "cannot store the position of the spool");
        }
    }

    fn write(&mut self, lane: usize, number: u64) -> io::Result<()> {
        let file = match self.files[lane].take() {
            Some(file) => file,
            None => {
                let path = &self.paths[lane];
                let file = File::options().write(true).create(true).truncate(false).mode(0o600).open(path)?;
                file.set_len(12)?;
                file
            }
        };
        let number = number.to_le_bytes();
        file.write_all_at(&[&number[..], &crc32c::crc32c(&number).to_le_bytes()].concat(), 0)?;
        self.files[lane] = Some(file);
        Ok(())
    }
}
