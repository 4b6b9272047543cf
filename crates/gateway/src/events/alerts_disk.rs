//! Watches the file system on which the analysis daemon writes alerts.
//!
//! The daemon accepts events even if it cannot write their alerts, and reports nothing to the sender. The node's sandbox
//! makes that directory read-only, so the node reads the free space instead of writing a test file.

use std::path::PathBuf;

/// Free space below which events are held back. It is for the alerts of the events that the daemon already has.
const RESERVE_BYTES: u64 = 32 << 20;

/// The reserve is at most this fraction of the file system.
const RESERVE_DIVISOR: u64 = 16;

/// The file system with the alerts.
pub(super) struct AlertsDisk {
    directory: PathBuf,
    is_full: bool,
}

impl AlertsDisk {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self { directory, is_full: false }
    }

    /// Reads the free space, and returns whether events have to wait.
    pub(super) fn check(&mut self) -> bool {
        if let Some(found) = self.directory.ancestors().find_map(|path| rustix::fs::statvfs(path).ok()) {
            let [free, size] = [found.f_bavail, found.f_blocks].map(|blocks| blocks.saturating_mul(found.f_frsize));
            self.update(free, size);
        }
        self.is_full
    }

    /// A full disk needs twice the reserve, so that the waiting events do not fill it again at once.
    fn update(&mut self, free: u64, size: u64) {
        let reserve = RESERVE_BYTES.min(size / RESERVE_DIVISOR);
        self.is_full = free < if self.is_full { 2 * reserve } else { reserve };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_disk_recovers_with_twice_the_reserve() {
        let mut disk = AlertsDisk::new(PathBuf::new());
        let with = |(free, size): (u64, u64)| {
            disk.update(free << 20, size << 20);
            disk.is_full
        };
        let steps = [(32, 9_000), (31, 9_000), (63, 9_000), (64, 9_000), (1, 16), (0, 16)];
        assert_eq!(steps.map(with), [false, true, true, false, false, true]);
    }
}
