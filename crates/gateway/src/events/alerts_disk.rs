//! Watches the file system on which the analysis daemon writes alerts.
//!
//! The daemon accepts events even if it cannot write their alerts, and reports nothing to the sender. The node's sandbox
//! usually makes that directory read-only, so the node reads the free space and the mount table. Neither shows the quota of
//! a user or group. The node has the daemon's user, so it allocates the reserve for a moment on the same file system.
//! A lack of inodes needs no check: the daemon still appends to its open files, and exits if it cannot create the next one.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{FallocateFlags, Mode, OFlags};
use rustix::io::Errno;

/// Free space below which events are held back. It is for the alerts of the events that the daemon already has.
const RESERVE_BYTES: u64 = 32 << 20;

/// The reserve is at most this fraction of the file system.
const RESERVE_DIVISOR: u64 = 16;

/// Interval for trying the quota, and for reading the mount table, which is long on a host with many containers.
const SLOW_INTERVAL: Duration = Duration::from_secs(1);

/// The file system with the alerts.
pub(super) struct AlertsDisk {
    directory: PathBuf,
    /// A directory of the manager in which the node can write.
    writable: PathBuf,
    allocate: fn(&Path, u64) -> Result<(), Errno>,
    /// Size of the file system, in bytes.
    size: u64,
    is_full: bool,
    is_over_quota: bool,
    is_read_only: bool,
    slow_checks_due: Instant,
}

impl AlertsDisk {
    /// `socket` is the daemon's socket for events.
    pub(super) fn new(directory: PathBuf, socket: &Path) -> Self {
        Self {
            directory,
            writable: socket.parent().unwrap_or(socket).to_owned(),
            allocate,
            size: 0,
            is_full: false,
            is_over_quota: false,
            is_read_only: false,
            slow_checks_due: Instant::now(),
        }
    }

    /// Reads the state of the file system, and returns whether events have to wait.
    pub(super) fn check(&mut self) -> bool {
        if let Some(found) = self.directory.ancestors().find_map(|path| rustix::fs::statvfs(path).ok()) {
            let [free, size] = [found.f_bavail, found.f_blocks].map(|blocks| blocks.saturating_mul(found.f_frsize));
            self.update(free, size);
        }
        if Instant::now() >= self.slow_checks_due {
            self.slow_checks_due = Instant::now() + SLOW_INTERVAL;
            self.is_read_only = self.directory.canonicalize().is_ok_and(|directory| {
                std::fs::read("/proc/self/mountinfo")
                    .is_ok_and(|mounts| is_read_only(&String::from_utf8_lossy(&mounts), &directory))
            });
            self.is_over_quota = !self.is_full && self.exceeds_quota();
        }
        self.is_full || self.is_over_quota || self.is_read_only
    }

    fn update(&mut self, free: u64, size: u64) {
        self.size = size;
        self.is_full = free < self.reserve(self.is_full);
    }

    /// A full disk needs twice the reserve, so that the waiting events do not fill it again at once.
    fn reserve(&self, is_full: bool) -> u64 {
        RESERVE_BYTES.min(self.size / RESERVE_DIVISOR) * if is_full { 2 } else { 1 }
    }

    /// If the alerts have a file system of their own, the setup lets the node write there.
    fn exceeds_quota(&self) -> bool {
        let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
        let place = if device(&self.writable) == device(&self.directory) { &self.writable } else { &self.directory };
        (self.allocate)(place, self.reserve(self.is_over_quota)) == Err(Errno::DQUOT)
    }
}

/// Allocates space for a file without a name, and frees it again.
fn allocate(directory: &Path, bytes: u64) -> Result<(), Errno> {
    let file = rustix::fs::open(directory, OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC, Mode::WUSR)?;
    rustix::fs::fallocate(&file, FallocateFlags::KEEP_SIZE, 0, bytes)
}

/// Returns whether no process can write to the file system of a directory. `mounts` has the format of `proc_pid_mountinfo(5)`.
/// Only the options of the superblock count, because those of the mount show the node's sandbox.
fn is_read_only(mounts: &str, directory: &Path) -> bool {
    let above = mounts.lines().filter_map(|line| {
        let point = line.split(' ').nth(4)?.replace("\\040", " ");
        let options = line.split_once(" - ")?.1.split(' ').nth(2)?;
        directory.starts_with(&point).then_some((point.len(), options))
    });
    // After an error, ext4 of newer kernels shows `emergency_ro` instead of `ro`.
    above
        .max_by_key(|(length, _)| *length)
        .is_some_and(|(_, options)| options.split(',').any(|option| matches!(option, "ro" | "emergency_ro")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_only_file_system_is_told_from_the_sandbox() {
        let mounts = "\
            20 1 8:1 / / ro,relatime shared:1 - ext4 /dev/sda1 rw,errors=remount-ro\n\
            21 20 8:2 / /var/os ro,relatime - ext4 /dev/sda2 ro\n\
            22 21 8:3 / /var/os/logs ro,relatime - xfs /dev/sda3 rw\n\
            23 20 8:4 / /my\\040logs rw,relatime - ext4 /dev/sda4 rw,emergency_ro\n";
        let directories = ["/var/ossec/logs", "/var/os/alerts", "/var/os/logs/alerts", "/my logs/alerts"];
        assert_eq!(directories.map(|it| is_read_only(mounts, Path::new(it))), [false, true, false, true]);
    }

    #[test]
    fn exhausted_quota_holds_events() {
        let directory = tempfile::tempdir().unwrap();
        let mut disk = AlertsDisk::new(directory.path().to_owned(), &directory.path().join("queue"));
        assert!(!disk.check() && directory.path().read_dir().unwrap().next().is_none());
        disk.allocate = |_, _| Err(Errno::DQUOT);
        disk.slow_checks_due = Instant::now();
        assert!(disk.check());
        disk.allocate = |_, _| Err(Errno::ROFS); // the sandbox
        disk.slow_checks_due = Instant::now();
        assert!(!disk.check());
    }

    #[test]
    fn full_disk_recovers_with_twice_the_reserve() {
        let mut disk = AlertsDisk::new(PathBuf::new(), Path::new(""));
        let with = |(free, size): (u64, u64)| {
            disk.update(free << 20, size << 20);
            disk.is_full
        };
        let steps = [(32, 9_000), (31, 9_000), (63, 9_000), (64, 9_000), (1, 16), (0, 16)];
        assert_eq!(steps.map(with), [false, true, true, false, false, true]);
    }
}
