//! Derives from the state of the disk how many bytes may wait.

use crate::config::DiskConfig;

/// The capacity of a spool. It depends on earlier states of the disk, because a lower capacity drops stored records.
#[derive(Debug, Default)]
pub(crate) struct Capacity {
    /// Limit of a spool without a configured size. It does not fall while the spool has files, so other programs that use the
    /// disk cost no stored records until they reach the reserve.
    half_of_disk: u64,
}

/// Returns the capacity at which `used` bytes just fit into the part that is open to all agents.
fn keeping(used: u64) -> u64 {
    used + used / 15
}

impl Capacity {
    /// Notes that the files of the previous process use this many bytes, which its capacity had allowed.
    pub(crate) fn inherit(&mut self, used: u64) {
        self.half_of_disk = self.half_of_disk.max(keeping(used));
    }

    /// Returns the capacity if the files use `used` bytes. `free` is the free disk space, or `None` if no file can be written.
    pub(crate) fn calculate(&mut self, config: &DiskConfig, backlog: u64, used: u64, free: Option<u64>) -> u64 {
        let Some((free, spare)) = free.and_then(|free| Some((free, config.spare(free, false)?))) else {
            return (keeping(used) + backlog).min(config.limit());
        };
        let half = used.saturating_add(free) / 2;
        self.half_of_disk = if used == 0 { half } else { self.half_of_disk.max(half) };
        used.saturating_add(spare).max(backlog).min(config.size.unwrap_or(self.half_of_disk.max(backlog)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_spool_takes_half_of_the_free_space_and_keeps_it() {
        let config = DiskConfig { directory: Default::default(), size: None, disk_reserve: 512 << 20 };
        let mut capacity = Capacity::default();
        let mut mebibytes = |used: u64, free: Option<u64>| {
            capacity.calculate(&config, 64 << 20, used << 20, free.map(|it| it << 20)) >> 20
        };
        assert_eq!(mebibytes(0, Some(60_000)), 30_000);
        assert_eq!(mebibytes(28_000, Some(10_000)), 30_000, "another program has used the disk");
        assert_eq!(mebibytes(15_000, None), 16_064, "an error leaves the files and the memory");
        assert_eq!(mebibytes(0, Some(900)), 320);
        assert_eq!(mebibytes(0, Some(500)), 64);
    }
}
