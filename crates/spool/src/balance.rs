//! The file `balance`, from which the next process learns what it must find in the spool, and what was lost recently.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use minicbor::{Decode, Decoder, Encode};
use muster_control::AgentId;

use crate::lane::LANES;
use crate::losses::{LossCause, Losses};

/// Name of the file. It has a CRC-32C in little endian, and then the balance in CBOR.
pub(crate) const FILE: &str = "balance";

/// The state of a spool at one moment. The default is an empty spool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Balance {
    /// Number of records that waited.
    #[n(0)]
    pub(crate) waiting: u64,
    /// Number up to which the records of each lane had been delivered.
    #[n(1)]
    pub(crate) delivered: [u64; LANES],
    /// Some agents whose records waited only in memory.
    #[n(2)]
    pub(crate) agents_in_memory: Vec<AgentId>,
    /// Number of records that an orderly stop has lost, or `None` while the spool was open.
    #[n(3)]
    pub(crate) lost_at_stop: Option<u64>,
    #[n(4)]
    pub(crate) losses: Losses,
    /// The last lane in which each agent has a record. Only an orderly stop knows that nothing follows.
    #[n(5)]
    pub(crate) last_lanes: Option<HashMap<AgentId, u8>>,
}

impl Balance {
    /// Reads the balance in a directory. A missing or damaged file gives the default, which expects no records.
    pub(crate) fn load(directory: &Path) -> Self {
        let bytes = fs::read(directory.join(FILE)).unwrap_or_default();
        let decode = |(checksum, rest): (&[u8; 4], &[u8])| {
            let mut decoder = Decoder::new(rest);
            let balance = decoder.decode().ok()?;
            (crc32c::crc32c(&rest[..decoder.position()]).to_le_bytes() == *checksum).then_some(balance)
        };
        bytes.split_first_chunk().and_then(decode).unwrap_or_default()
    }

    /// Overwrites the file in place, which also works on a full disk. It does not sync.
    pub(crate) fn store(&self, directory: &Path) -> io::Result<()> {
        let bytes = minicbor::to_vec(self).expect("writing to a vector cannot fail");
        let file = File::options().write(true).create(true).truncate(false).mode(0o600).open(directory.join(FILE))?;
        file.write_all_at(&[&crc32c::crc32c(&bytes).to_le_bytes()[..], &bytes].concat(), 0)
    }

    /// Returns the cause and the number of the records that the next process misses.
    ///
    /// `found` is the number of records in files after [`Balance::delivered`], `damaged` the number of damaged places, and
    /// `positions` says how far the records have been delivered by now.
    pub(crate) fn missing(&self, found: u64, damaged: u64, positions: [u64; LANES]) -> (LossCause, u64) {
        let has_stopped = self.lost_at_stop.is_some();
        // After a rollback, a release without this file has delivered records and removed their files.
        let is_outdated = has_stopped && positions.iter().zip(self.delivered).any(|(now, then)| *now > then);
        let missing = self.waiting.saturating_sub(found);
        let cause = if has_stopped || self.waiting == 0 { LossCause::DAMAGED } else { LossCause::CRASHED };
        // After an orderly stop, the count is exact, and old damage has been counted before.
        (
            cause,
            if is_outdated {
                damaged
            } else if has_stopped {
                missing
            } else {
                missing.max(damaged)
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shorter_balance_replaces_a_longer_one() {
        let directory = tempfile::tempdir().unwrap();
        let mut long = Balance { waiting: u64::MAX, delivered: [u64::MAX; LANES], ..Balance::default() };
        long.losses.record([AgentId::new(1)], LossCause::FULL, 2);
        for balance in [long, Balance { waiting: 1, ..Balance::default() }] {
            balance.store(directory.path()).unwrap();
            assert_eq!(Balance::load(directory.path()), balance);
        }
    }

    #[test]
    fn records_that_another_release_delivered_are_not_missed() {
        let balance = Balance { waiting: 9, delivered: [5; LANES], lost_at_stop: Some(0), ..Balance::default() };
        assert_eq!(balance.missing(2, 0, [5; LANES]), (LossCause::DAMAGED, 7));
        assert_eq!(balance.missing(2, 0, [12; LANES]).1, 0);
    }
}
